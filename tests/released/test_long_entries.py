"""Entries above 4 MiB, which members of earlier releases append but do not accept."""

from pathlib import Path

import grpc
import pytest

from net.pb import rpc_pb2 as pb, rpc_pb2_grpc as stubs
from tests.released.checkout import AbsentError, lay_out
from tests.support.clusters import Cluster, running
from tests.support.members import CHECKOUT, Member
from tests.support.waiting import until

pytestmark = pytest.mark.full

LONG = bytes(5_000_000)
LARGE_REQUESTS = "--max-request-bytes=10485760"
DROPPED = "ignored an invalid Raft message"
STORED, WAITS = "stored", "waits"


def put(member: Member, value: bytes, patience_s: float = 10) -> str:
    """Return `STORED`, `WAITS` or the text of a refusal."""
    with grpc.insecure_channel(member.endpoint) as channel:
        try:
            request = pb.PutRequest(key=b"%d" % len(value), value=value)
            stubs.KVStub(channel).Put(request, timeout=patience_s)
        except grpc.RpcError as error:
            unknown = (grpc.StatusCode.DEADLINE_EXCEEDED, grpc.StatusCode.UNAVAILABLE)
            return WAITS if error.code() in unknown else error.details()
    return STORED


def upgrade(member: Member, *flags: str) -> None:
    member.kill()
    member.checkout = CHECKOUT
    member.start(*flags)


def test_a_cluster_that_is_stuck_on_a_long_entry_goes_on_after_the_upgrade(
    etcdctl: Path, tmp_path: Path
) -> None:
    try:
        released = lay_out(tmp_path / "released", "0.1.1")
    except AbsentError as error:
        pytest.skip(str(error))
    # An election would end the outage by itself, so a busy machine must not cause one.
    cluster = Cluster.of(tmp_path, etcdctl, 3, LARGE_REQUESTS, "--election-timeout=2000")
    for member in cluster.members:
        member.checkout = released
    with running(cluster):
        leader = cluster.leader()
        one, other = (each for each in cluster.members if each is not leader)
        until(
            lambda: bool(one.log_lines(DROPPED)) or put(leader, LONG, 0.5) != WAITS,
            "no follower drops the entry",
        )
        assert put(leader, b"small", 0.5) == WAITS

        upgrade(one)
        until(lambda: put(leader, b"small") == STORED, "one upgraded follower does not help")
        assert put(one, LONG) == "etcdserver: request is too large"

        upgrade(leader)
        upgrade(other, "--max-request-bytes=1000")
        until(lambda: put(one, LONG + b"!") == STORED, "upgraded members refuse a long entry")
        other.kill()
        other.start("--max-request-bytes=1000")
        assert len(cluster.hashes()) == 1
        assert cluster.ctl(other, "get", "5", "--prefix", "--keys-only").split() == [
            "5",
            "5000000",
            "5000001",
        ]
