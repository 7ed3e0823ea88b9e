"""Decides when a member that had to discard a snapshot accepts the next one. No clock, no I/O.

A leader offers a snapshot every second. Without a pause, a receiver that cannot keep it would have
the whole store read and sent without end, and would fill its disk each time.
"""

from net.peers.limits import DISCARD_PAUSE_MS_MAX, DISCARD_PAUSE_MS_MIN, FULL_DISK_MS


class Discards:
    """The snapshots that a member has discarded since it last kept one."""

    __slots__ = ("_full_until_ms", "_pause_ms", "_paused_until_ms")

    def __init__(self) -> None:
        self._pause_ms = self._paused_until_ms = self._full_until_ms = 0

    def add(self, now_ms: int, *, is_disk_full: bool) -> None:
        """Count one. The first causes no pause; from the second on the pause doubles."""
        self._paused_until_ms = now_ms + self._pause_ms
        self._pause_ms = min(max(2 * self._pause_ms, DISCARD_PAUSE_MS_MIN), DISCARD_PAUSE_MS_MAX)
        if is_disk_full:
            self._full_until_ms = now_ms + FULL_DISK_MS

    def is_paused(self, now_ms: int) -> bool:
        """Whether to refuse any offer now."""
        return now_ms < self._paused_until_ms

    def requires_room(self, now_ms: int) -> bool:
        """Whether to refuse a snapshot that is larger than the free space.

        Not always: on a file system that compresses, it may fit.
        """
        return now_ms < self._full_until_ms
