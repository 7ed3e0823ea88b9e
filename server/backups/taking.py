"""Takes one backup: saves a snapshot, verifies it, stores it, reads it back, prunes.

Rule: only a verified backup is stored, and old ones are deleted only after that. A member runs this
in a process of its own, as it does `net.backup.saving`, and for the same reason.

    python -m server.backups.taking     reads an `Order` as a line of JSON, prints an `Outcome`
"""

import json
import os
import shutil
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from tempfile import NamedTemporaryFile
from typing import Final

from attrs import asdict, field, frozen

from net.backup import saving
from net.disk import Disk, RealDisk, keep_private
from net.encryption.keys import keyring_from
from net.store import meta
from net.store.connection import Database
from net.store.encrypted_disk import with_keys
from net.store.errors import StoreDamaged, StoreError
from net.store.files import wal_path
from server.archive.catalogue import Base
from server.archive.storage import open_storage
from server.archive.timeline import Position, parse_timeline
from server.backups.succession import new_successions, predecessors, read_origin, successions_among
from server.backups.verifying import content_hash, verify
from server.configuration.backups import Location, Retention
from server.configuration.memory import size_text
from server.destinations.catalogue import UNVERIFIED, BackupFile, abandoned, backups_among, expired
from server.destinations.destination import Destination, open_destination
from server.destinations.errors import BackupError, reason_of

_HEADROOM_BYTES: Final = 128 << 20
"""Stays free for the member's own writes while the copies exist."""
_NICENESS: Final = 10
PRUNED_MAX: Final = 2
"""Most backups deleted after one new one, so that a wrong clock or retention costs little."""


@frozen(kw_only=True)
class Order:
    """What to back up, and where to."""

    store: str
    scratch: str
    """A directory for the copies, which the caller deletes afterwards."""
    cluster_id: int
    taken_s: int
    location: Location
    retention: Retention
    keys: str = field(default="", repr=False)
    """The keys of an encrypted store, as in a key file; the first one encrypts the backup."""
    timeline: str = ""
    """The text of the timeline of the archive of changes on which the store lies, if any."""


@frozen(kw_only=True)
class Outcome:
    """A stored backup, or with `failure` why there is none."""

    name: str = ""
    revision: int = 0
    size_bytes: int = 0
    content_hash: str = ""
    pruned_count: int = 0
    prune_failure: str = ""
    failure: str = ""
    is_store_damaged: bool = False


def take(order: Order) -> Outcome:
    """Take a backup of a store, which its member may write meanwhile."""
    path = os.path.join(order.scratch, "backup.db")
    disk = with_keys(RealDisk(), keyring_from(order.keys))
    try:
        destination = open_destination(order.location)
        _prepare_scratch(order)
        try:
            backup, base = _save(order, path, disk)
        except StoreDamaged as fault:
            return Outcome(failure=reason_of(fault), is_store_damaged=True)
        verify(path, backup.content_hash, order.scratch, disk=disk)
        if base is not None:
            open_storage(order.location).note(base)
        store_copy(destination, path, backup.name, scratch=order.scratch)
    except (BackupError, StoreError, OSError) as fault:
        return Outcome(failure=reason_of(fault))
    pruned_count, prune_failure = 0, ""
    try:
        for _ in _prune(destination, order, backup):
            pruned_count += 1
    except (BackupError, OSError) as fault:
        prune_failure = reason_of(fault)
    return Outcome(
        name=backup.name,
        revision=backup.revision,
        size_bytes=backup.size_bytes,
        content_hash=backup.content_hash,
        pruned_count=pruned_count,
        prune_failure=prune_failure,
    )


def store_copy(
    destination: Destination, path: str, name: str, *, scratch: str | None = None
) -> None:
    """Store a file and read it back. Raises BackupError and OSError; the copy is no backup then."""
    _put_text(destination, "The copy was not read back yet.\n", name + UNVERIFIED, scratch)
    try:
        destination.put(path, name)
        _compare(destination, path, name)
    except (BackupError, OSError):
        with suppress(BackupError, OSError):  # Then the mark stays, and a later backup tries again.
            _discard(destination, name)
        raise
    try:
        destination.delete(name + UNVERIFIED)
    except (BackupError, OSError):
        _put_text(destination, "", name + UNVERIFIED, scratch)


def _prune(destination: Destination, order: Order, newest: BackupFile) -> Iterator[BackupFile]:
    """Delete what a verified backup makes needless; yield each backup that is deleted."""
    files = destination.files()
    for copy in abandoned(files, newest):
        _discard(destination, copy.name)
    stored, successions = backups_among(files), successions_among(files)
    origin = read_origin(os.path.dirname(order.store))
    noted = {each.restored_s for each in successions if each.successor == order.cluster_id}
    if origin is not None and origin.restored_s not in noted:
        for succession in new_successions(destination, stored, origin, order.cluster_id):
            _put_text(destination, "", succession.name, order.scratch)
            successions.append(succession)
    earlier = predecessors(order.cluster_id, successions, stored)
    due = expired(stored, order.cluster_id, order.retention, order.taken_s, earlier)
    # The restore may have been a trial, beside a cluster whose next backup is not due yet.
    last = {each.cluster_id: each for each in stored if each.cluster_id in earlier}.values()
    for old in [each for each in due if each not in last][:PRUNED_MAX]:
        destination.delete(old.name)
        yield old


def _discard(destination: Destination, name: str) -> None:
    """Delete an unverified copy, and only then its mark."""
    destination.delete(name)
    destination.delete(name + UNVERIFIED)


def _put_text(destination: Destination, text: str, name: str, scratch: str | None) -> None:
    with NamedTemporaryFile("w", encoding="ascii", dir=scratch) as file:
        file.write(text)
        file.flush()
        destination.put(file.name, name)


def _compare(destination: Destination, path: str, name: str) -> None:
    with open(path, "rb") as file:
        if any(piece != file.read(len(piece)) for piece in destination.read(name)) or file.read(1):
            raise BackupError(f"{name} came back changed from its destination: check that storage")


def _prepare_scratch(order: Order) -> None:
    """Create the scratch directory. Raises BackupError if the copies would fill its disk."""
    os.makedirs(order.scratch, mode=0o700, exist_ok=True)
    parts = filter(os.path.exists, (order.store, wal_path(RealDisk(), order.store)))
    # Two copies, and etcd's pages are less full than the store's.
    needed = 3 * sum(map(os.path.getsize, parts)) + _HEADROOM_BYTES
    free = shutil.disk_usage(order.scratch).free
    if free < needed:
        raise BackupError(
            f"a backup and its scratch store need {size_text(needed)} in {order.scratch}, "
            f"{size_text(free)} are free: free some space"
        )


def _save(order: Order, path: str, disk: Disk) -> tuple[BackupFile, Base | None]:
    """Save a snapshot; return it, and its place in the archive of changes."""
    found: list[tuple[int, int, str]] = []

    def inspect(seen: Database) -> None:
        chain = int.from_bytes(meta.read(seen).chain_hash, "big")
        found.append((int(time.time() * 1000), chain, content_hash(seen)))

    made = saving.save_store(order.store, path, inspect, disk=disk)
    ((saved_ms, chain, hashed),) = found
    size_bytes = disk.size_bytes(path)  # Encrypted, it is larger than the snapshot in it.
    backup = BackupFile(order.taken_s, made.revision, order.cluster_id, hashed, size_bytes)
    timeline, position = parse_timeline(order.timeline), Position(made.revision, made.index)
    return backup, timeline and Base(timeline, position, saved_ms, chain, backup.name)


def _end_with_member() -> None:
    """End this process once the member's end of the pipe closes, as after `kill -9`."""
    os.read(sys.stdin.fileno(), 1)
    os._exit(1)


def _main() -> None:
    os.nice(_NICENESS)
    keep_private()
    # If memory runs out, the kernel should end the backup, not the member.
    with suppress(OSError):  # Some containers have no such file.
        Path("/proc/self/oom_score_adj").write_text("1000", encoding="ascii")
    given = json.loads(sys.stdin.readline())
    location, retention = Location(**given.pop("location")), Retention(**given.pop("retention"))
    threading.Thread(target=_end_with_member, daemon=True).start()
    json.dump(asdict(take(Order(location=location, retention=retention, **given))), sys.stdout)


if __name__ == "__main__":
    _main()
