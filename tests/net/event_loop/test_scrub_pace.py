"""Freeing after a compaction gives way to requests, and still keeps up with them."""

import pytest

from core.events.inputs import CommandReceived, QueryReceived
from core.model.limits import SCRUB_SLICE_REVISIONS as SLICE
from core.model.operations import Compact, Put, Range, Txn
from core.mvcc.compaction import is_scrubbed
from net.event_loop.scrub_pace import GAP_MS_MAX, QUIET_MS, SLICE_BYTES_MIN
from tests.support.driver_world import DriverWorld, put

KEYS = 100
READ = QueryReceived("reader", Range(b"k"))
REWRITE = Txn((), tuple(Put(b"%d" % key, b"v") for key in range(KEYS)), ())


@pytest.fixture
def world(tmp_path):
    made = DriverWorld(tmp_path).lead()
    for _ in range(20 * SLICE // KEYS):
        made.do(REWRITE)
    yield made
    made.close()


def compact(world: DriverWorld, *, physical: bool = False) -> None:
    """Apply a compaction to the head, which frees the first of its 20 slices."""
    world.turn(CommandReceived("compactor", Compact(world.node.state.revision, physical), 10))
    world.synced()


def freed(world: DriverWorld) -> int:
    return world.driver.metrics.compaction_keys_total


def test_without_requests_each_turn_frees_a_slice(world) -> None:
    compact(world)
    assert [world.turn().busy for _ in range(19)] == [True] * 18 + [False]
    assert is_scrubbed(world.node.state)


def test_steady_reads_leave_one_slice_for_each_gap(world) -> None:
    compact(world)
    before = freed(world)
    for _ in range(3 * GAP_MS_MAX):
        world.turn(READ)
    assert freed(world) - before == 3 * SLICE


def test_freeing_goes_on_soon_after_the_last_request(world) -> None:
    compact(world)
    io = world.turn(READ)
    assert (io.busy, io.next_deadline_ms) == (False, world.now_ms + QUIET_MS)
    before = freed(world)
    assert world.turn(after_ms=QUIET_MS).busy
    assert freed(world) - before == SLICE


def test_writes_free_twice_as_much_as_they_replace(world) -> None:
    compact(world)
    before = freed(world)
    for _ in range(20):
        world.turn(CommandReceived("writer", REWRITE, 10), after_ms=0)
        world.synced(READ)
    assert 2 * 20 * KEYS <= freed(world) - before <= 2 * 20 * KEYS + SLICE


def test_each_large_write_frees_a_slice(world) -> None:
    compact(world)
    before = freed(world)
    for _ in range(3):
        world.turn(put("writer", bytes(SLICE_BYTES_MIN)), after_ms=0)
        world.synced(READ)
    assert freed(world) - before == 3 * SLICE


def test_a_physical_compaction_does_not_give_way(world) -> None:
    compact(world, physical=True)
    answered = [each.token for _ in range(19) for each in world.turn(READ).replies]
    assert answered == ["reader"] * 19 + ["compactor"]


def test_dead_rows_wait_for_a_gap_between_requests(world) -> None:
    compact(world)
    while world.turn().busy:
        pass
    store = world.driver.store
    world.driver.flush_now(world.now_ms)
    store.commits_us.clear()
    for _ in range(3 * GAP_MS_MAX):
        world.turn(READ)
    assert len(store.commits_us) == 3
    for _ in range(20):
        world.turn(after_ms=10)
    assert sum(map(len, store.rows())) == KEYS
