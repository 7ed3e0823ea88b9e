"""Writes times and durations as Kubernetes' JSON has them.

Rule: pure.
"""

from datetime import datetime, timedelta
from typing import Final

from server.objects.nodes import UnreadableError

_EPOCH: Final = datetime(1970, 1, 1)
_SECOND_NS: Final = 10**9


def time_text(seconds: int, nanos: int | None) -> str:
    """Return RFC 3339 in UTC, with microseconds if `nanos` is given. Raises UnreadableError."""
    try:
        moment = _EPOCH + timedelta(seconds=seconds, microseconds=(nanos or 0) // 1000)
    except OverflowError as fault:
        raise UnreadableError from fault
    return moment.isoformat(timespec="seconds" if nanos is None else "microseconds") + "Z"


def duration_text(nanos: int) -> str:
    """Return a duration as Go writes it: `1h0m2.5s`, `20ms`."""
    if nanos <= 0:
        return "-" + duration_text(-nanos) if nanos else "0s"
    for digits, unit in ((0, "ns"), (3, "\u00b5s"), (6, "ms")):
        if nanos < 10 ** (digits + 3):
            return _decimal(nanos, digits) + unit
    minutes, rest = divmod(nanos, 60 * _SECOND_NS)
    hours = f"{minutes // 60}h" if minutes >= 60 else ""
    return hours + (f"{minutes % 60}m" if minutes else "") + _decimal(rest, 9) + "s"


def _decimal(number: int, digits: int) -> str:
    whole, fraction = divmod(number, 10**digits)
    return f"{whole}.{fraction:0{digits}}".rstrip("0").removesuffix(".")
