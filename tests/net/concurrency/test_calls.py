"""Lock and Election calls: their order, and what is cleaned up when a client disconnects.

What single calls are answered is compared with etcd in `tests/differential/test_gateway.py`.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from net.pb import election_pb2 as election, lock_pb2 as lock, rpc_pb2 as pb
from tests.support.grpc_world import Client, GrpcWorld, put

LOCK, UNLOCK = "/v3lockpb.Lock/Lock", "/v3lockpb.Lock/Unlock"
ELECTION = "/v3electionpb.Election/"


@pytest.fixture
def world(tmp_path: Path) -> Iterator[GrpcWorld]:
    world = GrpcWorld(tmp_path)
    yield world
    assert world.services.calls.series == {}
    world.close()


def leases(client: Client, *ids: int) -> None:
    for lease_id in ids:
        client.call("/etcdserverpb.Lease/LeaseGrant", pb.LeaseGrantRequest(ID=lease_id, TTL=100))


def begun(client: Client, path: str, request: lock.LockRequest | election.CampaignRequest) -> int:
    """Begin a call that may wait; its stream."""
    stream_id = client.begin(path)
    client.send(stream_id, request, ended=True)
    client._world.settle(16)
    return stream_id


def keys(client: Client) -> list[bytes]:
    every = pb.RangeRequest(key=b"\0", range_end=b"\0", sort_target=pb.RangeRequest.CREATE)
    answer = client.call("/etcdserverpb.KV/Range", every)
    assert isinstance(answer, pb.RangeResponse)
    return [each.key for each in answer.kvs]


def test_a_lock_goes_to_the_next_in_order_of_arrival(world: GrpcWorld) -> None:
    client = world.connect()
    leases(client, 1, 2, 3)
    calls = [begun(client, LOCK, lock.LockRequest(name=b"l", lease=each)) for each in (1, 2, 3)]
    assert [client.streams[each].is_over for each in calls] == [True, False, False]
    client.call(UNLOCK, lock.UnlockRequest(key=b"l/1"))
    world.settle(16)
    assert [client.streams[each].is_over for each in calls] == [True, True, False]
    client.call(UNLOCK, lock.UnlockRequest(key=b"l/2"))
    world.settle(16)
    (last,) = client.streams[calls[2]].messages()
    assert lock.LockResponse.FromString(last).key == b"l/3"


def test_a_client_that_cancels_or_disconnects_gives_up_its_place(world: GrpcWorld) -> None:
    client, other = world.connect(), world.connect()
    leases(client, 1, 2, 3, 4)
    for who, lease_id in ((client, 1), (client, 2), (other, 3), (client, 4)):
        last = begun(who, LOCK, lock.LockRequest(name=b"l", lease=lease_id))
    assert keys(client) == [b"l/1", b"l/2", b"l/3", b"l/4"]
    client.reset(last - 2)
    other.leave()
    world.settle(16)
    assert keys(client) == [b"l/1", b"l/4"]
    client.call(UNLOCK, lock.UnlockRequest(key=b"l/1"))
    world.settle(16)
    assert client.streams[last].status == (0, "")


def test_a_client_that_leaves_while_its_place_is_proposed_does_not_keep_it(
    world: GrpcWorld,
) -> None:
    client, other = world.connect(), world.connect()
    leases(client, 1)
    stream_id = other.begin(LOCK)
    other.send(stream_id, lock.LockRequest(name=b"l", lease=1), ended=True)
    other.leave()
    world.settle(16)
    assert keys(client) == []


def test_a_call_without_a_lease_gets_one_of_a_minute(world: GrpcWorld) -> None:
    client = world.connect()
    told = client.streams[begun(client, LOCK, lock.LockRequest(name=b"l"))]
    (message,) = told.messages()
    lease_id = int(lock.LockResponse.FromString(message).key.removeprefix(b"l/"), 16)
    request = pb.LeaseTimeToLiveRequest(ID=lease_id)
    answer = client.call("/etcdserverpb.Lease/LeaseTimeToLive", request)
    assert isinstance(answer, pb.LeaseTimeToLiveResponse)
    assert answer.grantedTTL == 60


def test_a_waiter_whose_lease_is_gone_does_not_get_the_lock(world: GrpcWorld) -> None:
    client = world.connect()
    leases(client, 1, 2)
    begun(client, LOCK, lock.LockRequest(name=b"l", lease=1))
    second = begun(client, LOCK, lock.LockRequest(name=b"l", lease=2))
    client.call("/etcdserverpb.Lease/LeaseRevoke", pb.LeaseRevokeRequest(ID=2))
    client.call(UNLOCK, lock.UnlockRequest(key=b"l/1"))
    world.settle(16)
    assert client.streams[second].status == (2, "mutex: session is expired")


@pytest.mark.parametrize("stands_again", [False, True])
def test_a_candidate_whose_key_is_gone_does_not_lead(world: GrpcWorld, stands_again: bool) -> None:
    client = world.connect()
    leases(client, 1, 2, 3)
    _, second, third = (
        begun(client, ELECTION + "Campaign", election.CampaignRequest(name=b"e", lease=each))
        for each in (1, 2, 3)
    )
    client.call("/etcdserverpb.Lease/LeaseRevoke", pb.LeaseRevokeRequest(ID=2))
    if stands_again:
        client.call("/etcdserverpb.KV/Put", put(b"e/2"))
    client.call("/etcdserverpb.Lease/LeaseRevoke", pb.LeaseRevokeRequest(ID=1))
    world.settle(32)
    assert client.streams[second].status == (2, "election: not leader")
    (told,) = client.streams[third].messages()
    assert election.CampaignResponse.FromString(told).leader.key == b"e/3"


def test_the_next_candidate_becomes_leader_and_observers_get_both(
    world: GrpcWorld,
) -> None:
    client = world.connect()
    leases(client, 1, 2)
    observing = client.begin(ELECTION + "Observe")
    client.send(observing, election.LeaderRequest(name=b"e"), ended=True)
    world.settle(16)
    client.call("/etcdserverpb.KV/Put", put(b"unrelated"))
    first, second = (
        begun(
            client,
            ELECTION + "Campaign",
            election.CampaignRequest(name=b"e", lease=each, value=b"%d" % each),
        )
        for each in (1, 2)
    )
    (message,) = client.streams[first].messages()
    leader = election.CampaignResponse.FromString(message).leader
    client.call(ELECTION + "Proclaim", election.ProclaimRequest(leader=leader, value=b"more"))
    world.settle(16)
    assert not client.streams[second].is_over
    client.call(ELECTION + "Resign", election.ResignRequest(leader=leader))
    world.settle(16)
    assert client.streams[second].status == (0, "")
    heard = [
        election.LeaderResponse.FromString(each).kv.value
        for each in client.streams[observing].messages()
    ]
    assert heard == [b"1", b"more", b"2"]
    client.reset(observing)
    world.settle()


def test_a_candidate_that_goes_away_no_longer_stands(world: GrpcWorld) -> None:
    client, other = world.connect(), world.connect()
    leases(client, 1, 2)
    for who, lease_id in ((client, 1), (other, 2)):
        begun(who, ELECTION + "Campaign", election.CampaignRequest(name=b"e", lease=lease_id))
    other.leave()
    world.settle(16)
    assert keys(client) == [b"e/1"]


def test_a_member_that_stops_ends_the_calls_that_wait(world: GrpcWorld) -> None:
    client = world.connect()
    leases(client, 1, 2)
    begun(client, LOCK, lock.LockRequest(name=b"l", lease=1))
    second = begun(client, LOCK, lock.LockRequest(name=b"l", lease=2))
    world.services.leave()
    world.settle(16)
    assert client.streams[second].status == (14, "etcdserver: server stopped")
    assert keys(client) == [b"l/1"]
