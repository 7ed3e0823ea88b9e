"""The store's errors, and the conversion of SQLite's errors to those of a disk.

No other folder knows SQLite: a full disk is `DiskFull`, a failing one an `OSError`, as for any
other file.
"""

import errno
import os
from collections.abc import Callable, Generator
from contextlib import contextmanager

import apsw

from net.disk import DiskFull, is_full, lock_owner, no_permission

_SYNCS = frozenset({apsw.SQLITE_IOERR_FSYNC, apsw.SQLITE_IOERR_DIR_FSYNC})


class StoreError(Exception):
    """A store file is missing, damaged, of an unknown schema, or cannot be written there."""


class StoreDamaged(StoreError):
    """A file of the store returned other bytes than those that were written."""


class StoreCutShort(StoreDamaged):
    """The file of a store lacks its last pages."""


class StoreMissing(StoreError):
    """The file of the store's generation does not exist."""


class StoreHeld(Exception):
    """Another process holds the write lock of the file; nothing was written.

    Trine has one writer and never meets its own lock, so another program has started a write. The
    caller keeps the batch and writes it again at its next flush.
    """


class StoreClosed(Exception):
    """Another store replaced this one before the job started: use that one."""


@contextmanager
def unless_closed(path: str, is_closed: Callable[[], bool]) -> Generator[None, None, None]:
    """Raise StoreClosed for SQLite's errors about a store that is closed, and possibly deleted."""
    try:
        yield
    except (apsw.ConnectionClosedError, apsw.CantOpenError) as error:
        if not is_closed():
            raise
        raise StoreClosed(path) from error


class FileHeld(OSError):
    """Another program holds a lock that a store needs; the message names it and says what to do."""

    def __init__(self, path: str) -> None:
        owner = lock_owner(path) or "another program"
        advice = "end it, or wait until it is done, and try again"
        super().__init__(errno.EBUSY, f"locked by {owner}: {advice}", path)


@contextmanager
def disk_errors(path: str) -> Generator[None, None, None]:
    """Convert SQLite's errors about the disk to those of the `Disk` port.

    SQLite has few codes for many causes, so the cause is looked up where it matters: an operator
    can fix permissions, space and locks, and a full disk ends no member.
    """
    try:
        yield
    except apsw.FullError as error:
        raise DiskFull(path) from error
    except apsw.BusyError as error:
        raise FileHeld(path) from error
    except (apsw.IOError, apsw.CantOpenError, apsw.ReadOnlyError) as error:
        code = _extended(error)
        if code == apsw.SQLITE_IOERR_DATA:
            # The disk returned other bytes than those that were written.
            raise StoreDamaged(_damage(path, error)) from error
        _raise_missing_right(path, error)
        # After a failed sync the bytes on disk are unknown, whatever the cause.
        if code not in _SYNCS and is_full(os.path.dirname(path) or "."):
            raise DiskFull(path) from error
        raise OSError(errno.EIO, f"SQLite: {error}", path) from error
    except (apsw.CorruptError, apsw.NotADBError) as error:
        raise StoreDamaged(_damage(path, error)) from error


def is_unreadable(error: OSError) -> bool:
    """Whether the device failed, as opposed to a lack of descriptors, rights, space or a lock."""
    return error.errno == errno.EIO and not isinstance(error.__cause__, apsw.CantOpenError)


def _raise_missing_right(path: str, cause: Exception) -> None:
    """Raise PermissionError for the first file of a store that this process cannot write."""
    for each in (os.path.dirname(path) or ".", path, path + "-wal", path + "-ewal", path + "-shm"):
        if os.path.exists(each) and not os.access(each, os.R_OK | os.W_OK, effective_ids=True):
            raise no_permission(each) from cause


def _extended(error: apsw.Error) -> int:
    # The stubs lack this attribute; apsw documents it for every error of SQLite.
    result: int = getattr(error, "extendedresult", 0)
    return result


def _damage(path: str, error: apsw.Error) -> str:
    return f"{path} is damaged ({error}): see trine check"
