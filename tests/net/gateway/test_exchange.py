"""One HTTP exchange and its gRPC call: calls that end before the body, and long answers."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from net.gateway.gateway import Gateway
from net.observe.telemetry import SILENT
from net.transport.boundary import Boundary
from net.transport.http1 import Http1Request, Http1Response
from net.transport.listen import PeerInfo
from tests.support.grpc_world import GrpcWorld, put

RENEWAL = b'{"ID":"1"}'


class Answer:
    """A writer that keeps all output; the test sets `pending_bytes`."""

    def __init__(self) -> None:
        self.status = 0
        self.body = b""
        self.chunks: list[bytes] = []
        self.is_whole = False
        self.pending_bytes = 0

    def respond(self, response: Http1Response) -> None:
        self.begin(response)
        self.write(response.body)
        self.finish()

    def begin(self, head: Http1Response) -> None:
        assert not self.status
        self.status = head.status

    def write(self, piece: bytes) -> None:
        assert self.status
        self.body += piece
        self.chunks.append(piece)

    def finish(self) -> None:
        assert not self.is_whole
        self.is_whole = True


class Asking:
    """Requests through a gateway, beside a world's gRPC clients."""

    def __init__(self, world: GrpcWorld) -> None:
        self.world = world
        self.gateway = Gateway(
            world.services,
            message_bytes_max=1 << 20,
            now_ms=lambda: world.now_ms,
            in_thread=self._in_thread,
        )

    def _in_thread(self, work: Callable[[], object], then: Callable[[object], None]) -> None:
        then(work())

    def begin(self, path: str):  # type: ignore[no-untyped-def]  # an exchange and its answer
        exchange = self.gateway.open_exchange(Http1Request("POST", path), PeerInfo("a client"), ())
        assert exchange is not None
        answer = Answer()
        exchange.start(answer)
        return exchange, answer

    def settle(self) -> None:
        for _ in range(8):
            self.world.turn()
            self.gateway.pump()


@pytest.fixture
def asking(tmp_path: Path) -> Iterator[Asking]:
    world = GrpcWorld(tmp_path)
    yield Asking(world)
    world.close()


def test_a_message_after_the_end_of_its_stream_is_ignored(asking: Asking) -> None:
    exchange, answer = asking.begin("/v3/lease/keepalive")
    exchange.receive(RENEWAL)
    asking.settle()
    asking.world.services.leave()
    exchange.receive(RENEWAL)
    exchange.received()
    asking.settle()
    first, last = answer.body.splitlines()
    assert json.loads(first)["result"]["ID"] == "1"
    assert json.loads(last) == {"error": {"code": 14, "message": "etcdserver: server stopped"}}
    assert answer.is_whole


def test_many_messages_of_a_stream_take_several_turns(asking: Asking) -> None:
    exchange, answer = asking.begin("/v3/lease/keepalive")
    exchange.receive(RENEWAL * 100)
    exchange.received()
    assert asking.gateway.is_converting
    asking.settle()
    assert (answer.body.count(b"\n"), answer.is_whole) == (100, True)
    assert not asking.gateway.is_converting


def test_a_long_answer_waits_for_a_client_that_does_not_read(asking: Asking) -> None:
    client = asking.world.connect()
    for number in range(40):
        client.call("/etcdserverpb.KV/Put", put(b"%d" % number, b"v" * 1_000))
    exchange, answer = asking.begin("/v3/kv/range")
    answer.pending_bytes = 2 << 20
    exchange.receive(b'{"key":"AA==","range_end":"AA=="}')
    exchange.received()
    asking.settle()
    assert (answer.body, asking.gateway.is_converting) == (b"", True)
    answer.pending_bytes = 0
    asking.settle()
    assert len(json.loads(answer.body)["kvs"]) == 40
    assert answer.is_whole


def test_each_message_of_a_stream_is_one_chunk(asking: Asking) -> None:
    exchange, answer = asking.begin("/v3/watch")
    exchange.receive(b'{"create_request":{"key":"aw=="}}')
    asking.settle()
    client, sizes = asking.world.connect(), [60_000, 3, 3, 21_000, 3]
    for size in sizes:
        client.call("/etcdserverpb.KV/Put", put(b"k", b"v" * size))
    asking.settle()
    asking.settle()
    messages = [json.loads(chunk)["result"] for chunk in answer.chunks]
    values = [event["kv"]["value"] for each in messages[1:] for event in each["events"]]
    assert [len(each) * 3 // 4 for each in values] == sizes


def test_a_client_that_is_lost_gets_nothing_more(asking: Asking) -> None:
    exchange, answer = asking.begin("/v3/watch")
    exchange.receive(b'{"create_request":{"key":"AA=="}}')
    asking.settle()
    exchange.lost()
    asking.world.connect().call("/etcdserverpb.KV/Put", put(b"\0"))
    asking.settle()
    assert (answer.body.count(b"\n"), answer.is_whole) == (1, False)
    assert asking.world.services.calls.watches == {}


def test_a_long_answer_that_is_dropped_ends_with_an_error(asking: Asking) -> None:
    asking.world.connect().call("/etcdserverpb.KV/Put", put(b"k", b"v" * 100_000))
    exchange, answer = asking.begin("/v3/kv/range")
    answer.pending_bytes = 2 << 20
    exchange.receive(b'{"key":"aw=="}')
    exchange.received()
    asking.settle()
    assert [size // 1000 for _, size, _ in exchange.unread()] == [100]
    exchange.drop_unread(0)
    assert exchange.unread() == []
    answer.pending_bytes = 0
    asking.settle()
    assert (json.loads(answer.body)["error"]["code"], answer.is_whole) == (8, True)


def listing(count: int) -> bytes:
    return b'{"key":"aw==","x":[' + b"0," * count + b"0]}"


@pytest.mark.parametrize(("path", "limit"), [("/v3/watch", 2_000), ("/v3/kv/range", 65_536)])
def test_json_with_too_many_values_is_refused(asking: Asking, path: str, limit: int) -> None:
    exchange, answer = asking.begin(path)
    exchange.receive(listing(limit))
    exchange.received()
    asking.settle()
    assert (answer.status, asking.world.services.calls.watches) == (429, {})
    assert f'"message":"the JSON has more than {limit} values"'.encode() in answer.body


@pytest.mark.parametrize(
    ("token", "status", "text"),
    [(None, 400, "user name is empty"), (b"x", 401, "invalid auth token"),
     (b"x.99999", 401, "invalid auth token")],
)  # fmt: skip
def test_a_long_body_is_not_parsed_without_a_user(asking: Asking, token, status, text) -> None:
    world = asking.world
    world.services.users.credentials = world.maintenance.auth.credentials
    exchange, answer = asking.begin("/v3/kv/range")
    exchange.headers = {b"token": token} if token else {}
    exchange.receive(listing(3_000)[:-1] + b"malformed")
    exchange.received()
    asking.gateway.pump()
    assert answer.is_whole == (token != b"x.99999"), "its login may still be applied"
    world.now_ms += 5_000
    asking.gateway.pump()
    assert (answer.status, json.loads(answer.body)["message"]) == (status, f"etcdserver: {text}")
    assert not asking.gateway.is_converting


def test_a_fault_in_a_long_answer_ends_it_with_an_error(asking: Asking, monkeypatch) -> None:
    asking.world.services.boundary = Boundary(SILENT, {})
    asking.world.connect().call("/etcdserverpb.KV/Put", put(b"k", b"v" * 100_000))
    pieces = ("[" * size for size in (20_000, None))
    monkeypatch.setattr("net.gateway.exchange.pieces_of", lambda *_: pieces)
    exchange, answer = asking.begin("/v3/kv/range")
    exchange.receive(b'{"key":"aw=="}')
    exchange.received()
    asking.settle()
    assert json.loads(answer.body.splitlines()[1])["error"]["code"] == 13
    assert (answer.is_whole, asking.gateway.is_converting) == (True, False)
