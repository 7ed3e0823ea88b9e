"""A member starts only if journal and store belong to the same data directory."""

import shutil
from itertools import count
from pathlib import Path
from random import Random

import pytest

from core.cluster.incarnations import LIVES_MAX
from net.backup.snapshot import restore
from net.disk import RealDisk
from net.event_loop.founding import found
from net.journal import SnapshotMark
from net.observe.metrics import Metrics
from net.observe.telemetry import SILENT
from net.peers.greeter import Incarnation
from net.store.batch import Identity
from server.directory.incarnation import founding_index
from server.directory.opening import Directory, Opened, RefusedToStartError, open_member
from sim.consensus.engines import founders
from sim.environment.disk import SimDisk
from tests.server.directory.test_opening import CONFIG, opened_at, put, turn
from tests.support.journals import open_journal

_DRAWN = count(1_000)


def bits(_: int) -> int:
    return next(_DRAWN)


def started(path: Path, journal: Path | None = None) -> Opened:
    where = Directory(
        RealDisk(), str(path), str(journal or path / "journal"), segment_bytes=1 << 20
    )
    return open_member(where, CONFIG, Metrics(), SILENT, identity=Identity(5, 6), bits=bits)


def lived(path: Path, journal: Path | None = None) -> Incarnation:
    """Let a member write to a directory; return the directory's incarnation."""
    member = started(path, journal)
    turn(member)
    put(member, b"/a")
    member.close()
    assert member.greeter is not None
    return member.greeter.incarnation


def test_each_start_adds_a_number_and_the_incarnation_stays(tmp_path: Path) -> None:
    first, second = lived(tmp_path), lived(tmp_path)
    assert first.number == second.number
    assert second.lives == (*first.lives, second.lives[-1])
    assert len(second.lives) == 2


def test_starts_before_a_downgrade_are_named_after_the_next_upgrade(tmp_path: Path) -> None:
    before = lived(tmp_path)
    member = started(tmp_path)
    # What the released build does at its start.
    member.driver.journal.own(b"")
    member.close()
    after = lived(tmp_path)
    assert after.number == before.number
    assert after.lives[: len(before.lives)] == before.lives


def test_no_more_starts_are_named_than_a_greeting_holds(tmp_path: Path) -> None:
    member = started(tmp_path)
    assert member.greeter is not None
    number = member.greeter.incarnation.number
    member.driver.journal.own(number.to_bytes(8, "big") + (9).to_bytes(8, "big") * LIVES_MAX)
    member.close()
    lives = lived(tmp_path).lives
    assert lives[:-1] == (9,) * (LIVES_MAX - 1)
    assert lives[-1] != 9


def test_a_directory_of_the_released_build_gets_an_incarnation(tmp_path: Path) -> None:
    member = opened_at(tmp_path)
    turn(member)
    put(member, b"/old")
    member.close()
    lived(tmp_path)
    again = opened_at(tmp_path)
    assert sorted(again.driver.node.state.index.live) == [b"/a", b"/old"]
    again.close()


def test_a_journal_of_another_directory_is_refused(tmp_path: Path) -> None:
    one, other = tmp_path / "one", tmp_path / "other"
    lived(one)
    lived(other)
    shutil.rmtree(one / "journal")
    (other / "journal").rename(one / "journal")
    with pytest.raises(RefusedToStartError, match="another one"):
        started(one)


@pytest.mark.parametrize("is_released", [True, False])
def test_a_journal_of_before_a_restore_is_refused(tmp_path: Path, is_released: bool) -> None:
    old, new, journal = tmp_path / "old", tmp_path / "new", tmp_path / "wal"
    member = opened_at(old) if is_released else started(old)
    turn(member)
    put(member, b"/a")
    member.driver.flush_now(0)
    member.driver.store.backup(str(tmp_path / "snap"))
    member.close()
    (old / "journal").rename(journal)
    restore(str(tmp_path / "snap"), str(new), identity=Identity(5, 6))
    with pytest.raises(RefusedToStartError, match="before the restore"):
        started(new, journal)
    shutil.rmtree(journal)
    lived(new, journal)


def test_members_restored_from_one_file_are_of_one_lineage(tmp_path: Path) -> None:
    member = started(tmp_path / "old")
    turn(member)
    put(member, b"/a")
    member.driver.flush_now(0)
    member.driver.store.backup(str(tmp_path / "snap"))
    member.close()
    for name in ("a", "b"):
        restore(str(tmp_path / "snap"), str(tmp_path / name), identity=Identity(5, 6))
    restore(str(tmp_path / "snap"), str(tmp_path / "c"), identity=Identity(9, 6))
    a, b, c = (lived(tmp_path / name) for name in ("a", "b", "c"))
    assert a.lineage == b.lineage != c.lineage
    assert 0 not in (a.lineage, c.lineage)
    assert len({a.number, b.number, c.number}) == 3


def test_only_a_log_of_founders_is_unused():
    journal, _ = open_journal(SimDisk(Random(0)))
    found(journal, founders(3), own=1, after=0, begins=True)
    assert founding_index(journal) == 3
    journal.append([SnapshotMark(9, 2, b"").frame()])
    assert founding_index(journal) == 0
