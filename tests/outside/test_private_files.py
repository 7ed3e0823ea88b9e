"""Only the owner can read the files of a member and of the commands, whatever the umask is."""

import os
import stat
import subprocess
import sys
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support.members import CHECKOUT, Member, running, trine
from tests.support.samples import sample

pytestmark = pytest.mark.full


@contextmanager
def umask(mask: int) -> Generator[None]:
    """Start processes with this umask."""
    before = os.umask(mask)
    try:
        yield
    finally:
        os.umask(before)


def open_to_others(directory: Path) -> list[str]:
    """Return the paths in a tree, with its root, that other users can access, without links."""
    found = [directory, *directory.rglob("*")]
    return [path.name for path in found if path.lstat().st_mode & 0o077]


def command(*args: str) -> None:
    done = subprocess.run(
        [sys.executable, "-m", "server.main", *args], cwd=CHECKOUT, capture_output=True, check=False
    )
    assert done.returncode == 0, done.stderr.decode()


@pytest.mark.parametrize("mask", sample([0, 0o777, 0o022], in_ci=2))
def test_files_of_a_member_and_of_commands_are_private_under_every_umask(
    tmp_path: Path, mask: int
) -> None:
    data, made = tmp_path / "parent" / "data", tmp_path / "made"
    made.mkdir(mode=0o700)
    flags = (f"--wal-dir={tmp_path}/wal/of/it", f"--listen-metrics-urls=unix://{made}/metrics.sock")
    with umask(mask):
        with running(trine(data, *flags, log=tmp_path / "log")) as member:
            command("snapshot", "save", f"{made}/s.db", "--endpoints", member.url)
            assert open_to_others(data.parent) == []
        command("snapshot", "restore", f"{made}/s.db", "--data-dir", f"{made}/restored")
        command("recover", str(data), f"--wal-dir={tmp_path}/wal/of/it", "--yes",
                "--peer-urls=http://127.0.0.1:2380")  # fmt: skip
    assert {path.name for path in made.iterdir()} >= {"s.db", "restored"}
    found = [open_to_others(each) for each in (data.parent, made, tmp_path / "wal")]
    assert found == [[], [], []]


def test_a_start_removes_the_permissions_of_other_users_from_the_store(tmp_path: Path) -> None:
    """Earlier builds left the permissions to the umask, also those of SQLite's files."""
    member = trine(tmp_path / "data")
    with running(member):
        member.kill()
        left = sorted(path.name for path in member.directory.glob("state-*"))
        for name in left:
            (member.directory / name).chmod(0o644)
        assert sorted(open_to_others(member.directory)) == left
        member.start()
        assert open_to_others(member.directory) == []


def warned(member: Member) -> list[object]:
    return [line["error"] for line in member.log_lines("check file permission")]


def test_a_directory_that_was_there_and_open_to_others_gets_etcds_warning(tmp_path: Path) -> None:
    directory = tmp_path / "data"
    directory.mkdir()
    directory.chmod(0o755)
    with running(trine(directory)) as member:
        assert warned(member) == [
            f'directory "{directory}" exist, but the permission is "drwxr-xr-x". The recommended '
            'permission is "-rwx------" to prevent possible unprivileged access to the data'
        ]
        assert stat.S_IMODE(directory.stat().st_mode) == 0o755


def test_a_directory_that_is_private_gets_no_warning(tmp_path: Path) -> None:
    directory = tmp_path / "data"
    directory.mkdir(mode=0o700)
    with running(trine(directory)) as member:
        assert warned(member) == []
