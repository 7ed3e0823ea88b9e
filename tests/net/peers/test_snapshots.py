"""Snapshots between whole members, over links that break, for one or several followers."""

import itertools
import json
from collections.abc import Iterator
from pathlib import Path
from random import Random

import pytest

from core.model.operations import Put
from net.disk import DiskFull
from net.peers import pacing, snapshots, staging
from net.peers.limits import BACKUP_KEPT_MS, STALL_MS
from net.peers.staging import Part
from net.peers.stream import Chunk, Outgoing, PackedChunk
from net.store import pinning
from net.store.seal import copied
from net.store.store import Store
from tests.support.peer_world import PeerMember, PeerWorld, SmallDisk
from tests.support.rotting import flip

pytestmark = pytest.mark.full


def keys(member: PeerMember) -> list[bytes]:
    """The keys that a member has."""
    state = member.driver.node.state
    return [each for number in range(100) if (each := b"%d" % number) in state.index.live]


def write(leader: PeerMember, world: PeerWorld, count: int, *, first: int = 0) -> None:
    """Put this many keys, each in its own pack."""
    for number in range(first, first + count):
        leader.offer(Put(b"%d" % number, Random(number).randbytes(200_000)))
        world.run(10)
    world.run(100)


def backups(member: PeerMember) -> list[str]:
    """The copies of its store that a member has made and still keeps."""
    directory = member.world.directory / f"m{member.id}"
    return sorted(path.name for path in directory.glob("snapshot-sent-*"))


@pytest.fixture
def world(tmp_path: Path) -> PeerWorld:
    return PeerWorld(tmp_path, 3, kept_entries=0)


def lagging(world: PeerWorld) -> tuple[PeerMember, int]:
    """Have one member miss so much that the leader's log is cut; return leader and that member."""
    leader = world.leader()
    away = next(each for each in world.wholes if each != leader.id)
    world.kill(away)
    leader = world.leader()
    write(leader, world, 30)
    leader.cut_log()
    world.run(100)
    assert leader.driver.journal.first_index > 20
    return leader, away


@pytest.fixture
def copying(monkeypatch: pytest.MonkeyPatch) -> None:
    """No store can be pinned, as while another reader holds an older state."""
    monkeypatch.setattr(pinning, "ATTEMPTS", 0)


@pytest.fixture(params=["packed", "plain"])
def form(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    if request.param == "plain":
        monkeypatch.setattr(snapshots, "OFFERS_PACKED", 0)


@pytest.mark.usefixtures("form")
def test_a_member_far_behind_gets_a_snapshot_from_a_leader_without_room_for_a_copy(
    world: PeerWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    leader, away = lagging(world)
    monkeypatch.setattr(SmallDisk, "free_bytes", lambda *_: 1 << 20)
    world.begin(away, range(1, 4))
    world.run(3_000)
    back = world.wholes[away]
    write(world.leader(), world, 3, first=30)
    assert keys(back) == [b"%d" % number for number in range(33)]
    assert back.driver.node.state.state_hash() == leader.driver.node.state.state_hash()
    assert back.jobs_done["stage"] == 1
    assert not back.busy.is_receiving
    assert "snapshot" not in leader.jobs_done
    assert leader.driver.store.pin() is not None, "the pin outlasts its transfer"
    world.close()


def test_writes_that_outgrow_the_pin_make_the_leader_send_a_copy(
    world: PeerWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    leader, away = lagging(world)
    monkeypatch.setattr(pinning, "WAL_BYTES_MIN", 0)
    monkeypatch.setattr("net.peers.stream.WINDOW_BYTES", 1 << 20)
    world.begin(away, range(1, 4))
    back = world.wholes[away]
    back.holds_jobs = True
    world.run(2_000)
    write(leader, world, 10, first=30)
    leader.driver.flush_now(world.now_ms)
    leader.driver.store.checkpoint()
    back.holds_jobs = False
    world.run(4_000)
    assert (len(keys(back)), backups(leader)) == (40, ["snapshot-sent-1.tmp"])
    assert "took too much room" in "".join(world.nodes[leader.id].lines)
    world.close()


@pytest.mark.usefixtures("copying")
def test_a_copy_that_rots_before_it_is_sent_is_made_again(world: PeerWorld, monkeypatch) -> None:
    leader, away = lagging(world)

    def rotting(disk, path, *, vfs):
        if path.endswith("sent-1.tmp"):
            flip(path, 3_000_000)
        return copied(disk, path, vfs=vfs)

    monkeypatch.setattr("net.store.seal.copied", rotting)
    world.begin(away, range(1, 4))
    world.run(6_000)
    assert keys(world.wholes[away]) == [b"%d" % number for number in range(30)]
    assert (backups(leader), leader.driver.metrics.damage_found_total) == (
        ["snapshot-sent-2.tmp"],
        1,
    )
    world.close()


@pytest.mark.usefixtures("form")
def test_a_stream_that_breaks_goes_on_where_it_was(world: PeerWorld) -> None:
    leader, away = lagging(world)
    world.breaks_after = 2_500_000
    world.begin(away, range(1, 4))
    back = world.wholes[away]
    for _ in range(4):
        world.run(400, step_ms=5)
    world.breaks_after = None
    world.run(3_000)
    assert keys(back) == [b"%d" % number for number in range(30)]
    assert back.jobs_done["stage"] == 1
    assert (leader.jobs_done["pin"], backups(leader)) == (1, [])
    told = [json.loads(line) for line in world.nodes[away].lines]
    begun = [line["from-byte"] for line in told if line["msg"] == "receiving a snapshot"]
    assert len(begun) > 2
    assert begun == sorted(set(begun))
    world.close()


def test_a_stream_goes_on_too_if_its_link_is_back_before_the_receivers_write_has_ended(
    world: PeerWorld,
) -> None:
    leader, away = lagging(world)
    world.breaks_after = 2_500_000
    world.begin(away, range(1, 4))
    back = world.wholes[away]
    back.holds_jobs = True
    world.run(2_000)
    assert leader.driver.metrics.peer(away).snapshot_send_failures > 1
    world.breaks_after, back.holds_jobs = None, False
    write(leader, world, 1, first=30)
    world.run(4_000)
    told = [json.loads(line) for line in world.nodes[away].lines]
    begun = [line["from-byte"] for line in told if line["msg"] == "receiving a snapshot"]
    assert len(begun) > 1
    assert (begun, len(keys(back))) == (sorted(set(begun)), 31)
    world.close()


def test_a_read_that_outlasts_its_transfer_does_not_take_the_copy_from_the_next(
    world: PeerWorld,
) -> None:
    leader, away = lagging(world)
    leader.holds_jobs = True
    world.begin(away, range(1, 4))

    host = leader.loop.host

    def do_one_job(then_ms: int) -> None:
        if host.jobs:
            host.finish_job()
        world.run(then_ms, step_ms=250)

    while [job.kind for job, _ in host.jobs] != ["read"]:
        assert world.now_ms < 600_000, "the leader never reads its copy"
        do_one_job(250)
    # A defragmentation has the thread for so long; then the next transfer is slow, but moves.
    world.run(STALL_MS + 5_000, step_ms=250)
    for _ in range(8):
        do_one_job(BACKUP_KEPT_MS // 7)
    leader.holds_jobs = False
    world.run(1_000)
    assert len(keys(world.wholes[away])) == 30
    assert leader.driver.metrics.peer(away).snapshot_send_failures == 1
    world.close()


def test_a_load_may_take_any_time_while_it_makes_progress(
    world: PeerWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(snapshots, "LOAD_SLICES", 1)
    leader, away = lagging(world)
    world.begin(away, range(1, 4))
    slow, loading_ms = world.wholes[away], 0
    slow.holds_jobs = True
    while len(keys(slow)) < 30:
        assert world.now_ms < 600_000, "it never catches up"
        jobs = list(slow.loop.host.jobs)
        wait_ms = STALL_MS * 2 // 3 if jobs and jobs[0][0].kind == "stage" else 0
        loading_ms += wait_ms
        world.run(wait_ms + 250, step_ms=250)
        if jobs:
            slow.loop.host.finish_job()
    counts = leader.driver.metrics.peer(away)
    assert loading_ms > STALL_MS + 5_000
    assert (counts.snapshot_send_success, counts.snapshot_send_failures) == (1, 0)
    world.close()


@pytest.mark.parametrize(("took_ms", "pause_ms"), [(32, 0), (33, 8)])
def test_reads_of_a_snapshot_pause_while_clients_wait_too_long(
    world: PeerWorld, monkeypatch: pytest.MonkeyPatch, took_ms: int, pause_ms: int
) -> None:
    monkeypatch.setattr(pacing, "USUAL_MS", 100)
    leader, away = lagging(world)
    for _ in range(1000):  # A bulk load that is over must not excuse slow answers.
        leader.driver.metrics.observe_request("Put", 500_000, ok=True)
    world.run(1_200)
    monkeypatch.setattr(pacing, "INTERVAL_MS", 0)
    monkeypatch.setattr(pacing, "PAUSE_US_MAX", 8_000)
    wanted = Outgoing.wanted

    def beside_a_client(outgoing: Outgoing) -> tuple[int, int] | None:
        leader.driver.metrics.observe_request("Put", took_ms * 1000, ok=True)
        return wanted(outgoing)

    monkeypatch.setattr(Outgoing, "wanted", beside_a_client)
    world.begin(away, range(1, 4))
    read_at: list[int] = []
    while away not in world.wholes or not keys(world.wholes[away]):
        world.run(1, step_ms=1)
        read_at += [world.now_ms] * (leader.jobs_done.get("read", 0) - len(read_at))
        assert len(read_at) < 100
    assert max(after - before for before, after in itertools.pairwise(read_at)) == pause_ms
    world.close()


@pytest.mark.usefixtures("copying")
def test_two_members_far_behind_share_one_backup(tmp_path: Path) -> None:
    world = PeerWorld(tmp_path, 5, kept_entries=0)
    leader = world.leader()
    away = [each for each in world.wholes if each != leader.id][:2]
    for each in away:
        world.kill(each)
    leader = world.leader()
    write(leader, world, 10)
    leader.cut_log()
    world.run(100)
    for each in away:
        world.begin(each, range(1, 6))
    world.run(3_000)
    assert [len(keys(world.wholes[each])) for each in away] == [10, 10]
    assert backups(leader) == ["snapshot-sent-1.tmp"]
    world.run(BACKUP_KEPT_MS + 1_000, step_ms=100)
    assert not list((tmp_path / f"m{leader.id}").glob("snapshot-*"))
    world.close()


@pytest.mark.usefixtures("form")
def test_a_snapshot_that_is_damaged_under_way_is_refused_and_sent_again(
    world: PeerWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    _, away = lagging(world)
    read, read_packed = Outgoing.read, Outgoing.read_packed
    damage = [b"\xff"]

    def bent(outgoing: Outgoing, data: bytes) -> list[Chunk]:
        return read(outgoing, damage.pop() + data[1:] if damage else data)

    def bent_packed(outgoing: Outgoing, frames: list[tuple[int, bytes]]) -> list[PackedChunk]:
        size_bytes, frame = frames[0]
        if damage:
            frame = frame[:100_000] + damage.pop() + frame[100_001:]
        return read_packed(outgoing, [(size_bytes, frame), *frames[1:]])

    monkeypatch.setattr(Outgoing, "read", bent)
    monkeypatch.setattr(Outgoing, "read_packed", bent_packed)
    world.begin(away, range(1, 4))
    world.run(8_000)
    back = world.wholes[away]
    assert keys(back) == [b"%d" % number for number in range(30)]
    assert back.driver.metrics.peer(world.leader().id).snapshot_receive_failures == 1
    assert "discarded a received snapshot" in "".join(world.nodes[away].lines)
    world.close()


def test_a_member_that_copies_its_store_takes_no_snapshot_meanwhile(world: PeerWorld) -> None:
    _, away = lagging(world)
    world.begin(away, range(1, 4))
    back = world.wholes[away]
    back.busy.is_defragmenting = True
    world.run(3_000)
    assert "stage" not in back.jobs_done
    back.busy.is_defragmenting = False
    world.run(8_000)
    assert len(keys(back)) == 30
    world.close()


@pytest.mark.parametrize("what", ["take", "finish", "install"])
def test_a_disk_without_room_keeps_nothing_of_a_snapshot_and_gets_it_later(
    world: PeerWorld, monkeypatch: pytest.MonkeyPatch, what: str
) -> None:
    _, away = lagging(world)
    owner = staging if what == "install" else Part
    done = getattr(owner, what)
    full = [DiskFull("m")]

    def refuse(*given: object, **named: object) -> object:
        if full:
            raise full.pop()
        return done(*given, **named)

    monkeypatch.setattr(owner, what, refuse)
    world.begin(away, range(1, 4))
    world.run(8_000)
    back = world.wholes[away]
    assert keys(back) == [b"%d" % number for number in range(30)]
    generations = {path.name for path in (world.directory / f"m{away}").glob("state-*.db")}
    assert generations == {f"state-{back.driver.store.generation}.db"}
    assert not full
    world.close()


@pytest.mark.parametrize(
    ("free_bytes", "attempts", "waited_ms"),
    [(1 << 20, 1, 3_000), (1 << 40, 7, 33_000)],
    ids=["no space", "a quota"],
)
def test_a_receiver_without_room_does_not_keep_filling_its_disk_nor_the_store_pinned(
    world: PeerWorld, monkeypatch: pytest.MonkeyPatch, free_bytes, attempts, waited_ms
) -> None:
    leader, away = lagging(world)

    def overflow(part: Part, _: object) -> None:
        raise DiskFull(part.path)

    with monkeypatch.context() as patch:
        patch.setattr(SmallDisk, "free_bytes", lambda *_: free_bytes)
        patch.setattr(Part, "take", overflow)
        world.begin(away, range(1, 4))
        world.run(BACKUP_KEPT_MS + 15_000, step_ms=250)
    told = "".join(world.nodes[away].lines)
    assert told.count("receiving a snapshot") == attempts
    assert told.count("no room for a snapshot") == (3 if attempts == 1 else 0)
    assert leader.jobs_done["pin"] > 2, "offers that are refused keep the pin"
    world.run(waited_ms, step_ms=250)
    assert len(keys(world.wholes[away])) == 30
    world.close()


@pytest.mark.usefixtures("copying")
@pytest.mark.parametrize("free_bytes", [1 << 20, 1 << 40], ids=["no space", "a quota"])
def test_a_leader_without_pin_and_room_for_a_copy_says_so_and_does_not_keep_filling_its_disk(
    world: PeerWorld, monkeypatch: pytest.MonkeyPatch, free_bytes: int
) -> None:
    leader, away = lagging(world)
    copies: list[str] = []

    def overflow(_: Store, path: str) -> Iterator[None]:
        copies.append(path)
        yield
        raise DiskFull(path)

    with monkeypatch.context() as patch:
        patch.setattr(SmallDisk, "free_bytes", lambda *_: free_bytes)
        patch.setattr(Store, "copying", overflow)
        world.begin(away, range(1, 4))
        world.run(6_000, step_ms=100)
    assert len(copies) == (free_bytes > 1 << 20)
    assert sum("no room for a copy" in line for line in world.nodes[leader.id].lines) == 1
    world.run(27_000 if copies else 2_000, step_ms=250)
    assert len(keys(world.wholes[away])) == 30
    world.close()
