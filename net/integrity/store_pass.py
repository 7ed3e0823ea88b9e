"""One pass over the store of a running member: is it still what the member wrote?

    pages    from the device, against their checksums or tags; on real files only
    tables   leases, alarms, members, users and facts, against memory if no write comes between
    rows     against the versions in memory

Checksums find a bit that flipped in the file. Only the comparison finds a wrong page that has
got a valid checksum, as from a checkpoint of a young WAL, and a write that the disk lost.

A pass yields work for the helper thread, and is sent its result. It marks a damaged store
(`Store.damage`) and ends there. It also ends early if the store was replaced.
"""

import errno
from collections.abc import Callable, Generator
from functools import partial
from typing import Any, Final, TypeAlias

from core.mvcc.compaction import is_scrubbed
from core.mvcc.loading import BrokenStateError, Facts
from core.mvcc.unloading import differing, facts_of, have_same_tables
from net.backup.facts import facts_in
from net.event_loop.driver import Driver
from net.store import meta
from net.store.batch import ChangeRow, Meta
from net.store.errors import StoreDamaged, StoreError, is_unreadable
from net.store.store import Store

ROWS_MAX: Final = 128
BYTES_MAX: Final = 512 << 10
"""A slice ends at either bound: the loop compares it in under a millisecond."""

Pass: TypeAlias = Generator[Callable[[], object], Any, None]
"""Yields blocking work, and is sent what that returns; what it raises is thrown in."""


def store_pass(driver: Driver) -> Pass:
    """Read the whole store. Raises StoreClosed, and OSError that says nothing about the file."""
    store = driver.store
    try:
        yield from _pages(driver, store)
        yield from _tables(driver, store)
        yield from _rows(driver, store)
    except (StoreError, BrokenStateError) as error:
        store.condemn(str(error))
    except OSError as error:
        if error.errno == errno.ENOENT or not store.disk.exists(store.path):
            store.condemn(f"{store.path} was deleted")
        elif is_unreadable(error):
            store.condemn(f"the disk has failed for {store.path}: {error.strerror}")
        else:
            raise


def _pages(driver: Driver, store: Store) -> Pass:
    # From here on the file has all that the WAL had.
    yield store.checkpoint
    position: int | None = 0
    # A full disk can leave half a page behind, whose valid version is in the WAL.
    while position is not None and not driver.space.is_full:
        position = yield partial(store.check_pages, position)


def _tables(driver: Driver, store: Store) -> Pass:
    if driver.store is not store:
        return
    is_current = driver.flush_now(driver.node.now_ms)
    written, wanted = store.meta, facts_of(driver.node.state)
    is_same = yield partial(_has_tables, store, written, wanted)
    if is_current and store.meta is written and not is_same:
        raise StoreDamaged(f"{store.path} is damaged: its small tables differ from the memory")


def _has_tables(store: Store, written: Meta, wanted: Facts) -> bool:
    with store.querying() as database, database.reading():
        return meta.read(database) == written and have_same_tables(facts_in(database), wanted)


def _rows(driver: Driver, store: Store) -> Pass:
    state, done, last = driver.node.state, 0, store.meta.last_number
    while done < last and driver.store is store:
        compacted = state.compact_revision
        has_dead = not is_scrubbed(state) or driver.buffer.has_dead_rows
        rows: list[ChangeRow] = yield partial(_read, store, done)
        if not rows or driver.node.state is not state:
            return
        may_be_dead = has_dead or state.compact_revision != compacted
        if (number := differing(state, rows, may_be_dead=may_be_dead)) is not None:
            raise StoreDamaged(f"{store.path} is damaged: change {number} differs from the memory")
        done = rows[-1][0]


def _read(store: Store, after: int) -> list[ChangeRow]:
    rows: list[ChangeRow] = []
    size_bytes = 0
    query = f"SELECT * FROM change WHERE number > {after} ORDER BY number LIMIT {ROWS_MAX}"
    with store.querying() as database, database.reading():
        for row in database.each(query):
            rows.append(row)
            size_bytes += len(row[-1]) if isinstance(row[-1], bytes) else 0
            if size_bytes >= BYTES_MAX:
                break
    return rows
