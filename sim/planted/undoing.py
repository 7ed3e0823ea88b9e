"""Planted bugs of `trine undo`: wrong versions, a wrong order, missing checks and guards."""

from collections.abc import Generator, Sequence

from attrs import evolve

from core.model.operations import Compare, CompareResult, CompareTarget
from server.history import deletions, planning, undoing
from server.history.deletions import Deleted
from server.history.names import Layout
from server.history.present import Present
from server.objects.metadata import Metadata, metadata_of
from sim.environment.swapping import swapped
from sim.planted.bug import Catalogue
from sim.planted.parts import found_by

UNDOING = Catalogue()


def _always(_present: Present, _of: object) -> Compare:
    return Compare(CompareResult.GREATER, CompareTarget.MOD, b"-", b"", -1)


@found_by("undo", UNDOING, seed=5)
def undo_trusts_its_reads() -> Generator[None]:
    """An undo writes a key that was absent when it looked, whatever has happened since."""
    with swapped(Present, "unchanged", _always):
        yield


@found_by("undo", UNDOING, seed=16, budget=10)
def undo_races_with_the_allocator() -> Generator[None]:
    """An undo restores a Service whose address was given out after it looked."""
    with swapped(Present, "nothing_allocated", _always):
        yield


@found_by("undo", UNDOING)
def undo_takes_the_last_version() -> Generator[None]:
    """An undo restores the version before each tombstone, with its deletionTimestamp."""

    def unmarked(value: bytes) -> Metadata | None:
        metadata = metadata_of(value)
        return metadata and evolve(metadata, deletion_time=None)

    with swapped(deletions, "metadata_of", unmarked):
        yield


@found_by("undo", UNDOING, seed=6)
def undo_goes_by_key() -> Generator[None]:
    """An undo comes to objects before their owners and namespaces, and leaves them out."""

    def by_key(deleted: Sequence[Deleted], _layout: Layout) -> list[Deleted]:
        return list(deleted)

    with swapped(planning, "ordered", by_key):
        yield


@found_by("undo", UNDOING, seed=4, budget=10)
def undo_restores_under_retired_keys() -> Generator[None]:
    """An undo restores a Secret that kube-apiserver can no longer decrypt."""

    def any_key(_present: Present, _resource: str, wanted: bytes) -> set[bytes]:
        return {wanted}

    with swapped(Present, "encryptions", any_key):
        yield


@found_by("undo", UNDOING, seed=4, budget=10)
def undo_forgets_its_revisions() -> Generator[None]:
    """An undo since "10m ago" that is run again begins later, and misses the deletion."""

    def unreadable(_value: bytes) -> None:
        return None

    with swapped(undoing, "tree_of", unreadable):
        yield
