"""Updates the metrics of rare events: leases, compactions, jobs, leader changes.

The metrics of a request are updated where it is handled, and those of a turn in
`net.event_loop.counting`. Its names are imported here for programs of release 0.1.0.
"""

from collections.abc import Callable
from time import time
from typing import TypeAlias

from core.model.answers import Answer, HashKvAnswer, RangeParts
from core.mvcc.quota import Sizes, sizes
from net.event_loop.counting import (
    APPLY_NAMES as APPLY_NAMES,
    CompactionTimes as CompactionTimes,
    count_applied as count_applied,
    count_facts as count_facts,
    count_reads as count_reads,
)
from net.event_loop.driver import Driver
from net.observe.metrics import Histogram, Metrics

SLICED = frozenset({RangeParts, HashKvAnswer})
"""Answers that are computed over several turns."""
OnLeader: TypeAlias = Callable[[int, int, int], None]
"""Gets the previous leader, the new one and the term. 0 is no leader."""


def sizes_of(driver: Driver) -> Sizes:
    """Return the size of a member's database, as reported by Status and /metrics."""
    store, node = driver.store, driver.node
    free_bytes = store.size_bytes() - store.in_use_bytes()
    return sizes(node.state.resident_bytes, free_bytes, node.config.quota_bytes)


def count_sliced(metrics: Metrics, answer: Answer, took_ms: int) -> None:
    """Record the duration of a request that was computed over several turns."""
    timed = metrics.range_us if type(answer) is RangeParts else metrics.hash_rev_us
    timed.observe(took_ms * 1000)


class MetricUpdates:
    """Updates the metrics that are derived from state changes between two turns."""

    def __init__(self, driver: Driver, metrics: Metrics, on_leader: OnLeader | None = None) -> None:
        self._driver = driver
        self._metrics = metrics
        self._on_leader = on_leader
        self._compact_revision = driver.node.state.compact_revision
        self._leader = 0
        self._steps_us: dict[str, int] = {}

    def turn(self) -> None:
        """Record a leader change, a compaction, and what was written to the store."""
        revision = self._driver.node.state.compact_revision
        if revision != self._compact_revision:
            self._compact_revision = revision
            self._metrics.compaction_last_s = int(time())
        buffer = self._driver.buffer
        self._metrics.put_size_bytes = buffer.put_bytes
        if buffer.put_count or buffer.delete_count:
            self._metrics.put_total += buffer.put_count
            self._metrics.delete_total += buffer.delete_count
            buffer.put_count = buffer.delete_count = 0
        commits_us = self._driver.store.commits_us
        while commits_us:
            self._metrics.backend_commit_us.observe(commits_us.popleft())
        leader = self._driver.engine.role.leader
        if leader != self._leader:
            if self._on_leader is not None:
                self._on_leader(self._leader, leader, self._driver.engine.role.term)
            self._leader = leader
            self._metrics.leader_changes_seen_total += bool(leader)

    def job_took(self, kind: str, took_us: int, *, is_done: bool = True) -> None:
        """Record how long a job ran; one that is done in steps counts once, after the last."""
        histogram = self._histogram(kind)
        if histogram is None:
            return
        took_us += self._steps_us.pop(kind, 0)
        if is_done:
            histogram.observe(took_us)
        else:
            self._steps_us[kind] = took_us

    def _histogram(self, kind: str) -> Histogram | None:
        match kind:
            case "snapshot":
                return self._metrics.backend_snapshot_us
            case "defragment":
                return self._metrics.backend_defrag_us
            case _:
                return None
