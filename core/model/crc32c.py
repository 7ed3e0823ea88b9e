"""CRC-32C (Castagnoli), which etcd uses for HashKV and in its write-ahead log.

The standard library has only CRC-32. A CRC is the remainder of a message, read as a polynomial over
GF(2), so the front of a long message can be *folded* onto the rest: in place of `front * x**k` goes
`front * (x**k mod P)`, which has the same remainder and is shorter. With Python's big integers that
is a few shifts and XORs at the speed of memory: 400 MB/s, against 10 MB/s byte by byte.
"""

from collections.abc import Sequence
from functools import cache
from typing import NamedTuple

_BLOCK_BYTES = 1 << 16

_POLYNOMIAL = 0x82F63B78  # Bit-reversed, as all of this file: the highest bit is x**0.
_MASK = 0xFFFFFFFF
_SHORT_BYTES = 32

_SPARSE_DEGREE = 6777
_SPARSE_REST = 484, 100, 0
"""x**6777 = x**484 + x**100 + 1 modulo the polynomial: found by search, checked by a test.

Any other power that long has about 16 terms. Squaring both sides gives the same for twice the
degrees, and so on.
"""


class _Fold(NamedTuple):
    """One step that makes a message shorter."""

    front_bits: int
    mask: int
    shifts: tuple[int, ...]


def crc32c(data: bytes, before: int = 0) -> int:
    """Return the CRC of `data`. `before`: the CRC of the bytes that precede it, if any."""
    crc = before ^ _MASK
    for at in range(0, len(data), _BLOCK_BYTES):
        crc = _register(data[at : at + _BLOCK_BYTES], crc)
    return crc ^ _MASK


class Checksum:
    """The CRC of a message in small pieces. It gathers them, because long ones cost less."""

    __slots__ = ("_crc", "_pieces", "_waiting_bytes")

    def __init__(self) -> None:
        self._crc = 0
        self._pieces: list[bytes] = []
        self._waiting_bytes = 0

    def add(self, pieces: Sequence[bytes]) -> None:
        """Add pieces at the end."""
        self._pieces += pieces
        self._waiting_bytes += sum(map(len, pieces))
        if self._waiting_bytes >= _BLOCK_BYTES:
            data = b"".join(self._pieces)
            whole = len(data) // _BLOCK_BYTES * _BLOCK_BYTES
            self._crc = crc32c(data[:whole], self._crc)
            self._pieces = [data[whole:]]
            self._waiting_bytes -= whole

    @property
    def value(self) -> int:
        """The CRC of all pieces so far."""
        return crc32c(b"".join(self._pieces), self._crc)


def _register(data: bytes, crc: int) -> int:
    """Return the CRC's shift register after `data`, which is at most one block."""
    size = len(data)
    if size <= 2 * _SHORT_BYTES:
        return _short(data, crc)
    # The register is XORed into the first bytes, and then zeros in front change nothing: so
    # messages of all sizes share a few plans.
    whole = 1 << (size - 1).bit_length()
    message = (int.from_bytes(data, "little") ^ crc) << (whole - size) * 8
    for front_bits, mask, shifts in _plan(whole):
        front = message & mask
        message >>= front_bits
        for shift in shifts:
            message ^= front << shift
    return _short(message.to_bytes(_SHORT_BYTES, "little"), 0)


def _short(data: bytes, crc: int) -> int:
    table = _table()
    for byte in data:
        crc = table[(crc ^ byte) & 0xFF] ^ crc >> 8
    return crc


@cache
def _table() -> tuple[int, ...]:
    """Return the register after each of the 256 possible bytes."""
    return tuple(_times_x(byte, 8) for byte in range(256))


def _times_x(register: int, times: int) -> int:
    for _ in range(times):
        register = register >> 1 ^ (_POLYNOMIAL if register & 1 else 0)
    return register


@cache
def _plan(size_bytes: int) -> tuple[_Fold, ...]:
    """Return the folds from a message of this size to one of `_SHORT_BYTES`."""
    bits = size_bytes * 8
    folds: list[_Fold] = []
    while bits > _SHORT_BYTES * 8:
        front, shifts = _sparse_fold(bits) or _dense_fold(bits)
        folds.append(_Fold(front, (1 << front) - 1, shifts))
        bits -= front
    return tuple(folds)


def _sparse_fold(bits: int) -> tuple[int, tuple[int, ...]] | None:
    """Return the fold by three terms that shortens a message most; None for a short one."""
    best: tuple[int, tuple[int, ...]] = 0, ()
    scale = 1
    while (degree := _SPARSE_DEGREE * scale) < bits:
        front = min(degree - _SPARSE_REST[0] * scale, bits - degree) // 8 * 8
        shifts = tuple(degree - front - rest * scale for rest in _SPARSE_REST)
        best = max(best, (front, shifts))
        scale *= 2
    return best if best[0] else None


def _dense_fold(bits: int) -> tuple[int, tuple[int, ...]]:
    """Return the fold of the front half onto the rest, by all terms of x**k mod P."""
    # Terms reach up to x**31, which has to lie behind the front.
    front = min((bits - 32) // 16 * 8, bits - _SHORT_BYTES * 8)
    power = _times_x(1 << 31, bits - front)
    terms = (31 - place for place in range(32) if power >> place & 1)
    return front, tuple(bits - 2 * front - term for term in terms)
