"""Joins rows into chunks of a bounded size, so that a load holds few long values twice.

A row's value is copied into its version, and both exist until the chunk is dropped.
"""

from collections.abc import Iterable, Iterator
from operator import itemgetter, length_hint
from typing import Final

from net.store.batch import ChangeRow

PIECE_ROWS: Final = 16
"""How many rows to read before their size is known."""
_CHUNK_BYTES: Final = 2 << 20

_value = itemgetter(9)


def joined(pieces: Iterable[list[ChangeRow]], chunk_rows: int) -> Iterator[list[ChangeRow]]:
    """Yield the rows in order; a chunk ends once it has `chunk_rows` rows, or 2 MiB of values."""
    rows: list[ChangeRow] = []
    size_bytes = 0
    for piece in pieces:
        rows += piece
        size_bytes += sum(map(length_hint, map(_value, piece)))  # 0 for a tombstone's None.
        if len(rows) >= chunk_rows or size_bytes >= _CHUNK_BYTES:
            yield rows
            rows, size_bytes = [], 0
    if rows:
        yield rows
