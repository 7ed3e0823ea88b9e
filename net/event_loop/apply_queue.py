"""Committed entries that are not applied yet. The core applies them in slices, one per turn.

A member that was disconnected learns from one message that everything it missed is committed.
Applying all of it in one turn would take half a second, in which it reads no heartbeat.

A slice is bounded by work: a transaction counts with its operations and the keys that it visits, a
deletion or the end of a lease with the keys that it removes. Slices depend only on log and state,
never on time. Each entry is applied once and in order.
"""

from collections import deque
from collections.abc import Iterator, Sequence

from core.apply.machine import plain
from core.model.codec import Proposed
from core.model.limits import PART_WORK
from core.model.operations import Put, Txn
from core.mvcc.state import State
from core.mvcc.weight import is_light, work_of
from net.event_loop.proposals import Proposals
from net.event_loop.store_buffer import Pace
from net.raft.replicator import Entry


class ApplyQueue:
    """Entries that the engine has committed, until the core applies them. Owned by the driver."""

    __slots__ = ("_bytes_max", "_bytes_room", "_commands_max", "_commands_room", "waiting")

    def __init__(self, pace: Pace) -> None:
        self._commands_max = pace.apply_commands
        self._bytes_max = pace.apply_bytes
        self._commands_room = self._bytes_room = 0
        self.waiting: deque[Entry] = deque()
        """Entries that are not applied yet, in log order."""

    def begin_turn(self) -> bool:
        """Make room for one slice; return whether any entry is waiting."""
        self._commands_room = self._commands_max
        self._bytes_room = self._bytes_max
        return bool(self.waiting)

    def add(self, entries: Sequence[Entry]) -> None:
        """Append committed entries."""
        self.waiting += entries

    def slice(
        self, packs: Proposals, state: State | None = None
    ) -> Iterator[tuple[Entry, Sequence[Proposed]]]:
        """Yield entries with their commands while the turn has room: whole packs, at least one.

        The caller applies each to `state` before it takes the next. Without it commands count.
        """
        waiting = self.waiting
        while waiting and self._commands_room > 0 and self._bytes_room > 0:
            entry = waiting.popleft()
            commands = packs.commands(entry)
            work = len(commands) or 1
            self._bytes_room -= len(entry.payload)
            if state is None or not waiting:
                self._commands_room -= work  # Weighing the last entry would slow every write.
                yield entry, commands
                continue
            work += _transaction_work(state, commands)
            change_count = state.change_count
            yield entry, commands
            self._commands_room -= max(work, state.change_count - change_count)


def _transaction_work(state: State, commands: Sequence[Proposed]) -> int:
    """Return the work of the transactions that cost more than a put, in puts."""
    work = 0
    for _, command in commands:
        if type(command) is not Put and type(txn := plain(command)) is Txn and not is_light(txn):
            work += work_of(state, txn, 0)
    return work // PART_WORK
