"""A real member with an exception planted at each entrance, and one in the state machine."""

import http.client
import json
import socket
import ssl
import sys
from contextlib import closing, contextmanager

import grpc
import pytest

from jepsen.environment.ports import free_ports
from net.peers.frames import framed
from net.peers.hello import HELLO, Hello, encode_hello
from net.transport.boundary import LOG_LINE, Entrance
from tests.support.command import trine
from tests.support.members import Member, samples
from tests.support.planting import SECRET
from tests.support.waiting import until

pytestmark = pytest.mark.full

TEXT = "internal error; the log of this member has details"
OF_RPC = (500, {"code": 13, "message": f"etcdserver: {TEXT}"})
OF_HTTP = (500, {"error": TEXT})
OF_GRPC = (grpc.StatusCode.INTERNAL, f"etcdserver: {TEXT}")
CLOSED = "closed"
LONG = '{"key":"aw==","x":[' + "0," * 3000 + "0]}"


class Planted(Member):
    """A member whose planted functions raise on demand."""

    def __init__(self, directory, names, peer_scheme="http"):
        self.ports = dict(zip(("client", "peer", "metrics"), free_ports(3), strict=True))
        self.armed = directory.with_suffix(".armed")
        self.armed.write_text("")
        self.has_tokens = peer_scheme == "https"
        client, peer, metrics = (f"127.0.0.1:{port}" for port in self.ports.values())
        command = [sys.executable, "-m", "tests.support.planting", str(self.armed), *names, "--"]
        command += ["serve", f"--data-dir={directory}", f"--listen-metrics-urls=http://{metrics}"]
        command += [f"--listen-client-urls={peer_scheme}://{client}"]
        command += [f"--listen-peer-urls={peer_scheme}://{peer}"]
        if not self.has_tokens:
            command += [f"--advertise-client-urls=http://{client}"]
            command += [f"--initial-advertise-peer-urls=http://{peer}"]
        super().__init__("trine", command, directory, f"http://{metrics}")

    @contextmanager
    def serving(self):
        """Run it; at the end the check of all tests' members must find its errors."""
        self.start()
        try:
            until(lambda: self.http("metrics", "/readyz")[0] == 200, "not ready")
            yield self
        finally:
            with pytest.raises(AssertionError, match="had an internal error"):
                self.kill()

    def errors(self):
        found = samples(self.get("/metrics").decode())
        return {e: found[f'trine_internal_errors_total{{entrance="{e}"}}'] for e in Entrance}

    def http(self, port, path, body=None):
        link = http.client.HTTPConnection("127.0.0.1", self.ports[port], timeout=60)
        if self.has_tokens and port == "peer":
            guest = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            guest.load_verify_locations(self.directory / "trine-certs/ca.crt")
            link = http.client.HTTPSConnection(link.host, link.port, timeout=60, context=guest)
        with closing(link):
            try:
                link.request("GET" if body is None else "POST", path, body)
                answer = link.getresponse()
            except ConnectionError:
                return CLOSED
            data = answer.read()
        is_json = answer.headers["Content-Type"] == "application/json"
        return answer.status, json.loads(data) if is_json else data

    def grpc(self, path, message=b""):
        options = [("grpc.enable_http_proxy", 0), ("grpc.use_local_subchannel_pool", 1)]
        with grpc.insecure_channel(f"127.0.0.1:{self.ports['client']}", options) as channel:
            try:
                channel.unary_unary(path)(message, timeout=60)
            except grpc.RpcError as error:
                is_closed = error.code() == grpc.StatusCode.UNAVAILABLE
                return CLOSED if is_closed else (error.code(), error.details())
        return grpc.StatusCode.OK, ""

    def greet(self):
        with socket.create_connection(("127.0.0.1", self.ports["peer"]), timeout=60) as link:
            link.sendall(framed(HELLO, encode_hello(Hello(1, 2, 3, 4))))
            return link.recv(100)[:1] or CLOSED


DELETE = ("grpc", "/etcdserverpb.KV/DeleteRange", b"\x0a\x01k")
RANGE = ("http", "client", "/v3/kv/range", '{"key":"aw=="}')
CASES = [
    ("grpc", "net.pb.decode:delete_command", DELETE, OF_GRPC),
    ("grpc", "net.etcd.encode:Encoder.answer", DELETE, OF_GRPC),
    ("grpc", "net.http2.request:RequestReader.request", DELETE, CLOSED),
    ("grpc", "server.doctor.service:to_json", ("grpc", "/trinepb.Doctor/Examine"), OF_GRPC),
    ("gateway", "net.pb.decode:range_query", RANGE, OF_RPC),
    ("gateway", "net.gateway.body:next_message", RANGE, OF_RPC),
    ("gateway", "net.gateway.body:Body.only", (*RANGE[:3], LONG), OF_RPC),
    ("gateway", "net.gateway.exchange:text_of", RANGE, OF_RPC),
    ("http", "server.http.metrics:Exposition.parts", ("http", "client", "/metrics"), OF_HTTP),
    ("http", "server.http.health:answer", ("http", "client", "/readyz"), OF_HTTP),
    ("http", "server.doctor.service:status_page", ("http", "metrics", "/status"), OF_HTTP),
    ("http", "net.transport.http1:Http1Connection.take", ("http", "client", "/version"), CLOSED),
    ("control", "server.http.control:listed", ("http", "peer", "/control/cluster"), OF_HTTP),
    ("control", "server.http.control:document",
     ("http", "peer", "/control/cluster?linearizable=true"), OF_HTTP),
    ("peer", "net.peers.hello:decode_hello", ("greet",), CLOSED),
]  # fmt: skip


@pytest.fixture(scope="module")
def member(tmp_path_factory):
    with Planted(tmp_path_factory.mktemp("edge") / "d", [c[1] for c in CASES]).serving() as made:
        assert set(made.errors().values()) == {0}
        yield made


def check(member, entrance, name, request, answer):
    how, *arguments = request
    before, lines = member.errors(), len(member.log_lines(LOG_LINE))
    if not member.has_tokens:
        member.greet()  # After these turns the member is done with the connection of the scrape.
    member.armed.write_text(name)
    answers = [getattr(member, how)(*arguments) for _ in range(2)]
    member.armed.write_text("")
    assert answers == [answer, answer]
    assert getattr(member, how)(*arguments) != answer
    assert member.errors() == {**before, entrance: before[entrance] + 2}
    (line,) = member.log_lines(LOG_LINE)[lines:]
    assert (line["entrance"], line["error"]) == (entrance, "LookupError")
    assert SECRET not in member.log_text()


@pytest.mark.parametrize("case", CASES, ids=lambda case: case[1])
def test_an_exception_at_an_entrance_fails_that_request_alone(member, case):
    check(member, *case)


def test_an_exception_in_a_join_fails_that_request_alone(tmp_path):
    name = "server.trust.service:text_in"
    told = trine("certs", "init", "--name=a", "--address=127.0.0.1", f"--data-dir={tmp_path}/d")
    assert told.code == 0
    with Planted(tmp_path / "d", [name], "https").serving() as member:
        check(member, "join", name, ("http", "peer", "/join", "{}"), OF_HTTP)


def test_an_exception_in_the_state_machine_ends_the_member(tmp_path):
    name = "core.apply.machine:_set_alarm"
    member = Planted(tmp_path / "d", [name])
    member.start()
    try:
        member.armed.write_text(name)
        assert member.grpc("/etcdserverpb.Maintenance/Alarm", b"\x08\x02") == CLOSED
        assert member.wait_ended() == 1
    finally:
        member.kill()
    assert "internal error that this member cannot handle" in member.log_text()
