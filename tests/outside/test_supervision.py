"""A member under a service manager: systemd's protocol, signals, and work as process 1."""

import json
import os
import resource
import shutil
import signal
import socket
import subprocess
import sys
from collections.abc import Generator
from pathlib import Path

import pytest

from jepsen.environment.ports import free_ports
from server.process.stopping import STOP_SIGNALS
from tests.support.clusters import Cluster
from tests.support.members import CHECKOUT, Member, running, trine
from tests.support.waiting import PATIENCE_S, until

pytestmark = pytest.mark.full

READY = "ready to serve client requests"


@pytest.fixture
def manager(monkeypatch: pytest.MonkeyPatch) -> Generator[socket.socket]:
    """Listen as a service manager at an abstract address; members started now get that address."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sock:
        sock.settimeout(PATIENCE_S)
        sock.bind(f"\0trine-{os.getpid()}")
        monkeypatch.setenv("NOTIFY_SOCKET", f"@trine-{os.getpid()}")
        yield sock


def heard_until(sock: socket.socket, wanted: str) -> list[str]:
    """Return the messages up to the first with this line."""
    heard = [sock.recv(4096).decode()]
    while wanted not in heard[-1].split("\n"):
        heard.append(sock.recv(4096).decode())
    return heard


def test_a_member_is_ready_once_requests_are_answered(
    tmp_path: Path, manager: socket.socket, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = Cluster.of(tmp_path, Path("etcdctl"), 2)
    first, second = cluster.members
    waiting = "STATUS=waiting for a leader: a majority of the voting members must be running"
    try:
        first.start(wait=False)
        heard_until(manager, waiting)
        # Its port accepts connections, but requests get no answer yet.
        until(lambda: is_listening(first), "its port stays closed")
        assert first.log_lines(READY) == []
        monkeypatch.delenv("NOTIFY_SOCKET")
        second.start(wait=False)
        heard = heard_until(manager, "READY=1")
        assert all(waiting in message for message in heard[:-1])
        assert len(first.log_lines(READY)) == 1
    finally:
        cluster.kill()


def is_listening(member: Member) -> bool:
    """Return whether a client can connect."""
    host, _, port = member.endpoint.partition(":")
    with socket.socket() as sock:
        return sock.connect_ex((host, int(port))) == 0


def test_a_member_gives_signs_of_life_and_says_when_it_stops(
    tmp_path: Path, manager: socket.socket, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("WATCHDOG_USEC", "400000")
    with running(trine(tmp_path / "d")) as member:
        heard_until(manager, "READY=1")
        heard_until(manager, "WATCHDOG=1")
        heard_until(manager, "WATCHDOG=1")
        assert member.stop() == 0
        heard_until(manager, "STOPPING=1")


@pytest.mark.parametrize("number", STOP_SIGNALS)
def test_each_signal_that_stops_it_lets_it_close_its_store(
    tmp_path: Path, number: signal.Signals
) -> None:
    with running(trine(tmp_path / "d")) as member:
        os.kill(member.pid, number)
        assert member.wait_ended() == 0
        assert [line["signal"] for line in member.log_lines("stopping")] == [number.name]
        assert len(member.log_lines("stopped")) == 1


def test_a_hangup_is_logged_and_a_watchdog_kill_leaves_the_stacks(tmp_path: Path) -> None:
    with running(trine(tmp_path / "d")) as member:
        os.kill(member.pid, signal.SIGHUP)
        until(lambda: "finished the reload after SIGHUP" in member.log_text(), "it is not logged")
        assert json.loads(member.get("/health"))["health"] == "true"
        resource.prlimit(member.pid, resource.RLIMIT_CORE, (0, 0))
        os.kill(member.pid, signal.SIGABRT)
        assert member.wait_ended() == -signal.SIGABRT
        assert " in serve\n" in member.log_text().partition("Fatal Python error: Aborted")[2]


@pytest.mark.parametrize("number", STOP_SIGNALS)
def test_a_member_that_still_looks_for_its_cluster_can_be_stopped(
    tmp_path: Path, number: signal.Signals
) -> None:
    own, other = free_ports(2)
    (tmp_path / "init.yaml").write_text(
        f"Address: 127.0.0.1:{own}\nCluster:\n- 127.0.0.1:{other}\n"
    )
    command = [sys.executable, "-m", "server.main", "serve", f"--storage-dir={tmp_path}"]
    command += ["--enable-tls=false", "--listen=tcp://127.0.0.1:0"]
    member = Member("n", command, tmp_path, "", log=tmp_path.with_suffix(".log"))
    member.start(wait=False)
    try:
        until(lambda: bool(member.log_lines("cannot join yet; retrying")), member.log_text())
        os.kill(member.pid, number)
        assert member.wait_ended() == 0
    finally:
        member.kill()


@pytest.mark.peer
@pytest.mark.skipif(shutil.which("systemd-analyze") is None, reason="there is no systemd here")
def test_systemd_takes_the_unit_of_the_documents(tmp_path: Path) -> None:
    page = (CHECKOUT / "docs" / "OPERATIONS.md").read_text(encoding="utf-8")
    unit = page.partition("```ini\n")[2].partition("```")[0]
    program = Path(sys.executable).with_name("trine")
    path = tmp_path / "trine.service"
    path.write_text(unit.replace("/opt/trine/bin/trine", str(program)))
    told = subprocess.run(["systemd-analyze", "verify", path], capture_output=True, text=True)
    assert (told.returncode, told.stdout + told.stderr) == (0, "")
