"""What a member stores about others is durable before it returns, and survives any crash."""

from random import Random

import pytest

from core.cluster.incarnations import LastSeen
from core.cluster.landmarks import LANDMARKS_MAX
from net.peers.known_members import COPY_BYTES, MEMBERS_MAX, KnownMembers
from sim.environment.disk import PowerLost, SimDisk


def test_what_was_noted_last_is_there_after_a_restart() -> None:
    disk = SimDisk(Random(1))
    disk.make_directory("/data")
    known = KnownMembers(disk, "/data")
    assert known.met(1) is None
    assert known.meet(1, LastSeen(5, 6))
    assert known.meet(2, LastSeen(7, 8))
    assert known.meet(1, LastSeen(5, 9))
    again = KnownMembers(disk.restart("none"), "/data")
    assert (again.met(1), again.met(2), again.met(3)) == (LastSeen(5, 9), LastSeen(7, 8), None)


def test_a_torn_note_leaves_what_was_known_before() -> None:
    for seed in range(40):
        disk = SimDisk(Random(seed))
        disk.make_directory("/data")
        known = KnownMembers(disk, "/data")
        known.meet(1, LastSeen(5, 6))
        disk.faults.power_loss_at = disk.operations + 1 + seed % 2
        with pytest.raises(PowerLost):
            known.meet(1, LastSeen(5, 7))
        disk.faults.power_loss_at = None
        again = KnownMembers(disk.restart("some"), "/data")
        assert again.met(1) in (LastSeen(5, 6), LastSeen(5, 7))


def test_a_full_disk_takes_notes_and_its_file_never_grows() -> None:
    disk = SimDisk(Random(1))
    disk.make_directory("/data")
    known = KnownMembers(disk, "/data")
    disk.faults.capacity_bytes = disk.used_bytes
    for member in range(MEMBERS_MAX + 10):
        assert known.meet(member, LastSeen(member, member))
    assert known.met(0) is None
    assert known.met(MEMBERS_MAX) == LastSeen(MEMBERS_MAX, MEMBERS_MAX)
    assert disk.size_bytes("/data/peers") == 2 * COPY_BYTES


def test_notes_are_read_again_and_the_fullest_record_fits_a_copy() -> None:
    disk = SimDisk(Random(1))
    disk.make_directory("/d")
    known = KnownMembers(disk, "/d")
    known.keep_landmarks([(each, each) for each in range(LANDMARKS_MAX)])
    known.admit(9)
    for member in range(1, MEMBERS_MAX + 5):
        known.meet(member, LastSeen(member, 1), (2, 3))
        known.mark_foreign(member, 4)
    assert KnownMembers(disk, "/d").record == known.record
    assert (len(disk.image("/d/peers")), known.record.admitted_at) == (2 * COPY_BYTES, 9)
