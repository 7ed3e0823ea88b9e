"""What the fuzzers of the core share: a `Node`, with the fuzzer as its log, clock and store.

Every command passes the codec, also with damage. Every snapshot is loaded from the stored rows.
"""

from collections.abc import Sequence
from contextlib import suppress
from itertools import count
from typing import Final, TypeVar, cast

from core import node
from core.apply.machine import Applied
from core.events import inputs
from core.events.effects import Effect, Erase, ReadIndex, Reply
from core.model import codec
from core.model.answers import Answer
from core.model.codec import CodecError, ProposalId, Proposed
from core.model.operations import Command, Query
from core.model.settings import NodeConfig
from core.mvcc import invariants
from core.mvcc.state import State
from core.node import Node
from net.event_loop.store_buffer import Pace, StoreBuffer
from net.store.store import Store
from sim.environment.swapping import swapped
from sim.fuzzers.fuzzer import Fuzzer, Setting, same
from sim.tier_1.models import Rows, StoreModel

E = TypeVar("E")
ME: Final = 1
CONFIG: Final = NodeConfig(ME, 8, 1 << 40, 1 << 20, fragment_bytes=200, progress_interval_ms=2_000)
_MARK_EVERY: Final = 4
_OTHERS: Final = ProposalId(9, 1)
"""The id of commands that another member proposed."""


class CoreFuzzer(Fuzzer):
    """A fuzzer of the core. Its node begins as a follower that knows no leader."""

    def __init__(self, setting: Setting, config: NodeConfig = CONFIG) -> None:
        super().__init__(setting)
        self.cleanup.enter_context(swapped(node, "MARK_EVERY", _MARK_EVERY))
        self.node = Node(State(), config)
        self.term: int = 1
        self.now_ms = 0
        self.tokens = count(1)
        self.store = StoreModel(Rows(), 1)
        self._pace = Pace(erase_rows=self.pick(2, 512))
        self._buffer = StoreBuffer(self.node.state, self._pace)
        self.node.advance(0)

    @property
    def state(self) -> State:
        """The node's state, which a snapshot replaces."""
        return self.node.state

    def observe(self, effects: Sequence[Effect]) -> None:
        """Check or remember the effects of any step."""

    def step(self, given: inputs.Input) -> Sequence[Effect]:
        """Give the node an input, in a turn of its own."""
        if type(given) is inputs.Committed:
            self.note(f"index {given.log_index}:", *(each.command for each in given.commands))
        else:
            self.note("a snapshot is installed" if type(given) is inputs.Installed else given)
        return self._take([*self.node.step(given), *self.node.begin_reads()])

    def work(self) -> Sequence[Effect]:
        """Let the node do a slice of its background work, if it has any."""
        return self._take(self.node.work()) if self.node.has_work() else ()

    def settle(self) -> None:
        """Let the node finish its background work."""
        for _ in range(5_000):
            if not self.node.has_work():
                return
            self.work()
        raise AssertionError("background work does not end")

    def tick(self, after_ms: int) -> Sequence[Effect]:
        """Let time pass."""
        self.now_ms += after_ms
        self.node.advance(self.now_ms)
        return self.step(inputs.Ticked(self.now_ms))

    def rest(self) -> Sequence[Effect]:
        """Let the rest after a long request end; return what the next one in line then does."""
        self.tick(0)
        self.tick(0)
        return self.work()

    def require_wakeup(self, at_ms: int, why: str) -> None:
        """Require that the node asks for a tick by this time."""
        due_ms = self.node.next_due_ms()
        is_in_time = due_ms is not None and due_ms <= max(at_ms, self.now_ms)
        assert is_in_time, f"it sleeps until {due_ms} ms, but {why} at {at_ms} ms"

    def commit(self, *payloads: bytes) -> Sequence[Effect]:
        """Apply a pack of encoded commands."""
        pack = codec.encode_pack(list(payloads))
        for damaged in filter(None, (self.damaged(pack), self.damaged(pack))):
            with suppress(CodecError):
                again = [codec.encode(*each) for each in codec.decode_pack(damaged)]
                same("a damaged pack is read as", codec.encode_pack(again), damaged)
        commands = codec.decode_pack(pack)
        effects = self.step(inputs.Committed(self.state.applied_index + 1, self.term, commands))
        if not self.state.applied_index % _MARK_EVERY:
            due = self.state.applied_index, self.state.state_hash()
            same("the hash for other members", self.node.agreement.latest, due)
        return effects

    def fail(self, sequence: int) -> None:
        """Report a proposal as lost or refused."""
        self.step(inputs.Lost([sequence]) if self.odds(0.5) else inputs.Refused([sequence], False))

    def apply(self, *commands: Command) -> list[Answer]:
        """Apply a pack of another member, and return its answers."""
        payloads = [codec.encode(_OTHERS, each) for each in commands]
        decoded = codec.decode_pack(codec.encode_pack(payloads))
        same("INV-CODEC-EXACT", tuple(each.command for each in decoded), commands)
        return [each.answer for each in only(Applied, self.commit(*payloads))]

    def ask(self, token: object, query: Query) -> Sequence[Effect]:
        """Give the node a query, and confirm its leader at once."""
        effects = list(self.step(inputs.QueryReceived(token, query)))
        for (number,) in only(ReadIndex, effects):
            effects += self.step(inputs.ReadReady(number, self.state.applied_index))
        return effects

    def install(self, *missed: Command) -> Sequence[Effect]:
        """Install the snapshot of a leader that has applied one more pack."""
        leader = Node(self._reloaded(self.state), CONFIG)
        pack = [Proposed(_OTHERS, each) for each in missed]
        self._take(leader.step(inputs.Committed(self.state.applied_index + 1, self.term, pack)))
        effects = self.step(inputs.Installed(self._reloaded(leader.state)))
        same("the hash of the replaced state", self.node.agreement.latest, None)
        return effects

    def stored(self) -> Rows:
        """Return the store's tables after a flush."""
        self._buffer.flush(cast(Store, self.store), 0)  # It has the methods that the buffer uses.
        self.store.checkpoint()
        return self.store.durable

    def _reloaded(self, before: State) -> State:
        invariants.check(before)
        state, dead = self.stored().state()
        invariants.check(state)
        same("INV-SAME-TABLES: loaded", _summary(state), _summary(before))
        self._buffer = StoreBuffer(state, self._pace)
        self._buffer.erase(dead, scrubbed=state.compact_revision, done=True, now_ms=0)
        return state

    def _take(self, effects: Sequence[Effect]) -> Sequence[Effect]:
        for effect in effects:
            self.note("->", effect)
            if type(effect) is Applied and (effect.changes or effect.facts):
                self._buffer.add(effect, 0)
            elif type(effect) is Erase:
                numbers, scrubbed, done = effect
                self._buffer.erase(numbers, scrubbed=scrubbed, done=done, now_ms=0)
        self.observe(effects)
        return effects


def only(kind: type[E], effects: Sequence[Effect]) -> list[E]:
    """Return the effects of one kind."""
    return [each for each in effects if isinstance(each, kind)]


def answers_in(effects: Sequence[Effect]) -> dict[object, Answer]:
    """Return the answers to clients by their tokens."""
    replies = only(Reply, effects)
    assert len(dict(replies)) == len(replies), f"a request is answered twice: {replies}"
    return dict(replies)


def _summary(state: State) -> tuple[object, ...]:
    return (
        state.applied_index, state.state_hash(), state.resident_bytes, state.alarms, state.leases,
        state.members, state.removed, state.auth, state.management,
    )  # fmt: skip
