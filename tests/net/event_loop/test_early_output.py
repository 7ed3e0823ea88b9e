"""A turn says if more than keys may have changed, and when the next one is due."""

import pytest

from core.events.inputs import CommandReceived
from core.model.operations import Compact
from net.event_loop.store_buffer import Pace
from net.event_loop.timers import BUSY_TURNS, TICK_MS
from tests.support.driver_world import DriverWorld, put


@pytest.fixture
def world(tmp_path):
    made = DriverWorld(tmp_path, pace=Pace(flush_rows=1)).lead()
    yield made
    made.close()


def test_a_put_is_no_news_and_a_compaction_is(world) -> None:
    assert [world.turn(put("a", b"value")).has_news, world.synced().has_news] == [False, False]
    proposed = world.turn(CommandReceived("b", Compact(2), 10))
    assert [proposed.has_news, world.synced().has_news] == [False, True]


def test_an_election_is_news(tmp_path) -> None:
    world = DriverWorld(tmp_path)
    assert (world.turn().has_news, world.driver.engine.role.is_leader) == (True, True)
    world.close()


@pytest.mark.parametrize(("turns", "wait_ms"), [(BUSY_TURNS - 1, 500), (BUSY_TURNS + 1, TICK_MS)])
def test_only_a_busy_member_ticks_when_nothing_is_due(world, turns, wait_ms) -> None:
    world.turn(after_ms=1_000)
    for _ in range(10 * turns):
        world.turn(after_ms=0)
    assert world.turn(after_ms=500).next_deadline_ms == world.now_ms + wait_ms
    assert world.turn(after_ms=wait_ms).next_deadline_ms == world.now_ms + 500
