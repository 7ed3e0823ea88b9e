"""This build opens data of every kind that an earlier release stored, without a loss.

`python -m tests.released.make` wrote the data, and recorded what the release itself reads
there. A build may convert the files to newer formats.
"""

import fcntl
import json
import os
import tempfile
from collections.abc import Generator
from pathlib import Path

import pytest

from jepsen.nemesis.corrupt import used_bytes
from tests.released.checkout import FIRST, PREVIOUS, AbsentError
from tests.released.kinds import (
    ARCHIVED,
    BACKUPS,
    BEHIND,
    KINDS,
    LIMITED,
    SCHEDULED,
    SNAPSHOT,
    STOPPED,
    Kind,
)
from tests.released.make import EXPECTED, HERE, make, opened
from tests.released.observing import Observed, observe
from tests.released.packing import unpack
from tests.support.command import trine
from tests.support.members import CHECKOUT, running
from tests.support.quotas import put, refusal

DATA = HERE / FIRST
EACH = [
    pytest.param(release, kind, id=f"{release}-{kind.name}")
    for release, kinds in KINDS.items()
    for kind in kinds
]
STARTED = [
    each
    if each.values[0] in (FIRST, PREVIOUS)
    else pytest.param(*each.values, id=each.id, marks=pytest.mark.slow)
    for each in EACH
]
"""Members start on the data of the releases in between only with --slow."""
WITH_ARCHIVE = [each for each in KINDS if ARCHIVED in KINDS[each]]
HASHES = {3929374080: 3971385215, 3816185805: 1769253653}
"""HashKV of 0.1.0, and etcd's for the same data, which Trine answers now."""


@pytest.fixture(autouse=True)
def _alone() -> Generator[None]:
    """Let one test run at a time on this machine, since the data contains peer addresses."""
    # The directory itself: a file in it would belong to the user who first ran the tests.
    lock = os.open(tempfile.gettempdir(), os.O_RDONLY)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield
    finally:
        os.close(lock)


def expected(data: Path, name: str) -> Observed:
    """Return what the build that wrote the data reads there, with etcd's hash."""
    told: dict[str, Observed] = json.loads((data / EXPECTED).read_text(encoding="utf-8"))
    if data.name != FIRST:
        return told[name]
    hashed = told[name]["hash"]
    assert isinstance(hashed, int)
    return {**told[name], "hash": HASHES[hashed]}


def laid_down(kind: Kind, directory: Path, data: Path = DATA) -> Path:
    """Return a copy of the data that the test may change."""
    unpack(data / f"{kind.name}.tar.xz", directory)
    return directory


@pytest.mark.full
@pytest.mark.parametrize(("release", "kind"), STARTED)
def test_data_of_a_release_open_whole_at_the_first_start_and_the_next(
    release: str, kind: Kind, tmp_path: Path
) -> None:
    directory = laid_down(kind, tmp_path, HERE / release)
    whole = expected(HERE / release, kind.name)
    for _ in range(2):
        assert opened(kind, directory, CHECKOUT, whole["hash"]) == whole


@pytest.mark.parametrize(("release", "kind"), EACH)
def test_trine_check_finds_no_damage_in_data_of_a_release(
    release: str, kind: Kind, tmp_path: Path
) -> None:
    directory = laid_down(kind, tmp_path, HERE / release)
    for name in kind.members:
        told = trine("check", str(directory / name), *kind.keys(directory))
        assert told.code == 0, told.out + told.err


@pytest.mark.full
@pytest.mark.parametrize("release", KINDS)
def test_a_snapshot_of_a_release_begins_a_member(release: str, tmp_path: Path) -> None:
    unpack(HERE / release / "snapshot.tar.xz", tmp_path)
    (name,) = STOPPED.members
    told = trine("snapshot", "restore", str(tmp_path / SNAPSHOT), f"--data-dir={tmp_path / name}")
    assert told.code == 0, told.err
    assert opened(STOPPED, tmp_path, CHECKOUT) == expected(HERE / release, SNAPSHOT)


@pytest.mark.full
@pytest.mark.parametrize("release", [each for each in KINDS if SCHEDULED in KINDS[each]])
def test_a_scheduled_backup_of_a_release_verifies_and_has_all_data(
    release: str, tmp_path: Path
) -> None:
    backups = laid_down(SCHEDULED, tmp_path / "old", HERE / release) / BACKUPS
    file, (name,) = str(tmp_path / SNAPSHOT), SCHEDULED.members
    told = trine("backup", "fetch", "latest", file, f"--backup-dir={backups}")
    assert told.code == 0, told.err
    as_it_was = ("--bump-revision=0", "--no-mark-compacted")
    told = trine("snapshot", "restore", file, f"--data-dir={tmp_path / name}", *as_it_was)
    assert told.code == 0, told.err
    whole = expected(HERE / release, SCHEDULED.name)
    del whole["backups"]  # A snapshot in etcd's format has no such table.
    assert opened(STOPPED, tmp_path, CHECKOUT) == whole


@pytest.mark.full
@pytest.mark.parametrize("release", WITH_ARCHIVE)
def test_a_limit_of_a_release_is_enforced(release: str, tmp_path: Path) -> None:
    directory = laid_down(ARCHIVED, tmp_path, HERE / release)
    with running(ARCHIVED.member(directory, *ARCHIVED.members)) as member:
        outcomes = [put(member, f"{LIMITED}{number}", 600) for number in range(3)]
    assert (outcomes[0], outcomes[-1]) == ("", refusal(LIMITED, "1 KiB"))


@pytest.mark.full
@pytest.mark.parametrize("release", WITH_ARCHIVE)
def test_the_archive_of_a_release_restores_all_data(release: str, tmp_path: Path) -> None:
    where = f"--backup-dir={laid_down(ARCHIVED, tmp_path / 'old', HERE / release) / BACKUPS}"
    file, member = str(tmp_path / SNAPSHOT), ARCHIVED.member(tmp_path, *ARCHIVED.members)
    as_it_was = ("--bump-revision=0", "--no-mark-compacted")
    for words in (
        ("backup", "verify", where),
        ("backup", "verify", "latest", where),  # Refused unless one cluster continues the other.
        ("backup", "fetch", "--at=latest", file, where),
        ("snapshot", "restore", file, f"--data-dir={member.directory}", *as_it_was),
    ):
        told = trine(*words)
        assert told.code == 0, told.out + told.err
    whole = expected(HERE / release, ARCHIVED.name)
    del whole["backups"]
    with running(member):
        assert observe(member.endpoint) == whole


@pytest.mark.full
@pytest.mark.parametrize("release", WITH_ARCHIVE)
def test_a_restore_goes_above_the_one_that_a_release_noted(release: str, tmp_path: Path) -> None:
    directory = laid_down(ARCHIVED, tmp_path, HERE / release)
    member = ARCHIVED.member(directory, *ARCHIVED.members)
    member.directory.rename(tmp_path / "lost")
    unpack(HERE / FIRST / "snapshot.tar.xz", tmp_path)
    told = trine("snapshot", "restore", str(tmp_path / SNAPSHOT), f"--data-dir={member.directory}")
    assert told.code == 0, told.err
    seen = expected(HERE / release, ARCHIVED.name)["revision"]
    with running(member):
        assert observe(member.endpoint)["revision"] > seen + 1_000_000


@pytest.mark.full
def test_a_journal_that_lost_its_last_write_is_told_apart(tmp_path: Path) -> None:
    directory = laid_down(BEHIND, tmp_path)
    journal = max((directory / "default" / "journal").glob("*.seg"), key=used_bytes)
    with journal.open("r+b") as file:
        file.seek(used_bytes(journal) - 1)
        file.write(b"\0")
    told, whole = opened(BEHIND, directory, CHECKOUT), expected(DATA, BEHIND.name)
    assert {name for name in whole if told[name] != whole[name]} >= {"keys", "revision", "hash"}


@pytest.mark.slow
@pytest.mark.parametrize("release", KINDS)
def test_data_that_a_release_writes_now_open_whole(release: str, tmp_path: Path) -> None:
    data = tmp_path / release
    try:
        make(release, data)
    except AbsentError as error:
        pytest.skip(str(error))
    for kind in KINDS[release]:
        directory = laid_down(kind, tmp_path / kind.name, data)
        whole = expected(data, kind.name)
        assert opened(kind, directory, CHECKOUT, whole["hash"]) == whole
