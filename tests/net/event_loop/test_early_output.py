"""A turn offers its output before its housekeeping, and says if more than keys may change."""

import pytest

from core.events.effects import Reply
from core.events.inputs import CommandReceived, QueryReceived
from core.model.answers import PutAnswer
from core.model.operations import Compact, Range
from net.event_loop.store_buffer import Pace
from net.event_loop.timers import BUSY_TURNS, TICK_MS
from tests.support.driver_world import DriverWorld, put


@pytest.fixture
def world(tmp_path):
    made = DriverWorld(tmp_path, pace=Pace(flush_rows=1)).lead()
    yield made
    made.close()


def offers_of(world: DriverWorld) -> list[tuple[list[Reply], int]]:
    """Record each offer: its answers, and the revision that the store has then."""
    offers = []
    world.driver.send_now = lambda io: offers.append(
        ([*io.replies], world.driver.store.meta.revision)
    )
    return offers


def test_an_answer_is_offered_after_its_sync_and_before_the_store_is_written(world) -> None:
    offers = offers_of(world)
    world.turn(put("a", b"value"))
    assert offers == []
    world.synced()
    assert offers == [([Reply("a", PutAnswer(2, None))], 1)]
    assert world.driver.store.meta.revision == 2


def test_output_does_not_delay_the_sync_of_a_large_batch(world) -> None:
    offers = offers_of(world)
    io = world.turn(put("a", bytes(5_000)), QueryReceived("b", Range(b"k")))
    assert (offers, [reply.token for reply in io.replies], io.sync > 0) == ([], ["b"], True)


def test_a_put_is_no_news_and_a_compaction_is(world) -> None:
    assert [world.turn(put("a", b"value")).has_news, world.synced().has_news] == [False, False]
    proposed = world.turn(CommandReceived("b", Compact(2), 10))
    assert [proposed.has_news, world.synced().has_news] == [False, True]


def test_an_election_is_news(tmp_path) -> None:
    world = DriverWorld(tmp_path)
    world.turn()
    assert (world.synced().has_news, world.driver.engine.role.is_leader) == (True, True)
    world.close()


@pytest.mark.parametrize(("turns", "wait_ms"), [(BUSY_TURNS - 1, 500), (BUSY_TURNS + 1, TICK_MS)])
def test_only_a_busy_member_ticks_when_nothing_is_due(world, turns, wait_ms) -> None:
    world.turn(after_ms=1_000)
    for _ in range(10 * turns):
        world.turn(after_ms=0)
    assert world.turn(after_ms=500).next_deadline_ms == world.now_ms + wait_ms
    assert world.turn(after_ms=wait_ms).next_deadline_ms == world.now_ms + 500
