"""What the archive of changes reads of a state: its changes, and grants and ends of leases.

A compaction never waits for the archive. Instead the tail keeps the freed changes that are not
archived yet, up to a bound; beyond it the archive has a gap. It differs between members, and no
answer, hash or account shows it.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from operator import attrgetter
from typing import NamedTuple

from core.model.limits import VERSION_COST_BYTES
from core.model.records import Version
from core.mvcc.changelog import ChangeLog

KEPT_BYTES_MAX = 64 << 20
LEASE_EVENTS_MAX = 100_000

_mod, _number, _index = attrgetter("mod"), attrgetter("number"), attrgetter("applied")


class LeaseEvent(NamedTuple):
    """A grant, or with a TTL of 0 the end of a lease. The id 0 stands for all leases."""

    applied: int
    """Above the applied index before the event, and at most that after it."""
    revision: int
    id: int
    ttl_s: int


class Tail:
    """Follows one state, from its compact revision on."""

    __slots__ = ("_archived", "_kept", "_kept_bytes", "_lost", "lease_events", "overflows")

    def __init__(self, revision: int, compact_revision: int) -> None:
        self._archived = revision
        self._lost = max(compact_revision, 1)
        """Changes up to this revision may be missing."""
        self._kept: list[Version] = []
        self._kept_bytes = 0
        self.lease_events: list[LeaseEvent] = []
        self.overflows = 0
        """How often lease events were dropped before they were archived."""

    def has_all_after(self, revision: int) -> bool:
        """Whether `after` returns every change of the later revisions."""
        return revision >= self._lost

    def after(self, log: ChangeLog, revision: int, number: int, count: int) -> list[Version]:
        """Return the next changes above a revision and a change number, `count` at most.

        Fewer do not mean that the head is reached; none do.
        """
        kept = self._kept
        first = max(bisect_right(kept, revision, key=_mod), bisect_right(kept, number, key=_number))
        if first < len(kept):
            return kept[first : first + count]
        return log.after(revision + 1, number, count) if revision < log.last else []

    def archived(self, revision: int, index: int) -> None:
        """Note where the archive ends; what lies before is not kept."""
        self._archived = revision
        if count := bisect_right(self._kept, revision, key=_mod):
            self._lost = max(self._lost, self._kept[count - 1].mod)
            self._kept_bytes -= _size_bytes(self._kept[:count])
            del self._kept[:count]
        del self.lease_events[: bisect_right(self.lease_events, index, key=_index)]

    def freeing(self, changes: Sequence[Version]) -> None:
        """Take the changes that a slice of a compaction drops from the log."""
        first = bisect_right(changes, self._archived, key=_mod)
        if first:
            self._lost = max(self._lost, changes[first - 1].mod)
        if self._kept:  # The changes of the compact revision come again with the next compaction.
            first = max(first, bisect_left(changes, self._kept[-1].number + 1, key=_number))
        self._kept += changes[first:]
        self._kept_bytes += _size_bytes(changes[first:])
        if self._kept and (self._kept_bytes > KEPT_BYTES_MAX or self._lost > self._archived):
            self._lost = max(self._lost, self._kept[-1].mod)
            self._kept, self._kept_bytes = [], 0

    def lease_changed(self, event: LeaseEvent) -> None:
        """Take a grant or the end of a lease."""
        if len(self.lease_events) >= LEASE_EVENTS_MAX:
            self.lease_events.clear()
            self.overflows += 1
        self.lease_events.append(event)


def _size_bytes(changes: Sequence[Version]) -> int:
    return sum(len(each.key) + each.value_size + VERSION_COST_BYTES for each in changes)
