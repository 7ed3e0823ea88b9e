"""Clients reach a unix listener by its path again, whatever has happened to the file."""

import json
import os
import shutil
import socket
import stat
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path

import pytest

from jepsen.nemesis.admin_requests import wait_until
from net.transport.listen import ListenUrl, Role, listen
from net.transport.socket_files import SocketFiles
from net.transport.sockets import EpollSockets
from tests.support.loopback import Lines
from tests.support.members import READY_S, running, trine

PATH = "current/kine.sock:12379"
URL = ListenUrl("unix", path=PATH)
MADE = "the socket file was deleted or replaced; made it again"
LOST = "the path of a socket no longer leads to this member: clients cannot connect"


class Served:
    def __init__(self) -> None:
        self._lines = Lines()
        listeners = [listen(URL, Role.GRPC), listen(ListenUrl("http", "127.0.0.1", 0))]
        self.sockets = EpollSockets(listeners, self._lines.log)
        self.look = SocketFiles(listeners, self.sockets.exchange, self._lines.log).look

    def is_reached(self) -> bool:
        with socket.socket(socket.AF_UNIX) as client:
            client.connect_ex(PATH)
            self.sockets.poll(0)
            link = self.sockets.accept()
        return link is not None and (link.peer.role, link.peer.url) == (Role.GRPC, str(URL))

    def said(self) -> list[str]:
        return [json.loads(line)["msg"] for line in self._lines.lines]


@pytest.fixture(autouse=True)
def _snap(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("100").mkdir()
    Path("current").symlink_to("100")


@pytest.fixture
def served() -> Iterator[Served]:
    made = Served()
    with closing(made.sockets):
        yield made


def turn(revision: str) -> None:
    Path("current").unlink()
    Path("current").symlink_to(revision)


def refresh() -> None:
    """Do as snapd: the copy has files of sockets, on which nothing listens."""
    shutil.copytree("100", "101", copy_function=lambda _, to: os.mknod(to, stat.S_IFSOCK | 0o700))
    turn("101")


def make_directory_anew() -> None:
    shutil.rmtree("100")
    Path("100").mkdir()


@pytest.mark.parametrize("harm", [refresh, Path(PATH).unlink, make_directory_anew])
def test_a_lost_file_is_made_again_once(served: Served, harm: Callable[[], None]) -> None:
    served.look()
    assert (served.is_reached(), served.said()) == (True, [])
    harm()
    assert not served.is_reached()
    served.look()
    served.look()
    assert (served.is_reached(), served.said()) == (True, [MADE])
    served.sockets.close()
    assert not Path(PATH).exists()


def test_the_revert_of_a_refresh_is_followed_too_and_connections_stay(served: Served) -> None:
    with socket.socket(socket.AF_UNIX) as client:
        client.connect(PATH)
        served.sockets.poll(0)
        link = served.sockets.accept()
        refresh()
        served.look()
        turn("100")
        served.look()
        client.sendall(b"still here")
        assert (link.recv(100), served.is_reached()) == (b"still here", True)


def test_another_server_keeps_the_path_until_it_ends(served: Served) -> None:
    Path(PATH).unlink()
    other = listen(URL)
    served.look()
    served.look()
    assert (other.has_its_file(), served.said()) == (True, [LOST])
    other.sock.close()
    served.look()
    assert (served.is_reached(), served.said()) == (True, [LOST, MADE])


def test_a_file_that_is_no_socket_stays(served: Served) -> None:
    Path(PATH).unlink()
    Path(PATH).write_text("data")
    served.look()
    assert (Path(PATH).read_text(), served.said()) == ("data", [LOST])


def test_a_missing_directory_is_waited_for(served: Served) -> None:
    turn("101")
    served.look()
    Path("101").mkdir()
    served.look()
    assert (served.is_reached(), served.said()) == (True, [LOST, MADE])


def test_a_member_that_stops_makes_no_file(served: Served) -> None:
    served.sockets.stop_accepting()
    served.look()
    assert (Path(PATH).exists(), served.said()) == (False, [])


@pytest.mark.full
def test_a_running_member_follows_a_refresh(tmp_path: Path) -> None:
    def answers() -> bool:
        with socket.socket(socket.AF_UNIX) as client:
            if client.connect_ex("current/s"):
                return False
            client.sendall(b"GET /livez HTTP/1.1\r\nHost: x\r\n\r\n")
            return client.recv(12) == b"HTTP/1.1 200"

    flag = f"--listen-metrics-urls=unix://{tmp_path}/current/s"
    with running(trine(tmp_path / "data", flag)):
        assert answers()
        refresh()
        assert wait_until(answers, READY_S)
