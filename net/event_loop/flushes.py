"""Decides when the buffered rows are written to the store, and when they must wait.

They wait while the store would get ahead of the journal, while it is copied to its next
generation, and while a checkpoint empties its WAL. They stay in the journal and the buffer then.
"""

from typing import Final

from net.disk import DiskFull
from net.event_loop.checkpoints import Checkpoints
from net.event_loop.disk_space import FREE, DiskSpace
from net.event_loop.driver_io import Job
from net.event_loop.store_buffer import Pace, StoreBuffer
from net.store.errors import StoreDamaged, StoreHeld
from net.store.store import Store

SHORTEN_MS: Final = 1_000
"""Interval of the steps by which a long WAL shrinks; each delays one turn (`net.store.wal`)."""


class Flushes:
    """The writes from buffer to store. Owned by the driver, which replaces both at a switch."""

    __slots__ = ("_shortens_at_ms", "_space", "checkpoints", "due_ms", "is_held")

    def __init__(self, space: DiskSpace, pace: Pace) -> None:
        self.checkpoints = Checkpoints(pace)
        self.is_held = False
        """Whether the store is being copied to its next generation, which would lack new rows."""
        self.due_ms: int | None = None
        """When `write_due` has something to write; None for never."""
        self._space = space
        self._shortens_at_ms = 0

    def write_all(self, buffer: StoreBuffer, store: Store, now_ms: int) -> bool:
        """Write all rows now; return False if they must wait, or the store refuses them."""
        if self.is_held or not self._space.may_store():
            return False
        try:
            return buffer.flush(store, now_ms)
        except DiskFull:
            self._space.write_refused()
            return False

    def shorten_wal(self, store: Store, now_ms: int) -> Job | None:
        """Cut a step off a long WAL, also without any write; return the checkpoint for the next."""
        if now_ms < self._shortens_at_ms or self.checkpoints.is_under_way:
            return None
        self._shortens_at_ms = now_ms + SHORTEN_MS
        if self.is_held or self._space.state is not FREE or not store.has_long_wal():
            return None
        try:
            store.restart_wal()
        except (StoreHeld, StoreDamaged):
            return None  # The next step tries again; the repair replaces a damaged store.
        except DiskFull:
            self._space.write_refused()
            return None
        return self.checkpoints.begin_now(store)

    def write_due(
        self, buffer: StoreBuffer, store: Store, now_ms: int, quiet_at_ms: int
    ) -> Job | None:
        """Write one turn's share of the rows that are due; return a checkpoint to run, if any.

        Dead rows alone wait for `quiet_at_ms`, the next gap between requests.
        """
        checkpoints, space = self.checkpoints, self._space
        if (
            not (space.state is FREE or space.may_store())
            or self.is_held
            or checkpoints.is_emptying
        ):
            self.due_ms = None
            buffer.wait(now_ms)
            return None
        self.due_ms = due_ms = buffer.due_at_ms(quiet_at_ms)
        if due_ms is None or now_ms < due_ms:
            return None
        try:
            buffer.flush_some(store, now_ms)
        except DiskFull:
            self._space.write_refused()
        checkpoint = checkpoints.begin(store)
        self.due_ms = None if checkpoints.is_emptying else buffer.due_at_ms()
        return checkpoint
