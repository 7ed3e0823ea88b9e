"""The store: the applied state in SQLite. After a power loss it may miss its newest batches.

Rows and applied index are written in one transaction, so a power loss removes whole batches from
the end and nothing in between; the journal replays them. Journal segments may be dropped only up
to an index that `durable_applied` or `checkpoint` returned.

No call waits for a lock: there is one writing connection; PASSIVE checkpoints and backups have
their own connections and never need the write lock; TRUNCATE runs on the writer itself.

    any thread, during write()  checkpoint() durable_applied() backup() vacuum_into() querying()
                                wal_bytes() unmoved_bytes() check_pages() check_wal() condemn()
                                pin()
    the owner's thread only     everything else, checkpoint(truncate=True) too
    under a simulated VFS       everything on the owner's thread, between writes

Once any access has found damage (`Store.damage`), writes and copies raise StoreDamaged, and no
index counts as durable any more. The owner replaces such a store: `net/integrity/repair`.

Invariants: INV-STORE-FORWARD (the applied index never goes back), INV-CHANGE-DENSE (change numbers
are consecutive).
"""

import os.path
import threading
from collections import deque
from collections.abc import Generator, Iterable, Iterator
from contextlib import ExitStack, closing, contextmanager, nullcontext, suppress
from time import perf_counter_ns
from typing import Any, Self

import apsw
import attrs

from core.model.incremental import IncrementalJob, Steps
from net.disk import Disk, DiskFull
from net.store import (
    change_rows,
    column_types,
    connection,
    content,
    files,
    meta,
    moved,
    pinning,
    schema,
    seal,
)
from net.store.batch import AuthRow, Batch, ChangeRow, Identity, Meta
from net.store.batch_rows import write_rows
from net.store.checkpoint_process import CheckpointProcess
from net.store.connection import Database
from net.store.content import StateFaults
from net.store.encrypted_disk import keyring_of, plain_of
from net.store.encrypted_file import plain_bytes
from net.store.errors import (
    StoreClosed,
    StoreCutShort,
    StoreDamaged,
    StoreError,
    StoreHeld,
    StoreMissing,
    disk_errors,
    unless_closed,
)
from net.store.pinning import Pin, PinState
from net.store.surface import Surface
from net.store.wal import Frames, Hold, is_long, shortened
from net.store.wal_checksums import first_bad_frame

_CHUNK = 512
_COPIED_PAGES = 64
"""Pages copied and synced at a time:

512 KiB. The kernel would write gigabytes of unsynced pages at once when they exceed its limit, and
then delay every writer, the journal too.

With 2 MiB a sync of the journal meanwhile took 1.3 ms instead of 0.7, and the put p99 rose to 20
ms; with this size it is 0.65 ms, and 12.
"""
_CREATION_BYTES_MAX = 1 << 20
_COMMITS_KEPT = 64
FRESH_WAL_NS = 5_000_000_000
"""A checkpoint so soon after the last one does not check the WAL, which would cost a busy member
several percent: the kernel serves such young frames from its cache, not from the device."""


@attrs.frozen
class Copy:
    """A finished next generation: its content is exactly the state at `index`."""

    path: str
    generation: int
    index: int
    term: int


class Store:
    """One generation's database file, open for writing. One owner; the module lists the threads."""

    def __init__(
        self, disk: Disk, database: Database, directory: str, *, generation: int, facts: Meta
    ) -> None:
        self.generation = generation
        self.path = database.path
        self._disk = disk
        self._directory = directory
        self._database = database
        self._vfs = database.vfs
        self._is_real = connection.is_real(self._vfs)
        self._is_encrypted = connection.is_encrypting(self._vfs)
        self._wal = self.path + (files.ENCRYPTED_WAL if self._is_encrypted else "-wal")
        self._meta = facts
        self._side: Database | None = None
        keyring = keyring_of(disk) if self._is_real and self._is_encrypted else None
        self.checkpoint_process = None if keyring is None else CheckpointProcess(self.path, keyring)
        self._checkpointing = threading.Lock()
        self._is_closed = False
        self._frames = Frames()
        self._hold: Hold | None = None
        self._surface: Surface | None = None
        self._pin: Pin | None = None
        self._held_back_bytes = 0
        """How much of the WAL the last checkpoint left there for the pin."""
        self._wal_limit_bytes = self._told_limit_bytes = -1
        """What a restart of the WAL leaves of its file, -1 for all; and what SQLite was told."""
        self._checkpointed_ns = perf_counter_ns()
        self.damage: str | None = None
        """The first damage that was found since the opening."""
        self._found_wal = False
        self._staged: Batch | None = None
        self._staged_rows = 0
        """How many rows of `_staged` the open transaction has; 0 if none is open."""
        database.on_commit(self._frames.committed)
        self.commits_us: deque[int] = deque(maxlen=_COMMITS_KEPT)
        """Durations of the last commits in microseconds; the reader removes them."""
        self.sealed_pages = 0
        """Pages without checksums that another program had moved from the WAL, repaired at the
        opening."""

    @classmethod
    def create(
        cls,
        disk: Disk,
        directory: str,
        *,
        identity: Identity,
        generation: int = 1,
        vfs: str | None = None,
    ) -> Self:
        """Create an empty store at index 0 and revision 1, and open it.

        The order is: WAL, checkpoint, close, sync of file and directory, and only then open.
        Otherwise a strict file system may roll the whole file back. Remains of an unfinished
        creation are deleted; a store that has applied anything is refused with StoreError.
        """
        path = files.state_path(directory, generation)
        if disk.exists(path) and (index := _found_index(disk, path, vfs)):
            raise StoreError(f"{path} exists and has applied index {index}: not overwriting it")
        files.sweep(disk, path)
        with disk_errors(path):
            database = connection.writer(path, vfs=vfs, create=True)
            try:
                database.run("BEGIN IMMEDIATE")
                schema.lay_out(database)
                meta.write(database, meta.fresh(identity), before=None)
                database.run("COMMIT")
                database.checkpoint(truncate=True)
            finally:
                database.close()
        files.make_durable(disk, path)
        return cls.open(disk, directory, generation=generation, vfs=vfs)

    @classmethod
    def open(
        cls,
        disk: Disk,
        directory: str,
        *,
        generation: int,
        vfs: str | None = None,
        alone: bool = True,
        state: StateFaults | None = None,
    ) -> Self:
        """Open a generation, migrate its schema, and delete all other generations.

        Raises StoreError if the file is missing, not a store, damaged, or of a newer schema; the
        other generations then stay. They also stay if `alone` is False: a received snapshot is
        opened before it is in use. Pages that another program's SQLite moved get their checksums
        first; if only the content can show that they are whole, `state` checks it (moved.py).
        """
        path = files.state_path(directory, generation)
        if not disk.exists(path):
            raise StoreMissing(f"{path} is missing: restore a backup with trine restore")
        sealed = moved.seal_again(disk, path, state) if vfs is None else 0
        with disk_errors(path):
            database = connection.writer(path, vfs=vfs)
            try:
                if vfs is None:
                    moved.keep_wal(path)
                schema.migrate(database)
                facts = meta.read(database)
                # The first read creates the -wal. Its name is made durable before the first write:
                # an older -wal that reappears after a power loss would be replayed over newer
                # pages.
                disk.sync_directory(directory)
                store = cls(disk, database, directory, generation=generation, facts=facts)
                store.sealed_pages = sealed
                store._move_found_wal()
                store._require_whole()
                store._require_sound()
                if vfs is None:
                    store._hold = Hold(path)
                    store._hold.renew()
                if alone:
                    files.sweep_others(disk, directory, generation)
            except BaseException:
                database.close()
                raise
        return store

    @classmethod
    def open_received(cls, disk: Disk, path: str, *, vfs: str | None = None) -> Self:
        """Open the file of a received snapshot to load it; it is no generation, nor durable yet.

        It syncs nothing of a file that is in WAL mode. Raises StoreError as `open` does.
        """
        with disk_errors(path), ExitStack() as failed:
            database = failed.enter_context(closing(connection.writer(path, vfs=vfs)))
            schema.migrate(database)
            store = cls(
                disk, database, os.path.dirname(path), generation=0, facts=meta.read(database)
            )
            store._require_whole()
            store._require_sound()
            failed.pop_all()
        return store

    @classmethod
    def is_created(
        cls, disk: Disk, directory: str, *, generation: int = 1, vfs: str | None = None
    ) -> bool:
        """Return whether there is a finished store, not just remains of an unfinished creation.

        Raises StoreError for a file that cannot be read and is too large to be such remains.
        """
        path = files.state_path(directory, generation)
        return disk.exists(path) and _found_index(disk, path, vfs) is not None

    @property
    def disk(self) -> Disk:
        """The disk of its files, with the keys if they are encrypted."""
        return self._disk

    @property
    def is_closed(self) -> bool:
        """Whether the store is closed, perhaps since another one replaced it."""
        return self._is_closed

    @property
    def meta(self) -> Meta:
        """The facts as of the last committed batch."""
        return self._meta

    @property
    def applied(self) -> tuple[int, int]:
        """Index and term of the last committed batch."""
        return self._meta.index, self._meta.term

    def rows(self, chunk: int = _CHUNK) -> Iterator[list[ChangeRow]]:
        """Yield all change rows in change-number order, for start-up.

        Disable garbage collection meanwhile: with a million tuples it costs more than reading.
        """
        return self._chunks("SELECT * FROM change ORDER BY number", chunk)

    @property
    def is_plain_file(self) -> bool:
        """Whether the store is a real file without encryption, which `net.store.scan` can read."""
        return self._vfs is None

    def leases(self) -> list[tuple[int, int, int]]:
        """Return (id, granted TTL in seconds, index of the grant) of each lease, by id."""
        return content.leases(self._all)

    def alarms(self) -> list[tuple[int, int]]:
        """Return the raised alarms as (member id, kind)."""
        return content.alarms(self._all)

    def members(self) -> list[tuple[int, bytes]]:
        """Return each member's id and stored bytes."""
        return content.members(self._all)

    def auth(self) -> list[AuthRow]:
        """Return the rows of users and roles."""
        return content.auth(self._all)

    def mistyped(self, tables: Iterable[str]) -> str:
        """Return a sentence about a value in these tables that has a wrong type; "" for none."""
        return next(column_types.mistyped(self._all, tables), "")

    def write(self, batch: Batch) -> None:
        """Commit one batch, with its applied index, together or not at all.

        It is durable once `durable_applied` or `checkpoint` returns its index. Raises StoreHeld if
        another process is writing to the file, and DiskFull; then nothing is written.
        """
        self._require_sound()
        began_ns = perf_counter_ns()
        before = self._meta
        after = meta.after(before, batch)
        database = self._database
        with self._using():
            if done := self._begin(batch):
                batch = attrs.evolve(batch, changes=batch.changes[done:])
            try:
                write_rows(database, batch)
                meta.write(database, after, before=before)
                database.run("COMMIT")
            finally:
                self._roll_back()
            self._frames.correct(database.moved_frames)
        self._staged = None
        self._meta = after
        self.commits_us.append((perf_counter_ns() - began_ns) // 1000)

    def stage(self, batch: Batch, count: int) -> bool:
        """Write the next `count` change rows of a batch, and leave the transaction open.

        Return False instead if `write` must follow now: no more than that are left, or another use
        of the store has rolled the staged rows back. Raises as `write`.
        """
        is_known = self._staged is batch
        done = self._staged_rows if is_known else 0
        if len(batch.changes) - done <= count or (is_known and not done):
            return False
        with self._using():
            self._begin(batch)
            try:
                change_rows.insert(self._database, batch.changes[done : done + count])
                self._database.flush_cache()
            except BaseException:
                self._roll_back()
                raise
        self._staged, self._staged_rows = batch, done + count
        return True

    def restart_wal(self) -> None:
        """If all of the WAL is moved, restart it by a commit without changes: that cuts its file.

        Raises as `write`.
        """
        if self._frames.unmoved or self._staged_rows:
            return
        database = self._database
        with self._using():
            self._begin_anew()
            try:
                database.pragma("user_version", schema.schema_version(database))
                database.run("COMMIT")
            finally:
                self._roll_back()
            self._frames.correct(database.moved_frames)

    def _begin(self, batch: Batch) -> int:
        """Open the transaction of a batch, unless it is open; return how many rows it has."""
        if self._staged is batch and self._staged_rows:
            return self._staged_rows
        self._begin_anew()
        return 0

    def _begin_anew(self) -> None:
        if (limit_bytes := self._wal_limit_bytes) != self._told_limit_bytes:
            self._database.pragma("journal_size_limit", limit_bytes)
            self._told_limit_bytes = limit_bytes
        try:
            self._committed().run("BEGIN IMMEDIATE")
        except apsw.BusyError as error:
            raise StoreHeld(f"another process is writing to {self.path}") from error

    def _committed(self) -> Database:
        """Return the writing connection, without staged rows."""
        if self._staged_rows:
            self._roll_back()
        return self._database

    def _roll_back(self) -> None:
        self._staged_rows = 0
        if self._database.in_transaction:
            self._database.run("ROLLBACK")

    def durable_applied(self) -> int:
        """Sync the WAL; return the applied index that a power loss cannot take back.

        0 while the WAL from before the last start is still needed: see `_move_found_wal`.
        """
        if self._found_wal or self.damage is not None:
            return 0
        # Read the index first: a later commit may miss the sync.
        index = self._meta.index
        wal = self._wal
        if self._disk.exists(wal):
            file = self._disk.open(wal)
            try:
                file.datasync()
            finally:
                file.close()
        return index

    def checkpoint(self, *, truncate: bool = False) -> int:
        """Move the WAL into the database file; return the durable applied index afterwards.

        PASSIVE, in any thread, during writes; returns 0 after `close`. With `truncate` it also
        empties the WAL, on the owner's thread, unless another program's reader prevents that.
        Raises DiskFull if the database file cannot grow: the WAL then keeps everything. While the
        store is pinned it only syncs the WAL, or ends the pin if that has grown too long.
        """
        if self._checkpointing.acquire(blocking=False):
            try:
                if self._is_closed:
                    # A received snapshot has replaced this store while the call waited for its
                    # thread.
                    return 0
                # Busy: a reader or a checkpoint of another process. The next attempt finds the
                # same frames.
                with suppress(StoreDamaged), self._using(), suppress(apsw.BusyError):
                    if not self._stays_pinned():
                        self._move_wal(truncate=truncate)
            finally:
                self._checkpointing.release()
        return self.durable_applied()

    def _move_wal(self, *, truncate: bool) -> bool:
        """Checkpoint; return whether the file has all that was committed when this began."""
        if perf_counter_ns() - self._checkpointed_ns >= FRESH_WAL_NS:
            self._check_wal()
        self._checkpointed_ns = perf_counter_ns()
        if self._is_real:
            self._wal_limit_bytes = shortened(self.wal_bytes())
        checkpointer = self._checkpointer(truncate=truncate)
        with nullcontext() if self._hold is None else self._hold.moving(self._frames, truncate):
            if truncate or (process := self.checkpoint_process) is None:
                frames, moved = checkpointer.checkpoint(truncate=truncate)
            else:
                frames, moved = process.checkpoint(checkpointer, self._frames.unmoved)
            self._frames.checkpointed(frames, moved)
        if frames == moved:
            self._found_wal = False
        return frames == moved

    def pin(self) -> Pin | None:
        """Keep the file at the current state, to be read as a snapshot: see `net.store.pinning`.

        Return None if it is pinned already, or another reader holds an older state. Raises
        DiskFull, StoreDamaged and StoreClosed.
        """
        with self._checkpointing, self._using():
            if self._is_closed:
                raise StoreClosed(self.path)
            if self._stays_pinned():
                return None
            self._check_wal()
            self._checkpointed_ns = perf_counter_ns()
            for _ in range(pinning.ATTEMPTS):
                with suppress(apsw.BusyError):
                    self._pin = self._try_to_pin()
                if self._pin is not None:
                    break
            return self._pin

    def _try_to_pin(self) -> Pin | None:
        with ExitStack() as failed:
            reader = None
            if self._is_real:
                reader = failed.enter_context(closing(connection.reader(self.path, self._vfs)))
                reader.run("BEGIN; SELECT count(*) FROM sqlite_schema")
            # No checkpoint passes a reader. If this one moves all, the file has the reader's state.
            if not self._move_wal(truncate=False):
                return None
            view = reader or self._committed()
            size_bytes = view.number("PRAGMA page_count") * connection.PAGE_SIZE
            pin = Pin(self.path, meta.read(view), size_bytes, reader, self._read_pinned)
            failed.pop_all()
        return pin

    def _read_pinned(self, pin: Pin, offset: int, size_bytes: int) -> bytes:
        with self._checkpointing, self._using():
            if pin.state is not PinState.HELD:
                raise StoreClosed(self.path)
            assert pin is self._pin, "INV-PIN-UNCHANGED"
            return self._opened_surface().read(offset, size_bytes)

    def _stays_pinned(self) -> bool:
        """End a pin whose WAL has no more room; return whether one is held. Needs the lock."""
        pin = self._pin
        if pin is None:
            return False
        wal_bytes = self._frames.unmoved * connection.PAGE_SIZE
        if not pin.has_room_for(wal_bytes, self._disk.free_bytes(self._directory)):
            pin.end(PinState.OUTGROWN)
        if pin.state is PinState.HELD:
            self._held_back_bytes = wal_bytes
            return True
        self._unpin()
        return False

    def _unpin(self) -> None:
        if self._pin is not None:
            self._pin.close()
        self._pin, self._held_back_bytes = None, 0

    def unmoved_bytes(self) -> int:
        """Return the size of the WAL to checkpoint: it decides when a PASSIVE one is due."""
        return self._frames.unmoved * connection.PAGE_SIZE - self._is_pinned * self._held_back_bytes

    def has_long_wal(self) -> bool:
        """Return whether a pin that has ended, or a reader, has left the WAL's file too long."""
        return self._is_real and not self._is_pinned and is_long(self.wal_bytes())

    @property
    def _is_pinned(self) -> bool:
        pin = self._pin
        return pin is not None and pin.state is PinState.HELD

    def wal_used_bytes(self) -> int:
        """Return the size of the commits in the WAL; it starts again once all are checkpointed."""
        return self._frames.written * connection.PAGE_SIZE

    def wal_bytes(self) -> int:
        """Return the size of the WAL file."""
        wal = self._wal
        return self._disk.size_bytes(wal) if self._disk.exists(wal) else 0

    def size_bytes(self) -> int:
        """Return the size of the database without its WAL; if it is damaged, that of its file."""
        with suppress(StoreDamaged), self._using():
            return self._database.number("PRAGMA page_count") * connection.PAGE_SIZE
        return self._disk.size_bytes(self.path) if self._disk.exists(self.path) else 0

    def in_use_bytes(self) -> int:
        """Return the size without free pages, which deleted rows leave."""
        free = 0
        with suppress(StoreDamaged), self._using():
            free = self._database.number("PRAGMA freelist_count") * connection.PAGE_SIZE
        return self.size_bytes() - free

    def check_pages(self, first: int) -> int | None:
        """Check some pages of the file, from the device; return the next position, or None.

        Begin at 0. A simulated VFS has no checksums. Raises StoreDamaged, StoreClosed and OSError.
        """
        with self._checkpointing, self._using():
            if self._is_closed:
                raise StoreClosed(self.path)
            if not self._is_real:
                return None
            return self._opened_surface().check(first)

    def _opened_surface(self) -> Surface:
        if self._surface is None:
            self._surface = Surface(
                self._disk, self.path, is_encrypted=self._is_encrypted, is_real=self._is_real
            )
        return self._surface

    def check_wal(self) -> None:
        """Check the frames that are not in the file yet, before a copy. Raises StoreDamaged."""
        with self._checkpointing, self._using():
            if not self._is_closed:
                self._check_wal()

    def _check_wal(self) -> None:
        frames = self._frames.unmoved_range
        # An encrypted WAL is authenticated as it is read; a deleted one cannot be read by name.
        if self._vfs is None and frames and self._disk.exists(self._wal):
            with closing(self._disk.open(self._wal, writable=False)) as wal:
                bad = first_bad_frame(wal, frames.start, frames.stop)
            if bad is not None:
                raise StoreDamaged(f"{self._wal} is damaged: frame {bad + 1} fails its checksum")

    def condemn(self, damage: str) -> None:
        """Note damage of this store, for good."""
        self.damage = self.damage or damage

    @contextmanager
    def _using(self) -> Generator[None, None, None]:
        """Refuse a damaged store, convert SQLite's errors, and note the damage that they show."""
        self._require_sound()
        try:
            with disk_errors(self.path):
                yield
        except StoreDamaged as error:
            self.condemn(str(error))
            raise
        except DiskFull:
            # The number of free bytes knows nothing of quotas.
            if (pin := self._pin) is not None:
                pin.end(PinState.OUTGROWN)
            raise

    def _require_sound(self) -> None:
        if self.damage is not None:
            raise StoreDamaged(self.damage)

    def backup(self, target: str) -> seal.Backup:
        """Write the current state to a new snapshot file, durably: the database, then its SHA-256.

        `target` must not exist, or be the remains of an earlier attempt. Raises StoreClosed.
        """
        IncrementalJob(self.copying(target)).whole()
        with self._room_for(target):
            return seal.finish(self._disk, target, vfs=self._vfs)

    @contextmanager
    def querying(self) -> Generator[Database]:
        """Yield a connection that reads the store beside writes. Raises StoreClosed."""
        with self._using(), unless_closed(self.path, lambda: self._is_closed):
            if not self._is_real:
                # Without its cache the only connection reads from the disk, as a new one would.
                self._committed().run("PRAGMA shrink_memory")
                yield self._database
                return
            source = connection.reader(self.path, self._vfs)
            try:
                yield source
            finally:
                source.close()

    def copying(self, target: str) -> Steps[seal.Copied]:
        """Write the current state to a new database file, in slices; its end is not durable.

        Other jobs may run between slices, and writes at any time: the copy has the state of the
        first slice. Errors as in `backup`. If it is closed before its end, it leaves a partial
        target.
        """
        self.check_wal()
        files.sweep(self._disk, target)
        with self._room_for(target):
            copy = connection.fresh(target, vfs=self._vfs)
            try:
                yield from self._copy_to(copy)
            finally:
                copy.close()
            return seal.copied(self._disk, target, vfs=self._vfs)

    def _copy_to(self, copy: Database) -> Steps[None]:
        if not self._is_real:
            # The only connection of such a VFS writes between slices as well.
            yield from self._committed().copying(copy, -1)
            return
        source = connection.reader(self.path, self._vfs)
        try:
            for _ in source.copying(copy, _COPIED_PAGES):
                files.sync(self._disk, copy.path)
                yield
        finally:
            source.close()

    def vacuum_into(self, generation: int) -> Copy:
        """Write a defragmented copy as another generation, durably; it is not in use yet.

        The caller switches to it by a journal frame and opens it. Later writes to this generation
        are not in the copy: hold them back, or replay them from the journal. It ends a pin.
        """
        assert generation != self.generation, "INV-STORE-NEVER-REPLACED"
        with self._checkpointing:
            self._unpin()  # Else the switch would have to checkpoint a long WAL between two turns.
        self.check_wal()
        path = files.state_path(self._directory, generation)
        files.sweep(self._disk, path)
        with self._room_for(path):
            seal.lay_out(path, vfs=self._vfs)
            source = (
                connection.checkpointer(self.path, self._vfs)
                if self._is_real
                else self._committed()
            )
            try:
                seal.copy_tables(source, path, lambda: files.sync(self._disk, path))
            finally:
                if source is not self._database:
                    source.close()
            facts = seal.settle(self._disk, path, vfs=self._vfs)
            return Copy(path, generation, facts.index, facts.term)

    @contextmanager
    def _room_for(self, path: str) -> Generator[None, None, None]:
        """Convert SQLite's errors of a copy to this folder's, and delete an incomplete copy.

        SQLite does not say which of the two files is damaged, so this store counts as such.
        """
        try:
            self._require_sound()
            with disk_errors(path), unless_closed(self.path, lambda: self._is_closed):
                yield
            self._require_sound()
        except StoreDamaged as error:
            self.condemn(str(error).replace(path, self.path))
            files.sweep(self._disk, path)
            raise StoreDamaged(self.damage) from error
        except (DiskFull, StoreClosed):
            files.sweep(self._disk, path)
            raise

    def close(self) -> None:
        """Close all connections; the last one moves the WAL into the file and deletes it.

        With a full disk the WAL stays, and still belongs to the file. It also stays while another
        program has the store open; its pages are checkpointed first, since that program would
        write them without checksums.
        """
        with self._checkpointing, suppress(DiskFull), disk_errors(self.path):
            if self.checkpoint_process is not None:
                self.checkpoint_process.close()
            self._unpin()
            self._committed()
            if self._hold is not None and not self._is_closed:
                self._hold.close()
                with suppress(StoreDamaged), self._using(), suppress(apsw.BusyError):
                    self._database.checkpoint(truncate=False)
            self._is_closed = True
            if self._side is not None:
                self._side.close()
                self._side = None
            # SQLite tries a last checkpoint, in which a VFS that encrypts meets known damage again.
            known = nullcontext() if self.damage is None else suppress(StoreDamaged)
            with known, disk_errors(self.path):
                self._database.close()
            if self._surface is not None:
                self._surface.close()
            if self._vfs is None:
                moved.forget_wal(self.path)

    def _move_found_wal(self) -> None:
        """Move the WAL from before the start into the database file, durably.

        After a failed sync, bytes can be readable and never become durable, whatever a later sync
        reports: only bytes that are written again are safe. That holds for the WAL too, which must
        complete a checkpoint that a power loss interrupts. A reader of another process or a full
        disk may prevent the checkpoint now; then a later one does it.
        """
        self._found_wal = self.wal_bytes() > 0
        if self._found_wal:
            with suppress(DiskFull):
                files.write_again(plain_of(self._disk), self._wal)
            with suppress(DiskFull):
                self.checkpoint(truncate=True)

    def _require_whole(self) -> None:
        """Refuse a truncated file.

        SQLite replaces a missing end of the last page by zeros without checking its checksum, and
        the state's hash does not cover superseded versions.
        """
        found, due = self._disk.size_bytes(self.path), self.size_bytes()
        if self._is_encrypted:
            found = plain_bytes(found)
        if found < due and not self._found_wal:
            raise StoreCutShort(
                f"{self.path} is cut short: {found} bytes of {due}; "
                "run trine check, then trine restore"
            )

    def _checkpointer(self, *, truncate: bool) -> Database:
        if truncate or not self._is_real:
            return self._committed()
        if self._side is None:
            self._side = connection.checkpointer(self.path, self._vfs)
        return self._side

    def _all(self, sql: str) -> list[Any]:
        return [row for chunk in self._chunks(sql, _CHUNK) for row in chunk]

    def _chunks(self, sql: str, size: int) -> Iterator[list[Any]]:
        with disk_errors(self.path):
            yield from self._committed().chunks(sql, size)


def retire(disk: Disk, directory: str, generation: int) -> None:
    """Delete a generation that is closed and not in use any more, with its companion files."""
    files.sweep(disk, files.state_path(directory, generation))


def _found_index(disk: Disk, path: str, vfs: str | None) -> int | None:
    """Return the applied index of the store at `path`; None for an unfinished creation."""
    try:
        with disk_errors(path):
            if vfs is None:
                moved.seal_again(disk, path)
            database = connection.writer(path, vfs=vfs)
            try:
                schema.schema_version(database)
                return meta.read(database).index
            finally:
                database.close()
    except (apsw.Error, StoreError) as error:
        # Creation writes a few dozen pages; a larger file was in use and is damaged.
        if disk.size_bytes(path) > _CREATION_BYTES_MAX:
            raise StoreError(f"{path} exists and cannot be read ({error})") from error
        return None
