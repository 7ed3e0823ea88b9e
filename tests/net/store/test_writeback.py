"""The thread that writes a file out follows its writer, holds it back, and may fail."""

import threading
from contextlib import closing
from pathlib import Path
from random import Random

import pytest

from net.disk import RealDisk
from net.store import writeback
from net.store.writeback import PIECE_BYTES, Writeback
from sim.environment.disk import SimDisk

PATIENCE_S = 60


@pytest.fixture
def path(tmp_path: Path) -> str:
    (tmp_path / "file").write_bytes(bytes(5 * PIECE_BYTES))
    return str(tmp_path / "file")


def test_the_kernel_writes_a_real_file_out(path: str) -> None:
    following = Writeback.begin(RealDisk(), path)
    assert following is not None
    with closing(following):
        assert (following.follow(), following.has_caught_up(PATIENCE_S)) == (True, True)
        assert following.follow(), "a call of the kernel has failed"


def test_a_simulated_file_gets_no_thread() -> None:
    disk = SimDisk(Random(1))
    disk.create("file").close()
    assert (Writeback.begin(disk, "file"), disk.open_files) == (None, {})


def test_the_writer_waits_for_a_device_that_is_far_behind(
    path: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(writeback, "LAG_BYTES_MAX", 2 * PIECE_BYTES)
    waited_for, may_write = [], threading.Event()

    def device(_: int, offset: int, size_bytes: int, flags: int) -> int:
        may_write.wait()
        waited_for.extend([(offset, size_bytes)] if flags & 4 else [])
        return 0

    with closing(Writeback(RealDisk().open(path), device)) as following:
        threading.Timer(0.01, may_write.set).start()
        assert following.follow()
        assert waited_for == [(piece * PIECE_BYTES, PIECE_BYTES) for piece in range(4)]


def test_after_a_failure_the_writer_is_told_to_sync_by_itself(path: str) -> None:
    with closing(Writeback(RealDisk().open(path), lambda *_: -1)) as following:
        following.follow()
        assert (following.has_caught_up(PATIENCE_S), following.follow()) == (True, False)
