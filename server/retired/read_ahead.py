"""`read_ahead` of release 0.1.1: a thread reads rows ahead. A start now uses `net.store.scan`."""

from collections.abc import Callable, Generator, Iterator
from operator import itemgetter
from typing import Final

from net.store.batch import ChangeRow

CHUNK_BYTES: Final = 2 << 20
"""Each chunk costs two switches between the threads, and two chunks are in memory at a time."""
_ROW_BYTES: Final = 256
"""The approximate memory of a row without its value."""
_value: Callable[[ChangeRow], bytes | None] = itemgetter(9)


def read_ahead(chunks: Iterator[list[ChangeRow]]) -> Generator[list[ChangeRow]]:
    """Yield the rows in larger chunks, while a thread gets the next. Its errors are raised here.

    Close the generator before anything else uses the source of the rows.
    """
    from concurrent.futures import ThreadPoolExecutor  # A small store starts without it.

    with ThreadPoolExecutor(1, thread_name_prefix="trine-rows") as thread:
        coming = thread.submit(_gathered, chunks)
        while rows := coming.result():
            coming = thread.submit(_gathered, chunks)
            yield rows


def _gathered(chunks: Iterator[list[ChangeRow]]) -> list[ChangeRow]:
    rows: list[ChangeRow] = []
    size_bytes = 0
    while size_bytes < CHUNK_BYTES and (chunk := next(chunks, None)) is not None:
        rows += chunk
        size_bytes += sum(map(len, filter(None, map(_value, chunk)))) + len(chunk) * _ROW_BYTES
    return rows
