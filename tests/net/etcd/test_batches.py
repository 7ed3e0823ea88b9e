"""The stream of History.WriteBatch: only a complete batch within the limits is written."""

from contextlib import closing

import pytest

from core.model import errors, limits
from net.etcd import batches
from net.etcd.batches import OPEN_MAX, PATH
from net.pb import history_pb2 as pb, rpc_pb2
from tests.support.grpc_world import KV, GrpcWorld

FIRST = pb.WriteBatchRequest(writes=[pb.Write(key=b"a")], has_more=True)
LAST = pb.WriteBatchRequest(writes=[pb.Write(key=b"b")])


@pytest.fixture
def world(tmp_path):
    with closing(GrpcWorld(tmp_path)) as made:
        yield made


def sent(world, *messages):
    client = world.connect()
    stream = client.begin(PATH)
    for message in messages:
        client.send(stream, message, ended=message is messages[-1])
    world.settle()
    client.hear()
    return client.streams[stream]


def revisions(world):
    found = world.connect().call(KV + "Range", rpc_pb2.RangeRequest(key=b"a", range_end=b"z"))
    return {each.key: each.mod_revision for each in found.kvs}


def test_the_messages_of_a_stream_are_one_batch(world):
    (answer,) = map(pb.WriteBatchResponse.FromString, sent(world, FIRST, LAST).messages())
    assert (answer.header.revision, list(answer.failed_guards)) == (3, [])
    assert revisions(world) == {b"a": 2, b"b": 3}


def test_the_answer_names_the_guards_that_failed(world):
    guards = [rpc_pb2.Compare(target="MOD", key=b"a", mod_revision=each) for each in (5, 0, 2)]
    (answer,) = sent(world, FIRST, pb.WriteBatchRequest(guards=guards)).messages()
    assert list(pb.WriteBatchResponse.FromString(answer).failed_guards) == [0, 2]
    assert revisions(world) == {}


@pytest.mark.parametrize(
    ("last", "failure"),
    [
        ({"has_more": True}, errors.BATCH_INCOMPLETE),
        ({"writes": [{}]}, errors.EMPTY_KEY),
        ({"writes": [{"key": b"b", "deletes": True}]}, errors.KEY_NOT_FOUND),
        ({"writes": [{"key": b"b", "lease": 5}]}, errors.LEASE_NOT_FOUND),
        ({"sizes": [{"key": b"b"}]}, errors.BATCH_MALFORMED),
        ({"writes": [{}] * limits.BATCH_WRITES_MAX, "has_more": True}, errors.BATCH_TOO_LARGE),
        ({"writes": [{"value": bytes(30_000)}], "has_more": True}, errors.BATCH_TOO_LARGE),
        ({"guards": [{"key": b"a", "range_end": b"z"}] * 9}, errors.BATCH_TOO_LARGE),
    ],
)
def test_a_batch_with_a_fault_writes_nothing(world, monkeypatch, last, failure):
    monkeypatch.setattr(batches, "BATCH_BYTES_MAX", 30_000)
    assert sent(world, FIRST, pb.WriteBatchRequest(**last)).status == failure
    assert (revisions(world), world.services.calls.batches) == ({}, {})


def test_a_member_holds_few_unfinished_batches_and_drops_them_with_their_client(world):
    client = world.connect()
    for _ in range(OPEN_MAX):
        client.send(client.begin(PATH), FIRST)
    assert sent(world, LAST).status == errors.TOO_MANY_REQUESTS
    client.leave()
    assert sent(world, LAST).status == (0, "")
    assert revisions(world) == {b"b": 2}
