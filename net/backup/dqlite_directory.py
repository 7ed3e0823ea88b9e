"""Makes an SQLite file of a database in a dqlite node's directory, and keeps it up to date.

    snapshot-<term>-<index>-<time>  format u64 (1), count u64, and for each database its name, the
                    sizes u64 of its file and of its WAL, and both. Perhaps in one LZ4 frame
    the same .meta  format u64, checksum u64, index u64, size u64, the configuration
    configuration   format u8, count u64, and for each node id u64, address, a zero, role u8
    command         format u8, kind u8, 6 unused. Kind 2, a transaction: name, 12 unused, commit u8,
                    3 unused, count u32, page size u16, 2 unused, page numbers u64, pages
    name            its bytes, a zero, and zeros up to a multiple of 8

Rule: the directory is only read. dqlite stores no commit index, so the whole log counts, as it does
when that node becomes the leader.

Source: dqlite v1.18 src/fsm.c, src/command.c, src/raft/uv_snapshot.c (behaviour, not code).
"""

import os
import re
import struct
from collections.abc import Generator, Iterable, Sequence
from contextlib import contextmanager
from io import BytesIO
from typing import Any, BinaryIO, Final, NamedTuple, cast

from net.backup.dqlite_log import FORMAT, Entry, checksum, entries
from net.backup.source import OvertakenError
from net.store.errors import StoreError

_SNAPSHOT: Final = re.compile(r"snapshot-(\d+)-(\d+)-(\d+)")
_LZ4: Final = b"\x04\x22\x4d\x18"
_COMMAND, _CONFIGURATION = 1, 3
_TRANSACTION: Final = 2
_VOTER, _SPARE = 1, 2
_PIECE_BYTES: Final = 1 << 20
_WAL_HEADER_BYTES, _FRAME_HEADER_BYTES = 32, 24
_PAGE_BYTES_MAX: Final = 1 << 16
_TEXT_BYTES_MAX: Final = 4096
_DATABASES_MAX: Final = 4096
_UNWRITTEN_BYTES_MAX: Final = 64 << 20
"""How much larger than all that was written a copy may be: SQLite need not write free pages."""


class Node(NamedTuple):
    """A node of the cluster. A spare receives no data."""

    id: int
    address: str
    is_voter: bool
    is_spare: bool


class Replica:
    """A copy of one database. Errors: StoreError, OSError."""

    def __init__(self, directory: str, database: str, path: str, *, is_running: bool) -> None:
        """Write all that the directory has of `database` to the file `path`."""
        self.nodes: Sequence[Node] = ()
        """The cluster, as of the last entry."""
        self._directory = directory
        self._database = database.encode()
        self._path = path
        self._written_bytes = 0
        self._term, self._index, snapshot = _newest_snapshot(directory)
        self._snapshot_index = self._index
        with open(path, "wb") as copy:
            if snapshot:
                self.nodes = _nodes_of_snapshot(f"{snapshot}.meta")
                with _parsing(snapshot), _unpacked(snapshot) as file:
                    self._restore(file, copy)
        self.advance(is_running=is_running)

    def advance(self, *, is_running: bool) -> None:
        """Apply the entries that are new.

        Raises OvertakenError if the log does not continue the copy: the node has deleted entries
        after a snapshot, or a new leader has replaced some.
        """
        _, snapshot, _ = _newest_snapshot(self._directory)
        # A snapshot is committed. Any other last entry must still be there, with its term.
        is_joined = self._index == self._snapshot_index
        since = self._index + is_joined
        with open(self._path, "r+b") as copy:
            for entry in entries(self._directory, since, snapshot=snapshot, is_running=is_running):
                if is_joined and entry.number == self._index + 1:
                    self._apply(entry, copy)
                elif (entry.number, entry.term) == (self._index, self._term):
                    is_joined = True
                else:
                    raise self._broken_off()
        if not is_joined or self._index < snapshot:
            raise self._broken_off()

    def _broken_off(self) -> OvertakenError:
        return OvertakenError(f"the log in {self._directory} does not continue entry {self._index}")

    def _restore(self, snapshot: BinaryIO, copy: BinaryIO) -> None:
        version, count = _numbers(snapshot, "<QQ")
        if version != FORMAT:
            raise ValueError(f"unknown format {version}")
        if count > _DATABASES_MAX:
            raise ValueError(f"it claims {count} databases")
        for _ in range(count):
            name = _text(snapshot, 8)
            file_bytes, wal_bytes = _numbers(snapshot, "<QQ")
            if name == self._database:
                copy.writelines(_pieces(snapshot, file_bytes))
                self._written_bytes += file_bytes
                self._write(_pages_of_wal(snapshot, wal_bytes), copy)
            else:
                for _ in _pieces(snapshot, file_bytes + wal_bytes):
                    continue
        # LZ4 compares its checksum at the end.
        if snapshot.read(1):
            raise ValueError("data follows the last database")

    def _apply(self, entry: Entry, copy: BinaryIO) -> None:
        data = BytesIO(entry.data)
        with _parsing(f"entry {entry.number} in {self._directory}"):
            if entry.kind == _CONFIGURATION:
                self.nodes = _nodes(data)
            elif entry.kind == _COMMAND:
                version, kind = _numbers(data, "<BB6x")
                if version != FORMAT:
                    raise ValueError(f"unknown format {version}")
                if kind == _TRANSACTION and _text(data, 8) == self._database:
                    self._write(_pages_of_transaction(data), copy)
        self._index, self._term = entry.number, entry.term

    def _write(self, pages: Iterable[tuple[int, bytes]], copy: BinaryIO) -> None:
        for number, page in pages:
            self._written_bytes += len(page)
            if not 0 < number * len(page) <= self._written_bytes + _UNWRITTEN_BYTES_MAX:
                raise ValueError(f"it has a page {number}")
            copy.seek((number - 1) * len(page))
            copy.write(page)


def _newest_snapshot(directory: str) -> tuple[int, int, str]:
    """Return term, index and path; 0, 0 and "" if there is none."""
    names = set(os.listdir(directory))
    whole = (
        each for each in map(_SNAPSHOT.fullmatch, names) if each and f"{each[0]}.meta" in names
    )
    found = [(int(each[1]), int(each[2]), os.path.join(directory, each[0])) for each in whole]
    return max(found, default=(0, 0, ""))


@contextmanager
def _unpacked(path: str) -> Generator[BinaryIO]:
    with open(path, "rb") as file:
        if not file.peek().startswith(_LZ4):
            yield file
            return
        # Imported here, since few commands need it. It has no types.
        from lz4 import frame

        with cast(Any, frame).open(file) as unpacked:
            yield unpacked


@contextmanager
def _parsing(what: str) -> Generator[None]:
    try:
        yield
    except (ValueError, EOFError, RuntimeError) as fault:  # The last two are lz4's.
        raise StoreError(f"{what} is damaged: {fault}") from fault


def _pages_of_transaction(command: BinaryIO) -> list[tuple[int, bytes]]:
    """Return numbers and pages, in the order of the file."""
    is_commit, count, page_bytes = _numbers(command, "<12xB3xIH2x")
    if not is_commit:
        raise ValueError("it has a part of a transaction")
    numbers = _numbers(command, f"<{count}Q")
    pages = {number: _take(command, page_bytes or _PAGE_BYTES_MAX) for number in numbers}
    return sorted(pages.items())


def _pages_of_wal(wal: BinaryIO, size_bytes: int) -> Generator[tuple[int, bytes]]:
    """Yield numbers and pages of a WAL; dqlite's has whole transactions only."""
    if not size_bytes:
        return
    (page_bytes,) = _numbers(wal, ">8xI20x")
    count, rest = divmod(size_bytes - _WAL_HEADER_BYTES, _FRAME_HEADER_BYTES + page_bytes)
    if rest or count < 0 or page_bytes > _PAGE_BYTES_MAX:
        raise ValueError("its WAL ends within a page")
    for _ in range(count):
        (number,) = _numbers(wal, ">I20x")
        yield number, _take(wal, page_bytes)


def _nodes_of_snapshot(path: str) -> list[Node]:
    with _parsing(path), open(path, "rb") as file:
        version, stated = _numbers(file, "<QQ")
        rest = file.read()
        if (version, stated) != (FORMAT, checksum(rest)):
            raise ValueError("its format or checksum is wrong")
        return _nodes(BytesIO(rest[16:]))


def _nodes(configuration: BinaryIO) -> list[Node]:
    found: list[Node] = []
    for _ in range(*_numbers(configuration, "<xQ")):
        (number,) = _numbers(configuration, "<Q")
        address = _text(configuration, 1).decode()
        (role,) = _numbers(configuration, "B")
        found.append(Node(number, address, role == _VOTER, role == _SPARE))
    return found


def _text(file: BinaryIO, word_bytes: int) -> bytes:
    words = [_take(file, word_bytes)]
    while b"\0" not in words[-1]:
        if len(words) * word_bytes > _TEXT_BYTES_MAX:
            raise ValueError("a name has no end")
        words.append(_take(file, word_bytes))
    return b"".join(words).partition(b"\0")[0]


def _numbers(file: BinaryIO, layout: str) -> tuple[int, ...]:
    return struct.unpack(layout, _take(file, struct.calcsize(layout)))


def _pieces(file: BinaryIO, size_bytes: int) -> Generator[bytes]:
    for at in range(0, size_bytes, _PIECE_BYTES):
        yield _take(file, min(_PIECE_BYTES, size_bytes - at))


def _take(file: BinaryIO, size_bytes: int) -> bytes:
    data = file.read(size_bytes)
    if len(data) != size_bytes:
        raise ValueError("its end is missing")
    return data
