"""Reads all tables of a running member's store or backup, without an operation on its disk.

It opens a copy of the files: a read of the disk itself could meet a fault that a plan meant for the
member.
"""

from collections.abc import Iterable
from contextlib import closing
from random import Random

from core.mvcc.loading import Facts, Row
from net.backup.facts import facts_of
from net.backup.opening import open_source
from net.pb import rpc_pb2 as pb
from net.store.encrypted_disk import keyring_of
from net.store.store import Store
from server.directory.opening import Directory
from sim.environment.disk import SimDisk
from sim.environment.vfs import SimVfs
from sim.tier_2.platform import DATA


def tables_of(disk: SimDisk, store: Store) -> tuple[Facts, list[Row]]:
    """Return what a start would read of a store if its member were killed now."""
    files = {path: disk.image(path) for path in disk.paths() if path.startswith(store.path)}
    copy = SimDisk(Random(0)).holding(files)
    vfs = SimVfs("tables", copy, Random(0))
    where = Directory(copy, DATA, "", vfs.vfs_name).with_keys(keyring_of(store.disk))
    folder = store.path.rpartition("/")[0]
    try:
        read = Store.open(where.disk, folder, generation=store.generation, vfs=where.vfs)
        with closing(read):
            return facts_of(read), [row for chunk in read.rows() for row in chunk]
    finally:
        vfs.unregister()


def tables_in_backup(responses: Iterable[bytes]) -> tuple[Facts, list[Row]]:
    """Return what a restore would read of the responses to Maintenance.Snapshot."""
    data = b"".join(pb.SnapshotResponse.FromString(each).blob for each in responses)
    path = f"{DATA}/backup"
    with closing(open_source(path, SimDisk(Random(0)).holding({path: data}))) as source:
        rows = [row for chunk in source.rows() for row in chunk]
        return source.facts(), rows
