"""Reads an SQLite file that another program wrote, or that comes from elsewhere.

Rule: nothing in the file runs as code, and a connection's work is bounded by the file's size. Views
and virtual tables do not work, and `columns_of` tells tables whose values are all stored.
"""

import os.path
from collections.abc import Generator, Mapping
from contextlib import contextmanager, suppress
from itertools import count
from typing import Final

import apsw

from net.store.connection import Database
from net.store.errors import StoreError, disk_errors

_STEPS_A_CALL: Final = 100_000
_STEPS_A_BYTE_MAX: Final = 32
"""Instructions of SQLite's machine. One pass over the smallest rows takes about 2."""
_CAUSE_CHARACTERS_MAX: Final = 200
_WRITER_MS_MAX: Final = 5_000
_WAL_MARK: Final = 19, b"\x02"
"""Offset and value of the header's byte that says so."""


class ForeignDatabase(Database):
    """A read-only connection for a few passes over a file that its program may have open."""

    __slots__ = ()

    def __init__(self, path: str) -> None:
        # In WAL mode and without a -wal no program has it open, and SQLite would create one.
        # With a rollback journal nothing shows whether a program writes: it needs SQLite's locks.
        is_closed = _is_in_wal_mode(path) and not os.path.exists(f"{path}-wal")
        options = "?immutable=1" if is_closed else ""
        super().__init__(path, apsw.SQLITE_OPEN_READONLY, None, options=options)
        self._raw.config(apsw.SQLITE_DBCONFIG_ENABLE_VIEW, 0)
        self._raw.drop_modules(None)
        self._raw.set_busy_timeout(_WRITER_MS_MAX)
        self.pragma("cell_size_check", "on")
        self.allow_work()

    def allow_work(self) -> None:
        """Interrupt queries once they have done more than the file's present size explains.

        A tree whose pages name each other several times has more rows than any loop can visit.
        """
        calls, calls_max = count(), 10 + self.size_bytes() * _STEPS_A_BYTE_MAX // _STEPS_A_CALL
        self._raw.set_progress_handler(lambda: next(calls) > calls_max, _STEPS_A_CALL)

    def size_bytes(self) -> int:
        """Return the size of the file and its WAL."""
        size = 0
        # The WAL first: a checkpoint moves its pages into the file, and may then delete it.
        with suppress(FileNotFoundError):
            size = os.path.getsize(f"{self.path}-wal")
        return size + os.path.getsize(self.path)


def _is_in_wal_mode(path: str) -> bool:
    offset, value = _WAL_MARK
    with open(path, "rb") as file:
        return os.pread(file.fileno(), 1, offset) == value


def columns_of(database: Database, table: str) -> Mapping[str, bool]:
    """Return the stored columns of an ordinary table, and whether each is an INTEGER PRIMARY KEY.

    Nothing for a view or a virtual table. `table` is a plain word.
    """
    query = (
        "SELECT 1 FROM sqlite_schema WHERE type = 'table' AND name = ? COLLATE NOCASE"
        " AND sql LIKE 'CREATE TABLE%'"
    )
    if not database.run(query, (table,)):
        return {}
    return {
        str(name): bool(key) and str(kind).upper() == "INTEGER"
        for _, name, kind, _, _, key, generated in database.run(f"PRAGMA table_xinfo({table})")
        if not generated
    }


@contextmanager
def foreign_errors(path: str) -> Generator[None]:
    """Like `disk_errors`; also raise StoreError for the errors that a file's content can cause."""
    try:
        with disk_errors(path):
            try:
                yield
            except apsw.ReadOnlyError as error:
                if not os.path.exists(f"{path}-journal"):
                    raise
                raise StoreError(
                    f"{path}-journal has a transaction that was cut off: start and stop the "
                    "file's program once, which takes it back"
                ) from error
            except (apsw.CorruptError, apsw.NotADBError, apsw.SQLError, apsw.TooBigError) as error:
                # SQLite quotes the file's schema.
                why = ascii(str(error)[:_CAUSE_CHARACTERS_MAX])[1:-1].replace("\\'", "'")
                raise StoreError(f"{path} is damaged: {why}") from error
    except apsw.InterruptError as error:
        raise StoreError(f"{path} is damaged: it has more rows than fit into it") from error
    except UnicodeDecodeError as error:
        raise StoreError(f"{path} is damaged: it has text that is not UTF-8") from error
