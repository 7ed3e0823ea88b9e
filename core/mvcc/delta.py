"""Delta encoding: bytes as their difference from similar bytes, the base. Never stored or sent.

A delta is the number of its steps (one byte), the steps, then all new bytes. A step takes some new
bytes, then copies a stretch of the base. New bytes that no step takes are the end.
"""

from struct import Struct

STEPS_MAX = 32
"""Bounds the time of `restored`."""
DELTA_BYTES_MAX = 0xFFFF

_FEW_BYTES = 128
_STEP = Struct(">HII")
"""Number of new bytes, start and end of the stretch of the base."""


def delta_of(target: bytes, base: bytes, bytes_max: int, match_bytes: int) -> bytes | None:
    """Return the delta that turns `base` into `target`; None if it would exceed `bytes_max`.

    It copies only stretches of `match_bytes` (at least 1) or more. The longer it finds none, the
    further it looks, at fewer places: unrelated bytes cost O(log bytes_max) searches.
    """
    room = min(bytes_max, DELTA_BYTES_MAX) - 1
    steps: list[bytes] = []
    news: list[bytes] = []
    done = missed = expected = 0
    view = memoryview(target)
    while (at := done + missed) + match_bytes <= len(target) and len(steps) < STEPS_MAX:
        if missed > room:
            return None
        wanted, reach = target[at : at + match_bytes], 64 + 16 * missed
        start = base.find(wanted, expected, expected + reach + match_bytes)
        if start < 0:
            start = base.find(wanted, max(0, expected - reach), expected + match_bytes)
        if start < 0:
            missed += 4 + missed // 2
            continue
        size = _common_bytes(view[at:], base, start)
        expected = start + size
        steps.append(_STEP.pack(missed, start, expected))
        news.append(target[done:at])
        room -= _STEP.size + missed
        done, missed = at + size, 0
    if len(target) - done > room:
        return None
    return b"".join((bytes((len(steps),)), *steps, *news, target[done:]))


def restored(delta: bytes, base: bytes) -> bytes:
    """Return the `target` from which `delta_of` made this delta."""
    at = 1 + delta[0] * _STEP.size
    pieces: list[bytes] = []
    for count, start, end in _STEP.iter_unpack(delta[1:at]):
        pieces += (delta[at : at + count], base[start:end])
        at += count
    pieces.append(delta[at:])
    return b"".join(pieces)


def restored_size(delta: bytes) -> int:
    """Return the length of what `restored` returns, without copying it."""
    at = 1 + delta[0] * _STEP.size
    copied: int = sum(end - start for _, start, end in _STEP.iter_unpack(delta[1:at]))
    return len(delta) - at + copied


def _common_bytes(rest: memoryview, base: bytes, start: int) -> int:
    """Return the length of the common prefix of `rest` and `base[start:]`.

    It bisects down to a few bytes, near the beginning first, and compares those as numbers.
    """
    low, high = 0, min(len(rest), len(base) - start)
    middle = _FEW_BYTES
    while high - low > _FEW_BYTES:
        if base.startswith(rest[low:middle], start + low):
            low = middle
        else:
            high = middle
        middle = (low + high) // 2
    unlike = int.from_bytes(rest[low:high]) ^ int.from_bytes(base[start + low : start + high])
    return high - (unlike.bit_length() + 7) // 8
