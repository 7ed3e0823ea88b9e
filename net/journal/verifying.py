"""Reads the synced bytes of an open journal's segment from the device, and checks them.

It has its own descriptor, and holds one window in memory. Any thread may run it beside appends.
"""

from contextlib import closing
from typing import NamedTuple

from net.disk import Disk, File, drop_cached
from net.journal.errors import JournalDamaged
from net.journal.layout import (
    HEAD_BYTES,
    HEADER_BYTES,
    Position,
    decode_frame,
    decode_head,
    decode_header,
    header_chain,
)

WINDOW_BYTES = 64 << 10
_CACHED_TAIL_BYTES = 64 << 10
"""Stays in the page cache before the end of a segment: the next append may write there."""


class Cursor(NamedTuple):
    """The next batch to check, and the chain that it must continue."""

    offset: int
    chain: int


def check_header(disk: Disk, path: str, end: Position) -> tuple[Cursor, Position]:
    """Return the first batch of the segment that ends at `end`, and the end of the one before.

    Raises JournalDamaged and OSError.
    """
    with closing(disk.open(path, writable=False)) as file:
        if end.offset > _CACHED_TAIL_BYTES:
            drop_cached(file, end.offset - _CACHED_TAIL_BYTES)
        data = file.read(0, HEADER_BYTES)
    header = decode_header(data)
    if header is None or header.number != end.segment:
        raise JournalDamaged(path, 0, "the header does not verify")
    return Cursor(HEADER_BYTES, header_chain(data)), header.previous


def check_batches(disk: Disk, path: str, end: Position, cursor: Cursor) -> Cursor:
    """Check the batches of one window, one at least. Raises JournalDamaged and OSError."""
    with closing(disk.open(path, writable=False)) as file:
        limit = min(end.offset, cursor.offset + WINDOW_BYTES)
        while cursor.offset < limit:
            cursor = _check_batch(file, end.segment, cursor)
    return cursor


def _check_batch(file: File, number: int, cursor: Cursor) -> Cursor:
    offset = cursor.offset
    head = decode_head(file.read(offset, HEAD_BYTES), number, 0, image_at=offset)
    if head is None or head.previous != cursor.chain:
        raise JournalDamaged(file.path, offset, "a batch does not verify")
    data, at, seed = file.read(offset + HEAD_BYTES, head.size_bytes), 0, head.crc
    for _ in range(head.count):
        if (decoded := decode_frame(data, at, seed)) is None:
            raise JournalDamaged(file.path, offset + HEAD_BYTES + at, "a frame does not verify")
        _, at, seed = decoded
    return Cursor(head.end, seed)
