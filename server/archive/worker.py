"""Runs the archive's work on its destination in threads, so that the member never waits for it.

A call that hangs is left behind with its thread, and may end later: `server.archive.storage` allows
that. Threads suffice, since compression, encryption and I/O release the interpreter's lock.
"""

import os
import shutil
from collections.abc import Callable
from contextlib import suppress
from typing import Final, Protocol, TypeVar

import trio

from server.archive.storage import Storage, open_storage
from server.configuration.backups import Location
from server.configuration.memory import size_text
from server.destinations.errors import BackupError
from server.destinations.progress import LISTENER

CALL_S_MAX: Final = 60.0
"""A call fails after so long without progress."""
THREADS_MAX: Final = 4
"""With so many calls hanging, the next one waits for one of them."""
REOPEN_S: Final = 300.0
"""So often the credentials are read again, and after each failure."""
HEADROOM_BYTES: Final = 512 << 20
T = TypeVar("T")


class Worker(Protocol):
    """Raises BackupError and OSError."""

    async def run(self, work: Callable[[Storage], T]) -> T:
        """Return the result of work on the destination."""
        ...

    async def add(self, work: Callable[[Storage], T]) -> T:
        """The same for work that needs more space there."""
        ...


class Threads:
    """The `Worker` of a real member."""

    def __init__(self, location: Location, store_path: Callable[[], str]) -> None:
        self._location = location
        self._store_path = store_path
        self._limiter = trio.CapacityLimiter(THREADS_MAX)
        self._storage: Storage | None = None
        self._reopen_s = 0.0

    async def run(self, work: Callable[[Storage], T]) -> T:
        if trio.current_time() >= self._reopen_s:
            self._storage, self._reopen_s = None, trio.current_time() + REOPEN_S
        patience, token = trio.move_on_after(CALL_S_MAX), trio.lowlevel.current_trio_token()

        def extend() -> None:
            patience.relative_deadline = CALL_S_MAX

        def progressed() -> None:
            with suppress(trio.RunFinishedError):  # A call that was left behind outlives the run.
                token.run_sync_soon(extend, idempotent=True)

        try:
            with patience:
                return await trio.to_thread.run_sync(
                    self._call, work, progressed, abandon_on_cancel=True, limiter=self._limiter
                )
            raise BackupError(f"{self._location.path} has not answered for {CALL_S_MAX:.0f} s")
        except (BackupError, OSError):
            self._storage = None
            raise

    async def add(self, work: Callable[[Storage], T]) -> T:
        store = self._store_path()

        def with_room(storage: Storage) -> T:
            if not self._location.is_bucket:
                require_room(self._location.path, store)
            return work(storage)

        return await self.run(with_room)

    def _call(self, work: Callable[[Storage], T], progressed: Callable[[], None]) -> T:
        LISTENER.set(progressed)  # trio gives each call a context of its own.
        try:
            storage = self._storage = self._storage or open_storage(self._location)
            return work(storage)
        except (BackupError, OSError):
            raise
        except Exception as fault:
            # S3's client raises anything at an odd answer. This thread changes no shared state.
            raise BackupError(f"{self._location.path}: unexpected error: {fault!r}") from fault


def require_room(directory: str, store: str) -> None:
    """Raise BackupError if the archive would take the space that the member or a backup needs."""
    directory = os.path.abspath(directory)
    while not os.path.exists(directory):
        directory = os.path.dirname(directory)
    try:
        stat = os.stat(store)
    except FileNotFoundError:  # A defragmentation has replaced it just now.
        return
    usage, is_beside = shutil.disk_usage(directory), os.stat(directory).st_dev == stat.st_dev
    # A backup needs three copies beside the store, and one in the destination, which may be
    # larger than the store. Without room for it nothing is ever pruned.
    needed = (4 if is_beside else 2) * stat.st_size + HEADROOM_BYTES
    if usage.total and usage.free < needed:  # Some network file systems tell no size.
        disk = "the disk of the member's data" if is_beside else "a disk"
        raise BackupError(
            f"{directory} is on {disk}, where {size_text(usage.free)} are free and the archive "
            f"leaves {size_text(needed)}: free some space, or lower --backup-retention and run "
            "trine backup prune"
        )
