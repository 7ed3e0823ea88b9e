"""Times as people type them: `10m ago`, `14:03`, `yesterday 14:03`, RFC 3339.

Rule: a time without a zone is local, and a text that could mean two moments is refused. Commands
echo what they understood with `time_text`.
"""

import re
from datetime import UTC, date, datetime, time, timedelta, timezone, tzinfo
from typing import Final
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

import click

from server.archive.wording import time_text as time_text

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_YEARS: Final = range(1971, 9000)
_CHARACTERS_MAX: Final = 100
_UNITS_S: Final = {
    name: seconds
    for seconds, names in {
        1: "s sec secs second seconds",
        60: "m min mins minute minutes",
        3600: "h hr hrs hour hours",
        86_400: "d day days",
        604_800: "w week weeks",
    }.items()
    for name in names.split()
}
_AMOUNT: Final = r"([0-9]+(?:\.[0-9]+)?) ?([a-z]+) ?"
_AGO: Final = re.compile(rf"-?(?P<amounts>(?:{_AMOUNT})+?)(?:ago)?")
_MOMENT: Final = re.compile(
    r"(?:(?P<day>today|yesterday|[0-9]{4}-[0-9]{2}-[0-9]{2})[T ])?"
    r"(?P<hour>[0-9]{1,2}):(?P<minute>[0-9]{2})"
    r"(?::(?P<second>[0-9]{2})(?:[.,](?P<fraction>[0-9]+))?)?"
    r"(?: ?(?P<half>[ap]m)\b)? ?(?P<zone>[-+][0-9]{2}(?::?[0-5][0-9])?|[a-z][\w/+-]*)?",
    re.IGNORECASE | re.ASCII,
)
_EXAMPLES: Final = 'write it as "10m ago", "14:03", "yesterday 14:03" or 2026-12-26T14:03:00Z'


def parse_time(text: str, now: datetime) -> datetime:
    """Return the moment that a text names, with a zone. Raises ValueError, with a sentence.

    The zone of `now` is the local one; without a zone it is this machine's. A time of day without a
    date is the last one up to `now`.
    """
    words = " ".join(text.split())
    if len(words) > _CHARACTERS_MAX:
        raise ValueError(f"that is too long for a time: {_EXAMPLES}")
    try:
        found = _ago(words.lower(), now) or _moment(words, now)
    except (OverflowError, OSError):
        found = _EPOCH
    if found is None:
        raise ValueError(f"{words!r} is no time: {_EXAMPLES}")
    if found.year not in _YEARS:
        raise ValueError(f"{words!r} is too far from today")
    return found


def ms_of(moment: datetime) -> int:
    """Return a moment with a zone in milliseconds since 1970."""
    return (moment - _EPOCH) // timedelta(milliseconds=1)


class _Time(click.ParamType[datetime]):
    name = "time"

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> datetime:
        if isinstance(value, datetime):
            return value
        try:
            return parse_time(str(value), datetime.now())
        except ValueError as fault:
            self.fail(f"{fault}.", param, ctx)


TIME: Final = _Time()
"""The type of an option that takes a time."""


def _ago(words: str, now: datetime) -> datetime | None:
    if words == "now":
        return now.astimezone(UTC)
    if not _AGO.fullmatch(words):
        return None
    amounts = re.findall(_AMOUNT, words.removesuffix("ago"))
    if not amounts or any(unit not in _UNITS_S for _, unit in amounts):
        return None
    seconds = sum(float(number) * _UNITS_S[unit] for number, unit in amounts)
    return now.astimezone(UTC) - timedelta(seconds=seconds)


def _moment(words: str, now: datetime) -> datetime | None:
    found = _MOMENT.fullmatch(words)
    if found is None:
        return None
    zone = _zone(found["zone"]) if found["zone"] else now.tzinfo
    here = now.astimezone(zone)
    day = (found["day"] or "").lower()
    try:
        clock = _clock(found)
        on = date.fromisoformat(day) if day[:1].isdigit() else here.date()
    except ValueError as fault:
        raise ValueError(f"{words!r} is no time: {fault}") from None
    is_to_come = datetime.combine(on, clock, zone).timestamp() > now.timestamp()
    if day == "yesterday" or (not day and is_to_come):
        on -= timedelta(days=1)
    first, second = (datetime.combine(on, clock.replace(fold=each), zone) for each in (0, 1))
    if first.timestamp() != second.timestamp():
        raise ValueError(f"the clocks changed around {words!r}: add an offset, such as +01:00")
    return first if zone else first.astimezone()


def _clock(found: re.Match[str]) -> time:
    hour = int(found["hour"])
    if found["half"]:
        if not 1 <= hour <= 12:
            raise ValueError("hour must be in 1..12")
        hour = hour % 12 + 12 * (found["half"].lower() == "pm")
    microseconds = int((found["fraction"] or "")[:6].ljust(6, "0"))
    return time(hour, int(found["minute"]), int(found["second"] or 0), microseconds)


def _zone(name: str) -> tzinfo:
    if name.upper() in ("Z", "UTC", "GMT"):
        return UTC
    try:
        if name[0] in "+-":
            offset = timedelta(hours=int(name[1:3]), minutes=int(name[3:].lstrip(":") or 0))
            return timezone(-offset if name[0] == "-" else offset)
        # Abbreviations such as CST name several zones, and CET would follow summer time.
        if "/" in name:
            return ZoneInfo(name)
    except (ValueError, ZoneInfoNotFoundError, OSError):
        pass
    raise ValueError(f"{name!r} is no zone: write UTC, +01:00, or a name such as Europe/Berlin")
