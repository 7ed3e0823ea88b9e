"""A member's own disk, on a mounted image: full, failing, or without its unsynced data."""

import errno
import os
import threading
from collections.abc import Generator
from pathlib import Path

import pytest

from jepsen.environment import disk
from jepsen.environment.cluster import ClusterError
from jepsen.environment.registry import Registry

pytestmark = pytest.mark.full

WHY_NOT = disk.why_no_disks()


@pytest.fixture
def image(tmp_path: Path) -> Path:
    return tmp_path / "image"


@pytest.fixture
def mount(tmp_path: Path, image: Path) -> Generator[Path]:
    if WHY_NOT:
        pytest.skip(WHY_NOT)
    mount = tmp_path / "mount"
    disk.make(image, mount, 32)
    try:
        yield mount
    finally:
        disk.unmount(mount)
    assert not os.path.ismount(mount)


def written(path: Path, data: bytes, *, synced: bool) -> None:
    """Write a file, with or without fsync."""
    with path.open("wb") as file:
        file.write(data)
        file.flush()
        if synced:
            os.fsync(file.fileno())
            folder = os.open(path.parent, os.O_RDONLY)
            os.fsync(folder)
            os.close(folder)


def test_a_disk_begins_empty(mount: Path) -> None:
    assert list(mount.iterdir()) == []
    assert not disk.is_shut_down(mount)


def test_a_filled_disk_has_no_space_until_it_is_freed(mount: Path) -> None:
    disk.fill(mount, 100_000)
    with pytest.raises(OSError, match="No space left"):
        written(mount / "file", bytes(1_000_000), synced=True)
    disk.free_space(mount)
    written(mount / "file", bytes(1_000_000), synced=True)


def test_a_lost_disk_answers_with_errors_and_keeps_what_was_synced(
    mount: Path, image: Path
) -> None:
    written(mount / "kept", b"promised", synced=True)
    written(mount / "gone", b"not promised", synced=False)
    disk.shut_down(mount)
    assert disk.is_shut_down(mount)
    with pytest.raises(OSError, match="Input/output error") as error:
        written(mount / "file", b"late", synced=True)
    assert error.value.errno == errno.EIO
    disk.unmount(mount)
    disk.attach(image, mount)
    assert not disk.is_shut_down(mount)
    assert (mount / "kept").read_bytes() == b"promised"
    assert not (mount / "gone").exists() or (mount / "gone").read_bytes() == b""


def test_a_sync_waits_while_the_disk_below_is_frozen_until_the_registry_thaws_it(
    tmp_path: Path, mount: Path
) -> None:
    registry, inner = Registry("frozen", tmp_path / "registry"), tmp_path / "inner"
    registry.record("freeze", str(mount))
    disk.make(mount / "inner.img", inner, 8)
    writing = threading.Thread(target=lambda: written(inner / "file", b"data", synced=True))
    try:
        disk.freeze(mount)
        writing.start()
        writing.join(0.3)
        assert writing.is_alive()
    finally:
        assert registry.close() == []
        writing.join()
        disk.unmount(inner)


def test_the_file_system_around_a_plain_directory_is_never_frozen(mount: Path) -> None:
    (mount / "plain").mkdir()
    try:
        with pytest.raises(ClusterError, match="is not mounted"):
            disk.freeze(mount / "plain")
    finally:
        disk.thaw(mount)
