"""Lays out applied changes as rows of the store. `rows_of` has a native twin."""

from bisect import bisect_left
from collections.abc import Sequence
from operator import attrgetter
from typing import NamedTuple

from core.apply.machine import Applied
from core.model.codec import Proposed
from core.model.records import Version
from core.model.tuples import new
from net.store.batch import ChangeRow

_number = attrgetter("number")


class Rows(NamedTuple):
    """Rows, and the sums that the buffer and the metrics need."""

    rows: list[ChangeRow]
    put_count: int
    key_bytes: int
    value_bytes: int
    """This and `key_bytes` count only puts."""
    delete_count: int
    """Commands that deleted a key."""


def rows_of(
    results: Sequence[Applied], history: dict[bytes, list[Version]], commands: Sequence[Proposed], /
) -> Rows:
    """Return the rows of commands that were just applied. `history` may have later changes too.

    Only the native twin reads `commands`. If a command is the put that made the result at the same
    position, the row shares its value: a copy would cost as much as the rest of the row.
    """
    rows: list[ChangeRow] = []
    put_count = key_bytes = value_bytes = delete_count = 0
    for applied in results:
        has_deleted = False
        for sub, change in enumerate(applied.changes):
            key, mod, create, version, lease, number, framed, size, _ = change
            previous = 0
            if (older := history.get(key)) and (previous := older[-1].number) >= number:
                place = bisect_left(older, number, key=_number)
                previous = older[place - 1].number if place else 0
            if version:
                value = framed[-size:] if size else b""
                rows.append((number, mod, sub, key, create, version, previous, lease, 0, value))
                put_count += 1
                key_bytes += len(key)
                value_bytes += size
            else:
                rows.append((number, mod, sub, key, 0, 0, previous, 0, 1, None))
                has_deleted = True
        delete_count += has_deleted
    return new(Rows, (rows, put_count, key_bytes, value_bytes, delete_count))
