"""Other programs may read a store with plain SQLite without data loss; damage is still found.

The standard library's sqlite3 stands for that program: it knows nothing of cksumvfs.
"""

import os
import random
import shutil
import sqlite3
import subprocess
import sys
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import apsw
import pytest

from net.backup.snapshot import restore
from net.disk import RealDisk
from net.store import moved, pages
from net.store.batch import ChangeRow
from net.store.check import check
from net.store.errors import StoreError
from net.store.sql import query
from tests.support.stores import IDENTITY, History, new_store, open_store, rows_of

Look = Callable[[sqlite3.Connection], object]


def select(program: sqlite3.Connection) -> object:
    return program.execute("SELECT count(*) FROM change").fetchall()


def write(program: sqlite3.Connection) -> object:
    return program.executescript("CREATE TABLE note(text); INSERT INTO note VALUES('looked')")


def look(directory: Path, how: Look = select) -> None:
    """Look into a store and close it last."""
    with closing(sqlite3.connect(directory / "state-1.db")) as program:
        how(program)
        program.commit()
    assert not (directory / "state-1.db-wal").exists()


def crashed(directory: Path, *, is_kept: bool = True) -> list[ChangeRow]:
    """Leave a store as a kill does, half of it in the WAL; return its rows.

    Without the WAL's second name it is a store of a build that gave it none.
    """
    live, dead = directory / "live", directory / "dead"
    live.mkdir()
    dead.mkdir()
    history = History()
    with closing(new_store(str(live))) as store:
        for number in range(120):
            store.write(history.batch(history.put(b"/k/%d" % (number % 9), value=bytes(900))))
            if number == 60:
                store.checkpoint(truncate=True)
        rows = rows_of(store)
        for name in ("state-1.db", "state-1.db-wal"):
            shutil.copy(live / name, dead / name)
    if is_kept:
        os.link(dead / "state-1.db-wal", dead / "state-1.db-kept")
    return rows


@pytest.mark.parametrize("how", [select, write])
def test_a_store_that_sqlite_closed_last_opens_whole_and_sealed(tmp_path: Path, how: Look) -> None:
    rows = crashed(tmp_path)
    dead = tmp_path / "dead"
    look(dead, how)
    with closing(open_store(str(dead))) as store:
        assert (rows_of(store), store.sealed_pages > 10) == (rows, True)
    pages.require_sealed(RealDisk(), str(dead / "state-1.db"))
    assert os.listdir(dead) == ["state-1.db"]


def test_a_store_without_a_second_name_for_its_wal_opens_too(tmp_path: Path) -> None:
    rows = crashed(tmp_path, is_kept=False)
    dead = tmp_path / "dead"
    look(dead)
    with closing(open_store(str(dead))) as store:
        assert (rows_of(store), store.sealed_pages > 10) == (rows, True)
    pages.require_sealed(RealDisk(), str(dead / "state-1.db"))


READING = """
import sqlite3, sys
program = sqlite3.connect(sys.argv[1], isolation_level=None)
program.execute("BEGIN")
print(program.execute("SELECT count(*) FROM change").fetchone()[0], flush=True)
sys.stdin.read()
program.execute("COMMIT")
program.close()
"""


def test_a_store_that_another_program_reads_while_it_is_closed_opens_too(tmp_path: Path) -> None:
    """While that program reads, the store cannot empty its WAL; the program does it at its end."""
    history = History()
    command = [sys.executable, "-c", READING, str(tmp_path / "state-1.db")]
    with closing(new_store(str(tmp_path))) as store:
        store.write(history.batch(history.put(b"/before")))
        program = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert program.stdout is not None
        assert program.stdout.readline() == b"1\n"
        for number in range(40):
            store.write(history.batch(history.put(b"/k/%d" % number, value=bytes(900))))
        rows = rows_of(store)
    program.communicate()
    with closing(open_store(str(tmp_path))) as store:
        assert (rows_of(store), store.sealed_pages > 0) == (rows, True)


def test_a_shell_that_is_idle_finds_nothing_to_move(tmp_path: Path) -> None:
    history = History()
    with closing(new_store(str(tmp_path))) as store:
        program = sqlite3.connect(tmp_path / "state-1.db")
        select(program)
        store.write(history.batch(history.put(b"/k")))
    program.close()
    pages.require_sealed(RealDisk(), str(tmp_path / "state-1.db"))


@pytest.mark.parametrize("is_kept", [True, False])
def test_commands_read_such_a_store_as_it_is(tmp_path: Path, is_kept: bool) -> None:
    crashed(tmp_path, is_kept=is_kept)
    dead = tmp_path / "dead"
    look(dead)
    before = (dead / "state-1.db").read_bytes()
    told: list[str] = []
    assert check(str(dead), note=told.append) == []
    assert [" ".join(note.split()[1:6]) for note in told] == ["pages lack their checksums and"]
    answer = query(str(dead), "SELECT count(*) FROM change", rows_max=9, bytes_max=99)
    assert answer == (["count(*)"], [(120,)])
    assert (dead / "state-1.db").read_bytes() == before


def test_a_directory_is_restored_from_such_a_store(tmp_path: Path) -> None:
    rows = crashed(tmp_path)
    look(tmp_path / "dead")
    source, target = tmp_path / "dead" / "state-1.db", tmp_path / "restored"
    restore(str(source), str(target), identity=IDENTITY, is_hashed=False)
    with closing(open_store(str(target))) as store:
        assert rows_of(store) == rows


def flips(directory: Path, rows: list[ChangeRow], among: Callable[[int], bool]) -> tuple[int, int]:
    """Flip one bit of such pages, 60 times; return the numbers of wrong reads and of refusals."""
    whole = (directory / "state-1.db").read_bytes()
    chance = random.Random(7)
    numbers = [number for number in range(1, len(whole) // 8192 + 1) if among(number)]
    silent = refused = 0
    for _ in range(60):
        place = ((chance.choice(numbers) - 1) * 8192 + chance.randrange(8192)) * 8
        place += chance.randrange(8)
        data = bytearray(whole)
        data[place // 8] ^= 1 << place % 8
        copy = directory.parent / "flipped"
        shutil.copytree(directory, copy)
        (copy / "state-1.db").write_bytes(data)
        try:
            with closing(open_store(str(copy))) as store:
                silent += rows_of(store) != rows
        except (StoreError, apsw.Error):
            refused += 1
        shutil.rmtree(copy)
    return silent, refused


@pytest.mark.full
@pytest.mark.parametrize("is_kept", [True, False])
def test_a_flipped_bit_in_a_sealed_page_is_found_beside_moved_ones(
    tmp_path: Path, is_kept: bool
) -> None:
    rows = crashed(tmp_path, is_kept=is_kept)
    dead = tmp_path / "dead"
    look(dead)
    unsealed = moved.survey(RealDisk(), str(dead / "state-1.db"))
    assert unsealed.damaged == []
    silent, refused = flips(dead, rows, lambda number: number not in unsealed.moved)
    assert (silent, refused > 40) == (0, True)


@pytest.mark.full
def test_a_flipped_bit_in_a_moved_page_is_found_by_the_wal(tmp_path: Path) -> None:
    rows = crashed(tmp_path)
    dead = tmp_path / "dead"
    look(dead)
    unsealed = moved.survey(RealDisk(), str(dead / "state-1.db"))
    silent, refused = flips(dead, rows, lambda number: number in unsealed.moved)
    assert (silent, refused > 40) == (0, True)


def test_a_seal_is_what_cksumvfs_writes(tmp_path: Path) -> None:
    crashed(tmp_path)
    data = (tmp_path / "live" / "state-1.db").read_bytes()
    found = [data[at : at + 8192] for at in range(0, len(data), 8192)]
    assert [pages.seal(page) for page in found] == [page[-8:] for page in found]


def test_a_page_with_a_flipped_bit_is_told_from_one_that_changed(tmp_path: Path) -> None:
    chance = random.Random(1)
    page = chance.randbytes(8184)
    page += pages.seal(page + bytes(8))
    flipped, changed = [], []
    for _ in range(60):
        data = int.from_bytes(page, "big") ^ 1 << chance.randrange(8192 * 8)
        flipped.append(pages.is_one_bit_off(data.to_bytes(8192, "big")))
        at = chance.randrange(8180)
        changed.append(pages.is_one_bit_off(page[:at] + chance.randbytes(4) + page[at + 4 :]))
    assert (all(flipped), any(changed)) == (True, False)
