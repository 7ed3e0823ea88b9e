"""Token buckets that limit how much costly traffic without a request a connection may send.

A connection beyond its limit is slowed down, not closed. While the cluster is slow, well-behaved
clients cancel thousands of requests at once, on the connection that also carries their watches.
"""

from __future__ import annotations

from net.http2.limits import BUSY_WORK, RESETS, SETTINGS_FRAMES, SLOW_MS, Rate
from net.http2.wire import ConnectionFault, Fault


class Clock:
    """The time passed to the last `feed` or `tick`, and that of the last `feed`."""

    __slots__ = ("now_ms", "read_ms", "slow_until_ms")

    def __init__(self, now_ms: int) -> None:
        self.now_ms = now_ms
        self.read_ms = now_ms
        self.slow_until_ms = now_ms
        """Until then, each `feed` processes less (SLOW_WORK_MAX)."""


class Budget:
    """A token bucket: time refills it, and the peer's frames take from it."""

    __slots__ = ("_at_ms", "_clock", "_fault", "_rate", "_tokens_milli")

    def __init__(self, clock: Clock, rate: Rate, fault: Fault | None = None) -> None:
        """With a `fault`, as in release 0.1.0, an empty bucket raises it in a ConnectionFault."""
        self._fault = fault
        self._clock = clock
        self._rate = rate
        self._tokens_milli = rate.burst * 1_000
        self._at_ms = clock.now_ms

    def spend(self) -> None:
        """Take one token; if there is none, slow the connection down for SLOW_MS."""
        now_ms = self._clock.now_ms
        gained = (now_ms - self._at_ms) * self._rate.per_second
        self._at_ms = now_ms
        tokens = min(self._rate.burst * 1_000, self._tokens_milli + max(gained, 0))
        if tokens >= 1_000:
            tokens -= 1_000
        elif self._fault is None:
            self._clock.slow_until_ms = now_ms + SLOW_MS
        else:
            raise ConnectionFault(self._fault)
        self._tokens_milli = tokens


class Budgets:
    """The token buckets of one connection."""

    __slots__ = ("busy_work", "resets", "settings")

    def __init__(self, clock: Clock) -> None:
        self.resets = Budget(clock, RESETS)
        self.settings = Budget(clock, SETTINGS_FRAMES)
        self.busy_work = Budget(clock, BUSY_WORK)
