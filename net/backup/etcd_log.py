"""Reads etcd's write-ahead log: the entries that a stopped etcd's database does not have yet.

etcd writes its database every 100 ms. After `kill -9` or a loss of power, writes that it
acknowledged may be in the log alone.

    file     <sequence>-<first index>.wal, 16 hexadecimal digits each; zeros follow the last frame
    frame    size u64: bits 0-55 of the record, 56-58 of the padding; a storagepb.Record; padding
    record   of the types below; its CRC-32C is that of all data so far, and type 4 begins a file

A power loss can tear the last write, which has several records: its sectors reach the disk in any
order. As in etcd, the first broken record of the last file ends the log if one of its sectors is
empty. Any other broken record is damage.

Source: etcd v3.7 server/storage/wal (behaviour, not code).
"""

import os.path
import re
from collections.abc import Generator, Iterator, Sequence
from contextlib import contextmanager
from itertools import pairwise
from typing import Final, NamedTuple

from google.protobuf.message import DecodeError

from core.model.crc32c import crc32c
from net.backup.source import COUNTER_MAX
from net.disk import Disk
from net.pb import storage_pb2
from net.pb.storage_pb2 import Entry, HardState, Record
from net.store.errors import StoreError

_NAME: Final = re.compile(r"[0-9a-f]{16}-([0-9a-f]{16})\.wal")
_METADATA, _ENTRY, _STATE, _CRC = 1, 2, 3, 4
_HEAD_BYTES: Final = 8
_SIZE_MASK: Final = (1 << 56) - 1
_SECTOR_BYTES: Final = 512
_RECORD_HEAD: Final = re.compile(
    rb"\x08[\x01-\x7f]\x10[\x80-\xff]{0,4}[\x00-\x7f]\x1a([\x80-\xff]{0,8}[\x01-\x7f])"
)
"""Type and checksum of a record, and the size of its data."""
_NORMAL: Final = 0


class Tear(NamedTuple):
    """Where the last file ends before its bytes do, and what the records behind that place say."""

    path: str
    at: int
    last_index: int
    """Of the last whole entry behind it; 0 if there is none."""
    commit_index: int
    """The highest commit index behind it; 0 if there is none."""


class Log(NamedTuple):
    """The identity in a log, and its last entries."""

    member_id: int
    cluster_id: int
    commit_index: int
    """The newest commit index that was written; later entries may be committed as well."""
    entries: Sequence[Entry]
    tear: Tear | None = None


class _Frame(NamedTuple):
    at: int
    data: bytes
    record: Record | None
    """None if the data is no record. Without data the file ends inside the frame."""
    end: int


def read(disk: Disk, directory: str, after: int) -> Log:
    """Return a log with its entries after an index, up to a tear.

    Raises StoreError if entries are missing or damaged.
    """
    log, first, last = _read(disk, directory, after, has_requests=True)
    if first > after + 1:
        raise StoreError(
            f"{directory} begins at entry {first}, the database ends at {after}: files of two "
            "directories were mixed"
        )
    if log.commit_index > max(last, after):
        raise StoreError(
            f"{directory} is damaged: it ends at entry {max(last, after)}, but entry "
            f"{log.commit_index} was committed"
        )
    return log


def configuration_changes(disk: Disk, directory: str, after: int) -> Sequence[Entry] | None:
    """Return the changes of members after an index; None if the log no longer reaches back to it.

    Raises StoreError. Memory: that of one file.
    """
    log, first, _ = _read(disk, directory, after, has_requests=False)
    return log.entries if first <= after + 1 else None


def _read(disk: Disk, directory: str, after: int, *, has_requests: bool) -> tuple[Log, int, int]:
    """Return a log, and its first and last index above `after`; 0 where it has none."""
    metadata, state = storage_pb2.Metadata(), HardState()
    entries: list[Entry] = []
    paths = _files(disk, directory, after)
    crc = first = last = 0
    tear = None
    for path in paths:
        records, crc, tear = _checked(_content(disk, path), crc, path, is_last=path == paths[-1])
        with _parsing(path):
            for record in records:
                if record.type == _METADATA:
                    metadata.ParseFromString(record.data)
                elif record.type == _STATE:
                    state.ParseFromString(record.data)
                elif record.type == _ENTRY:
                    entry = Entry.FromString(record.data)
                    _make_way(entries, entry, last)
                    last = entry.Index if entry.Index > after else 0
                    first = min(first, last) or last
                    if last and (has_requests or entry.Type != _NORMAL):
                        entries.append(entry)
    if not metadata.NodeID or not metadata.ClusterID:
        raise StoreError(f"{paths[0]} is damaged: it names no member and cluster")
    return Log(metadata.NodeID, metadata.ClusterID, state.commit, entries, tear), first, last


@contextmanager
def _parsing(path: str) -> Generator[None]:
    try:
        yield
    except (DecodeError, ValueError) as broken:
        raise StoreError(f"{path} is damaged: {broken}") from broken


def _make_way(entries: list[Entry], entry: Entry, last: int) -> None:
    """Drop the entries that a new leader replaced by this one. Raises ValueError."""
    if max(entry.Index, entry.Term) > COUNTER_MAX:
        raise ValueError(f"an entry has index {entry.Index} and term {entry.Term}")
    if 0 < last < entry.Index - 1:
        raise ValueError(f"entry {last + 1} is missing")
    while entries and entries[-1].Index >= entry.Index:
        entries.pop()


def _files(disk: Disk, directory: str, after: int) -> list[str]:
    """Return the files that hold the entries after an index, and the one before, in order."""
    firsts = {name: int(found[1], 16) for name in disk.list_directory(directory)
              if (found := _NAME.fullmatch(name))}  # fmt: skip
    names = sorted(firsts)
    if not names:
        raise StoreError(f"{directory} has no write-ahead log")
    begin = max((at for at, name in enumerate(names) if firsts[name] <= after + 1), default=0)
    return [os.path.join(directory, name) for name in names[begin:]]


def _content(disk: Disk, path: str) -> bytes:
    file = disk.open(path, writable=False)
    try:
        return file.read(0, file.size_bytes())
    finally:
        file.close()


def _frames(data: bytes, path: str) -> Iterator[_Frame]:
    at = 0
    while head := int.from_bytes(data[at : at + _HEAD_BYTES], "little"):
        size = head & _SIZE_MASK
        padding = head >> 56 & 7 if head >> 63 else 0
        at += _HEAD_BYTES
        if _stated_size(data, at) not in (None, size):
            # Else it would pass for an unfinished write, and all records behind it were lost.
            raise StoreError(f"{path} is damaged at {at}")
        end = at + size + padding
        body = data[at:end] if end <= len(data) else b""
        try:
            record = Record.FromString(body[:size]) if end <= len(data) else None
        except DecodeError:
            record = None
        yield _Frame(at, body, record, end)
        if record is None:
            return
        at = end


def _stated_size(data: bytes, at: int) -> int | None:
    """Return the size of a record by its own first bytes; None if they do not tell it."""
    head = _RECORD_HEAD.match(data, at)
    if head is None:
        return None
    varint: bytes = head[1]
    return head.end() - at + sum((byte & 0x7F) << 7 * place for place, byte in enumerate(varint))


def _checked(
    data: bytes, crc: int, path: str, *, is_last: bool
) -> tuple[list[Record], int, Tear | None]:
    """Return the records of a file whose checksums are right, the last checksum, and a tear."""
    frames = list(_frames(data, path))
    count, crc = _count_right(frames, crc)
    if count < len(frames) and not (is_last and _is_torn(frames[count])):
        raise StoreError(f"{path} is damaged at {frames[count].at}")
    records = [frame.record for frame in frames[:count] if frame.record is not None]
    # An empty sector in the place of a size looks like the end of the file's records.
    end = frames[count - 1].end if count else 0
    is_whole = not is_last or data.count(0, end) == len(data) - end
    return records, crc, None if is_whole else _tear(data, end, path)


def _count_right(frames: Sequence[_Frame], crc: int) -> tuple[int, int]:
    """Return how many frames at the front have a record with a right checksum, and the last one."""
    records = [frame.record for frame in frames if frame.record is not None]
    if records and records[0].type == _CRC:
        crc = records[0].crc if crc in (0, records[0].crc) else -1
    # The checksum of the last record covers all of them, and one long buffer is much cheaper.
    if len(records) == len(frames) and records and crc >= 0:
        whole = crc32c(b"".join(record.data for record in records if record.type != _CRC), crc)
        if whole == records[-1].crc:
            return len(frames), whole
    for count, record in enumerate(records):
        if record.type != _CRC:
            crc = crc32c(record.data, max(crc, 0))
        if crc != record.crc:
            return count, crc
    return len(records), crc


def _is_torn(frame: _Frame) -> bool:
    """Whether a write ended within a record: a sector of it was never written.

    Anything else is damage: the record may have been acknowledged.
    """
    begin, data = frame.at, frame.data
    first = -begin % _SECTOR_BYTES
    ends = [0, *range(first, len(data), _SECTOR_BYTES), len(data)]
    return not data or any(end > at and not any(data[at:end]) for at, end in pairwise(ends))


def _tear(data: bytes, at: int, path: str) -> Tear:
    """Look for records behind a tear, by their heads. Their checksums cannot be checked."""
    last_index = commit_index = 0
    place = at + _HEAD_BYTES + 1
    while found := _RECORD_HEAD.search(data, place):
        begin = found.start()
        size = int.from_bytes(data[begin - _HEAD_BYTES : begin], "little") & _SIZE_MASK
        place = begin + 1
        if begin % _HEAD_BYTES or size != _stated_size(data, begin):
            continue
        place = begin + size
        try:
            record = Record.FromString(data[begin:place])
            if record.type == _ENTRY:
                last_index = Entry.FromString(record.data).Index
            elif record.type == _STATE:
                commit_index = max(commit_index, HardState.FromString(record.data).commit)
        except DecodeError:
            continue  # It is torn too.
    return Tear(path, at, last_index, commit_index)
