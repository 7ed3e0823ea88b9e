"""The Maintenance service: status, hashes, defragmentation, snapshots."""

import hashlib
import threading
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import apsw
import pytest

from core.model.errors import DOWNGRADE_UNSUPPORTED
from core.model.incremental import Steps
from core.mvcc.quota import EMPTY_BYTES
from net.backup import snapshot
from net.backup.saving import Saving, SavingFailed, save_in_process
from net.backup.snapshot import restore
from net.disk import Disk, DiskFull, RealDisk
from net.etcd import maintenance
from net.etcd.maintenance import (
    BUILD_HEADER,
    DIGEST_BYTES,
    FORMAT_HEADER,
    SNAPSHOT_PIECE_BYTES,
    SQLITE_FORMAT,
)
from net.event_loop.store_buffer import Pace
from net.event_loop.thread_host import ThreadHost
from net.journal import Journal
from net.pb import doctor_pb2, health_pb2, rpc_pb2 as pb
from net.store.batch import Identity
from net.store.errors import StoreClosed
from net.store.seal import Backup
from net.store.store import Store
from net.transport.syncer import password_thread, threads
from sim.tier_2.tables import tables_in_backup
from tests.support.grpc_world import KV, MAINTENANCE, GrpcWorld, put
from tests.support.stores import open_store, rows_of

FAILED, UNAVAILABLE, INVALID, EXHAUSTED, INTERNAL = 9, 14, 3, 8, 13


@pytest.fixture
def world(tmp_path: Path) -> Iterator[GrpcWorld]:
    made = GrpcWorld(tmp_path)
    yield made
    made.close()


def header(revision: int) -> pb.ResponseHeader:
    return pb.ResponseHeader(cluster_id=77, member_id=1, revision=revision, raft_term=1)


def status(world: GrpcWorld) -> pb.StatusResponse:
    answer = world.connect().call(MAINTENANCE + "Status", pb.StatusRequest())
    assert isinstance(answer, pb.StatusResponse)
    return answer


def test_the_status_has_the_leader_and_the_sizes(world: GrpcWorld) -> None:
    world.connect().call(KV + "Put", put(b"a"))
    assert status(world) == pb.StatusResponse(
        header=header(2),
        version="3.7.0",
        dbSize=EMPTY_BYTES,
        leader=1,
        raftIndex=2,
        raftTerm=1,
        raftAppliedIndex=2,
        dbSizeInUse=EMPTY_BYTES,
        storageVersion="3.6.0",
        dbSizeQuota=1 << 40,
        downgradeInfo=pb.DowngradeInfo(),
    )


def test_what_compacting_frees_is_in_the_size_until_the_store_is_defragmented(
    world: GrpcWorld,
) -> None:
    client = world.connect()
    for _ in range(300):
        client.call(KV + "Put", put(b"a", bytes(4000)))
    full = status(world)
    assert full.dbSizeInUse == world.inner.node.state.resident_bytes > 1_200_000
    client.call(KV + "Compact", pb.CompactionRequest(revision=301, physical=True))
    world.inner.driver.flush_now(world.inner.now_ms)
    compacted = status(world)
    assert (compacted.dbSizeInUse, compacted.dbSize > 1_000_000) == (EMPTY_BYTES, True)
    client.call(MAINTENANCE + "Defragment", pb.DefragmentRequest())
    smaller = status(world)
    assert smaller.dbSizeInUse <= smaller.dbSize < 100_000


def test_the_status_names_alarms_in_etcds_words(world: GrpcWorld) -> None:
    client = world.connect()
    for member, kind in ((5, pb.NOSPACE), (4, pb.CORRUPT)):
        raised = pb.AlarmRequest(action=pb.AlarmRequest.ACTIVATE, memberID=member, alarm=kind)
        client.call(MAINTENANCE + "Alarm", raised)
    assert status(world).errors == ["memberID:4 alarm:CORRUPT ", "memberID:5 alarm:NOSPACE "]


def test_a_hash_is_of_the_state(world: GrpcWorld) -> None:
    client = world.connect()
    one = client.call(MAINTENANCE + "Hash", pb.HashRequest())
    assert client.call(MAINTENANCE + "Hash", pb.HashRequest()) == one
    client.call(KV + "Put", put(b"a"))
    assert client.call(MAINTENANCE + "Hash", pb.HashRequest()) != one


# Defragment.


def test_a_defragment_goes_on_under_writes_and_loses_nothing(
    world: GrpcWorld, tmp_path: Path
) -> None:
    client, writer = world.connect(), world.connect()
    for number in range(30):
        writer.call(KV + "Put", put(b"k%d" % (number % 5)))
    asked = [client.begin(MAINTENANCE + "Defragment") for _ in range(2)]
    for stream in asked:
        client.send(stream, pb.DefragmentRequest(), ended=True)
    for _ in range(5):
        writer.call(KV + "Put", put(b"late"))
    world.settle(30)
    assert [client.streams[stream].status for stream in asked] == [(0, ""), (0, "")]
    driver = world.inner.driver
    assert driver.store.generation == 2
    world.turn(after_ms=Pace().flush_delay_ms)
    assert driver.store.applied[0] == world.inner.node.state.applied_index
    assert len(rows_of(driver.store)) == 35
    assert sorted(p.name for p in tmp_path.glob("state-*.db")) == ["state-2.db"]


def test_a_defragment_without_room_leaves_the_store_as_it_was(
    world: GrpcWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    client = world.connect()
    client.call(KV + "Put", put(b"a"))

    def full(store: Store, generation: int) -> object:
        raise DiskFull("state-2.db")

    with monkeypatch.context() as patched:
        patched.setattr(Store, "vacuum_into", full)
        told = client.refused(MAINTENANCE + "Defragment", pb.DefragmentRequest())
    assert told == (EXHAUSTED, "etcdserver: mvcc: database space exceeded")
    assert world.inner.driver.store.generation == 1
    client.call(KV + "Put", put(b"b"))
    world.turn(after_ms=Pace().flush_delay_ms)
    assert world.inner.driver.store.applied[0] == world.inner.node.state.applied_index
    client.call(MAINTENANCE + "Defragment", pb.DefragmentRequest())
    assert world.inner.driver.store.generation == 2


@pytest.mark.parametrize(
    ("owner", "step", "code", "left"),
    [(Store, "checkpoint", 0, "state-2.db"), (Journal, "append", EXHAUSTED, "state-1.db")],
)
def test_a_defragment_whose_copy_fills_the_disk_leaves_one_store(
    world: GrpcWorld, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, owner, step, code, left
) -> None:
    client = world.connect()
    client.call(KV + "Put", put(b"a"))

    def full(*_: object, **__: object) -> None:
        raise DiskFull(step)

    with monkeypatch.context() as patched:
        patched.setattr(owner, step, full)
        heard = client.ask(MAINTENANCE + "Defragment", pb.DefragmentRequest())
        world.settle(20)
    assert heard.status[0] == code
    assert [each.name for each in tmp_path.glob("state-*.db")] == [left]
    assert len(rows_of(world.inner.driver.store)) == 1


def test_a_client_that_disconnects_does_not_stop_a_defragmentation(world: GrpcWorld) -> None:
    client = world.connect()
    client.send(client.begin(MAINTENANCE + "Defragment"), pb.DefragmentRequest(), ended=True)
    world.turn()
    client.leave()
    world.settle(20)
    assert world.inner.driver.store.generation == 2
    assert not world.maintenance.is_defragmenting


# Snapshot.


def test_a_snapshot_is_a_store_and_its_digest(world: GrpcWorld, tmp_path: Path) -> None:
    client = world.connect()
    for number in range(30):
        client.call(KV + "Put", put(b"k%d" % number))
    heard = client.ask(MAINTENANCE + "Snapshot", pb.SnapshotRequest())
    world.settle(20)
    assert heard.status == (0, "")
    pieces = [pb.SnapshotResponse.FromString(m) for m in heard.messages()]
    body = b"".join(piece.blob for piece in pieces[:-1])
    assert pieces[-1].blob == hashlib.sha256(body).digest()
    assert len(pieces[-1].blob) == DIGEST_BYTES
    assert {len(piece.blob) for piece in pieces[:-2]} <= {SNAPSHOT_PIECE_BYTES}
    left = [piece.remaining_bytes for piece in pieces]
    sent = 0
    for piece, remaining in zip(pieces[:-1], left, strict=False):
        sent += len(piece.blob)
        assert remaining == len(body) - sent
    assert {piece.version for piece in pieces} == {"3.6.0"}
    saved = tmp_path / "saved"
    saved.write_bytes(body + pieces[-1].blob)
    restore(str(saved), str(tmp_path / "new"), identity=Identity(1, 2))
    store = open_store(str(tmp_path / "new"))
    assert len(rows_of(store)) == 30
    store.close()


def test_a_snapshot_whose_client_does_not_read_leaves_no_file(
    world: GrpcWorld, tmp_path: Path
) -> None:
    client = world.connect(1000)
    for turns in (0, 1, 4):
        stream = client.begin(MAINTENANCE + "Snapshot")
        client.send(stream, pb.SnapshotRequest(), ended=True)
        world.settle(turns)
        client.reset(stream)
        world.settle(6)
        assert list(tmp_path.glob("*.tmp")) == []
    assert not world.maintenance.is_sending


def test_many_snapshots_are_written_two_at_a_time_and_those_of_clients_that_left_never(
    world: GrpcWorld,
) -> None:
    writing, at_once = set(), []

    def counting(store: Store, disk: Disk, path: str) -> Steps[Backup | SavingFailed]:
        writing.add(path)
        at_once.append(len(writing))
        yield from [None] * 10
        writing.remove(path)
        return (yield from save_in_process(store, disk, path))

    world.maintenance._saving = counting
    client = world.connect()
    streams = [client.begin(MAINTENANCE + "Snapshot") for _ in range(6)]
    for stream in streams:
        client.send(stream, pb.SnapshotRequest(), ended=True)
    world.turn()
    client.reset(streams.pop(4))
    world.settle(100)
    assert (len(at_once), max(at_once)) == (5, 2)
    assert [client.streams[each].status for each in streams] == [(0, "")] * 5


def test_snapshots_that_are_not_read_give_way_to_a_new_one(
    world: GrpcWorld, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(maintenance, "SNAPSHOT_QUEUE_BYTES_MAX", 1)
    world.maintenance._saving = save_in_process
    for _ in range(12):
        world.connect(1000).ask(MAINTENANCE + "Snapshot", pb.SnapshotRequest())
        world.settle()
    assert len(list(tmp_path.glob("*.tmp"))) == 8
    heard = world.connect().ask(MAINTENANCE + "Snapshot", pb.SnapshotRequest())
    world.settle(30)
    assert heard.status == (0, "")


def test_a_snapshot_is_refused_while_the_store_is_rewritten(world: GrpcWorld) -> None:
    client = world.connect()
    world.maintenance.is_defragmenting = True
    told = client.refused(MAINTENANCE + "Snapshot", pb.SnapshotRequest())
    assert told == (UNAVAILABLE, "etcdserver: defragmenting; try the snapshot again")
    world.maintenance.is_defragmenting = False


def test_a_snapshot_is_refused_while_a_lock_keeps_writes_out_of_the_store(world: GrpcWorld) -> None:
    client = world.connect()
    with closing(apsw.Connection(world.inner.driver.store.path)) as other:
        other.execute("BEGIN IMMEDIATE")
        client.call(KV + "Put", put(b"a"))
        code, text = client.refused(MAINTENANCE + "Snapshot", pb.SnapshotRequest())
    assert code == UNAVAILABLE
    assert "the store lacks the newest writes" in text
    heard = client.ask(MAINTENANCE + "Snapshot", pb.SnapshotRequest())
    world.settle(20)
    assert heard.status == (0, "")
    assert tables_in_backup(heard.messages())[0].revision == 2


def test_a_snapshot_is_trines_own_file_if_the_client_requests_it(
    world: GrpcWorld, tmp_path: Path
) -> None:
    client = world.connect()
    client.call(KV + "Put", put(b"a"))
    stream = client.begin(MAINTENANCE + "Snapshot", extra=[(FORMAT_HEADER, SQLITE_FORMAT)])
    client.send(stream, pb.SnapshotRequest(), ended=True)
    world.settle(20)
    pieces = [pb.SnapshotResponse.FromString(m) for m in client.streams[stream].messages()]
    assert pieces[0].blob.startswith(b"SQLite format 3\0")
    assert {piece.version for piece in pieces} == {""}
    (tmp_path / "saved").write_bytes(b"".join(piece.blob for piece in pieces))
    assert snapshot.status(str(tmp_path / "saved")).revision == 2


def test_a_stop_waits_for_the_step_of_a_snapshot_and_then_ends_it(tmp_path: Path) -> None:
    world, is_saving, ended = GrpcWorld(tmp_path), threading.Event(), []

    def endless(_store: Store, _disk: Disk, path: str) -> Steps[Backup | SavingFailed]:
        try:
            while True:
                is_saving.set()
                time.sleep(0.3)  # The work of one step, during which the member stops.
                yield
        finally:
            ended.append(path)

    world.maintenance._saving = endless
    world.loop._host = ThreadHost(
        world.inner.driver, helpers=threads, password_helper=password_thread,
        now_us=int, wake=lambda: None, flush=lambda: None,
    )  # fmt: skip
    world.connect().ask(MAINTENANCE + "Snapshot", pb.SnapshotRequest())
    assert is_saving.wait(30)
    world.close()
    assert len(ended) == 1


def failing(error: Exception | SavingFailed) -> Saving:
    """Return a function that writes a part of the file and then fails."""

    def save(_store: Store, disk: Disk, path: str) -> Steps[Backup | SavingFailed]:
        disk.create(path).close()
        yield
        if isinstance(error, Exception):
            raise error
        return error

    return save


@pytest.mark.parametrize(
    ("error", "told"),
    [
        (DiskFull("snapshot-1.tmp"), (EXHAUSTED, "etcdserver: mvcc: database space exceeded")),
        (SavingFailed("why"), (INTERNAL, "etcdserver: no snapshot was made: why")),
    ],
)
def test_a_snapshot_that_fails_is_refused_and_leaves_no_file(
    world: GrpcWorld, tmp_path: Path, error: Exception | SavingFailed, told: tuple[int, str]
) -> None:
    world.maintenance._saving = failing(error)
    assert world.connect().refused(MAINTENANCE + "Snapshot", pb.SnapshotRequest()) == told
    assert list(tmp_path.glob("*.tmp")) == []


def test_a_snapshot_of_a_store_that_was_replaced_meanwhile_is_made_of_the_new_one(
    world: GrpcWorld,
) -> None:
    def closed(store: Store, disk: Disk, path: str) -> Steps[Backup | SavingFailed]:
        world.maintenance._saving = save_in_process
        return failing(StoreClosed(path))(store, disk, path)

    world.maintenance._saving = closed
    heard = world.connect().ask(MAINTENANCE + "Snapshot", pb.SnapshotRequest())
    world.settle(20)
    assert heard.status == (0, "")
    pieces = [pb.SnapshotResponse.FromString(m).blob for m in heard.messages()]
    assert pieces[-1] == hashlib.sha256(b"".join(pieces[:-1])).digest()


# Leadership, downgrade, health.


def test_leadership_has_nowhere_to_go(world: GrpcWorld) -> None:
    client = world.connect()
    path = MAINTENANCE + "MoveLeader"
    assert client.call(path, pb.MoveLeaderRequest(targetID=1)) == pb.MoveLeaderResponse()
    told = client.refused(path, pb.MoveLeaderRequest(targetID=9))
    assert told == (FAILED, "etcdserver: bad leader transferee")


@pytest.mark.parametrize(
    ("version", "text"),
    [
        ("", "wrong downgrade target version format"),
        ("3.x", "wrong downgrade target version format"),
        ("3.7", "invalid downgrade target version"),
        ("3.5.0", "invalid downgrade target version"),
    ],
)
def test_a_version_that_is_no_target_is_refused(world: GrpcWorld, version: str, text: str) -> None:
    client = world.connect()
    for action in (pb.DowngradeRequest.VALIDATE, pb.DowngradeRequest.ENABLE):
        request = pb.DowngradeRequest(action=action, version=version)
        told = client.refused(MAINTENANCE + "Downgrade", request)
        assert told == (INVALID, f"etcdserver: {text}")


@pytest.mark.parametrize("version", ["3.6", "3.6.16"])
def test_the_version_before_is_a_target_and_the_files_stand_in_its_way(
    world: GrpcWorld, version: str
) -> None:
    client = world.connect()
    request = pb.DowngradeRequest(action=pb.DowngradeRequest.VALIDATE, version=version)
    answer = client.call(MAINTENANCE + "Downgrade", request)
    assert answer == pb.DowngradeResponse(header=header(1), version="3.7")
    request.action = pb.DowngradeRequest.ENABLE
    told = client.refused(MAINTENANCE + "Downgrade", request)
    assert told == (DOWNGRADE_UNSUPPORTED.code, DOWNGRADE_UNSUPPORTED.text)


def test_the_end_of_no_downgrade_is_answered(world: GrpcWorld) -> None:
    request = pb.DowngradeRequest(action=pb.DowngradeRequest.CANCEL)
    answer = world.connect().call(MAINTENANCE + "Downgrade", request)
    assert answer == pb.DowngradeResponse(header=header(1), version="3.7")


def test_health_is_serving_for_the_whole_and_unknown_for_parts(world: GrpcWorld) -> None:
    client = world.connect()
    serving = health_pb2.HealthCheckResponse(status=health_pb2.HealthCheckResponse.SERVING)
    heard = client.ask("/grpc.health.v1.Health/Check", health_pb2.HealthCheckRequest())
    assert heard.status == (0, "")
    assert heard.messages() == [serving.SerializeToString()]
    part = health_pb2.HealthCheckRequest(service="etcdserverpb.KV")
    assert client.refused("/grpc.health.v1.Health/Check", part) == (5, "unknown service")
    stream = client.begin("/grpc.health.v1.Health/Watch")
    client.send(stream, health_pb2.HealthCheckRequest(), ended=True)
    world.settle()
    assert client.streams[stream].messages() == [serving.SerializeToString()]
    assert not client.streams[stream].is_over, "a watch of health goes on"


def test_health_is_not_serving_while_a_sync_hangs(world: GrpcWorld) -> None:
    client, health = world.connect(), health_pb2.HealthCheckResponse
    serving, failing = (
        health(status=each).SerializeToString() for each in (health.SERVING, health.NOT_SERVING)
    )
    stream = client.begin("/grpc.health.v1.Health/Watch")
    client.send(stream, health_pb2.HealthCheckRequest(), ended=True)
    world.is_disk_slow = True
    client.send(client.begin("/etcdserverpb.KV/Put"), pb.PutRequest(key=b"k"), ended=True)
    for _ in range(32):
        world.turn(after_ms=250)
    heard = client.ask("/grpc.health.v1.Health/Check", health_pb2.HealthCheckRequest())
    assert heard.messages() == [failing]
    world.is_disk_slow = False
    for _ in range(6):
        world.turn(after_ms=250)
    assert client.streams[stream].messages() == [serving, failing, serving]


def test_a_part_that_is_not_known_is_watched_until_it_comes_into_being(world: GrpcWorld) -> None:
    client = world.connect()
    stream = client.begin("/grpc.health.v1.Health/Watch")
    client.send(stream, health_pb2.HealthCheckRequest(service="etcdserverpb.KV"), ended=True)
    world.settle()
    unknown = health_pb2.HealthCheckResponse(status=health_pb2.HealthCheckResponse.SERVICE_UNKNOWN)
    assert client.streams[stream].messages() == [unknown.SerializeToString()]
    assert not client.streams[stream].is_over


def test_the_parts_whose_health_is_known_are_listed(world: GrpcWorld) -> None:
    heard = world.connect().ask("/grpc.health.v1.Health/List", health_pb2.HealthListRequest())
    (message,) = heard.messages()
    listed = health_pb2.HealthListResponse.FromString(message)
    assert {name: each.status for name, each in listed.statuses.items()} == {
        "": health_pb2.HealthCheckResponse.SERVING
    }


def test_the_disk_is_the_one_given(tmp_path: Path) -> None:
    # A snapshot left over from an earlier process is replaced.
    left_over = tmp_path / "snapshot-1.tmp"
    world = GrpcWorld(tmp_path)
    left_over.write_bytes(b"old")
    heard = world.connect().ask(MAINTENANCE + "Snapshot", pb.SnapshotRequest())
    assert heard.status == (0, "")
    assert not RealDisk().exists(str(left_over))
    world.close()


def test_a_status_names_the_build_only_to_a_client_that_asks(tmp_path: Path) -> None:
    world = GrpcWorld(tmp_path, build="0.2.0+abc")
    client, builds = world.connect(), []
    for extra in ([], [(BUILD_HEADER, b"true")]):
        stream = client.begin(MAINTENANCE + "Status", extra=extra)
        client.send(stream, pb.StatusRequest(), ended=True)
        world.settle()
        (answer,) = client.streams[stream].messages()
        assert pb.StatusResponse.FromString(answer).version == "3.7.0"
        builds.append(doctor_pb2.StatusExtension.FromString(answer).build)
    world.close()
    assert builds == ["", "0.2.0+abc"]
