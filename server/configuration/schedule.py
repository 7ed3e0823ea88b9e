"""When a backup is due: cron expressions and intervals, which all members read alike.

Rule: pure. Times are whole seconds since 1970, and come in as arguments.
"""

import re
from collections.abc import Iterable
from datetime import UTC, datetime, tzinfo
from itertools import pairwise, product, takewhile
from typing import Final
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from attrs import frozen
from cronsim import CronSim, CronSimError

from net.observe import duration

CLOCK_SKEW_S_MAX: Final = 300
"""A backup that is dated further ahead comes from a wrong clock, and must not put off others."""
_MACROS: Final = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}
_CYCLE_START: Final = datetime(2000, 1, 1, tzinfo=UTC)
_CYCLE_YEARS: Final = 28
"""Dates and weekdays repeat after this many years."""
_ZONE: Final = re.compile(r"\s*(?:CRON_)?TZ=(\S*)\s*")
_EVERY: Final = "@every "
_CLOCK_CHANGE_S: Final = 3600


@frozen
class Schedule:
    """A cron expression of five fields, or of six with seconds first; or an interval."""

    expression: str
    zone: tzinfo = UTC
    every_s: int = 0
    """The interval of `@every`. It counts from 1970, not from a start, so that members agree."""

    @classmethod
    def parse(cls, text: str) -> "Schedule":
        """Return the schedule that a text means. Raises ValueError, which names the wrong field."""
        zone: tzinfo = UTC
        if named := _ZONE.match(text):
            zone, text = _zone_of(named[1]), text[named.end() :]
        if (every := text.strip()).startswith(_EVERY):
            every_ns = duration.parse(every.removeprefix(_EVERY).strip()) or 0
            if (every_s := every_ns // (1000 * duration.MILLISECOND_NS)) < 1:
                raise ValueError("@every needs a duration of at least a second, such as 6h")
            return cls(every, every_s=every_s)
        expression = _MACROS.get(text.strip(), text).replace("?", "*")
        try:
            first = next(CronSim(expression, _CYCLE_START), None)
        except CronSimError as fault:
            raise ValueError(str(fault).lower()) from fault
        if first is None:
            raise ValueError("no date matches")
        return cls(expression, zone)

    def latest_s(self, now_s: int) -> int:
        """Return the last scheduled time up to and including `now_s`."""
        if self.every_s:
            return now_s - now_s % self.every_s
        after = datetime.fromtimestamp(now_s + 1, self.zone)
        return int(next(CronSim(self.expression, after, reverse=True)).timestamp())

    def is_due(self, now_s: int, taken_s: Iterable[int]) -> bool:
        """Whether none of the good backups, taken at these times, serves the last scheduled time.

        So one backup makes up for all that were missed, and a cluster without any takes one now.
        """
        latest_s = self.latest_s(now_s)
        return not any(latest_s <= each <= now_s + CLOCK_SKEW_S_MAX for each in taken_s)

    def longest_gap_s(self) -> int:
        """Return the longest time between two scheduled backups. Cost: up to 50 ms."""
        if self.every_s:
            return self.every_s
        cron = CronSim(self.expression, _CYCLE_START)
        clock = product(cron.hours, cron.minutes, cron.seconds)
        times_s = sorted(3600 * hour + 60 * minute + second for hour, minute, second in clock)
        days = CronSim(" ".join(("0", "0", *self.expression.split()[-3:])), _CYCLE_START)
        end_year = _CYCLE_START.year + _CYCLE_YEARS
        pairs = takewhile(lambda pair: pair[0].year <= end_year, pairwise(days))
        between_days_s = max(int((later - day).total_seconds()) for day, later in pairs)
        within_day_s = max((later - time_s for time_s, later in pairwise(times_s)), default=0)
        gap_s = max(within_day_s, between_days_s - times_s[-1] + times_s[0])
        # A schedule for every hour goes on through a change of the clock; others wait for it.
        return gap_s + _CLOCK_CHANGE_S * (self.zone is not UTC and len(cron.hours) < 24)


def _zone_of(name: str) -> tzinfo:
    if name == "UTC":
        return UTC
    try:
        return ZoneInfo(name)
    except (ZoneInfoNotFoundError, ValueError, OSError) as fault:
        raise ValueError(f"this machine knows no time zone {name!r} (package tzdata)") from fault
