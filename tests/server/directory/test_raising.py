"""After any number of restores and recoveries the revision is above all that clients saw."""

import shutil
import time
from contextlib import closing
from pathlib import Path

import pytest
from hypothesis import given, strategies as st

from net.disk import RealDisk
from net.store.meta import LINEAGE_NOTE
from net.store.store import Store
from server.directory.raising import NEVER, Raised, Raising
from tests.server.cli.test_snapshots import backup
from tests.support.command import Told, trine
from tests.support.members import running, trine as member

NOW_MS = 1_798_000_000_000
TWO = ("--initial-cluster=a=http://a:1,b=http://b:1",)


def restore(tmp_path: Path, directory: str, *flags: str) -> Told:
    path = next(tmp_path.glob("*.db"), None) or backup(tmp_path)
    shutil.rmtree(tmp_path / directory, ignore_errors=True)
    return trine("snapshot", "restore", str(path), f"--data-dir={tmp_path / directory}", *flags)


def of_two(tmp_path: Path, name: str, *flags: str) -> Told:
    own = (f"--name={name}", f"--initial-advertise-peer-urls=http://{name}:1")
    return restore(tmp_path, name, *TWO, *own, *flags)


def revision_of(told: Told) -> int:
    assert told.code == 0, told.err
    return int(told.out.split()[-1])


def lineage_of(directory: Path) -> object:
    with closing(Store.open(RealDisk(), str(directory), generation=1)) as store:
        return store.meta.notes[LINEAGE_NOTE]


@given(st.lists(st.tuples(st.integers(0, 99), st.integers(1, 10**7), st.booleans()), max_size=12))
def test_by_the_clock_no_restore_goes_back_on_any_machine(steps) -> None:
    """Each step restores some earlier backup; then clients write 50 times a millisecond."""
    now_ms, backups, seen, earlier = NOW_MS, [7], 7, NEVER
    for which, runs_ms, is_new_machine in steps:
        source = backups[which % len(backups)]
        earlier = NEVER if is_new_machine else earlier
        revision = Raising(earlier=earlier, is_alone=True, now_ms=now_ms)(source)
        assert revision > seen
        earlier = Raised(source=source, revision=revision)
        seen, now_ms = revision + 50 * runs_ms, now_ms + runs_ms
        backups.append(seen)


def test_each_restore_at_one_place_rises_above_the_last(tmp_path: Path) -> None:
    revisions = [revision_of(restore(tmp_path, "d")) for _ in range(3)]
    assert revisions == [1_000_000_002, 2_000_000_002, 3_000_000_002]
    assert revision_of(restore(tmp_path, "elsewhere")) == 1_000_000_002


def test_a_restore_after_a_recovery_and_a_recovery_of_an_old_copy_rise_too(tmp_path: Path) -> None:
    data = tmp_path / "d"
    with running(member(data)):
        pass
    shutil.copytree(data, tmp_path / "copy", ignore=shutil.ignore_patterns("*.sock"))
    assert "at revision 1000000001." in trine("recover", str(data), "--yes").out
    shutil.rmtree(data)
    (tmp_path / "copy").rename(data)
    assert "at revision 2000000001." in trine("recover", str(data), "--yes").out
    assert revision_of(restore(tmp_path, "d")) == 3_000_000_001
    with running(member(data)):
        pass
    (tmp_path / "d.restored").write_text("")
    told = trine("recover", str(data), "--yes")
    assert (told.code, f"Cannot read {data}.restored." in told.err) == (0, True)


def test_one_of_several_that_is_restored_once_more_still_fits_the_others(tmp_path: Path) -> None:
    assert revision_of(of_two(tmp_path, "a")) == revision_of(of_two(tmp_path, "b"))
    again = of_two(tmp_path, "b")
    assert revision_of(again) == 1_000_000_002
    assert "was restored here before, and gets the same revision" in again.err
    assert lineage_of(tmp_path / "a") == lineage_of(tmp_path / "b")


def test_members_share_a_lineage_only_if_they_begin_at_one_revision(tmp_path: Path) -> None:
    before = (time.time() - 1_767_225_600) * 100_000
    first = of_two(tmp_path, "a", "--raise-to=now")
    revision = revision_of(first)
    assert before - 100 <= revision <= (time.time() - 1_767_225_600) * 100_000
    assert f"Give the other members --raise-to {revision}." in first.err
    assert revision_of(of_two(tmp_path, "b", f"--raise-to={revision}")) == revision
    assert lineage_of(tmp_path / "a") == lineage_of(tmp_path / "b")
    assert revision_of(of_two(tmp_path, "b", "--raise-to=now")) > revision
    assert lineage_of(tmp_path / "a") != lineage_of(tmp_path / "b")


@pytest.mark.parametrize(
    ("one", "other", "is_shared"),
    [
        ((), ("--bump-revision=1000000000",), True),
        (("--raise-to=7",), ("--bump-revision=5",), True),
        ((), ("--bump-revision=2000000000",), False),
        ((), ("--bump-revision=0",), False),
        (("--bump-revision=0",), ("--bump-revision=0", "--no-mark-compacted"), False),
    ],
)
def test_the_lineage_follows_from_the_state_and_not_from_the_flags(
    one, other, is_shared: bool, tmp_path: Path
) -> None:
    assert (of_two(tmp_path, "a", *one).code, of_two(tmp_path, "b", *other).code) == (0, 0)
    assert (lineage_of(tmp_path / "a") == lineage_of(tmp_path / "b")) is is_shared


def test_a_bump_that_goes_back_is_obeyed_with_a_caution(tmp_path: Path) -> None:
    restore(tmp_path, "d")
    told = restore(tmp_path, "d", "--bump-revision=5")
    assert revision_of(told) == 7
    assert "An earlier restore here began at revision 1000000002." in told.err
    assert revision_of(restore(tmp_path, "d")) == 2_000_000_002


def test_a_note_that_cannot_be_read_or_written_is_named(tmp_path: Path) -> None:
    (tmp_path / "d.restored").write_text("[]")
    told = restore(tmp_path, "d")
    assert (told.code, "d.restored, the revision of an earlier restore" in told.err) == (1, True)
    assert not (tmp_path / "d").exists()
    (tmp_path / "e.restored.new").mkdir()
    assert "e.restored (Is a directory). If you restore again" in restore(tmp_path, "e").err


@pytest.mark.parametrize(
    ("flags", "code", "sentence"),
    [
        (("--raise-to=2",), 1, "--raise-to 2 is not above the data's revision, 2"),
        ((f"--raise-to={2**63 - 1}",), 1, "would leave no revisions for writes"),
        ((f"--bump-revision={2**63 - 9}",), 1, "would leave no revisions for writes"),
        (("--raise-to=soon",), 2, 'give "now", or a revision.'),
        (("--raise-to=-4",), 2, 'give "now", or a revision.'),
        (("--raise-to=now", "--bump-revision=1"), 2, "not both."),
        (("--raise-to=now", "--no-mark-compacted"), 1, "needs --mark-compacted"),
    ],
)
def test_a_wrong_raise_leaves_nothing(flags, code: int, sentence: str, tmp_path: Path) -> None:
    told = restore(tmp_path, "d", *flags)
    assert (told.code, sentence in told.err) == (code, True)
    assert not list(tmp_path.glob("d/*"))
    assert not list(tmp_path.glob("d.restored"))
