"""Finishes a copy of a store before it is in use, as a snapshot file or as a generation.

A *backup* becomes one file with the layout of etcd's snapshots: the database, out of WAL mode so
that reading it creates no other file, and 32 bytes with the SHA-256 of everything before. A
*generation* becomes a WAL database whose file and name are durable.
"""

import hashlib
from collections.abc import Callable
from contextlib import closing

import attrs

from net.disk import Disk, File
from net.store import connection, files, meta, pages, schema
from net.store.batch import Meta
from net.store.connection import Database
from net.store.encrypted_file import EncryptedFile

TRAILER_SIZE = 32
SECTOR_SIZE = 512
READ_SIZE = 1 << 20
PIECE_PAGES = 128
"""A defragmentation syncs its copy about every 1 MiB. One sync of all of it holds up the syncs of
the journal, for 0.4 s with a million keys."""
_PIECE_ROWS_MAX = 4096


@attrs.frozen
class Backup:
    """A finished snapshot file: `size_bytes` includes the 32 bytes of `sha256` at its end."""

    path: str
    size_bytes: int
    sha256: bytes
    index: int
    term: int
    revision: int


@attrs.frozen
class Copied:
    """A copied database file, not durable or hashed yet. A pinned store has no `path`."""

    path: str
    size_bytes: int
    index: int
    term: int
    revision: int
    name: bytes
    """32 bytes that identify this copy."""


class Sealing:
    """Reads a copied database as a snapshot: its bytes, then their SHA-256.

    Hash and page checksums are computed when the bytes are first read, so that sending a snapshot
    needs no separate pass. Any part may be read, repeatedly. One owner. Raises StoreError for a
    page with a wrong checksum; `checks` is False under another VFS. Pages of an encrypted file get
    their checksums.
    """

    __slots__ = ("_check", "_database_bytes", "_file", "_hashed", "_looked", "size_bytes")

    def __init__(self, file: pages.Readable, *, checks: bool) -> None:
        self._file = file
        self._database_bytes = file.size_bytes()
        assert self._database_bytes % SECTOR_SIZE == 0, "INV-SNAPSHOT-SHAPE"
        self.size_bytes = self._database_bytes + TRAILER_SIZE
        self._check = pages.PageCheck() if checks else None
        self._hashed = hashlib.sha256()
        self._looked = 0

    def read(self, offset: int, size_bytes: int) -> bytes:
        """Return `size_bytes` bytes from `offset` on. Bytes before them are checked first."""
        end = offset + size_bytes
        pieces: list[bytes] = []
        if offset < self._looked:
            own = min(end, self._looked) - offset
            pieces.append(self.pages(offset, own))
        while self._looked < min(end, self._database_bytes):
            at, data = self._looked, self._look()
            pieces.append(data[max(0, offset - at) : end - at])
        if end > self._database_bytes:
            beyond = max(0, offset - self._database_bytes)
            pieces.append(self.digest()[beyond : end - self._database_bytes])
        return pieces[0] if len(pieces) == 1 else b"".join(pieces)

    def pages(self, offset: int, size_bytes: int) -> bytes:
        """Return checked bytes of the database, without hashing them."""
        return pages.read_checked(self._file, offset, size_bytes, self._check)

    def digest(self) -> bytes:
        """Return the SHA-256 of the whole database; checks the rest first."""
        while self._looked < self._database_bytes:
            self._look()
        return self._hashed.digest()

    def close(self) -> None:
        """Close the file."""
        self._file.close()
        if self._check is not None:
            self._check.close()

    def _look(self) -> bytes:
        """Read the next bytes, hash them, and check their pages."""
        at = self._looked
        data = self.pages(at, min(READ_SIZE, self._database_bytes - at))
        self._hashed.update(data)
        self._looked += len(data)
        return data


def copied(disk: Disk, path: str, *, vfs: str | None) -> Copied:
    """Take a copied database file out of WAL mode; return its description."""
    # A database that was copied in WAL mode leaves it when it is opened without WAL.
    database = connection.plain(path, vfs=vfs)
    try:
        facts = meta.read(database)
    finally:
        database.close()
    with closing(disk.open(path, writable=False)) as file:
        return described(file, facts, path)


def described(file: pages.Readable, facts: Meta, path: str) -> Copied:
    """Return the description of a database that does not change any more."""
    size = file.size_bytes()
    known = f"{facts.member_id} {facts.index} {facts.term} {size} ".encode()
    name = hashlib.sha256(known + file.read(0, READ_SIZE)).digest()
    return Copied(path, size, facts.index, facts.term, facts.revision, name)


def finish(disk: Disk, path: str, *, vfs: str | None) -> Backup:
    """Turn a copied database file into a snapshot file, durably."""
    made = copied(disk, path, vfs=vfs)
    file = disk.open(path)
    sealing = Sealing(file, checks=vfs is None)
    try:
        if isinstance(file, EncryptedFile):
            # The hash is that of pages with their checksums, so the file must have them too.
            for offset in range(0, made.size_bytes, READ_SIZE):
                file.write(offset, sealing.read(offset, min(READ_SIZE, made.size_bytes - offset)))
        digest = sealing.digest()
        file.write(made.size_bytes, digest)
        file.datasync()
    finally:
        sealing.close()
    files.sync_parent(disk, path)
    return Backup(path, sealing.size_bytes, digest, made.index, made.term, made.revision)


def sha256_of(file: File, size_bytes: int) -> bytes:
    """Return the SHA-256 of a file's first bytes. It releases the interpreter's lock."""
    hashed = hashlib.sha256()
    for offset in range(0, size_bytes, READ_SIZE):
        hashed.update(file.read(offset, min(READ_SIZE, size_bytes - offset)))
    return hashed.digest()


def lay_out(path: str, *, vfs: str | None) -> None:
    """Create an empty store of the newest schema, not durable and without facts."""
    database = connection.fresh(path, vfs=vfs)
    try:
        database.run("BEGIN IMMEDIATE")
        schema.lay_out(database)
        database.run("COMMIT")
    finally:
        database.close()


def copy_tables(source: Database, path: str, sync: Callable[[], None] = lambda: None) -> None:
    """Copy all rows into an empty store, as of one moment, in the order of their keys.

    `sync` is called after each piece.
    """
    name = connection.uri_of(path) if connection.is_real(source.vfs) else path
    source.run("ATTACH ? AS next", (name,))
    try:
        source.run("PRAGMA next.journal_mode = off")
        source.run("PRAGMA next.synchronous = 0")
        source.run("BEGIN")
        try:
            for table in schema.TABLES:
                if table == "change":
                    _copy_changes(source, sync)
                else:
                    source.run(f"INSERT INTO next.{table} SELECT * FROM main.{table}")
            source.run("COMMIT")
        finally:
            if source.in_transaction:
                source.run("ROLLBACK")
    finally:
        source.run("DETACH next")


def _copy_changes(source: Database, sync: Callable[[], None]) -> None:
    """Copy the change rows in pieces; the size of one tells how many rows the next may have."""
    piece = """INSERT OR FAIL INTO next.change
        SELECT * FROM main.change WHERE number > ? ORDER BY number LIMIT ?"""
    last = source.number("SELECT coalesce(max(number), 0) FROM main.change")
    done = size = synced = 0
    rows = 8
    while done < last:
        source.run(piece, (done, rows))
        done = source.number("SELECT max(number) FROM next.change")
        before, size = size, source.number("PRAGMA next.page_count")
        fitting = rows * PIECE_PAGES // max(1, size - before)
        rows = max(1, min(fitting, 2 * rows, _PIECE_ROWS_MAX))
        if size - synced >= PIECE_PAGES // 2:
            sync()
            synced = size


def settle(disk: Disk, path: str, *, vfs: str | None) -> Meta:
    """Turn a copied database file into a generation, durably; return its facts."""
    database = connection.writer(path, vfs=vfs)
    try:
        facts = meta.read(database)
    finally:
        database.close()
    if vfs is None:
        pages.require_sealed(disk, path)
    elif connection.is_real(vfs):
        with closing(disk.open(path, writable=False)) as file:
            for offset in range(0, file.size_bytes(), READ_SIZE):
                file.read(offset, READ_SIZE)  # Reading authenticates.
    files.make_durable(disk, path)
    return facts
