"""The Election service: the oldest key below the election's name belongs to its leader."""

from __future__ import annotations

from typing import Final

from core.model.errors import UNKNOWN, Failure
from net.concurrency.steps import (
    GoneError,
    RefusedError,
    Steps,
    Tell,
    Watch,
    created_at,
    end_of,
    first_created,
    get,
    key_of,
    next_message,
    session,
    txn,
    wait_for_older,
)
from net.pb import election_pb2 as pb, kv_pb2, rpc_pb2

NOT_LEADER: Final = Failure(UNKNOWN, "election: not leader")
NO_LEADER: Final = Failure(UNKNOWN, "election: no leader")
LEADER_MISSING: Final = Failure(UNKNOWN, '"leader" field must be provided')


def campaign(request: pb.CampaignRequest) -> Steps[None]:
    """Stand for election, and answer once the client leads.

    A client that goes away before that no longer stands. One whose lease has ended meanwhile is
    refused; etcd 3.7 tells it that it leads, beside the next candidate.
    """
    prefix = request.name + b"/"
    lease_id = yield from session(request.lease)
    key = key_of(prefix, lease_id)
    put = rpc_pb2.PutRequest(key=key, value=request.value, lease=lease_id)
    stood = yield from txn(
        rpc_pb2.TxnRequest(
            compare=[created_at(key, 0)],
            success=[rpc_pb2.RequestOp(request_put=put)],
            failure=[rpc_pb2.RequestOp(request_range=rpc_pb2.RangeRequest(key=key))],
        )
    )
    leader = pb.LeaderKey(name=request.name, key=key, rev=stood.header.revision, lease=lease_id)
    try:
        if not stood.succeeded:
            known = stood.responses[0].response_range.kvs[0]
            leader.rev = known.create_revision
            if known.value != request.value:
                try:
                    yield from _proclaimed(leader, request.value, lease_id)
                except RefusedError:
                    yield from _resigned(leader)
                    raise
        yield from wait_for_older(prefix, leader.rev - 1)
        own = yield from get(rpc_pb2.RangeRequest(key=key))
        if not own.kvs or own.kvs[0].create_revision != leader.rev:
            raise RefusedError(NOT_LEADER)
        yield Tell(pb.CampaignResponse(header=stood.header, leader=leader))
    except GoneError:
        yield from _resigned(leader)
        raise


def proclaim(request: pb.ProclaimRequest) -> Steps[None]:
    """Replace the leader's value."""
    if not request.HasField("leader"):
        raise RefusedError(LEADER_MISSING)
    lease_id = yield from session(request.leader.lease)
    header = yield from _proclaimed(request.leader, request.value, lease_id)
    yield Tell(pb.ProclaimResponse(header=header))


def resign(request: pb.ResignRequest) -> Steps[None]:
    """Delete the leader's key, if it is still the one that the client means."""
    if not request.HasField("leader"):
        raise RefusedError(LEADER_MISSING)
    yield from session(request.leader.lease)
    header = yield from _resigned(request.leader)
    yield Tell(pb.ResignResponse(header=header))


def leader(request: pb.LeaderRequest) -> Steps[None]:
    """Tell the leader's key and value."""
    found = yield from get(first_created(request.name + b"/"))
    if not found.kvs:
        raise RefusedError(NO_LEADER)
    yield Tell(pb.LeaderResponse(header=found.header, kv=found.kvs[0]))


def observe(request: pb.LeaderRequest) -> Steps[None]:
    """Tell the leader, and from then on each value of each leader, without an end."""
    prefix = request.name + b"/"
    while True:
        found = yield from get(first_created(prefix))
        if found.kvs:
            header, known = found.header, found.kvs[0]
        else:
            yield Watch(prefix, end_of(prefix), found.header.revision, has_puts=True)
            header, known = yield from _first_put()
        yield Tell(pb.LeaderResponse(header=header, kv=known))
        yield Watch(known.key, b"", header.revision + 1, has_puts=True)
        yield from _values_until_deleted()


def _first_put() -> Steps[tuple[rpc_pb2.ResponseHeader, kv_pb2.KeyValue]]:
    while True:
        message = yield from next_message()
        for event in message.events:
            if event.type == kv_pb2.Event.PUT:
                message.header.revision = event.kv.mod_revision
                return message.header, event.kv


def _values_until_deleted() -> Steps[None]:
    while True:
        message = yield from next_message()
        for event in message.events:
            if event.type == kv_pb2.Event.DELETE:
                return
            yield Tell(pb.LeaderResponse(header=message.header, kv=event.kv))


def _proclaimed(leader: pb.LeaderKey, value: bytes, lease_id: int) -> Steps[rpc_pb2.ResponseHeader]:
    put = rpc_pb2.PutRequest(key=leader.key, value=value, lease=lease_id)
    told = yield from txn(
        rpc_pb2.TxnRequest(
            compare=[created_at(leader.key, leader.rev)],
            success=[rpc_pb2.RequestOp(request_put=put)],
        )
    )
    if not told.succeeded:
        raise RefusedError(NOT_LEADER)
    return told.header


def _resigned(leader: pb.LeaderKey) -> Steps[rpc_pb2.ResponseHeader]:
    request = rpc_pb2.DeleteRangeRequest(key=leader.key)
    told = yield from txn(
        rpc_pb2.TxnRequest(
            compare=[created_at(leader.key, leader.rev)],
            success=[rpc_pb2.RequestOp(request_delete_range=request)],
        )
    )
    return told.header
