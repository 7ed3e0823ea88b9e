"""Every kind of call passes through HAProxy and nginx, and none has to be repeated."""

import socket
from contextlib import closing

import pytest

from net.pb import rpc_pb2 as pb
from server.client.calls import Access, CallError, connected
from tests.support.balancers import BALANCERS, balancing
from tests.support.command import trine as command
from tests.support.http2_client import HANDSHAKE, headers
from tests.support.members import running, trine
from tests.support.waiting import until

pytestmark = pytest.mark.peer

CLOSED = "closed a connection for an HTTP/2 protocol error"


@pytest.fixture(scope="module")
def member(tmp_path_factory):
    with running(trine(tmp_path_factory.mktemp("balanced") / "member")) as started:
        yield started


@pytest.mark.parametrize("balancer", BALANCERS)
def test_calls_errors_and_streams_pass_through_a_balancer(member, balancer, tmp_path):
    key, values = balancer.encode(), [b"%d" % number for number in range(30)] + [bytes(1 << 20)] * 2
    closed = member.log_lines(CLOSED)
    with (
        balancing(balancer, [member] * 3, tmp_path) as address,
        connected(Access((address,), None, None, None, 30), address) as client,
    ):
        create = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=key))
        with closing(client.watch(create)) as watch:
            assert next(watch).created
            for value in values:
                client.ask("KV/Put", pb.PutRequest(key=key, value=value).SerializeToString(), bytes)
                assert [event.kv.value for event in next(watch).events] == [value]
        with pytest.raises(CallError, match="key is not provided"):
            client.ask("KV/Put", b"", bytes)
        reads = [pb.RangeRequest(key=key).SerializeToString()] * 8
        answers = client.ask_each("KV/Range", reads, pb.RangeResponse.FromString)
        assert {(kv.version, kv.value) for each in answers for kv in each.kvs} == {(32, values[-1])}
        saved = command("snapshot", "save", f"--endpoints={address}", str(tmp_path / "saved.db"))
        assert saved.code == 0, saved.err
    assert member.log_lines(CLOSED) == closed


def test_protocol_errors_are_logged_at_a_limited_rate(member):
    host, port = member.endpoint.split(":")
    for _ in range(3):
        with (
            socket.create_connection((host, int(port)), 30) as client,
            client.makefile("rb") as got,
        ):
            client.sendall(HANDSHAKE + headers(2))
            assert b"stream id is even" in got.read()
    until(lambda: bool(member.log_lines(CLOSED)), "nothing is logged")
    logged = [(line["level"], line["reason"]) for line in member.log_lines(CLOSED)]
    assert logged == [("warn", "stream id is even")]
