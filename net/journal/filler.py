"""The bytes of a segment where nothing was written yet. They tell a torn write from damage.

INV-TEAR-IS-NO-DAMAGE: a batch is written only over filler that is durable. A power loss leaves each
sector old or new, and batches begin and end at multiples of 8 bytes. So a torn batch still contains
a word of filler. One that has none was written whole, and may have been acknowledged.

Zeros would not do: values contain them, and so do the sectors that a disk or fsck has lost.
"""

from bisect import bisect_left
from typing import Final

from net.disk import File

WORD: Final = b"\xf5\xc1\xfa\xc0\xf7\xfd\xf9\xfb"
"""Repeated from the start of the file. None of these bytes occurs in UTF-8."""
WORD_BYTES: Final = len(WORD)


def filler(size_bytes: int) -> bytes:
    """Return filler for an offset that is a multiple of 8."""
    return (WORD * -(-size_bytes // WORD_BYTES))[:size_bytes]


def is_unfinished(image: bytes, start: int, end: int) -> bool:
    """Whether a write from `start` to `end` has not reached the disk, or only in part."""
    return image.find(WORD, start, end) >= 0


def written_bytes(data: bytes) -> int:
    """Return the size of data without the words of filler at its end."""
    size = len(data)
    blank, starts = memoryview(filler(size)), range(0, size, WORD_BYTES)
    words = bisect_left(starts, True, key=lambda start: data.endswith(blank[start:]))
    return min(size, words * WORD_BYTES)


def fill(file: File, start: int, end: int, write_bytes: int = 1 << 20) -> None:
    """Write filler from `start` to `end`, durably. Raises DiskFull."""
    piece = filler(min(write_bytes, end - start))
    for offset in range(start, end, write_bytes):
        file.write(offset, piece[: end - offset])
    file.datasync()


def erase(file: File, start: int, end: int) -> None:
    """Replace the remains of unfinished writes by filler, durably. Raises DiskFull.

    After a failed sync the page cache shows filler that the disk lacks. So the last word stays
    until the others are durable, and makes the next start erase them again.
    """
    if start < end:
        last = (end - 1) // WORD_BYTES * WORD_BYTES
        fill(file, start, last)
        fill(file, last, end)
