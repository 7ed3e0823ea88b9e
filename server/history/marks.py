"""Which revision a member had at which time.

A mark says that a revision was the newest at a time. So a change happened after the last mark
below its revision, and by the first mark that has it. No mark is ever guessed: where marks are
few, that period is long, and before the first mark it has no beginning.
"""

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterable
from typing import Final, NamedTuple

MARKS_MAX: Final = 8_192
"""128 KiB. With one mark a second, the last hour keeps them all."""
EXACT_MS: Final = 2_000


class Period(NamedTuple):
    """When a change happened, in milliseconds since 1970; None where a bound is not known."""

    after_ms: int | None
    by_ms: int | None

    @property
    def is_exact(self) -> bool:
        """Whether it is as short as marks of each second make it."""
        after_ms, by_ms = self
        return after_ms is not None and by_ms is not None and by_ms - after_ms <= EXACT_MS


class Marks:
    """Marks in the order of time and revision. Older ones are thinned out to keep their number."""

    def __init__(self, marks: Iterable[tuple[int, int]] = ()) -> None:
        """`marks` are pairs of a time and a revision, the oldest first."""
        self.times_ms = array("q")
        self.revisions = array("q")
        for time_ms, revision in marks:
            self.add(time_ms, revision)

    def add(self, time_ms: int, revision: int) -> None:
        """Record a mark. It replaces those that it contradicts, as after a clock was set back."""
        times_ms, revisions = self.times_ms, self.revisions
        kept = min(bisect_right(times_ms, time_ms), bisect_right(revisions, revision))
        if kept >= 2 and revisions[kept - 2] == revision:
            kept -= 1  # An idle time needs only its first and its last mark.
        for column, value in ((times_ms, time_ms), (revisions, revision)):
            del column[kept:]
            column.append(value)
            if len(column) > MARKS_MAX:
                del column[1 : MARKS_MAX // 2 : 2]

    def copy(self) -> "Marks":
        """Return marks that do not change with these."""
        copied = Marks()
        copied.times_ms, copied.revisions = self.times_ms[:], self.revisions[:]
        return copied

    def revision_at(self, time_ms: int) -> int | None:
        """Return a revision that has no change later than a time; None before the first mark."""
        count = bisect_right(self.times_ms, time_ms)
        return self.revisions[count - 1] if count else None

    def period_of(self, revision: int) -> Period:
        """Return when a revision was written."""
        place = bisect_left(self.revisions, revision)
        return Period(
            self.times_ms[place - 1] if place else None,
            self.times_ms[place] if place < len(self.times_ms) else None,
        )
