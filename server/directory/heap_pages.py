"""Lets a second core fetch the heap's pages while a large store is loaded.

A quarter of such a start is page faults, and more in a virtual machine. Meanwhile glibc extends the
heap in large steps, and a thread has the kernel map each step before the loader gets there. That
changes no byte of memory. With another C library, or before Linux 5.14, the loader does it itself.
"""

import ctypes
import mmap
import threading
from collections.abc import Generator
from contextlib import contextmanager
from typing import Final

STORE_BYTES_MIN: Final = 256 << 20
STEP_BYTES: Final = 64 << 20
_PIECE_BYTES: Final = 1 << 20
"""Bytes per `madvise` call. The loader cannot map memory during a call."""
_POLL_S: Final = 0.005

_MADV_POPULATE_WRITE: Final = 23
_M_TRIM_THRESHOLD, _M_TOP_PAD, _M_MMAP_THRESHOLD = -1, -2, -3
_USUAL_STEP_BYTES: Final = 128 << 10
_MMAP_BYTES_MIN: Final = 16 << 20
"""After any `mallopt`, glibc no longer adapts its thresholds. This is the value that it would reach
during a large load."""


@contextmanager
def fetched_ahead(store_bytes: int) -> Generator[None]:
    """Map new pages of the heap from a thread during the `with` block, if the store is large."""
    libc = ctypes.CDLL(None) if store_bytes >= STORE_BYTES_MIN else None
    if libc is None or not hasattr(libc, "gnu_get_libc_version"):
        yield
        return
    libc.sbrk.argtypes, libc.sbrk.restype = [ctypes.c_ssize_t], ctypes.c_size_t
    libc.madvise.argtypes = [ctypes.c_size_t, ctypes.c_size_t, ctypes.c_int]
    over = threading.Event()
    thread = threading.Thread(
        target=_populate_new_pages, args=(libc, libc.sbrk(0), over), name="trine-pages"
    )
    libc.mallopt(_M_MMAP_THRESHOLD, _MMAP_BYTES_MIN)
    libc.mallopt(_M_TRIM_THRESHOLD, 2 * _MMAP_BYTES_MIN)
    libc.mallopt(_M_TOP_PAD, STEP_BYTES)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()
        libc.mallopt(_M_TOP_PAD, _USUAL_STEP_BYTES)
        libc.malloc_trim(ctypes.c_size_t(0))


def _populate_new_pages(libc: ctypes.CDLL, address: int, over: threading.Event) -> None:
    address -= address % mmap.PAGESIZE
    while not over.wait(_POLL_S):
        end = libc.sbrk(0)
        while address + _PIECE_BYTES <= end:
            # A failure only leaves the page faults to the loader.
            libc.madvise(address, _PIECE_BYTES, _MADV_POPULATE_WRITE)
            address += _PIECE_BYTES
