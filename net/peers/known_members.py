"""What this member has learned from greetings, kept durably in a small file.

    DIR/peers    two copies, written alternately: if one is torn, the other is valid
    copy         CRC-32, sequence, count, then (member, incarnation, start) for each; big-endian.
                 Behind that the same head again, and (kind, three numbers) for each note

The file has its full size from the start, so an update needs no disk space. Release 0.1.1 reads no
notes; after it has written a copy, the notes there have another sequence and are ignored.
"""

from collections.abc import Iterator, Mapping, Sequence
from enum import IntEnum
from struct import Struct
from typing import NamedTuple, TypeVar
from zlib import crc32

from core.cluster.incarnations import LastSeen
from core.cluster.landmarks import LANDMARKS_MAX, Landmark
from net.disk import Disk, DiskFull, File
from net.file_names import PEERS

T = TypeVar("T")

NAME = PEERS
COPY_BYTES = 8 << 10
_HEAD = Struct(">IQI")
_ROW = Struct(">QQQ")
_NOTE = Struct(">BQQQ")
_SHOWN_MAX, _FOREIGN_MAX = 48, 16
_NOTES_BYTES = _HEAD.size + (_SHOWN_MAX + _FOREIGN_MAX + LANDMARKS_MAX + 1) * _NOTE.size
MEMBERS_MAX = (COPY_BYTES - _HEAD.size - _NOTES_BYTES) // _ROW.size


class _Kind(IntEnum):
    SHOWN = 1
    FOREIGN = 2
    LANDMARK = 3
    ADMITTED = 4


class Record(NamedTuple):
    """The content of the file. Each mapping has member ids as keys, the last changed one last."""

    met: Mapping[int, LastSeen] = {}
    """The directory of each member that was accepted last."""
    shown: Mapping[int, tuple[int, int]] = {}
    """Two start ids of this directory that each member may remember: the one that it reported, and
    the one that it was sent last."""
    foreign: Mapping[int, int] = {}
    """For each member whose directory has another history: one start id of that directory."""
    landmarks: Sequence[Landmark] = ()
    """Landmarks of this member's log that the journal may have dropped."""
    admitted_at: int = 0
    """Index of the entry by which this directory, then empty, replaced another."""


class KnownMembers:
    """The file of one member. Raises OSError as its disk does.

    Each change is durable when it returns True. False means that the disk is full.
    """

    def __init__(self, disk: Disk, directory: str) -> None:
        path = f"{directory}/{NAME}"
        is_new = not disk.exists(path)
        self._file: File = disk.create(path) if is_new else disk.open(path)
        self.record = Record()
        self._sequence = 0
        if self._file.size_bytes() < 2 * COPY_BYTES:
            self._file.write(0, bytes(2 * COPY_BYTES))
            self._file.datasync()
            disk.sync_directory(directory)
        copies = [self._file.read(position, COPY_BYTES) for position in (0, COPY_BYTES)]
        for copy in sorted(copies, key=lambda each: _rows(each, _ROW)[0]):
            self._read(copy)

    def met(self, member: int) -> LastSeen | None:
        """Return what is stored about a member; None if it was never accepted."""
        return self.record.met.get(member)

    def meet(self, member: int, met: LastSeen, shown: tuple[int, int] | None = None) -> bool:
        """Store the accepted directory of a member, and `shown` as `show` does, in one write."""
        met_all = _with(self.record.met, member, met, MEMBERS_MAX)
        foreign = {each: life for each, life in self.record.foreign.items() if each != member}
        record = self.record._replace(met=met_all, foreign=foreign)
        if shown is not None:
            record = record._replace(shown=_with(record.shown, member, shown, _SHOWN_MAX))
        return self._keep(record)

    def show(self, member: int, lives: tuple[int, int]) -> bool:
        """Store which starts of this directory a member may remember from now on."""
        return self._keep(
            self.record._replace(shown=_with(self.record.shown, member, lives, _SHOWN_MAX))
        )

    def mark_foreign(self, member: int, life: int) -> bool:
        """Store that the directory with this start id has another history."""
        return self._keep(
            self.record._replace(foreign=_with(self.record.foreign, member, life, _FOREIGN_MAX))
        )

    def keep_landmarks(self, landmarks: Sequence[Landmark]) -> bool:
        """Store the landmarks of this member's log."""
        return self._keep(self.record._replace(landmarks=tuple(landmarks)))

    def admit(self, index: int) -> bool:
        """Store the index of the entry that names this directory."""
        return self._keep(self.record._replace(admitted_at=index))

    def close(self) -> None:
        """Close the file."""
        self._file.close()

    def _keep(self, record: Record) -> bool:
        if record != self.record:
            if not self._write(record):
                return False
            self.record = record
        return True

    def _write(self, record: Record) -> bool:
        sequence = self._sequence + 1
        rows = [_ROW.pack(each, *values) for each, values in record.met.items()]
        notes = [_NOTE.pack(*each) for each in _notes(record)]
        try:
            position = COPY_BYTES * (self._sequence % 2)
            self._file.write(position, _part(sequence, rows) + _part(sequence, notes))
            self._file.datasync()
        except DiskFull:
            return False
        self._sequence = sequence
        return True

    def _read(self, copy: bytes) -> None:
        sequence, rows = _rows(copy, _ROW)
        if sequence <= self._sequence:
            return
        self._sequence = sequence
        its_sequence, notes = _rows(copy[_HEAD.size + len(rows) * _ROW.size :], _NOTE)
        met = {member: LastSeen(incarnation, life) for member, incarnation, life in rows}
        if its_sequence != sequence:
            self.record = self.record._replace(met=met)  # A torn copy keeps the older one's notes.
            return
        self.record = Record(
            met,
            {member: (known, life) for kind, member, known, life in notes if kind == _Kind.SHOWN},
            {member: life for kind, member, life, _ in notes if kind == _Kind.FOREIGN},
            tuple((index, term) for kind, index, term, _ in notes if kind == _Kind.LANDMARK),
            max((index for kind, index, _, _ in notes if kind == _Kind.ADMITTED), default=0),
        )


def _with(known: Mapping[int, T], member: int, value: T, count_max: int) -> Mapping[int, T]:
    """Return a mapping with this value. It drops the oldest keys: ids are never used again."""
    if known.get(member) == value:
        return known
    items = [each for each in known.items() if each[0] != member]
    return dict([*items, (member, value)][-count_max:])


def _notes(record: Record) -> Iterator[tuple[int, int, int, int]]:
    yield from ((_Kind.SHOWN, member, *lives) for member, lives in record.shown.items())
    yield from ((_Kind.FOREIGN, member, life, 0) for member, life in record.foreign.items())
    yield from ((_Kind.LANDMARK, index, term, 0) for index, term in record.landmarks)
    yield _Kind.ADMITTED, record.admitted_at, 0, 0


def _part(sequence: int, rows: Sequence[bytes]) -> bytes:
    body = _HEAD.pack(0, sequence, len(rows))[4:] + b"".join(rows)
    return crc32(body).to_bytes(4, "big") + body


def _rows(data: bytes, row: Struct) -> tuple[int, list[tuple[int, ...]]]:
    """Return the sequence and the rows of a part; 0 and none if it is not valid."""
    if len(data) >= _HEAD.size:
        checksum, sequence, count = _HEAD.unpack_from(data)
        end = _HEAD.size + count * row.size
        if end <= len(data) and crc32(data[4:end]) == checksum:
            return sequence, list(row.iter_unpack(data[_HEAD.size : end]))
    return 0, []
