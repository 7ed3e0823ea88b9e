"""A member's last readings of its counts by resource. Their differences are the rates of writes."""

import time
from collections import deque
from collections.abc import Callable
from heapq import nlargest
from itertools import pairwise
from typing import Final, NamedTuple

from core.node import Node
from core.quotas.report import Count, LimitUse, Report

READING_S: Final = 5
STEADY_S: Final = 15
REST_FACTOR: Final = 200
"""With thousands of resources readings become rarer, so that they take 0.5 % of a core."""

_NOTHING: Final = Count()


class Reading(NamedTuple):
    """The counts at a time of the monotonic clock."""

    at_s: float
    revision: int
    report: Report

    def of(self, prefix: bytes) -> Count:
        """Return the count of a resource."""
        return self.report.resources.get(prefix, _NOTHING)


class Readings:
    """The readings of the last half minute or so."""

    def __init__(self, node: Node, now_s: Callable[[], float] = time.monotonic) -> None:
        self._node = node
        self._now_s = now_s
        self._kept = deque([self.now()], maxlen=STEADY_S // READING_S + 2)
        self._due_s = now_s() + READING_S

    def now(self) -> Reading:
        """Return a new reading. Cost O(resources + limits)."""
        return Reading(self._now_s(), self._node.state.revision, self._node.quotas.report())

    def tick(self) -> None:
        """Keep a reading if one is due. Without writes that costs nothing."""
        now_s, last = self._now_s(), self._kept[-1]
        if now_s < self._due_s:
            return
        began_s = time.thread_time()
        is_same = last.revision == self._node.state.revision
        self._kept.append(last._replace(at_s=now_s) if is_same else self.now())
        self._due_s = now_s + max(READING_S, REST_FACTOR * (time.thread_time() - began_s))

    def before(self, now: Reading) -> Reading:
        """Return where the window of the rates begins: 5 to 10 s ago, or at the start."""
        old_enough = [each for each in self._kept if now.at_s - each.at_s >= READING_S]
        return old_enough[-1] if old_enough else self._kept[0]

    def steady_writes_per_s(self, prefix: bytes, now: Reading) -> float:
        """Return the lowest rate of a resource over the last `STEADY_S`; a burst gives 0."""
        points = [*(each for each in self._kept if now.at_s - each.at_s >= 1), now]
        if now.at_s - points[0].at_s < STEADY_S:
            return 0
        return min(
            max(0, new.of(prefix).writes - old.of(prefix).writes) / (new.at_s - old.at_s)
            for old, new in pairwise(points)
            if now.at_s - new.at_s < STEADY_S
        )


def fullest(report: Report, count: int) -> list[LimitUse]:
    """Return the limits of which the largest share is used, the fullest first."""
    # A small share of a small quota rounds down to no byte.
    uses = (use._replace(limit_bytes=max(1, use.limit_bytes)) for use in report.limits)
    return nlargest(count, uses, key=lambda use: use.count.live_bytes / use.limit_bytes)
