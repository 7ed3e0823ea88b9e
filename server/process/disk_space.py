"""Checks whether the disks of a member have free space.

Rule: blocking calls on the `Disk` port, for a helper thread; the caller decides what follows.
"""

from contextlib import suppress
from random import Random

from net.disk import DiskFull
from server.directory.opening import TRIAL, Directory

_TRIAL_BYTES = 4 << 20


def has_room(where: Directory) -> bool:
    """Whether both directories have free space for the reserve, and accept a write.

    The write is necessary because the number of free bytes does not include file system quotas.
    """
    return all(_accepts_writes(where, directory) for directory in {where.data, where.journal})


def _accepts_writes(where: Directory, directory: str) -> bool:
    disk, path = where.disk, f"{directory}/{TRIAL}"
    if disk.free_bytes(directory) < where.reserve_bytes:
        return False
    with suppress(FileNotFoundError):
        disk.unlink(path)
    try:
        file = disk.create(path)
        try:
            # Deterministic, and not compressible by a file system.
            file.write(0, Random(1).randbytes(min(_TRIAL_BYTES, where.reserve_bytes)))
            file.datasync()
        finally:
            file.close()
    except DiskFull:
        return False
    finally:
        with suppress(FileNotFoundError):
            disk.unlink(path)
    return True
