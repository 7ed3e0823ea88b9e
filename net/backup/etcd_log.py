"""Reads etcd's write-ahead log: the entries that a stopped etcd's database does not have yet.

etcd writes its database every 100 ms. After `kill -9` or a loss of power, writes that it
acknowledged may be in the log alone.

    file     <sequence>-<first index>.wal, 16 hexadecimal digits each; zeros follow the last frame
    frame    size u64: bits 0-55 of the record, 56-58 of the padding; a storagepb.Record; padding
    record   of the types below; its CRC-32C is that of all data so far, and type 4 begins a file

Source: etcd v3.7 server/storage/wal (behaviour, not code).
"""

import os.path
import re
from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise
from typing import Final, NamedTuple

from google.protobuf.message import DecodeError

from core.model.crc32c import crc32c
from net.backup.source import COUNTER_MAX
from net.disk import Disk
from net.pb import storage_pb2
from net.pb.storage_pb2 import Entry, Record
from net.store.errors import StoreError

_NAME: Final = re.compile(r"[0-9a-f]{16}-([0-9a-f]{16})\.wal")
_METADATA, _ENTRY, _STATE, _CRC = 1, 2, 3, 4
_HEAD_BYTES: Final = 8
_SECTOR_BYTES: Final = 512
_RECORD_HEAD: Final = re.compile(
    rb"\x08[\x01-\x7f]\x10[\x80-\xff]{0,4}[\x00-\x7f]\x1a([\x80-\xff]{0,8}[\x01-\x7f])"
)
"""Type and checksum of a record, and the size of its data."""
_TORN_ADVICE: Final = (
    ": a sector is empty, and records follow it. After a power loss none of them was acknowledged; "
    "then start and stop etcd once, which cuts them off"
)


class Log(NamedTuple):
    """The identity in a log, and its last entries."""

    member_id: int
    cluster_id: int
    commit_index: int
    """The newest commit index that was written; later entries may be committed as well."""
    entries: Sequence[Entry]


class _Frame(NamedTuple):
    at: int
    data: bytes
    record: Record | None
    """None if the data is no record. Without data the file ends inside the frame."""


def read(disk: Disk, directory: str, after: int) -> Log:
    """Return a log with its entries after an index.

    An unfinished last record is left out: nothing that follows a write to the log has happened
    then. Raises StoreError if entries are missing or damaged.
    """
    metadata, state = storage_pb2.Metadata(), storage_pb2.HardState()
    entries: list[Entry] = []
    paths = _files(disk, directory, after)
    crc = 0
    for path in paths:
        frames, crc = _checked(_frames(disk, path), crc, path, is_last=path == paths[-1])
        try:
            for record in frames:
                if record.type == _METADATA:
                    metadata.ParseFromString(record.data)
                elif record.type == _STATE:
                    state.ParseFromString(record.data)
                elif record.type == _ENTRY:
                    _enter(entries, Entry.FromString(record.data), after)
        except (DecodeError, ValueError) as broken:
            raise StoreError(f"{path} is damaged: {broken}") from broken
    if not metadata.NodeID or not metadata.ClusterID:
        raise StoreError(f"{paths[0]} is damaged: it names no member and cluster")
    if entries and entries[0].Index != after + 1:
        raise StoreError(
            f"{directory} begins at entry {entries[0].Index}, the database ends at {after}: "
            "files of two directories were mixed"
        )
    return Log(metadata.NodeID, metadata.ClusterID, state.commit, entries)


def _enter(entries: list[Entry], entry: Entry, after: int) -> None:
    """Append an entry if it lies after an index. Raises ValueError."""
    if max(entry.Index, entry.Term) > COUNTER_MAX:
        raise ValueError(f"an entry has index {entry.Index} and term {entry.Term}")
    # A new leader replaces entries that it does not have.
    while entries and entries[-1].Index >= entry.Index:
        entries.pop()
    if entries and entry.Index != entries[-1].Index + 1:
        raise ValueError(f"entry {entries[-1].Index + 1} is missing")
    if entry.Index > after:
        entries.append(entry)


def _files(disk: Disk, directory: str, after: int) -> list[str]:
    """Return the files that hold the entries after an index, and the one before, in order."""
    firsts = {name: int(found[1], 16) for name in disk.list_directory(directory)
              if (found := _NAME.fullmatch(name))}  # fmt: skip
    names = sorted(firsts)
    if not names:
        raise StoreError(f"{directory} has no write-ahead log")
    begin = max((at for at, name in enumerate(names) if firsts[name] <= after + 1), default=0)
    return [os.path.join(directory, name) for name in names[begin:]]


def _frames(disk: Disk, path: str) -> Iterator[_Frame]:
    file = disk.open(path, writable=False)
    try:
        data = file.read(0, file.size_bytes())
    finally:
        file.close()
    at = 0
    while head := int.from_bytes(data[at : at + _HEAD_BYTES], "little"):
        size = head & (1 << 56) - 1
        padding = head >> 56 & 7 if head >> 63 else 0
        at += _HEAD_BYTES
        if _stated_size(data, at) not in (None, size):
            # Else it would pass for an unfinished write, and all records behind it were lost.
            raise StoreError(f"{path} is damaged at {at}")
        body = data[at : at + size + padding]
        try:
            record = Record.FromString(body[:size]) if len(body) == size + padding else None
        except DecodeError:
            record = None
        yield _Frame(at, body if len(body) == size + padding else b"", record)
        if record is None:
            return
        at += size + padding


def _stated_size(data: bytes, at: int) -> int | None:
    """Return the size of a record by its own first bytes; None if they do not tell it."""
    head = _RECORD_HEAD.match(data, at)
    if head is None:
        return None
    varint: bytes = head[1]
    return head.end() - at + sum((byte & 0x7F) << 7 * place for place, byte in enumerate(varint))


def _checked(
    frames: Iterable[_Frame], crc: int, path: str, *, is_last: bool
) -> tuple[list[Record], int]:
    """Return the records of a file whose checksums are right, and the last checksum."""
    found = list(frames)
    records = [frame.record for frame in found if frame.record is not None]
    if records and records[0].type == _CRC:
        crc = records[0].crc if crc in (0, records[0].crc) else -1
    # The checksum of the last record covers all of them, and one long buffer is much cheaper.
    if len(records) == len(found) and records and crc >= 0:
        whole = crc32c(b"".join(record.data for record in records if record.type != _CRC), crc)
        if whole == records[-1].crc:
            return records, whole
    good: list[Record] = []
    for frame in found:
        record = frame.record
        if record is not None and record.type != _CRC:
            crc = crc32c(record.data, max(crc, 0))
        if record is None or crc != record.crc:
            if is_last and frame is found[-1] and _is_torn(frame):
                return good, crc
            advice = _TORN_ADVICE if is_last and _is_torn(frame) else ""
            raise StoreError(f"{path} is damaged at {frame.at}{advice}")
        good.append(record)
    return good, crc


def _is_torn(frame: _Frame) -> bool:
    """Whether a write ended within a record: a sector of it was never written.

    Anything else is damage: the record may have been acknowledged.
    """
    begin, data = frame.at, frame.data
    first = -begin % _SECTOR_BYTES
    ends = [0, *range(first, len(data), _SECTOR_BYTES), len(data)]
    return not data or any(end > at and not any(data[at:end]) for at, end in pairwise(ends))
