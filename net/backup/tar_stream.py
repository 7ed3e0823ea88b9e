"""Reads the plain files of a tar archive that others wrote, compressed by gzip or not.

Rule: nothing is written to a disk, and no path in an archive is opened. Links, devices and names
that leave the archive are refused. Time grows with the archive's size, and memory does not.
`tarfile.TarFile` cannot promise that: it keeps all headers, and reads extended ones of any size.
"""

import gzip
import re
import tarfile
import zlib
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import partial
from typing import Final, NamedTuple

from net.disk import Disk, File
from net.observe.excerpts import excerpt
from net.store.errors import StoreError

GROWTH_MAX: Final = 250
"""How many times its size an archive may unpack to. With empty values a backup reaches 100."""
_FREE_BYTES: Final = 32 << 20
"""What an archive of any size may unpack to."""
_GZIP: Final = b"\x1f\x8b"
_MARK: Final = 257, b"ustar"
_BLOCK_BYTES: Final = tarfile.BLOCKSIZE
_PIECE_BYTES: Final = 1 << 16
_EXTENSIONS: Final = (tarfile.XHDTYPE, tarfile.XGLTYPE, tarfile.GNUTYPE_LONGNAME)
_PAX_PATH: Final = re.compile(rb"^[0-9]{1,9} path=(.*)$", re.MULTILINE)
_PAX_OTHER_CONTENT: Final = re.compile(rb"^[0-9]{1,9} (?:size=|GNU\.sparse\.)", re.MULTILINE)
_BROKEN: Final = (gzip.BadGzipFile, EOFError, zlib.error, tarfile.TarError)


class Packed(NamedTuple):
    """A file. `read` may be called once, before the next file is asked for."""

    name: str
    size_bytes: int
    read: Callable[[], bytes]


def is_tar(file: File) -> bool:
    """Whether a file begins as a tar archive does."""
    try:
        return _Stream(file).take(_BLOCK_BYTES).startswith(_MARK[1], _MARK[0])
    except StoreError:
        return False


def packed_files(disk: Disk, path: str) -> Iterator[Packed]:
    """Yield the files in their order; check gzip's checksum at the end. Raises StoreError."""
    with closing(disk.open(path, writable=False)) as file:
        stream = _Stream(file)
        long_name = ""
        while header := stream.header():
            end = stream.at + header.size + -header.size % _BLOCK_BYTES
            if header.type in _EXTENSIONS:
                long_name = _long_name(stream, header) or long_name
            else:
                name, long_name = long_name or header.name, ""
                if name.startswith("/") or ".." in name.split("/"):
                    raise stream.refusal(f"{excerpt(name)} lies outside of it")
                if header.type in (tarfile.REGTYPE, tarfile.AREGTYPE):
                    yield Packed(name, header.size, partial(stream.take, header.size))
                elif not header.isdir():
                    raise stream.refusal(f"{excerpt(name)} is a link or a special file")
            while stream.at < end:
                stream.take(min(end - stream.at, _PIECE_BYTES))
        stream.finish()


def _long_name(stream: "_Stream", header: tarfile.TarInfo) -> str:
    """Read an extended header; return the name that it gives the next file, if any."""
    if header.size > _PIECE_BYTES:
        raise stream.refusal(f"it has a header of {header.size} bytes")
    content = stream.take(header.size)
    if header.type == tarfile.GNUTYPE_LONGNAME:
        return content.rstrip(b"\0").decode(errors="replace")
    if _PAX_OTHER_CONTENT.search(content):
        raise stream.refusal("it has a sparse or huge file")
    found = _PAX_PATH.search(content)
    return found[1].decode(errors="replace") if found else ""


class _Sequential:
    """A file with a position."""

    def __init__(self, file: File) -> None:
        self._file, self._at = file, 0

    def read(self, size: int, /) -> bytes:
        data = self._file.read(self._at, size)
        self._at += len(data)
        return data

    def seek(self, at: int, /) -> None:
        self._at = at


class _Stream:
    """The unpacked bytes of an archive. Raises StoreError."""

    def __init__(self, file: File) -> None:
        self.at = 0
        self._path = file.path
        self._bytes_max = _FREE_BYTES + GROWTH_MAX * file.size_bytes()
        plain = _Sequential(file)
        is_compressed = file.read(0, len(_GZIP)) == _GZIP
        self._read = gzip.GzipFile(fileobj=plain, mode="rb").read if is_compressed else plain.read

    def header(self) -> tarfile.TarInfo | None:
        """Return the next header; None at the mark of the end."""
        block = self.take(_BLOCK_BYTES)
        if not any(block):
            return None
        try:
            header = tarfile.TarInfo.frombuf(block, "utf-8", "replace")
        except _BROKEN as broken:
            raise self._damage(broken) from broken
        if header.size < 0:
            raise self._damage("a file has a negative size")
        return header

    def take(self, size_bytes: int) -> bytes:
        data = self._some(size_bytes)
        if len(data) < size_bytes:
            raise self._damage("its end is missing")
        return data

    def finish(self) -> None:
        while rest := self._some(_PIECE_BYTES):
            if rest.strip(b"\0"):
                raise self._damage("it goes on behind the mark of its end")

    def refusal(self, why: str) -> StoreError:
        return StoreError(f"{self._path} is refused: {why}")

    def _some(self, size_bytes: int) -> bytes:
        if self.at + size_bytes > self._bytes_max:
            raise self.refusal(f"it unpacks to more than {GROWTH_MAX} times its size")
        try:
            data = self._read(size_bytes)
        except _BROKEN as broken:
            raise self._damage(broken) from broken
        self.at += len(data)
        return data

    def _damage(self, why: object) -> StoreError:
        return StoreError(f"{self._path} is damaged: {excerpt(str(why))}")
