"""Reads whole numbers that people write."""

from typing import Final

_DIGITS_MAX: Final = 20
"""Those of 2^64. Python's `int` raises for thousands of digits."""


def whole(text: str, most: int) -> int | None:
    """Return the number from 0 to `most` that ASCII digits mean; None for any other text."""
    digits = text.lstrip("0") or "0"
    if not (text.isascii() and text.isdecimal()) or len(digits) > _DIGITS_MAX:
        return None
    return int(digits) if int(digits) <= most else None
