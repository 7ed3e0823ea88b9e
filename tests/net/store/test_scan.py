"""Two connections and a thread read the same rows as one connection, and find the same damage."""

import threading
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from net.store import scan as scanning
from net.store.connection import PAGE_SIZE
from net.store.errors import StoreDamaged
from net.store.scan import scan
from net.store.store import Store
from tests.support.stores import History, new_store, rows_of

STRETCH_ROWS = 8


@pytest.fixture
def store(tmp_path: Path, monkeypatch) -> Iterator[Store]:
    monkeypatch.setattr(scanning, "STRETCH_ROWS", STRETCH_ROWS)
    with closing(new_store(str(tmp_path))) as made:
        yield made


def fill(store: Store, count: int, dead: tuple[int, ...] = ()) -> None:
    """Write half of the rows to the database file, and leave the others in the WAL."""
    history = History()
    for number in range(count):
        rows = history.put(b"/k/%d" % number, value=b"value %04d." % number * 300)
        store.write(history.batch(rows))
        if number == count // 2:
            store.checkpoint(truncate=True)
    store.write(history.batch(dead=dead))


@pytest.mark.parametrize("count", [0, 1, STRETCH_ROWS, STRETCH_ROWS + 1, 5 * STRETCH_ROWS + 3])
def test_all_rows_come_once_and_in_order(store: Store, count: int) -> None:
    fill(store, count, dead=(1, *range(9, 21)) if count > 20 else ())
    chunks = list(scan(store.path, 3))
    assert [row for chunk in chunks for row in chunk] == rows_of(store)
    assert all(0 < len(chunk) <= 3 for chunk in chunks)


@pytest.mark.parametrize("number", [0, STRETCH_ROWS, 2 * STRETCH_ROWS + 3, 39])
def test_a_flipped_bit_in_any_stretch_is_found(store: Store, number: int) -> None:
    fill(store, 40)
    store.close()
    whole = bytearray(Path(store.path).read_bytes())
    place = whole.index(b"value %04d." % number * 300)
    assert place > PAGE_SIZE
    whole[place] ^= 1
    Path(store.path).write_bytes(whole)
    with pytest.raises(StoreDamaged):
        list(scan(store.path, 3))


def test_a_closed_scan_leaves_no_thread_and_holds_no_checkpoint_back(store: Store) -> None:
    fill(store, 40)
    with closing(scan(store.path, 3)) as chunks:
        next(chunks)
    assert not [each for each in threading.enumerate() if each.name.startswith("trine-rows")]
    store.checkpoint(truncate=True)
    assert store.wal_bytes() < 2 * PAGE_SIZE
