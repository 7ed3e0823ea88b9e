"""A member's last readings of its counts by resource. Their differences are the rates of writes."""

import time
from collections import deque
from collections.abc import Awaitable, Callable
from heapq import nlargest
from itertools import pairwise
from math import inf
from typing import Final, NamedTuple

import trio

from core.model.incremental import IncrementalJob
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
        first = Reading(now_s(), node.state.revision, node.quotas.report())
        self._kept = deque([first], maxlen=STEADY_S // READING_S + 2)
        self._mark: tuple[int, int, int] | None = None
        """`_present_mark` at the last reading, if its counts were complete."""
        self._due_s = now_s() + READING_S

    @property
    def last_report(self) -> Report:
        """That of the last reading which was kept."""
        return self._kept[-1].report

    async def now(self) -> Reading:
        """Return a new reading. Cost O(resources + limits), in slices."""
        at_s, revision = self._now_s(), self._node.state.revision
        return Reading(at_s, revision, (await sliced_report(self._node))[0])

    def tick(self, start_soon: Callable[[Callable[[], Awaitable[None]]], object]) -> None:
        """Start the task that keeps a reading, if one is due. Without writes none is needed."""
        now_s, last = self._now_s(), self._kept[-1]
        if now_s < self._due_s:
            return
        if self._mark == self._present_mark():
            self._kept.append(last._replace(at_s=now_s))
            self._due_s = now_s + READING_S
        else:
            self._due_s = inf
            start_soon(self._keep)

    async def _keep(self) -> None:
        at_s, revision, mark = self._now_s(), self._node.state.revision, self._present_mark()
        report, took_s = await sliced_report(self._node)
        self._kept.append(Reading(at_s, revision, report))
        self._mark = mark if report.is_complete else None
        self._due_s = at_s + max(READING_S, REST_FACTOR * took_s)

    def _present_mark(self) -> tuple[int, int, int]:
        """Return numbers of which one changes with any report."""
        node = self._node
        return node.state.revision, node.state.applied_index, node.quotas.refusals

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


async def sliced_report(node: Node) -> tuple[Report, float]:
    """Return a member's report, made between its requests, and the CPU seconds that this took."""
    began_s, took_s = time.thread_time(), 0.0
    job = IncrementalJob(node.quotas.reporting())
    while not job.step():
        took_s += time.thread_time() - began_s
        await trio.lowlevel.checkpoint()
        began_s = time.thread_time()
    return job.result, took_s + time.thread_time() - began_s


def fullest(report: Report, count: int) -> list[LimitUse]:
    """Return the limits of which the largest share is used, the fullest first."""
    return nlargest(count, report.limits, key=lambda use: use.count.live_bytes / use.limit_bytes)
