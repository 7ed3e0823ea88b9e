"""Saves a snapshot of a member's store while the member goes on.

Writing etcd's format takes seconds of CPU. A thread would hold the interpreter for most of it: a
loop that wakes every 2 ms is then 5 ms late, against 0.1 ms beside another process. So a process
reads the store in one transaction and writes the file. It has a lower priority than the member.

    python -P -m net.backup.saving STORE SNAPSHOT   prints the result, or what is wrong, as JSON

With a third argument, `encrypted`, it reads the keys of both files from standard input.
"""

import json
import os
import select
import subprocess
import sys
from collections.abc import Callable
from contextlib import closing, suppress
from typing import TYPE_CHECKING, Any, Final, TypeAlias

from attrs import frozen

from core.model.incremental import Steps
from net.disk import Disk, DiskFull, RealDisk, keep_private
from net.encryption.keys import keyring_from, keys_text
from net.store import connection
from net.store.children import python_environment as python_environment
from net.store.encrypted_disk import keyring_of, vfs_of, with_keys
from net.store.errors import StoreClosed, StoreDamaged, StoreError, disk_errors
from net.store.seal import Backup
from net.store.store import Store

if TYPE_CHECKING:
    from net.backup.etcd_snapshot import Inspect

WAIT_S: Final = 0.05
"""How long a step waits at most: other jobs run in between."""
_NICENESS: Final = 10
_ENCRYPTED: Final = "encrypted"


@frozen
class SavingFailed:
    """No snapshot was made, for a reason that does not concern the member itself."""

    reason: str


Saving: TypeAlias = Callable[[Store, Disk, str], Steps[Backup | SavingFailed]]
"""Writes a store's current state to a new snapshot file, in steps. Errors as `Store.backup`.

If it is closed before its end, or fails, it may leave a partial file.
"""


def save_in_process(store: Store, disk: Disk, path: str) -> Steps[Backup | SavingFailed]:
    """Save in this thread, in one step: see `Saving`."""
    from net.backup import etcd_snapshot  # Members save in a subprocess.

    yield from ()
    store.check_wal()
    with store.querying() as database:
        return etcd_snapshot.save(database, disk, path)


def save_in_subprocess(store: Store, disk: Disk, path: str) -> Steps[Backup | SavingFailed]:
    """Save in a process of its own, on real files: see `Saving`."""
    store.check_wal()
    keyring = keyring_of(disk)
    mode = () if keyring is None else (_ENCRYPTED,)
    with subprocess.Popen(
        (sys.executable, "-P", "-m", "net.backup.saving", store.path, path, *mode),
        stdin=subprocess.DEVNULL if keyring is None else subprocess.PIPE,
        stdout=subprocess.PIPE,
        env=python_environment(),
    ) as process:
        assert process.stdout is not None, "it is a pipe"
        try:
            if keyring is not None and process.stdin is not None:
                # A process that has ended is reported below.
                with suppress(BrokenPipeError), process.stdin:
                    process.stdin.write(keys_text(keyring).encode())
            while not select.select([process.stdout], [], [], WAIT_S)[0]:
                yield
            told = process.stdout.read()
        finally:
            process.kill()
    try:
        result = _result(path, told)
    except StoreDamaged as error:
        if store.is_closed:
            raise StoreClosed(store.path) from error
        store.condemn(str(error))
        raise
    if store.is_closed and isinstance(result, SavingFailed):
        raise StoreClosed(store.path)
    return result


def _result(path: str, told: bytes) -> Backup | SavingFailed:
    """Read what the process printed. Raises DiskFull and StoreDamaged."""
    found: dict[str, Any] = json.loads(told) if told else {"failed": "its process ended"}
    if "full" in found:
        raise DiskFull(path)
    if "damaged" in found:
        raise StoreDamaged(str(found["damaged"]))
    if "failed" in found:
        return SavingFailed(str(found["failed"]))
    size_bytes, digest = int(found["size_bytes"]), bytes.fromhex(found["sha256"])
    index, term, revision = (int(found[name]) for name in ("index", "term", "revision"))
    return Backup(path, size_bytes, digest, index, term, revision)


def save_store(
    source: str,
    path: str,
    inspect: "Inspect | None" = None,
    *,
    disk: Disk | None = None,
) -> Backup:
    """Save a snapshot of the store file `source` in this process. Raises StoreError and OSError."""
    from net.backup import etcd_snapshot

    disk = disk or RealDisk()
    with disk_errors(source), closing(connection.reader(source, vfs_of(disk))) as database:
        return etcd_snapshot.save(database, disk, path, has_threads=True, inspect=inspect)


def main(source: str, path: str, mode: str = "") -> dict[str, object]:
    """Save a snapshot of the store `source`; return what to print."""
    disk = with_keys(RealDisk(), keyring_from(sys.stdin.read() if mode == _ENCRYPTED else ""))
    try:
        made = save_store(source, path, disk=disk)
    except DiskFull:
        return {"full": True}
    except StoreDamaged as error:
        return {"damaged": str(error)}
    except (StoreError, OSError) as error:
        return {"failed": str(error)}
    return {
        "size_bytes": made.size_bytes,
        "sha256": made.sha256.hex(),
        "index": made.index,
        "term": made.term,
        "revision": made.revision,
    }


if __name__ == "__main__":
    os.nice(_NICENESS)
    keep_private()
    sys.stdout.write(json.dumps(main(*sys.argv[1:])))
