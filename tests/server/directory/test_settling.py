"""What release 0.2.0 left half way is finished by today's switch."""

from random import Random

import pytest

from server.configuration.clustering import Joined
from server.directory.join_file import text_of
from server.directory.opening import Directory
from server.directory.refusals import RefusedToStartError
from server.directory.settling import settle
from sim.environment.disk import SimDisk

OLD = {"state-1.db": b"old", "journal/1.seg": b"old log", "format": b"old format"}
NEW = {"state-1.db": b"new", "format": b"new format"}
THEIRS = {"pki/key": b"key"}


def within(folder: str, files: dict[str, bytes]) -> dict[str, bytes]:
    return {f"{folder}/{name}": data for name, data in files.items()}


def settled(files: dict[str, bytes], journal: str = "/d/journal") -> dict[str, bytes]:
    disk = SimDisk(Random(1), directories="strict").holding(within("/d", files))
    assert settle(Directory(disk, "/d", journal)) is not None
    disk = disk.restart("none")
    return {path.removeprefix("/d/"): disk.image(path) for path in disk.paths()}


@pytest.mark.parametrize("done", range(8))
def test_a_recovery_is_finished_and_the_operators_files_come_back(done: int) -> None:
    files = {**OLD, **THEIRS, **within("recovering/new", NEW), "recovering/ready": b"T"}
    steps = [(name, f"before-recover-T/{name}") for name in (*THEIRS, *OLD)]
    steps += [("", "recovering/moved"), *((f"recovering/new/{name}", name) for name in NEW)]
    for source, target in steps[:done]:
        files[target] = files.pop(source, b"")
    assert settled(files) == {**NEW, **THEIRS, **within("before-recover-T", OLD)}


@pytest.mark.parametrize("phase", ["moves-old", "moves-new"])
def test_a_rejoin_is_finished(phase: str) -> None:
    record = text_of(
        Joined(5, 6, ()), successor="7", writes="kept", phase=phase, movesTo="before-join-T"
    )
    aside = within("before-join-T", OLD)
    files = {**(OLD if phase == "moves-old" else aside), **within("rejoining", NEW), **THEIRS}
    files |= {"rejoin": record.encode(), "journal/rejoining/1.seg": b"new log"}
    assert settled(files) == {**NEW, "journal/1.seg": b"new log", **THEIRS, **aside}


def test_a_switch_is_not_finished_without_its_journal_or_from_a_damaged_record() -> None:
    record = (
        b'{"version": 1, "by": "restore", "aside": "before-restore-T", "is_journal_apart": true, '
        b'"may_lose_writes": false, "step": "moves-old"}'
    )
    with pytest.raises(RefusedToStartError, match="had --wal-dir: give --wal-dir as before"):
        settled({**OLD, "switch": record})
    with pytest.raises(RefusedToStartError, match="unknown which files count"):
        settled({**OLD, "switch": record[:40]}, "/wal")
