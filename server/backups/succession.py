"""Whose backups a restored cluster continues.

A restore may give the cluster another id. It leaves `restored-from` in the data directory, which
names the old cluster, or describes the file that it read. A backup that finds those of that cluster
stores a note beside them, which members and `trine backup` read alike:

    trine-20261225T060000Z-1b9bf0b305f657eb-continues-cdf818194e3a8c32
          time of the restore, new id, old id
"""

import hashlib
import re
from collections.abc import Iterable, Sequence
from typing import Final

from attrs import evolve, frozen

from net.disk import RealDisk
from server.destinations.catalogue import STAMP, BackupFile, seconds_of, stamp_of
from server.destinations.destination import Destination
from server.destinations.errors import BackupError
from server.directory import layout
from server.directory.origin import Origin as Origin, origin_in, write_origin

FILE: Final = layout.ORIGIN
_NOTE: Final = re.compile(rf"trine-({STAMP})-([0-9a-f]{{1,16}})-continues-([0-9a-f]{{1,16}})")


@frozen
class Succession:
    """One cluster was restored from a backup of another."""

    restored_s: int
    successor: int
    predecessor: int

    @property
    def name(self) -> str:
        """The name of its note."""
        ids = f"{self.successor:x}-continues-{self.predecessor:x}"
        return f"trine-{stamp_of(self.restored_s)}-{ids}"


def record_origin(
    directory: str, path: str, revision: int, now_s: int, *, predecessor: int = 0
) -> None:
    """Describe the file at `path`, whose revision is given, in a restored data directory."""
    with open(path, "rb") as file:
        sha256 = hashlib.file_digest(file, "sha256").hexdigest()
        origin = Origin(restored_s=now_s, revision=revision, size_bytes=file.tell(), sha256=sha256)
    write_origin(RealDisk(), directory, evolve(origin, predecessor=predecessor))


def record_predecessor(directory: str, cluster_id: int, revision: int, now_s: int) -> None:
    """Name the cluster that a recovered data directory belonged to."""
    origin = Origin(restored_s=now_s, revision=revision, predecessor=cluster_id)
    write_origin(RealDisk(), directory, origin)


def read_origin(directory: str) -> Origin | None:
    """Return what a data directory was restored from; None if it was not. Raises BackupError."""
    try:
        return origin_in(RealDisk(), directory)
    except ValueError as fault:
        raise BackupError(str(fault)) from fault


def successions_among(files: Iterable[tuple[str, int]]) -> list[Succession]:
    """Return the notes among files, which are given by name and size."""
    notes = filter(None, (_NOTE.fullmatch(name) for name, _ in files))
    return [
        Succession(restored_s, int(note[2], 16), int(note[3], 16))
        for note in notes
        if (restored_s := seconds_of(note[1])) is not None
    ]


def find_succession(
    destination: Destination, backups: Sequence[BackupFile], origin: Origin, cluster_id: int
) -> Succession | None:
    """Return which other cluster's backup has the bytes that this cluster was restored from."""
    if any(each.cluster_id == origin.predecessor != cluster_id for each in backups):
        return Succession(origin.restored_s, cluster_id, origin.predecessor)
    for each in backups:
        is_like = (each.revision, each.size_bytes) == (origin.revision, origin.size_bytes)
        if is_like and each.cluster_id != cluster_id:
            digest = hashlib.sha256()
            for piece in destination.read(each.name):
                digest.update(piece)
            if digest.hexdigest() == origin.sha256:
                return Succession(origin.restored_s, cluster_id, each.cluster_id)
    return None


def new_successions(
    destination: Destination, backups: Sequence[BackupFile], origin: Origin, cluster_id: int
) -> set[Succession]:
    """Return the notes for the cluster whose data was restored, and the one that it replaced."""
    replaced = Origin(restored_s=origin.restored_s, revision=0, predecessor=origin.replaced)
    found = (find_succession(destination, backups, each, cluster_id) for each in (origin, replaced))
    return set(filter(None, found))


def predecessors(
    cluster_id: int, successions: Sequence[Succession], backups: Sequence[BackupFile]
) -> frozenset[int]:
    """Return the ids whose backups a cluster continues, over any number of restores.

    A cluster that took a backup after the restore was copied, not replaced: its backups stay its
    own. Two restores from one cluster count as a chain, if the first has ended before the second.
    """
    newest_s = {each.cluster_id: each.taken_s for each in sorted(backups)}
    ended = [e for e in successions if newest_s.get(e.predecessor, 0) <= e.restored_s]
    own_s = max((e.restored_s for e in successions if e.successor == cluster_id), default=0)
    steps = [(e.successor, e.predecessor) for e in ended]
    steps += [
        (e.predecessor, e.successor)
        for e in ended
        if max(e.restored_s, newest_s.get(e.successor, 0)) <= own_s
    ]
    found = {cluster_id}
    while more := {to for start, to in steps if start in found} - found:
        found |= more
    return frozenset(found - {cluster_id})
