"""With the `hasleader` header a member without a leader refuses requests instead of waiting."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from attrs import evolve

from core.events.inputs import Deposed
from core.model.errors import NO_LEADER, STOPPED, Failure
from net.http2.stream import Kind
from net.pb import rpc_pb2 as pb
from tests.support.driver_world import CONFIG
from tests.support.grpc_world import KEEPALIVE, KV, LEASE, MAINTENANCE, WATCH, GrpcWorld, put

HEALTH_WATCH = "/grpc.health.v1.Health/Watch"
ELECTION_MS = 1_000
OPEN = (0, "")


@pytest.fixture
def world(tmp_path: Path) -> Iterator[GrpcWorld]:
    config = evolve(CONFIG, request_timeout_ms=7_000, election_timeout_ms=ELECTION_MS)
    made = GrpcWorld(tmp_path, config)
    yield made
    made.close()


def lose_leader(world: GrpcWorld) -> None:
    world.handle.give(Deposed(2))
    world.tick()


def test_every_call_that_wants_a_leader_is_refused_at_once(world: GrpcWorld) -> None:
    client = world.connect()
    lose_leader(world)
    kept: list[str] = []
    for path, (kind, _) in world.services.methods.items():
        stream = client.begin(path.decode())
        if kind is not Kind.BIDI:
            client.send(stream, b"", ended=True)
        client.hear()
        heard = client.streams[stream]
        if not heard.is_over or heard.status != (NO_LEADER.code, NO_LEADER.text):
            kept.append(path.decode())
    assert kept == []


def test_a_call_that_asks_for_no_leader_is_answered_without_one(world: GrpcWorld) -> None:
    client = world.connect()
    client.call(KV + "Put", put(b"a"))
    lose_leader(world)
    read = pb.RangeRequest(key=b"a", serializable=True)
    for path, request in ((KV + "Range", read), (MAINTENANCE + "Status", pb.StatusRequest())):
        stream = client.begin(path, wants_leader=False)
        client.send(stream, request, ended=True)
        world.settle()
        assert client.streams[stream].status == (0, "")


def test_open_streams_that_want_a_leader_end_after_three_election_timeouts(
    world: GrpcWorld,
) -> None:
    client = world.connect()
    paths = (WATCH, KEEPALIVE, HEALTH_WATCH)
    patient = [client.begin(path, wants_leader=False) for path in paths]
    wanting = [client.begin(path) for path in paths]
    for stream in (patient[-1], wanting[-1]):
        client.send(stream, b"", ended=True)
    world.settle()
    lose_leader(world)
    world.turn(after_ms=3 * ELECTION_MS - 100)
    assert not any(client.streams[each].is_over for each in (*patient, *wanting))
    world.turn(after_ms=100)
    world.turn()
    status = [client.streams[each].status for each in wanting]
    assert status == [(NO_LEADER.code, NO_LEADER.text)] * 3
    assert not any(client.streams[each].is_over for each in patient)


def test_a_member_that_leaves_ends_a_watch_of_its_health(world: GrpcWorld) -> None:
    client = world.connect()
    stream = client.begin(HEALTH_WATCH)
    client.send(stream, b"", ended=True)
    world.settle()
    world.handle.leave()
    world.settle()
    assert client.streams[stream].status == (STOPPED.code, STOPPED.text)
    assert world.services.calls.streams == {}


def test_leases_are_listed_by_the_member_itself(world: GrpcWorld) -> None:
    client = world.connect()
    client.call(LEASE + "LeaseGrant", pb.LeaseGrantRequest(ID=9, TTL=60))
    lose_leader(world)
    stream = client.begin(LEASE + "LeaseLeases", wants_leader=False)
    client.send(stream, b"", ended=True)
    world.turn()
    (message,) = client.streams[stream].messages()
    assert [each.ID for each in pb.LeaseLeasesResponse.FromString(message).leases] == [9]


def test_a_member_that_refuses_clients_ends_their_streams_and_tells_only_its_status(
    world: GrpcWorld,
) -> None:
    client, stale = world.connect(), pb.RangeRequest(key=b"k", serializable=True)
    before = client.begin("/etcdserverpb.Watch/Watch")
    world.settle()
    world.services.refuse_clients(Failure(14, "not now"))
    after = client.begin("/etcdserverpb.Lease/LeaseKeepAlive")
    world.settle()
    assert [client.streams[each].status for each in (before, after)] == [(14, "not now")] * 2
    assert client.refused("/etcdserverpb.KV/Range", stale) == (14, "not now")
    assert client.ask("/etcdserverpb.Maintenance/Status", pb.StatusRequest()).status == (0, "")
    world.services.refuse_clients(None)
    assert client.ask("/etcdserverpb.KV/Range", stale).status == (0, "")
