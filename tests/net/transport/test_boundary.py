"""What the boundary absorbs and what it lets end the member; what an aborted request leaves."""

import json

import pytest
import trio

from core.model import checks
from core.model.operations import Txn
from core.mvcc.state import State
from net.concurrency import locks
from net.etcd import auth, handlers, login, maintenance
from net.etcd.encode import Encoder
from net.etcd.login_queue import AT_ONCE_MAX
from net.journal import Journal
from net.pb import auth_pb2, lock_pb2, rpc_pb2 as pb
from net.raft.log import RaftLog
from net.store.store import Store
from net.transport.boundary import FAILED, PLACES_MAX, Boundary, Entrance, vital
from net.transport.http1 import Http1Connection, Http1Pending, Http1Response
from tests.support.grpc_world import AUTH, KV, LEASE, MAINTENANCE, GrpcWorld, put
from tests.support.loopback import Lines

GRPC = Entrance.GRPC
INTERNAL = (13, "etcdserver: internal error; the log of this member has details")


def raising(*_, **__):
    raise LookupError("a password")


def broken():
    raise AssertionError("INV-TOKEN")


class Edge:
    def __init__(self):
        self.lines, self.counts = Lines(), {}
        self.boundary = Boundary(self.lines.log, self.counts)


@pytest.fixture
def edge():
    return Edge()


@pytest.fixture
def world(edge, tmp_path):
    made = GrpcWorld(tmp_path, boundary=edge.boundary)
    made.maintenance.auth.passwords.cost = 4
    yield made
    made.close()


def test_each_error_is_counted_and_each_place_logged_once_without_its_text(edge):
    assert edge.boundary.run(GRPC, max, 1, 2) == 2
    for _ in range(3):
        assert edge.boundary.run(GRPC, raising) is FAILED
        assert (
            edge.boundary.run(Entrance.HTTP, checks.check_txn, Txn(None, None, None), 1) is FAILED
        )
    others = ("gateway", "control", "join", "peer", "tls")
    assert edge.counts == {"grpc": 3, "http": 3, **dict.fromkeys(others, 0)}
    first, second = map(json.loads, edge.lines.lines)
    assert (first["error"], first["trace"][-1].split()[1]) == ("LookupError", "raising")
    assert second["trace"][-1].startswith("core.model.checks:")
    assert not edge.lines.having("a password")


def test_the_log_has_a_bounded_number_of_places(edge):
    def fail(kind):
        raise kind

    for number in range(PLACES_MAX + 5):
        edge.boundary.run(GRPC, fail, type(f"Error{number}", (Exception,), {}))
    assert (len(edge.lines.lines), edge.counts["grpc"]) == (PLACES_MAX, PLACES_MAX + 5)


@pytest.mark.parametrize(
    "work",
    [
        broken,
        vital(raising),
        lambda: State.state_hash(None),
        lambda: Journal.sync(None),
        lambda: Store.checkpoint(None),
        lambda: RaftLog.term_at(None, 1),
    ],
    ids=["invariant", "vital", "state machine", "journal", "store", "raft"],
)
def test_a_fault_in_shared_state_passes_every_form_of_the_boundary(edge, work):
    run, errors = edge.boundary.run, (AssertionError, LookupError, AttributeError)
    with pytest.raises(errors):
        run(GRPC, run, GRPC, work)
    job, then = edge.boundary.job(GRPC, work, print)
    result = job()
    with pytest.raises(errors):
        then(result)

    async def task():
        work()

    async def tasks():
        async with trio.open_nursery() as nursery:
            nursery.start_soon(task)

    with pytest.raises(ExceptionGroup):
        trio.run(edge.boundary.wait, GRPC, tasks())
    assert (sum(edge.counts.values()), edge.lines.lines) == (0, [])


def test_a_handler_that_has_begun_to_change_shared_state_ends_the_member(world, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(maintenance, "Job", raising)
        with pytest.raises(LookupError):
            world.connect().ask(MAINTENANCE + "Defragment", pb.DefragmentRequest())


def test_an_event_that_cannot_be_rendered_ends_its_stream_alone(edge, world, monkeypatch):
    client, render = world.connect(), Encoder.watch
    bad, good = (client.watch(pb.WatchCreateRequest(key=b"k", watch_id=n)) for n in (1, 2))
    monkeypatch.setattr("net.etcd.client_port.send_events", lambda due, *_: next(due, None))
    monkeypatch.setattr(Encoder, "watch", lambda e, m: raising() if m[1] == 1 else render(e, m))
    client.call(KV + "Put", put(b"k"))
    assert (client.streams[bad].status, len(client.watched(good))) == (INTERNAL, 2)
    assert (world.inner.node.hub.watcher_count, edge.counts["grpc"]) == (1, 1)


@pytest.mark.parametrize("place", [(Encoder, "watch"), (locks, "wait_for_older")], ids=str)
def test_an_aborted_lock_leaves_no_watch_and_no_call(world, monkeypatch, place):
    client = world.connect()
    client.call("/v3lockpb.Lock/Lock", lock_pb2.LockRequest(name=b"l", lease=grant(client, 1)))
    request = lock_pb2.LockRequest(name=b"l", lease=grant(client, 2))
    monkeypatch.setattr(*place, raising)
    assert client.refused("/v3lockpb.Lock/Lock", request) == INTERNAL
    world.settle()
    assert (world.services.calls.series, world.inner.node.hub.watcher_count) == ({}, 0)


def grant(client, lease_id):
    return client.call(LEASE + "LeaseGrant", pb.LeaseGrantRequest(ID=lease_id, TTL=100)).ID


ROOT = auth_pb2.AuthenticateRequest(name="root", password="pw")


@pytest.fixture
def root(world):
    client = world.connect()
    client.call(AUTH + "UserAdd", auth_pb2.AuthUserAddRequest(name="root", password="pw"))
    client.call(AUTH + "UserGrantRole", auth_pb2.AuthUserGrantRoleRequest(user="root", role="root"))
    client.call(AUTH + "AuthEnable", auth_pb2.AuthRequest())
    client.token = client.call(AUTH + "Authenticate", ROOT).token
    return client


def test_an_aborted_request_leaves_nothing_for_the_core(world, root, monkeypatch):
    method = world.services.methods[b"/etcdserverpb.KV/Put"][1]
    monkeypatch.setattr(method, "begin", lambda *given: raising(handlers.put(*given)))
    stream_id = root.begin(KV + "Put")
    root.send(stream_id, put(b"k"), ended=True)
    assert world.services.inputs == []
    world.settle()
    assert root.streams[stream_id].status == INTERNAL


@pytest.mark.parametrize("name", ["is_right", "Authenticate"])
def test_an_aborted_login_gives_its_turn_to_the_next(world, root, monkeypatch, name):
    with monkeypatch.context() as patch:
        patch.setattr(login, name, raising)
        for _ in range(AT_ONCE_MAX):
            assert root.refused(AUTH + "Authenticate", ROOT) == INTERNAL
    assert root.call(AUTH + "Authenticate", ROOT).token


def test_a_fault_in_hashing_fails_that_request(root, monkeypatch):
    monkeypatch.setattr(auth, "hash_of", raising)
    request = auth_pb2.AuthUserAddRequest(name="ann", password="pw")
    assert root.refused(AUTH + "UserAdd", request) == INTERNAL


def test_a_fault_behind_a_late_answer_closes_that_connection(edge):
    pending = Http1Pending()
    connection = Http1Connection(
        lambda request: pending if request.path == "/late" else raising(), 0, boundary=edge.boundary
    )
    connection.feed(b"GET /late HTTP/1.1\r\nHost: a\r\n\r\nGET / HTTP/1.1\r\nHost: a\r\n\r\n", 0)
    pending.answer(Http1Response(200, b"late"))
    assert connection.take(1_000).endswith(b"late")
    assert (connection.closing, connection.reason, edge.counts["http"]) == (
        True,
        "internal error",
        1,
    )
