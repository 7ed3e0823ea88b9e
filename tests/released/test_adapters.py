"""What changed its meaning after release 0.1.0 still works as programs for that release use it."""

import hashlib
from importlib import import_module
from pathlib import Path
from zlib import crc32

import pytest

from core.events.inputs import QueryReceived
from core.model.operations import Compact, Put, Range
from core.mvcc.state import State
from net.etcd.calls import WatchCall
from net.etcd.maintenance import SNAPSHOT_PIECE_BYTES, SNAPSHOT_PIECES, Maintenance
from net.http2.budget import Budget, Clock
from net.http2.limits import Rate
from net.http2.wire import ConnectionFault, ErrorCode, Fault
from net.pb import rpc_pb2 as pb
from tests.support.grpc_world import GrpcWorld
from tests.support.raft_scripting import SCRIPTS, play
from tests.support.random_states import do

hashing, rounds = import_module("core.hashing"), import_module("core.rounds")


def three_keys() -> tuple[State, list[int]]:
    """Return a state with the keys a, b and c, and the hash of 0.1.0 after each of them."""
    state, sums = State(), [0]
    for key in (b"a", b"b", b"c"):
        do(state, Put(key, b"value"))
        (version,) = state.index.all_versions(key)
        sums.append(crc32(version.framed, sums[-1]))
    return state, sums[1:]


def finished(state: State, job: object) -> int:
    while (answer := hashing.hash_step(state, job, 1)) is None:
        pass
    assert answer.hash == job.hash
    return answer.hash


def test_a_hash_by_key_shows_its_next_key_and_its_sum_and_a_copy_goes_on_from_there() -> None:
    state, sums = three_keys()
    job = hashing.HashJob("token", 4, 0, b"", 0)
    assert hashing.hash_step(state, job, 1) is None
    assert (job.key, job.hash) == (b"a\0", sums[0])
    by_position = hashing.HashJob("token", 4, 0, job.key, job.hash)
    by_name = hashing.HashJob("token", 4, 0, key=job.key, hash=job.hash)
    assert [finished(state, each) for each in (job, by_position, by_name)] == [sums[2]] * 3


def test_a_hash_by_key_begins_anew_after_a_compaction() -> None:
    state, sums = three_keys()
    job = hashing.HashJob("token", 4, 0, b"b", 12345)
    do(state, Compact(3))
    assert finished(state, job) == sums[2]


def test_a_number_in_place_of_the_key_is_the_size_of_a_slice_of_etcds_hash() -> None:
    state, sums = three_keys()
    job = hashing.HashJob("token", 4, 0, 2)
    assert (job.keys, job.key, job.hash) == (2, b"", 0)
    assert finished(state, job) == finished(state, hashing.open_hash(state, "token", 0)) != sums[2]


def test_a_round_of_reads_begins_without_a_word_about_the_leader() -> None:
    reads, read = rounds.Rounds(10), QueryReceived("token", Range(b"a"))
    assert reads.begin() == 0
    reads.gather(read)
    assert (reads.begin(), reads.begin(), reads.begin(has_leader=True)) == (11, 0, ())
    assert reads.ready(11, 5, 5) == [read]


@pytest.mark.parametrize("name", ["RESET_FLOOD", "SETTINGS_FLOOD", "BUSY_WORK_FLOOD"])
def test_an_empty_budget_with_a_fault_raises_it_until_time_refills_it(name: str) -> None:
    clock = Clock(0)
    budget = Budget(clock, Rate(burst=2, per_second=1), Fault[name])
    budget.spend()
    budget.spend()
    with pytest.raises(ConnectionFault) as raised:
        budget.spend()
    fault = raised.value.fault
    assert (fault.name, fault.code, clock.slow_until_ms) == (name, ErrorCode.ENHANCE_YOUR_CALM, 0)
    clock.now_ms = 1_000
    budget.spend()


def test_a_watch_call_that_is_finished_ends_once_with_status_ok(tmp_path: Path) -> None:
    world = GrpcWorld(tmp_path)
    client = world.connect()
    stream = client.begin("/etcdserverpb.Watch/Watch")
    client.send(stream, pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"a")))
    world.settle()
    (watching,) = world.inner.driver.node.hub.streams
    call = watching.token
    assert isinstance(call, WatchCall)
    call.finish()
    call.finish()
    world.settle()
    assert (client.streams[stream].status, call.metrics.handled[0]) == ((0, ""), 1)
    world.close()


def test_a_snapshot_is_sent_whole_by_pumping_without_a_time(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    world, pump = GrpcWorld(tmp_path), Maintenance.pump
    monkeypatch.setattr(Maintenance, "pump", lambda *_: None)  # The port does not pump.
    client = world.connect()
    value = bytes(SNAPSHOT_PIECE_BYTES * SNAPSHOT_PIECES)
    client.call("/etcdserverpb.KV/Put", pb.PutRequest(key=b"a", value=value))
    stream = client.begin("/etcdserverpb.Maintenance/Snapshot")
    client.send(stream, pb.SnapshotRequest(), ended=True)
    world.settle(20)
    heard = client.streams[stream]
    assert heard.messages() == []
    while pump(world.maintenance) is True:
        world.settle()
    world.settle()
    *body, digest = (pb.SnapshotResponse.FromString(each).blob for each in heard.messages())
    assert (heard.status, digest) == ((0, ""), hashlib.sha256(b"".join(body)).digest())
    assert pump(world.maintenance) is False
    world.close()


def test_an_engine_with_the_released_rules_does_what_the_scripts_say() -> None:
    make = import_module("net.raft.factory").decisions_of(has_library_decide=False)
    assert make is import_module("net.raft.rules").RaftRules
    assert [path.stem for path in SCRIPTS if play(path, make) != path.read_text()] == []


def test_the_flags_of_progress_and_room_read_and_set_their_states() -> None:
    follower = import_module("net.raft.progress").Progress(2, must_send=True)
    assert (follower.must_send, follower.wants_snapshot) == (True, False)
    follower.wants_snapshot = True
    assert follower.asks_snapshot(0, 5)
    follower.got_snapshot(10, well=False)
    assert (follower.state.value, follower.snapshot_ms) == ("snapshot", 1_010)
    room = import_module("net.raft.room").Room(is_held=True, is_lacking=True)
    room.is_held = False
    assert (room.is_held, room.is_lacking, room.space.value) == (False, True, "on reserve")


def test_a_response_takes_its_fields_by_their_old_names() -> None:
    response = import_module("net.raft.messages").AppendEntriesResponse
    old = response(term=2, upto=7, differs=True, stamp=1)._replace(upto_term=1)
    assert old == (2, old.upto, old.differs, 1, old.upto_term) == (2, 7, True, 1, 1)
