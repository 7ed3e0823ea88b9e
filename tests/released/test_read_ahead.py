"""`read_ahead` of release 0.1.1 still reads rows ahead of the loader."""

import threading
from contextlib import closing

import pytest

from net.store.errors import StoreError
from server.retired.read_ahead import CHUNK_BYTES, read_ahead


def row(number: int, value: bytes | None) -> tuple:
    return (number, number, 0, b"key", number, 1, 0, 0, int(value is None), value)


@pytest.mark.parametrize("value", [None, b"", bytes(1024)])
def test_all_rows_come_once_and_in_order(value) -> None:
    rows = [row(number, value) for number in range(20_001)]
    chunks = list(read_ahead(rows[at : at + 128] for at in range(0, len(rows), 128)))
    assert [each for chunk in chunks for each in chunk] == rows
    assert 1 < len(chunks) < 20


def test_large_rows_are_not_gathered() -> None:
    given = [[row(number, bytes(CHUNK_BYTES))] for number in range(3)]
    assert list(read_ahead(iter(given))) == given


def test_an_error_of_the_store_reaches_the_loader() -> None:
    def damaged():
        yield [row(1, bytes(CHUNK_BYTES))]
        raise StoreError("a page has a wrong checksum")

    with pytest.raises(StoreError, match="wrong checksum"):
        list(read_ahead(damaged()))


def test_no_thread_reads_on_after_the_loader_has_given_up() -> None:
    endless = iter(lambda: [row(1, bytes(CHUNK_BYTES))], None)
    with closing(read_ahead(endless)) as chunks:
        next(chunks)
    assert not [each for each in threading.enumerate() if each.name.startswith("trine-rows")]
