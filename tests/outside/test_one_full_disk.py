"""With one full disk of three a cluster accepts all writes, with two full disks only deletions.

Needs root for small file systems, and is skipped without. `-s` prints the longest pause.
"""

import os
import subprocess
import time
import urllib.error
from collections.abc import Generator
from contextlib import ExitStack, suppress
from pathlib import Path

import grpc
import pytest

from net.journal.reserve import RESERVE_BYTES
from net.pb import rpc_pb2 as pb, rpc_pb2_grpc
from tests.released.checkout import AbsentError, lay_out
from tests.support.clusters import Cluster, running
from tests.support.members import CHECKOUT, Member
from tests.support.programs import ETCDCTL

WRITES = 900
STANDS_ASIDE = (
    "the disk is full: this member acknowledges no writes and does not lead; the other members "
    "continue without it. Free disk space, and it resumes by itself"
)
HAS_ROOM = "the disk has free space again; this member catches up"
HAS_ROOM_AND_ALARM = (
    "the disk has free space again; to accept writes, clear the alarm: etcdctl alarm disarm"
)


@pytest.fixture
def small_disks(tmp_path: Path) -> Generator[list[Path]]:
    """Return two file systems of 300 MiB."""
    paths = [tmp_path / "small", tmp_path / "other"]
    with ExitStack() as undo:
        for path in paths:
            path.mkdir()
            mount = ["mount", "-t", "tmpfs", "-o", "size=300m", "tmpfs", str(path)]
            if subprocess.run(mount, capture_output=True, check=False).returncode:
                pytest.skip("needs root, for small file systems")
            undo.callback(subprocess.run, ["umount", str(path)], check=True)
        yield paths


class Client:
    """A client of one member."""

    def __init__(self, member: Member) -> None:
        channel = grpc.insecure_channel(member.endpoint)
        self._kv = rpc_pb2_grpc.KVStub(channel)  # type: ignore[no-untyped-call]  # generated

    def put(self, key: bytes, size_bytes: int) -> None:
        """Put a value that cannot be compressed; raises RpcError."""
        request = pb.PutRequest(key=key, value=os.urandom(size_bytes))
        self._kv.Put(request, timeout=30)  # pyright: ignore[reportUnknownMemberType]  # generated


def wait_for_line(member: Member, line: str, patience_s: float = 60) -> None:
    """Wait until a member has logged this text."""
    until = time.monotonic() + patience_s
    while not member.log_lines(line):
        assert time.monotonic() < until, member.log_text()[-3000:]
        time.sleep(0.1)


def live_on(member: Member, small_disk: Path) -> None:
    """Move the data of a member that has not started yet to a small file system."""
    (small_disk / "data").mkdir()
    member.directory.symlink_to(small_disk / "data")


def use_up(small_disk: Path, member: Member) -> Path:
    """Fill the disk with another file once the member has its reserve; return that file."""
    reserve = member.directory / "reserve"
    until = time.monotonic() + 60
    while not reserve.exists() or reserve.stat().st_size < RESERVE_BYTES:
        assert time.monotonic() < until
        time.sleep(0.1)
    ballast = small_disk / "ballast"
    with ballast.open("wb") as file, suppress(OSError):
        while True:
            file.write(bytes(1 << 20))
            file.flush()
    return ballast


def write_until_full(cluster: Cluster, *full: Member) -> None:
    """Write until these members have no space."""
    leader = Client(cluster.leader())
    for number in range(200):
        leader.put(b"large", 500_000)
        if number % 10 == 0 and all(member.log_lines(STANDS_ASIDE) for member in full):
            return
    raise AssertionError("the disk is not full")


def put_until_refused(client: Client) -> tuple[int, str]:
    """Put one key after the other; return how many were acknowledged, and the error."""
    for number in range(400):
        try:
            client.put(b"%d" % number, 300_000)
        except grpc.RpcError as error:
            return number, str(error.details())
    raise AssertionError("nothing is refused")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("number", "has_released"), [(0, False), (1, False), (2, False), (0, True), (2, True)]
)
def test_900_writes_succeed_while_one_disk_is_full(
    number: int, has_released: bool, small_disks: list[Path], tmp_path: Path
) -> None:
    """The first member leads when its disk fills up. The others may run the released build."""
    cluster = Cluster.of(tmp_path, ETCDCTL.path(), 3)
    if has_released:
        try:
            released = lay_out(tmp_path / "released")
        except AbsentError as absent:
            pytest.skip(str(absent))
        for member in cluster.members:
            member.checkout = released
        cluster.members[number].checkout = CHECKOUT
    full = cluster.members[number]
    live_on(full, small_disks[0])
    with running(cluster):
        first = cluster.members[0]
        target = f"{cluster.status(first)['id']:x}"
        if cluster.leader() is not first:
            cluster.ctl(cluster.leader(), "move-leader", target)
        ballast = use_up(small_disks[0], full)
        write_until_full(cluster, full)
        clients = [Client(member) for member in cluster.members]
        taken, pauses = 0, [0.0]
        for count in range(WRITES):
            began = time.monotonic()
            try:
                clients[count % 3].put(b"%d" % count, 5_000)
                taken += 1
            except grpc.RpcError as error:
                print(f"write {count}: {error.details()}")
            pauses.append(time.monotonic() - began)
        print(f"m{number + 1}: {taken} of {WRITES} taken, longest pause {max(pauses):.3f} s")
        assert taken >= 0.99 * WRITES
        assert cluster.ctl(first, "alarm", "list") == ""
        assert full.metrics()["trine_disk_full"] == 1
        with pytest.raises(urllib.error.HTTPError) as unwell:
            full.get("/health")
        assert b"NO SPACE ON THE DISK OF THIS MEMBER" in unwell.value.read()
        assert cluster.leader() is not full
        ballast.unlink()
        wait_for_line(full, HAS_ROOM)
        assert len(cluster.hashes()) == 1


@pytest.mark.slow
def test_with_two_full_disks_of_three_deletes_go_on_and_room_brings_writes_back(
    small_disks: list[Path], tmp_path: Path
) -> None:
    cluster = Cluster.of(tmp_path, ETCDCTL.path(), 3)
    roomy, *full = cluster.members
    for member, disk in zip(full, small_disks, strict=True):
        live_on(member, disk)
    with running(cluster):
        ballast = [use_up(disk, member) for member, disk in zip(full, small_disks, strict=True)]
        client = Client(roomy)
        acknowledged, refusal = put_until_refused(client)
        assert refusal == "etcdserver: mvcc: database space exceeded"
        assert "NOSPACE" in cluster.ctl(roomy, "alarm", "list")
        # All acknowledged writes are there, and no refused one.
        assert cluster.ctl(roomy, "del", "", "--prefix") == f"{acknowledged}\n"
        for each in ballast:
            each.unlink()
        for member in full:
            wait_for_line(member, HAS_ROOM_AND_ALARM)
        cluster.ctl(roomy, "alarm", "disarm")
        client.put(b"again", 1_000)
        assert len(cluster.hashes()) == 1
