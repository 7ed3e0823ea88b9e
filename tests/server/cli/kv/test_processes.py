"""The commands as processes: terminals, pipes, signals, restarts of the member, TLS and users."""

import os
import pty
import signal
import tty

import pytest

from jepsen.environment.ports import free_ports
from net.pb import auth_pb2
from server.client import calls
from tests.support.certificates import Authority
from tests.support.kv_commands import TRINE, Ended, call, read_until, started
from tests.support.members import running, trine
from tests.support.waiting import PATIENCE_S

pytestmark = pytest.mark.full


def test_a_terminal_gets_no_control_character_but_newline_and_tab(member):
    at = f"--endpoints={member.endpoint}"
    call("put", at, b"tty/\x1b]0;x\x07\n\xc2\x9b", stdin="é\tb\n\r\0\x7f\u202e".encode() + b"\x9b")
    ours, theirs = pty.openpty()
    tty.setraw(theirs)
    with started(*TRINE, "get", at, "tty/", "--prefix", stdout=theirs, stderr=theirs):
        shown = read_until(ours, b"unchanged\n").decode()
    os.close(ours)
    os.close(theirs)
    assert shown == (
        "tty/\\x1b]0;x\\x07\\n\\x9b\né\tb\n\\r\\x00\\x7f\\u202e\\x9b\n"
        "trine get: bytes that are not text are shown as escapes; a pipe or a file gets them "
        "unchanged\n"
    )


def test_a_watch_prints_each_event_once_through_restarts_and_ends_on_ctrl_c(tmp_path):
    with running(trine(tmp_path / "m")) as member:
        at = f"--endpoints={member.endpoint}"
        call("put", at, b"\xff", "0")
        # In a background job of a shell, SIGINT is ignored, and child processes inherit that.
        heard = ("env", "--default-signal=INT")
        with started(*heard, *TRINE, "watch", at, b"\xff", "--rev=1") as watch:
            out = watch.stdout.fileno()
            assert read_until(out, b"0\n") == b"PUT\n\xff\n0\n"
            for end in (member.kill, member.stop):
                end()
                watch.send_signal(signal.SIGSTOP)  # So that it misses the next changes.
                member.start()
                call("del", at, b"\xff")
                call("put", at, b"\xff", "1")
                watch.send_signal(signal.SIGCONT)
                assert read_until(out, b"1\n") == b"DELETE\n\xff\n\nPUT\n\xff\n1\n"
            watch.send_signal(signal.SIGINT)
            rest, notes = watch.communicate(timeout=PATIENCE_S)
    assert (watch.returncode, rest) == (130, b"")
    assert notes.decode().splitlines()[1::2] == [
        f"trine watch: resumed on {member.endpoint} at revision {revision}" for revision in (3, 5)
    ]


@pytest.mark.parametrize("command", ["get", "watch"])
def test_a_closed_pipe_ends_the_command_silently(member, command):
    at, key = f"--endpoints={member.endpoint}", f"pipe/{command}"
    # The read fails in a write; the watch has written all, and waits for an event.
    told = call("put", at, key, "-w", "fields", stdin=b"v" * (1 << 20 if command == "get" else 1))
    revision = told.out.split()[8].decode()
    with started(*TRINE, command, at, key, f"--rev={revision}") as process:
        assert process.stdout.read(1)
        process.stdout.close()
        assert (process.wait(PATIENCE_S), process.stderr.read()) == (141, b"")


def test_output_that_cannot_be_written_is_an_error(member):
    words = (*TRINE, "put", f"--endpoints={member.endpoint}", "full", "v")
    with open("/dev/full", "wb") as full, started(*words, stdout=full) as process:
        assert (process.wait(PATIENCE_S), process.stderr.read().decode()) == (
            1,
            "trine put: the request succeeded, but its output is incomplete: "
            "No space left on device.\n",
        )


def test_tls_and_users_work_with_the_flags_of_etcdctl(tmp_path):
    authority, (plain, port) = Authority(tmp_path), free_ports(2)
    server, own = authority.issue("server", "127.0.0.1"), authority.issue("client", "client")
    flags = (
        f"--listen-client-urls=http://127.0.0.1:{plain},https://127.0.0.1:{port}",
        f"--cert-file={server.cert_file}", f"--key-file={server.key_file}",
        f"--trusted-ca-file={authority.ca_file}", "--bcrypt-cost=4",
    )  # fmt: skip
    tls = f"--endpoints=127.0.0.1:{port}", f"--cacert={authority.ca_file}"
    known = *tls, f"--cert={own.cert_file}", f"--key={own.key_file}"
    with running(trine(tmp_path / "m", *flags, port=plain)) as member:
        access = calls.Access((member.endpoint,), None, None, None, 60)
        user = auth_pb2.AuthUserAddRequest(name="root", password="secret")
        role = auth_pb2.AuthUserGrantRoleRequest(user="root", role="root")
        with calls.connected(access, member.endpoint) as connection:
            connection.ask("Auth/UserAdd", user.SerializeToString(), bytes)
            connection.ask("Auth/UserGrantRole", role.SerializeToString(), bytes)
            connection.ask("Auth/AuthEnable", b"", bytes)
        assert call("put", "k", "v", *known, "--user=root:secret") == Ended(0, b"OK\n")
        assert call("get", "k", *known, "--user=root", "--password=secret") == Ended(0, b"k\nv\n")
        refused = [
            call("get", "k", *tls, "--command-timeout=1ms"),
            call("get", "k", *known),
            call("watch", "k", *known),
            call("get", "k", *known, "--user=root:wrong"),
        ]
    assert [(each.code, each.err.rpartition("; ")[2].partition(".")[0]) for each in refused] == [
        (1, "if the member requires a client certificate, give --cert and --key"),
        (1, "give --user, or a client certificate that names a user"),
        (5, "give --user, or a client certificate that names a user"),
        (2, "check --user and --password"),
    ]
