"""The one table of this member's proposals without an outcome, and of who waits for each.

A waiter is a client's token, or the member's own command: a `LeaseExpire`, an `AlarmSet` or a
`Compact`. It leaves the table once: when its proposal is applied, refused, lost or overdue.
"""

from collections.abc import Callable, Iterable, Sequence
from itertools import repeat

from core.apply.machine import Applied
from core.events.effects import Effect, Propose, ProposeChange, Reply
from core.model.answers import Answer
from core.model.codec import Proposed, encode
from core.model.errors import TIMED_OUT, Failure
from core.model.members import Change
from core.model.operations import AlarmKind, AlarmSet, Command, Compact, LeaseExpire
from core.model.tuples import new
from core.mvcc.state import State


class PendingProposals:
    """Numbers this member's proposals, and tells each waiter its outcome."""

    def __init__(
        self,
        origin: int,
        effects: list[Effect],
        expiry_ended: Callable[[LeaseExpire], None],
        upkeep_ended: Callable[[AlarmSet | Compact, Answer], None],
    ) -> None:
        self.waiters: dict[int, object] = {}
        """By sequence number."""
        self.own_count = 0
        """How many of the waiters are not clients."""
        self.sequence = 0
        """The number of the newest proposal."""
        self.timed_out_sequence = 0
        """Proposals up to this sequence number are overdue: the shell must not send them now."""
        self.failed: list[object] = []
        """The waiters of proposals that ended unapplied. The shell counts and removes them."""
        self._upkeep: dict[type, int] = {}
        """The sequence number of this member's own `AlarmSet` and `Compact`, while they wait."""
        self._origin = origin
        self._effects = effects
        self._expiry_ended = expiry_ended
        self._upkeep_ended = upkeep_ended

    @property
    def count(self) -> int:
        """Number of clients' proposals and expiries."""
        return len(self.waiters) - len(self._upkeep)

    def is_for_client(self, sequence: int) -> bool:
        """Whether a client waits for a proposal."""
        waiter = self.waiters.get(sequence)
        return waiter is not None and type(waiter) not in (LeaseExpire, AlarmSet, Compact)

    # Proposing.

    def encoded(self, command: Command) -> bytes:
        """Return the bytes that a command has in the log if it is the next proposal."""
        return encode((self._origin, self.sequence + 1), command)

    def add(self, token: object, command: Command, payload: bytes) -> None:
        """Propose a client's command; `payload` is from `encoded`."""
        self.sequence = sequence = self.sequence + 1
        self.waiters[sequence] = token
        self._effects.append(new(Propose, (sequence, payload, command)))

    def add_all(self, tokens: Sequence[object], commands: Sequence[Command]) -> None:
        """Propose clients' commands, which the shell encodes straight into a pack."""
        sequences = list(range(self.sequence + 1, self.sequence + 1 + len(tokens)))
        self._effects += map(new, repeat(Propose), zip(sequences, repeat(b""), commands))
        self.waiters.update(zip(sequences, tokens, strict=True))
        self.sequence += len(tokens)

    def propose(self, command: Command, change: Change | None = None) -> int:
        """Propose a command without a waiter; return its sequence number."""
        payload = self.encoded(command)
        self.sequence = sequence = self.sequence + 1
        if change is None:
            self._effects.append(new(Propose, (sequence, payload, command)))
        else:
            self._effects.append(ProposeChange(sequence, payload, command, change))
        return sequence

    def propose_own(self, command: LeaseExpire | AlarmSet | Compact) -> int:
        """Propose a command for which this member itself waits; return its sequence number."""
        sequence = self.propose(command)
        self.waiters[sequence] = command
        self.own_count += 1
        return sequence

    def raise_alarm(self, state: State, member: int, kind: AlarmKind) -> None:
        """Propose an alarm, unless it is raised already, or another one is being proposed."""
        if (member, kind) not in state.alarms:
            self.propose_upkeep(AlarmSet(member, int(kind), raised=True))

    def propose_upkeep(self, command: AlarmSet | Compact | None) -> None:
        """Propose a command of this member, unless another one of its type is being proposed."""
        if command is not None and type(command) not in self._upkeep:
            self._upkeep[type(command)] = self.propose_own(command)

    # Outcomes.

    def settle(self, sequence: int, answer: Answer) -> None:
        """Tell the waiter of a proposal its outcome, if it still has a waiter."""
        waiter = self.waiters.pop(sequence, None)
        if type(waiter) is LeaseExpire:
            self.own_count -= 1
            self._expiry_ended(waiter)
        elif type(waiter) is AlarmSet or (
            type(waiter) is Compact and self._upkeep.get(Compact) == sequence
        ):
            self.own_count -= 1
            del self._upkeep[type(waiter)]
            self._upkeep_ended(waiter, answer)
        elif waiter is not None:
            self._effects.append(new(Reply, (waiter, answer)))

    def settle_puts(self, puts: Sequence[Proposed], results: list[Applied]) -> None:
        """Emit the result of each usual put, and the reply if its client waits here."""
        effects, waiters, own = self._effects, self.waiters, self._origin
        if not waiters:
            effects += results
            return
        for at, applied in enumerate(results):
            effects.append(applied)
            name = puts[at].id
            if name.origin == own and (token := waiters.pop(name.sequence, None)) is not None:
                effects.append(new(Reply, (token, applied.answer)))

    def fail(self, sequence: int, failure: Failure) -> None:
        """Give up a proposal. If it is committed later, its waiter is not told."""
        if sequence in self.waiters and sequence not in self._upkeep.values():
            self.failed.append(self.waiters[sequence])
        self.settle(sequence, failure)

    def time_out(self, newest: int) -> None:
        """Give up the proposals up to a sequence number.

        Expiries stay: while one may still be applied, its lease must not be renewed.
        """
        for sequence in self._sequences(lambda waiter: type(waiter) is not LeaseExpire):
            if sequence <= newest:
                self.fail(sequence, TIMED_OUT)

    def drop_expiries(self) -> None:
        """Forget the expiries of a term that has ended: applying them changes nothing."""
        for sequence in self._sequences(lambda waiter: type(waiter) is LeaseExpire):
            del self.waiters[sequence]
            self.own_count -= 1

    def _sequences(self, is_wanted: Callable[[object], bool]) -> Iterable[int]:
        return [sequence for sequence, waiter in self.waiters.items() if is_wanted(waiter)]
