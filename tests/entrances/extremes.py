"""The kinds of extreme that a batch can turn on, their values, and the ladders of their sweeps.

No value here contains `://`, so none is a URL that a member could dial.
"""

from collections.abc import Iterable
from enum import Enum, auto
from random import Random


class Kind(Enum):
    """One way in which a request is extreme."""

    DEEP = auto()
    WIDE = auto()
    BUSHY = auto()
    """Wide on several levels."""
    HUGE = auto()
    NUMBERS = auto()
    ENUMS = auto()
    TEXT = auto()
    """Not UTF-8, or with characters that parsers, logs and formats treat specially."""
    DIGITS = auto()
    """Text that one function takes for a number, and another does not."""
    MISTYPED = auto()
    DAMAGED = auto()
    """Bytes that are not protobuf or JSON."""
    ENVELOPE = auto()
    """Odd headers, targets and framing."""
    TOKENS = auto()
    ABANDONED = auto()
    """Canceled, dropped, or never read."""
    BURST = auto()
    """Many copies at once."""


SWEPT = (Kind.DEEP, Kind.WIDE, Kind.BUSHY, Kind.HUGE)
"""Kinds with a magnitude."""

NUMBERS = (
    0, -1, -2, -(1 << 31), -(1 << 63), 1 - (1 << 63), 255, 256, 65_536, (1 << 31) - 1, 1 << 31,
    1 << 32, 9_000_000_000, 9_000_000_001, 1 << 53, 1 << 62, (1 << 63) - 2, (1 << 63) - 1,
    1 << 63, (1 << 64) - 1, 1 << 64,
)  # fmt: skip
ENUMS = (-1, 3, 4, 5, 7, 99, 127, 128, 255, 256, 65_536, (1 << 31) - 1, -(1 << 31))
TEXTS = (
    b"", b"\0", b"a\0b", b"\xff", b"\xff\xff\xff", b"\x80", b"\xc0\x80", b"\xe2\x82",
    b"\xed\xa0\x80", b"a\xed\xbf\xbf", b"\xf4\x90\x80\x80", b" ", b"\n", b"a\r\nb", b'"', b"'",
    b"\\", b"%s%n{0}", b"%ff%", b"[", b"<b>", b",", b"\x1b[2J", b"\x7f",
    *(text.encode() for text in ("\u2603", "\U0010ffff", "\ufeff", "\u2028", "\u0130\xdf", "\x85")),
)  # fmt: skip
DIGITS = (
    *(text.encode() for text in ("\xb2", "\u0663", "1\u0663", "\uff11\uff12", "\u2460", "\xbd")),
    b"\xb2", b"\xb9\xb3", b"1_0", b"+1", b"-1", b"-0", b" 1", b"0x10", b"1.5", b"1e9", b"1e999",
    b"1e-999", b"1e99999999", b"nan", b"inf", b"9" * 19, b"9" * 20, b"9" * 400, b"9" * 4_301,
    b"0" * 4_400 + b"1", b"1e" + b"9" * 4_400, b"0." + b"0" * 4_400 + b"1", b"3.\xd9\xa6.0",
)  # fmt: skip
FILLERS = (b"a", b"a", b"a", b"\0", b"\xff", b"9", b'"', b"/", b" ", "\u2603".encode())

_DEPTHS = (8, 16, 24, 32, 42, 49, 64, 100, 128, 250, 330, 500, 1_000, 5_000, 100_000)
_WIDTHS = (16, 64, 128, 256, 512, 1_024, 2_000, 10_000, 32_768, 65_536, 200_000, 700_000)
_FANS = (2, 3, 8, 16, 25, 32, 42, 64, 127)
_SIZES = (72, 256, 4_096, 16_384, 32_768, 65_536, 1 << 20, 2 << 20)
_GRPC_OVERHEAD_BYTES = 512 << 10
_RUNGS = 3


def sweep(chance: Random, kind: Kind, request_limits: Iterable[int]) -> list[int]:
    """Return rising magnitudes: at and beside some limits, and between them."""
    if kind is Kind.HUGE:
        limit = chance.choice(list(request_limits))
        near = (limit - chance.randrange(2, 80), limit - 17, limit, limit + 1)
        beyond = limit + _GRPC_OVERHEAD_BYTES + chance.choice((-64, 0, 1))
        size = chance.choice(_SIZES)
        return sorted({size - 1, size + 64, *chance.sample(near, 2), beyond})
    if kind is Kind.DEEP:
        # Just below Python's limit of recursion, one parser passes and the next one fails.
        close = range(900 + chance.randrange(8), 1_000, 8)
        return sorted([*(depth + chance.choice((-1, 0, 1)) for depth in _DEPTHS), *close])
    ladder = _WIDTHS if kind is Kind.WIDE else _FANS
    rungs = chance.sample(ladder, _RUNGS)
    beside = {rung + step for rung in rungs for step in chance.sample((-1, 0, 1), 2)}
    return sorted({*beside, chance.randint(min(rungs), max(rungs))})


def filling(chance: Random, size_bytes: int) -> bytes:
    """Return about that many bytes. It takes one draw, so a sweep differs in the size alone."""
    filler = chance.choice(FILLERS)
    return filler * (max(size_bytes, 0) // len(filler))


def damaged(chance: Random, data: bytes) -> bytes:
    """Return the bytes cut, changed, doubled or replaced."""
    at = chance.randint(0, len(data))
    noise = chance.randbytes(chance.choice((1, 1, 2, 9, 200)))
    return chance.choice(
        (
            data[:at],
            data[at:],
            data[:at] + noise + data[at + len(noise) :],
            data[:at] + noise + data[at:],
            data[:at] + b"\xff" * 11 + data[at:],
            data + data,
            noise,
        )
    )
