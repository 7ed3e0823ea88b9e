"""Decides when the next slice of a compaction is freed: requests come first.

A slice delays a request by 3 to 5 ms. Under load a member frees two old changes for each new one,
so that it catches up. It also frees at least as many bytes as the new ones add, because the quota
counts the old ones as free already. In a gap between requests it frees a slice in each turn.
"""

from core.model.limits import SCRUB_SLICE_REVISIONS, VERSION_COST_BYTES

QUIET_MS = 5
"""After this time without a request, a member frees a slice each turn."""
GAP_MS_MAX = 100
"""The longest time between two slices."""
CHANGES_PER_SLICE = SCRUB_SLICE_REVISIONS // 2
SLICE_BYTES_MIN = SCRUB_SLICE_REVISIONS * VERSION_COST_BYTES
"""The bytes that a slice frees if all its versions are empty."""


class ScrubPace:
    """The last request, and what was written since the last slice. Owned by the driver.

    `change_count` is the number of the newest change, `put_bytes` the sum of all puts so far.
    """

    __slots__ = ("_change_count", "_put_bytes", "_slice_ms", "quiet_at_ms")

    def __init__(self) -> None:
        self.quiet_at_ms = 0
        """`QUIET_MS` after the last request or applied entry; 0 if a slice has followed it."""
        self._slice_ms = -GAP_MS_MAX
        self._change_count = self._put_bytes = 0

    def due_ms(self, change_count: int, put_bytes: int) -> int:
        """Return when the next slice is due."""
        changes = change_count - self._change_count
        added_bytes = put_bytes - self._put_bytes + changes * VERSION_COST_BYTES
        if changes >= CHANGES_PER_SLICE or added_bytes >= SLICE_BYTES_MIN:
            return 0
        return min(self.quiet_at_ms, self._slice_ms + GAP_MS_MAX)

    def freed(self, now_ms: int, change_count: int, put_bytes: int) -> None:
        """Record that a slice ran. Changes beyond `CHANGES_PER_SLICE` count for the next one."""
        changes = change_count - self._change_count
        left = changes % CHANGES_PER_SLICE if changes >= CHANGES_PER_SLICE else 0
        self._change_count, self._put_bytes = change_count - left, put_bytes
        self._slice_ms, self.quiet_at_ms = now_ms, 0
