"""Turns what an operator asks to restore into a local file. Raises `errors.FAULTS`."""

import os.path
import time
from collections.abc import Sequence
from typing import Final, NamedTuple

from attrs import evolve, frozen

from core.model.members import Member
from server.archive.reader import Archive, Point
from server.archive.storage import Storage, open_storage
from server.archive.wording import early_end
from server.configuration.backups import Location
from server.configuration.data_directories import TRINE, owner_of
from server.configuration.memory import size_text
from server.configuration.restoring import LATEST
from server.destinations.catalogue import BackupFile, parse_name
from server.destinations.errors import BackupError, reason_of
from server.directory import layout
from server.directory.disaster_recovery import replayed
from server.directory.opening import Directory
from server.directory.records import lock_directory
from server.remedies import (
    CORRECT_SETTING,
    Action,
    Step,
    When,
    by_hand,
    do,
)
from server.restore.errors import RestoreError
from server.restore.old_data import OldData
from server.restore.sources import (
    Reporter,
    continuation,
    fetch_backup,
    fetch_point,
    named_backups,
    point_at,
)

_JOURNAL_BYTES: Final = 32 << 20
"""Stays free, so that the member can begin its journal."""


@frozen(kw_only=True)
class Wish:
    """What to restore; by default the newest state that backups and archive have."""

    source: str = LATEST
    """A path, or a backup's name."""
    time_ms: int | None = None
    revision: int | None = None
    timeline: str = ""
    location: Location | None = None
    members: Sequence[Member] = ()
    is_hashed: bool = True
    label: str = ""
    """Makes this restore another one than an earlier one of the same data."""
    has_all_settings: bool = True
    """False if the member may start with flags that the restore did not get."""


class Fetched(NamedTuple):
    """Data that can be opened as a source."""

    path: str
    name: str
    """What it is, for people."""
    time_ms: int
    """When the cluster had this state; of a file, when that was last written."""
    cluster_id: int = 0
    backups: Sequence[BackupFile] = ()
    """All backups at the member's destination."""
    seen: int = 0
    """The highest revision there."""


def fetch(wish: Wish, where: Directory, old: OldData, scratch: str, report: Reporter) -> Fetched:
    """Return the data. It may write files into `scratch`."""
    location = wish.location
    if location is None and old.last_backup and os.path.isdir(old.last_backup.location):
        location = Location(old.last_backup.location)
    is_stored = wish.source == LATEST or parse_name(wish.source) is not None
    if is_stored and (wish.source == LATEST or not os.path.exists(wish.source)):
        if location is None:
            raise RestoreError(
                "the settings name no backups",
                do(by_hand("give a file, `--backup-dir`, or the member's `--config-file`")),
            )
        storage = open_storage(location)
        return _with_listing(_stored(wish, storage, where, old, scratch, report), storage)
    found = _local(wish.source, where, scratch)
    try:
        return found if location is None else _with_listing(found, open_storage(location))
    except (BackupError, OSError) as fault:
        report.caution(f"cannot list the backups, which a file does not need: {reason_of(fault)}.")
        return found


def require_room(where: Directory, size_bytes: int) -> None:
    """Raise RestoreError unless the disk has room for this, and for the start afterwards."""
    needed, free = size_bytes + _JOURNAL_BYTES, where.disk.free_bytes(where.data)
    if free < needed:
        raise RestoreError(
            f"the restore needs {size_text(needed)} in {where.data} beside the old data, and "
            f"{size_text(free)} are free",
            do(Step(Action.FREE_SPACE, detail=", or move the folders of old data elsewhere")),
        )


def _with_listing(found: Fetched, storage: Storage) -> Fetched:
    listing = storage.listing()
    revisions = [e.revision for e in listing.backups] + [e.end.revision for e in listing.files]
    return found._replace(backups=listing.backups, seen=max(revisions, default=0))


def _local(path: str, where: Directory, scratch: str) -> Fetched:
    if not os.path.exists(path):
        raise RestoreError(
            f"{path} is neither a file nor a name from trine backup list", CORRECT_SETTING
        )
    if os.path.samefile(path, where.data):
        raise RestoreError(
            f"{path} is the data directory itself", do(Step(Action.RECOVER, path=path))
        )
    if owner_of(path) == TRINE:
        return Fetched(_replayed(path, where, scratch), path, _written_ms(path))
    require_room(where, os.path.getsize(path))
    if (backup := parse_name(os.path.basename(path))) is not None:
        return Fetched(path, path, 1000 * backup.taken_s, backup.cluster_id)
    return Fetched(path, f"{path} (dated by its last change)", _written_ms(path))


def _written_ms(path: str) -> int:
    return int(1000 * os.path.getmtime(path))


def _replayed(path: str, where: Directory, scratch: str) -> str:
    """Save a snapshot of a stopped member's directory, such as the old data of a restore."""
    journal = os.path.join(path, layout.JOURNAL)
    if not os.path.isdir(journal):  # Then a switch has left it on the disk of --wal-dir.
        journal = os.path.join(where.journal, os.path.basename(path.rstrip("/")), layout.JOURNAL)
    source = evolve(where, data=path, journal=journal)
    if not os.path.exists(os.path.join(path, layout.LOCK)):
        return replayed(source, scratch)
    lock = lock_directory(where.disk, path)
    try:
        return replayed(source, scratch)
    finally:
        lock.release()


def _stored(
    wish: Wish, storage: Storage, where: Directory, old: OldData, scratch: str, report: Reporter
) -> Fetched:
    archive = Archive(storage, where.disk, timeline_id=wish.timeline)
    chosen = _chosen(wish, storage, archive, old, report)
    # The file, and the store that verifies it or that is restored from it.
    if isinstance(chosen, BackupFile):
        require_room(where, 2 * chosen.size_bytes)
        path = fetch_backup(storage.backups, chosen, scratch, where.disk, report.progress)
        return Fetched(path, chosen.name, 1000 * chosen.taken_s, chosen.cluster_id)
    (base,) = named_backups(storage.backups, [archive.bases_for(chosen)[0].backup])
    require_room(where, 2 * base.size_bytes)
    path, name = fetch_point(archive, chosen, scratch, report)
    return Fetched(path, f"{name} with its changes", chosen.time_ms, chosen.timeline.cluster_id)


def _chosen(
    wish: Wish, storage: Storage, archive: Archive, old: OldData, report: Reporter
) -> BackupFile | Point:
    if wish.revision is not None:
        return archive.point_of(wish.revision)
    if wish.time_ms is not None:
        return point_at(archive, wish.time_ms, report.caution)
    if wish.timeline:
        return archive.newest()
    if wish.source != LATEST:
        return named_backups(storage.backups, [wish.source])[0]
    _require_last_backup(storage, old)
    (backup,) = named_backups(storage.backups, [LATEST])
    stretch = continuation(archive, backup)
    reached = backup.revision if stretch is None else stretch.last
    if (end := max((each.last for each in archive.stretches()), default=0)) > reached:
        how = backup.name if stretch is None else f"--revision {reached}"
        raise RestoreError(
            f"the archive has changes up to revision {end}, but no backup here leads beyond "
            f"{reached}",
            do(
                by_hand("copy their files into this one"),
                when=When.CASE,
                case="other members have directories of their own",
            )
            | do(Step(Action.RESTORE, detail=f"with `{how}`"), when=When.OTHERWISE),
        )
    if stretch is None:
        return backup
    is_shared, now_ms = wish.location and wish.location.is_bucket, int(1000 * time.time())
    if not is_shared and len(old.members) != 1 and (early := early_end(stretch.to_ms, now_ms)):
        report.caution(early)
    return evolve(archive.point_of(stretch.last, stretch.timeline), time_ms=stretch.to_ms)


def _require_last_backup(storage: Storage, old: OldData) -> None:
    """Refuse a destination that lacks the newest backup: each member may have its own."""
    row = old.last_backup
    if row is not None and all(each.taken_s < row.time for each in storage.listing().backups):
        taker = next((e.name for e in old.members if f"{e.id:x}" == row.member), row.member)
        raise RestoreError(
            f"the newest backup, {row.name}, is not here. The member {taker} wrote it to "
            f"{row.location}",
            do(by_hand("copy that directory to each member"))
            | do(
                Step(
                    Action.RESTORE, detail="with a name or a `--revision` from `trine backup list`"
                ),
                when=When.CASE,
                case="it is lost",
            ),
        )
