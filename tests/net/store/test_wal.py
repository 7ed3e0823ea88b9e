"""Other programs cannot empty an open store's WAL, and its space is still reused."""

import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from net.disk import RealDisk
from net.store import pages
from tests.support.stores import History, new_store, open_store, rows_of

MOVING = """
import sqlite3, sys
with sqlite3.connect(sys.argv[1], timeout=0.1) as program:
    print(program.execute(f"PRAGMA wal_checkpoint({sys.argv[2]})").fetchone()[2])
"""


def moved_by_another(directory: Path, mode: str) -> int:
    """Checkpoint the WAL by another program, without cksumvfs; return its number of frames."""
    command = [sys.executable, "-c", MOVING, str(directory / "state-1.db"), mode]
    return int(subprocess.run(command, capture_output=True, check=True).stdout)


@pytest.mark.full
@pytest.mark.parametrize("mode", ["PASSIVE", "FULL", "TRUNCATE"])
@pytest.mark.parametrize("is_moved_before", [False, True])
def test_another_program_cannot_move_pages_of_an_open_store(
    tmp_path: Path, mode: str, is_moved_before: bool
) -> None:
    history = History()
    with closing(new_store(str(tmp_path))) as store:
        for number in range(20):
            store.write(history.batch(history.put(b"/k/%d" % number, value=bytes(900))))
        if is_moved_before:
            store.checkpoint()
        store.write(history.batch(history.put(b"/k", value=bytes(90_000))))
        moved_by_another(tmp_path, mode)
        # By another process: to open and close the file in this one drops the store's locks.
        subprocess.run(["cp", tmp_path / "state-1.db", tmp_path / "copy"], check=True)
        pages.require_sealed(RealDisk(), str(tmp_path / "copy"))
        store.checkpoint(truncate=True)
        rows = rows_of(store)
        assert store.wal_bytes() == 0
    with closing(open_store(str(tmp_path))) as store:
        assert (rows_of(store), store.sealed_pages) == (rows, 0)


def test_the_wal_begins_anew_once_all_of_it_is_moved(tmp_path: Path) -> None:
    history = History()
    with closing(new_store(str(tmp_path))) as store:
        sizes: set[int] = set()
        for _ in range(5):
            store.write(history.batch(history.put(b"/k", value=bytes(90_000))))
            store.checkpoint()
            sizes.add(store.wal_bytes())
        assert len(sizes) <= 2
        assert max(sizes) < 200_000
