"""Makes the SQLite file of another member of the cluster a generation of this member's store."""

from net.disk import Disk
from net.store import connection, files, meta, schema
from net.store.batch import Identity, Meta
from net.store.errors import disk_errors


def install(
    disk: Disk,
    source: str,
    directory: str,
    *,
    generation: int,
    member_id: int,
    vfs: str | None = None,
    incarnation: int = 0,
    protection: str = "",
) -> Meta:
    """Make a received database the given generation, durably; it is not in use yet.

    `source` is the database of a snapshot without its hash: complete, verified and durable. It is
    renamed. After an error, part of a generation is left, for the caller to delete. Raises
    StoreError for a file that is not a store.
    """
    path = files.state_path(directory, generation)
    files.sweep(disk, path)
    disk.rename(source, path)
    files.sync_parent(disk, path)
    with disk_errors(path):
        facts = _renamed(path, member_id, incarnation, protection, vfs)
    files.make_durable(disk, path)
    return facts


def _renamed(path: str, member_id: int, incarnation: int, protection: str, vfs: str | None) -> Meta:
    """Write the new owner's ids into a database."""
    database = connection.writer(path, vfs=vfs)
    try:
        schema.migrate(database)
        before = meta.read(database)
        after = meta.rename(before, Identity(before.cluster_id, member_id))
        if incarnation or meta.INCARNATION_NOTE in after.notes:
            whose = {meta.INCARNATION_NOTE: meta.hexadecimal(incarnation), meta.ALONE_NOTE: ""}
            after = meta.annotate(after, whose)
        if protection or meta.PROTECTION_NOTE in after.notes:
            after = meta.annotate(after, {meta.PROTECTION_NOTE: protection})
        database.run("BEGIN IMMEDIATE")
        meta.write(database, after, before=before)
        database.run("COMMIT")
    finally:
        database.close()
    return after
