"""Finds values whose type is not that of their column.

The tables are STRICT, so SQLite writes no such value, and the readers of rows trust their types.
But a program can edit the schema, and a received or restored file may be anything. `net.store.meta`
checks its own table.
"""

import struct
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final

COLUMNS: Final[Mapping[str, Mapping[str, str]]] = {
    "change": {
        "number": "integer", "main": "integer", "sub": "integer", "key": "blob",
        "create_revision": "integer", "version": "integer", "prev": "integer", "lease": "integer",
        "tombstone": "integer", "value": "blob",
    },
    "lease": {"id": "integer", "ttl_s": "integer", "granted": "integer"},
    "alarm": {"member": "integer", "kind": "integer"},
    "member": {"id": "integer", "body": "blob"},
    "auth": {"kind": "text", "name": "text", "body": "blob"},
}  # fmt: skip
SMALL_TABLES: Final = ("lease", "alarm", "member", "auth")
ERRORS_OF_WRONG_TYPES: Final = (
    TypeError, ValueError, OverflowError, LookupError, AttributeError, struct.error,
)  # fmt: skip
"""What a reader of rows may raise for such a value."""


def mistyped(
    read: Callable[[str], Sequence[Sequence[object]]], tables: Iterable[str] = COLUMNS
) -> Iterator[str]:
    """Yield a sentence for each column of a table's first such row. One pass over each table."""
    for table in tables:
        wanted = COLUMNS[table]
        if [name for _, name, *_ in read(f"PRAGMA table_info({table})")] != list(wanted):
            yield f"table {table} lacks the columns of a store"
            continue
        types = [_type_of(name) for name in wanted]
        differ = [f"{each} <> '{due}'" for each, due in zip(types, wanted.values(), strict=True)]
        query = f"SELECT {', '.join(types)} FROM {table} WHERE {' OR '.join(differ)} LIMIT 1"
        for row in read(query):
            for (name, due), found in zip(wanted.items(), row, strict=True):
                if found != due:
                    yield f"column {table}.{name} has a value of type {found}, not {due}"


def _type_of(column: str) -> str:
    """Return the SQL for the type of a column's value. Only a tombstone's value is NULL."""
    found = f"typeof({column})"
    return f"replace({found}, 'null', 'blob')" if column == "value" else found
