"""Runs an operator's statement so that it can only read, whatever its text says.

SQLite's authorizer judges each action of the statement as SQLite has parsed it, a second statement
is stopped before its first step, and no file can be attached. `net/store/sql.py` refuses most
writes earlier, with better advice; nothing here relies on that.
"""

from collections.abc import Iterator
from typing import Final

import apsw

from net.store.connection import Database, SqlRow, SqlValue

_READING: Final = frozenset({apsw.SQLITE_SELECT, apsw.SQLITE_READ, apsw.SQLITE_RECURSIVE})
_UNSAFE_FUNCTIONS: Final = frozenset({"load_extension", "fts3_tokenizer"})
_ACTING_PRAGMAS: Final = frozenset(
    {"wal_checkpoint", "optimize", "incremental_vacuum", "shrink_memory"}
)
"""Without an argument all others report a value."""
_PRAGMAS_ABOUT_A_TABLE: Final = frozenset(
    {"table_info", "table_xinfo", "table_list", "index_list", "index_info", "index_xinfo",
     "foreign_key_list", "foreign_key_check", "integrity_check", "quick_check"}
)  # fmt: skip
"""The argument of any other is a new value."""
_TEXT: Final = b"t"


def rows_of(
    database: Database, statement: str, *, is_select: bool
) -> tuple[list[str], Iterator[SqlRow]]:
    """Return column names and rows. The connection can only read from now on.

    `is_select`: the statement can be a subquery, and ends with neither comment nor semicolon. Then
    text that is not UTF-8, as in the column `kine.name`, comes as bytes. Raises apsw.AuthError for
    an action that does not read, any other apsw.Error, and ValueError for text that apsw cannot
    convert.
    """
    database.restrict(_judged)
    names = database.column_names(statement)
    if not is_select:
        return names, database.rows_of_one(statement)
    rows = database.rows_of_one(_as_blobs(statement, len(names)))
    return names, (tuple(map(_restored, row)) for row in rows)


def _judged(action: int, first: str | None, second: str | None, *_: str | None) -> int:
    if action == apsw.SQLITE_FUNCTION:
        reads = (second or "").lower() not in _UNSAFE_FUNCTIONS
    elif action == apsw.SQLITE_PRAGMA:
        name = (first or "").lower()
        reads = name not in _ACTING_PRAGMAS if second is None else name in _PRAGMAS_ABOUT_A_TABLE
    else:
        reads = action in _READING
    return apsw.SQLITE_OK if reads else apsw.SQLITE_DENY


def _as_blobs(select: str, width: int) -> str:
    """Return a query with the same rows, in which text and blobs are blobs behind a type byte.

    apsw fails at a text that is not UTF-8, and has no way to hand out its bytes. The OFFSET keeps
    SQLite from flattening the subquery, which would compute each value several times.
    """
    names = [f"c{place}" for place in range(width)]
    values = (
        f"CASE WHEN typeof({name}) IN ('text', 'blob')"
        f" THEN CAST(substr(typeof({name}), 1, 1) || {name} AS BLOB) ELSE {name} END"
        for name in names
    )
    return (
        f'WITH "trine rows"({", ".join(names)}) AS ({select})'
        f' SELECT {", ".join(values)} FROM (SELECT * FROM "trine rows" LIMIT -1 OFFSET 0)'
    )


def _restored(value: SqlValue) -> SqlValue:
    if not isinstance(value, bytes):
        return value
    data = value[1:]
    try:
        return data.decode() if value.startswith(_TEXT) else data
    except UnicodeDecodeError:
        return data
