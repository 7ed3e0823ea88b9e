"""The trace of a repair: an empty file in the data directory, until an operator acknowledges it.

A member that heals by itself hides the cause: a failing disk, or a volume that was not mounted.
All functions raise OSError as their disk does.
"""

from enum import StrEnum

from net.disk import Disk
from net.store.encrypted_disk import plain_of
from server.directory import layout


class Repair(StrEnum):
    """What a member has repaired. The value names the file."""

    DIRECTORY = layout.WAS_REPLACED
    FILE = layout.WAS_DAMAGED


def record(disk: Disk, directory: str, repair: Repair) -> None:
    """Leave the trace of a repair, durably."""
    if not disk.exists(path := f"{directory}/{repair}"):
        plain_of(disk).create(path).close()
    disk.sync_directory(directory)


def unacknowledged(disk: Disk, directory: str) -> tuple[Repair, ...]:
    """Return the repairs that have a trace."""
    return tuple(each for each in Repair if disk.exists(f"{directory}/{each}"))


def acknowledge(disk: Disk, directory: str) -> tuple[Repair, ...]:
    """Delete all traces, durably; return their repairs."""
    found = unacknowledged(disk, directory)
    for each in found:
        disk.unlink(f"{directory}/{each}")
    disk.sync_directory(directory)
    return found
