"""The log behind a snapshot in transfer stays on disk until its receiver has caught up."""

from collections.abc import Generator
from contextlib import closing
from pathlib import Path

import pytest

from core.model.operations import Put
from net.journal import Journal
from net.raft import snapshots
from net.raft.backlog import newest
from net.raft.replicator import Entry
from tests.support.peer_world import PeerMember, PeerWorld

pytestmark = pytest.mark.full

VALUE = bytes(150_000)
"""Six fill a segment."""


@pytest.fixture
def world(tmp_path: Path, decides: str) -> Generator[PeerWorld]:
    world = PeerWorld(
        tmp_path, 3, kept_entries=1, backlog_bytes=6 << 20,
        has_library_decide=decides == "pysyncobj",
    )  # fmt: skip
    yield world
    world.close()


def write(leader: PeerMember, count: int) -> None:
    """Put one key this many times, and cut the log after every third."""
    for number in range(count):
        leader.offer(Put(b"k", VALUE))
        leader.world.run(10)
        if number % 3 == 2:
            leader.cut_log()
    leader.world.run(20)


def in_transfer(world: PeerWorld) -> tuple[PeerMember, PeerMember]:
    """Return the leader, and a follower that has accepted a snapshot and writes none of it."""
    leader = world.leader()
    away = next(each for each in world.wholes if each != leader.id)
    world.kill(away)
    write(leader, 3)
    world.begin(away, range(1, 4))
    back = world.wholes[away]
    back.holds_jobs = True
    while not back.busy.is_receiving:
        world.run(50, step_ms=50)
    return leader, back


def on_disk(member: PeerMember) -> int:
    """Return how many entries a member's journal has."""
    return member.driver.journal.last_index - member.driver.journal.first_index + 1


def is_level(one: PeerMember, other: PeerMember) -> bool:
    return one.driver.node.state.state_hash() == other.driver.node.state.state_hash()


def test_one_snapshot_is_enough_and_what_is_kept_for_it_takes_no_memory(world: PeerWorld) -> None:
    leader, back = in_transfer(world)
    write(leader, 24)
    assert on_disk(leader) >= 24
    assert len(leader.driver.engine._replica.log) <= 2
    back.holds_jobs = False
    write(leader, 12)
    assert (back.jobs_done["stage"], is_level(leader, back)) == (1, True)
    assert on_disk(leader) <= 8


@pytest.mark.parametrize(("missed", "snapshots_taken"), [(6, 0), (21, 1)])
def test_a_follower_of_a_large_store_gets_the_log_as_long_as_that_is_quicker(
    world: PeerWorld, monkeypatch: pytest.MonkeyPatch, missed: int, snapshots_taken: int
) -> None:
    monkeypatch.setattr(snapshots, "LOG_BYTES_MIN", 1 << 20)
    leader = world.leader()
    write(leader, 27)
    away = next(each for each in world.wholes if each != leader.id)
    world.kill(away)
    write(leader, missed)
    world.run(40_000, step_ms=100)
    write(leader, 3)
    assert len(leader.driver.engine._replica.log) <= 2
    world.begin(away, range(1, 4))
    world.run(3_000, step_ms=50)
    back = world.wholes[away]
    assert (back.jobs_done.get("stage", 0), is_level(leader, back)) == (snapshots_taken, True)
    write(leader, 6)
    assert on_disk(leader) <= 8


@pytest.mark.parametrize(("missed", "snapshots_taken"), [(6, 0), (9, 1)])
def test_a_follower_that_lacks_most_of_a_small_store_gets_a_snapshot(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, missed: int, snapshots_taken: int
) -> None:
    monkeypatch.setattr(snapshots, "LOG_BYTES_MIN", 1 << 20)
    with closing(PeerWorld(tmp_path, 3, kept_entries=5_000)) as world:
        leader = world.leader()
        away = next(each for each in world.wholes if each != leader.id)
        world.kill(away)
        write(leader, missed)
        world.begin(away, range(1, 4))
        world.run(3_000, step_ms=50)
        back = world.wholes[away]
        assert (back.jobs_done.get("stage", 0), is_level(leader, back)) == (snapshots_taken, True)


def test_a_backlog_is_dropped_once_it_outgrows_its_bound(world: PeerWorld) -> None:
    leader, back = in_transfer(world)
    write(leader, 48)
    assert on_disk(leader) <= 8
    back.holds_jobs = False
    world.run(12_000, step_ms=100)
    assert (back.jobs_done["stage"], is_level(leader, back)) == (2, True)


def test_a_backlog_is_dropped_when_the_disk_runs_short(
    world: PeerWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    leader, _ = in_transfer(world)
    write(leader, 15)
    monkeypatch.setattr(type(world.disks[leader.id]), "free_bytes", lambda *_: 3 << 20)
    write(leader, 3)
    assert on_disk(leader) <= 8


@pytest.mark.parametrize("is_dead", [True, False], ids=["dead", "stalled"])
def test_a_receiver_without_progress_does_not_hold_the_log(world: PeerWorld, is_dead: bool) -> None:
    leader, back = in_transfer(world)
    write(leader, 15)
    if is_dead:
        world.kill(back.id)
    world.run(31_000 if is_dead else 63_000, step_ms=250)
    write(leader, 3)
    assert leader.is_leader
    assert on_disk(leader) <= 10


@pytest.mark.parametrize("is_repaired", [False, True])
def test_damage_in_the_backlog_costs_another_snapshot_and_not_the_leader(
    world: PeerWorld, is_repaired: bool
) -> None:
    leader, back = in_transfer(world)
    write(leader, 15)
    journal: Journal = leader.driver.journal
    segment, offset, _ = journal.locate(journal.last_index - 10)
    file = journal._files[segment]
    file.write(offset + 1_000, b"rot")
    if is_repaired:
        journal.renew(leader.driver.store.durable_applied())
    back.holds_jobs = False
    world.run(2_000, step_ms=50)
    assert (journal.damage is None) == is_repaired
    assert (back.jobs_done["stage"], is_level(leader, back)) == (2, True)


def test_a_start_loads_only_so_many_applied_entries_and_all_others() -> None:
    entries = [Entry(index, 1, bytes(10)) for index in range(1, 7)]
    for applied, first in ((6, 5), (2, 3), (0, 1)):
        base, kept = newest((0, 0), entries, applied=applied, size_bytes=25)
        assert (base, list(kept)) == ((first - 1, min(first - 1, 1)), entries[first - 1 :])
