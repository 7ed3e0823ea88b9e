"""Applies the commands of another server's log to its database, to get the rows that they make.

Rule: each command has the effect that it had there, also if the state is loaded without history.
"""

from collections.abc import Callable, Iterable, Sequence

from attrs import evolve

from core.apply.machine import apply
from core.model.operations import AuthenticatedCommand, Command, Compact, Operation, Range, Txn
from core.mvcc.loading import Facts, load
from core.mvcc.ranges import PageCounts
from net.backup.live_rows import LiveRows
from net.store.batch import ChangeRow


class Replay:
    """A database in memory, and the commands so far."""

    def __init__(
        self,
        facts: Facts,
        rows: Callable[[], Iterable[Sequence[ChangeRow]]],
        *,
        drops_history: bool,
    ) -> None:
        """With `drops_history` only live data is loaded. Raises BrokenStateError."""
        self.compact_revision = facts.compact_revision
        """As the other server has it; that of `state` may be higher."""
        self._counts = PageCounts()
        chunks = rows()
        if drops_history:
            live = LiveRows()
            for chunk in chunks:
                live.add(chunk)
            left = live.numbers()
            chunks = ([row for row in chunk if row[0] in left] for chunk in rows())
            facts = evolve(facts, compact_revision=facts.revision)
        self.state, _ = load(facts, chunks)

    def apply(self, command: Command, index: int, term: int) -> list[ChangeRow]:
        """Apply the next command; return its rows."""
        state, rows = self.state, list[ChangeRow]()
        changes = apply(state, self._adapted(command), index, term, self._counts).changes
        for sub, change in enumerate(changes):
            before = state.index.before(change)
            previous = 0 if before is None else before.number
            value = change.value if change.version else None
            key, lease, is_tombstone = change.key, change.lease, int(change.is_tombstone)
            row = change.number, change.mod, sub, key, change.create, change.version
            rows.append((*row, previous, lease, is_tombstone, value))
        plain = command.command if isinstance(command, AuthenticatedCommand) else command
        if isinstance(plain, Compact) and plain.revision <= state.compact_revision:
            self.compact_revision = max(self.compact_revision, plain.revision)
        return rows

    def _adapted(self, command: Command) -> Command:
        if isinstance(command, AuthenticatedCommand):
            return command._replace(command=self._adapted(command.command))
        return self._readable(command) if isinstance(command, Txn) else command

    def _readable(self, txn: Txn) -> Txn:
        """Let reads of dropped history read the newest data, or their transaction would not write.

        What they read is only an answer.
        """

        def adapted(operation: Operation) -> Operation:
            if isinstance(operation, Txn):
                return self._readable(operation)
            if isinstance(operation, Range) and (
                self.compact_revision <= operation.revision < self.state.compact_revision
            ):
                return operation._replace(revision=0)
            return operation

        success, failure = (tuple(map(adapted, each)) for each in (txn.success, txn.failure))
        return Txn(txn.compares, success, failure)
