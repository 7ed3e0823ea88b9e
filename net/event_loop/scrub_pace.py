"""Decides when the next slice of a compaction is freed: requests come first.

A slice holds up a request for 3 to 5 ms. While requests follow each other, a member frees twice
what they write, so that it catches up under any load. In a gap between them it goes on at once.
"""

from core.model.limits import SCRUB_SLICE_REVISIONS

QUIET_MS = 5
"""So long after the last request, clients count as gone."""
GAP_MS_MAX = 100
"""The longest time between two slices."""
CHANGES_PER_SLICE = SCRUB_SLICE_REVISIONS // 2


class ScrubPace:
    """The times of the last request and of the last slice. Owned by the driver."""

    __slots__ = ("_paid_count", "_slice_ms", "quiet_at_ms")

    def __init__(self) -> None:
        self.quiet_at_ms = 0
        """`QUIET_MS` after the last request or applied entry; 0 if a slice has followed it."""
        self._slice_ms = -GAP_MS_MAX
        self._paid_count = 0
        """The number of the newest change for which a slice was freed."""

    def due_ms(self, change_count: int) -> int:
        """Return when the next slice is due; `change_count`: the number of the newest change."""
        if change_count - self._paid_count >= CHANGES_PER_SLICE:
            return 0
        return min(self.quiet_at_ms, self._slice_ms + GAP_MS_MAX)

    def freed(self, now_ms: int, change_count: int) -> None:
        """Note a slice. Only the changes beyond whole slices count towards the next."""
        unpaid = change_count - self._paid_count
        is_earned = unpaid >= CHANGES_PER_SLICE
        self._paid_count = change_count - (unpaid % CHANGES_PER_SLICE if is_earned else 0)
        self._slice_ms, self.quiet_at_ms = now_ms, 0
