"""Paces the sending of a snapshot by the latency of this member's clients. No clock, no I/O.

A transfer begins at full speed. The pause between two reads doubles after an interval in which the
clients' p99 was above its target, if that of the last second was too; after any other it shrinks by
a quarter. So one slow sync does not count for more than it does in the p99 that clients see. The
target is twice the p99 of the last 30 to 60 s before the transfer.

Repair outruns the load: there is no pause while the transfer is less than `LEAD` times as fast as
the log grows, and never one above `PAUSE_US_MAX`.
"""

from bisect import bisect_left
from collections import deque
from collections.abc import Sequence
from itertools import accumulate
from typing import Final, NamedTuple

from net.observe.metrics import DISK_US, Metrics

INTERVAL_MS: Final = 100
RECENT_INTERVALS: Final = 10
USUAL_MS: Final = 30_000
TARGET_US_MIN: Final = 32_000
"""A p99 up to this is no reason to wait, however quick the member was before."""
PAUSE_US_MIN: Final = 1_000
PAUSE_US_MAX: Final = 32_000
"""For each MiB: a transfer gets at least 31 MiB/s, if the hardware can do that."""
LEAD: Final = 8
"""What is written during a transfer then stays below an eighth of the snapshot. It must fit the WAL
of a pinned store, and the follower has to apply it afterwards."""
_TIMED: Final = ("Put", "Txn", "ReadonlyTxn", "Range", "DeleteRange")
_MIB: Final = 1 << 20


class Served(NamedTuple):
    """What a member has done for its clients since its start."""

    calls: Sequence[int]
    """Number of calls in each bucket of `DISK_US`, and above the last."""
    logged_bytes: int


def served(metrics: Metrics) -> Served:
    """Return the totals of a member. A call is timed from its arrival to its answer."""
    metrics.gather_durations()
    rows = [each.counts for (kind, _), each in metrics.request_us.items() if kind in _TIMED]
    calls = [sum(row[bucket] for row in rows) for bucket in range(len(DISK_US) + 1)]
    return Served(calls, metrics.wal_write_bytes)


class Usual:
    """The latency that the clients of a member have lately had."""

    def __init__(self) -> None:
        self._earlier = deque([Served([0] * (len(DISK_US) + 1), 0)], maxlen=2)
        self.observes_at_ms = 0
        """When `observe` is due."""

    def observe(self, now_ms: int, totals: Served) -> None:
        """Note the totals; calls from before the last time count no more."""
        self._earlier.append(totals)
        self.observes_at_ms = now_ms + USUAL_MS

    def p99_bucket(self, totals: Served) -> int:
        """Return the bucket of the p99, up to these totals."""
        return _p99_bucket(self._earlier[0], totals)


class Pacer:
    """The pace of one transfer."""

    def __init__(self, now_ms: int, before: Served, usual: Usual) -> None:
        self._first = before
        self._recent = deque([before], maxlen=RECENT_INTERVALS + 1)
        self._target = max(usual.p99_bucket(before) + 1, bisect_left(DISK_US, TARGET_US_MIN))
        """The highest bucket for the p99; each bucket's bound is twice that of the one before."""
        self._pause_us = 0
        self._sent_bytes = 0
        self.paused_ms = 0
        """The sum of all pauses."""
        self.observes_at_ms = now_ms + INTERVAL_MS
        """When `observe` is due."""

    def observe(self, now_ms: int, totals: Served) -> None:
        """Adjust the pause to the calls that were answered since the last time."""
        recent = self._recent
        recent.append(totals)
        self.observes_at_ms = now_ms + INTERVAL_MS
        if self._is_slow_since(recent[-2]) and self._is_slow_since(recent[0]):
            self._pause_us = min(max(2 * self._pause_us, PAUSE_US_MIN), PAUSE_US_MAX)
        else:
            self._pause_us = self._pause_us * 3 // 4

    def pause_ms(self, size_bytes: int) -> int:
        """Count a read that begins now; return how long after it the next one may begin."""
        self._sent_bytes += size_bytes
        if self._sent_bytes < LEAD * (self._recent[-1].logged_bytes - self._first.logged_bytes):
            return 0
        pause_ms = self._pause_us * size_bytes // _MIB // 1000
        self.paused_ms += pause_ms
        return pause_ms

    def _is_slow_since(self, then: Served) -> bool:
        return _p99_bucket(then, self._recent[-1]) > self._target


def _p99_bucket(then: Served, now: Served) -> int:
    """Return the first bucket up to which 99 % of the calls in between lie; 0 without calls."""
    calls = [count - earlier for count, earlier in zip(now.calls, then.calls, strict=True)]
    total = sum(calls)
    return next(at for at, count in enumerate(accumulate(calls)) if 100 * count >= 99 * total)
