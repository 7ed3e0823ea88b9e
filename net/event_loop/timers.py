"""Computes when the driver's next turn is due: at the tick, or earlier if something is due.

It holds times only. The driver decides what happens at them.
"""

from collections.abc import Callable

NEVER_MS = 1 << 62
TICK_MS = 50
"""Interval of ticks. Leases expire with this precision."""
BUSY_TURNS = 25
"""With more turns than this per `TICK_MS`, no tick is skipped: the check costs more than a tick."""


class Timers:
    """The due times of one driver."""

    __slots__ = (
        "_engine_due_ms", "_idle_ms", "_last_tick_ms", "_may_skip", "_node_due_ms", "_turns",
        "soon_at_ms", "tick_at_ms",
    )  # fmt: skip

    def __init__(self, idle_ms: int) -> None:
        self._idle_ms = idle_ms
        self._last_tick_ms = -TICK_MS
        self.tick_at_ms = 0
        """When the next tick is due."""
        self._engine_due_ms: int | None = None
        self.soon_at_ms = NEVER_MS
        """When the engine must be stepped before the next tick; `NEVER_MS` if it can wait."""
        self._node_due_ms: int | None = None
        self._turns = 0
        """Number of turns since the last tick."""
        self._may_skip = idle_ms > TICK_MS
        """Whether the next tick is left out unless something is due."""

    def ticked(self, now_ms: int) -> None:
        """Note that a tick ran at `now_ms`."""
        is_busy = self._turns * TICK_MS > BUSY_TURNS * max(TICK_MS, now_ms - self._last_tick_ms)
        self._may_skip = self._idle_ms > TICK_MS and not is_busy
        self._last_tick_ms, self._turns = now_ms, 0

    def skip_no_tick(self) -> None:
        """Make the next tick come after `TICK_MS`, even if nothing is due. Call after `ticked`."""
        self._may_skip = False

    def set_engine_deadlines(self, next_deadline_ms: int | None, soon_ms: int | None) -> None:
        """Store the due times of the engine's last step. `soon_ms` cannot wait for a tick."""
        self._engine_due_ms = next_deadline_ms
        self.soon_at_ms = NEVER_MS if soon_ms is None else soon_ms

    def next_ms(self, node_due: Callable[[], int | None] | None, flush_ms: int | None) -> int:
        """Return when the next turn is due.

        `node_due` returns the core's next deadline; None if that cannot have changed. `flush_ms`
        is when the store must be written; None for never.
        """
        self._turns += 1
        due_ms = self._last_tick_ms + TICK_MS
        if self._may_skip and (other_ms := self._due_ms(node_due)) > due_ms:
            due_ms = other_ms
        self.tick_at_ms = due_ms
        if self.soon_at_ms < due_ms:
            due_ms = self.soon_at_ms
        if flush_ms is not None and flush_ms < due_ms:
            due_ms = flush_ms
        return due_ms

    def _due_ms(self, node_due: Callable[[], int | None] | None) -> int:
        """Return when core or engine is due, at most `idle_ms` after the last tick."""
        if node_due is not None:
            self._node_due_ms = node_due()
        due_ms = self._last_tick_ms + self._idle_ms
        for other in (self._node_due_ms, self._engine_due_ms):
            if other is not None and other < due_ms:
                due_ms = other
        return due_ms
