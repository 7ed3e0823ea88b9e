"""Trine's own snapshots as a source: an SQLite file, with or without a hash behind it."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from core.mvcc.loading import Facts
from net.backup.facts import facts_in
from net.disk import Disk
from net.store import connection, meta, moved, schema
from net.store.batch import ChangeRow, Note
from net.store.column_types import mistyped
from net.store.errors import StoreError
from net.store.foreign import columns_of, foreign_errors

_CHUNK: Final = 512


class TrineFile:
    """A store in one file."""

    name = "a snapshot of Trine"

    def __init__(self, disk: Disk, path: str, digest: bytes, *, vfs: str | None) -> None:
        self.digest = digest
        self._database = connection.still(path, vfs=vfs)
        try:
            if vfs is None and moved.is_likely(disk, path):
                # Another program closed the store last: see `net.store.moved`.
                found = moved.survey(disk, path)
                if found.moved and not found.damaged:
                    self._database.ignore_seals()
            with foreign_errors(path):
                self.schema_version = schema.schema_version(self._database)
                if self.schema_version != schema.SCHEMA_VERSION:
                    raise StoreError(
                        f"{path} has schema {self.schema_version}, this program reads "
                        f"{schema.SCHEMA_VERSION}: restore it with the release that wrote it"
                    )
                for table in schema.TABLES:
                    if not columns_of(self._database, table):
                        raise StoreError(f"{path} is damaged: it has no table {table}")
                for fault in mistyped(self._database.run):
                    raise StoreError(f"{path} is damaged: {fault}")
                known = meta.read(self._database)
        except BaseException:
            self._database.close()
            raise
        self.scrubbed = known.scrubbed
        self.notes: Mapping[str, Note] = meta.notes_for_restore(known)

    def rows(self) -> Iterator[Sequence[ChangeRow]]:
        """Yield the rows as they are stored, some at a time."""
        with foreign_errors(self._database.path):
            yield from self._database.chunks("SELECT * FROM change ORDER BY number", _CHUNK)

    def facts(self) -> Facts:
        """Return what there is besides the rows."""
        with foreign_errors(self._database.path):
            return facts_in(self._database)

    def close(self) -> None:
        """Close the database."""
        self._database.close()
