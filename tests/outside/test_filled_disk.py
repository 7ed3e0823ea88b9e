"""A member whose disk got full while it was stopped can start, read, delete and free space.

Each test has its own small file system, as root: a tmpfs; btrfs, which takes new space for every
write and compresses; and a btrfs subvolume that is at its quota while the disk has space.
"""

import os
import subprocess
import time
from collections.abc import Generator
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from net.disk import is_full
from net.journal.reserve import RESERVE_BYTES
from tests.outside.test_full_disk import Client, size_bytes
from tests.support.members import running, trine

pytestmark = pytest.mark.full


def run(*command: str | Path) -> None:
    """Run a command that needs root or an optional tool; skip the test if it fails."""
    try:
        subprocess.run(command, capture_output=True, check=True)
    except (FileNotFoundError, subprocess.CalledProcessError) as fault:
        pytest.skip(f"needs root and {command[0]}: {fault}")


def made(kind: str, directory: Path, stack: ExitStack) -> Path:
    """Make a file system of a kind with some 400 MiB; return a directory on it."""
    mount, image = directory / "mount", directory / "image"
    mount.mkdir()
    if kind == "tmpfs":
        run("mount", "-t", "tmpfs", "-o", "size=400m", "tmpfs", mount)
        stack.callback(run, "umount", mount)
        return mount
    run("truncate", "-s", "1500M" if kind == "quota" else "700M", image)
    run("mkfs.btrfs", "-q", "-f", image)
    run("mount", "-o", "loop,compress=zstd", image, mount)
    stack.callback(run, "umount", mount)
    if kind == "btrfs":
        return mount
    run("btrfs", "quota", "enable", mount)
    run("btrfs", "subvolume", "create", mount / "own")
    run("btrfs", "qgroup", "limit", "400M", mount / "own")
    return mount / "own"


@pytest.fixture(
    params=[
        "tmpfs",
        pytest.param("btrfs", marks=pytest.mark.slow),
        pytest.param("quota", marks=pytest.mark.slow),
    ]
)
def place(request: pytest.FixtureRequest, tmp_path: Path) -> Generator[Path]:
    with ExitStack() as stack:
        yield made(request.param, tmp_path, stack)


def fill(directory: Path) -> None:
    """Write until not even one block fits."""
    for block_bytes in (1 << 20, 4096):
        with suppress(OSError), (directory / f"filler-{block_bytes}").open("wb", 0) as file:
            while file.write(os.urandom(block_bytes)) == block_bytes:
                pass
            os.fsync(file.fileno())


def test_a_disk_filled_by_others_keeps_no_member_from_starting(
    place: Path, tmp_path_factory: pytest.TempPathFactory
) -> None:
    log = tmp_path_factory.mktemp("log") / "trine.log"
    with running(trine(place / "data", log=log)) as member:
        client = Client(member)
        assert client.put(b"k", b"v") is None
        client.close()
        until = time.monotonic() + 60
        while size_bytes(place / "data" / "reserve") < RESERVE_BYTES and time.monotonic() < until:
            time.sleep(0.1)
        assert member.stop() == 0
        fill(place)
        assert is_full(str(place))
        member.start()
        client = Client(member)
        assert client.keys() == {b"k"}
        client.make_room()
        assert client.keys() == set()
        client.close()
        assert member.stop() == 0
