"""Print how long the largest request that each limit admits keeps other clients waiting.

    python -m tests.attack.limits --etcd PATH [WORD ...]

One member of each server, with default limits, holds 50,000 keys of 100 bytes. One client puts a
small key again and again, while another sends the request. A cell is the longest of those puts,
the server's CPU time meanwhile, and the answer unless it is OK. With words, only the requests that
have one in their name are sent. It takes about two minutes and needs a quiet machine.
"""

import argparse
import http.client
import json
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
from google.protobuf import json_format
from google.protobuf.message import Message

from core.model import limits
from jepsen.environment.ports import free_ports
from net.pb import auth_pb2, rpc_pb2 as pb, rpc_pb2_grpc as stubs
from tests.bench import servers
from tests.bench.pauses import AFTER_S, connect, fill
from tests.support.waiting import until

KEYS = 50_000
FAN = 40
"""Operations of each nested transaction: three levels of them are within --max-txn-ops."""
PARTS = limits.TXN_PARTS_MAX * (FAN - 1) // FAN - FAN
VALUE = bytes(limits.REQUEST_BYTES_MAX - 100)
MESSAGE_BYTES = limits.REQUEST_BYTES_MAX + limits.REQUEST_OVERHEAD_BYTES
PASSES = limits.TXN_KEYS_MAX // KEYS + 2
PATIENCE_S = 60
TXN, GRANT = "/etcdserverpb.KV/Txn", "/etcdserverpb.Auth/RoleGrantPermission"

Request = Callable[[servers.Server], str]
"""Sends a request; returns "" for OK, else the status."""


def by_grpc(path: str, message: Message) -> Request:
    data = message.SerializeToString()

    def send(server: servers.Server) -> str:
        with connect(server) as channel:
            try:
                channel.unary_unary(path)(data, timeout=PATIENCE_S)
            except grpc.RpcError as error:
                return error.code().name
        return ""

    return send


def by_json(path: str, message: Message | str) -> Request:
    if not isinstance(message, str):
        fields = json_format.MessageToDict(message, preserving_proto_field_name=True)
        message = json.dumps(fields, separators=(",", ":"))
    body = message.encode()

    def send(server: servers.Server) -> str:
        link = http.client.HTTPConnection("127.0.0.1", server.place.client_port, timeout=PATIENCE_S)
        try:
            link.request("POST", path, body)
            answer = link.getresponse()
            while answer.read(1 << 20):
                pass
        except TimeoutError:
            return "DEADLINE_EXCEEDED"
        finally:
            link.close()
        return "" if answer.status == 200 else str(answer.status)

    return send


def nested(ops: Sequence[pb.RequestOp]) -> pb.TxnRequest:
    while len(ops) > FAN + 4:
        groups = (ops[at : at + FAN] for at in range(0, len(ops), FAN))
        ops = [pb.RequestOp(request_txn=pb.TxnRequest(success=each)) for each in groups]
    return pb.TxnRequest(success=ops)


def put(key: bytes, value: bytes = b"") -> pb.RequestOp:
    return pb.RequestOp(request_put=pb.PutRequest(key=key, value=value))


def read(key: bytes, range_end: bytes = b"", **more: bool) -> pb.RequestOp:
    return pb.RequestOp(request_range=pb.RangeRequest(key=key, range_end=range_end, **more))


def delete(key: bytes) -> pb.RequestOp:
    return pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=key))


def grant(key: bytes) -> auth_pb2.AuthRoleGrantPermissionRequest:
    return auth_pb2.AuthRoleGrantPermissionRequest(name="r", perm={"key": key})


def requests() -> Iterator[tuple[str, Request]]:
    """Yield the requests by name. Those that add keys come last, so that the limits stay put."""
    large = pb.PutRequest(key=b"large", value=VALUE)
    yield "a put of 1.5 MiB", by_grpc("/etcdserverpb.KV/Put", large)
    yield "JSON: a put of 1.5 MiB", by_json("/v3/kv/put", large)
    yield "a message of 1.8 MB with 256,000 reads", by_grpc(TXN, _full_of_reads())
    values = json.dumps({"key": "aw==", "unknown": ["0" * 27] * (MESSAGE_BYTES // 16 - 10)})
    yield "JSON: a body of 4 MB with 131,000 values", by_json("/v3/kv/range", values)
    gets = nested([read(b"k000000001")] * PARTS)
    yield "a transaction of 40,000 reads", by_grpc(TXN, gets)
    yield "JSON: a transaction of 40,000 reads", by_json("/v3/kv/txn", gets)
    every = pb.Compare(key=b"k", range_end=b"l", target=pb.Compare.VALUE, value=bytes(100))
    compares = pb.TxnRequest(compare=[every] * PASSES, success=[put(b"a")])
    yield "a transaction that compares 600,000 keys", by_grpc(TXN, compares)
    lists = pb.TxnRequest(success=[put(b"a"), *[read(b"k", b"l", keys_only=True)] * PASSES])
    yield "a transaction that lists 600,000 keys", by_grpc(TXN, lists)
    copies = pb.TxnRequest(success=[put(b"a"), *[read(b"large")] * 64])
    yield "a transaction that returns 96 MiB", by_grpc(TXN, copies)
    yield "JSON: a transaction that returns 96 MiB", by_json("/v3/kv/txn", copies)
    yield "a grant that fills a role of 8 MiB", by_grpc(GRANT, grant(b"z" * (1 << 20)))
    half = range(PARTS // 2)
    both = nested([*(delete(b"k%09d" % n) for n in half), *(put(b"p%d" % n) for n in half)])
    yield "a transaction of 20,000 deletes and 20,000 puts", by_grpc(TXN, both)
    puts = nested([put(b"q%d" % n) for n in range(PARTS)])
    yield "a transaction of 40,000 puts", by_grpc(TXN, puts)


def _full_of_reads() -> pb.TxnRequest:
    """Return 256,000 reads, in three levels with both branches."""
    inner = pb.RequestOp(request_txn=pb.TxnRequest(success=[read(b"k")] * FAN))
    middle = pb.RequestOp(request_txn=pb.TxnRequest(success=[inner] * FAN, failure=[inner] * FAN))
    return pb.TxnRequest(success=[middle] * FAN, failure=[middle] * FAN)


def prepare(server: servers.Server) -> None:
    until(lambda: not by_grpc(TXN, nested([put(b"large", VALUE)]))(server), "it does not serve")
    with connect(server) as channel:
        fill(stubs.KVStub(channel), b"k", KEYS, 100)
    role = by_grpc("/etcdserverpb.Auth/RoleAdd", auth_pb2.AuthRoleAddRequest(name="r"))
    grants = (by_grpc(GRANT, grant(b"%d" % n * 1_460_000)) for n in range(5))
    assert not any(each(server) for each in (role, *grants))


def longest_put_ms(server: servers.Server, over: threading.Event) -> float:
    """Put one small key after the other; a put that times out counts with its time."""
    longest_s = 0.0
    with connect(server) as channel:
        kv = stubs.KVStub(channel)
        while not over.wait(0.005):
            began = time.perf_counter()
            try:
                kv.Put(pb.PutRequest(key=b"/probe"))
            except grpc.RpcError as error:
                if "timed out" not in error.details():
                    raise
            longest_s = max(longest_s, time.perf_counter() - began)
    return longest_s * 1000


def cell(server: servers.Server, request: Request) -> str:
    server.settle(5)
    over, began_s = threading.Event(), server.cpu_s()
    with ThreadPoolExecutor(1) as pool:
        longest = pool.submit(longest_put_ms, server, over)
        try:
            time.sleep(0.1)
            told = request(server)
            time.sleep(AFTER_S)
        finally:
            over.set()
    return f"{longest.result():,.0f} ms ({server.cpu_s() - began_s:.1f} s) {told}".rstrip()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--etcd", required=True)
    parser.add_argument("words", nargs="*")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory() as place:
        both = [
            servers.Server(kind, servers.Place(Path(place) / kind.name, *free_ports(2)))
            for kind in (servers.trine(), servers.etcd(given.etcd))
        ]
        try:
            for server in both:
                server.start()
                prepare(server)
            print("| request | Trine | etcd |\n|---|---|---|")
            for name, request in [("nothing", lambda _: ""), *requests()]:
                if not given.words or any(word in name for word in given.words):
                    cells = " | ".join(cell(server, request) for server in both)
                    print(f"| {name} | {cells} |", flush=True)
        finally:
            for server in both:
                server.kill()


if __name__ == "__main__":
    main()
