"""Decides when the store's WAL is checkpointed into its database file.

At most one checkpoint runs at a time, in the helper thread. If the WAL is long, store writes wait
for the checkpoint, so that the WAL restarts. A checkpoint also lets the journal drop old entries,
so one is due when the journal has grown by entries that change nothing, such as failed compares.
"""

from net.event_loop.driver_io import Job
from net.event_loop.store_buffer import Pace
from net.store.store import Store


class Checkpoints:
    """Whether a checkpoint is running, and of which kind. Owned by the driver."""

    __slots__ = ("_began_at_bytes", "_is_under_way", "_logged_bytes", "_pace", "is_emptying")

    def __init__(self, pace: Pace) -> None:
        self._pace = pace
        self._is_under_way = False
        self._logged_bytes = self._began_at_bytes = 0
        """Bytes written to the journal: as of the last tick, and of the last checkpoint."""
        self.is_emptying = False
        """Whether store writes must wait until the checkpoint has ended."""

    @property
    def is_under_way(self) -> bool:
        """Whether a checkpoint is running."""
        return self._is_under_way

    def is_due_for_log(self, logged_bytes: int) -> bool:
        """Record the bytes written to the journal so far; return whether a checkpoint is due."""
        self._logged_bytes = logged_bytes
        return not self._is_under_way and self._is_log_long()

    def _is_log_long(self) -> bool:
        return self._logged_bytes - self._began_at_bytes > self._pace.log_bytes

    def begin(self, store: Store) -> Job | None:
        """Return the checkpoint to run, or None if one is running or WAL and log are still short.

        After a checkpoint of the whole WAL with no write beside it, SQLite restarts the WAL at the
        next write. Truncating the WAL here instead blocked a turn for 30 ms of CPU and 130 ms of
        I/O.
        """
        if store.unmoved_bytes() <= self._pace.checkpoint_bytes and not self._is_log_long():
            return None
        return self.begin_now(store)

    def begin_now(self, store: Store) -> Job | None:
        """Return a checkpoint to run however short the WAL is; None if one is running."""
        if self._is_under_way:
            return None
        self._is_under_way, self._began_at_bytes = True, self._logged_bytes
        self.is_emptying = store.wal_used_bytes() > self._pace.truncate_bytes
        return Job("checkpoint", store.checkpoint)

    def end(self) -> None:
        """Note that the checkpoint has ended, with or without an error."""
        self._is_under_way = self.is_emptying = False
