"""Makes all threads of a member allocate from one heap.

glibc gives each thread an arena of its own, and memory that is freed there serves only that thread.
A received snapshot is loaded in the helper thread, and the event loop replaces its values: a member
would come to hold its data twice. A thread's arena also grows by one system call for each value.
Threads rarely wait for the shared one, since most allocations hold the interpreter's lock anyway.
"""

import ctypes
from typing import Final

_M_ARENA_MAX: Final = -8


def share_heap() -> None:
    """Call this before the first thread starts. With another C library it does nothing."""
    libc = ctypes.CDLL(None)
    if hasattr(libc, "gnu_get_libc_version"):
        libc.mallopt(_M_ARENA_MAX, 1)
