"""A writer keeps the segments that link its directory to that of the writer before it."""

import pytest

from server.archive.catalogue import Base, ChangesFile, Listing, needless
from server.archive.timeline import Position, Timeline
from server.configuration.backups import Retention
from server.destinations.catalogue import BackupFile

TIMELINE = Timeline(1, 0, 1)


def deleted(retention, segments, stored, missing=()):
    """Segment N has the Nth minute, and backup N lies in its middle."""
    files = {
        n: ChangesFile(
            TIMELINE, Position(2 * n, n), Position(2 * n + 2, n + 1), 60_000 * n,
            60_000 * (n + 1), "0" * 8, 1,
        )
        for n in segments
    }  # fmt: skip
    backups = {n: BackupFile(60 * n + 30, 2 * n + 1, 1, "0" * 16, 1) for n in (*missing, *stored)}
    notes = [Base(TIMELINE, Position(e.revision, n), 0, 0, e.name) for n, e in backups.items()]
    names = needless(Listing([backups[n] for n in stored], [*files.values()], notes), retention)
    return [n for n, file in files.items() if file.name in names]


@pytest.mark.parametrize("retention", [Retention(), Retention(count=3), Retention(age_s=3_600)])
@pytest.mark.parametrize(
    ("segments", "stored"),
    [((5, 6, 7), (6,)), ((1, 2, 5, 6), (1, 2, 6)), ((2, 5, 6), (6,))],
    ids=["its first turn", "its second turn", "a turn that ended before its backup"],
)
def test_the_link_stays(retention, segments, stored):
    assert deleted(retention, segments, stored) == []


def test_a_backup_that_failed_does_not_count_as_pruned():
    assert deleted(Retention(count=3), (5, 6, 7), (7,), missing=(6,)) == []


@pytest.mark.parametrize("retention", [Retention(), Retention(count=3), Retention(age_s=120)])
def test_the_link_goes_once_the_backups_of_its_time_have_expired(retention):
    assert deleted(retention, range(5, 10), (7, 8, 9), missing=(6,)) == [5, 6]
