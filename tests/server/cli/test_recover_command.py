"""`trine recover`: its messages, the new cluster's data, and a crash at any moment."""

import os
import re
import shutil
from pathlib import Path

import pytest

from core.events.inputs import CommandReceived
from core.model.members import Member
from core.model.operations import MemberUpdate, Put
from core.node import NodeConfig
from net.backup.snapshot import BUMP_REVISION
from net.disk import DiskFull, RealDisk
from net.observe.metrics import Metrics
from net.observe.telemetry import SILENT
from net.store.batch import Identity
from net.store.store import Store
from server.backups.succession import find_succession, predecessors, read_origin
from server.configuration.preflight import preflight
from server.destinations.catalogue import parse_name
from server.directory.disaster_recovery import Places, finish, holding, is_interrupted
from server.directory.opening import Directory, Opened, open_member
from sim.environment.manual_loop import ManualLoop
from tests.support.command import trine
from tests.support.configured import configured
from tests.support.no_room import without_room_for

CONFIG = NodeConfig(
    member_id=0,
    origin=1,
    quota_bytes=1 << 30,
    request_bytes_max=1 << 20,
    fragment_bytes=1 << 20,
    progress_interval_ms=600_000,
)
MEMBERS = [
    Member(number, name, (f"https://10.0.0.{number}:2380",))
    for number, name in ((1, "a"), (2, "b"), (3, "c"))
]


def opened(path: Path, *founders: Member) -> Opened:
    where = Directory(
        RealDisk(), str(path), str(path / "journal"), segment_bytes=1 << 20, reserve_bytes=0
    )
    identity = Identity(0xCC, 2)
    return open_member(where, CONFIG, Metrics(), SILENT, identity=identity, founders=founders)


def put(member: Opened, *keys: bytes) -> None:
    driver = member.driver
    for inputs in ([], [CommandReceived("client", Put(key, b"v"), 10) for key in keys]):
        ManualLoop(driver).settle(driver.node.now_ms + 60, *inputs)


def lost(path: Path) -> Path:
    """Make the directory of the second of three members, with two keys; return it."""
    member = opened(path, *MEMBERS)
    put(member, b"/a", b"/b")
    member.close()
    return path


def keys(path: Path) -> tuple[list[bytes], int, list[Member], int, int]:
    """Open a directory; return its keys, revision, members, cluster and member."""
    member = opened(path)
    state = member.driver.node.state
    found = (list(state.index.live), state.revision, list(state.members.values()),
             member.identity.cluster_id, member.identity.member_id)  # fmt: skip
    member.close()
    return found


def content(path: Path) -> dict[str, bytes]:
    return {str(each.relative_to(path)): each.read_bytes()
            for each in path.rglob("*") if each.is_file()}  # fmt: skip


def test_nothing_is_changed_unless_it_is_meant(tmp_path: Path) -> None:
    where = lost(tmp_path / "d")
    before = content(where)
    told = trine("recover", str(where))
    assert (told.code, told.err) == (0, "")
    assert f"{where}: member 2 of cluster cc" in told.out
    for member in ("1 a at https://10.0.0.1:2380", "2 b at https://10.0.0.2:2380"):
        assert f" {member}\n" in told.out
    assert re.search(r"journal +up to term \d+, index \d+\n", told.out)
    assert "What is lost for good:" in told.out
    assert told.out.endswith(f"Nothing was changed. To continue: trine recover {where} --yes\n")
    assert content(where) == before


def test_a_disk_without_room_for_the_journals_writes_stops_the_recovery(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    write = Store.write

    def without_rows(store, batch):
        if batch.changes:
            raise DiskFull(store.path)
        write(store, batch)

    with monkeypatch.context() as full:
        full.setattr(Store, "write", without_rows)
        where = lost(tmp_path / "d")
        command = ("recover", str(where), "--yes")
        told = trine(*command)
    assert told.code == 1
    assert "no space left on the disk; no data is lost" in told.err
    assert trine(*command).code == 0
    assert keys(where)[0] == [b"/a", b"/b"]


@pytest.mark.parametrize("is_moved", [False, True])
def test_the_address_of_a_killed_member_comes_from_its_journal(tmp_path: Path, is_moved) -> None:
    where, url = tmp_path / "d", f"https://10.0.0.{9 if is_moved else 2}:2380"
    if is_moved:
        lost(where)
    member = opened(where, *MEMBERS)
    update = CommandReceived("client", MemberUpdate(2, (url,)), 10)
    ManualLoop(member.driver).settle(member.driver.node.now_ms + 60)
    ManualLoop(member.driver).settle(member.driver.node.now_ms + 1, *[update] * is_moved)
    killed = shutil.copytree(where, tmp_path / "killed")
    member.close()
    stored = holding(Places(str(killed), str(killed / "journal"))).own
    assert stored == (MEMBERS[1] if is_moved else None)

    assert "up to term" in trine("recover", str(killed)).out
    assert trine("recover", str(killed), "--yes").code == 0
    assert keys(killed)[2] == [Member(2, "b", (url,))]


def test_the_new_cluster_has_one_member_and_all_it_had(tmp_path: Path) -> None:
    where = lost(tmp_path / "d")
    before = content(where)
    told = trine("recover", str(where), "--yes")
    assert (told.code, told.err) == (0, "")
    assert f"Done: a cluster of one member at revision {BUMP_REVISION + 3}." in told.out
    found, revision, members, cluster_id, member_id = keys(where)
    assert (found, revision, member_id) == ([b"/a", b"/b"], BUMP_REVISION + 3, 2)
    assert members == [Member(2, "b", ("https://10.0.0.2:2380",))]
    assert cluster_id != 0xCC
    backups = [each for each in where.iterdir() if each.name.startswith("before-recover-")]
    assert len(backups) == 1
    # What was there is there as it was, but for the lock, which never moves.
    del before["LOCK"]
    assert content(backups[0]) == before


def test_the_new_cluster_continues_the_backups_of_the_old_one(tmp_path: Path) -> None:
    where = lost(tmp_path / "d")
    assert trine("recover", str(where), "--yes").code == 0
    origin, new_id = read_origin(str(where)), keys(where)[3]
    names = (f"trine-20260101T000000Z-{each}-r3-{'0' * 16}.db" for each in ("cc", "dd"))
    old, other = map(parse_name, names)
    assert find_succession(None, [other], origin, new_id) is None
    note = find_succession(None, [old, other], origin, new_id)
    assert predecessors(new_id, [note], [old, other]) == {0xCC}


def test_a_failure_to_keep_etcd_out_is_told(tmp_path: Path, monkeypatch) -> None:
    where = lost(tmp_path / "d")
    without_room_for("member", monkeypatch)
    told = trine("recover", str(where), "--yes")
    assert told.code == 0
    assert f"cannot create {where}/member: No space left on device. Without that" in told.err


def test_what_people_wrote_stays_and_the_lists_follow(tmp_path: Path) -> None:
    where = lost(tmp_path / "d")
    for name in ("cluster.crt", "cluster.key", "failure-domain"):
        (where / name).write_text(name)
    (where / "info.yaml").write_text("ID: 2\nAddress: 10.0.0.2:2380\nRole: 1\n")
    (where / "cluster.yaml").write_text("- ID: 1\n  Address: 10.0.0.1:2380\n")
    assert trine("recover", str(where), "--yes", "--peer-urls=https://10.0.0.9:1").code == 0
    assert (where / "cluster.key").read_text() == "cluster.key"
    assert (where / "info.yaml").read_text() == "ID: 2\nAddress: 10.0.0.9:1\nRole: 0\n"
    assert (where / "cluster.yaml").read_text() == ("- ID: 2\n  Address: 10.0.0.9:1\n  Role: 0\n")


def test_a_revision_may_stay(tmp_path: Path) -> None:
    where = lost(tmp_path / "d")
    args = ("--yes", "--bump-revision=0", "--no-mark-compacted")
    assert trine("recover", str(where), *args).code == 0
    assert keys(where)[1] == 3


def test_a_journal_on_a_disk_of_its_own_is_kept_there(tmp_path: Path) -> None:
    where = lost(tmp_path / "d")
    os.rename(where / "journal", tmp_path / "w")
    told = trine("recover", str(where), f"--wal-dir={tmp_path / 'w'}", "--yes")
    assert (told.code, told.err) == (0, "")
    assert len(list(tmp_path.glob("w/before-recover-*/journal"))) == 1
    assert not list(tmp_path.glob("w/*.seg"))
    assert keys(where)[0] == [b"/a", b"/b"]


def test_a_journal_whose_directory_cannot_move_is_kept_within_it(tmp_path: Path) -> None:
    where = lost(tmp_path / "d")
    os.rename(where / "journal", tmp_path / "disk")
    (tmp_path / "disk" / "lost+found").mkdir()
    (tmp_path / "w").symlink_to(tmp_path / "disk")
    segments = sorted(each.name for each in (tmp_path / "disk").glob("*.seg"))
    told = trine("recover", str(where), f"--wal-dir={tmp_path / 'w'}", "--yes")
    assert (told.code, told.err) == (0, "")
    kept, found = sorted((tmp_path / "w").iterdir())
    assert (sorted(each.name for each in kept.glob("journal/*")), found.name) == (
        segments,
        "lost+found",
    )
    assert keys(where)[0] == [b"/a", b"/b"]


def test_a_running_member_is_left_alone(tmp_path: Path) -> None:
    lost(tmp_path / "d")
    member = opened(tmp_path / "d")
    told = trine("recover", str(tmp_path / "d"), "--yes")
    member.close()
    assert told.code == 2
    assert "stop it first" in told.err


def test_a_directory_without_a_store_is_told(tmp_path: Path) -> None:
    (tmp_path / "journal").mkdir()
    told = trine("recover", str(tmp_path))
    assert (told.code, told.err) == (1, f"trine recover: {tmp_path} holds no store.\n")
    told = trine("recover", str(tmp_path), f"--wal-dir={tmp_path}")
    assert told.code == 1
    assert trine("recover").code == 2


def test_the_data_of_another_program_is_not_touched(tmp_path: Path) -> None:
    wal = tmp_path / "etcd" / "member" / "wal"
    wal.mkdir(parents=True)
    (wal / "0.wal").write_text("")
    for path, why in (
        (tmp_path / "etcd", "holds data of etcd, not of Trine."),
        (wal, f"is not a data directory; that of etcd is {tmp_path}/etcd."),
        (tmp_path, f"is not a data directory; that of etcd is {tmp_path}/etcd."),
    ):
        told = trine("recover", str(path))
        assert (told.code, told.err) == (1, f"trine recover: {path} {why}\n")
    assert [each.name for each in sorted(tmp_path.rglob("*"))] == ["etcd", "member", "wal", "0.wal"]


def test_a_directory_without_its_journal_is_refused(tmp_path: Path) -> None:
    where = lost(tmp_path / "d")
    os.rename(where / "journal", tmp_path / "j")
    told = trine("recover", str(where))
    assert told.code == 1
    assert "journal is missing" in told.err


@pytest.mark.full
def test_a_move_that_was_interrupted_is_finished(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The process ends at each rename in turn; the next run always succeeds."""
    rename = os.rename
    left = [0]
    interrupted = 0

    def failing(source: str, target: str) -> None:
        left[0] -= 1
        if left[0] == 0:
            raise OSError(5, "power failed", source)
        rename(source, target)

    for moves in range(1, 20):
        where = lost(tmp_path / str(moves))
        left[0] = moves
        monkeypatch.setattr(os, "rename", failing)
        told = trine("recover", str(where), "--yes")
        monkeypatch.setattr(os, "rename", rename)
        if told.code == 0:
            break
        if is_interrupted(str(where)):
            interrupted += 1
            preflight(configured(f"--data-dir={where}"))  # A start would finish it too.
            assert trine("recover", str(where)).code == 1
        assert trine("recover", str(where), "--yes").code == 0
        assert keys(where)[0] == [b"/a", b"/b"]
    else:
        pytest.fail("it never got through")
    assert interrupted > 3


def test_a_copy_that_was_interrupted_is_begun_anew(tmp_path: Path) -> None:
    where = lost(tmp_path / "d")
    (where / "recovering" / "copy").mkdir(parents=True)
    (where / "recovering" / "copy" / "format").write_text("half")
    assert trine("recover", str(where), "--yes").code == 0
    assert not (where / "recovering").exists()
    with pytest.raises(FileNotFoundError):
        finish(Places(str(where), str(where / "journal")))
