"""Numbers as people read them."""

from typing import Final

_UNITS: Final = (("days", 86_400), ("h", 3_600), ("min", 60))


def span_text(seconds: float) -> str:
    """Return a duration in one unit: `90 s`, `5 min`, `12 days`."""
    unit, size = next((each for each in _UNITS if seconds >= 2 * each[1]), ("s", 1))
    return f"{max(seconds, 0) / size:,.0f} {unit}"


def percent(part: int, whole: int) -> int:
    """Return a share, rounded down; 0 of nothing."""
    return part * 100 // whole if whole > 0 else 0


def rate_text(per_s: float) -> str:
    """Return `0`, `0.2`, `50`, `1,200`."""
    return f"{max(per_s, 0.1):.1f}" if 0 < per_s < 9.95 else f"{per_s:,.0f}"


def counted(count: int, noun: str) -> str:
    """Return `1 key`, `1,200 keys`."""
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


def prefix_text(prefix: str) -> str:
    """Return a prefix, or a name for the empty one."""
    return prefix or "(no prefix)"
