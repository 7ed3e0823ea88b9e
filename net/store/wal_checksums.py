"""Checks the frames of a WAL that is in use.

SQLite verifies them only when it recovers a WAL. While the store is open, a bit that flips there
would get into copies unnoticed, and a checkpoint would give its page a valid checksum.

A frame's checksum is that of a page (`pages`), but for three things: it continues the previous
frame's, begins with eight bytes of the frame's header, and covers the page's last eight bytes.
Those are folded into a copy of the page, so that SQLite does the rest: about 1 ms a MiB.
"""

from contextlib import closing
from struct import Struct
from typing import Final

from net.disk import File
from net.store.connection import PAGE_SIZE
from net.store.pages import PAGES_AT_ONCE, PageCheck

_HEADER_BYTES: Final = 32
_FRAME_HEADER_BYTES: Final = 24
_FRAME_BYTES: Final = _FRAME_HEADER_BYTES + PAGE_SIZE
_LITTLE_ENDIAN: Final = bytes.fromhex("377f0682")
"""The magic of a WAL whose checksums read words as cksumvfs does."""
_WORDS: Final = Struct("<2I")
_STATED: Final = Struct(">2I")
_MASK: Final = 0xFFFF_FFFF


def first_bad_frame(wal: File, begin: int, end: int) -> int | None:
    """Return the first damaged one of the committed frames [begin, end), counted from 0."""
    if wal.read(0, len(_LITTLE_ENDIAN)) != _LITTLE_ENDIAN:
        return None
    with closing(PageCheck()) as check:
        for first in range(begin, end, PAGES_AT_ONCE):
            count, at = min(PAGES_AT_ONCE, end - first), _HEADER_BYTES + first * _FRAME_BYTES
            before = wal.read((at - PAGE_SIZE if first else at) - _STATED.size, _STATED.size)
            data = wal.read(at, count * _FRAME_BYTES)
            if len(data) < count * _FRAME_BYTES:
                return first + len(data) // _FRAME_BYTES
            if bad := check.bad(_as_pages(memoryview(data), before)):
                return first + bad[0]
    return None


def _as_pages(frames: memoryview, before: bytes) -> bytes:
    """Return pages whose checksums are right if those of the frames are."""
    parts: list[bytes | memoryview] = []
    first, second = _STATED.unpack(before)
    for at in range(0, len(frames), _FRAME_BYTES):
        page = frames[at + _FRAME_HEADER_BYTES : at + _FRAME_BYTES]
        x, y = _WORDS.unpack_from(frames, at)
        first += x + second
        second += y + first
        x, y = _WORDS.unpack_from(page)
        parts += (_WORDS.pack((x + first + second) & _MASK, (y + second) & _MASK), page[8:-8])
        first, second = _STATED.unpack_from(frames, at + _FRAME_HEADER_BYTES - _STATED.size)
        x, y = _WORDS.unpack_from(page, PAGE_SIZE - _WORDS.size)
        earlier = second - y - first
        parts.append(_WORDS.pack((first - x - earlier) & _MASK, earlier & _MASK))
    return b"".join(parts)
