"""Trine finds the members in etcd's directory that etcd lists, also where its bucket has others."""

import json
import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from net.backup.etcd_source import EtcdDirectory
from net.disk import RealDisk
from net.pb import rpc_pb2 as pb, storage_pb2 as stored
from tests.differential.endpoint import Endpoint
from tests.files import making
from tests.moving.etcds import etcd, release
from tests.moving.test_in import SELDOM
from tests.support.members import Member, running, trine
from tests.support.programs import ETCD, OLD_ETCD, OLDEST_ETCD, Program

ADD, REMOVE, UPDATE, LEARNER = range(4)


def listed(member: Member) -> dict[int, tuple[str, ...]]:
    with closing(Endpoint(member.endpoint)) as endpoint:
        members = endpoint.call("MemberList", pb.MemberListRequest()).members
    return {each.ID: tuple(each.peerURLs) for each in members}


def found(directory: Path) -> dict[int, tuple[str, ...]]:
    with closing(EtcdDirectory(RealDisk(), str(directory))) as files:
        return {number: each.peer_urls for number, each in files.members.items()}


@pytest.mark.peer
@pytest.mark.parametrize(
    ("program", "snapshot_count"),
    [(OLDEST_ETCD, 2), (OLD_ETCD, 4), (OLD_ETCD, 1000), (ETCD, 1000)],
    ids=lambda each: release(each) if isinstance(each, Program) else each,
)
def test_a_killed_etcd_has_the_members_that_it_listed(
    program: Program, snapshot_count: int, tmp_path: Path
) -> None:
    flags = (*SELDOM, f"--snapshot-count={snapshot_count}", "--strict-reconfig-check=false")
    with (
        running(etcd(program.path(), tmp_path / "data", *flags)) as old,
        closing(Endpoint(old.endpoint)) as endpoint,
    ):
        (own,) = listed(old)
        for port in (1, 1, 2):  # The second is refused, and so is the third.
            learner = pb.MemberAddRequest(peerURLs=[f"http://127.0.0.1:{port}"], isLearner=True)
            endpoint.call("MemberAdd", learner)
        (first,) = set(listed(old)) - {own}
        endpoint.call("MemberRemove", pb.MemberRemoveRequest(ID=first))
        endpoint.call("MemberUpdate", pb.MemberUpdateRequest(ID=own, peerURLs=["http://[::1]:3"]))
        endpoint.call("Put", pb.PutRequest(key=b"writes the commit index"))
        theirs = listed(old)
    assert found(tmp_path / "data") == theirs == {own: ("http://[::1]:3",)}


@pytest.mark.peer
def test_members_from_before_a_restore_by_etcd_34_do_not_prevent_a_takeover(tmp_path: Path) -> None:
    binary, data, file = OLDEST_ETCD.path(), tmp_path / "data", tmp_path / "saved.db"
    control = [binary.with_name("etcdctl"), "snapshot"]
    with running(etcd(binary, tmp_path / "first")) as first:
        save = [*control, "save", file, f"--endpoints={first.url}"]
        subprocess.run(save, check=True, capture_output=True)
    restore = [*control, "restore", file, f"--data-dir={data}"]
    subprocess.run(restore, check=True, capture_output=True)
    with running(etcd(binary, data, "--backend-batch-limit=1")) as restored:
        theirs = listed(restored)
        restored.stop()
    with closing(EtcdDirectory(RealDisk(), str(data))) as files:
        assert len(files.database.members()) == 2
    with running(trine(data)) as new:
        assert listed(new) == theirs


def change(index: int, kind: int, member: int, **told) -> tuple[int, bytes]:
    context = json.dumps({"id": member, "peerURLs": [f"http://{member}"], **told}).encode()
    data = stored.ConfChange(Type=kind, NodeID=member, Context=context).SerializeToString()
    return making.entry(index, data, kind=1)


def with_v2_log(directory: Path, *records: tuple[int, bytes]) -> Path:
    """A directory of etcd 3.5 whose database ends at entry 2, and lists the members 9 and 5."""
    stale = {**making.BUCKETS[b"members"], b"5": b'{"id": 5}'}
    meta = {b"consistent_index": (2).to_bytes(8, "big")}
    buckets = {**making.BUCKETS, b"members": stale, b"meta": meta}
    return making.etcd_directory(directory, making.etcd_log((*making.HEAD, *records)), buckets)


def committed(index: int) -> tuple[int, bytes]:
    return making.STATE, stored.HardState(commit=index).SerializeToString()


BOTH = change(1, ADD, 9), change(2, ADD, 6)


@pytest.mark.parametrize(
    ("records", "ids"),
    [
        ([change(1, ADD, 9), making.entry(2, b"")], {9}),
        ([*BOTH, change(3, REMOVE, 6), committed(3)], {9}),
        ([*BOTH, change(3, REMOVE, 6), committed(2)], {9, 6}),
        ([*BOTH, change(3, REMOVE, 6), making.entry(3, b"", term=3), committed(3)], {9, 6}),
        ([*BOTH, change(3, REMOVE, 6), change(4, ADD, 6), committed(4)], {9}),
        ([*BOTH, change(3, ADD, 7, peerURLs=["http://9"])], {9, 6}),
        ([*BOTH, change(3, LEARNER, 7, isLearner=True)], {9, 6, 7}),
        ([*BOTH, change(3, ADD, 7, isPromote=True), change(4, UPDATE, 8)], {9, 6}),
        ([making.entry(2, b"")], {9, 5}),
    ],
    ids=["stale", "removed", "removal not committed", "removal replaced", "id of a removed one",
         "url in use", "addition not committed", "unknown ids", "log begins too late"],
)  # fmt: skip
def test_the_log_of_etcd_35_decides(records: list, ids: set[int], tmp_path: Path) -> None:
    assert set(found(with_v2_log(tmp_path, *records))) == ids


def test_a_damaged_snapshot_of_the_v2_store_is_passed_over(tmp_path: Path) -> None:
    directory = with_v2_log(tmp_path, *BOTH)
    (directory / "member/snap/1.snap").write_bytes(making.v2_snapshot(making.V2_STORE, 2))
    assert set(found(directory)) == {9}
    for name, content in (("2", making.v2_snapshot(b"[]", 2)), ("3", b""), ("4", b"\xff")):
        (directory / f"member/snap/{name}.snap").write_bytes(content)
    assert set(found(directory)) == {9}
