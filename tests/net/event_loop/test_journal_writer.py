"""An idle member records that its last batch is synced."""

from contextlib import closing
from pathlib import Path

from net.event_loop.journal_writer import SEAL_AFTER_MS
from net.journal.layout import HEAD_BYTES
from net.journal.scan import survey
from tests.support.driver_world import DriverWorld, put


def test_an_idle_journal_is_sealed_once(tmp_path: Path) -> None:
    with closing(DriverWorld(tmp_path).lead()) as world:
        world.settle(put(1, b"last"))
        end, seen = world.driver.journal.end, []
        for _ in range(4):
            world.turn(after_ms=SEAL_AFTER_MS)
            found = survey(world.disk, "/member/journal")
            seen.append((found.synced == end, found.end.offset - end.offset))
        assert seen == [(False, 0), *[(True, HEAD_BYTES)] * 3]
