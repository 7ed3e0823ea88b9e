"""Real members join by token; tokens and certificates that must not work are refused."""

import shutil
import socket
import ssl
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from itertools import count
from pathlib import Path

import attrs
import pytest

from net.transport.tls import TlsOptions
from server.cluster.admin_client import Place, ReachError, RefusedError, ask
from server.trust.authority import new_key, private_text, public_text
from server.trust.enrolment import join_request
from server.trust.join_token import read_token
from server.trust.key_files import KeyFiles
from server.trust.names import host_and_port
from tests.support.command import trine
from tests.support.token_clusters import Machine, keys, put
from tests.support.waiting import until


@pytest.fixture
def machines(tmp_path):
    made = [Machine(tmp_path / name) for name in "abcd"]
    yield made
    for each in made:
        each.kill()


@pytest.fixture(scope="module")
def first(tmp_path_factory):
    machine = Machine(tmp_path_factory.mktemp("tokens") / "first")
    try:
        machine.found()
        yield machine
    finally:
        machine.kill()
    shutil.rmtree(machine.directory)


def join(new, through):
    token = through.do("token", "create", new.name)
    new.start("--join", token)
    return token


def remove(member, through):
    through.do("shell", "-t30000", f".remove {member.peer.removeprefix('https://')}")


def as_guest(member, path, fields=None, method="POST"):
    return ask(Place(member.peer, key=member.files.own_key()), method, path, fields, timeout_s=60)


def as_peer(member, directory, name):
    tls = TlsOptions(f"{directory}/{name}.crt", f"{directory}/{name}.key", f"{directory}/ca.crt")
    return ask(Place(member.peer, tls), "GET", "/control/cluster", timeout_s=60)


@pytest.mark.full
def test_members_join_under_writes_and_a_removal_revokes(machines, tmp_path):
    a, b, c, d = machines
    a.found()
    a.do("certs", "client", "admin", f"--out={tmp_path}")
    done, outcomes = threading.Event(), {}

    def write():
        with a.channel(tmp_path, "admin") as channel:
            for number in count():
                outcomes[b"%d" % number] = put(channel, b"%d" % number)
                if done.wait(0.005):
                    return

    with ThreadPoolExecutor(1) as pool:
        writing = pool.submit(write)
        try:
            used = join(b, through=a)
            join(c, through=b)
        finally:
            done.set()
        writing.result()
    acknowledged = {key for key, is_done in outcomes.items() if is_done}
    print(f"{len(acknowledged)} of {len(outcomes)} puts acknowledged during two joins")
    assert acknowledged
    for each in (a, b, c):
        with each.channel(tmp_path, "admin") as channel:
            assert acknowledged <= keys(channel) <= outcomes.keys()
    assert c.listed("token", "status") == {"b": "used", "c": "used"}

    assert d.refusal(used) == (
        "the token was used already. Another member needs a token of its own. If this machine "
        f"replaces b, run trine member remove {a.listed('certs', 'member')['b']}, then get a new "
        "token on a member: trine token create b"
    )
    b.kill()
    b.start("--join", used)

    assert as_peer(a, c.files.directory, "member")["members"]
    with a.channel(Path(c.files.directory), "member") as channel:
        until(lambda: put(channel, b"c"), "c cannot write")
        remove(c, through=a)
        assert c.wait_ended() == 0
        until(lambda: not put(channel, b"c"), "c can still write")
    assert list(a.listed("certs", "member")) == ["a", "b", "admin"]
    with pytest.raises(ReachError):
        as_peer(a, c.files.directory, "member")

    assert a.stop() == 0
    hidden = [read_token(used).secret, used, b.files.read("member.key", str).splitlines()[2]]
    for path in (*a.directory.rglob("*"), a.log, b.log):
        if path.is_file():
            data = path.read_bytes()
            assert not [each for each in hidden if each.encode() in data], path


@pytest.mark.full
def test_a_late_token_is_refused_with_what_to_do(first, machines):
    token = first.do("token", "create", "late", "--ttl=1s")
    until(lambda: first.listed("token", "status")["late"] == "expired", "it does not expire")
    assert machines[0].refusal(token) == (
        f"the token expired at {first.listed('token', 'expires')['late']}; get a new token on a "
        "member: trine token create late"
    )


@pytest.mark.full
def test_a_token_of_another_cluster_is_not_sent(first, machines):
    token = read_token(first.do("token", "create", "other"))
    foreign = attrs.evolve(token, members=((first.peer, "0" * 64),))
    assert "Another cluster than the token's answers there" in machines[0].refusal(foreign.text())
    assert first.listed("token", "status")["other"] == "open"


def test_unknown_and_revoked_tokens_are_refused(first, machines):
    token, urls = read_token(first.do("token", "create", "gone")), (machines[0].peer,)
    with pytest.raises(RefusedError, match=r"does not know this token.*trine token create NAME"):
        as_guest(first, "/join", join_request(attrs.evolve(token, secret="0"), new_key(), urls))
    assert first.do("token", "revoke", "gone") == "Revoked the token of gone."
    with pytest.raises(RefusedError, match=r"was revoked.*trine token create gone"):
        as_guest(first, "/join", join_request(token, new_key(), urls))


def test_a_port_in_use_costs_no_token(first, machines):
    token = first.do("token", "create", "busy")
    with socket.create_server(host_and_port(machines[0].url)):
        assert "in use" in machines[0].refusal(token)
    assert first.listed("token", "status")["busy"] == "open"


@pytest.mark.full
def test_of_machines_with_one_token_one_joins_though_it_loses_the_answer(first, machines):
    token = read_token(first.do("token", "create", "twin"))

    def is_admitted(machine):
        request = join_request(token, machine.files.ensure_key("member"), (machine.peer,))
        try:
            return bool(as_guest(first, "/join", request))
        except RefusedError:
            return False

    with ThreadPoolExecutor(4) as pool:
        (winner,) = (
            m for m, won in zip(machines, pool.map(is_admitted, machines), strict=True) if won
        )
    unproved = join_request(token, new_key(), (winner.peer,))
    unproved["key"] = public_text(winner.files.key("member").public_key())
    with pytest.raises(RefusedError, match="not signed by the key"):
        as_guest(first, "/join", unproved)
    winner.start("--join", token.text())
    assert len(first.do("shell", ".cluster").splitlines()) == 2
    remove(winner, through=first)
    assert not is_admitted(winner)


@pytest.mark.parametrize("method", ["GET", "POST"])
@pytest.mark.parametrize(
    "path",
    ["/", "/members", "/metrics", "/status", "/control/sql", "/control/trust/copy", "/v3/kv/range"],
)
def test_without_a_certificate_only_a_join_is_answered(first, method, path):
    with pytest.raises(RefusedError, match="needs the certificate of a member"):
        as_guest(first, path, {}, method)


@pytest.mark.parametrize(
    "wrong",
    [{"secret": "\ud800"}, {"key": "\ud800"}, {"peerURLs": ["\ud800"]}, {"peerURLs": []},
     {"signature": "x"}, {"key": 1}, {"secret": "x" * 10_000}],
)  # fmt: skip
def test_a_malformed_join_is_refused_for_good(first, machines, wrong):
    token = read_token(first.do("token", "create", "malformed"))
    with pytest.raises(RefusedError) as refused:
        as_guest(first, "/join", join_request(token, new_key(), (machines[0].peer,)) | wrong)
    assert refused.value.status in (400, 403, 413)


@pytest.mark.parametrize(
    "sent",
    [b"\0\0\0\4ping\r\n\r\n",
     b"POST /join HTTP/1.1\r\nHost: a\r\nContent-Length: 8000\r\n\r\n" + b"[" * 8000,
     b"GET //[ HTTP/1.1\r\nHost: a\r\n\r\n"],
    ids=["frame of a member", "deep JSON", "no URL"],
)  # fmt: skip
def test_a_guest_gets_http_errors_for_other_bytes(first, sent):
    context = ssl.create_default_context(cafile=first.files.path("ca.crt"))
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    plain = socket.create_connection(host_and_port(first.peer), 60)
    with context.wrap_socket(plain, server_hostname="localhost") as sock:
        sock.sendall(sent)
        assert sock.recv(12) == b"HTTP/1.1 400"


def test_a_client_is_certified_renewed_and_revoked(first, tmp_path):
    command = ("certs", "client", "api", f"--out={tmp_path}")
    assert first.do(*command, "--ttl=1h").startswith("Made")
    ends = first.listed("certs", "expires")["api"]
    assert first.do(*command).startswith("Renewed")
    assert first.listed("certs", "expires")["api"] > ends
    assert {each.stat().st_mode & 0o777 for each in tmp_path.iterdir()} == {0o600}
    with pytest.raises(ReachError):
        as_peer(first, tmp_path, "api")
    with first.channel(tmp_path, "api") as channel:
        assert put(channel, b"api")
        first.do("certs", "revoke", "api")
        until(lambda: not put(channel, b"api"), "its connection stays open")
    assert "api.key was revoked" in first.run(*command).err
    assert "trine member remove" in first.run("certs", "revoke", "first").err


def test_the_signature_of_the_authority_alone_admits_no_key(first, tmp_path):
    files, key, authority = KeyFiles(str(tmp_path)), new_key(), first.files.authority()
    files.write("ca.crt", authority.certificate)
    files.write("x.key", private_text(key))
    files.write("x.crt", authority.issue("first", key.public_key(), ["127.0.0.1"], time.time()))
    with first.channel(tmp_path, "x") as channel:
        assert not put(channel, b"x")
    with pytest.raises(ReachError):
        as_peer(first, tmp_path, "x")


def test_a_renewed_certificate_is_served_without_a_restart(first):
    before = first.files.read("member.crt", str)
    first.do("certs", "renew")
    served = ssl.get_server_certificate(host_and_port(first.peer))
    assert before != served == first.files.read("member.crt", str)


def test_sql_and_shell_show_the_management_database(first):
    tables = first.do("sql", "--database=k8sd", "-wcsv", "SELECT name FROM sqlite_master").split()
    assert tables == ["name", "members", "roles", "backups", "settings", "tokens", "trust_store"]
    query = "SELECT * FROM members m JOIN trust_store t ON t.member = m.id"
    until(lambda: first.files.own_key() in first.do("shell", "k8sd", query), "no row")
    assert "k8sd is a read-only view" in first.run("shell", "k8sd", "DELETE FROM tokens").err


@pytest.mark.slow
def test_after_a_recovery_clients_are_trusted_and_other_members_join_anew(machines, tmp_path):
    a, b, c, _ = machines
    a.found()
    a.do("certs", "client", "admin", f"--out={tmp_path}")
    used = join(b, through=a)
    a.kill()
    b.kill()
    b.do("recover", "--yes", f"--peer-urls={b.peer}")
    b.start("--join", used)
    assert (list(b.listed("certs", "member")), b.listed("token", "status")) == (["b", "admin"], {})
    join(c, through=b)
    with c.channel(tmp_path, "admin") as channel:
        assert put(channel, b"x")


@pytest.mark.slow
def test_a_member_that_was_away_learns_of_a_new_leader_and_of_its_removal(machines):
    a, b, c, d = machines
    a.found()
    join(b, through=a)
    join(c, through=a)
    c.stop()
    join(d, through=a)
    a.do("shell", "-t30000", f".transfer {d.peer.removeprefix('https://')}")
    c.start()
    assert list(c.listed("certs", "member")) == list("abcd")
    c.stop()
    remove(c, through=a)
    c.start(wait=False)
    assert c.wait_ended() == 0


@pytest.mark.slow
def test_certificates_outlast_a_restore_and_the_loss_of_a_members_data(machines, tmp_path):
    a, b, c, _ = machines
    a.found()
    a.do("certs", "client", "admin", f"--out={tmp_path}")
    join(b, through=a)
    join(c, through=a)
    with a.channel(tmp_path, "admin") as channel:
        assert put(channel, b"saved")
    backup = str(tmp_path / "backup.db")
    saved = trine("snapshot", "save", backup, f"--endpoints={a.url}", f"--cacert={tmp_path}/ca.crt",
                  f"--cert={tmp_path}/admin.crt", f"--key={tmp_path}/admin.key")  # fmt: skip
    assert saved.code == 0, saved
    until(lambda: all(len(each.files.copy().keys) == 4 for each in (a, b, c)), "old copies")
    founders = ",".join(f"{each.name}={each.peer}" for each in (a, b, c))
    for each in (a, b, c):
        each.kill()
        old = each.directory.rename(tmp_path / f"old-{each.name}")
        each.do(
            "snapshot",
            "restore",
            backup,
            f"--name={each.name}",
            f"--initial-cluster={founders}",
            f"--initial-advertise-peer-urls={each.peer}",
        )
        shutil.copytree(old / "trine-certs", each.files.directory)
    before = a.files.copy()
    for each in (a, b, c):
        each.start(wait=False)
    c.wait_ready()
    assert list(c.listed("certs", "member")) == ["a", "b", "c", "admin"]
    until(lambda: a.files.copy() != before, "the copy is of the old cluster")
    a.stop()
    shutil.copytree(a.directory.rename(tmp_path / "damaged") / "trine-certs", a.files.directory)
    a.start()
    with a.channel(tmp_path, "admin") as channel:
        assert keys(channel) == {b"saved"}


@pytest.mark.slow
def test_a_joiner_gets_the_tables_in_a_snapshot_with_encryption_at_rest(machines, tmp_path):
    a, b, _, _ = machines
    assert trine("encryption", "add-key", f"{tmp_path}/keys").code == 0
    encrypted = f"--encryption-key-file={tmp_path}/keys"
    a.found()
    a.stop()
    a.do("recover", "--yes")  # Its new log lacks the first entries.
    a.start(encrypted)
    a.do("token", "create", "waiting")
    until(lambda: "waiting" in a.do("shell", "k8sd", "SELECT * FROM tokens"), "not stored")
    b.start("--join", a.do("token", "create", "b"), encrypted)
    assert "snapshot" in b.log_text()
    assert b.listed("token", "status") == {"waiting": "open", "b": "used"}
    assert b.stop() == 0
    assert trine("check", str(b.directory), encrypted).code == 0
