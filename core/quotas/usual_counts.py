"""Counts the usual changes: puts that have a revision of their own. It has a native twin.

In Python this costs a put in a full pack a tenth of its CPU time.
"""

from array import array

from core.model.limits import KEY_COST_BYTES, VERSION_COST_BYTES
from core.model.records import Version
from core.mvcc.changelog import Entry
from core.quotas.accounts import Cell, directory_of
from core.quotas.limits import UNLIMITED_BYTES


def count_puts(
    entries: list[Entry | None],
    superseded: "array[int]",
    start: int,
    cells: dict[bytes | None, Cell],
    /,
) -> tuple[int, int]:
    """Count entries from `start` on; return where it stopped, and the least room that it left.

    It stops at an entry that is not one whole put, or whose directory `cells` lacks.
    """
    room_bytes = UNLIMITED_BYTES
    for at in range(start, len(entries)):
        put, replaced_bytes = entries[at], superseded[at]
        if type(put) is not Version or not put.version:
            return at, room_bytes
        if (cell := cells.get(directory_of(put.key))) is None:
            return at, room_bytes
        size = len(put.framed) + VERSION_COST_BYTES
        cell.wrote(size)
        if replaced_bytes:
            cell.replaced.add(put.mod, replaced_bytes)
            room_bytes = min(room_bytes, cell.grow(0, size - replaced_bytes))
        else:
            room_bytes = min(room_bytes, cell.grow(1, size + len(put.key) + KEY_COST_BYTES))
    return len(entries), room_bytes
