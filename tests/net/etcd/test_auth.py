"""The Auth service over the wire: logins, tokens, and what a client may do without one."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from core.auth.commands import AuthEnable, Authenticate, UserAdd, UserGrantRole
from core.events.inputs import Committed
from core.model.codec import ProposalId, Proposed
from core.model.members import MemberRole
from core.mvcc.state import put_member
from net.etcd.jwt_settings import JwtSettings
from net.etcd.jwt_tokens import JwtTokens
from net.observe.telemetry import Logger, Sink
from net.passwords import hash_of, is_right
from net.pb import auth_pb2, lock_pb2, rpc_pb2
from tests.support.grpc_world import (
    AUTH,
    CLUSTER,
    KEEPALIVE,
    KV,
    LEASE,
    MAINTENANCE,
    MEMBER,
    Client,
    GrpcWorld,
    put,
)

NO_USER = (3, "etcdserver: user name is empty")
BAD_TOKEN = (16, "etcdserver: invalid auth token")
FAILED = (3, "etcdserver: authentication failed, invalid user ID or password")
DENIED = (7, "etcdserver: permission denied")


@pytest.fixture
def world(tmp_path: Path) -> Iterator[GrpcWorld]:
    made = GrpcWorld(tmp_path)
    made.maintenance.auth.passwords.cost = 4
    yield made
    made.close()


def log_in(client: Client, name: str, password: str) -> None:
    """From now on the client has a token of its own."""
    client.token = ""
    request = auth_pb2.AuthenticateRequest(name=name, password=password)
    client.token = client.call(AUTH + "Authenticate", request).token  # type: ignore[attr-defined]


def add(client: Client, name: str, password: str, *roles: str) -> None:
    client.call(AUTH + "UserAdd", auth_pb2.AuthUserAddRequest(name=name, password=password))
    for role in roles:
        request = auth_pb2.AuthUserGrantRoleRequest(user=name, role=role)
        client.call(AUTH + "UserGrantRole", request)


@pytest.fixture
def root(world: GrpcWorld) -> Client:
    """A client that is root, in a cluster with auth enabled and a user ann without roles."""
    client = world.connect()
    add(client, "root", "secret", "root")
    add(client, "ann", "pass")
    client.call(AUTH + "AuthEnable", auth_pb2.AuthRequest())
    log_in(client, "root", "secret")
    return client


def test_a_password_is_in_the_log_and_the_store_as_its_hash_alone(
    world: GrpcWorld, root: Client
) -> None:
    assert not [pack for pack in world.inner.noted.written if b"secret" in pack or b"pass" in pack]
    password_hash = world.inner.node.state.auth.users["root"].password_hash
    assert password_hash.startswith(b"$2a$04$")
    assert is_right("secret", password_hash)
    assert not is_right("Secret", password_hash)


def test_a_client_without_a_token_gets_nothing(world: GrpcWorld, root: Client) -> None:
    stranger = world.connect()
    packs = len(world.inner.noted.written)
    asked = {
        KV + "Range": rpc_pb2.RangeRequest(key=b"a"),
        KV + "Put": put(b"a"),
        KV + "Compact": rpc_pb2.CompactionRequest(revision=1),
        LEASE + "LeaseGrant": rpc_pb2.LeaseGrantRequest(TTL=60),
        LEASE + "LeaseLeases": rpc_pb2.LeaseLeasesRequest(),
        MAINTENANCE + "Status": rpc_pb2.StatusRequest(),
        MAINTENANCE + "Snapshot": rpc_pb2.SnapshotRequest(),
        MAINTENANCE + "HashKV": rpc_pb2.HashKVRequest(),
        CLUSTER + "MemberList": rpc_pb2.MemberListRequest(),
        CLUSTER + "MemberRemove": rpc_pb2.MemberRemoveRequest(ID=9),
        AUTH + "UserList": auth_pb2.AuthRequest(),
    }
    refused = {path: stranger.refused(path, request) for path, request in asked.items()}
    assert refused == dict.fromkeys(asked, NO_USER)
    assert len(world.inner.noted.written) == packs
    keeps = stranger.begin(KEEPALIVE)
    stranger.send(keeps, rpc_pb2.LeaseKeepAliveRequest(ID=7))
    world.settle()
    assert stranger.streams[keeps].status == NO_USER


@pytest.mark.parametrize("token", ["x", "AAAAAAAAAAAAAAAA.1", "AAAAAAAAAAAAAAAA.x", ".", "1" * 999])
def test_a_forged_token_is_refused(world: GrpcWorld, root: Client, token: str) -> None:
    forger = world.connect()
    forger.token = token
    for path, request in (
        (KV + "Range", rpc_pb2.RangeRequest(key=b"a")),
        (KV + "Put", put(b"a")),
        (MAINTENANCE + "Status", rpc_pb2.StatusRequest()),
        (AUTH + "UserList", auth_pb2.AuthRequest()),
    ):
        assert forger.refused(path, request) == BAD_TOKEN
    stream = forger.watch(rpc_pb2.WatchCreateRequest(key=b"a"))
    (answer,) = forger.watched(stream)
    assert (answer.created, answer.canceled, answer.watch_id) == (True, True, -1)
    assert answer.cancel_reason == f"rpc error: code = Unauthenticated desc = {BAD_TOKEN[1]}"


def test_wrong_passwords_are_refused_ever_later_and_logged_once(
    world: GrpcWorld, root: Client
) -> None:
    lines: list[str] = []
    world.maintenance.auth.logins.log = Logger(Sink(lines.append, lambda: 0))
    guesser, began_ms = world.connect(), world.now_ms
    took_ms: list[int] = []
    for password in "abcdefgaaah":
        request = auth_pb2.AuthenticateRequest(name="ann", password=password)
        stream = guesser.begin(AUTH + "Authenticate")
        guesser.send(stream, request, ended=True)
        while not guesser.streams[stream].is_over:
            world.turn(10)
        assert guesser.streams[stream].status == FAILED
        took_ms.append((world.now_ms - began_ms) // 250 * 250)
        began_ms = world.now_ms
    # One that is only repeated waits for the guess before it, and makes no later one wait.
    assert took_ms == [0, 0, 0, 250, 500, 1_000, 1_000, 750, 0, 0, 0]
    (line,) = map(json.loads, lines)
    assert (line["level"], line["user-name"], line["remote"]) == ("warn", "ann", "192.0.2.1")
    assert line["msg"].startswith("wrong passwords: further attempts")


def test_a_request_waits_until_the_member_has_applied_its_login(
    world: GrpcWorld, root: Client
) -> None:
    """A client logs in to one member, and sends its token to another that lags behind."""
    node, early = world.inner.node, world.connect()
    index = node.state.applied_index + 2
    early.token = f"{'T' * 16}.{index}"
    stream = early.begin(KV + "Range")
    early.send(stream, rpc_pb2.RangeRequest(key=b"a"), ended=True)
    world.settle(2)
    assert not early.streams[stream].is_over
    login = Authenticate("root", "T" * 16, node.state.auth.revision)
    node.step(Committed(index, 1, [Proposed(ProposalId(9, 9), login)]))
    world.settle()
    assert early.streams[stream].status == (0, "")


def test_a_token_of_a_login_that_never_comes_is_refused(world: GrpcWorld, root: Client) -> None:
    forger = world.connect()
    forger.token = f"{'T' * 16}.999999"
    stream = forger.begin(KV + "Range")
    forger.send(stream, rpc_pb2.RangeRequest(key=b"a"), ended=True)
    world.turn()
    world.turn(6_000)
    world.settle()
    assert forger.streams[stream].status == BAD_TOKEN


def test_a_token_ends_with_its_time_its_user_and_its_password(
    world: GrpcWorld, root: Client
) -> None:
    ann, listing = world.connect(), rpc_pb2.LeaseLeasesRequest()
    log_in(ann, "ann", "pass")
    ann.call(LEASE + "LeaseLeases", listing)
    changed = auth_pb2.AuthUserChangePasswordRequest(name="ann", password="new")
    root.call(AUTH + "UserChangePassword", changed)
    assert ann.refused(LEASE + "LeaseLeases", listing) == BAD_TOKEN
    log_in(ann, "ann", "new")
    world.turn(299_000)
    ann.call(LEASE + "LeaseLeases", listing)
    world.turn(301_000)
    assert ann.refused(LEASE + "LeaseLeases", listing) == BAD_TOKEN
    log_in(ann, "ann", "new")
    log_in(root, "root", "secret")
    root.call(AUTH + "UserDelete", auth_pb2.AuthUserDeleteRequest(name="ann"))
    assert ann.refused(LEASE + "LeaseLeases", listing) == BAD_TOKEN
    ann.token = ""
    again = auth_pb2.AuthenticateRequest(name="ann", password="new")
    assert ann.refused(AUTH + "Authenticate", again) == FAILED


def test_a_login_starts_again_if_users_change_meanwhile(world: GrpcWorld, root: Client) -> None:
    """Another user is added while the password is checked: the login starts again."""
    client = world.connect()
    stream = client.begin(AUTH + "Authenticate")
    request = auth_pb2.AuthenticateRequest(name="ann", password="pass")
    client.send(stream, request, ended=True)
    while not world.maintenance.auth.logins.queue._series:
        world.turn()
    root.call(AUTH + "RoleAdd", auth_pb2.AuthRoleAddRequest(name="later"))
    world.settle()
    assert client.streams[stream].status == (0, "")


def test_members_are_changed_by_root_alone(world: GrpcWorld, root: Client) -> None:
    ann, remove = world.connect(), rpc_pb2.MemberRemoveRequest(ID=9)
    log_in(ann, "ann", "pass")
    assert ann.refused(CLUSTER + "MemberRemove", remove) == DENIED
    assert root.refused(CLUSTER + "MemberRemove", remove) == (5, "etcdserver: member not found")


@pytest.mark.parametrize("change", ["MemberAdd", "MemberRemove", "MemberUpdate", "MemberPromote"])
def test_a_change_of_members_that_is_not_protobuf_is_refused(root: Client, change: str) -> None:
    code, text = root.refused(CLUSTER + change, b"\xd4\x08M")
    assert (code, text[:33]) == (13, "grpc: error unmarshalling request")


def test_only_root_has_passwords_hashed(world: GrpcWorld, root: Client) -> None:
    ann = world.connect()
    log_in(ann, "ann", "pass")
    request = auth_pb2.AuthUserAddRequest(name="more", password="x" * 73)
    too_long = (2, "bcrypt: password length exceeds 72 bytes")
    assert root.refused(AUTH + "UserAdd", request) == too_long
    assert ann.refused(AUTH + "UserAdd", request) == DENIED


def test_a_change_that_would_do_nothing_does_not_begin_the_use_of_auth(world: GrpcWorld) -> None:
    client = world.connect()
    packs = len(world.inner.noted.written)
    assert client.refused(AUTH + "AuthEnable", auth_pb2.AuthRequest()) == (
        9, "etcdserver: root user does not exist",
    )  # fmt: skip
    client.call(AUTH + "AuthDisable", auth_pb2.AuthRequest())
    delete = auth_pb2.AuthUserDeleteRequest(name="ann")
    assert client.refused(AUTH + "UserDelete", delete)[1] == "etcdserver: user name not found"
    assert len(world.inner.noted.written) == packs


def test_a_restart_invalidates_tokens(world: GrpcWorld) -> None:
    """A member that starts applies the end of its journal again, with the logins in it."""
    node = world.inner.node
    node.tokens.restart_after(5)
    commands = [
        UserAdd("root", hash_of("secret", 4)),  # type: ignore[arg-type]  # the password is short
        UserGrantRole("root", "root"), AuthEnable(),
        Authenticate("root", "A" * 16, 3),
    ]  # fmt: skip
    pack = [Proposed(ProposalId(9, at), each) for at, each in enumerate(commands)]
    node.step(Committed(5, 1, pack))
    node.step(Committed(6, 1, pack[3:]))
    auth = node.state.auth
    found = [node.tokens.user_of(auth, f"{'A' * 16}.{index}", 0) for index in (5, 6)]
    assert found == [None, "root"]


def test_a_lock_is_taken_with_the_rights_of_its_client(world: GrpcWorld, root: Client) -> None:
    lock, stranger, ann = "/v3lockpb.Lock/Lock", world.connect(), world.connect()
    log_in(ann, "ann", "pass")
    request = lock_pb2.LockRequest(name=b"a", lease=7)
    root.call(LEASE + "LeaseGrant", rpc_pb2.LeaseGrantRequest(ID=7, TTL=60))
    assert stranger.refused(lock, request) == (2, NO_USER[1])
    assert ann.refused(lock, request) == (2, DENIED[1])
    assert root.call(lock, request).key == b"a/7"  # type: ignore[attr-defined]


def test_a_signed_token_ends_with_its_password_and_its_user(
    world: GrpcWorld, root: Client, tmp_path: Path
) -> None:
    add(root, "bob", "first", "root")
    (tmp_path / "secret").write_bytes(b"s" * 32)
    tokens = JwtTokens(JwtSettings("HS256", "", str(tmp_path / "secret")))
    world.maintenance.auth.credentials.signed = tokens
    bob, foreign, old = (
        world.connect(),
        world.connect(),
        (3, "etcdserver: revision of auth store is old"),
    )
    log_in(root, "root", "secret")
    log_in(bob, "bob", "first")
    foreign.token = tokens.sign("root", world.inner.node.state.auth.revision)
    foreign.call(AUTH + "UserList", auth_pb2.AuthRequest())
    calls = {
        AUTH + "UserAdd": auth_pb2.AuthUserAddRequest(name="x", password="y"),
        AUTH + "AuthDisable": auth_pb2.AuthRequest(),
        KV + "Compact": rpc_pb2.CompactionRequest(revision=1),
        LEASE + "LeaseGrant": rpc_pb2.LeaseGrantRequest(TTL=60),
        MAINTENANCE + "Defragment": rpc_pb2.DefragmentRequest(),
        CLUSTER + "MemberRemove": rpc_pb2.MemberRemoveRequest(ID=9),
    }

    def refusals(client: Client) -> set[object]:
        return {client.refused(path, request) for path, request in calls.items()}

    # As on etcd, one token makes a series of changes.
    add(bob, "cy", "pass", "root")
    assert refusals(foreign) == {old}
    changed = auth_pb2.AuthUserChangePasswordRequest(name="bob", password="second")
    root.call(AUTH + "UserChangePassword", changed)
    assert refusals(bob) == {old}
    log_in(bob, "bob", "second")
    root.call(AUTH + "UserDelete", auth_pb2.AuthUserDeleteRequest(name="bob"))
    assert refusals(bob) == {old}
    add(root, "bob", "second", "root")
    assert refusals(bob) == {old}


def test_a_lock_that_is_refused_midway_gives_up_its_place_as_its_user(
    world: GrpcWorld, root: Client
) -> None:
    """The member becomes a learner and refuses a read. The delete begins within that refusal."""
    state = world.inner.node.state
    root.call(KV + "Put", put(b"l/holder"))
    waiter = root.begin("/v3lockpb.Lock/Lock")
    root.send(waiter, lock_pb2.LockRequest(name=b"l"), ended=True)
    world.settle(16)
    root.send(
        root.begin(KV + "DeleteRange"), rpc_pb2.DeleteRangeRequest(key=b"l/holder"), ended=True
    )
    put_member(state, MEMBER._replace(role=MemberRole.STAND_BY))
    world.services.gate.is_learner = True
    world.settle(16)
    assert root.streams[waiter].status == (2, "etcdserver: rpc not supported for learner")
    assert list(state.index.live) == []
