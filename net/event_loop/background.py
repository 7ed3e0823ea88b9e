"""Runs the core's long work in slices, one a turn: lists, hashes, watchers, freeing old versions.

Only the freeing of versions (the scrub) gives way to requests: `net.event_loop.scrub_pace`.
"""

from collections.abc import Callable, Sequence

from core.events.effects import Effect, Propose
from core.mvcc.compaction import is_scrubbed
from core.node import Node
from net.event_loop.counting import CompactionTimes
from net.event_loop.scrub_pace import ScrubPace
from net.event_loop.timers import NEVER_MS
from net.observe.metrics import Metrics


class BackgroundWork:
    """Whether the core has long work, and when its next slice is due. Owned by the driver."""

    __slots__ = ("_compaction_times", "_node", "clock_us", "is_pending", "scrub_pace")

    def __init__(self, node: Node, metrics: Metrics, clock_us: Callable[[], int]) -> None:
        self.is_pending = True
        """Whether the core may have work although it took no input since the last slice."""
        self.scrub_pace = ScrubPace()
        self.clock_us = clock_us
        self._node = node
        self._compaction_times = CompactionTimes(metrics)

    def run_slice(
        self, now_ms: int, put_bytes: int, *, is_disk_full: bool
    ) -> tuple[Sequence[Effect] | None, int]:
        """Return the effects of one slice, or None if none is due, and when the next one is.

        `put_bytes` is the size of all puts so far. On a full disk the scrub does not yield to
        requests.
        """
        node, state = self._node, self._node.state
        if is_scrubbed(state):
            scrub_ms = NEVER_MS
        elif node.is_scrub_awaited or is_disk_full:
            scrub_ms = 0
        else:
            scrub_ms = self.scrub_pace.due_ms(state.change_count, put_bytes)
        scrubs = now_ms >= scrub_ms
        if not (scrubs or node.has_work(scrubs=False)):
            return None, scrub_ms
        if scrubs:
            self.scrub_pace.freed(now_ms, state.change_count, put_bytes)
        began_us = self.clock_us()
        effects = node.work(scrubs=scrubs)
        self._compaction_times.worked(effects, began_us, self.clock_us())
        # Commands that the work has proposed need the next turn too.
        if node.has_work(scrubs=scrubs) or Propose in map(type, effects):
            return effects, now_ms
        self.is_pending = not is_scrubbed(state)
        return effects, scrub_ms if self.is_pending else NEVER_MS
