"""Reads the Raft log in the directory of a dqlite node, which may be running.

    <first>-<last>  a closed segment, named by its indexes
    open-<number>   an open segment: it continues the one before, and zeros follow its last batch
    segment         format u64 (1), then batches
    batch           checksum of the header u32, of the data u32; header: count u64, and for each
                    entry term u64, kind u8, 3 unused, size u32; data: each entry, padded to 8 bytes

All numbers are little-endian. Source: dqlite v1.18 src/raft/uv_segment.c, uv.c (behaviour, not
code).
"""

import os
import re
from collections.abc import Generator, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from struct import Struct
from typing import BinaryIO, Final, NamedTuple
from zlib import crc32

from net.store.errors import StoreError

FORMAT: Final = 1
_CLOSED: Final = re.compile(r"(\d{16})-(\d{16})")
_OPEN: Final = re.compile(r"open-(\d+)")
_BATCH: Final = Struct("<IIQ")
_ENTRY: Final = Struct("<QB3xI")
_WORD_BYTES: Final = 8
_BLOCK_BYTES: Final = 4096
_ENTRIES_MAX: Final = 1 << 19
"""More entry headers do not fit into a segment."""
_MIRROR: Final = bytes(int(f"{byte:08b}"[::-1], 2) for byte in range(256))


class Entry(NamedTuple):
    """One entry of the log; `number` is its Raft index."""

    number: int
    term: int
    kind: int
    data: bytes


class _Segment(NamedTuple):
    file: BinaryIO
    first: int
    last: int
    """Both are 0 for an open segment."""


class _BadBatch(StoreError):
    """A batch that is damaged or not written completely, and where it would end."""

    def __init__(self, file: BinaryIO, at: int, end: int) -> None:
        super().__init__(f"{file.name} is damaged at {at}")
        self.end = end


def entries(directory: str, since: int, *, snapshot: int, is_running: bool) -> Iterator[Entry]:
    """Yield the entries from an index on. The caller must check that none is missing.

    `snapshot` is the index of the newest snapshot, or 0. An unfinished last batch is left out:
    the node has not acknowledged it. Raises StoreError for damage, and OSError.
    """
    with _segments(directory, since) as segments:
        number = snapshot + 1
        for segment in segments:
            try:
                number = yield from _read(
                    segment.file, segment.first or number, since, is_running=is_running
                )
            except _BadBatch as bad:
                is_tail = segment is segments[-1] and not segment.last
                if is_tail and (is_running or _is_blank(segment.file, bad.end + _BLOCK_BYTES)):
                    return
                raise
            if segment.last and number != segment.last + 1:
                raise StoreError(f"{segment.file.name} is damaged: it ends at entry {number - 1}")


def checksum(data: bytes) -> int:
    """Return dqlite's CRC-32: zlib's with all bits mirrored, and not inverted."""
    mirrored = crc32(data.translate(_MIRROR), 0xFFFFFFFF) ^ 0xFFFFFFFF
    return int.from_bytes(mirrored.to_bytes(4, "big").translate(_MIRROR), "little")


@contextmanager
def _segments(directory: str, since: int) -> Generator[Sequence[_Segment]]:
    """Open the segments of one moment: a running node renames and deletes them."""
    while True:
        names = _names(directory, since)
        with ExitStack() as opened:
            try:
                files = [opened.enter_context(open(path, "rb", 0)) for path, _, _ in names]
            except FileNotFoundError:
                if names == _names(directory, since):
                    raise
                continue
            # Newest first: once a segment is in use, all before it are complete.
            used = [_Segment(file, first, last)
                    for file, (_, first, last) in zip(files[::-1], names[::-1], strict=True)
                    if last or any(_at(file, 0, _BLOCK_BYTES))]  # fmt: skip
            if names == _names(directory, since):
                yield used[::-1]
                return


def _names(directory: str, since: int) -> list[tuple[str, int, int]]:
    """Return path, first and last index of the segments that are needed, in order."""
    names = sorted(os.listdir(directory))
    closed = [
        (each[0], int(each[1]), int(each[2])) for each in map(_CLOSED.fullmatch, names) if each
    ]
    opened = sorted((int(each[1]), each[0]) for each in map(_OPEN.fullmatch, names) if each)
    # The last closed segment tells where the open ones begin.
    needed = [each for each in closed if each[2] >= since] or closed[-1:]
    needed += [(name, 0, 0) for _, name in opened]
    return [(os.path.join(directory, name), first, last) for name, first, last in needed]


def _read(
    file: BinaryIO, number: int, since: int, *, is_running: bool
) -> Generator[Entry, None, int]:
    """Yield a segment's entries from `since` on; return the index after its last one."""
    found = int.from_bytes(_at(file, 0, _WORD_BYTES), "little")
    if found != FORMAT:
        raise StoreError(
            f"{file.name} has format {found}, and Trine reads dqlite's format {FORMAT}"
        )
    at = _WORD_BYTES
    while any(head := _at(file, at, _BATCH.size)):
        header_sum, data_sum, count = _BATCH.unpack(head.ljust(_BATCH.size, b"\0"))
        header = _at(file, at + _WORD_BYTES, _WORD_BYTES + min(count, _ENTRIES_MAX) * _ENTRY.size)
        if (
            not count
            or len(header) != _WORD_BYTES + count * _ENTRY.size
            or checksum(header) != header_sum
        ):
            raise _BadBatch(file, at, at)
        described: list[tuple[int, int, int]] = list(_ENTRY.iter_unpack(header[_WORD_BYTES:]))
        begin = at + _WORD_BYTES + len(header)
        end = begin + sum(size + -size % _WORD_BYTES for _, _, size in described)
        if number + count > since:
            data = _at(file, begin, end - begin)
            if len(data) != end - begin or checksum(data) != data_sum:
                raise _BadBatch(file, at, end)
            yield from (each for each in _split(number, described, data) if each.number >= since)
        number, at = number + count, end
    if not is_running and not _is_blank(file, at):
        raise _BadBatch(file, at, at)
    return number


def _split(first: int, described: Sequence[tuple[int, int, int]], data: bytes) -> Iterator[Entry]:
    at = 0
    for number, (term, kind, size) in enumerate(described, first):
        yield Entry(number, term, kind, data[at : at + size])
        at += size + -size % _WORD_BYTES


def _is_blank(file: BinaryIO, at: int) -> bool:
    """Whether a file has only zeros from an offset on."""
    rest = _at(file, at, os.fstat(file.fileno()).st_size)
    return rest == bytes(len(rest))


def _at(file: BinaryIO, offset: int, size: int) -> bytes:
    """Return bytes of a file. `pread` allocates all that it is asked for, before it reads."""
    if size > _BLOCK_BYTES:
        size = max(0, min(size, os.fstat(file.fileno()).st_size - offset))
    return os.pread(file.fileno(), size, offset)
