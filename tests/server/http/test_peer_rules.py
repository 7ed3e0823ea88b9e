"""The peer port is no way around what the client port demands."""

import json

import pytest
import trustme
from attrs import evolve

from net.transport.certificates import certificates_in, key_fingerprint, names_as_issuer
from net.transport.http1 import Http1Pending, Http1Request
from net.transport.listen import PeerInfo, Role
from server.configuration.authorities import authority_notices
from server.http.control import Control
from tests.server.http.test_control import OWNER, FakeMember
from tests.support.configured import configured

HERE = PeerInfo("127.0.0.1:9", Role.PEER, "http://127.0.0.1:2380")
REMOTE = PeerInfo("10.0.0.7:9", Role.PEER, "http://0.0.0.0:2380")
MEMBER = PeerInfo("10.0.0.1:9", Role.PEER, is_secure=True, common_name="a")
UNPROVEN = evolve(REMOTE, url="https://0.0.0.0:2380", is_secure=True, is_automatic=True)
AUTO = "--peer-auto-tls"
TLS = ("--cert-file=c", "--key-file=k")
CERTIFIED = (*TLS, "--trusted-ca-file=ca", "--listen-client-urls=https://0.0.0.0:2379")
BOTH = "--listen-client-urls=https://10.0.0.1:2379,http://127.0.0.1:2379"
FILE = "--listen-client-urls=unix:///run/kine.sock"
PLAIN = "--peer-plaintext"
BODY = {"statement": "SELECT 1", "id": "b2", "peerURLs": ["http://10.0.0.9:1"]}
CHANGES = ("join", "remove", "promote", "update", "transfer")
USERS, CERTIFICATES = "users are enabled", "clients need certificates"
CLOSED = "the client port is not open to this caller"


def control(*flags, has_users=False):
    config = configured("--data-dir=/nowhere", *flags)
    return Control(
        FakeMember(), config, now_ms=int, wake=print, in_thread=None, has_users=lambda: has_users
    )


def refusal(control, peer, route, **fields):
    """Return the reason of a 403; None if the request is under way or answered."""
    request = Http1Request("POST", f"/control/{route}", body=json.dumps(BODY | fields).encode())
    answer = control.answer(request, peer)
    if isinstance(answer, Http1Pending) or answer.status == 200:
        return None
    assert answer.status == 403
    return json.loads(answer.body)["error"].partition(",")[0]


@pytest.mark.parametrize(
    ("flags", "has_users", "peer", "sql", "change"),
    [
        ((), False, HERE, None, None),
        ((), True, HERE, USERS, USERS),
        ((PLAIN,), True, REMOTE, USERS, USERS),
        (CERTIFIED, False, HERE, CERTIFICATES, CERTIFICATES),
        ((*CERTIFIED, BOTH), False, HERE, None, None),
        ((*CERTIFIED, BOTH, PLAIN), False, REMOTE, CERTIFICATES, None),
        ((*TLS, "--listen-client-urls=https://0.0.0.0:1", PLAIN), False, REMOTE, None, None),
        ((PLAIN,), False, HERE, None, None),
        ((AUTO,), False, UNPROVEN, CLOSED, CLOSED),
        ((AUTO,), True, UNPROVEN, USERS, USERS),
        ((*CERTIFIED, BOTH, AUTO), False, UNPROVEN, CERTIFICATES, CERTIFICATES),
        (("--listen-client-urls=http://0.0.0.0:1", AUTO), False, UNPROVEN, None, None),
        ((PLAIN,), False, REMOTE, CLOSED, None),
        ((FILE,), False, HERE, CLOSED, CLOSED),
        (CERTIFIED, True, MEMBER, None, None),
        (CERTIFIED, True, OWNER, None, None),
    ],
)
def test_who_gets_sql_and_who_changes_members(flags, has_users, peer, sql, change):
    asked = control(*flags, has_users=has_users)
    found = {route: refusal(asked, peer, route) for route in ("sql", *CHANGES)}
    assert found == {"sql": sql, **dict.fromkeys(CHANGES, change)}


def test_a_member_that_root_has_added_joins_over_a_plain_port():
    assert refusal(control(has_users=True), HERE, "join", peerURLs=["https://10.0.0.2:1"]) is None


@pytest.mark.parametrize(
    ("headers", "peer", "status"),
    [
        ({"host": "listed.example:2380"}, HERE, None),
        ({"host": "localhost:2380"}, HERE, None),
        ({"host": "[::1]:2380"}, HERE, None),
        ({"host": "Own.example:2380"}, HERE, None),
        ({"host": "page.invalid"}, HERE, 421),
        ({"host": "[page"}, HERE, 421),
        ({}, HERE, 421),
        ({"host": "page.invalid"}, MEMBER, None),
        ({"host": "127.0.0.1", "origin": "null"}, HERE, 403),
        ({"host": "listed.example", "origin": "https://page.invalid"}, MEMBER, 403),
        ({"host": "page.invalid", "origin": "null"}, OWNER, None),
    ],
)
def test_web_pages_are_refused_and_members_are_not(headers, peer, status):
    own = "--initial-advertise-peer-urls=http://own.example:2380"
    listed = tuple((name.encode(), value.encode()) for name, value in headers.items())
    asked = control("--host-whitelist=listed.example", own)
    answer = asked.page_refusal(Http1Request("GET", "/members", listed), peer)
    assert (answer and answer.status) == status


@pytest.mark.parametrize(
    ("of_peers", "more", "is_shared"),
    [
        ("one", (), True),
        ("other one", (), True),
        ("other", (), False),
        ("above", (), True),
        ("beside", (), False),
        ("one", ("--peer-cert-allowed-cn=a",), False),
    ],
)
def test_one_authority_for_both_ports_is_a_warning_and_no_sql_past_users(
    tmp_path, of_peers, more, is_shared
):
    above = trustme.CA()
    below = {name: above.create_child_ca() for name in ("one", "beside")}
    authorities = {"above": above, "other": trustme.CA(), **below}
    pems = {name: each.cert_pem.bytes() for name, each in authorities.items()}
    (tmp_path / "clients").write_bytes(pems["one"])
    (tmp_path / "peers").write_bytes(b"".join(pems[name] for name in of_peers.split()))
    flags = (
        *CERTIFIED, f"--trusted-ca-file={tmp_path}/clients", "--peer-cert-file=c",
        "--peer-key-file=k", f"--peer-trusted-ca-file={tmp_path}/peers",
        "--listen-peer-urls=https://127.0.0.1:2380", *more,
    )  # fmt: skip
    assert len(list(authority_notices(configured(*flags)))) == is_shared
    assert refusal(control(*flags), MEMBER, "sql") is None
    assert refusal(control(*flags, has_users=True), MEMBER, "sql") == (USERS if is_shared else None)


def test_a_root_is_below_no_authority_of_the_same_name():
    (root,) = certificates_in(trustme.CA().cert_pem.bytes().decode())
    assert not names_as_issuer(root, root)


def test_a_client_s_authority_far_below_that_of_members_gets_no_sql_past_users(tmp_path):
    above = trustme.CA()
    middle = above.create_child_ca()
    of_clients, beside = middle.create_child_ca(), middle.create_child_ca()
    of_clients.cert_pem.write_to_path(tmp_path / "clients")
    above.cert_pem.write_to_path(tmp_path / "peers")
    asked = control(
        *CERTIFIED, f"--trusted-ca-file={tmp_path}/clients", "--peer-cert-file=c",
        "--peer-key-file=k", f"--peer-trusted-ca-file={tmp_path}/peers", has_users=True,
    )  # fmt: skip

    def caller(*chain):
        sent = certificates_in(b"".join(each.cert_pem.bytes() for each in chain).decode())
        return evolve(MEMBER, issuer_keys=tuple(map(key_fingerprint, sent)))

    assert refusal(asked, caller(of_clients, middle), "sql") == USERS
    assert refusal(asked, caller(beside, middle), "sql") is None
