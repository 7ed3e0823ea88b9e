"""The time and memory that one SQL query may take, and how a process holds itself to them.

SQLite has no memory limit for one connection, and cannot be interrupted inside a function. So the
limits are those of a whole process, which must do nothing else: `trine sql`, or the process that a
member starts for a query. Sorts and temporary tables stay in memory, never in files.
"""

import resource
import signal
import threading
from collections.abc import Generator
from contextlib import contextmanager, suppress
from typing import Final

from net.disk import RealDisk
from net.store import files
from net.store.errors import StoreError
from server.configuration.memory import memory_use, size_text

MEMBER_S_MAX: Final = 30
"""How long a member runs a query. Meanwhile its WAL grows, since it cannot restart."""
_BASE_BYTES: Final = 256 << 20
_LEAST_BYTES: Final = 32 << 20
_STORE_FACTOR: Final = 4
"""A row of `kine` has two values, and hex doubles them."""


def memory_for(directory: str) -> int:
    """Return the bytes for a query: enough to sort the store, and at most half of what is free.

    It opens no file of the store. Raises StoreError if there is none, and OSError.
    """
    disk, store_bytes = RealDisk(), 0
    generations = files.generations(disk, directory)
    if not generations:
        raise StoreError(f"{directory} holds no store")
    for generation in generations:
        # Any of them may be the store, beside one that is being written or deleted.
        path, size_bytes = files.state_path(directory, generation), 0
        for each in (path, files.wal_path(disk, path)):
            with suppress(FileNotFoundError):  # A stopped member has no WAL.
                size_bytes += disk.size_bytes(each)
        store_bytes = max(store_bytes, size_bytes)
    wanted, use = _BASE_BYTES + _STORE_FACTOR * store_bytes, memory_use()
    if not use.limit_bytes:
        return wanted
    return min(wanted, max(_LEAST_BYTES, (use.limit_bytes - use.used_bytes) // 2))


@contextmanager
def memory_limited(size_bytes: int, advice: str) -> Generator[None]:
    """Let this process grow by so many bytes in the block. Raises StoreError beyond that."""
    before = soft, hard = resource.getrlimit(resource.RLIMIT_AS)
    with open("/proc/self/statm", encoding="ascii") as file:
        limit = int(file.read().split()[0]) * resource.getpagesize() + size_bytes
    if soft == resource.RLIM_INFINITY or limit < soft:
        resource.setrlimit(resource.RLIMIT_AS, (limit, hard))
    try:
        try:
            yield
        finally:
            resource.setrlimit(resource.RLIMIT_AS, before)
    except MemoryError as error:
        raise StoreError(
            f"the query needs more than {size_text(size_bytes)} of memory: sort and group fewer "
            f"rows or columns, or {advice}"
        ) from error


@contextmanager
def time_limited(limit_s: float, advice: str) -> Generator[None]:
    """Raise StoreError wherever the main thread is after so many seconds, also in a write.

    Signals reach no other thread: there the block has no limit.
    """
    if threading.current_thread() is not threading.main_thread():
        yield
        return

    def expire(*_: object) -> None:
        raise StoreError(too_slow(limit_s, advice))

    before = signal.signal(signal.SIGALRM, expire)
    signal.setitimer(signal.ITIMER_REAL, limit_s)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, before)


def too_slow(limit_s: float, advice: str) -> str:
    """Return the error of a query that has passed its deadline."""
    return f"the query did not end within {limit_s:g} s: ask for less, or {advice}"
