"""Planted bugs in the archive of changes."""

from collections.abc import Generator, Sequence

from core.mvcc.tail import Tail
from server.archive import catalogue
from server.archive.catalogue import ChangesFile, Stretch
from server.archive.recording import Proof
from server.archive.storage import Storage
from server.archive.timeline import Position
from sim.environment.swapping import swapped
from sim.planted.bug import Catalogue
from sim.planted.parts import found_by

ARCHIVING = Catalogue()


def _nothing(*_: object) -> None:
    return None


@found_by("archive", ARCHIVING, seed=1, budget=10)
def compactions_skip_the_archive() -> Generator[None]:
    """A compaction frees changes that the archive still lacks."""
    with swapped(Tail, "freeing", _nothing):
        yield


@found_by("archive", ARCHIVING, seed=1, budget=10)
def grants_are_not_archived() -> Generator[None]:
    """A restore to a time has the leases of its backup."""
    with swapped(Tail, "lease_changed", _nothing):
        yield


@found_by("archive", ARCHIVING, seed=3, budget=30)
def segments_are_not_read_back() -> Generator[None]:
    """A segment that the destination has damaged counts as stored."""

    def trusting(storage: Storage, file: ChangesFile, content: bytes) -> None:
        vars(storage)["_folder"].write(file.name, content)

    with swapped(Storage, "store", trusting):
        yield


@found_by("archive", ARCHIVING, seed=7, budget=30)
def timelines_are_continued_unproved() -> Generator[None]:
    """After all disks were put back, the writer goes on where the lost history ended."""

    def credulous(_proof: Proof) -> bool:
        return True

    with swapped(Proof, "step", credulous):
        yield


@found_by("segments", ARCHIVING)
def pruning_takes_the_backups_segment() -> Generator[None]:
    """The file in which the oldest backup lies is deleted with those before it."""

    def eager(stretch: Stretch, base: Position) -> Sequence[ChangesFile]:
        return [each for each in stretch.files if base.reaches(each.start)]

    with swapped(catalogue, "files_before", eager):
        yield
