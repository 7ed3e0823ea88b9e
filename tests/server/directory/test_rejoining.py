"""A member that joins anew keeps its old files, whenever the power fails."""

import errno
import json
from pathlib import Path
from random import Random

import pytest

from net.disk import RealDisk
from server.configuration.clustering import Joined, KnownMember
from server.directory.opening import Directory
from server.directory.refusals import RefusedToStartError
from server.directory.rejoining import (
    LOST,
    Phase,
    Rejoin,
    Return,
    come_back,
    folders_with_lost_writes,
    leave,
    mark_complete,
    rejoin,
    resume,
)
from sim.environment.disk import PowerLost, SimDisk

JOINED = Joined(5, 6, (KnownMember(7, "b", ("https://b:2380",)),))
OLD = {
    "/data/state-1.db": b"store",
    "/data/state-1.db-wal": b"wal",
    "/data/peers": b"peers",
    "/data/journal/0000000000000001.seg": b"journal",
}
KEPT = {"/data/format": b"format", "/data/cluster.key": b"key", "/data/reserve": b"reserve"}


def directory(disk: SimDisk, journal: str = "/data/journal") -> Directory:
    return Directory(disk, "/data", journal)


def filled(seed: int = 1) -> SimDisk:
    return SimDisk(Random(seed)).holding({**OLD, **KEPT})


def files(disk: SimDisk) -> dict[str, bytes]:
    return {path: disk.image(path) for path in disk.paths() if not path.endswith(("/LOCK", "join"))}


def aside(files: dict[str, bytes]) -> dict[str, bytes]:
    return {path.replace("/data/", "/data/before-join-T/"): data for path, data in files.items()}


def test_the_old_files_are_moved_and_what_people_wrote_stays() -> None:
    disk = filled()
    assert leave(directory(disk), Return(JOINED, True), "T") == "/data/before-join-T"
    assert files(disk) == {**aside(OLD), **KEPT}
    assert come_back(directory(disk)) == JOINED


def test_a_directory_that_took_nothing_is_emptied() -> None:
    disk = filled()
    assert leave(directory(disk), Return(JOINED, False), "T") == ""
    assert files(disk) == KEPT
    assert come_back(directory(disk)) == JOINED


def test_a_journal_elsewhere_stays_on_its_own_disk() -> None:
    disk = SimDisk(Random(1)).holding({"/wal/1.seg": b"journal", "/data/state-1.db": b"store"})
    leave(directory(disk, "/wal"), Return(JOINED, True), "T")
    assert files(disk) == {
        "/data/before-join-T/state-1.db": b"store",
        "/wal/before-join-T/journal/1.seg": b"journal",
    }


@pytest.mark.parametrize("survival", ["all", "none", "some"])
def test_a_move_is_finished_after_a_loss_of_power_at_any_moment(survival: str) -> None:
    disk = filled()
    leave(directory(disk), Return(JOINED, True), "T")
    for at in range(1, disk.operations + 1):
        disk = filled(at)
        disk.faults.power_loss_at = disk.operations + at
        with pytest.raises(PowerLost):
            leave(directory(disk), Return(JOINED, True), "T")
        disk.faults.power_loss_at = None
        disk = disk.restart(survival)  # type: ignore[arg-type]  # one of its words
        joined = come_back(directory(disk))
        expected = {**OLD, **KEPT} if joined is None else {**aside(OLD), **KEPT}
        assert {path: data for path, data in files(disk).items() if ".new" not in path} == expected


def test_a_file_that_says_nothing_of_a_cluster_is_refused() -> None:
    disk = SimDisk(Random(1)).holding({"/data/join": json.dumps([1]).encode()})
    with pytest.raises(RefusedToStartError, match="the cluster to join is unknown"):
        come_back(directory(disk))


NEW = {"state-2.db": b"new store", "peers": b"new peers", "format": b"new format", "LOCK": b""}
SEGMENT = "0000000000000001.seg"


def received(where: Directory) -> None:
    """Write the files of a member that has got the cluster's data."""
    disk, new = where.disk, where.for_rejoining()
    paths = {f"{new.data}/{name}": data for name, data in NEW.items()}
    for path, data in {**paths, f"{new.journal}/{SEGMENT}": b"new journal"}.items():
        folder = path.rpartition("/")[0]
        disk.make_directory(folder)
        file = disk.create(path)
        file.write(0, data)
        file.datasync()
        disk.sync_directory(folder)


def ready(seed: int = 1) -> SimDisk:
    disk = filled(seed)
    rejoin(directory(disk), Rejoin(JOINED, 77))
    assert resume(directory(disk)) == Rejoin(JOINED, 77, phase=Phase.RECEIVES)
    received(directory(disk))
    return disk


IN_PLACE = {
    "/data/before-join-T/format": b"format",
    **aside(OLD),
    **KEPT,
    **{f"/data/{name}": data for name, data in NEW.items() if name != "LOCK"},
    f"/data/journal/{SEGMENT}": b"new journal",
}


def test_the_old_files_stay_in_place_until_the_new_ones_are_whole() -> None:
    disk = ready()
    assert resume(directory(disk)) == Rejoin(JOINED, 77, phase=Phase.RECEIVES)
    assert files(disk).items() > {**OLD, **KEPT}.items()
    mark_complete(directory(disk), "T")
    assert resume(directory(disk)) == Rejoin(JOINED, 77, False, Phase.MOVES_NEW, "before-join-T")
    assert (files(disk), resume(directory(disk))) == (IN_PLACE, None)
    assert not disk.exists("/data/rejoining")


@pytest.mark.parametrize("survival", ["all", "none", "some"])
def test_the_files_change_places_whenever_the_power_fails(survival: str) -> None:
    disk = ready()
    mark_complete(directory(disk), "T")
    before = disk.operations
    resume(directory(disk))
    for at in range(1, disk.operations - before + 1):
        disk = ready(at)
        mark_complete(directory(disk), "T")
        disk.faults.power_loss_at = disk.operations + at
        with pytest.raises(PowerLost):
            resume(directory(disk))
        disk.faults.power_loss_at = None
        disk = disk.restart(survival)  # type: ignore[arg-type]  # one of its words
        resume(directory(disk))
        assert {path: data for path, data in files(disk).items() if ".new" not in path} == IN_PLACE


def test_a_second_attempt_deletes_only_the_new_files_and_remembers_lost_writes() -> None:
    disk = filled()
    rejoin(directory(disk), Rejoin(JOINED, 77, may_lose_writes=True))
    resume(directory(disk))
    received(directory(disk))
    rejoin(directory(disk), Rejoin(JOINED, 78))
    resume(directory(disk))
    assert files(disk) == {**OLD, **KEPT}
    received(directory(disk))
    mark_complete(directory(disk), "T")
    resume(directory(disk))
    assert files(disk).keys() - IN_PLACE.keys() == {f"/data/before-join-T/{LOST}"}


def test_an_earlier_folder_of_the_same_second_is_not_overwritten() -> None:
    disk = ready()
    disk.make_directory("/data/before-join-T")
    mark_complete(directory(disk), "T")
    found = resume(directory(disk))
    assert found is not None
    assert found.aside == "before-join-T+"


def test_folders_with_lost_writes_are_found(tmp_path: Path) -> None:
    for name in ("before-join-1", "before-join-2", "other"):
        (tmp_path / name).mkdir()
    for name in ("before-join-2", "other"):
        (tmp_path / name / LOST).touch()
    assert list(folders_with_lost_writes(RealDisk(), str(tmp_path))) == ["before-join-2"]


def test_an_operators_files_with_like_names_are_neither_deleted_nor_moved() -> None:
    theirs = {
        f"/data/{name}": b"x" for name in ("snapshot-monday.db", "state-1.db.bak", "peers.crt")
    }
    for has_data in (False, True):
        disk = SimDisk(Random(1)).holding({**OLD, **theirs, "/data/snapshot-1.tmp": b"own"})
        leave(directory(disk), Return(JOINED, has_data), "T")
        assert {path: data for path, data in files(disk).items() if "/before" not in path} == theirs


class MountedJournal(RealDisk):
    """The folder `journal` is another file system, by a mount or a link."""

    def rename(self, old: str, new: str) -> None:
        if ("/data/journal/" in old) != ("/data/journal/" in new):
            raise OSError(errno.EXDEV, "Invalid cross-device link", old)
        super().rename(old, new)


def test_a_journal_that_is_mounted_in_the_data_directory_stays_on_its_disk(tmp_path: Path) -> None:
    data = tmp_path / "data"
    (data / "journal").mkdir(parents=True)
    (data / "journal" / SEGMENT).write_bytes(b"journal")
    (data / "state-1.db").write_bytes(b"store")
    where = Directory(MountedJournal(), str(data), f"{data}/journal")
    rejoin(where, Rejoin(JOINED, 77))
    resume(where)
    received(where)
    mark_complete(where, "T")
    resume(where)
    assert [each.name for each in (data / "before-join-T").iterdir()] == ["state-1.db"]
    assert (data / "journal/before-join-T/journal" / SEGMENT).read_bytes() == b"journal"
    assert (data / "journal" / SEGMENT).read_bytes() == b"new journal"
