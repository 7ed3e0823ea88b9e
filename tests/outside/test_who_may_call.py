"""The tables of who may call what, in docs/SECURITY.md, played against real members.

Every RPC and route has a row. RPCs are called by gRPC and through the gateway, without a user, as a
user without a role, and as root.
"""

import http.client
import json
import re
import socket
import ssl
from contextlib import closing
from itertools import product

import grpc
import pytest
from google.protobuf import descriptor_pool, json_format
from google.protobuf.message_factory import GetMessageClass

from jepsen.environment.ports import free_ports
from net.etcd.services import Services
from net.gateway.routes import ROUTES
from net.observe.metrics import Metrics
from tests.support.members import running, trine
from tests.support.sources import CHECKOUT
from tests.support.token_clusters import Machine

PAGE = (CHECKOUT / "docs/SECURITY.md").read_text().partition("## Who may call what")[2]
ROWS = [row.split(" | ") for row in re.findall(r"^\| (`.+) \|$", PAGE.split("\n## ")[0], re.M)]
CELLS = [(name, cells) for names, *cells in ROWS for name in re.findall("`(.+?)`", names)]
OF_RPCS = {name: cells[0] for name, cells in CELLS if name[0] != "/"}
OF_ROUTES = {name: cells for name, cells in CELLS if name[0] == "/"}
PATHS = {
    path.decode().rpartition(".")[2].replace("/", "."): path.decode()
    for path in Services(Metrics(), None, txn_ops_max=1, watch_jitter_ms_max=0).methods
}
CALLERS = ("anyone", "ann", "root")
LET_IN = {"anyone": CALLERS, "any user": CALLERS[1:], "a user that": ("root",), "root": ("root",)}
"""By the first words of a rule."""
REFUSED = re.compile("user name is empty|permission denied")

KEY = {"key": "aw=="}
LEADER = {"leader": {"name": "bA==", "key": "aw==", "rev": 1, "lease": 1}}
REQUESTS = {
    **dict.fromkeys(("KV.Range", "KV.RangeStream", "KV.DeleteRange", "Lock.Unlock"), KEY),
    "KV.Put": KEY,
    "KV.Txn": {"success": [{"request_range": KEY}]},
    "Watch.Watch": {"create_request": KEY},
    "Lease.LeaseRevoke": {"ID": 2},
    "Lease.LeaseKeepAlive": {"ID": 1},
    "Lease.LeaseTimeToLive": {"ID": 1},
    **{key: {"name": "bA==", "lease": 1} for key in ("Lock.Lock", "Election.Campaign")},
    **{key: {"name": "bA=="} for key in ("Election.Leader", "Election.Observe")},
    **dict.fromkeys(("Election.Proclaim", "Election.Resign"), LEADER),
    "Auth.UserAdd": {"name": "ann"},
    "Auth.UserGet": {"name": "root"},
    "Auth.RoleGrantPermission": {"name": "none", "perm": KEY},
}


def test_every_rpc_and_every_route_has_one_row():
    files = [*(CHECKOUT / "server/http").glob("*.py"), CHECKOUT / "server/trust/service.py"]
    code = "".join(path.read_text() for path in files)
    routes = set(re.findall(r'"(/(?:[a-z]+(?:/[a-z]+)?)?)"', code)) - {"/proc/self"}
    trust = re.findall(r'\("([a-z-]+)", self\._\w+\),|\{TRUST\}(\w+)', code)
    routes |= {f"/control/trust/{one or other}" for one, other in trust}
    assert sorted(name for name, _ in CELLS) == sorted([*PATHS, *routes])


class Users:
    """A member with auth enabled, and a token for each caller."""

    def __init__(self, member, channel, ports):
        self.member, self.channel, self.ports = member, channel, ports
        self.tokens = dict.fromkeys(CALLERS, "")

    def enable(self):
        self.post("auth/enable")
        for name in CALLERS[1:]:
            self.tokens[name] = self.post("auth/authenticate", name=name, password="pw")["token"]

    def post(self, path, caller="anyone", **fields):
        status, line = self.http("client", f"/v3/{path}", json.dumps(fields), caller)
        assert status == 200, line
        return json.loads(line)

    def http(self, listener, path, body, caller):
        link = http.client.HTTPConnection("127.0.0.1", self.ports[listener], timeout=60)
        token = self.tokens[caller]
        return asked(link, path, body, {"Authorization": token} if token else {})

    def by_grpc(self, name, caller):
        """Return the first message, or the error."""
        service, method = PATHS[name][1:].split("/")
        kinds = descriptor_pool.Default().FindServiceByName(service).methods_by_name[method]
        request = json_format.ParseDict(REQUESTS.get(name, {}), GetMessageClass(kinds.input_type)())
        token = self.tokens[caller]
        call = self.channel.stream_stream(PATHS[name])(
            iter([request.SerializeToString()]), 60, [("token", token)] if token else []
        )
        try:
            return str(GetMessageClass(kinds.output_type).FromString(next(call)))
        except grpc.RpcError as error:
            return error.details()
        finally:
            call.cancel()

    def by_json(self, name, caller):
        path = next(path for path, route in ROUTES.items() if route.method == PATHS[name].encode())
        return self.http("client", path, json.dumps(REQUESTS.get(name, {})), caller)[1]


def asked(link, path, body, headers):
    """Return the status and the first line of an answer."""
    with closing(link):
        link.request("GET" if body is None else "POST", path, body, headers)
        with link.getresponse() as answer:
            return answer.status, answer.readline().decode()


@pytest.fixture(scope="module")
def users(tmp_path_factory):
    ports = dict(zip(("client", "metrics", "peer", "nobody"), free_ports(4), strict=True))
    peer = f"http://127.0.0.1:{ports['peer']}"
    member = trine(
        tmp_path_factory.mktemp("who") / "d", "--bcrypt-cost=4", f"--listen-peer-urls={peer}",
        f"--initial-advertise-peer-urls={peer}",
        f"--listen-metrics-urls=http://127.0.0.1:{ports['metrics']}", port=ports["client"],
    )  # fmt: skip
    options = [("grpc.enable_http_proxy", 0)]
    with running(member), grpc.insecure_channel(member.endpoint, options) as channel:
        made = Users(member, channel, ports)
        for name in CALLERS[1:]:
            made.post("auth/user/add", name=name, password="pw")
        made.post("auth/user/grant", user="root", role="root")
        made.post("lease/grant", ID=1, TTL=3_600)
        made.post("kv/put", key="bC8x", lease=1)  # The key of the lock's holder.
        made.enable()
        yield made


@pytest.mark.full
@pytest.mark.parametrize("name", OF_RPCS)
def test_an_rpc_lets_in_whom_its_row_names(users, name):
    (wanted,) = (who for words, who in LET_IN.items() if OF_RPCS[name].startswith(words))
    has_json = any(route.method == PATHS[name].encode() for route in ROUTES.values())
    for call in (users.by_grpc, users.by_json)[: 1 + has_json]:
        if name == "Lease.LeaseRevoke":
            users.post("lease/grant", "root", ID=2, TTL=3_600)
            users.post("kv/put", "root", key="Mg==", lease=2)
        answers = {caller: call(name, caller) for caller in CALLERS}
        if name == "Auth.AuthDisable":
            users.tokens["root"] = ""
            users.enable()
        assert tuple(each for each in CALLERS if not REFUSED.search(answers[each])) == wanted, (
            answers
        )


def body_for(path, **fields):
    reads = ("/control/cluster", "/control/describe", "/control/vitals", "/control/watchers")
    is_posted = path.startswith(("/control/", "/join")) and path not in reads
    return json.dumps(fields) if is_posted else None


@pytest.mark.full
def test_a_route_without_tls_is_open_to_all_or_none(users):
    fields = {"id": "1", "peerURLs": [f"http://127.0.0.1:{users.ports['nobody']}"], "statement": ""}
    for path, cells in OF_ROUTES.items():
        listeners = zip(("client", "metrics", "peer"), cells, strict=False)
        for (listener, rule), caller in product(listeners, CALLERS):
            status, _ = users.http(listener, path, body_for(path, **fields), caller)
            assert status in {"anyone": (200,), "no": (403, 404)}[rule], (path, listener, caller)


@pytest.mark.full
def test_a_route_with_tls_or_on_the_socket_lets_in_whom_its_row_names(tmp_path_factory):
    machine = Machine(tmp_path_factory.mktemp("who") / "d")
    files, port = machine.directory / "trine-certs", int(machine.peer.rpartition(":")[2])

    def status(path, caller):
        if caller == "the owner":
            link = http.client.HTTPConnection("localhost")
            link.sock = socket.socket(socket.AF_UNIX)
            link.sock.connect(str(machine.directory / "control.sock"))
        else:
            link = http.client.HTTPSConnection("127.0.0.1", port, context=contexts[caller])
        return asked(link, path, body_for(path), {})[0]

    try:
        machine.found()
        contexts = {each: ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT) for each in ("guests", "members")}
        for context in contexts.values():
            context.load_verify_locations(files / "ca.crt")
        contexts["members"].load_cert_chain(files / "member.crt", files / "member.key")
        for path, (*_, with_tls, on_socket) in OF_ROUTES.items():
            callers = ("guests", "members", "the owner")
            let_in = {each for each in callers if status(path, each) not in (403, 404)}
            assert let_in == {with_tls, on_socket} - {"no"}, path
    finally:
        machine.kill()
