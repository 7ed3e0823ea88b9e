"""Bugs of etcd that appeared after crashes: the power fails at each disk operation in turn.

Each test names the bug and runs the requests that caused it. It then runs them again with a planted
bug of that kind, which must be found.
"""

from collections.abc import Generator
from contextlib import contextmanager

import pytest

from core.mvcc.loading import load as shipped_load
from core.mvcc.state import State
from net.store import store as stores
from net.store.batch import Batch
from net.store.store import Store
from server.directory import opening
from sim.environment.swapping import swapped
from tests.bugs.track_record.lives import Deed, both, broken, compact, delete, lives, put
from tests.crash.planted import answers_before_sync, switches_early

LOAD: tuple[Deed, ...] = (
    put("/a", "1"),
    both(put("/b", "1"), put("/c", "1")),
    delete("/b"),
    put("/a", "x" * 3000),
    put("/d", "x" * 3000),
    both(put("/a", "2"), delete("/c")),
)
DEFRAGMENTED: tuple[Deed, ...] = (*LOAD, compact(6), "Defragment", put("/e", "3"), put("/a", "3"))
COMPACTED: tuple[Deed, ...] = (
    put("/a", "1"),
    put("/b", "1"),
    delete("/", "0"),
    compact(4),
    put("/c", "1"),
    delete("/c"),
    compact(6),
)


@pytest.mark.full
def test_an_acknowledged_write_survives_a_power_loss() -> None:
    """etcd #14370: a single member answered before its log was synced, and lost the write."""
    for life in lives(LOAD):
        life.run()


@pytest.mark.full
def test_an_answer_before_the_sync_would_be_seen() -> None:
    assert "lost: the log ends" in broken(LOAD, plant=answers_before_sync)


@pytest.mark.full
def test_rows_and_applied_index_are_written_in_one_transaction() -> None:
    """etcd #13766: a crash under load left the applied index ahead of the data."""
    for life in lives((*LOAD, *LOAD), stride=3):
        life.run()


@pytest.mark.full
def test_an_applied_index_ahead_of_its_rows_would_be_seen() -> None:
    with rows_follow_their_index():
        assert "state-1.db is inconsistent" in broken((*LOAD, *LOAD))


@pytest.mark.full
def test_a_crash_at_any_point_of_a_defragmentation_loses_no_revision() -> None:
    """etcd #14685: a crash during a defragmentation brought an old revision back."""
    for life in lives(DEFRAGMENTED, stride=2):
        life.run()


@pytest.mark.full
def test_a_store_that_is_switched_too_early_would_be_seen() -> None:
    # The number of an operation decides what survives it: each further put draws anew.
    tries = ((put("/z"),) * count + DEFRAGMENTED for count in (3, 4, 5, 1, 2))
    assert any(broken(deeds, plant=switches_early, survivals=("subset",)) for deeds in tries)


@pytest.mark.full
def test_a_compaction_never_moves_the_revision_back() -> None:
    """etcd #17780: a compaction deleted the newest rows, so that the revision went back."""
    for life in lives(COMPACTED):
        life.run()


def test_a_revision_that_is_counted_from_rows_would_be_seen() -> None:
    with revision_is_that_of_the_rows():
        assert "its rows do not match the stored state hash" in broken(COMPACTED)


@pytest.mark.full
def test_a_crash_does_not_damage_pages_that_are_freed_and_reused() -> None:
    """etcd #20271: a crash left the store's list of free pages wrong, and the member panicked."""
    deeds: tuple[Deed, ...] = (
        *LOAD,
        compact(5),
        *(put(f"/p/{n}", "y" * 2500) for n in range(4)),
        delete("/p/", "/p0"),
        compact(11),
        *(put(f"/q/{n}", "z" * 2500) for n in range(3)),
    )
    for life in lives(deeds, stride=5):
        life.run()


def test_a_disk_that_lies_would_be_seen() -> None:
    assert broken(LOAD, lying_sync=True)


@contextmanager
def rows_follow_their_index() -> Generator[None]:
    """The applied index is committed first, its rows in a separate transaction."""
    write, write_rows = Store.write, stores.write_rows

    def torn(self: Store, batch: Batch) -> None:
        with swapped(stores, "write_rows", lambda *_: None):
            write(self, batch)
        database = self._database
        database.run("BEGIN IMMEDIATE")
        write_rows(database, batch)
        database.run("COMMIT")

    with swapped(Store, "write", torn):
        yield


@contextmanager
def revision_is_that_of_the_rows() -> Generator[None]:
    """Recovery takes the revision of the newest live row for that of the store."""

    def forgetful(*given: object) -> tuple[State, list[int]]:
        state, dead = shipped_load(*given)  # type: ignore[arg-type]  # passed on as given
        state.revision = max((version.mod for version in state.index.live.values()), default=1)
        return state, dead

    with swapped(opening, "load", forgetful):
        yield
