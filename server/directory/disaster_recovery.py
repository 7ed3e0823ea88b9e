"""Replaces a data directory by that of a new cluster of one member, with the same data.

    DIR/recovering/copy/      store and journal of the member; the whole journal is applied
    DIR/recovering/new/       the directory of the new cluster, complete and durable
    DIR/recovering/ready      from here on files are only renamed, in this order:
    DIR/before-recover-<t>/   the old files, unchanged; a mounted journal gets its own such folder
    DIR/recovering/moved      all old files are moved
    DIR/                      the new files, and what people wrote (certificates, failure domain)

Rule: old files are only ever renamed, after everything new is durable; a crash at any time leaves
either the old directory or a move that the same command finishes. A member does not start on a
directory whose move is unfinished (`is_interrupted`).

The whole journal is applied, committed or not: entries that the lost majority may have acknowledged
can only be there. The new cluster has a new ID, so members of the old one can never connect to it.
"""

from __future__ import annotations

import errno
import os
import shutil
from collections.abc import Iterator
from typing import Final

import attrs

from core.model.members import Member, MemberRole, from_rows, rows
from core.node import NodeConfig
from net.backup.snapshot import restore
from net.disk import Disk, DiskFull, RealDisk
from net.journal.scan import survey
from net.observe.metrics import Metrics
from net.observe.telemetry import SILENT
from net.store import meta
from net.store.batch import Batch, Identity, Meta, unsigned
from net.store.encrypted_disk import store_disk, vfs_of
from net.store.sql import open_newest
from net.store.store import Store
from server.backups.succession import record_predecessor
from server.configuration import dqlite
from server.configuration.atomic_files import replace_file, sync_directory
from server.configuration.data_directories import CERTS
from server.configuration.dqlite import NodeInfo, address_of
from server.destinations.catalogue import seconds_of
from server.directory.encryption import format_text
from server.directory.neighbours import bar_etcd
from server.directory.opening import Directory, open_member
from server.http.control import SOCKET

WORK: Final = "recovering"
BACKUP: Final = "before-recover-"
LOCK: Final = "LOCK"
_KEPT: Final = frozenset({LOCK, WORK, dqlite.CERTIFICATE, dqlite.KEY, dqlite.FAILURE_DOMAIN,
                          dqlite.TUNING, CERTS})  # fmt: skip
"""Files that are not moved: those that people wrote, and those that are open."""
_NOT_COPIED: Final = frozenset({LOCK, WORK, SOCKET, "reserve"})
_CANNOT_MOVE: Final = frozenset({errno.EBUSY, errno.EXDEV, errno.EACCES, errno.EPERM, errno.EROFS})
"""Why a directory cannot be renamed: it is a mount point, or its parent is not this user's."""
_CONFIG: Final = NodeConfig(
    member_id=0,
    origin=0,
    quota_bytes=1 << 62,
    request_bytes_max=1 << 30,
    fragment_bytes=1 << 30,
    progress_interval_ms=600_000,
)


class RebuildError(Exception):
    """No cluster can be created from a directory; the text says why."""


@attrs.frozen
class Holding:
    """The content of a member's directory, as far as it is known without replaying the journal."""

    cluster_id: int
    member_id: int
    members: tuple[Member, ...]
    """The members at the store's applied index."""
    revision: int
    applied_index: int
    last_index: int
    last_term: int
    """The term of the last entry. The member with the highest (term, index) has the newest data."""
    size_bytes: int

    @property
    def own(self) -> Member | None:
        """This member."""
        return next((each for each in self.members if each.id == self.member_id), None)


@attrs.frozen
class Places:
    """The directories of one member."""

    data: str
    journal: str
    disk: Disk = attrs.field(factory=RealDisk, eq=False)
    """With keys, the new directory and all work are encrypted."""

    def work(self, *names: str) -> str:
        """Return a path in the working directory."""
        return os.path.join(self.data, WORK, *names)


def is_interrupted(data_dir: str) -> bool:
    """Whether a move is unfinished: the directory is neither the old nor the new one."""
    return os.path.exists(os.path.join(data_dir, WORK, "ready"))


def holding(places: Places) -> Holding:
    """Read a directory. Raises RebuildError, StoreError, JournalDamaged, JournalUnreadable."""
    if not os.path.isdir(places.journal):
        raise RebuildError(
            f"{places.journal} is missing: it has the newest changes; if the member runs with "
            "--wal-dir, give the same here"
        )
    disk = RealDisk()
    database = open_newest(places.data, disk=store_disk(places.disk, places.data))
    try:
        facts = meta.read(database)
        table = [(unsigned(int(str(number))), data) for number, data in
                 database.run("SELECT id, body FROM member")]  # fmt: skip
    finally:
        database.close()
    found = survey(disk, places.journal)
    if found.damage is not None:
        raise found.damage
    log = found.log
    members, _ = from_rows((number, data) for number, data in table if isinstance(data, bytes))
    return Holding(
        facts.cluster_id,
        facts.member_id,
        tuple(member for _, member in sorted(members.items())),
        facts.revision,
        facts.index,
        max(log.last_index, facts.index),
        log.term_at(log.last_index) if log.last_index else facts.term,
        sum(os.path.getsize(path) for path in _files(places)),
    )


def rebuild(
    places: Places,
    own: Member,
    *,
    cluster_id: int,
    bump_revision: int,
    mark_compacted: bool,
    stamp: str,
) -> Meta:
    """Replace the directory by that of the new cluster, and keep the old files; return its facts.

    `own` is the member of the new cluster, with its ID, name and URLs. Raises OSError, StoreError,
    RefusedToStartError, and the errors of an unreadable journal; then nothing has changed.
    """
    shutil.rmtree(places.work(), ignore_errors=True)
    os.makedirs(places.work())
    _copy(places)
    snapshot = places.work("snapshot.db")
    old_id = _apply_all(places.disk, places.work("copy"), snapshot)
    new = places.work("new")
    facts = restore(
        snapshot,
        new,
        identity=Identity(cluster_id, own.id),
        bump_revision=bump_revision,
        mark_compacted=mark_compacted,
        disk=places.disk,
    )
    _begin_membership(places.disk, new, facts, own)
    _write_files(places, new, own)
    record_predecessor(new, old_id, facts.revision, seconds_of(stamp) or 0)
    shutil.rmtree(places.work("copy"))
    os.unlink(snapshot)
    sync_directory(new)
    replace_file(places.work(), "ready", stamp)
    finish(places)
    return facts


def finish(places: Places) -> str:
    """Finish a move; return the path of the old files."""
    with open(places.work("ready"), encoding="ascii") as file:
        aside = BACKUP + file.read().strip()
    backup = os.path.join(places.data, aside)
    if not os.path.exists(places.work("moved")):
        os.makedirs(backup, exist_ok=True)
        for name in os.listdir(places.data):
            if name not in _KEPT and not name.startswith(BACKUP):
                _move_aside(os.path.join(places.data, name), os.path.join(backup, name), aside)
        if _is_apart(places) and os.path.isdir(places.journal):
            _move_journal(places.journal, aside)
        sync_directory(backup)
        sync_directory(places.data)
        replace_file(places.work(), "moved", "")
    for name in os.listdir(places.work("new")):
        os.rename(places.work("new", name), os.path.join(places.data, name))
    sync_directory(places.data)
    os.unlink(places.work("ready"))
    shutil.rmtree(places.work())
    bar_etcd(places.data)
    sync_directory(places.data)
    return backup


def _move_journal(journal: str, aside: str) -> None:
    """Move a journal outside the data directory aside: rename its directory, or else its files.

    A symbolic link is not renamed, or the next journal would be created on another disk.
    """
    journal = os.path.abspath(journal)
    if os.path.islink(journal) or os.path.exists(os.path.join(journal, aside)):
        _move_within(journal, aside)
    else:
        _move_aside(journal, f"{journal}.{aside}", aside)
        sync_directory(os.path.dirname(journal))


def _move_aside(path: str, target: str, aside: str) -> None:
    """Rename a file or directory. A directory that cannot move gets its files moved to `aside`."""
    try:
        os.rename(path, target)
    except OSError as error:
        if error.errno not in _CANNOT_MOVE or not os.path.isdir(path):
            raise
        _move_within(path, aside)


def _move_within(directory: str, aside: str) -> None:
    target = os.path.join(directory, aside)
    names = [e for e in os.listdir(directory) if os.path.isfile(os.path.join(directory, e))]
    if not names:
        return
    os.makedirs(target, exist_ok=True)
    for name in names:
        os.rename(os.path.join(directory, name), os.path.join(target, name))
    sync_directory(target)
    sync_directory(directory)


def _copy(places: Places) -> None:
    os.makedirs(places.work("copy"))
    for name in os.listdir(places.data):
        path = os.path.join(places.data, name)
        if (
            name in _NOT_COPIED
            or name.startswith(BACKUP)
            or os.path.realpath(path) == (os.path.realpath(places.journal))
        ):
            continue
        if os.path.isfile(path):
            shutil.copy2(path, places.work("copy", name))
    # Folders there are not the journal's: lost+found, or old files that were moved aside.
    os.makedirs(places.work("copy", "journal"))
    for name in os.listdir(places.journal):
        if os.path.isfile(path := os.path.join(places.journal, name)):
            shutil.copy2(path, places.work("copy", "journal", name))


def _apply_all(disk: Disk, directory: str, snapshot: str) -> int:
    """Open a copy as a single member, which applies its whole journal; save a snapshot of it.

    Return the ID of its cluster.
    """
    where = Directory(
        disk, directory, os.path.join(directory, "journal"), vfs_of(disk), reserve_bytes=0
    )
    opened = open_member(where, _CONFIG, Metrics(), SILENT, identity=Identity(0, 0))
    try:
        driver = opened.driver
        if not driver.flush_now(driver.node.now_ms):
            raise DiskFull(driver.store.path)
        driver.store.backup(snapshot)
        return opened.identity.cluster_id
    finally:
        opened.close()


def _begin_membership(disk: Disk, directory: str, facts: Meta, own: Member) -> None:
    """Write the one member as the member list, as of the restored index."""
    store = Store.open(disk, directory, generation=1, vfs=vfs_of(disk))
    try:
        store.write(
            Batch(
                index=facts.index,
                term=facts.term,
                revision=facts.revision,
                compact_revision=facts.compact_revision,
                members=rows({own.id: own}, ()),
            )
        )
        store.checkpoint(truncate=True)
    finally:
        store.close()


def _write_files(places: Places, directory: str, own: Member) -> None:
    replace_file(directory, "format", format_text(places.disk))
    if os.path.exists(os.path.join(places.data, dqlite.INFO)):
        node = NodeInfo(own.id, address_of(own.peer_urls), MemberRole.VOTER)
        replace_file(directory, dqlite.INFO, dqlite.info_text(node))
        replace_file(directory, dqlite.CLUSTER, dqlite.cluster_text([node]))


def _files(places: Places) -> Iterator[str]:
    for directory in dict.fromkeys((places.data, places.journal)):
        for name in os.listdir(directory):
            path = os.path.join(directory, name)
            if os.path.isfile(path) and name not in _NOT_COPIED:
                yield path


def _is_apart(places: Places) -> bool:
    inside = os.path.realpath(places.data) + os.sep
    return not os.path.realpath(places.journal).startswith(inside)
