"""A member's recent past: samples of its counters, in memory, for an hour and for a day."""

from collections import deque
from itertools import accumulate
from typing import Final, NamedTuple

from net.observe.metrics import DISK_US
from server.doctor.facts import Recent

SAMPLE_S: Final = 10
HOUR_S: Final = 3_600
DAY_S: Final = 24 * HOUR_S
RECENT_S: Final = 900
_SAMPLES: Final = HOUR_S // SAMPLE_S
_MINUTE_SAMPLES: Final = 60 // SAMPLE_S


class Sample(NamedTuple):
    """Gauges, and counters since the start, at a time of the monotonic clock."""

    at_s: float
    revision: int = 1
    uncompacted_revisions: int = 0
    used_bytes: int = 0
    memory_bytes: int = 0
    slow_watchers: int = 0
    requests: int = 0
    slow_requests: int = 0
    leader_changes: int = 0
    backup_failures: int = 0
    syncs: tuple[int, ...] = ()
    """The buckets of the histogram of journal syncs."""
    archive_gaps: int = 0
    forced_compactions: int = 0

    @property
    def compact_revision(self) -> int:
        """The revision of the last compaction; 1 without any."""
        return self.revision - self.uncompacted_revisions


class History:
    """A fixed number of samples, oldest first."""

    def __init__(self, first: Sample) -> None:
        self.hour = deque([first], maxlen=_SAMPLES)
        self.day = deque([first], maxlen=_SAMPLES)

    def add(self, sample: Sample) -> None:
        """Keep a sample; one is due every `SAMPLE_S`."""
        self.hour.append(sample)
        if sample.at_s - self.day[-1].at_s >= DAY_S / _SAMPLES:
            self.day.append(sample)

    def recent(self, now: Sample) -> Recent:
        """Return what happened in the last `RECENT_S`."""
        samples = [each for each in (*self.hour, now) if now.at_s - each.at_s <= RECENT_S]
        first = samples[0]
        compactions = len({each.compact_revision for each in samples}) - 1
        return Recent(
            requests=now.requests - first.requests,
            slow_requests=now.slow_requests - first.slow_requests,
            syncs=sum(now.syncs) - sum(first.syncs),
            sync_p99_ms=sync_p99_ms(first, now),
            leader_changes=now.leader_changes - first.leader_changes,
            backup_failures=now.backup_failures - first.backup_failures,
            archive_gaps=now.archive_gaps - first.archive_gaps,
            forced_compactions=now.forced_compactions - first.forced_compactions,
            compaction_keeps_up=compactions > 1 and now.compact_revision >= first.revision,
            watchers_stay_behind=all(s.slow_watchers for s in samples[-_MINUTE_SAMPLES - 1 :]),
        )


def sync_p99_ms(before: Sample, after: Sample) -> int:
    """Return the bucket bound below which 99 % of the syncs between two samples lie; 0 for none."""
    counts = [new - old for old, new in zip(before.syncs, after.syncs, strict=True)]
    total = sum(counts)
    if not total:
        return 0
    buckets = zip(DISK_US, accumulate(counts), strict=False)
    return next((us for us, below in buckets if below * 100 >= total * 99), DISK_US[-1]) // 1000
