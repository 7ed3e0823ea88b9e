"""`trine serve` continues in the directory of a single etcd that was killed, with all its data."""

import subprocess
import urllib.request
from contextlib import closing
from hashlib import sha256
from pathlib import Path
from random import Random

import pytest

from net.backup.etcd_v2 import may_have_v2_keys
from net.pb import rpc_pb2 as pb
from tests.differential.endpoint import Endpoint
from tests.moving.etcds import etcd
from tests.moving.everything import at_endpoint, difference
from tests.moving.test_in import SELDOM, binary as binary, loaded, write
from tests.released.observing import hash_of
from tests.support.command import trine as command
from tests.support.members import (
    Member,
    NotReadyError,
    running,
    trine,
    trine_with_peers,
)
from tests.support.programs import OLD_ETCD

pytestmark = pytest.mark.peer

TOOK_OVER = "took over the data of etcd; its files are unchanged, and locked while this member runs"


def files(directory: Path) -> dict[str, str]:
    """The hash of every file below a directory."""
    found = (path for path in directory.rglob("*") if path.is_file())
    return {
        str(path.relative_to(directory)): sha256(path.read_bytes()).hexdigest() for path in found
    }


def ids(member: Member) -> tuple[int, int, list[tuple[int, str]]]:
    """The ids of cluster and member, and the member list."""
    endpoint = Endpoint(member.endpoint)
    try:
        answer = endpoint.call("MemberList", pb.MemberListRequest())
        assert isinstance(answer, pb.MemberListResponse)
        members = [(each.ID, each.name) for each in answer.members]
        return answer.header.cluster_id, answer.header.member_id, members
    finally:
        endpoint.close()


@pytest.mark.parametrize("make", [trine, trine_with_peers])
def test_a_killed_etcd_is_taken_over_with_its_ids_and_its_files_stay(
    make: type[Member], binary: Path, tmp_path: Path
) -> None:
    data, copy = tmp_path / "data", tmp_path / "copy"
    old = etcd(binary, data, *SELDOM)
    with running(old):
        known = ids(old)
        write(old, Random(4), 200)
    subprocess.run(["cp", "-r", data, copy], check=True)
    compacted = loaded(data).compact_revision
    before = files(data / "member")
    new = make(data)
    with running(new):
        assert ids(new) == known
        with running(etcd(binary, copy)) as beside:
            theirs = at_endpoint(beside.endpoint, compacted)
            assert not difference(theirs, at_endpoint(new.endpoint, compacted))
        (aside,) = data.glob("before-takeover-*")
        assert (data / "member").is_file()  # So a job that copies member/snap/db fails.
        locked = subprocess.run(["flock", "-n", aside / "member/snap/db", "true"], check=False)
        assert locked.returncode == 1
        write(new, Random(5), 50)
        hashed = hash_of(new.endpoint)
    with running(new):
        assert hash_of(new.endpoint) == hashed
    assert files(aside / "member") == before
    (told,) = new.log_lines(TOOK_OVER)
    assert told["member"] == f"{known[1]:x}"


def test_an_etcd_that_ran_again_since_is_not_passed_over(binary: Path, tmp_path: Path) -> None:
    data = tmp_path / "data"
    old, new = etcd(binary, data), trine(data)
    with running(old):
        write(old, Random(4), 5)
    with running(new):
        pass
    (data / "member").unlink()
    next(data.glob("before-takeover-*/member")).rename(data / "member")
    with running(old):
        write(old, Random(5), 5)
    with pytest.raises(NotReadyError, match="etcd was started in this directory"):
        new.start()


def test_commands_do_not_read_the_files_that_etcd_left(binary: Path, tmp_path: Path) -> None:
    data = tmp_path / "data"
    with running(etcd(binary, data)) as old:
        write(old, Random(4), 5)
    with running(trine(data)) as new:
        write(new, Random(5), 5)
    assert command("check", str(data)).out.endswith(f"{data} is whole.\n")
    told = command("snapshot", "restore", str(data), f"--data-dir={tmp_path}/new")
    assert "is a data directory of Trine: start a member on it" in told.err
    (data / "state-1.db").write_bytes(bytes(8192))
    assert command("check", str(data)).out.endswith(f"{data} is damaged.\n")


def test_a_member_of_several_is_not_taken_over(binary: Path, tmp_path: Path) -> None:
    data = tmp_path / "data"
    with running(etcd(binary, data)) as old:
        endpoint = Endpoint(old.endpoint)
        learner = pb.MemberAddRequest(peerURLs=["http://127.0.0.9:1"], isLearner=True)
        assert isinstance(endpoint.call("MemberAdd", learner), pb.MemberAddResponse)
        endpoint.close()
    with pytest.raises(NotReadyError, match="belongs to an etcd cluster of 2 members"):
        trine(data).start()
    assert not (data / "format").exists()


def test_the_last_write_of_a_member_of_several_is_restored(binary: Path, tmp_path: Path) -> None:
    data = tmp_path / "data"
    with running(etcd(binary, data, *SELDOM)) as old, closing(Endpoint(old.endpoint)) as endpoint:
        endpoint.call(
            "MemberAdd", pb.MemberAddRequest(peerURLs=["http://127.0.0.9:1"], isLearner=True)
        )
        acknowledged = endpoint.call("Put", pb.PutRequest(key=b"last")).header.revision
    told = command("snapshot", "restore", str(data), f"--data-dir={tmp_path}/new")
    assert told.out.endswith(f"revision {acknowledged}\n")
    assert "belongs to one of 2 members, and others may have newer data" in told.err


def test_the_peer_url_stays_and_keys_of_the_second_api_are_named(tmp_path: Path) -> None:
    data = tmp_path / "data"
    with running(etcd(OLD_ETCD.path(), data, "--enable-v2")) as old:
        assert not may_have_v2_keys(str(data), str(data / "member/wal"))
        put = urllib.request.Request(f"http://{old.endpoint}/v2/keys/a", b"value=x", method="PUT")
        urllib.request.urlopen(put).close()
        with closing(Endpoint(old.endpoint)) as endpoint:
            (before,) = endpoint.call("MemberList", pb.MemberListRequest()).members
    with running(trine(data)) as new, closing(Endpoint(new.endpoint)) as endpoint:
        (after,) = endpoint.call("MemberList", pb.MemberListRequest()).members
    assert after.peerURLs == before.peerURLs
    assert "clients have used etcd's v2 API" in new.log_text()


def test_etcd_does_not_start_in_a_directory_of_trine(binary: Path, tmp_path: Path) -> None:
    own = trine(tmp_path / "data")
    with running(own):
        write(own, Random(4), 5)
        hashed = hash_of(own.endpoint)
    with pytest.raises(NotReadyError, match="not a directory"):
        etcd(binary, tmp_path / "data").start()
    with running(own):
        assert hash_of(own.endpoint) == hashed
