"""Each failure is counted once, under the name that etcd's alert rules use."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from attrs import evolve

from net.observe.metrics import GRPC_CODES
from net.pb import rpc_pb2 as pb
from tests.support.driver_world import CONFIG
from tests.support.grpc_world import KV, LEASE, Client, GrpcWorld, put

REQUEST_MS = 7_000
READ = pb.TxnRequest(
    success=[pb.RequestOp(request_range=pb.RangeRequest(key=b"a"))]
).SerializeToString()
WRITE = pb.TxnRequest(success=[pb.RequestOp(request_put=put(b"a"))]).SerializeToString()


@pytest.fixture
def world(tmp_path: Path) -> Iterator[GrpcWorld]:
    """A member whose disk has stopped, so that proposals stay open."""
    made = GrpcWorld(tmp_path, evolve(CONFIG, request_timeout_ms=REQUEST_MS))
    made.is_disk_slow = True
    yield made
    made.is_disk_slow = False
    made.close()


@pytest.fixture
def client(world: GrpcWorld) -> Client:
    return world.connect()


def begin(client: Client, path: str, message: bytes, timeout: bytes | None = None) -> int:
    stream = client.begin(path, timeout=timeout)
    client.send(stream, message, ended=True)
    return stream


def run_out(world: GrpcWorld) -> None:
    """Let the member's own time limit pass, a quarter of a second a turn."""
    for _ in range(REQUEST_MS // 250 + 8):
        world.turn(after_ms=250)
    world.settle()


def codes(world: GrpcWorld, path: str) -> dict[str, int]:
    handled = world.metrics.rpc[path].handled
    return {code: count for code, count in zip(GRPC_CODES, handled, strict=True) if count}


def test_a_proposal_that_runs_into_the_time_limit_has_failed(
    world: GrpcWorld, client: Client
) -> None:
    for _ in range(3):
        begin(client, KV + "Put", put(b"a").SerializeToString())
    world.settle()
    assert world.metrics.proposals_failed_total == 0
    run_out(world)
    assert world.metrics.proposals_failed_total == 3
    assert codes(world, KV + "Put") == {"Unavailable": 3}


def test_a_proposal_whose_client_gives_up_has_failed_once(world: GrpcWorld, client: Client) -> None:
    streams = [
        begin(client, KV + "Put", put(b"a").SerializeToString()),
        begin(client, KV + "Txn", WRITE),
        begin(client, LEASE + "LeaseGrant", pb.LeaseGrantRequest(TTL=9).SerializeToString()),
    ]
    world.settle()
    for stream in streams:
        client.reset(stream)
    assert world.metrics.proposals_failed_total == 3
    run_out(world)
    assert world.metrics.proposals_failed_total == 3


@pytest.mark.parametrize(("path", "request_"), [(KV + "Range", b"\x0a\x01a"), (KV + "Txn", READ)])
def test_a_read_whose_client_gives_up_is_no_proposal(
    world: GrpcWorld, client: Client, path: str, request_: bytes
) -> None:
    client.reset(begin(client, path, request_))
    assert world.metrics.proposals_failed_total == 0
    assert codes(world, path) == {"Canceled": 1}


def test_the_deadline_decides_whether_a_call_was_cancelled(
    world: GrpcWorld, client: Client
) -> None:
    data = put(b"a").SerializeToString()
    for after_ms in (400, 500, 600):
        stream = begin(client, KV + "Put", data, b"500m")
        world.turn(after_ms=after_ms)
        client.reset(stream)
    assert codes(world, KV + "Put") == {"Canceled": 1, "DeadlineExceeded": 2}


def test_a_call_takes_from_its_arrival_to_its_answer(world: GrpcWorld, client: Client) -> None:
    world.now_ms += 40
    begin(client, KV + "Put", put(b"a").SerializeToString())
    world.turn(after_ms=25)
    world.is_disk_slow = False
    world.settle(2)
    world.metrics.gather_durations()
    histogram = world.metrics.request_us["Put", True]
    assert (sum(histogram.counts), 25_000 <= histogram.total < 40_000) == (1, True)
