"""The names of a store's files, their creation and deletion.

A generation is one database file `state-<generation>.db` with SQLite's `-wal` and `-shm`. A
database file is never replaced under the same name: SQLite would take the `-wal` of another file
for its own. So all files of a name are deleted, durably, before the first byte of a new one is
written.
"""

import os.path
import re
from contextlib import closing

from net.disk import Disk

_NAME = re.compile(r"state-([1-9][0-9]{0,17})\.db(-e?wal|-shm|-journal|-kept)?")
ENCRYPTED_WAL = "-ewal"
_SLICE_BYTES = 1 << 20
_COMPANIONS = ("", "-wal", ENCRYPTED_WAL, "-shm", "-journal", "-kept")


def state_path(directory: str, generation: int) -> str:
    """Return the path of a generation's database file."""
    return os.path.join(directory, f"state-{generation}.db")


def wal_path(disk: Disk, path: str) -> str:
    """Return the path of a database's WAL, which may not exist."""
    return path + (ENCRYPTED_WAL if disk.exists(path + ENCRYPTED_WAL) else "-wal")


def generations(disk: Disk, directory: str) -> list[int]:
    """Return the generations with any file, ascending."""
    found: set[int] = set()
    for name in disk.list_directory(directory):
        if match := _NAME.fullmatch(name):
            found.add(int(match[1]))
    return sorted(found)


def is_of_a_generation(name: str) -> bool:
    """Whether a file with this name is a store, or one of its companions."""
    return _NAME.fullmatch(name) is not None


def is_unfinished_copy(name: str) -> bool:
    """Whether a file with this name is a snapshot that was being made, sent or received."""
    return name.startswith("snapshot-") and ".tmp" in name


def sweep(disk: Disk, path: str) -> None:
    """Delete a database file and its companions, durably; harmless if there are none."""
    gone = False
    for companion in _COMPANIONS:
        if disk.exists(path + companion):
            disk.unlink(path + companion)
            gone = True
    if gone:
        sync_parent(disk, path)


def sweep_others(disk: Disk, directory: str, generation: int) -> list[int]:
    """Delete every generation but one; return the deleted ones."""
    others = [other for other in generations(disk, directory) if other != generation]
    for other in others:
        sweep(disk, state_path(directory, other))
    return others


def make_durable(disk: Disk, path: str) -> None:
    """Sync a file that no SQLite connection has open, and its name."""
    sync(disk, path)
    sync_parent(disk, path)


def sync(disk: Disk, path: str) -> None:
    """Sync a file that no SQLite connection has open, except one that is creating it."""
    file = disk.open(path)
    try:
        file.datasync()
    finally:
        file.close()


def write_again(disk: Disk, path: str) -> None:
    """Make the readable bytes of a file durable, also after a sync that failed. Raises DiskFull."""
    with closing(disk.open(path)) as file:
        for offset in range(0, file.size_bytes(), _SLICE_BYTES):
            file.write(offset, file.read(offset, _SLICE_BYTES))
        file.datasync()


def sync_parent(disk: Disk, path: str) -> None:
    """Make the names in a file's directory durable."""
    disk.sync_directory(os.path.dirname(path) or ".")
