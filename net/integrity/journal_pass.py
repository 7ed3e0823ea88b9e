"""One pass over the journal of a running member, and the repair of its damage.

A running member reads nothing from its journal, but its next start would refuse the damage. The
repair makes the store durable, and writes the few newer entries to a new segment; only then are the
old segments deleted.
"""

import errno
from collections.abc import Callable, Generator
from functools import partial
from typing import Any

from core.model.ids import Index
from net.disk import Disk, DiskFull
from net.event_loop.driver import Driver
from net.journal import Journal, JournalDamaged
from net.journal.layout import Position
from net.journal.verifying import check_batches, check_header


def journal_pass(journal: Journal, disk: Disk) -> Generator[Callable[[], object], Any, str | None]:
    """Read all synced batches, the newest segment first; return the damage, or None.

    Raises OSError that says nothing about the files.
    """
    end = journal.synced
    while (path := journal.segment_paths.get(end.segment)) is not None:
        try:
            end = yield from _segment(disk, path, end)
        except (JournalDamaged, OSError) as error:
            if end.segment not in journal.segment_paths:
                return None  # It was dropped meanwhile, as were all before it.
            if isinstance(error, JournalDamaged):
                return f"{path} is damaged at offset {error.offset}"
            if error.errno not in (errno.EIO, errno.ENOENT):
                raise
            return f"{path} cannot be read: {error.strerror}"
    return None


def _segment(
    disk: Disk, path: str, end: Position
) -> Generator[Callable[[], object], Any, Position]:
    """Check one segment up to `end`; return where the one before it ends."""
    previous: Position
    cursor, previous = yield partial(check_header, disk, path, end)
    while cursor.offset < end.offset:
        cursor = yield partial(check_batches, disk, path, end, cursor)
    return previous


def journal_repair(driver: Driver) -> Generator[Callable[[], object], Any, str | None]:
    """Replace all segments; return None, or why that must be tried again. Raises as a write."""
    if driver.space.is_full or not driver.flush_now(driver.node.now_ms):
        return "the store cannot be written now"
    store = driver.store
    try:
        durable: int = yield store.checkpoint
        if not durable or store is not driver.store or store.damage is not None:
            return "the store is not durable yet"
        driver.journal.renew(Index(durable))
    except DiskFull:
        return "the disk is full"
    except JournalDamaged:
        return "the damaged entries are not applied yet"
    return None
