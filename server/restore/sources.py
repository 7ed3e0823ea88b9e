"""Finds the state that an operator asks for among backups and archive, and fetches it as a file.

Every function raises BackupError and OSError.
"""

import os
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import NamedTuple, TypeAlias

from net.disk import Disk
from net.encryption.keys import KeyMissing
from net.store.errors import StoreError
from server.archive.catalogue import Base, Stretch
from server.archive.reader import NEAR_MS, Archive, Point
from server.archive.restoring import write_snapshot
from server.archive.wording import time_text
from server.backups import verifying
from server.backups.succession import predecessors, successions_among
from server.configuration.restoring import LATEST
from server.destinations.catalogue import BackupFile, backups_among
from server.destinations.destination import Destination
from server.destinations.errors import BackupError

Tell: TypeAlias = Callable[[str], None]


class Reporter(NamedTuple):
    """Where a long procedure reports."""

    progress: Tell
    """Gets what is being done, many times a second."""
    caution: Tell


def histories_in(destination: Destination) -> tuple[list[BackupFile], dict[int, frozenset[int]]]:
    """Return all backups, and each cluster that no other continues, with its predecessors."""
    files = destination.files()
    found, successions = backups_among(files), successions_among(files)
    histories: dict[int, frozenset[int]] = {}
    for each in dict.fromkeys(one.cluster_id for one in reversed(found)):
        if not any(each in earlier for earlier in histories.values()):
            histories[each] = predecessors(each, successions, found)
    return found, histories


def named_backups(destination: Destination, names: Sequence[str]) -> list[BackupFile]:
    """Return the backups of these names, of which one may be `LATEST`; all without names."""
    found, histories = histories_in(destination)
    if not found:
        raise BackupError("there is no backup; if each member has its own directory, try theirs")
    is_one_history = len(histories) == 1 and all(
        each.revision <= found[-1].revision for each in found
    )
    if LATEST in names and not is_one_history:
        raise BackupError(
            f'"{LATEST}" is ambiguous: the backups are of several clusters, or an older one has a '
            "higher revision; choose a name from: trine backup list"
        )
    by_name = {LATEST: found[-1], **{each.name: each for each in found}}
    if missing := [name for name in names if name not in by_name]:
        raise BackupError(f"there is no backup {missing[0]!r}: see trine backup list")
    return [by_name[name] for name in names] or found


def continuation(archive: Archive, backup: BackupFile) -> Stretch | None:
    """Return the part of the archive that restores the newest state from a backup's time on."""
    found = (
        each
        for each in archive.stretches()
        if each.bases
        and each.timeline.cluster_id == backup.cluster_id
        and each.last >= backup.revision
    )
    return max(found, key=lambda each: (each.last, each.to_ms), default=None)


def fetch_backup(
    destination: Destination, chosen: BackupFile, scratch: str, disk: Disk, progress: Tell
) -> str:
    """Copy a backup into a directory and verify it; return its path."""
    path = os.path.join(scratch, chosen.name)
    with open(path, "xb") as file:
        for piece in destination.read(chosen.name):
            file.write(piece)
            progress(f"reading the backup: {100 * file.tell() // max(chosen.size_bytes, 1)} %")
        file.flush()
        os.fsync(file.fileno())
    try:
        verifying.verify(path, chosen.content_hash, scratch, progress, disk=disk)
    except (StoreError, KeyMissing) as fault:
        raise BackupError(str(fault).replace(path, "the file")) from fault
    return path


def fetch_point(archive: Archive, point: Point, scratch: str, report: Reporter) -> tuple[str, str]:
    """Write the state at a point into a directory and verify it; return its path and its backup."""
    path = os.path.join(scratch, "continued.db")
    failed: set[Base] = set()

    def advance(revision: int) -> None:
        report.progress(f"reading changes: revision {revision} of {point.revision}")

    while True:
        base = next(each for each in archive.bases_for(point) if each not in failed)
        try:
            write_snapshot(archive, base, point, scratch, path, advance)
            verifying.hash_after_restore(path, scratch, report.progress, archive.disk)
        except (BackupError, StoreError) as fault:
            failed.add(base)
            reason = str(fault).replace(path, "the result")
            if failed.issuperset(archive.bases_for(point)):
                raise BackupError(reason) from fault
            report.caution(f"{reason}; trying an older backup.")
            with suppress(FileNotFoundError):
                os.unlink(path)
        else:
            return path, base.backup


def point_at(archive: Archive, time_ms: int, caution: Tell) -> Point:
    """Return the state at a time."""
    point = archive.revision_at(time_ms)
    if time_ms - point.time_ms > NEAR_MS:
        caution(
            f"the archive has no times between {time_text(point.time_ms)} and then, as after a "
            "restart: the file lacks the writes of that span. To include some, give --revision."
        )
    return point
