"""`trine restore` on stopped members: its plan, its refusals, and what it keeps."""

import os
import re
from contextlib import closing

import pytest

from core.model.members import Member
from net.backup import etcd_snapshot
from net.disk import RealDisk
from net.store.errors import StoreError
from net.store.seal import lay_out
from server.backups.succession import Succession, predecessors
from server.configuration.finding import member_settings
from server.destinations.catalogue import BackupFile
from tests.server.cli.test_recover_command import content, keys, opened, put
from tests.support.command import trine

# Nothing listens on these ports.
MEMBERS = [Member(at, name, (f"http://127.0.0.1:{at}",)) for at, name in enumerate("abc", 1)]


@pytest.fixture
def data(tmp_path, monkeypatch):
    """The directory of b with three keys, and backups of the first one and two."""
    monkeypatch.chdir(tmp_path)
    with closing(opened(tmp_path / "b", *MEMBERS)) as member:
        for number in (1, 2, 3):
            put(member, b"/%d" % number)
            member.driver.flush_now(member.driver.node.now_ms)
            with member.driver.store.querying() as database:
                etcd_snapshot.save(database, RealDisk(), f"{number}.db")
    (tmp_path / "b/pki").mkdir()
    (tmp_path / "b/pki/key").write_text("key")
    return tmp_path / "b"


def cluster_of(*words: str) -> str:
    told = trine("restore", *words, "--yes")
    assert told.code == 0, told.err
    return re.search(r"cluster +([0-9a-f]+),", told.out)[1]


def test_it_works_in_place_and_its_old_data_is_a_source(data) -> None:
    cluster_of("1.db", "--data-dir", "b")
    found, _, members, _, _ = keys(data)
    assert (found, sorted(each.name for each in members)) == ([b"/1"], ["a", "b", "c"])
    assert (data / "pki/key").read_text() == "key"
    (old,) = data.glob("before-restore-*")
    cluster_of("--data-dir=b", str(old))
    assert keys(data)[0] == [b"/1", b"/2", b"/3"]


def test_members_agree_by_their_data_whichever_list_they_have(data) -> None:
    # The first member has lost its disk, and its flags list it alone, as under kubeadm.
    first = ("--name=a", "--data-dir=a", "--initial-advertise-peer-urls=http://127.0.0.1:1")
    one = cluster_of("1.db", "--data-dir=b")
    assert cluster_of("1.db", *first) == one
    assert cluster_of("2.db", *first) != one


@pytest.mark.parametrize(
    ("words", "code", "sentence"),
    [
        (("1.db", "--dry-run"), 0, "It has revision 4; its later writes leave service"),
        (("1.db",), 1, "answer y or give --yes"),
        (("1.db", "--yes", "--quota-backend-bytes=10"), 1, "give --quota-backend-bytes="),
        (("1.db", "--yes", "--members=x=http://127.0.0.1:4"), 1, "--members lacks this member"),
        (("b/pki/key", "--yes"), 1, "is not a whole snapshot"),
        (("none.db", "--yes"), 1, "is neither a file nor a name"),
        (("--yes",), 1, "the settings name no backups"),
        (("1.db", "--at=14:03"), 2, "give at most one"),
    ],
)
def test_a_restore_that_does_not_happen_changes_nothing(data, words, code, sentence) -> None:
    before = content(data)
    told = trine("restore", "--data-dir=b", *words)
    assert (told.code, sentence in told.out + told.err) == (code, True), told
    assert content(data) == before


def test_a_running_member_and_a_disk_without_room_are_refused(data, monkeypatch) -> None:
    with closing(opened(data)):
        assert "stop all members first" in trine("restore", "1.db", "--data-dir=b", "--yes").err
    monkeypatch.setattr(RealDisk, "free_bytes", lambda *_: 1 << 20)
    assert "are free: free disk space" in trine("restore", "1.db", "--data-dir=b", "--yes").err


@pytest.mark.full
@pytest.mark.skipif(os.geteuid() != 0, reason="only root changes owners")
def test_root_leaves_all_files_to_the_members_user(data) -> None:
    for path in (data, *data.rglob("*")):
        os.chown(path, 1234, 1235)
    cluster_of("1.db", "--data-dir=b")
    assert {(each.stat().st_uid, each.stat().st_gid) for each in data.rglob("*")} == {(1234, 1235)}


def test_a_manifest_gives_flags_and_variables_with_the_hosts_paths(tmp_path) -> None:
    (tmp_path / "etcd.yaml").write_text("""
spec:
  containers:
  - name: etcd
    command: [etcd, --name=a, --data-dir=/var/lib/etcd]
    env: [{name: TRINE_BACKUP_DIR, value: /backups/trine}]
    volumeMounts: [{name: data, mountPath: /var/lib/etcd}, {name: b, mountPath: /backups}]
  volumes: [{name: data, hostPath: {path: /mnt/etcd}}, {name: b, hostPath: {path: /nfs}}]
""")
    found = member_settings({}, {}, usual=(f"{tmp_path}/etcd.yaml", f"{tmp_path}/none"))
    texts = {name: each.text for name, each in found.settings.given.items()}
    assert texts == {"name": "a", "data-dir": "/mnt/etcd", "backup-dir": "/nfs/trine"}


def test_a_second_restore_from_one_cluster_continues_the_first_unless_that_runs_on() -> None:
    notes = [Succession(20, 0xB, 0xA), Succession(40, 0xC, 0xA)]
    backups = [BackupFile(at, at, each, "", 0) for at, each in ((10, 0xA), (30, 0xB), (50, 0xC))]
    assert predecessors(0xC, notes, backups) == {0xA, 0xB}
    assert predecessors(0xB, notes, backups) == {0xA}
    assert predecessors(0xC, notes, [*backups, BackupFile(45, 45, 0xB, "", 0)]) == {0xA}


def test_it_replaces_what_an_interrupted_restore_of_an_earlier_release_left(data) -> None:
    os.mkdir("half")
    lay_out("half/state-1.db", vfs=None)
    with pytest.raises(StoreError, match="as after an interrupted restore: run trine restore"):
        opened(data.parent / "half")
    cluster_of("1.db", "--data-dir=half", "--members=default=http://localhost:2380")
    assert keys(data.parent / "half")[0] == [b"/1"]


def test_a_member_that_joined_after_the_backup_asks_for_the_list_and_leaves_nothing(data) -> None:
    members = ",".join(f"{name}=http://127.0.0.1:{at}" for at, name in enumerate("abcd", 1))
    flags = (
        "--name=d", "--data-dir=d", "--initial-advertise-peer-urls=http://127.0.0.1:4",
        f"--initial-cluster={members}", "--initial-cluster-state=existing",
    )  # fmt: skip
    told = trine("restore", "1.db", *flags, "--yes")
    assert (told.code, "also one that is restored already, give --members" in told.err) == (1, True)
    assert not os.path.exists("d")
    line = ("1.db", f"--members={members}")
    assert cluster_of(*line, *flags) == cluster_of(*line, "--data-dir=b")
