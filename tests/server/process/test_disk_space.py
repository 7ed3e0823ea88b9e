"""Whether a disk that was full has space again, by its free bytes and by a write."""

from random import Random

import pytest

from server.directory.opening import Directory
from server.process.disk_space import has_room
from sim.environment.disk import SimDisk

MIB = 1 << 20


class Quota(SimDisk):
    """A disk whose file system has a quota that no count of free bytes shows."""

    def free_bytes(self, path: str) -> int:
        """Claim a terabyte, however little the quota leaves."""
        return 1 << 40


def directory(disk: SimDisk) -> Directory:
    """Return a member's directory, with a reserve of 2 MiB."""
    for path in ("/data", "/journal"):
        disk.make_directory(path)
    return Directory(disk, "/data", "/journal", reserve_bytes=2 * MIB)


@pytest.mark.parametrize(("free", "has"), [(0, False), (2 * MIB - 1, False), (2 * MIB, True)])
def test_as_much_as_the_reserve_has_to_be_free(free: int, has: bool) -> None:
    disk = SimDisk(Random(0))
    where = directory(disk)
    disk.faults.capacity_bytes = disk.used_bytes + free
    assert has_room(where) is has


@pytest.mark.parametrize(("free", "has"), [(MIB, False), (2 * MIB, True)])
def test_a_quota_that_is_not_counted_is_found_by_trying(free: int, has: bool) -> None:
    disk = Quota(Random(0))
    where = directory(disk)
    disk.faults.capacity_bytes = disk.used_bytes + free
    assert has_room(where) is has
    assert disk.list_directory("/data") == disk.list_directory("/journal") == []


def test_what_an_earlier_life_left_of_a_trial_is_no_hindrance() -> None:
    disk = SimDisk(Random(0))
    where = directory(disk)
    disk.create("/data/room.new").close()
    assert has_room(where)
    assert disk.list_directory("/data") == []
