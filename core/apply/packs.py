"""Applies the commands of a committed pack in order, and answers this member's clients.

Usual puts (`core.apply.usual_puts`) take one loop, whether there are one or many. Every other
command goes to `core.apply.machine.apply`, and so does a usual put that writes nothing. That
function is the specification: for a usual put it gives the same state and the same result.
"""

from collections.abc import Callable, Iterator, Sequence
from operator import itemgetter

from core.apply.machine import Applied, apply, plain, refusal_in_log
from core.apply.usual_puts import applied_puts, usual_puts, usual_puts_of
from core.auth.permissions import permits_all
from core.events.effects import Effect, Erase, Reply
from core.model.answers import Answer, CompactAnswer, LeaseRevokeAnswer
from core.model.codec import Proposed
from core.model.errors import TXN_READS_LEFT_OUT, Failure
from core.model.operations import Command, Compact, LeaseExpire, Put, Txn, WriteBatch
from core.model.records import Version
from core.mvcc.compaction import is_scrubbed, scrub_step
from core.mvcc.state import State
from core.mvcc.writes import UsualPut, put_each
from core.requests.admission import Admission
from core.requests.node_view import NodeView
from core.requests.pending_proposals import PendingProposals

COMMANDS_MIN = 3
"""At least so many commands are admitted together, and their keys are prefetched."""
_command: Callable[[Proposed], Command] = itemgetter(1)


class Applier:
    """Applies the log to the state, and frees what its compactions have made invisible."""

    def __init__(
        self,
        node: NodeView,
        effects: list[Effect],
        proposals: PendingProposals,
        admission: Admission,
        *,
        on_facts: Callable[[Applied], None],
        on_own: Callable[[int], None],
    ) -> None:
        """`on_own` gets the sequence number of each of this member's proposals that is no write."""
        self.expired_count = 0
        """Number of leases that expired since this member started."""
        self.physical: list[Reply] = []
        """The answers to physical compactions, which wait until all is freed."""
        self._node = node
        self._effects = effects
        self._proposals = proposals
        self._admission = admission
        self._on_facts = on_facts
        self._on_own = on_own

    def apply_pack(self, commands: Sequence[Proposed], index: int, term: int) -> list[Version]:
        """Apply the pack at (index, term); return its changes in order."""
        state, count = self._node.state, len(commands)
        is_long = count >= COMMANDS_MIN
        if state.auth.enabled:
            asked = [*map(_command, commands)]
            puts = usual_puts_of(asked)
            is_permitted = is_long and permits_all(state, asked, puts)
        else:
            puts, is_permitted = usual_puts(commands), False
        if is_long:
            state.index.prefetch([put[0] for put in puts if put is not None])
        changes: list[Version] = []
        remaining, at = iter(puts), 0
        while at < count:
            if puts[at] is None:
                next(remaining)
            else:
                may_refuse = state.alarms or (state.auth.enabled and not is_permitted)
                allowed = _allowed(state, commands, at, remaining) if may_refuse else remaining
                versions = put_each(state, allowed)
                if len(versions) == count:  # The whole pack (hot path).
                    self._proposals.settle_puts(commands, applied_puts(puts, versions))
                    changes = versions
                    break
                end = at + len(versions)
                self._proposals.settle_puts(commands[at:end], applied_puts(puts[at:end], versions))
                changes += versions
                if (at := end) == count:
                    break
            changes += self._apply(commands[at], index, term)
            at += 1
        if is_long:
            state.deltas.applied(changes)
        return changes

    def scrub(self) -> None:
        """Free one slice of the compacted versions."""
        state = self._node.state
        numbers = scrub_step(state)
        done = is_scrubbed(state)
        self._effects.append(Erase(numbers, state.scrubbed_revision, done))
        if done:
            self.answer_physical()

    def answer_physical(self) -> None:
        """Answer the clients of physical compactions, once all compacted versions are freed."""
        self._effects += self.physical
        self.physical.clear()

    def _apply(self, proposed: Proposed, index: int, term: int) -> Sequence[Version]:
        """Apply one command and answer it; return its changes."""
        (origin, sequence), command = proposed
        node, bare = self._node, plain(command)
        is_own = origin == node.config.origin
        is_write = type(bare) is Txn or type(bare) is Put
        # A transaction reads its ranges only for a client that waits here.
        reads = is_own and is_write and self._may_read(sequence, bare)
        applied = apply(node.state, command, index, term, node.counts, reads)
        if type(bare) is WriteBatch:
            self._effects += by_revision(applied)
        else:
            self._effects.append(applied)
        answer: Answer = applied.answer
        if applied.facts:
            self._on_facts(applied)
        if type(command) is LeaseExpire and type(answer) is LeaseRevokeAnswer:
            self.expired_count += 1
        if is_own:
            if not is_write:
                self._on_own(sequence)
            elif not reads and type(answer) is not Failure:
                answer = TXN_READS_LEFT_OUT
            if type(answer) is CompactAnswer and type(bare) is Compact and bare.physical:
                if (token := self._proposals.waiters.pop(sequence, None)) is not None:
                    self.physical.append(Reply(token, answer))
            else:
                self._proposals.settle(sequence, answer)
        return applied.changes

    def _may_read(self, sequence: int, write: object) -> bool:
        """Whether a client waits for a write, and its reads are still within the limits."""
        if sequence not in self._proposals.waiters:
            return False
        if type(write) is not Txn or sequence not in self._admission.writes.proposed:
            return True
        return self._admission.may_read(self._node.state, write, self._node.counts)


def by_revision(batch: Applied) -> list[Applied]:
    """Return an effect for each revision of a write batch: the store numbers rows within each."""
    earlier = [Applied(batch.answer, (change,)) for change in batch.changes[:-1]]
    return [*earlier, batch._replace(changes=batch.changes[-1:])]


def _allowed(
    state: State, commands: Sequence[Proposed], first: int, puts: Iterator[UsualPut | None]
) -> Iterator[UsualPut | None]:
    """Yield the puts from position `first` on; None for one that an alarm or auth refuses now."""
    for at, put in enumerate(puts, first):
        yield None if put is None or refusal_in_log(state, commands[at].command) else put
