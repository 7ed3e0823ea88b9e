"""Users of real members on loopback: on every member, through restarts, snapshots and recovery."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import grpc
import pytest
from google.protobuf.message import Message

from jepsen.environment.ports import free_ports
from net.pb import auth_pb2, rpc_pb2
from tests.released.checkout import AbsentError, lay_out
from tests.support.certificates import Authority
from tests.support.clusters import Cluster, running
from tests.support.command import trine as command
from tests.support.members import CHECKOUT, running as one_running, trine as one
from tests.support.waiting import until

ROOT, ANN = "--user=root:secret", "--user=ann:pass"
CHEAP = "--bcrypt-cost=4"
LESS_LOG = ("--snapshot-catchup-entries=5",)


SETUP = (
    "user add root:secret", "role add root", "user grant-role root root", "user add ann:pass",
    "role add few", "role grant-permission few readwrite own/ --prefix",
    "user grant-role ann few", "auth enable",
)  # fmt: skip


def introduce(cluster: Cluster) -> None:
    """Add the users root, and ann with write permission for own/; enable auth."""
    for words in SETUP:
        cluster.ctl(cluster.members[0], *words.split())
    cluster.ctl_flags = (ROOT,)


def refusal(cluster: Cluster, at: int, *words: str) -> str:
    """Return etcdctl's error for a call that must fail."""
    cluster.ctl_flags, flags = (), cluster.ctl_flags
    try:
        with pytest.raises(subprocess.CalledProcessError) as failed:
            cluster.ctl(cluster.members[at], *words)
    finally:
        cluster.ctl_flags = flags
    return str(failed.value.stderr.decode().splitlines()[-1])


@contextmanager
def three(directory: Path, etcdctl: Path, *flags: str) -> Iterator[Cluster]:
    with running(Cluster.of(directory, etcdctl, 3, CHEAP, *flags)) as cluster:
        introduce(cluster)
        yield cluster


def test_a_right_that_root_takes_away_is_gone_on_every_member_at_once(
    tmp_path: Path, etcdctl: Path
) -> None:
    denied = "Error: etcdserver: permission denied"
    with three(tmp_path, etcdctl) as cluster:
        for number in range(3):
            root, other = cluster.members[number], (number + 1) % 3
            cluster.ctl(root, "user", "grant-role", "ann", "few") if number else None
            cluster.ctl_flags = (ANN,)
            assert cluster.ctl(cluster.members[other], "put", "own/a", "1") == "OK\n"
            cluster.ctl_flags = (ROOT,)
            cluster.ctl(root, "user", "revoke-role", "ann", "few")
            assert refusal(cluster, other, ANN, "put", "own/a", "2") == denied
            assert refusal(cluster, other, ANN, "get", "own/a") == denied


def test_users_outlive_restarts_and_reach_a_member_far_behind(
    tmp_path: Path, etcdctl: Path
) -> None:
    with three(tmp_path, etcdctl, *LESS_LOG) as cluster:
        behind = cluster.followers()[0]
        at = cluster.members.index(behind)
        behind.kill()
        leader = cluster.leader()
        cluster.ctl(leader, "user", "add", "bob:later")
        for number in range(40):
            cluster.ctl(leader, "put", f"k{number:02}", stdin=b"x" * 400_000)
        behind.start()
        until(lambda: bool(behind.log_lines("took over a snapshot")), "it gets no snapshot")
        assert cluster.ctl(behind, "user", "list").split() == ["ann", "bob", "root"]
        for member in cluster.members:
            member.kill()
        cluster.start()
        assert refusal(cluster, at, "get", "k00") == "Error: etcdserver: user name is empty"
        assert cluster.ctl(behind, "user", "list").split() == ["ann", "bob", "root"]


def test_a_token_of_before_a_restart_is_refused(tmp_path: Path, etcdctl: Path) -> None:
    login = auth_pb2.AuthenticateRequest(name="ann", password="pass")
    with one_running(one(tmp_path / "m", CHEAP)) as member:
        introduce(Cluster(tmp_path, etcdctl, [member]))

        def call(method: str, request: Message, token: str = "") -> bytes:
            with grpc.insecure_channel(member.endpoint) as channel:
                asked = channel.unary_unary(f"/etcdserverpb.{method}")
                metadata = [("token", token)] if token else []
                return bytes(
                    asked(request.SerializeToString(), metadata=metadata, wait_for_ready=True)
                )

        token = auth_pb2.AuthenticateResponse.FromString(call("Auth/Authenticate", login)).token
        put = rpc_pb2.PutRequest(key=b"own/a")
        call("KV/Put", put, token)
        member.kill()
        member.start()
        with pytest.raises(grpc.RpcError) as refused:
            call("KV/Put", put, token)
        assert refused.value.code() is grpc.StatusCode.UNAUTHENTICATED
        assert refused.value.details() == "etcdserver: invalid auth token"


def test_users_are_in_snapshots_in_recovered_data_and_in_sql(tmp_path: Path, etcdctl: Path) -> None:
    with three(tmp_path, etcdctl) as cluster:
        member = cluster.members[0]
        cluster.ctl(member, "snapshot", "save", str(tmp_path / "saved.db"))
        assert member.stop() == 0
        sql = "SELECT name, body FROM auth WHERE kind = 'role' AND name <> 'root'"
        told = command("sql", f"--data-dir={member.directory}", "--format=csv", sql)
        assert (told.code, told.out) == (0, "name,body\nfew,readwrite own/ own0\n")
    assert command("check", str(member.directory)).code == 0
    assert command("recover", str(member.directory), "--yes").code == 0
    restored = tmp_path / "restored"
    saved = str(tmp_path / "saved.db")
    assert command("snapshot", "restore", saved, f"--data-dir={restored}").code == 0
    for directory in (restored, member.directory):
        with one_running(one(directory, CHEAP)) as alone:
            cluster.members[0] = alone
            assert cluster.ctl(alone, "user", "list").split() == ["ann", "root"]
            assert refusal(cluster, 0, "get", "a") == "Error: etcdserver: user name is empty"


def test_trine_logs_in_with_the_options_and_variables_of_etcdctl(
    tmp_path: Path, etcdctl: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with one_running(one(tmp_path / "m", CHEAP)) as member:
        cluster = Cluster(tmp_path, etcdctl, [member])
        at = f"--endpoints={member.endpoint}"
        assert command("status", at, ROOT).code == 0  # before there are users, as etcdctl
        introduce(cluster)
        refused = f"trine status: {member.endpoint}: INVALID_ARGUMENT: etcdserver: "
        assert command("status", at).err == f"{refused}user name is empty\n"
        wrong = command("status", at, "--user=root", "--password=wrong")
        assert wrong.err == f"{refused}authentication failed, invalid user ID or password\n"
        assert command("status", at, "--user=root", stdin="secret\n").code == 0
        monkeypatch.setenv("ETCDCTL_USER", "root")
        monkeypatch.setenv("ETCDCTL_PASSWORD", "secret")
        for words in (("status",), ("member", "list"), ("snapshot", "save", str(tmp_path / "s"))):
            assert command(*words, at).code == 0, words


def test_the_common_name_of_a_client_certificate_is_its_user(tmp_path: Path, etcdctl: Path) -> None:
    authority, (port,) = Authority(tmp_path), free_ports(1)
    server = authority.issue("server", "127.0.0.1", "localhost")
    url = f"https://127.0.0.1:{port}"
    flags = (
        CHEAP, f"--cert-file={server.cert_file}", f"--key-file={server.key_file}",
        f"--trusted-ca-file={authority.ca_file}", "--client-cert-auth",
    )  # fmt: skip

    def say(name: str, *words: str) -> str:
        """Call etcdctl with a certificate of this name; its last line."""
        files = authority.issue(name, name, common_name=name)
        shown = f"--cacert={authority.ca_file}", f"--cert={files.cert_file}"
        call = [str(etcdctl), f"--endpoints={url}", *shown, f"--key={files.key_file}", *words]
        done = subprocess.run(call, capture_output=True, text=True, timeout=60, check=False)
        return (done.stdout + done.stderr).splitlines()[-1]

    # The plain URL is for readiness alone.
    (plain,) = free_ports(1)
    urls = f"--listen-client-urls=http://127.0.0.1:{plain},{url}"
    with one_running(one(tmp_path / "data", *flags, urls, port=plain)):
        for words in SETUP:
            say("root", *words.split())
        assert say("root", "user", "add", "cert", "--no-password") == "User cert created"
        say("root", "user", "grant-role", "cert", "few")
        assert say("cert", "put", "own/a", "1") == "OK"
        assert say("cert", "put", "other/a", "1") == "Error: etcdserver: permission denied"
        assert say("stranger", "put", "own/a", "1") == "Error: etcdserver: permission denied"
        assert say("cert", ROOT, "put", "other/a", "1") == "OK"


def test_users_wait_until_every_member_runs_a_release_that_has_them(
    tmp_path: Path, etcdctl: Path
) -> None:
    try:
        released = lay_out(tmp_path / "released")
    except AbsentError as error:
        pytest.skip(str(error))
    cluster = Cluster.of(tmp_path, etcdctl, 3)
    old = cluster.members[2]
    old.checkout = released
    with running(cluster):
        early = refusal(cluster, 0, "user", "add", "root:secret")
        assert "once all members of the cluster run a release that has them" in early
        assert cluster.ctl(old, "put", "k", "v") == "OK\n"
        assert old.stop() == 0
        old.checkout = CHECKOUT
        old.start()
        cluster.wait_equal()
        introduce(cluster)
        assert old.stop() == 0
        old.checkout = released
        old.start(wait=False)
        assert old.wait_ended() != 0
