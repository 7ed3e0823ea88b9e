"""The log is cut by its own size, also when its entries change nothing."""

from contextlib import closing
from itertools import pairwise
from pathlib import Path

import pytest

from core.model.answers import PutAnswer
from core.model.errors import NO_SPACE
from core.model.operations import AlarmSet, Command, DeleteRange, LeaseGrant, Put, Txn
from net.event_loop.driver_io import JobDone
from net.event_loop.store_buffer import Pace
from tests.support.driver_world import DriverWorld

LONG = bytes(20_000)


@pytest.mark.parametrize(
    "command",
    [Put(b"k", LONG, lease=1), Txn((), (), (Put(b"k", LONG),)), DeleteRange(b"k" + LONG)],
    ids=["dead lease", "branch not taken", "nothing to delete"],
)
def test_entries_that_change_nothing_are_dropped(tmp_path: Path, command: Command) -> None:
    world = DriverWorld(tmp_path, pace=Pace(log_bytes=100_000), segment_bytes=1 << 16).lead()
    for _ in range(40):
        world.do(command)
    journal = world.driver.journal
    assert journal.last_index - 12 < journal.first_index <= world.driver.store.applied[0] + 1
    world.close()


def test_an_idle_member_shrinks_its_wal_in_steps_once_a_pin_has_ended(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("net.store.wal.KEPT_BYTES", 300_000)
    monkeypatch.setattr("net.store.wal.STEP_BYTES", 100_000)
    world = DriverWorld(tmp_path).lead()
    store = world.driver.store

    def after_a_second() -> int:
        for job in world.turn(after_ms=1_000).jobs:
            world.turn(JobDone(job.kind, job.run()))
        return store.wal_bytes()

    pin = store.pin()
    assert pin is not None
    with closing(pin):
        for _ in range(40):
            world.do(Put(b"k", LONG))
        world.driver.flush_now(0)
        assert after_a_second() == after_a_second() > 900_000
    before = store.meta, list(store.rows())
    sizes = [after_a_second() for _ in range(12)]
    assert 300_000 < sizes[-1] < 410_000
    assert all(0 <= earlier - later < 120_000 for earlier, later in pairwise(sizes))
    assert world.turn(after_ms=1_000).jobs == []
    assert (store.meta, list(store.rows())) == before
    world.close()


def test_what_nospace_refuses_does_not_enter_the_log(tmp_path: Path) -> None:
    world = DriverWorld(tmp_path).lead()
    world.do(AlarmSet(1, 1, raised=True))
    before = world.driver.journal.last_index
    growing = (Put(b"k", b"v"), Txn((), (Put(b"k", b"v"),), ()), LeaseGrant(7, 10))
    assert [world.do(each) for each in growing] == [NO_SPACE] * 3
    assert world.driver.journal.last_index == before
    world.do(AlarmSet(1, 1, raised=False))
    assert type(world.do(Put(b"k", b"v"))) is PutAnswer
    world.close()
