"""A pinned store is a snapshot of one state, whatever is written meanwhile, within a limit."""

import sqlite3
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from itertools import pairwise
from pathlib import Path

import pytest

from net.disk import DiskFull, RealDisk
from net.store import pinning
from net.store.check import check
from net.store.connection import PAGE_SIZE
from net.store.encrypted_disk import vfs_of, with_keys
from net.store.errors import StoreClosed, StoreDamaged
from net.store.pinning import Pin, PinState
from net.store.store import Store
from tests.support.encryption import OLD, keyring
from tests.support.stores import IDENTITY, History


class Written:
    """A store that gets batches of one row of 10 kB."""

    def __init__(self, directory: Path, *, is_encrypted: bool) -> None:
        disk = with_keys(RealDisk(), keyring(OLD) if is_encrypted else None)
        self.store = Store.create(disk, str(directory), identity=IDENTITY, vfs=vfs_of(disk))
        self._history = History()
        self.write(10)

    def write(self, count: int, *, value_bytes: int = 10_000) -> None:
        for number in range(count):
            row = self._history.put(b"%d" % number, value=bytes([number]) * value_bytes)
            self.store.write(self._history.batch(row))

    def pin(self) -> Pin:
        pin = self.store.pin()
        assert pin is not None
        return pin


@pytest.fixture(params=["plain", "encrypted"])
def written(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Written]:
    made = Written(tmp_path, is_encrypted=request.param == "encrypted")
    yield made
    made.store.close()


def whole(pin: Pin) -> bytes:
    return pin.read(0, pin.size_bytes())


def elsewhere(code: str, *arguments: object) -> None:
    """Run Python in another process: closing a file here would drop the store's locks."""
    subprocess.run([sys.executable, "-S", "-c", code, *map(str, arguments)], check=True)


def test_it_reads_one_state_while_writes_go_on_and_become_durable(
    written: Written, tmp_path: Path
) -> None:
    store, pin = written.store, written.pin()
    before = whole(pin)
    written.write(5)
    assert (store.checkpoint(), store.checkpoint(truncate=True)) == (15, 15)
    assert (pin.facts.index, whole(pin), store.unmoved_bytes()) == (10, before, 0)
    assert pin.read(8_000, 9_000) == before[8_000:17_000]
    (tmp_path / "received.db").write_bytes(before)
    assert check(str(tmp_path / "received.db")) == []
    with closing(sqlite3.connect(tmp_path / "received.db")) as received:
        assert received.execute("SELECT count(*) FROM change").fetchall() == [(10,)]


def test_checkpoints_catch_up_once_it_is_closed(written: Written) -> None:
    store, pin = written.store, written.pin()
    written.write(5)
    store.checkpoint()
    assert store.pin() is None
    pin.close()
    assert store.unmoved_bytes() > 5 * PAGE_SIZE
    store.checkpoint()
    assert (store.unmoved_bytes(), written.pin().facts.index) == (0, 15)


@pytest.mark.parametrize("limit", ["size", "free space", "quota"])
def test_the_store_ends_it_when_the_wal_has_no_more_room(
    written: Written, monkeypatch: pytest.MonkeyPatch, limit: str
) -> None:
    store, pin = written.store, written.pin()
    written.write(10)

    def overflow(*_: object) -> None:
        raise DiskFull(store.path)

    if limit == "size":
        monkeypatch.setattr(pinning, "WAL_BYTES_MIN", 100_000)
    elif limit == "free space":
        monkeypatch.setattr(RealDisk, "free_bytes", lambda *_: 100_000)
    else:
        monkeypatch.setattr("net.store.store.write_rows", overflow)
        with pytest.raises(DiskFull):
            written.write(1)
    store.checkpoint()
    assert (pin.state, store.unmoved_bytes()) == (PinState.OUTGROWN, 0)
    with pytest.raises(StoreClosed):
        whole(pin)


def test_it_ends_while_the_disk_still_has_room_for_the_checkpoint(
    written: Written, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    def used_bytes() -> int:
        return sum(each.stat().st_size for each in tmp_path.iterdir())

    store, pin = written.store, written.pin()
    disk_bytes = used_bytes() + 3_000_000
    monkeypatch.setattr(RealDisk, "free_bytes", lambda *_: disk_bytes - used_bytes())
    while pin.state is PinState.HELD:
        written.write(1, value_bytes=200_000)
        store.checkpoint()
    assert disk_bytes - used_bytes() > 300_000


def test_the_file_of_a_long_wal_shrinks_in_steps_afterwards(
    written: Written, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("net.store.wal.KEPT_BYTES", 300_000)
    monkeypatch.setattr("net.store.wal.STEP_BYTES", 200_000)
    store = written.store
    with closing(written.pin()):
        written.write(5, value_bytes=200_000)
    sizes = [store.wal_bytes()]
    for _ in range(6):
        store.checkpoint()
        written.write(1)
        sizes.append(store.wal_bytes())
    assert sizes[0] > 1_000_000 > 310_000 > sizes[-1] > 290_000
    assert all(before - after < 230_000 for before, after in pairwise(sizes))
    with store.querying() as reader:
        assert reader.run("PRAGMA integrity_check") == [("ok",)]
        assert reader.number("SELECT count(*) FROM change") == 21


def test_a_restart_cuts_the_file_only_of_a_wal_that_is_moved(
    written: Written, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("net.store.wal.KEPT_BYTES", 100_000)
    store = written.store
    before_bytes = store.wal_bytes()
    store.restart_wal()
    assert store.wal_bytes() == before_bytes > 300_000
    store.checkpoint()
    store.restart_wal()
    assert store.wal_bytes() < 110_000
    with store.querying() as reader:
        assert reader.run("PRAGMA integrity_check") == [("ok",)]
        assert reader.number("SELECT count(*) FROM change") == 10


@pytest.mark.parametrize("end", [Store.close, lambda store: store.vacuum_into(2)])
def test_it_ends_when_the_store_is_replaced(written: Written, end) -> None:
    pin = written.pin()
    end(written.store)
    with pytest.raises(StoreClosed):
        whole(pin)


def test_there_is_none_while_another_reader_holds_an_older_state(written: Written) -> None:
    with written.store.querying() as reader, reader.reading():
        written.write(1)
        assert written.store.pin() is None
    assert written.pin().facts.index == 11


def test_a_commit_just_before_the_checkpoint_is_not_taken_for_the_readers_state(
    written: Written, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    move, commits = Store._move_wal, [1, 1]

    def overtaken(store: Store, *, truncate: bool) -> bool:
        written.write(commits.pop() if commits else 0)
        return move(store, truncate=truncate)

    monkeypatch.setattr(Store, "_move_wal", overtaken)
    pin = written.pin()
    (tmp_path / "received.db").write_bytes(whole(pin))
    assert (pin.facts.index, check(str(tmp_path / "received.db"))) == (12, [])


def test_a_damaged_page_is_not_passed_on_and_condemns_the_store(written: Written) -> None:
    store, pin = written.store, written.pin()
    flip = "import os, sys; os.pwrite(os.open(sys.argv[1], os.O_RDWR), b'rot', 100_000)"
    elsewhere(flip, store.path)
    with pytest.raises(StoreDamaged, match=" 13 fails"):
        whole(pin)
    assert store.damage is not None


def test_another_program_cannot_checkpoint_into_the_pinned_file(tmp_path: Path) -> None:
    written = Written(tmp_path, is_encrypted=False)
    with closing(written.store) as store:
        pin = written.pin()
        before = whole(pin)
        written.write(5)
        store.checkpoint()
        moving = "import sqlite3, sys; sqlite3.connect(sys.argv[1]).execute(sys.argv[2])"
        elsewhere(moving, store.path, "PRAGMA wal_checkpoint")
        assert whole(pin) == before


def test_a_commit_that_restarts_the_wal_counts_whole_however_long_it_is(written: Written) -> None:
    store = written.store
    store.checkpoint()
    before_bytes = store.wal_used_bytes()
    written.write(1, value_bytes=2 * before_bytes)
    assert 3 * before_bytes > store.wal_used_bytes() > before_bytes
    assert store.unmoved_bytes() == store.wal_used_bytes()


def test_a_commit_that_a_reader_keeps_from_restarting_the_wal_counts_alone(
    written: Written,
) -> None:
    store = written.store
    with closing(written.pin()):
        before_bytes = store.wal_used_bytes()
        written.write(1)
        assert store.unmoved_bytes() == store.wal_used_bytes() - before_bytes > 0
