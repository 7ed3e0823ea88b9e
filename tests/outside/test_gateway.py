"""The JSON gateway of a running member: streams, long answers, many clients, and its listeners.

`tests/differential/test_gateway.py` tests the answers to single requests.
"""

from __future__ import annotations

import json
import socket
import time
from base64 import b64encode
from collections.abc import Iterator
from http.client import HTTPConnection, HTTPResponse
from pathlib import Path
from threading import Thread
from typing import Any

import pytest

from jepsen.environment.ports import free_ports
from tests.support.members import Member, running, trine

pytestmark = pytest.mark.full


def coded(text: str) -> str:
    return b64encode(text.encode()).decode()


def post(url: str, path: str, *messages: dict[str, Any]) -> HTTPResponse:
    """Send messages on a new connection, which closes after the answer."""
    connection = HTTPConnection(url.removeprefix("http://"), timeout=30)
    connection.request("POST", path, "".join(map(json.dumps, messages)), {"Connection": "close"})
    return connection.getresponse()


def status(url: str) -> int:
    with post(url, "/v3/maintenance/status", {}) as answer:
        answer.read()
        return answer.status


def told(member: Member, path: str, message: dict[str, Any]) -> dict[str, Any]:
    with post(member.url, path, message) as answer:
        assert answer.status == 200, answer.read()
        value = json.loads(answer.read())
    del value["header"]
    return value


def line(answer: HTTPResponse) -> dict[str, Any]:
    """Return the next message of a stream, without its header."""
    result = json.loads(answer.readline())["result"]
    del result["header"]
    return result


@pytest.fixture(scope="module")
def member(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Member]:
    with running(trine(tmp_path_factory.mktemp("gateway") / "a")) as member:
        yield member


def test_a_watch_tells_each_change_in_a_line(member: Member) -> None:
    span = {"key": coded("watched/"), "range_end": coded("watched0")}
    with post(member.url, "/v3/watch", {"create_request": span}) as watching:
        assert line(watching) == {"created": True}
        told(member, "/v3/kv/put", {"key": coded("watched/a"), "value": coded("1")})
        assert [each["kv"]["value"] for each in line(watching)["events"]] == [coded("1")]
        told(member, "/v3/kv/deleterange", span)
        assert [each["type"] for each in line(watching)["events"]] == ["DELETE"]


def test_a_client_that_goes_away_ends_its_watch(member: Member) -> None:
    def watchers() -> float:
        return member.metrics()["etcd_debugging_mvcc_watcher_total"]

    with post(member.url, "/v3/watch", {"create_request": {"key": coded("gone")}}) as watching:
        assert line(watching) == {"created": True}
        assert watchers() > 0
    until = time.monotonic() + 10
    while watchers():
        assert time.monotonic() < until


def test_a_client_that_goes_away_gives_up_its_place_for_a_lock(member: Member) -> None:
    def places() -> list[str]:
        span = {"key": coded("lock/"), "range_end": coded("lock0")}
        return [each["key"] for each in told(member, "/v3/kv/range", span).get("kvs", [])]

    held = told(member, "/v3/lock/lock", {"name": coded("lock")})["key"]
    body = json.dumps({"name": coded("lock")}).encode()
    head = b"POST /v3/lock/lock HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n" % len(body)
    host, port = member.endpoint.split(":")
    until = time.monotonic() + 10
    with socket.create_connection((host, int(port))) as waiting:
        waiting.sendall(head + body)
        while len(places()) < 2:
            assert time.monotonic() < until
    while places() != [held]:
        assert time.monotonic() < until


def test_a_long_answer_leaves_other_clients_their_turn(member: Member) -> None:
    for at in range(0, 20_000, 100):
        puts = [
            {"request_put": {"key": coded(f"many/{number:05}"), "value": coded("v" * 50)}}
            for number in range(at, at + 100)
        ]
        told(member, "/v3/kv/txn", {"success": puts})
    lengths: list[int] = []

    def read_all() -> None:
        span = {"key": coded("many/"), "range_end": coded("many0")}
        lengths.append(len(told(member, "/v3/kv/range", span)["kvs"]))

    reader = Thread(target=read_all)
    reader.start()
    waits_s: list[float] = []
    while reader.is_alive():
        began = time.monotonic()
        assert "kvs" in told(member, "/v3/kv/range", {"key": coded("many/00007")})
        waits_s.append(time.monotonic() - began)
    reader.join()
    assert lengths == [20_000]
    assert len(waits_s) > 20
    assert sorted(waits_s)[len(waits_s) // 2] < 0.1


def test_a_request_of_many_values_is_converted_beside_the_loop(member: Member) -> None:
    many = {"key": coded("many"), "value": coded("1"), "unknown": list(range(100_000))}
    assert told(member, "/v3/kv/put", many) == {}
    assert told(member, "/v3/kv/range", {"key": coded("many")})["count"] == "1"
    with post(member.url, "/v3/kv/put", {**many, "value": 5}) as refused:
        assert (refused.status, json.loads(refused.read())["code"]) == (400, 3)


def test_many_clients_send_one_request_after_another_without_waiting(member: Member) -> None:
    address = member.endpoint.split(":")
    body = json.dumps({"key": coded("pipelined"), "value": coded("x" * 30_000)}).encode()
    put = b"POST /v3/kv/put HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body)
    count = told(member, "/v3/kv/range", {"key": coded("pipelined"), "count_only": True})
    assert count == {}
    clients = [socket.create_connection((address[0], int(address[1]))) for _ in range(20)]
    senders = [Thread(target=client.sendall, args=(put * 20,)) for client in clients]
    for sender in senders:
        sender.start()
    for client in clients:
        heard = b""
        while heard.count(b"HTTP/1.1 200 OK") < 20 or not heard.endswith(b"}}"):
            piece = client.recv(1 << 16)
            assert piece, heard[-300:]
            heard += piece
        client.close()
    for sender in senders:
        sender.join()
    (kept,) = told(member, "/v3/kv/range", {"key": coded("pipelined")})["kvs"]
    assert kept["version"] == "400"


def test_clients_have_the_gateway_and_the_metrics_listener_has_not(tmp_path: Path) -> None:
    http, metrics = (f"http://127.0.0.1:{port}" for port in free_ports(2))
    with running(trine(tmp_path / "a", f"--listen-metrics-urls={metrics}")) as member:
        assert (status(member.url), status(metrics)) == (200, 404)
    member = trine(tmp_path / "b", f"--listen-client-http-urls={http}")
    member.url = http  # The other port has gRPC only.
    with running(member):
        assert status(http) == 200


def test_the_gateway_can_be_turned_off(tmp_path: Path) -> None:
    with running(trine(tmp_path / "a", "--enable-grpc-gateway=false")) as member:
        assert status(member.url) == 404
