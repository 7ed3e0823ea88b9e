"""etcd's snapshot files: written from a store, and what `snapshot status` tells of one.

+-----------------+-----------------+
| etcd's database | SHA-256 of that |   size % 512 == 32
+-----------------+-----------------+
"""

from collections.abc import Callable, Generator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager, nullcontext
from typing import TypeAlias

import attrs

from core.model.crc32c import Checksum
from net.backup import etcd_buckets
from net.backup.etcd_buckets import Database as EtcdDatabase
from net.backup.facts import facts_in
from net.disk import Disk, File
from net.store import files, meta, seal
from net.store.connection import Database

Inspect: TypeAlias = Callable[[Database], None]
"""Reads a store in the transaction of a snapshot, so it sees exactly what the snapshot has."""


@attrs.frozen(kw_only=True)
class Summary:
    """What `etcdutl snapshot status` prints of a database."""

    hash: int
    revision: int
    total_keys: int
    size_bytes: int
    version: str


def save(
    database: Database,
    disk: Disk,
    path: str,
    *,
    has_threads: bool = False,
    inspect: Inspect | None = None,
) -> seal.Backup:
    """Write the current state of a store to a new snapshot file, durably.

    One read transaction. Memory: O(leases), not O(rows). With `has_threads` a second thread waits
    for the disk. Raises DiskFull; then a part may be left.
    """
    files.sweep(disk, path)
    file = disk.create(path)
    try:
        with database.reading(), _syncing(file) if has_threads else nullcontext() as sync:
            facts, known = facts_in(database), meta.read(database)
            rows = database.each("SELECT * FROM change ORDER BY number")
            size = etcd_buckets.write(
                file,
                facts,
                rows,
                scrubbed=known.scrubbed,
                sync=sync,
                notes=meta.notes_for_restore(known),
            )
            if inspect is not None:
                inspect(database)
        digest = append_hash(file, size)
    finally:
        file.close()
    files.sync_parent(disk, path)
    size += seal.TRAILER_SIZE
    return seal.Backup(path, size, digest, facts.index, facts.term, facts.revision)


def append_hash(file: File, size_bytes: int) -> bytes:
    """Turn a database of this size into a snapshot, durably; return its SHA-256."""
    digest = seal.sha256_of(file, size_bytes)
    file.write(size_bytes, digest)
    file.datasync()
    return digest


@contextmanager
def _syncing(file: File) -> Generator[Callable[[], object]]:
    """Yield a function that begins to sync a file, once the sync before is done."""
    running: list[Future[None]] = []

    def sync() -> None:
        if running:
            running.pop().result()
        running.append(pool.submit(file.datasync))

    with ThreadPoolExecutor(1) as pool:
        yield sync
        if running:
            running.pop().result()


def summary(database: EtcdDatabase) -> Summary:
    """Read a whole database. Raises StoreError where it is damaged."""
    checksum = Checksum()
    live: set[bytes] = set()
    revision = 0
    for name in database.reader.buckets:
        checksum.add([name])
        for keys, values in database.reader.leaves(name):
            checksum.add([each for pair in zip(keys, values, strict=True) for each in pair])
            if name == b"key":
                revision = database.count(keys, values, live)
    return Summary(
        hash=checksum.value,
        revision=revision,
        total_keys=len(live),
        size_bytes=database.reader.size_bytes,
        version=database.version,
    )
