"""The task that verifies a running member's files repeats a repair that had to wait."""

from pathlib import Path
from types import SimpleNamespace

import trio
from trio.testing import MockClock

from net.observe.telemetry import SILENT
from server.process.verifier import Verifier
from tests.support.rotting import Alone, directory, flip


def test_the_journal_is_repaired_right_after_the_store_that_it_waited_for(tmp_path: Path) -> None:
    member = Alone(directory(tmp_path)).fill()
    driver = member.driver
    flip(max(driver.journal.segment_paths.values()), 600)
    driver.store.condemn("as if")
    at_once = SimpleNamespace(in_thread=lambda work, then: then(work()))

    async def repair_both() -> float:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(Verifier(driver, at_once, SILENT, lambda: None).verify)
            await trio.sleep(1)
            assert driver.metrics.damaged_files == 1
            member.settle()
            repaired_at = trio.current_time()
        return trio.current_time() - repaired_at

    assert trio.run(repair_both, clock=MockClock(autojump_threshold=0)) < 1
    assert (driver.metrics.damage_found_total, driver.metrics.damaged_files) == (2, 0)
    member.restarted().close()
