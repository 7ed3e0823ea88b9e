"""Verifies a backup: restores it into a scratch store, checks that, and compares hashes.

Rule: the hash covers what a restore must bring back: every stored version of every key, the
revisions, leases, users and roles. It is part of the names of stored backups, so it never changes.
"""

from collections.abc import Callable
from contextlib import closing
from hashlib import sha256
from struct import Struct
from tempfile import TemporaryDirectory
from typing import Final

from net.backup import etcd_auth, snapshot
from net.backup.facts import facts_in
from net.disk import Disk, RealDisk
from net.store import check, connection, files
from net.store.batch import Identity
from net.store.connection import Database
from net.store.encrypted_disk import vfs_of
from net.store.errors import disk_errors
from server.destinations.errors import BackupError

_PAIR: Final = Struct(">2q")
_CHANGE: Final = Struct(">8q")
_HASH_DIGITS: Final = 16


def content_hash(database: Database) -> str:
    """Return the hash of a store's content, in hexadecimal. Memory: O(leases), not O(rows)."""
    facts = facts_in(database)
    digest = sha256(_PAIR.pack(facts.revision, max(facts.compact_revision, 0)))
    for lease, ttl_s, _ in facts.leases:
        digest.update(b"L" + _PAIR.pack(lease, ttl_s))
    for _, pairs in sorted(etcd_auth.buckets(facts.auth).items()):
        for name, body in pairs:
            digest.update(b"A" + _PAIR.pack(len(name), len(body)) + name + body)
    # A restore numbers the rows anew, so their numbers are left out.
    for row in database.each("SELECT * FROM change ORDER BY number"):
        _, main, sub, key, create, version, _, lease, is_tombstone, stored = row
        value = stored or b""
        head = _CHANGE.pack(main, sub, create, version, lease, is_tombstone, len(key), len(value))
        digest.update(b"C" + head + key + value)
    return digest.hexdigest()[:_HASH_DIGITS]


def verify(
    path: str,
    expected_hash: str,
    scratch: str,
    begin: Callable[[str], None] = lambda _step: None,
    *,
    disk: Disk | None = None,
) -> None:
    """Restore a snapshot below the directory `scratch`, and delete the result again.

    `begin` is called with the name of each step. Raises StoreError for a damaged file, BackupError
    for other content than expected, and OSError. On a `disk` with keys the scratch store is
    encrypted.
    """
    restored_hash = hash_after_restore(path, scratch, begin, disk or RealDisk())
    if restored_hash != expected_hash:
        raise BackupError(
            f"it restores to other data than the member had: hash {restored_hash}, "
            f"not {expected_hash}"
        )


def hash_after_restore(path: str, scratch: str, begin: Callable[[str], None], disk: Disk) -> str:
    """Do what `verify` does, and return the hash instead of comparing it."""
    with TemporaryDirectory(dir=scratch) as directory:
        begin("restoring")
        snapshot.restore(
            path,
            directory,
            identity=Identity(1, 1),
            bump_revision=0,
            mark_compacted=False,
            disk=disk,
        )
        store = files.state_path(directory, 1)
        begin("checking")
        if findings := check.check(store, disk=disk):
            raise BackupError(f"it restores to an inconsistent store: {findings[0].what}")
        begin("hashing")
        with disk_errors(store), closing(connection.still(store, vfs=vfs_of(disk))) as database:
            return content_hash(database)
