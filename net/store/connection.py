"""Opens SQLite connections to a store, with one function for each purpose.

On real files every connection uses cksumvfs, which keeps a checksum of eight bytes at the end of
each page, so that reading a damaged page fails; plain SQLite misses 165 of 200 flipped bits. Under
a custom VFS (the simulator's) the same eight bytes are reserved, but the simulated disk is
responsible for integrity: the shim wraps only the VFS that was the default when it was loaded.
pages.py describes how all pages get their checksum. Frames in the WAL have SQLite's own checksums,
which are verified when a WAL is recovered. In an encrypted store (encrypted_vfs.py) the tag of each
page takes the place of its checksum.

NOTE: never open or close a live database file or its -shm by other means than SQLite. Closing any
descriptor of a file drops all of a process's POSIX locks on it. The -wal carries no locks.
"""

import os
import threading
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from itertools import islice
from typing import Any, TypeAlias
from urllib.parse import quote
from weakref import WeakSet

import apsw
import apsw.sqlite_extra

from net.disk import create_in_place, make_private
from net.store.errors import StoreError

CHECKED_VFS = "cksmvfs"
ENCRYPTED_VFS = "+encrypted-"
"""Part of the name of a VFS that encrypts, after the name of a simulated VFS below it."""
PAGE_SIZE = 8192
RESERVE_SIZE = 8
CACHE_KIB = 2048
"""Room for one batch. No request reads the store, so more would only hold old pages."""
SHARED_BYTES = 32 << 10
"""The size of the -shm that SQLite maps first."""
LOCK_MS_MAX = 10_000
"""How long a start waits for another program that has locked the store."""

SqlValue: TypeAlias = int | float | str | bytes | None
SqlRow: TypeAlias = tuple[SqlValue, ...]

MEMORY = ":memory:"
NATIVE_VFS = "unix"
_STEPS_BETWEEN_SIGNALS = 1_000
_loading = threading.Lock()


class Database:
    """One SQLite connection. Any thread may use it, but one at a time."""

    __slots__ = ("_queries", "_raw", "path", "vfs")

    def __init__(
        self,
        path: str,
        flags: int,
        vfs: str | None,
        *,
        options: str = "",
        uri: str | None = None,
    ) -> None:
        """Open `path` with a URI's `options`, or the whole `uri` instead of both."""
        if vfs is None:
            load_checksums()
        if is_real(vfs):
            flags |= apsw.SQLITE_OPEN_URI
        if uri is None:
            uri = uri_of(path) + options if is_real(vfs) else path
        # Any: apsw's stubs name collections.abc.Buffer, which Python 3.11 does not have.
        self._raw: Any = apsw.Connection(uri, flags=flags, vfs=CHECKED_VFS if vfs is None else vfs)
        self._queries = WeakSet[Any]()
        """Cursors whose rows a caller may not have read to the end."""
        self.path = path
        self.vfs = vfs
        self._raw.config(apsw.SQLITE_DBCONFIG_DQS_DML, 0)
        self._raw.config(apsw.SQLITE_DBCONFIG_DQS_DDL, 0)
        self._raw.config(apsw.SQLITE_DBCONFIG_TRUSTED_SCHEMA, 0)
        self.pragma("temp_store", 2)

    def run(self, sql: str, bindings: Sequence[SqlValue] = ()) -> list[SqlRow]:
        """Run statements to their end; return the rows of all of them."""
        rows: list[SqlRow] = self._raw.execute(sql, bindings).fetchall()
        return rows

    def run_each(self, sql: str, rows: Iterable[Sequence[SqlValue]]) -> None:
        """Run one statement for each row of bindings."""
        self._raw.executemany(sql, rows)

    def chunks(self, sql: str, size: int) -> Iterator[list[Any]]:
        """Yield a query's rows in lists of `size`; the caller declares their types."""
        cursor: Iterator[Any] = iter(self._cursor().execute(sql))
        while chunk := list(islice(cursor, size)):
            yield chunk

    def each(self, sql: str) -> Iterator[Any]:
        """Yield a query's rows one by one, so that only one large value is in memory."""
        yield from self._cursor().execute(sql)

    def columns(self, sql: str) -> tuple[list[str], Iterator[SqlRow]]:
        """Return a query's column names and its rows."""
        names: list[str] = []

        def describe(cursor: Any, _sql: str, _bindings: object) -> bool:
            # Before the first step: after it, a query without rows has no description.
            names.extend(column[0] for column in cursor.get_description())
            return True

        cursor = self._cursor()
        cursor.exec_trace = describe
        rows: Iterator[SqlRow] = iter(cursor.execute(sql))
        return names, rows

    def restrict(self, authorizer: Callable[..., int]) -> None:
        """From now on attach no file, and do only what SQLite's `authorizer` allows.

        Python's signal handlers run during a long query, and end it if they raise.
        """
        self._raw.limit(apsw.SQLITE_LIMIT_ATTACHED, 0)
        self._raw.authorizer = authorizer
        self._raw.set_progress_handler(lambda: False, _STEPS_BETWEEN_SIGNALS)

    def column_names(self, sql: str) -> list[str]:
        """Return the column names of the first statement, without running it."""
        names: list[str] = []

        def describe(cursor: Any, _sql: str, _bindings: object) -> bool:
            names.extend(column[0] for column in cursor.get_description())
            return False

        cursor = self._cursor()
        cursor.exec_trace = describe
        with suppress(apsw.ExecTraceAbort):
            cursor.execute(sql)
        return names

    def rows_of_one(self, sql: str) -> Iterator[SqlRow]:
        """Yield the rows of one statement. Raises apsw.ExecTraceAbort in place of a second one."""
        verdicts = iter([True])

        def is_first(_cursor: object, _sql: str, _bindings: object) -> bool:
            return next(verdicts, False)

        cursor = self._cursor()
        cursor.exec_trace = is_first
        # Not `yield from`: it would close the cursor, which fails once the connection is closed.
        rows: Iterator[SqlRow] = cursor.execute(sql)
        while (row := next(rows, None)) is not None:
            yield row

    def _cursor(self) -> Any:
        cursor = self._raw.cursor()
        self._queries.add(cursor)
        return cursor

    def number(self, sql: str, bindings: Sequence[SqlValue] = ()) -> int:
        """Return the only integer that a query yields."""
        ((value,),) = self.run(sql, bindings)
        if not isinstance(value, int):
            raise TypeError(f"{sql} gave {value!r}, not an integer")
        return value

    def pragma(self, name: str, value: int | str | None = None) -> int | str | None:
        """Read or set a pragma; return its answer."""
        answer: int | str | None = self._raw.pragma(name, value)
        return answer

    def reserve(self, size_bytes: int) -> None:
        """Reserve bytes at the end of each page; has an effect only before the first page."""
        self._raw.reserve_bytes(None, size_bytes)

    def checkpoint(self, *, truncate: bool) -> tuple[int, int]:
        """Move frames from the WAL into the database file. Raises apsw.BusyError.

        Return the number of frames in the WAL, and how many of them are moved now.
        """
        mode = apsw.SQLITE_CHECKPOINT_TRUNCATE if truncate else apsw.SQLITE_CHECKPOINT_PASSIVE
        frames: tuple[int, int] = self._raw.wal_checkpoint(mode=mode)
        return frames

    def moved_frames(self) -> int | None:
        """Return how many frames of the WAL are in the database file, without moving any.

        None while a query of this connection is unfinished, or another program recovers the WAL.
        """
        try:
            frames: tuple[int, int] = self._raw.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_NOOP)
        except (apsw.LockedError, apsw.BusyError):
            return None
        return frames[1]

    def flush_cache(self) -> None:
        """Write the pages that the open transaction has changed, so that its commit is short."""
        self._raw.cache_flush()

    def wait_for_locks(self, patience_ms: int) -> None:
        """Wait up to so many milliseconds for other connections' locks before BusyError."""
        self._raw.set_busy_timeout(patience_ms)

    def ignore_seals(self) -> None:
        """Also read pages whose checksum is wrong; written pages still get a correct one."""
        self.pragma("checksum_verification", "off")

    def on_commit(self, note: Callable[[int], None]) -> None:
        """Call `note` with the number of frames in the WAL after each commit."""

        def hook(_connection: object, _name: str, frames: int) -> int:
            note(frames)
            return apsw.SQLITE_OK

        self._raw.set_wal_hook(hook)

    def copying(self, target: "Database", pages: int) -> Iterator[None]:
        """Copy the whole database as of now, `pages` pages a step; -1: all in one step.

        A read transaction is held meanwhile, so that other writers cannot make it start again.
        """
        with self.reading(), target._raw.backup("main", self._raw, "main") as backup:
            while not backup.step(pages):
                yield

    @contextmanager
    def reading(self) -> Generator[None, None, None]:
        """Show the database as of now to all queries of this connection inside the block.

        Its unfinished queries end with the block. One that an error's traceback keeps alive would
        hold its read lock past the ROLLBACK, and make checkpoints fail.
        """
        earlier = set(self._queries)
        self.run("BEGIN")
        try:
            self.run("SELECT count(*) FROM sqlite_schema")
            yield
        finally:
            for cursor in set(self._queries) - earlier:
                cursor.close(force=True)
            # After an I/O error SQLite may have rolled back already.
            if self.in_transaction:
                self.run("ROLLBACK")

    @property
    def in_transaction(self) -> bool:
        """Whether a transaction is open on this connection."""
        return bool(self._raw.in_transaction)

    def close(self) -> None:
        """Close the connection; harmless twice."""
        self._raw.close()


def is_real(vfs: str | None) -> bool:
    """Whether a VFS has real files: with locks and shared memory, so with several connections."""
    return vfs is None or vfs.startswith(ENCRYPTED_VFS)


def is_encrypting(vfs: str | None) -> bool:
    """Whether a VFS encrypts its files."""
    return vfs is not None and ENCRYPTED_VFS in vfs


def uri_of(path: str) -> str:
    """Return a path as a URI for SQLite, which accepts any bytes: text would have to be UTF-8.

    Only for connections on real files, which take URIs.
    """
    if path == MEMORY:
        return path
    # The empty authority is needed because a path may begin with two slashes.
    return ("file://" if path.startswith("/") else "file:") + quote(os.fsencode(path))


def load_checksums() -> None:
    """Register cksumvfs, once a process, without making it the default VFS."""
    with _loading:
        names = apsw.vfs_names()
        if CHECKED_VFS in names:
            return
        # The shim wraps the default VFS, which must then be SQLite's own and not a simulator's.
        default = names[0]
        if NATIVE_VFS in names:
            apsw.set_default_vfs(NATIVE_VFS)
        probe = apsw.Connection(":memory:")
        try:
            apsw.sqlite_extra.load(probe, "cksumvfs")
        finally:
            probe.close()
        apsw.set_default_vfs(default)


def writer(path: str, *, vfs: str | None, create: bool = False) -> Database:
    """Open the only writing connection: WAL, synchronous=NORMAL, no automatic checkpoint.

    After opening it never waits for a lock, since the file has no other writer.
    """
    flags = apsw.SQLITE_OPEN_READWRITE | (apsw.SQLITE_OPEN_CREATE if create else 0)
    if is_real(vfs):
        # SQLite creates a -wal and a -shm with the permissions of the database file.
        for each in (path, path + "-wal", path + "-shm"):
            make_private(each)
        create_in_place(path + "-shm", SHARED_BYTES)
    database = Database(path, flags, vfs)
    with _closed_on_error(database):
        if not is_real(vfs):
            # A simulated VFS has no shared memory; exclusive locking keeps the wal-index on the
            # heap, and must be set before the journal mode.
            database.pragma("locking_mode", "exclusive")
        if create:
            database.reserve(RESERVE_SIZE)
            database.pragma("page_size", PAGE_SIZE)
            database.pragma("auto_vacuum", 0)
        # Another program may lock the file while it recovers the WAL, or longer.
        database.wait_for_locks(LOCK_MS_MAX)
        if database.pragma("journal_mode", "wal") != "wal":
            raise StoreError(f"{path} cannot be put into WAL mode on this file system")
        database.wait_for_locks(0)
        database.pragma("synchronous", 1)
        database.pragma("wal_autocheckpoint", 0)
        database.pragma("cache_size", -CACHE_KIB)
    return database


def checkpointer(path: str, vfs: str | None = None) -> Database:
    """Open a second writing connection for checkpoints, on real files only."""
    database = Database(path, apsw.SQLITE_OPEN_READWRITE, vfs)
    with _closed_on_error(database):
        database.pragma("synchronous", 1)
        database.pragma("wal_autocheckpoint", 0)
    return database


def reader(path: str, vfs: str | None = None) -> Database:
    """Open a read-only connection, during writes in this process or another."""
    return Database(path, apsw.SQLITE_OPEN_READONLY, vfs)


def bulk_reader(path: str) -> Database:
    """Open a `reader` without SQLite's mutex, which is half the cost of reading a row.

    Nothing then notices two threads that use it, or one of its cursors, at the same time.
    """
    return Database(path, apsw.SQLITE_OPEN_READONLY | apsw.SQLITE_OPEN_NOMUTEX, None)


def plain(path: str, *, vfs: str | None) -> Database:
    """Open a database that has no other user, without any journal.

    For files under construction: after a crash the file is not in use.
    """
    return _unguarded(path, apsw.SQLITE_OPEN_READWRITE, vfs)


def fresh(path: str, *, vfs: str | None) -> Database:
    """Create a database like `plain` and write its page 1, so that all pages get checksums."""
    database = _unguarded(path, apsw.SQLITE_OPEN_READWRITE | apsw.SQLITE_OPEN_CREATE, vfs)
    with _closed_on_error(database):
        database.reserve(RESERVE_SIZE)
        database.pragma("page_size", PAGE_SIZE)
        database.pragma("auto_vacuum", 0)
        database.run("PRAGMA user_version = 1")
    return database


def still(path: str, *, vfs: str | None = None) -> Database:
    """Open a file that does not change: takes no locks, creates no files, ignores a WAL.

    Under a custom VFS it locks.
    """
    options = "?immutable=1" if is_real(vfs) else ""
    return Database(path, apsw.SQLITE_OPEN_READONLY, vfs, options=options)


def memory() -> Database:
    """Open an empty database in memory, for SQLite's functions."""
    flags = apsw.SQLITE_OPEN_READWRITE | apsw.SQLITE_OPEN_CREATE
    return Database(MEMORY, flags, None)


def _unguarded(path: str, flags: int, vfs: str | None) -> Database:
    database = Database(path, flags, vfs)
    with _closed_on_error(database):
        database.pragma("locking_mode", "exclusive")
        database.pragma("journal_mode", "off")
        database.pragma("synchronous", 0)
    return database


@contextmanager
def _closed_on_error(database: Database) -> Generator[None, None, None]:
    """Close a connection if its set-up fails; else the garbage collector closes it later."""
    with ExitStack() as stack:
        stack.callback(database.close)
        yield
        stack.pop_all()
