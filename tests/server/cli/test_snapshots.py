"""`trine snapshot`: save, status, restore."""

import gzip
import hashlib
import json
import os
import shutil
from contextlib import closing
from pathlib import Path

import pytest

from net.disk import RealDisk
from net.pb import rpc_pb2
from net.store.batch import Identity
from net.store.store import Store
from server.directory.identity import cluster_id, member_id
from tests.support.command import Told, member, trine
from tests.support.stores import History, new_store

DATA = bytes(range(256)) * 40
WHOLE = DATA + hashlib.sha256(DATA).digest()


@pytest.mark.parametrize("size", [1, 31, 32, 33, 1000, 1 << 20])
def test_a_snapshot_is_saved_as_it_was_sent(tmp_path: Path, size: int) -> None:
    parts = [WHOLE[at : at + size] for at in range(0, len(WHOLE), size)] if size > 30 else [
        WHOLE[:-1], WHOLE[-1:]]  # fmt: skip
    target = tmp_path / "s.db"
    with member(tmp_path, status=rpc_pb2.StatusResponse(), snapshot=parts) as url:
        told = trine("snapshot", "save", str(target), f"--endpoints={url}")
    assert told == Told(0, f"Snapshot saved at {target} (10.0 KiB)\n", "")
    assert target.read_bytes() == WHOLE


@pytest.mark.parametrize(
    ("parts", "sentence"),
    [
        ([], "the member sent no snapshot."),
        ([b"x" * 32], "the member sent no snapshot."),
        ([WHOLE[:-1]], "the data does not match its SHA-256; try again."),
        ([b"x", WHOLE], "the data does not match its SHA-256; try again."),
    ],
)
def test_a_broken_snapshot_leaves_nothing(
    tmp_path: Path, parts: list[bytes], sentence: str
) -> None:
    target = tmp_path / "s.db"
    with member(tmp_path, status=rpc_pb2.StatusResponse(), snapshot=parts) as url:
        told = trine("snapshot", "save", str(target), f"--endpoints={url}")
    assert told == Told(1, "", f"trine snapshot save: {url}: {sentence}\n")
    assert os.listdir(tmp_path) == []


def test_a_snapshot_that_fails_keeps_the_one_before(tmp_path: Path) -> None:
    target = tmp_path / "s.db"
    target.write_bytes(b"before")
    told = trine("snapshot", "save", str(target), f"--endpoints=unix://{tmp_path}/none")
    assert told.code == 1
    assert (target.read_bytes(), os.listdir(tmp_path)) == (b"before", ["s.db"])


def test_a_place_that_cannot_be_written_is_told(tmp_path: Path) -> None:
    target = tmp_path / "no" / "s.db"
    with member(tmp_path, status=rpc_pb2.StatusResponse(), snapshot=[WHOLE]) as url:
        told = trine("snapshot", "save", str(target), f"--endpoints={url}")
    assert told == Told(
        1, "", f"trine snapshot save: cannot write {target}: No such file or directory.\n"
    )


def test_a_snapshot_comes_from_one_member() -> None:
    told = trine("snapshot", "save", "x", "--endpoints=a:1,b:1")
    assert told.code == 2
    assert "a snapshot comes from one member: give --endpoints only one." in told.err


def backup(tmp_path: Path) -> Path:
    (tmp_path / "old").mkdir()
    history = History()
    with closing(new_store(str(tmp_path / "old"))) as store:
        store.write(history.batch(history.put(b"/a", b"/b")))
        store.backup(str(tmp_path / "s.db"))
    return tmp_path / "s.db"


def test_status_shows_what_is_in_a_snapshot(tmp_path: Path) -> None:
    path = backup(tmp_path)
    told = trine("snapshot", "status", str(path), "-w", "json")
    found = json.loads(told.out)
    digest = hashlib.sha256(path.read_bytes()[:-32]).hexdigest()
    assert found == {
        "hash": int(digest[:8], 16),
        "revision": 2,
        "totalKey": 2,
        "totalSize": path.stat().st_size,
        "version": "",
        "schemaVersion": found["schemaVersion"],
        "appliedIndex": 1,
        "term": 3,
        "sha256": digest,
    }
    row = [cell.strip() for cell in trine("snapshot", "status", str(path)).out.splitlines()[3]
           .strip("|").split("|")]  # fmt: skip
    assert row == [digest[:8], "2", "2", f"{path.stat().st_size / 1024:.1f} KiB", "1", "3", ""]


def test_status_refuses_a_damaged_snapshot(tmp_path: Path) -> None:
    path = backup(tmp_path)
    data = bytearray(path.read_bytes())
    data[5000] ^= 1
    path.write_bytes(data)
    told = trine("snapshot", "status", str(path))
    assert (told.code, told.out) == (1, "")
    assert told.err.startswith(f"trine snapshot status: {path} is damaged: ")


def test_restore_begins_a_cluster_far_above_the_old_revisions(tmp_path: Path) -> None:
    path, target = backup(tmp_path), tmp_path / "new"
    told = trine("snapshot", "restore", str(path), f"--data-dir={target}")
    assert (told.code, told.out) == (0, f"Restored {path} to {target}, revision 1000000002\n")
    assert (target / "member").is_file()
    (again,) = told.err.splitlines()
    assert "restored before, on other machines, the revision may go back" in again
    with closing(Store.open(RealDisk(), str(target), generation=1)) as store:
        facts = store.meta
    member = member_id(["http://localhost:2380"], "etcd-cluster")
    assert (facts.revision, facts.compact_revision) == (1_000_000_002, 1_000_000_002)
    assert Identity(facts.cluster_id, facts.member_id) == Identity(cluster_id([member]), member)


def test_restore_can_leave_revisions_as_they_are(tmp_path: Path) -> None:
    path, target = backup(tmp_path), tmp_path / "new"
    told = trine(
        "snapshot", "restore", str(path), f"--data-dir={target}", "--bump-revision=0",
        "--no-mark-compacted", "--name=m", "--initial-cluster=m=http://10.0.0.1:2380",
        "--initial-cluster-token=t",
    )  # fmt: skip
    assert told.out == f"Restored {path} to {target}, revision 2\n"
    with closing(Store.open(RealDisk(), str(target), generation=1)) as store:
        assert store.meta.member_id == member_id(["http://10.0.0.1:2380"], "t")


def test_each_member_of_a_new_cluster_restores_for_itself(tmp_path: Path) -> None:
    path = backup(tmp_path)
    urls = {"a": "http://10.0.0.1:2380", "b": "http://10.0.0.2:2380"}
    listed = ",".join(f"{name}={url}" for name, url in urls.items())
    ids = {name: member_id([url], "etcd-cluster") for name, url in urls.items()}
    for name in urls:
        target = tmp_path / name
        told = trine(
            "snapshot", "restore", str(path), f"--data-dir={target}", f"--name={name}",
            f"--initial-cluster={listed}", f"--initial-advertise-peer-urls={urls[name]}",
        )  # fmt: skip
        assert told.code == 0
        with closing(Store.open(RealDisk(), str(target), generation=1)) as store:
            facts = store.meta
        assert (facts.cluster_id, facts.member_id) == (cluster_id(list(ids.values())), ids[name])


@pytest.mark.parametrize(
    ("args", "code", "sentence"),
    [
        (("--no-mark-compacted",), 1,
         "trine snapshot restore: --bump-revision needs --mark-compacted"),
        (("--initial-cluster=a=http://h:1",), 2, 'couldn\'t find local name "default"'),
        (("--initial-cluster=a",), 2, '"a" is no pair; write name=URL.'),
        (("--initial-advertise-peer-urls=h",), 2, '"h" is not a URL to advertise'),
        (("--bump-revision=-1",), 2, "-1 is not in the range"),
    ],
)  # fmt: skip
def test_restore_refuses_what_cannot_be_meant(
    tmp_path: Path, args: tuple[str, ...], code: int, sentence: str
) -> None:
    path, target = backup(tmp_path), tmp_path / "new"
    told = trine("snapshot", "restore", str(path), f"--data-dir={target}", *args)
    assert told.code == code
    assert sentence in told.err


def test_restore_writes_into_no_directory_in_use(tmp_path: Path) -> None:
    path = backup(tmp_path)
    told = trine("snapshot", "restore", str(path), f"--data-dir={tmp_path}/old")
    assert told.code == 1
    assert f"{tmp_path}/old is not empty" in told.err


def test_restore_takes_the_copied_store_of_a_stopped_member(tmp_path: Path) -> None:
    backup(tmp_path)
    copied = tmp_path / "copied.db"
    copied.write_bytes((tmp_path / "old" / "state-1.db").read_bytes())
    args = ("snapshot", "restore", str(copied), f"--data-dir={tmp_path}/new")
    assert "accepts it with --skip-hash-check" in trine(*args).err
    shutil.rmtree(tmp_path / "new")
    told = trine(*args, "--skip-hash-check", "--initial-memory-map-size=1")
    assert told.code == 0
    assert told.out == f"Restored {copied} to {tmp_path}/new, revision 1000000002\n"


def test_restore_without_a_hash_takes_nothing_but_whole_stores(tmp_path: Path) -> None:
    whole = backup(tmp_path).read_bytes()[:-32]
    (tmp_path / "a.db").write_bytes(whole)
    (tmp_path / "a.db-wal").write_bytes(b"x")
    (tmp_path / "b.db").write_bytes(b"x" * 512)
    for name, why in (("a.db", "a.db-wal holds changes that"), ("b.db", "b.db is not a whole")):
        told = trine("snapshot", "restore", str(tmp_path / name), "--skip-hash-check",
                     f"--data-dir={tmp_path}/{name}.new")  # fmt: skip
        assert told.code == 1
        assert why in told.err


def test_restore_refuses_the_journal_of_the_member_before(tmp_path: Path) -> None:
    path, journal, target = backup(tmp_path), tmp_path / "wal", tmp_path / "new"
    args = ("snapshot", "restore", str(path), f"--data-dir={target}", f"--wal-dir={journal}")
    journal.mkdir()
    (journal / "0000000000000001.seg").write_text("")
    told = trine(*args)
    assert (told.code, target.exists()) == (1, False)
    assert f"{journal} is not empty (0000000000000001.seg)" in told.err
    (journal / "0000000000000001.seg").unlink()
    (journal / "lost+found").mkdir()
    assert trine(*args).code == 0


def test_a_file_that_is_no_snapshot_is_named_with_what_it_is(tmp_path: Path) -> None:
    whole = backup(tmp_path).read_bytes()
    for data, why in (
        (b"", "it is empty"),
        (gzip.compress(whole), "it is compressed (gzip): unpack it first"),
        (b"to be done", "it is another kind of file"),
        (whole[:-100], "its end is missing: copy it again"),
    ):
        (tmp_path / "x.db").write_bytes(data)
        told = trine("snapshot", "status", f"{tmp_path}/x.db")
        assert told == Told(
            1, "", f"trine snapshot status: {tmp_path}/x.db is not a whole snapshot: {why}\n"
        )
