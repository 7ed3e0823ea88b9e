"""Has the kernel write a growing file to its device, a little at a time, beside its writer.

A writer that syncs as it goes is idle while the device works. One that syncs only at the end leaves
gigabytes to be written at once, and the journal's syncs wait behind them. This thread keeps the
device busy with a short queue instead. It makes nothing durable, and hides no error: the writer's
own sync does the first and reports the second, since it has another descriptor.
"""

import ctypes
import threading
from collections.abc import Callable
from typing import Final

from net.disk import Disk, RealFile
from net.store.encrypted_disk import plain_of

PIECE_BYTES: Final = 1 << 20
"""Two pieces are in the device's queue at a time."""
LAG_BYTES_MAX: Final = 512 << 20
"""The writer waits while so much is only in memory."""
_WAIT_BEFORE, _WRITE, _WAIT_AFTER = 1, 2, 4
"""Flags of sync_file_range(2)."""


class Writeback:
    """The thread of one file, from `begin` to `close`. One other thread at a time calls it."""

    def __init__(self, file: RealFile, sync_range: Callable[[int, int, int, int], int]) -> None:
        self._file = file
        self._sync_range = sync_range
        self._changed = threading.Condition()
        self._size_bytes = self._done_bytes = 0
        self._is_over = False
        self._thread = threading.Thread(target=self._run, name="trine-writeback", daemon=True)
        self._thread.start()

    @classmethod
    def begin(cls, disk: Disk, path: str) -> "Writeback | None":
        """Begin with a file; return None unless it is a real one, and this is Linux."""
        file = plain_of(disk).open(path, writable=False)
        if not isinstance(file, RealFile) or not hasattr(ctypes.CDLL(None), "sync_file_range"):
            file.close()
            return None
        sync_range = ctypes.CDLL(None).sync_file_range
        sync_range.argtypes = [ctypes.c_int, ctypes.c_int64, ctypes.c_int64, ctypes.c_uint]
        return cls(file, sync_range)

    def follow(self) -> bool:
        """Take note of what was appended, and wait while the device is too far behind.

        Return False if the thread has failed: the writer must then sync as it goes.
        """
        size_bytes = self._file.size_bytes()
        with self._changed:
            self._size_bytes = size_bytes
            self._changed.notify_all()
            self._changed.wait_for(lambda: self._is_within(LAG_BYTES_MAX))
            return not self._is_over

    def has_caught_up(self, timeout_s: float) -> bool:
        """Wait so long at most; return whether a sync of the file has little left to write."""
        with self._changed:
            return self._changed.wait_for(lambda: self._is_within(2 * PIECE_BYTES), timeout_s)

    def close(self) -> None:
        """End the thread. This drops the process's POSIX locks on the file."""
        with self._changed:
            self._is_over = True
            self._changed.notify_all()
        self._thread.join()
        self._file.close()

    def _is_within(self, lag_bytes: int) -> bool:
        return self._is_over or self._size_bytes - self._done_bytes < lag_bytes

    def _run(self) -> None:
        descriptor = self._file.fileno()
        while True:
            with self._changed:
                self._changed.wait_for(
                    lambda: self._is_over or not self._is_within(2 * PIECE_BYTES)
                )
                if self._is_over:
                    return
            at = self._done_bytes
            has_failed = self._sync_range(descriptor, at, 2 * PIECE_BYTES, _WRITE) or (
                self._sync_range(descriptor, at, PIECE_BYTES, _WAIT_BEFORE | _WRITE | _WAIT_AFTER)
            )
            with self._changed:
                self._done_bytes += PIECE_BYTES
                self._is_over |= bool(has_failed)
                self._changed.notify_all()
