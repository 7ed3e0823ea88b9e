"""The archive's files in a destination: listing, storing, merging and pruning.

Rule: a file counts as stored once it was read back, and a file is deleted only if a stored one has
its segments or no restore needs it. Each step may be repeated, or end late, beside another writer.
"""

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Final

from attrs import evolve

from server.archive import catalogue
from server.archive.catalogue import FOLDER, Base, ChangesFile, Listing
from server.archive.segment import DamagedError, Stored, split
from server.configuration.backups import Location
from server.destinations.destination import Destination, open_destination
from server.destinations.errors import BackupError

TOKEN_BYTES: Final = 4


class DamagedFileError(DamagedError):
    """A file of the archive cannot be used."""

    def __init__(self, file: ChangesFile, fault: DamagedError) -> None:
        super().__init__(f"{FOLDER}/{file.name} is damaged: {fault}")
        self.file = file


class Storage:
    """Every method blocks, and raises OSError or BackupError."""

    def __init__(self, backups: Destination, folder: Destination) -> None:
        self.backups = backups
        self._folder = folder

    def listing(self) -> Listing:
        """Return what there is. A directory that does not exist yet is empty."""
        # The backups first: a note is written before its backup.
        return catalogue.listing_of(_files(self.backups), _files(self._folder))

    def segments(self, file: ChangesFile) -> Iterator[Stored]:
        """Yield the segments of a file. Raises DamagedFileError unless they are what it names."""
        end, is_empty = file.start, True
        try:
            for each in split(self._folder.read(file.name)):
                header = each.header
                if header.timeline != file.timeline or not end.reaches(header.start.position):
                    raise DamagedError("it has other changes than its name says")
                end, is_empty = end.joined(header.end.position), False
                yield each
            if end != file.end or is_empty:
                raise DamagedError("it ends elsewhere than its name says")
        except DamagedError as fault:
            raise DamagedFileError(file, fault) from fault

    def store(self, file: ChangesFile, content: bytes) -> None:
        """Write a file, and read it back."""
        self._folder.write(file.name, content)
        if not _is_same(self._folder.read(file.name), content):
            with suppress(BackupError, OSError):  # Readers pass over a damaged file.
                self._folder.delete(file.name)
            raise BackupError(f"{FOLDER}/{file.name} came back changed: check that storage")

    def note(self, base: Base) -> None:
        """Record on which timeline a backup lies."""
        self._folder.write(base.name, b"")

    def merge(self, group: Sequence[ChangesFile], token: str) -> None:
        """Replace a group of `catalogue.merges` by one file."""
        contents = dict.fromkeys(each.content for file in group for each in self.segments(file))
        content = b"".join(contents)
        self.store(catalogue.merged(group, token, len(content)), content)
        for file in group:
            self._folder.delete(file.name)

    def delete(self, name: str) -> None:
        """Delete a name of `catalogue.needless`."""
        self._folder.delete(name)


def open_storage(location: Location) -> Storage:
    """Return the archive beside the backups of a location. Raises BackupError and OSError."""
    folder = evolve(location, path=f"{location.path.rstrip('/')}/{FOLDER}")
    return Storage(open_destination(location), open_destination(folder))


def _is_same(pieces: Iterable[bytes], content: bytes) -> bool:
    """Whether pieces make up these bytes. Joining them would copy all once more."""
    at = 0
    for piece in pieces:
        if not content.startswith(piece, at):
            return False
        at += len(piece)
    return at == len(content)


def _files(destination: Destination) -> list[tuple[str, int]]:
    try:
        return destination.files()
    except FileNotFoundError:
        return []
