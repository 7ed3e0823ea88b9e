"""Where backups are kept: the interface, and a directory.

Rule: a file under a backup's name is complete and durable.
"""

import os
import time
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final, Protocol

from server.configuration.atomic_files import sync_directory
from server.configuration.backups import Location
from server.destinations.catalogue import UNVERIFIED, parse_name
from server.destinations.progress import report_progress

_PIECE_BYTES: Final = 1 << 20
UNFINISHED: Final = ".part"
_ABANDONED_S: Final = 600
"""An unfinished copy that has not grown for this long has lost its process."""


class Destination(Protocol):
    """Files by name. Every method blocks, and raises OSError or BackupError."""

    def files(self) -> list[tuple[str, int]]:
        """Return the name and the size in bytes of each file."""
        ...

    def put(self, path: str, name: str) -> None:
        """Store a copy of a local file, completely or not at all."""
        ...

    def write(self, name: str, content: bytes) -> None:
        """Store bytes as a file, completely or not at all."""
        ...

    def read(self, name: str) -> Iterator[bytes]:
        """Yield the content of a file in pieces."""
        ...

    def delete(self, name: str) -> None:
        """Delete a file, if it exists."""
        ...


def open_destination(location: Location) -> Destination:
    """Return the directory or the bucket of a location. Raises BackupError and OSError."""
    if not location.is_bucket:
        return Directory(location.path)
    # Imported here, because its library is an extra.
    from server.destinations.s3 import Bucket

    return Bucket(location)


class Directory:
    """A `Destination` on a local or mounted file system. The first backup creates it."""

    def __init__(self, path: str) -> None:
        self._path = Path(path)

    def files(self) -> list[tuple[str, int]]:
        found: list[tuple[str, int]] = []
        for file in filter(Path.is_file, self._path.iterdir()):
            with suppress(FileNotFoundError):  # A member has pruned it just now.
                found.append((file.name, file.stat().st_size))
        return found

    def put(self, path: str, name: str) -> None:
        with open(path, "rb") as source:
            self._store(iter(partial(source.read, _PIECE_BYTES), b""), name)

    def write(self, name: str, content: bytes) -> None:
        self._store((content,), name)

    def _store(self, pieces: Iterable[bytes], name: str) -> None:
        if missing := [each for each in (self._path, *self._path.parents) if not each.exists()]:
            self._path.mkdir(0o700, parents=True, exist_ok=True)
            for each in missing:
                sync_directory(str(each.parent))
        self._delete_abandoned()
        unfinished = self._path / f"{name}{UNFINISHED}"
        try:
            unfinished.touch(0o600)
            with unfinished.open("wb") as copy:
                copy.writelines(pieces)
                copy.flush()
                os.fsync(copy.fileno())
                # So that reading it back asks the disk, not the page cache.
                os.posix_fadvise(copy.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            unfinished.rename(self._path / name)
        except OSError as fault:
            with suppress(OSError):  # The first fault says what is wrong with the directory.
                unfinished.unlink()
            raise OSError(fault.errno, fault.strerror, str(self._path)) from fault
        sync_directory(str(self._path))

    def read(self, name: str) -> Iterator[bytes]:
        with (self._path / name).open("rb") as file:
            while piece := file.read(_PIECE_BYTES):
                report_progress()
                yield piece

    def delete(self, name: str) -> None:
        (self._path / name).unlink(missing_ok=True)

    def _delete_abandoned(self) -> None:
        for file in self._path.glob(f"*{UNFINISHED}"):
            is_ours = parse_name(file.stem.removesuffix(UNVERIFIED)) is not None
            if is_ours and time.time() - file.stat().st_mtime > _ABANDONED_S:
                file.unlink(missing_ok=True)
