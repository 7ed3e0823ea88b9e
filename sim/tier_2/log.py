"""Records the committed log from what whole members apply, and compares the members.

It observes the calls of each core without changing them. A command belongs to the client's
operation on whose stream it arrived; the connection's address and the stream's number identify it.

It checks INV-SAME-INDEX-SAME-HASH at every entry, and the invariants of the state regularly.
"""

from collections.abc import Callable, Collection, Generator, Iterable, Mapping, Sequence
from contextlib import contextmanager
from itertools import count
from typing import cast

from attrs import define, field

from core.events.effects import Effect
from core.events.inputs import CommandReceived, CommandsReceived, Committed, Input
from core.model.codec import ProposalId
from core.mvcc.state import State
from core.node import Node
from net.etcd.calls import Call, InternalCall
from sim.audit.members import OBSERVED, Audit, one_by_one
from sim.audit.offers import Offers
from sim.audit.states import require_consistent
from sim.environment.world import APPLY, World
from sim.histories.history import Logged
from sim.histories.logbook import parted, written
from sim.histories.ops import Op

CHECK_ENTRIES = 64
"""The state's invariants are checked after this number of entries."""


@define
class CommonLog:
    """The log that all members apply."""

    world: World
    streams: Mapping[tuple[str, int], tuple[int, Op]]
    """The call that belongs to each stream of each connection."""
    log: list[Logged] = field(factory=list[Logged])
    hashes: list[int] = field(factory=list[int])
    """The hash of the state after each index, from 1."""
    broken: AssertionError | None = None
    """The first broken invariant. Kept even if the member handled the error."""
    apart: Collection[int] = ()
    """Members with the log of another cluster."""
    excused: set[int] = field(factory=set[int])
    """Calls in a log that was replaced by another."""
    _calls: dict[ProposalId, tuple[int, Op]] = field(factory=dict[ProposalId, tuple[int, Op]])
    audit: Audit | None = field(default=None, kw_only=True)

    @contextmanager
    def observed(self, who: Callable[[], int]) -> Generator[None, None, None]:
        """Observe every core in this process, from its recovery on.

        `who` returns the member that runs.
        """
        step = Node.step
        offers = Offers()

        def observed(node: Node, given: Input) -> Sequence[Effect]:
            effects = step(node, given)
            if type(given) is CommandsReceived:
                for each in one_by_one(given, effects):
                    report(node, *each)
            else:
                report(node, given, effects)
            return effects

        def report(node: Node, given: Input, effects: Sequence[Effect]) -> None:
            kind = type(given)
            if kind in OBSERVED and self.audit is not None:
                self.audit.stepped(who(), node, given, effects)
            if kind is Committed:
                self._applied(who(), cast(Committed, given), effects, node.state)
            if kind is CommandReceived or offers.open:
                for offered, effect in offers.proposed(given, effects):
                    self._offered(offered.token, ProposalId(node.config.origin, effect.sequence))

        # It only observes the call.
        Node.step = observed  # type: ignore[assignment, method-assign]
        try:
            yield
        finally:
            Node.step = step  # type: ignore[method-assign]  # as it was

    def comes_back(self, number: int, last_index: int) -> None:
        """Check that a single member, restarted, still has everything that it applied."""
        if last_index < len(self.hashes):
            self.broken = self.broken or AssertionError(
                f"INV-REPLY-AFTER-PERSIST: member {number} applied index {len(self.hashes)} and "
                f"comes back with a log up to {last_index}"
            )

    def begin_anew(self, index: int) -> None:
        """Truncate the recorded log to an index: another cluster continues from there."""
        self.hashes = [*self.hashes, *[0] * (index - len(self.hashes))][:index]
        self.log, gone = parted(self.log, index)
        self.excused |= gone

    def _offered(self, token: object, proposal: ProposalId) -> None:
        if isinstance(token, Call) and not isinstance(token, InternalCall):
            asked = self.streams.get((str(token.connection.owner), token.stream.id))
            if asked is not None:
                self._calls[proposal] = asked

    def _applied(
        self, number: int, given: Committed, effects: Sequence[Effect], state: State
    ) -> None:
        if number in self.apart:
            return
        index = given.log_index
        found = state.state_hash()
        if index > len(self.hashes):
            self._hold(index == len(self.hashes) + 1, "INV-APPLY-ONCE: an index was skipped")
            self.hashes.append(found)
            self.world.note(APPLY, number, index, given.term, found)
            self._write_down(given, effects)
        same = self.hashes[index - 1] == found
        self._hold(same, f"INV-SAME-INDEX-SAME-HASH: member {number} differs at index {index}")
        if index % CHECK_ENTRIES == 0:
            require_consistent(number, state)

    def _hold(self, is_so: bool, words: str) -> None:
        if not is_so:
            self.broken = self.broken or AssertionError(words)
            raise AssertionError(words)

    def _write_down(self, given: Committed, effects: Sequence[Effect]) -> None:
        rev = self.log[-1].rev if self.log else 1
        now_us = self.world.now_us
        self.log += written(given, effects, rev=rev, calls=self._calls, time_us=now_us)


def contradiction(states: Iterable[State], members: Iterable[int] = ()) -> AssertionError | None:
    """Return the first broken invariant of these states; None if they are consistent.

    `members`: the machines that have them; by default they count from 0.
    """
    try:
        for member, state in zip(members or count(), states, strict=False):
            require_consistent(member, state)
    except AssertionError as error:
        return error
    return None
