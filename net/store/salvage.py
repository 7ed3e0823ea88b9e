"""Reads what can still be trusted of a damaged store that is closed. It repairs nothing."""

from collections.abc import Sequence
from contextlib import closing

import apsw

from net.disk import Disk
from net.store import connection, content, meta, schema
from net.store.batch import Identity
from net.store.encrypted_disk import vfs_for
from net.store.errors import StoreDamaged, StoreError, disk_errors
from net.store.surface import Surface


def has_bad_page(disk: Disk, path: str) -> bool:
    """Whether the device returns a page with a wrong checksum or tag. Raises OSError."""
    is_encrypted = connection.is_encrypting(vfs_for(disk, path))
    position: int | None = 0
    with closing(Surface(disk, path, is_encrypted=is_encrypted)) as surface:
        try:
            while position is not None:
                position = surface.check(position)
        except StoreDamaged:
            return True
    return False


def is_damaged(disk: Disk, path: str) -> bool:
    """Whether the device returns something else than a store. Raises OSError.

    A page of zeros passes its checksum, and a missing one has none: SQLite's check of the structure
    finds those. A newer cipher or schema is no damage.
    """
    try:
        if has_bad_page(disk, path):
            return True
    except StoreError:
        return False
    try:
        with disk_errors(path), closing(connection.reader(path, vfs_for(disk, path))) as database:
            if schema.schema_version(database) != schema.SCHEMA_VERSION:
                return False
            meta.read(database)
            return list(database.run("PRAGMA quick_check(1)")) != [("ok",)]
    except (StoreError, apsw.SQLError):
        return True


def owner_of(
    disk: Disk, path: str, vfs: str | None
) -> tuple[Identity, Sequence[tuple[int, bytes]]] | None:
    """Return the ids and the rows of members; None if their own pages are damaged.

    Raises OSError.
    """
    vfs = vfs_for(disk, path, vfs)
    # A simulated VFS has no shared memory, which a reader of a WAL needs.
    is_real = connection.is_real(vfs)
    try:
        with disk_errors(path):
            database = connection.reader(path, vfs) if is_real else connection.writer(path, vfs=vfs)
            with closing(database):
                facts = meta.read(database)
                return Identity(facts.cluster_id, facts.member_id), content.members(database.run)
    except (StoreError, apsw.SQLError):
        return None
