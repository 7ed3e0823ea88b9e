"""Odd values get their exact refusal, and a client without a user makes a member keep little."""

import tracemalloc

import pytest

from core.events.inputs import CommandReceived
from core.model.operations import AlarmSet
from net.etcd import services, user_checks
from net.etcd.calls import InternalCall
from net.etcd.login import NAME_BYTES_MAX
from net.etcd.login_queue import ALL_WAITING_MAX, AT_ONCE_MAX, WAITING_MAX, LoginQueue, Source
from net.pb import auth_pb2, rpc_pb2 as pb
from tests.support.grpc_world import AUTH, CLUSTER, KV, MAINTENANCE, GrpcWorld, put
from tests.support.http2_client import block, headers, literal

ALARM = MAINTENANCE + "Alarm"
BAD_URLS = "given member URLs are invalid"
BAD_VERSION = "wrong downgrade target version format"
TOO_LONG = "user or role name is too long"
LONG_NAME = "é" * (NAME_BYTES_MAX // 2 + 1)


@pytest.fixture(scope="module")
def world(tmp_path_factory):
    made = GrpcWorld(tmp_path_factory.mktemp("odd"))
    yield made
    made.close()


@pytest.fixture(scope="module")
def with_users(tmp_path_factory):
    made = GrpcWorld(tmp_path_factory.mktemp("users"))
    made.maintenance.auth.passwords.cost = 4
    client = made.connect()
    client.call(AUTH + "UserAdd", auth_pb2.AuthUserAddRequest(name="root", password="pw"))
    client.call(AUTH + "UserGrantRole", auth_pb2.AuthUserGrantRoleRequest(user="root", role="root"))
    client.call(AUTH + "AuthEnable", auth_pb2.AuthRequest())
    yield made
    made.close()


def added(*urls):
    return CLUSTER + "MemberAdd", pb.MemberAddRequest(peerURLs=urls)


REFUSALS = [
    *((ALARM, pb.AlarmRequest(action=1, alarm=n), "unknown alarm type") for n in (3, 257, -1)),
    (ALARM, pb.AlarmRequest(action=2, alarm=257), "unknown alarm type"),
    (ALARM, pb.AlarmRequest(action=3, alarm=1), "unknown alarm action"),
    *((MAINTENANCE + "Downgrade", pb.DowngradeRequest(version=version), BAD_VERSION)
      for version in ("3.\u00b2", "\u0663.\u0666", "3." + "6" * 5000)),
    (*added(*(f"http://a:{port}" for port in range(1, 66))), BAD_URLS),
    *((*added(url), BAD_URLS) for url in
      ("http://a\n:1", "http://a\0:1", "http://a b:1", "http://a:1?\x1b",
       f"http://{'a' * 1024}:1")),
    (AUTH + "RoleAdd", auth_pb2.AuthRoleAddRequest(name=LONG_NAME), TOO_LONG),
    (AUTH + "UserAdd", auth_pb2.AuthUserAddRequest(name=LONG_NAME, options={"no_password": True}),
     TOO_LONG),
]  # fmt: skip


@pytest.mark.parametrize("number", range(len(REFUSALS)))
def test_an_odd_value_is_an_invalid_argument(world, number):
    path, request, text = REFUSALS[number]
    assert world.connect().refused(path, request) == (3, f"etcdserver: {text}")


def test_an_alarm_that_an_older_release_stored_is_shown_and_can_be_disarmed(world):
    client = world.connect()
    world.handle.give(CommandReceived(InternalCall(bool), AlarmSet(5, 200, True), 0))
    world.settle()
    assert client.call(MAINTENANCE + "Status", pb.StatusRequest()).errors == [
        "memberID:5 alarm:200 "
    ]
    client.call(ALARM, pb.AlarmRequest(action=2, memberID=5, alarm=200))
    assert not client.call(ALARM, pb.AlarmRequest()).alarms


def test_versions_of_clients_make_a_bounded_number_of_series(world):
    client, counts = world.connect(), world.metrics.client_requests
    before = sum(counts.values())
    for number in range(100):
        stream_id = 3 + 2 * number
        usual, odd = (literal(b"client-api-version", v) for v in (b"3.7.0", b"%d" % number))
        client.say(headers(stream_id, block().replace(usual, odd)))
        client.send(stream_id, pb.RangeRequest(key=b"k"), ended=True)
    assert (len(counts), sum(counts.values())) == (services.CLIENT_VERSIONS_MAX + 1, before + 100)
    assert counts["unary", "other"] >= 100 - services.CLIENT_VERSIONS_MAX


def test_a_held_request_that_is_no_protobuf_can_be_cancelled(with_users):
    client = with_users.connect()
    client.token = "x.999999999"
    stream_id = client.begin(KV + "Txn")
    client.send(stream_id, b"\xff", ended=True)
    assert with_users.services.is_holding
    client.reset(stream_id)
    with_users.turn()
    assert not with_users.services.is_holding


@pytest.mark.parametrize(("limit", "value"), [("HELD_MAX", 2), ("HELD_BYTES_MAX", 15_000)])
def test_requests_that_wait_for_a_login_are_bounded(with_users, monkeypatch, limit, value):
    monkeypatch.setattr(user_checks, limit, value)
    client = with_users.connect()
    client.token = "x.999999999"
    for _ in range(2):
        client.send(client.begin(KV + "Put"), put(b"k", bytes(10_000)), ended=True)
        with_users.turn()
    assert client.refused(KV + "Put", put(b"k")) == (8, "etcdserver: too many requests")
    client.leave()
    with_users.turn()


def test_logins_keep_little_of_long_names_and_passwords(with_users):
    client = with_users.connect()
    client.refused(AUTH + "Authenticate", auth_pb2.AuthenticateRequest())  # It imports bcrypt.
    tracemalloc.start()
    for number in range(10):
        request = auth_pb2.AuthenticateRequest(name=str(number) * 60_000, password="x" * 60_000)
        client.send(client.begin(AUTH + "Authenticate"), request, ended=True)
    waiting_bytes = tracemalloc.get_traced_memory()[0]
    with_users.settle()
    kept_bytes = tracemalloc.get_traced_memory()[0]
    tracemalloc.stop()
    assert {heard.status[0] for heard in client.streams.values()} == {3}
    assert max(waiting_bytes, kept_bytes) < 100_000


def test_attempts_that_end_at_once_leave_the_queue_empty():
    queue, source = LoginQueue(), Source("a", "root")

    def given_up():
        queue.checked(source, is_right=None, now_ms=9_999)

    for _ in range(3):
        queue.checked(source, is_right=False, now_ms=0)
    queue.enter(source, bool, 9_999)
    for _ in range(WAITING_MAX):
        assert queue.enter(source, given_up, 9_999)
    assert queue.checked(source, is_right=True, now_ms=9_999) == 0
    assert (queue.delayed, queue._series) == ({}, {})


def test_a_full_queue_still_lets_in_attempts_that_need_not_wait():
    queue = LoginQueue()
    entered = [queue.enter(Source("a", str(n // 100)), bool, 0) for n in range(2_000)]
    assert sum(entered) == ALL_WAITING_MAX + 20 * AT_ONCE_MAX
