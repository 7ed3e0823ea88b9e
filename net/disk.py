"""The Disk port: journal and store do all file I/O through it, so that a simulator can replace it.

It has what the shell needs of a file system and nothing more. A write is durable only after
`File.datasync` has returned, and a created, renamed or removed name only after
`Disk.sync_directory` of its directory has returned. Every failure is an `OSError` and ends the
member, except two that callers may handle: `DiskFull` and `DiskLocked`.

Only the owner may read or write the files. A process that touches data calls `keep_private` first,
which also covers files created by SQLite, sockets and Python's own functions.
"""

import errno
import fcntl
import os
import sys
from contextlib import suppress
from tempfile import TemporaryFile
from typing import Final, NoReturn, Protocol

Bytes = bytes | bytearray | memoryview

OTHERS: Final = 0o077
"""The permission bits of group and others."""

_GET_FLAGS, _SET_FLAGS = 0x8008_6601, 0x4008_6602
_NO_COPY_ON_WRITE = 0x0080_0000
"""linux/fs.h: FS_IOC_GETFLAGS, FS_IOC_SETFLAGS, FS_NOCOW_FL."""
_PROBE_BYTES = 256 << 10
_NO_SPACE = frozenset({errno.ENOSPC, errno.EDQUOT})


def keep_private() -> None:
    """Create all files of this process with mode 0600 and all directories with 0700 from now on.

    This replaces the umask that the process was started with, whether wider or narrower.
    """
    os.umask(OTHERS)


def make_private(path: str) -> None:
    """Remove the permissions of group and others from a file, if it exists.

    The file is not opened, because closing it would release POSIX locks on it. A file of another
    owner keeps its permissions: only that owner may change them.
    """
    with suppress(FileNotFoundError, PermissionError):
        mode = os.stat(path).st_mode & 0o7777
        if mode & OTHERS:
            os.chmod(path, mode & ~OTHERS)


def create_in_place(path: str, size_bytes: int) -> None:
    """Create a file of zeros whose blocks are overwritten in place, unless the file exists.

    It is for memory-mapped files. On btrfs every write allocates new blocks (copy on write), and a
    write through a mapping that finds none ends the process with SIGBUS. So copy on write is
    turned off and the blocks are allocated here, where `DiskFull` can be raised. Other file
    systems do not know the attribute.
    """
    try:
        descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
    except FileExistsError:
        return
    except OSError as error:
        _raise_known(error, path)
    try:
        with suppress(OSError):
            flags = int.from_bytes(fcntl.ioctl(descriptor, _GET_FLAGS, bytes(8)), sys.byteorder)
            in_place = (flags | _NO_COPY_ON_WRITE).to_bytes(8, sys.byteorder)
            fcntl.ioctl(descriptor, _SET_FLAGS, in_place)
        if os.pwrite(descriptor, bytes(size_bytes), 0) < size_bytes:
            raise DiskFull(path)
        os.fsync(descriptor)
    except OSError as error:
        os.unlink(path)
        _raise_known(error, path)
    finally:
        os.close(descriptor)


def is_full(directory: str) -> bool:
    """Whether files in a directory cannot grow because the disk or a quota is full.

    The free space that a file system reports ignores quotas, so this writes 256 KiB of random,
    incompressible bytes to a temporary file. False if no file can be created for another reason.
    """
    try:
        with TemporaryFile(dir=directory, buffering=0) as file:
            written = file.write(os.urandom(_PROBE_BYTES))
            os.fdatasync(file.fileno())
            return written < _PROBE_BYTES
    except OSError as error:
        return error.errno in _NO_SPACE


def no_permission(path: str) -> OSError:
    """Return an error: why this process may not write to an existing file, and what to do."""
    if os.statvfs(path).f_flag & os.ST_RDONLY:
        return OSError(errno.EROFS, "the file system is mounted read-only", path)
    owner, own = os.stat(path).st_uid, os.geteuid()
    text = f"permission denied: its owner is user {owner}, this process runs as user {own}"
    advice = "run it as the owner, or change the owner with chown -R"
    return PermissionError(errno.EACCES, f"{text}; {advice}", path)


def lock_owner(path: str) -> str | None:
    """Name the process that holds a lock on a file; None if the kernel does not tell."""
    try:
        inode = os.stat(path).st_ino
        with open("/proc/locks", encoding="ascii") as locks:
            held = [line.split() for line in locks if f":{inode} " in line and "->" not in line]
        own = os.getpid()
        pid = next(int(fields[4]) for fields in held if int(fields[4]) not in (own, -1, 0))
        with open(f"/proc/{pid}/comm", encoding="utf-8", errors="replace") as comm:
            return f"process {pid} ({comm.read().strip()})"
    except (OSError, StopIteration, ValueError, IndexError):
        return None


class DiskFull(OSError):
    """No space is left. The failed call may have written some of its bytes: count none of them."""

    def __init__(self, path: str) -> None:
        super().__init__(errno.ENOSPC, "no space left on the disk", path)


class DiskLocked(OSError):
    """Another process holds the lock file; the message has its process id where known."""

    def __init__(self, path: str, owner: str) -> None:
        super().__init__(errno.EWOULDBLOCK, f"locked by {owner}: is it running already?", path)


class File(Protocol):
    """An open file, read and written by position; it has no cursor.

    One thread may sync it while another writes it.
    """

    @property
    def path(self) -> str: ...

    def read(self, offset: int, size_bytes: int) -> bytes:
        """Return up to `size_bytes` from `offset`; fewer only where the file ends."""
        ...

    def write(self, offset: int, data: Bytes) -> None:
        """Write all of `data`, growing the file with zeros if `offset` is past its end."""
        ...

    def size_bytes(self) -> int: ...

    def truncate(self, size_bytes: int) -> None: ...

    def datasync(self) -> None:
        """Return when all earlier writes, and the file size needed to read them, are durable.

        After an error the state of all bytes written since the last success is unknown, and a
        later success proves nothing about them: never retry.
        """
        ...

    def close(self) -> None: ...


class Lock(Protocol):
    """A held lock file."""

    def release(self) -> None: ...


class Disk(Protocol):
    """A file system. Paths are plain strings with `/`."""

    def open(self, path: str, *, writable: bool = True) -> File:
        """Open an existing file; FileNotFoundError if there is none."""
        ...

    def create(self, path: str) -> File:
        """Create an empty file, open for writing; FileExistsError if the name is taken."""
        ...

    def make_directory(self, path: str) -> None:
        """Create a directory and its missing parents, and make their names durable."""
        ...

    def rename(self, old: str, new: str) -> None:
        """Rename a file or a directory; an existing file with the new name is replaced."""
        ...

    def unlink(self, path: str) -> None: ...

    def remove_directory(self, path: str) -> None:
        """Delete an empty directory."""
        ...

    def list_directory(self, path: str) -> list[str]:
        """Return the names in a directory, sorted."""
        ...

    def exists(self, path: str) -> bool: ...

    def size_bytes(self, path: str) -> int: ...

    def sync_directory(self, path: str) -> None:
        """Return when all names created, renamed and removed in this directory are durable."""
        ...

    def free_bytes(self, path: str) -> int:
        """Return how many bytes are free on the file system that holds `path`."""
        ...

    def lock(self, path: str) -> Lock:
        """Take the lock file, or raise `DiskLocked`.

        The kernel releases it when the process ends.
        """
        ...


class RealFile:
    """`File` over a descriptor."""

    __slots__ = ("_descriptor", "path")

    def __init__(self, path: str, descriptor: int) -> None:
        self.path = path
        self._descriptor = descriptor

    def fileno(self) -> int:
        """Return the descriptor, which stays this object's."""
        return self._descriptor

    def read(self, offset: int, size_bytes: int) -> bytes:
        data = os.pread(self._descriptor, size_bytes, offset)
        if len(data) == size_bytes or not data:
            return data
        parts = [data]
        while data:  # One call reads at most 2 GiB, and a network file system may give less.
            size_bytes -= len(data)
            offset += len(data)
            data = os.pread(self._descriptor, size_bytes, offset)
            parts.append(data)
        return b"".join(parts)

    def write(self, offset: int, data: Bytes) -> None:
        try:
            written = os.pwrite(self._descriptor, data, offset)
            while written < len(data):
                more = os.pwrite(self._descriptor, memoryview(data)[written:], offset + written)
                if more == 0:
                    raise OSError(errno.EIO, "a write made no progress", self.path)
                written += more
        except OSError as error:
            _raise_known(error, self.path)

    def size_bytes(self) -> int:
        return os.fstat(self._descriptor).st_size

    def truncate(self, size_bytes: int) -> None:
        try:
            os.ftruncate(self._descriptor, size_bytes)
        except OSError as error:
            _raise_known(error, self.path)

    def datasync(self) -> None:
        os.fdatasync(self._descriptor)

    def close(self) -> None:
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1


def drop_cached(file: File, size_bytes: int = 0) -> None:
    """Have the next read of a real file's first bytes, or of all, come from the device.

    The kernel keeps what it has not written yet, and a file system in memory keeps everything.
    """
    if isinstance(file, RealFile):
        os.posix_fadvise(file.fileno(), 0, size_bytes, os.POSIX_FADV_DONTNEED)


def is_folder(disk: Disk, path: str) -> bool:
    """Whether a path is a directory."""
    if not disk.exists(path):
        return False
    try:
        disk.list_directory(path)
    except (FileNotFoundError, NotADirectoryError):
        return False
    return True


class RealLock:
    """`Lock` by flock on a descriptor."""

    __slots__ = ("_descriptor",)

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor

    def release(self) -> None:
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1


def hold(path: str, *, alone: bool) -> RealLock:
    """Lock a file of another program as that program does, without changing it.

    `alone`: exclude readers too. Raises DiskLocked while the program runs.
    """
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        fcntl.flock(descriptor, (fcntl.LOCK_EX if alone else fcntl.LOCK_SH) | fcntl.LOCK_NB)
    except BlockingIOError:
        os.close(descriptor)
        raise DiskLocked(path, lock_owner(path) or "another process") from None
    return RealLock(descriptor)


def hold_on(disk: Disk, path: str, *, alone: bool) -> Lock:
    """Do as `hold` on any disk without keys."""
    return hold(path, alone=alone) if isinstance(disk, RealDisk) else disk.lock(path)


class RealDisk:
    """`Disk` over the operating system."""

    def open(self, path: str, *, writable: bool = True) -> RealFile:
        mode = os.O_RDWR if writable else os.O_RDONLY
        return RealFile(path, os.open(path, mode | os.O_CLOEXEC))

    def create(self, path: str) -> RealFile:
        try:
            descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
        except OSError as error:
            _raise_known(error, path)
        return RealFile(path, descriptor)

    def make_directory(self, path: str) -> None:
        if os.path.isdir(path):
            return
        path = path.rstrip("/")
        parent = os.path.dirname(path) or "."
        self.make_directory(parent)
        try:
            os.mkdir(path, 0o700)
        except OSError as error:
            _raise_known(error, path)
        self.sync_directory(parent)

    def rename(self, old: str, new: str) -> None:
        try:
            os.rename(old, new)
        except OSError as error:
            _raise_known(error, new)

    def unlink(self, path: str) -> None:
        os.unlink(path)

    def remove_directory(self, path: str) -> None:
        os.rmdir(path)

    def list_directory(self, path: str) -> list[str]:
        return sorted(os.listdir(path))

    def exists(self, path: str) -> bool:
        return os.path.exists(path)

    def size_bytes(self, path: str) -> int:
        return os.stat(path).st_size

    def sync_directory(self, path: str) -> None:
        descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)

    def free_bytes(self, path: str) -> int:
        status = os.statvfs(path)
        return status.f_bavail * status.f_frsize

    def lock(self, path: str) -> RealLock:
        descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            owner = os.pread(descriptor, 32, 0).decode("ascii", "replace").strip()
            os.close(descriptor)
            raise DiskLocked(path, f"process {owner}" if owner else "another process") from None
        except OSError:
            os.close(descriptor)
            raise
        try:
            os.pwrite(descriptor, b"%-31d\n" % os.getpid(), 0)
        except OSError as error:
            # The number only serves the error message, and a member must start on a full disk too.
            if error.errno not in _NO_SPACE:
                os.close(descriptor)
                raise
        return RealLock(descriptor)


def _raise_known(error: OSError, path: str) -> NoReturn:
    """Raise `DiskFull` if space or quota is exhausted, otherwise the error itself."""
    if error.errno in _NO_SPACE:
        raise DiskFull(path) from error
    raise error
