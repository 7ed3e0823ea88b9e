"""Reads all change rows of a large store, while a second core fetches and checks their pages.

A thread cannot simply read the rows: it would need the interpreter lock for each one. It counts
them instead, a stretch at a time, which is one call into SQLite, and leaves their pages in that
connection's cache. Two connections take turns: while the thread fills the cache of one, the caller
reads from the other. Each page is still read, and its checksum verified, once.
"""

from collections.abc import Generator
from contextlib import ExitStack, closing
from itertools import cycle
from typing import Final

from net.store import connection
from net.store.batch import ChangeRow
from net.store.connection import Database
from net.store.errors import StoreDamaged, disk_errors

STRETCH_ROWS: Final = 1024
_INNER_PAGES: Final = 64
"""Room in a cache beside one leaf for each row. Overflow pages of long values are not fetched."""
_NUMBER_MIN: Final = -(1 << 63)


def scan(path: str, chunk_rows: int) -> Generator[list[ChangeRow]]:
    """Yield the rows of a plain store that is not written meanwhile, in order, in chunks.

    Raises StoreError. Close the generator before the store.
    """
    from concurrent.futures import ThreadPoolExecutor  # A small store starts without it.

    with disk_errors(path), ExitStack() as stack:
        readers = cycle([_reader(stack, path), _reader(stack, path)])
        thread = stack.enter_context(ThreadPoolExecutor(1, thread_name_prefix="trine-rows"))
        first, reader = _NUMBER_MIN, next(readers)
        fetched = thread.submit(_fetch, reader, first)
        while True:
            rows, end = f"SELECT * FROM change WHERE number >= {first}", fetched.result()
            if end is None:
                yield from reader.chunks(f"{rows} ORDER BY number", chunk_rows)
                return
            other = next(readers)
            fetched = thread.submit(_fetch, other, end)
            yield from reader.chunks(f"{rows} AND number < {end} ORDER BY number", chunk_rows)
            first, reader = end, other


def _reader(stack: ExitStack, path: str) -> Database:
    database = stack.enter_context(closing(connection.bulk_reader(path)))
    database.wait_for_locks(connection.LOCK_MS_MAX)
    database.pragma("cache_size", STRETCH_ROWS + _INNER_PAGES)
    stack.enter_context(database.reading())
    return database


def _fetch(reader: Database, first: int) -> int | None:
    """Read the pages of the stretch from `first` on; return where the next one begins, if any."""
    sql = "SELECT number FROM change WHERE number >= ? ORDER BY number LIMIT 1 OFFSET ?"
    match reader.run(sql, (first, STRETCH_ROWS)):
        case []:
            return None
        case [(int(end),)] if end > first:
            return end
        case _:
            raise StoreDamaged(f"{reader.path} is damaged: its rows after {first} are out of order")
