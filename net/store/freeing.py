"""Frees the blocks of a deleted file in pieces.

Closing it frees them all at once. On a file system that is mounted with `discard`, the journal's
syncs then wait behind the discards: 250 ms each after a store of 1 GiB.
"""

import fcntl
import os
import signal
import time
from contextlib import closing, suppress
from typing import Final

from net.disk import File, RealDisk, RealFile

PIECE_BYTES: Final = 4 << 20
PAUSE_S: Final = 0.005
"""After each piece: the kernel discards its blocks after the sync has returned."""


def close_in_pieces(*files: File) -> None:
    """Close files; first empty each piece by piece, if it has no name and no other reader.

    Blocks for about 3 s a GiB.
    """
    for file in files:
        with closing(file):
            if isinstance(file, RealFile) and _is_last_use(file.fileno()):
                # It needs /proc, and room for copy-on-write. If it fails, closing frees the rest.
                with suppress(OSError):
                    _shorten(f"/proc/self/fd/{file.fileno()}")


def _shorten(path: str) -> None:
    with closing(RealDisk().open(path)) as file:
        for size_bytes in range(file.size_bytes() - PIECE_BYTES, 0, -PIECE_BYTES):
            file.truncate(size_bytes)
            file.datasync()
            time.sleep(PAUSE_S)


def _is_last_use(descriptor: int) -> bool:
    """Whether a file is deleted, and open nowhere else: only then does Linux grant a lease."""
    if os.fstat(descriptor).st_nlink:
        return False
    try:
        # An open through /proc would break the lease, by default with a fatal SIGIO.
        fcntl.fcntl(descriptor, fcntl.F_SETSIG, signal.SIGURG)
        fcntl.fcntl(descriptor, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        fcntl.fcntl(descriptor, fcntl.F_SETLEASE, fcntl.F_UNLCK)
    except OSError:
        return False  # It is open elsewhere, or the file system has no leases.
    return True
