"""The order in which a turn syncs, sends, answers and writes the store."""

import pytest

from core.events.inputs import QueryReceived
from core.model.codec import encode, encode_pack
from core.model.operations import Put, Range
from net.disk import DiskFull
from net.event_loop.driver_io import RAFT, Job, PeerMessage
from net.event_loop.inbox import Inbox
from net.event_loop.member_loop import MemberLoop
from net.event_loop.pending_syncs import BESIDE_READS_MS
from net.event_loop.store_buffer import Pace
from net.event_loop.timers import NEVER_MS
from net.raft import messages
from net.raft.replicator import Entry, Persist, Persisted, RaftOutput, Receive, Role
from sim.environment.manual_loop import ManualHost
from tests.support.driver_world import DriverWorld, put

HEARD = PeerMessage(2, RAFT, b"entry")


class Trace(ManualHost):
    """Host, clients and peers in one, which lists what the loop does."""

    due_ms = None

    def __init__(self, world: DriverWorld, *, is_quick: bool) -> None:
        super().__init__(world.driver, lambda: is_quick)
        self.world, self.steps, self.jobs = world, [], []
        self.loop = MemberLoop(world.driver, self, Inbox(), self, self)

    def turn(self, *inputs) -> list[str]:
        self.steps = []
        self.loop.inbox.inputs.extend(inputs)
        self.loop.turn(self.world.now_ms)
        return self.steps

    def sync_inline(self, batch) -> bool:
        self.steps.append("inline" if super().sync_inline(batch) else "not inline")
        return self.steps[-1] == "inline"

    def start_sync(self, batch) -> None:
        self.steps.append("start sync")
        super().start_sync(batch)

    def start_job(self, job, done) -> None:
        if job.kind == "test":
            done(job.run())

    def flush(self) -> None:
        self.steps.append(f"flush, stored {self.world.driver.store.meta.revision}")

    def deliver(self, io, took_us) -> None:
        self.steps += [f"answer {reply.token}" for reply in io.replies]

    def send(self, messages) -> None:
        revision = self.world.node.state.revision
        self.steps += [f"send {each.data.decode()}, applied {revision}" for each in messages]

    def begin_turn(self, now_ms) -> None:
        pass

    def end_turn(self, io, now_ms) -> int:
        return NEVER_MS

    def take(self, now_ms) -> list:
        return []


class OneOfThree:
    """An engine that appends a put for each message, and commits the put before."""

    commit_index = 0

    def __init__(self, *, leads: bool) -> None:
        self.role = Role(1, 2, False)
        self.members = {1: True, 2: True, 3: True}
        self.persisted = 0
        self._leads, self._last = leads, []

    def step(self, now_ms, inputs) -> RaftOutput:
        self.persisted += sum(isinstance(given, Persisted) for given in inputs)
        if not any(isinstance(given, Receive) for given in inputs):
            return RaftOutput()
        index = 1 + (self._last[0].index if self._last else 0)
        pack = encode_pack([encode((9, index), Put(b"k", b"%d" % index))])
        committed, self._last = self._last, [Entry(index, 1, pack)]
        message = (2, b"entries", 0) if self._leads else (2, b"ack", index)
        return RaftOutput([Persist(index, append=self._last)], [message], committed)


@pytest.fixture
def traced(tmp_path):
    made = []

    def make(*, is_quick: bool, engine=None) -> Trace:
        made.append(world := DriverWorld(tmp_path, pace=Pace(flush_rows=1), engine=engine))
        return Trace(world if engine else world.lead(), is_quick=is_quick)

    yield make
    made[0].close()


def test_a_lone_write_is_synced_and_answered_in_its_turn_before_the_store_is_written(traced):
    trace = traced(is_quick=True)
    assert trace.turn(put("a", b"value")) == ["inline", "answer a", "flush, stored 1"]
    assert trace.world.noted.is_durable(b"value")
    assert trace.world.driver.store.meta.revision == 2


def test_on_a_slow_disk_a_lone_write_is_answered_after_a_sync_in_the_background(traced):
    trace = traced(is_quick=False)
    assert trace.turn(put("a", b"value")) == ["not inline", "start sync"]
    assert trace.turn() == []
    trace.finish_sync()
    assert trace.turn() == ["answer a", "flush, stored 1"]


def test_after_a_read_came_during_a_write_no_sync_is_inline_for_a_time(traced):
    trace = traced(is_quick=True)
    trace.turn(put("a", bytes(5_000)))
    trace.turn(QueryReceived("b", Range(b"k")))
    trace.finish_sync()
    trace.turn()
    assert trace.turn(put("c", b"value")) == ["start sync"]
    trace.finish_sync()
    trace.turn()
    trace.world.now_ms += BESIDE_READS_MS
    assert trace.turn(put("d", b"value"))[0] == "inline"


def test_a_client_that_reads_between_its_writes_keeps_inline_syncs(traced):
    trace = traced(is_quick=True)
    trace.turn(put("a", b"value"))
    trace.turn(QueryReceived("b", Range(b"k")))
    assert trace.turn(put("c", b"value"))[0] == "inline"


def test_a_leader_does_not_sync_inline_while_followers_read_beside_writes(traced):
    trace = traced(is_quick=True, engine=OneOfThree(leads=True))
    trace.turn(HEARD)
    asked = PeerMessage(2, RAFT, messages.encode(messages.ReadIndexRequest(1, 7)))
    assert trace.turn(asked)[0] == "start sync"


def test_a_read_does_not_wait_for_an_inline_sync(traced):
    steps = traced(is_quick=True).turn(put("a", b"value"), QueryReceived("b", Range(b"k")))
    assert steps == ["answer b", "flush, stored 1", "inline", "answer a", "flush, stored 1"]


def test_output_does_not_delay_the_sync_of_a_large_batch(traced):
    steps = traced(is_quick=True).turn(put("a", bytes(5_000)), QueryReceived("b", Range(b"k")))
    assert steps == ["start sync", "answer b", "flush, stored 1"]


def test_a_follower_acknowledges_after_its_sync_and_before_it_applies(traced):
    trace = traced(is_quick=True, engine=OneOfThree(leads=False))
    trace.turn(HEARD)
    assert trace.turn(HEARD) == ["inline", "send ack, applied 1", "flush, stored 1"]
    assert trace.world.node.state.revision == 2


def test_what_is_committed_does_not_wait_for_a_slow_disk(traced):
    trace = traced(is_quick=False, engine=OneOfThree(leads=False))
    trace.turn(HEARD)
    trace.finish_sync()
    trace.turn()
    assert trace.turn(HEARD) == ["not inline", "start sync"]
    assert trace.world.node.state.revision == 2


def test_a_leader_sends_before_its_sync_and_learns_of_that_once_in_its_next_turn(traced):
    trace = traced(is_quick=True, engine=(engine := OneOfThree(leads=True)))
    assert trace.turn(HEARD) == ["send entries, applied 1", "flush, stored 1", "inline"]
    assert [(engine.persisted, trace.turn()) for _ in range(3)] == [(0, []), (1, []), (1, [])]


def test_a_full_disk_is_the_result_of_a_job_and_any_other_error_ends_the_member(traced):
    trace, results, full = traced(is_quick=False), [], DiskFull("copy")

    def fail(error):
        raise error

    trace.loop.inbox.jobs.append((Job("test", lambda: fail(full)), results.append))
    trace.turn()
    assert results == [full]
    trace.loop.inbox.jobs.append((Job("test", lambda: fail(OSError("gone"))), results.append))
    with pytest.raises(OSError, match="gone"):
        trace.turn()
