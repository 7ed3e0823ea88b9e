"""Snapshots: what is in one, and how a store is made of it.

A snapshot becomes a store in two ways. *Install* uses the SQLite file of another member unchanged,
for a lagging member of the same cluster. *Restore* reads any source, Trine's, etcd's or kine's, and
creates a new cluster: new identity, no members, no alarms, and a revision above any that a client
has seen, with all history marked as compacted, so that every watch is cancelled and restarted
instead of missing changes (kube-apiserver lists again).
"""

import marshal
import os.path
from collections.abc import Callable, Sequence
from contextlib import closing, nullcontext
from hashlib import sha256

import attrs

from core.management.database import IN_USE, for_new_cluster, stored
from core.management.tables import Setting
from core.mvcc.loading import Facts
from net.backup import etcd_snapshot
from net.backup.dbctl import DbctlBackup
from net.backup.etcd_source import DATABASE, EtcdFile
from net.backup.live_rows import LiveRows
from net.backup.opening import open_source, verified
from net.backup.protection import advertised_protection
from net.backup.source import BUMP_REVISION as BUMP_REVISION, COUNTER_MAX, Source
from net.disk import Disk, RealDisk
from net.store import connection, files, meta, schema, seal
from net.store.batch import ChangeRow, Identity, Meta, Note, signed
from net.store.encrypted_disk import vfs_of
from net.store.errors import StoreError, disk_errors
from net.store.installing import install as install

_INSERT_CHANGE = "INSERT INTO change VALUES(?,?,?,?,?,?,?,?,?,?)"
_DELETE_CHANGE = "DELETE FROM change WHERE number = ?"


@attrs.frozen(kw_only=True)
class Status:
    """The output of `snapshot status`.

    `hash` is etcdutl's for data of etcd, else the first 32 bits of the SHA-256.
    """

    hash: int
    revision: int
    total_keys: int
    size_bytes: int
    schema_version: int
    index: int
    term: int
    sha256: bytes
    version: str = ""
    """The version of etcd's data; "" for others."""


def verify(path: str, *, disk: Disk | None = None) -> bytes:
    """Return the SHA-256 in a snapshot file. Raises StoreError unless it is that of the content."""
    file = (RealDisk() if disk is None else disk).open(path, writable=False)
    try:
        return verified(file)
    finally:
        file.close()


def status(path: str, *, disk: Disk | None = None) -> Status:
    """Read all of a source, and count its keys. Raises StoreError."""
    disk = RealDisk() if disk is None else disk
    with closing(open_source(path, disk)) as source:
        if isinstance(source, EtcdFile):
            return _status_of_etcd(source)
        live: set[bytes] = set()
        for chunk in source.rows():
            for row in chunk:
                if row[8]:
                    live.discard(row[3])
                else:
                    live.add(row[3])
        facts = source.facts()
        digest = source.digest
    return Status(
        hash=int.from_bytes(digest[:4], "big"),
        revision=facts.revision,
        total_keys=len(live),
        size_bytes=source.size_bytes if isinstance(source, DbctlBackup) else _size_bytes(path),
        schema_version=schema.SCHEMA_VERSION,
        index=facts.index,
        term=facts.term,
        sha256=digest,
    )


def restore(
    source: str | Source,
    directory: str,
    *,
    identity: Identity,
    bump_revision: int = BUMP_REVISION,
    mark_compacted: bool = True,
    is_hashed: bool = True,
    founders: bytes = b"",
    disk: Disk | None = None,
    vfs: str | None = None,
    raised: Callable[[int], int] | None = None,
    seen: Callable[[Sequence[ChangeRow]], None] = lambda _rows: None,
    drops_history: bool = False,
) -> Meta:
    """Write a data directory of a new cluster whose store is generation 1; return its facts.

    `source` is a path that `open_source` takes, or an open source, which the caller closes. Applied
    index and term stay the source's: a new journal starts after them. `drops_history` is as in
    `write_store`.
    `founders` are the members of the new cluster
    (`net.event_loop.founding.to_pack`); without them the first start takes them from its flags.
    `raised` maps the source's revision to the new one, in place of `bump_revision`. Members that
    begin at different revisions, or with different history, have different lineages, and so do not
    form a cluster. `seen` gets each chunk of rows.
    Raises StoreError for a directory that is not empty, a source that is not whole, or a bumped
    revision without `mark_compacted`, since clients would see revisions without changes.
    """
    disk = RealDisk() if disk is None else disk
    if bump_revision < 0:
        raise StoreError("a revision never goes down: --bump-revision must be 0 or more")
    if bump_revision and not mark_compacted:
        raise StoreError("--bump-revision needs --mark-compacted: the revisions between are empty")
    disk.make_directory(directory)
    if disk.list_directory(directory):
        raise StoreError(f"{directory} is not empty: restore writes a new directory only")
    mark_compacted = mark_compacted or drops_history
    with (
        closing(
            open_source(source, disk, is_hashed=is_hashed, vfs=vfs, drops_history=drops_history)
        )
        if isinstance(source, str)
        else nullcontext(source)
    ) as opened:

        def facts() -> Meta:
            made = meta_of(opened, identity, founders)
            bump = bump_revision if raised is None else raised(made.revision) - made.revision
            # Release 0.1.1 knows the file alone: by default its members still fit the others.
            if bump != BUMP_REVISION:
                start = b"%d %d" % (bump, mark_compacted)
                lineage = lineage_notes(opened.digest + start, identity.cluster_id)
                made = attrs.evolve(made, notes={**made.notes, **lineage})
            return bumped(made, bump, mark_compacted)

        return write_store(
            opened, disk, directory, facts, seen=seen, vfs=vfs, drops_history=drops_history
        )


def write_store(
    source: Source,
    disk: Disk,
    directory: str,
    facts: Callable[[], Meta],
    *,
    has_alarms: bool = False,
    written: Callable[[int], None] = lambda _count: None,
    seen: Callable[[Sequence[ChangeRow]], None] = lambda _rows: None,
    vfs: str | None = None,
    settings: Sequence[Setting] = (),
    drops_history: bool = False,
) -> Meta:
    """Write a source's data as generation 1 of a directory, durably; return its facts.

    `facts` is called once the rows are read. Members are left out, and alarms unless `has_alarms`:
    they are those of another cluster. After each chunk `seen` gets its rows, and `written` their
    number. `settings` are added to the management database. Raises StoreError, and leaves no file,
    if a revision above the compact one has no row.

    With `drops_history` the store is compacted at its last revision. Old versions are deleted as
    their successors arrive, so the file does not grow with them.
    """
    path = files.state_path(directory, 1)
    vfs = vfs_of(disk, vfs)
    files.sweep(disk, path)
    try:
        with disk_errors(path):
            seal.lay_out(path, vfs=vfs)
            database = connection.plain(path, vfs=vfs)
            try:
                database.run("BEGIN IMMEDIATE")
                history, live = _History(), LiveRows()
                for rows in source.rows():
                    left, gone = live.add(rows) if drops_history else (rows, ())
                    database.run_each(_DELETE_CHANGE, zip(gone))
                    database.run_each(_INSERT_CHANGE, left)
                    history.add(rows)
                    seen(rows)
                    written(len(rows))
                _write_tables(database, source.facts(), settings, has_alarms=has_alarms)
                made = facts()
                history.require_whole(made, source.name)
                if drops_history:
                    made = bumped(made, 0, mark_compacted=True)
                meta.write(database, made, before=None)
                database.run("COMMIT")
            finally:
                database.close()
            return seal.settle(disk, path, vfs=vfs)
    except BaseException:
        files.sweep(disk, path)
        raise


def _write_tables(
    database: connection.Database, known: Facts, settings: Sequence[Setting], *, has_alarms: bool
) -> None:
    database.run_each("INSERT INTO lease VALUES(?,?,?)", known.leases)
    database.run_each("INSERT INTO auth VALUES(?,?,?)", for_new_cluster(known.auth))
    if settings:
        added = [IN_USE, *map(stored, settings)]
        database.run_each("INSERT OR REPLACE INTO auth VALUES(?,?,?)", added)
    if has_alarms:
        alarms = [(signed(member), kind) for member, kind in known.alarms]
        database.run_each("INSERT INTO alarm VALUES(?,?)", alarms)


class ContentDigest:
    """A SHA-256 of a source's data that does not depend on the layout of its files."""

    def __init__(self) -> None:
        self._hash = sha256()

    def add(self, rows: Sequence[ChangeRow]) -> None:
        """Hash the next rows."""
        for row in rows:
            # Version 2 is fixed, and encodes equal values alike; later ones share objects.
            self._hash.update(marshal.dumps(tuple(row), 2))

    def of(self, facts: Facts, more: bytes = b"") -> bytes:
        """Return the digest of the rows so far, with their facts and other bytes."""
        counters = facts.index, facts.term, facts.revision, facts.compact_revision
        tables = [sorted(map(tuple, each)) for each in (facts.leases, for_new_cluster(facts.auth))]
        rest = marshal.dumps((counters, facts.change_count, facts.chain_hash, tables, more), 2)
        return sha256(self._hash.digest() + rest).digest()


class _History:
    """The newest revisions that all have rows. A member starts only if none of its own lacks."""

    def __init__(self) -> None:
        self._first, self._last = 2, 1

    def add(self, rows: Sequence[ChangeRow]) -> None:
        last = self._last
        for row in rows:
            if row[1] > last + 1:
                self._first = row[1]
            last = row[1]
        self._last = last

    def require_whole(self, facts: Meta, name: str) -> None:
        missing = facts.revision if self._last < facts.revision else self._first - 1
        if missing > max(facts.compact_revision, 1):
            raise StoreError(
                f"the source, {name}, is damaged: revision {missing} has no change. trine snapshot "
                "restore --mark-compacted takes the keys that it still has"
            )


def meta_of(source: Source, identity: Identity, founders: bytes, *, digest: bytes = b"") -> Meta:
    """Return the facts of a new store with a source's data, at the same revision.

    `founders` as in `restore`. `digest` replaces the source's own in the lineage.
    """
    facts = source.facts()
    notes = {**source.notes, **lineage_notes(digest or source.digest, identity.cluster_id)}
    if not notes.get(meta.PROTECTION_NOTE) and (told := advertised_protection(facts.members)):
        notes[meta.PROTECTION_NOTE] = told.note
    notes[meta.JOURNAL_NOTE] = meta.JOURNAL_BEGINS
    notes[meta.FOUNDERS_NOTE] = founders
    if meta.STATE_NOTE in notes:
        # The state changes with the restore: the first batch writes its new hash.
        notes[meta.STATE_NOTE] = ""
    if facts.raised_to:
        notes[meta.RAISED_NOTE] = facts.raised_to
    return Meta(
        index=facts.index,
        term=facts.term,
        revision=facts.revision,
        compact_revision=facts.compact_revision,
        scrubbed=source.scrubbed,
        last_number=facts.change_count,
        chain_hash=facts.chain_hash.to_bytes(8, "big"),
        cluster_id=identity.cluster_id,
        member_id=identity.member_id,
        notes=notes,
    )


def lineage_notes(digest: bytes, cluster_id: int) -> dict[str, Note]:
    """Return the notes of a new lineage: the same for all members restored from one file."""
    mixed = sha256(digest + cluster_id.to_bytes(8, "big")).digest()
    lineage = int.from_bytes(mixed[:8], "big")
    return {
        meta.LINEAGE_NOTE: meta.hexadecimal(lineage),
        meta.INCARNATION_NOTE: "",
        meta.ALONE_NOTE: "",
    }


def bumped(facts: Meta, bump: int, mark_compacted: bool) -> Meta:
    """Return the facts at a higher revision. Raises StoreError if it is too high."""
    revision = facts.revision + bump
    if bump and revision > COUNTER_MAX:
        raise StoreError(
            f"revision {facts.revision} cannot be raised by {bump}: stay below {COUNTER_MAX}, or "
            "that would leave no revisions for writes"
        )
    compact_revision = revision if mark_compacted else facts.compact_revision
    notes = {**facts.notes, meta.RAISED_NOTE: revision} if bump else facts.notes
    return attrs.evolve(facts, revision=revision, compact_revision=compact_revision, notes=notes)


def _status_of_etcd(source: EtcdFile) -> Status:
    found = etcd_snapshot.summary(source.database)
    return Status(
        hash=found.hash,
        revision=found.revision,
        total_keys=found.total_keys,
        size_bytes=found.size_bytes,
        schema_version=schema.SCHEMA_VERSION,
        index=source.database.index,
        term=source.database.term,
        sha256=source.digest,
        version=found.version,
    )


def _size_bytes(path: str) -> int:
    """Return the size of a file, or of the database in etcd's directory."""
    return os.path.getsize(os.path.join(path, DATABASE) if os.path.isdir(path) else path)
