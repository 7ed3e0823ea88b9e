"""The timeline of a run: every revision, the operation that made it, and the time limits for it.

It is derived from one order of the writes that fits; the other checks use it instead of single
results. Its times are proven: `low` follows from invocations that must come before, `high` from the
first result or watch response that shows the revision.
"""

from bisect import bisect_left, bisect_right
from functools import cached_property
from operator import attrgetter
from typing import NamedTuple

from attrs import define, field

from sim.check.by_revision import up_to
from sim.check.model import Model
from sim.histories.history import NEVER_US, Call, History


class Compaction(NamedTuple):
    """A compaction that took effect, or may have."""

    rev: int
    low_us: int
    """It cannot have taken effect before."""
    high_us: int
    """It had taken effect by then; `NEVER_US` if it may never have."""
    head: int
    """The newest revision when it took effect, if a log tells; else 0."""
    call: Call | None


class Life(NamedTuple):
    """A lease from its grant to its end."""

    lease: int
    ttl_s: int
    granted_low_us: int
    granted_high_us: int
    granted_by: Call | None
    how: str
    """How it ended: revoked, expired, or "" if it did not."""
    ended_low_us: int
    ended_high_us: int
    ended_by: Call | None = None
    ended_rev: int = 0

    def is_alive(self, begin_us: int, end_us: int) -> bool:
        """Whether it certainly existed during this whole time."""
        return self.granted_high_us < begin_us and self.ended_low_us > end_us

    def may_be_alive(self, begin_us: int, end_us: int) -> bool:
        """Whether it may have existed at some point of this time."""
        return self.granted_low_us <= end_us and self.ended_high_us >= begin_us


@define(slots=False)
class Timeline:
    """All revisions of a run, in order."""

    model: Model
    """The model after the last write. It has all revisions."""
    writers: list[Call | None]
    """For each revision: the client's operation that made it, if there is one."""
    low: list[int]
    """For each revision: it cannot have existed before this time."""
    history: History
    compactions: list[Compaction] = field(factory=list[Compaction])
    """In order of their revisions."""
    lives: dict[int, list[Life]] = field(factory=dict[int, list[Life]])
    """For each id: its leases, oldest first."""
    is_logged: bool = False
    """Whether this comes from the committed log."""

    @cached_property
    def high(self) -> list[int]:
        """For each revision: it existed at this time."""
        return shown(self.history, self.head)

    def surely(self, time_us: int) -> int:
        """Return the newest revision that certainly existed at a time."""
        return max(1, bisect_left(self.high, time_us, 2) - 1)

    def maybe(self, time_us: int) -> int:
        """Return the newest revision that may have existed at a time."""
        return max(1, bisect_right(self.low, time_us, 2) - 1)

    @property
    def head(self) -> int:
        """The newest revision."""
        return self.model.rev

    def compacted_surely(self, time_us: int) -> Compaction | None:
        """Return the newest compaction that certainly took effect before a time."""
        known = [each for each in self.compactions if each.high_us < time_us]
        return max(known, key=attrgetter("rev"), default=None)

    def compacted_maybe(self, time_us: int) -> Compaction | None:
        """Return the newest compaction that may have taken effect by a time."""
        known = [each for each in self.compactions if each.low_us <= time_us]
        return max(known, key=attrgetter("rev"), default=None)


def falling(times: list[int]) -> list[int]:
    """Return for each position the minimum of its time and all later ones."""
    least = NEVER_US
    bounds = list(times)
    for place in range(len(bounds) - 1, -1, -1):
        least = min(least, bounds[place])
        bounds[place] = least
    return bounds


def shown(history: History, head: int) -> list[int]:
    """Return for each revision the first time at which a client had seen it or a later one."""
    first = history.beginning.rev
    skipped = first if first > 1 else 0
    times = [NEVER_US] * (head + 1 - skipped)
    for _, _, _, _, _, returned_us, result in history.calls:
        rev = result[0]
        if type(rev) is int and skipped <= rev <= head and returned_us < times[rev - skipped]:
            times[rev - skipped] = returned_us
    for watcher in history.watchers:
        for seen in watcher.seen:
            rev = seen.events[-1].kv.mod if seen.events else seen.rev
            if skipped <= rev <= head and seen.time_us < times[rev - skipped]:
                times[rev - skipped] = seen.time_us
    if not skipped:
        return falling(times)
    bounds = up_to(first, 0)
    bounds.extend(falling(times)[1:])
    return bounds
