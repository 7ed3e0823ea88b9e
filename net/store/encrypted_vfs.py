"""The SQLite VFS that encrypts a store and its WAL, on top of the system's VFS or the simulator's.

    state-N.db        an `EncryptedFile`; locks and the -shm (page numbers, no content) pass through
    state-N.db-ewal   SQLite's WAL: its header, and header and page of each frame, are one record
                      each, under the key of the database
    anything else     in memory: a rollback journal exists only while a new file enters WAL mode

The WAL has a name of its own because another program's SQLite would find no frame in it, and delete
it. A torn frame reads as zeros when a WAL is recovered, so that SQLite ends the WAL there, as after
a wrong checksum. Any other record that fails authentication is damage (SQLITE_IOERR_DATA).

apsw keeps the interpreter's lock while the VFS below works, which would stop the member's loop for
each sync of a checkpoint. So real files are synced through a descriptor of their own.
"""

import os
import threading
from contextlib import suppress
from typing import Any, Final

import apsw

from net.disk import Bytes
from net.encryption.cipher import OVERHEAD_BYTES, Cipher
from net.encryption.keys import Keyring
from net.store.connection import ENCRYPTED_VFS, NATIVE_VFS, PAGE_SIZE
from net.store.encrypted_file import BlockDamaged, EncryptedFile, needed_key
from net.store.files import ENCRYPTED_WAL

_DATABASE_HEADER_BYTES: Final = 100
_WAL_HEADER_BYTES: Final = 32
_FRAME_HEADER_BYTES: Final = 24
_COMMIT_FIELD, _NO_COMMIT = slice(4, 8), bytes(4)
"""In a frame's header: the pages of the database after a commit; 0 in other frames."""
_FRAME_BYTES: Final = _FRAME_HEADER_BYTES + PAGE_SIZE
_FIRST_FRAME_AT: Final = _WAL_HEADER_BYTES + OVERHEAD_BYTES
_STORED_FRAME_BYTES: Final = _FRAME_BYTES + 2 * OVERHEAD_BYTES
_LOCK_PAGE_AT: Final = 1 << 30
"""SQLite never writes the page at this offset."""
# Any: apsw's stubs name collections.abc.Buffer, which Python 3.11 does not have.
_BELOW: Final[Any] = apsw.VFSFile


class EncryptedVfs(apsw.VFS):
    """A VFS called `name`. Keep a reference while connections are opened with it."""

    def __init__(self, keyring: Keyring, below: str | None) -> None:
        """`below` names the VFS that holds the files; None for real ones."""
        self.name = f"{below or ''}{ENCRYPTED_VFS}{id(self):x}"
        self.keyring = keyring
        self.below = below or NATIVE_VFS
        self.databases: list[_Database] = []
        """The open database files."""
        self._unused: dict[str, list[int]] = {}
        """By path: descriptors of closed databases whose file is still open."""
        self._changing = threading.RLock()
        super().__init__(self.name, base=self.below)

    def key_id_of(self, path: str) -> str | None:
        """Return the id of the key that an open database needs, without touching its file."""
        return self._database(self.xFullPathname(path)).key_id

    def xOpen(self, name: str | apsw.URIFilename | None, flags: list[int]) -> Any:
        path = name.filename() if isinstance(name, apsw.URIFilename) else name
        if name and path and flags[0] & apsw.SQLITE_OPEN_MAIN_DB:
            return _Database(self, name, path, flags)
        if path and flags[0] & apsw.SQLITE_OPEN_WAL:
            key = self._database(path.removesuffix("-wal")).file_key()
            return _Wal(self, _stored_name(path), flags, Cipher(key, self.keyring.random))
        flags[1] = flags[0]
        return _InMemory()

    def xAccess(self, pathname: str, flags: int) -> bool:
        return not pathname.endswith("-journal") and super().xAccess(_stored_name(pathname), flags)

    def xDelete(self, filename: str, syncdir: bool) -> None:
        if not filename.endswith("-journal"):
            super().xDelete(_stored_name(filename), syncdir)

    def descriptor_of(self, path: str) -> int:
        """Return a descriptor for the syncs of a file, an unused one if there is any."""
        with self._changing:
            unused = self._unused.get(path, [])
            for each in unused:
                if os.path.samestat(os.fstat(each), os.stat(path)):
                    unused.remove(each)
                    return each
        return os.open(path, os.O_RDONLY)

    def opened(self, database: "_Database") -> None:
        """Note a database file, before it takes a lock."""
        with self._changing:
            self.databases.append(database)

    def closed(self, database: "_Database", descriptor: int | None) -> None:
        """Forget a database file, and close its descriptor with the last one of that path.

        Closing any descriptor drops all of a process's POSIX locks on a file.
        """
        path = database.path
        with self._changing:
            with suppress(ValueError):  # apsw may close a file twice.
                self.databases.remove(database)
            if descriptor is not None:
                self._unused.setdefault(path, []).append(descriptor)
            if all(each.path != path for each in self.databases):
                for each in self._unused.pop(path, ()):
                    os.close(each)

    def _database(self, path: str) -> "_Database":
        """Return the newest that has read its header, if any: other threads open and close some."""
        found = [each for each in self.databases[::-1] if each.path == path]
        return next((each for each in found if each.key_id is not None), found[0])


class _Shim(apsw.VFSFile):
    """A file whose offsets differ from those of the file below."""

    def __init__(
        self, vfs: EncryptedVfs, name: str | apsw.URIFilename, path: str, flags: list[int]
    ) -> None:
        super().__init__(vfs.below, name, flags)
        self.path = path
        self._descriptor: int | None = None
        self._was_synced = False
        if vfs.below == NATIVE_VFS and not flags[1] & apsw.SQLITE_OPEN_READONLY:
            # Now: later the path may name another file.
            with suppress(OSError):  # Too many open files: SQLite's own descriptor serves.
                self._descriptor = vfs.descriptor_of(path)

    def xSync(self, flags: int) -> None:
        if self._descriptor is None or not self._was_synced:
            super().xSync(flags)  # Its first one also syncs the directory of a new file.
            self._was_synced = True
            return
        try:
            os.fdatasync(self._descriptor)
        except OSError as error:
            text = f"cannot sync {self.path}: {error.strerror}"
            raise _io_error(text, apsw.SQLITE_IOERR_FSYNC) from error

    def _take_descriptor(self) -> int | None:
        descriptor, self._descriptor = self._descriptor, None
        return descriptor

    def xFileControl(self, op: int, ptr: int) -> bool:
        """Pass on no hints: sizes and mappings would be those of the plain text."""
        return False

    def xDeviceCharacteristics(self) -> int:
        return apsw.SQLITE_IOCAP_POWERSAFE_OVERWRITE


class _Stored:
    """`File` over the bytes below a shim."""

    __slots__ = ("_file", "path")

    def __init__(self, file: _Shim, path: str) -> None:
        self._file = file
        self.path = path

    def read(self, offset: int, size_bytes: int) -> bytes:
        data: bytes = _BELOW.xRead(self._file, size_bytes, offset) if size_bytes else b""
        return data

    def write(self, offset: int, data: Bytes) -> None:
        _BELOW.xWrite(self._file, data, offset)

    def size_bytes(self) -> int:
        return int(_BELOW.xFileSize(self._file))

    def truncate(self, size_bytes: int) -> None:
        _BELOW.xTruncate(self._file, size_bytes)

    def datasync(self) -> None:
        self._file.xSync(apsw.SQLITE_SYNC_NORMAL)

    def close(self) -> None:
        _BELOW.xClose(self._file)


class _Database(_Shim):
    """A database file. An empty one gets its header with the first page."""

    def __init__(
        self, vfs: EncryptedVfs, name: str | apsw.URIFilename, path: str, flags: list[int]
    ) -> None:
        super().__init__(vfs, name, path, flags)
        self.key_id: str | None = None
        self._vfs = vfs
        self._is_read_only = bool(flags[1] & apsw.SQLITE_OPEN_READONLY)
        self._content: EncryptedFile | None = None
        self._key = b""
        vfs.opened(self)

    def content(self) -> EncryptedFile:
        """Return the plain view of the file. Raises KeyMissing, and SQLite's error for damage."""
        if self._content is None:
            stored = _Stored(self, self.path)
            begin = EncryptedFile.open if stored.size_bytes() else EncryptedFile.create
            try:
                self._content = begin(stored, self._vfs.keyring)
            except BlockDamaged as error:
                raise _damage("its header fails authentication") from error
            self._key = self._content.key
            self.key_id = needed_key(stored)
        return self._content

    def file_key(self) -> bytes:
        """Return the key of the file. Once it is known, also in another thread, or when closed."""
        return self._key or self.content().key

    def xRead(self, amount: int, offset: int) -> bytes:
        if self._content is None and not self.xFileSize():
            return b""
        try:
            return self.content().read(offset, amount)
        except BlockDamaged as error:
            if amount <= _DATABASE_HEADER_BYTES:
                # SQLite looks at these bytes before it opens the WAL, which repairs a torn page 1.
                return bytes(amount)
            raise _damage(f"page {offset // PAGE_SIZE + 1} fails authentication") from error

    def xWrite(self, data: Any, offset: int) -> None:
        if offset == _LOCK_PAGE_AT + PAGE_SIZE:
            # With its neighbour, so that the WAL repairs both after a power loss.
            self.content().write(_LOCK_PAGE_AT, bytes(PAGE_SIZE))
        self.content().write(offset, data)

    def xFileSize(self) -> int:
        return self.content().size_bytes() if super().xFileSize() else 0

    def xTruncate(self, newsize: int) -> None:
        self.content().truncate(newsize)

    def xLock(self, level: int) -> None:
        if self._is_read_only and level > apsw.SQLITE_LOCK_SHARED:
            # A closing reader tries this. SQLite ignores the system's error, but apsw raises it.
            raise apsw.BusyError
        super().xLock(level)

    def xClose(self) -> None:
        # The content refers to this file, and a member does not collect old cycles.
        self._content = None
        try:
            super().xClose()
        finally:
            self._vfs.closed(self, self._take_descriptor())


class _Wal(_Shim):
    """A WAL. SQLite writes one record at a time, and reads a whole frame only to check it.

    The header of a frame waits for its page, which SQLite writes next, so that both take one random
    draw and one write. That of a commit never waits: SQLite may write it again, alone and last.
    """

    def __init__(self, vfs: EncryptedVfs, path: str, flags: list[int], cipher: Cipher) -> None:
        super().__init__(vfs, path, path, flags)
        self._cipher = cipher
        self._header: tuple[int, bytes] | None = None
        """Where the waiting header is stored, and its plain bytes."""

    def xRead(self, amount: int, offset: int) -> bytes:
        if self._header is not None:
            self._write_header()
        if amount == _FRAME_BYTES:
            header, page = self._read(offset), self._read(offset + _FRAME_HEADER_BYTES)
            return header + page if header and page else bytes(amount)
        data = self._read(offset)
        if data is not None:
            return data[:amount]
        if offset < _WAL_HEADER_BYTES:
            return bytes(amount)
        raise _damage("a frame of its WAL fails authentication")

    def xWrite(self, data: Any, offset: int) -> None:
        at, size_bytes, skipped = _record_at(offset)
        assert (size_bytes, skipped) == (len(data), 0), "SQLite writes whole headers and pages"
        placed = [(data, b"wal %d" % at)]
        if (header := self._header) is not None:
            if at == header[0] + _FRAME_HEADER_BYTES + OVERHEAD_BYTES:
                self._header, at = None, header[0]
                placed.insert(0, (header[1], b"wal %d" % at))
            else:
                self._write_header()
        if size_bytes == _FRAME_HEADER_BYTES and data[_COMMIT_FIELD] == _NO_COMMIT:
            self._header = at, bytes(data)
        else:
            _BELOW.xWrite(self, self._cipher.encrypt_all(placed), at)

    def xFileSize(self) -> int:
        frames = (super().xFileSize() - _FIRST_FRAME_AT) // _STORED_FRAME_BYTES
        return 0 if frames < 0 else _WAL_HEADER_BYTES + frames * _FRAME_BYTES

    def xTruncate(self, newsize: int) -> None:
        super().xTruncate(_record_at(newsize)[0])

    def xClose(self) -> None:
        if (descriptor := self._take_descriptor()) is not None:
            os.close(descriptor)
        super().xClose()

    def _write_header(self) -> None:
        """Write the waiting header alone: SQLite has written only its checksum anew."""
        if (header := self._header) is not None:
            self._header, (at, plain) = None, header
            _BELOW.xWrite(self, self._cipher.encrypt(plain, b"wal %d" % at), at)

    def _read(self, offset: int) -> bytes | None:
        """Return the plain bytes from `offset` to the end of their record, if it is whole."""
        at, size_bytes, skipped = _record_at(offset)
        record = _BELOW.xRead(self, size_bytes + OVERHEAD_BYTES, at)
        data = self._cipher.decrypt(record, b"wal %d" % at)
        return None if data is None else data[skipped:]


class _InMemory:
    """A file that never reaches a disk."""

    def __init__(self) -> None:
        self._data = bytearray()

    def xRead(self, amount: int, offset: int) -> bytes:
        return bytes(self._data[offset : offset + amount])

    def xWrite(self, data: bytes, offset: int) -> None:
        self._data += bytes(max(0, offset - len(self._data)))
        self._data[offset : offset + len(data)] = data

    def xFileSize(self) -> int:
        return len(self._data)

    def xTruncate(self, newsize: int) -> None:
        del self._data[newsize:]

    def xSync(self, flags: int) -> None:
        """There is nothing to make durable."""

    def xFileControl(self, op: int, ptr: int) -> bool:
        return False

    def xClose(self) -> None:
        self._data.clear()


def _record_at(offset: int) -> tuple[int, int, int]:
    """Return for an offset of SQLite's WAL: where its record is stored, the record's plain size,
    and the offset within it."""
    if offset < _WAL_HEADER_BYTES:
        return 0, _WAL_HEADER_BYTES, offset
    frame, within = divmod(offset - _WAL_HEADER_BYTES, _FRAME_BYTES)
    at = _FIRST_FRAME_AT + frame * _STORED_FRAME_BYTES
    if within < _FRAME_HEADER_BYTES:
        return at, _FRAME_HEADER_BYTES, within
    return at + _FRAME_HEADER_BYTES + OVERHEAD_BYTES, PAGE_SIZE, within - _FRAME_HEADER_BYTES


def _stored_name(path: str) -> str:
    return path.removesuffix("-wal") + ENCRYPTED_WAL if path.endswith("-wal") else path


def _damage(text: str) -> apsw.Error:
    return _io_error(text, apsw.SQLITE_IOERR_DATA)


def _io_error(text: str, code: int) -> apsw.Error:
    error = apsw.IOError(text)
    # The stubs lack this attribute; apsw documents and reads it.
    vars(error)["extendedresult"] = code
    return error
