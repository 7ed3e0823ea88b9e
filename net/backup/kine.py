"""kine's SQLite file as a source: that of k3s, k0s and k8s-dqlite."""

from collections.abc import Iterator, Sequence
from contextlib import closing
from typing import Any, Final

from net.backup.kine_rows import KineRows, counter
from net.store.connection import Database
from net.store.errors import StoreError
from net.store.foreign import ForeignDatabase, columns_of, foreign_errors

_COLUMNS: Final = frozenset(
    ("id", "name", "created", "deleted", "create_revision", "prev_revision", "lease", "value")
)
_ROWS: Final = (
    "SELECT id, CAST(name AS BLOB), coalesce(created, 0), coalesce(deleted, 0),"
    " coalesce(create_revision, 0), coalesce(lease, 0),"
    " CASE typeof(value) WHEN 'text' THEN CAST(value AS BLOB) WHEN 'null' THEN x'' ELSE value END"
    " FROM kine WHERE name IS NOT 'compact_rev_key' AND id > {after:d} ORDER BY id"
)
_UNCOUNTED_ID_MAX: Final = 1 << 32
"""How far ids may jump in a table without AUTOINCREMENT, where no counter confirms them."""


def is_kines(path: str) -> bool:
    """Whether an SQLite database has kine's table. Raises StoreError."""
    with foreign_errors(path), closing(opened(path)) as database:
        return _has_table(database)


def opened(path: str) -> Database:
    """Open a database that its program may have open, without changing it."""
    return ForeignDatabase(path)


def _has_table(database: Database) -> bool:
    columns = columns_of(database, "kine")
    is_utf8 = database.run("PRAGMA encoding") == [("UTF-8",)]
    return columns.keys() >= _COLUMNS and columns["id"] and is_utf8


class Kine(KineRows):
    """A database of kine, which may be running: it is read in one transaction.

    Raises StoreError where it is damaged.
    """

    def __init__(self, path: str, *, drops_history: bool = False) -> None:
        super().__init__(lambda: _File(path), drops_history=drops_history)


class _File:
    """The `Table` in a file. No query does more work than the size of the file explains."""

    def __init__(self, path: str) -> None:
        self.place = path
        with foreign_errors(path):
            self._database = ForeignDatabase(path)
        try:
            with foreign_errors(path):
                self._database.run("BEGIN")
                if not _has_table(self._database):
                    raise StoreError(f"{path} has no table of kine")
        except BaseException:
            self.close()
            raise

    def value(self, query: str) -> object:
        with foreign_errors(self.place):
            ((value,),) = self._database.run(query)
        return value

    def rows(self, after: int) -> Iterator[Sequence[Any]]:
        with foreign_errors(self.place):
            self._database.allow_work()
            left_bytes = self._database.size_bytes()
            for row in self._database.each(_ROWS.format(after=after)):
                yield row  # First, so that the caller has checked its types.
                left_bytes -= len(row[1]) + len(row[6])
                if left_bytes < 0:
                    raise StoreError(f"{self.place} is damaged: it has more data than fits into it")

    def ids_newest_first(self, after: int) -> Iterator[object]:
        query = f"SELECT id FROM kine WHERE id > {after:d} ORDER BY id DESC"
        with foreign_errors(self.place):
            for (found,) in self._database.each(query):
                yield found

    def last_id_given(self) -> int:
        with foreign_errors(self.place):
            if not columns_of(self._database, "sqlite_sequence").keys() >= {"name", "seq"}:
                return _UNCOUNTED_ID_MAX
        rows = "sqlite_sequence WHERE name = 'kine'"
        return counter(self, "its id counter", "max(CAST(seq AS INTEGER))", rows)

    def close(self) -> None:
        self._database.close()
