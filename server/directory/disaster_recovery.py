"""Replaces a data directory by that of a new cluster of one member, with the same data.

It applies the journal to a copy of the store, restores that into its stage, and leaves the rest to
`server.directory.switch`.

The whole journal is applied, committed or not: entries that the lost majority may have acknowledged
can only be there. The new cluster has a new ID, so members of the old one can never connect to it.
"""

from __future__ import annotations

import errno
import os.path
from collections.abc import Iterator
from contextlib import closing
from typing import Final

import attrs

from core.model.members import Member, MemberRole, from_rows, rows
from core.mvcc.loading import Facts
from core.node import NodeConfig
from net.backup.facts import facts_in
from net.backup.snapshot import restore
from net.disk import Disk, DiskFull, RealDisk, is_folder
from net.journal.recovery import DECRYPTING
from net.journal.scan import SUFFIX, survey
from net.observe.metrics import Metrics
from net.observe.telemetry import SILENT
from net.store import meta
from net.store.batch import Batch, Identity, Meta
from net.store.encrypted_disk import plain_of, store_disk, vfs_of
from net.store.errors import disk_errors
from net.store.files import is_of_a_generation, state_path
from net.store.sql import open_newest
from net.store.store import Store
from server.directory import layout, switch
from server.directory.encryption import format_text
from server.directory.layout import Procedure
from server.directory.neighbours import bar_etcd
from server.directory.opening import Directory, open_member
from server.directory.origin import Origin, write_origin
from server.directory.records import copy_file, names_in, remove, write_text
from server.directory.restoring import Founders, stage_dqlite_files
from server.directory.settling import settle
from server.directory.state import Condition, inspect

WORK: Final = Procedure.RECOVERY.stage
BACKUP: Final = Procedure.RECOVERY.aside
LOCK: Final = layout.LOCK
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

    @property
    def directory(self) -> Directory:
        """The same, as the switch takes it."""
        return Directory(self.disk, self.data, self.journal, vfs_of(self.disk))


def is_interrupted(data_dir: str) -> bool:
    """Whether a switch is unfinished: the directory is neither the old nor the new one."""
    return inspect(RealDisk(), data_dir).condition is Condition.SWITCHING


def stored_in(disk: Disk, data: str) -> tuple[Meta, Facts]:
    """Read a real directory's store, but no rows. Raises StoreError, KeyMissing, OSError."""
    database = open_newest(data, disk=store_disk(disk, data))
    with disk_errors(database.path), closing(database):
        return meta.read(database), facts_in(database)


def holding(places: Places) -> Holding:
    """Read a directory. Raises RebuildError, StoreError, JournalDamaged, JournalUnreadable."""
    disk = plain_of(places.disk)
    if not is_folder(disk, places.journal):
        raise RebuildError(
            f"{places.journal} is missing: it has the newest changes; if the member runs with "
            "--wal-dir, give the same here"
        )
    facts, tables = stored_in(places.disk, places.data)
    found = survey(disk, places.journal)
    if found.damage is not None:
        raise found.damage
    log = found.log
    members, _ = from_rows(tables.members)
    return Holding(
        facts.cluster_id,
        facts.member_id,
        tuple(member for _, member in sorted(members.items())),
        facts.revision,
        facts.index,
        max(log.last_index, facts.index),
        log.term_at(log.last_index) if log.last_index else facts.term,
        sum(disk.size_bytes(path) for path, _ in _files(places.directory)),
    )


def survivor(held: Holding, peer_urls: tuple[str, ...]) -> Member:
    """Return the member of the new cluster. It publishes name and client URLs once it runs."""
    return _as_voter(held.own or Member(held.member_id, "", ()), peer_urls)


def rebuild(
    places: Places | Directory,
    own: Member | None,
    *,
    cluster_id: int,
    bump_revision: int,
    mark_compacted: bool,
    stamp: str,
    done_at_start: str = "",
) -> Meta:
    """Replace the directory by that of the new cluster, and keep the old files; return its facts.

    `own` is the member of the new cluster, with its ID, name and URLs; None for those at the end of
    the journal. `done_at_start` is the new content of that file, if any. Raises OSError,
    StoreError, RebuildError, RefusedToStartError, and the errors of an unreadable journal; then no
    data is lost.
    """
    where = places.directory if isinstance(places, Places) else places
    disk = plain_of(where.disk)
    with switch.staging(where, Procedure.RECOVERY) as stage:
        (snapshot, listed), new = _replay(where, stage), f"{stage}/store"
        if own is None:
            if listed is None or not listed.peer_urls:
                raise RebuildError(
                    "neither store nor journal has the peer URLs of this member: give --peer-urls "
                    "with the value of its --initial-advertise-peer-urls"
                )
            own = _as_voter(listed, listed.peer_urls)
        facts = restore(
            snapshot, new, identity=Identity(cluster_id, own.id), bump_revision=bump_revision,
            mark_compacted=mark_compacted, disk=where.disk, vfs=where.vfs,
        )  # fmt: skip
        remove(disk, snapshot)
        _begin_membership(where, new, facts, own)
        disk.rename(state_path(new, 1), state_path(stage, 1))
        remove(disk, new)
        old_id = meta.noted_id(facts, meta.PREDECESSOR_NOTE)
        origin = Origin(
            restored_s=layout.seconds_of(stamp) or 0, revision=facts.revision, predecessor=old_id
        )
        write_origin(disk, stage, origin)
        stage_dqlite_files(where, stage, Founders(own, [own]))
        if done_at_start:
            write_text(disk, stage, layout.DONE_AT_START, done_at_start)
        write_text(disk, stage, layout.FORMAT, format_text(where.disk))
        switch.switch_to(where, Procedure.RECOVERY, stamp)
    bar_etcd(where.data, disk=disk)
    return facts


def finish(places: Places) -> str:
    """Finish a switch; return the path of the old files. Raises FileNotFoundError without one."""
    found = settle(places.directory)
    if found is None:
        raise FileNotFoundError(errno.ENOENT, "no switch is under way", places.data)
    bar_etcd(places.data)
    return os.path.join(places.data, found.aside)


def replayed(where: Directory, scratch: str) -> str:
    """Save a snapshot of a stopped member into `scratch`; return its path. Raises as `rebuild`.

    It opens a copy as a single member, which applies its whole journal.
    """
    return _replay(where, scratch)[0]


def _replay(where: Directory, scratch: str) -> tuple[str, Member | None]:
    """Do as `replayed`; also return the member's own entry in the member list."""
    disk, copy, snapshot = plain_of(where.disk), f"{scratch}/copy", f"{scratch}/snapshot.db"
    there = attrs.evolve(where, data=copy, journal=f"{copy}/{layout.JOURNAL}", reserve_bytes=0)
    disk.make_directory(there.journal)
    for path, name in _files(where):
        copy_file(disk, path, f"{copy}/{name}")
    with closing(open_member(there, _CONFIG, Metrics(), SILENT, identity=Identity(0, 0))) as opened:
        driver, own_id = opened.driver, opened.identity.member_id
        stored = driver.node.state.members.get(own_id)
        if not driver.flush_now(driver.node.now_ms):
            raise DiskFull(driver.store.path)
        driver.store.backup(snapshot)
        own = driver.node.state.members.get(own_id, stored)
    remove(disk, copy)
    return snapshot, own


def _as_voter(own: Member, peer_urls: tuple[str, ...]) -> Member:
    return Member(own.id, own.name, peer_urls, (), MemberRole.VOTER, own.failure_domain)


def _begin_membership(where: Directory, directory: str, facts: Meta, own: Member) -> None:
    """Write the one member as the member list, as of the restored index."""
    store = Store.open(where.disk, directory, generation=1, vfs=where.vfs)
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


def _files(where: Directory) -> Iterator[tuple[str, str]]:
    """Yield the path of each file of store and journal, and its place in a copy."""
    for name in names_in(where.disk, where.data):
        if name == layout.FORMAT or is_of_a_generation(name):
            yield f"{where.data}/{name}", name
    for name in names_in(where.disk, where.journal):
        if name.endswith(SUFFIX) or name == DECRYPTING:
            yield f"{where.journal}/{name}", f"{layout.JOURNAL}/{name}"
