"""A TLS link reads all records that have arrived, and loses no end behind them."""

import os
import select
import socket
import ssl
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

from net.observe.telemetry import SILENT
from net.transport.listen import PeerInfo
from net.transport.sockets import TLS_RECORDS_MAX, EpollSockets, Link
from tests.support.certificates import Authority, client_context

Ends = tuple[Link, ssl.SSLSocket]


@pytest.fixture(scope="module")
def contexts(tmp_path_factory: pytest.TempPathFactory) -> tuple[ssl.SSLContext, ssl.SSLContext]:
    authority = Authority(tmp_path_factory.mktemp("certificates"))
    issued = authority.issue("server", "localhost")
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.load_cert_chain(issued.cert_file, issued.key_file)
    return server, client_context(authority.ca_file)


@pytest.fixture
def ends(contexts: tuple[ssl.SSLContext, ssl.SSLContext]) -> Iterator[Ends]:
    """Return a link and its client. On a unix socket, what was sent has arrived."""
    near, far = socket.socketpair()
    with ThreadPoolExecutor(1) as thread:
        accepted = thread.submit(contexts[0].wrap_socket, near, server_side=True)
        client = contexts[1].wrap_socket(far, server_hostname="localhost")
    sockets = EpollSockets([], SILENT)
    with client:
        yield sockets.adopt(accepted.result(), PeerInfo("@")), client
    sockets.close()


def is_readable(link: Link) -> bool:
    poll = select.poll()
    poll.register(link.handle, select.POLLIN)
    return bool(poll.poll(0))


def test_short_records_that_wait_are_read_together(ends: Ends) -> None:
    link, client = ends
    for record in (b"one", b"two", b"three"):
        client.send(record)
    assert [link.recv(100), link.recv(100)] == [b"onetwothree", None]


def test_one_read_takes_only_so_many_records(ends: Ends) -> None:
    link, client = ends
    for _ in range(TLS_RECORDS_MAX + 2):
        client.send(b"x")
    assert [link.recv(1000), link.recv(1000)] == [b"x" * TLS_RECORDS_MAX, b"xx"]


def test_what_a_read_leaves_is_reported_again(ends: Ends) -> None:
    link, client = ends
    client.send(b"first")
    client.send(b"second")
    assert (link.recv(2), is_readable(link), link.recv(2)) == (b"first", True, b"second")


def test_a_close_notify_behind_records_ends_the_next_read(ends: Ends) -> None:
    link, client = ends
    client.send(b"last")
    client.setblocking(False)
    with suppress(ssl.SSLWantReadError):  # It waits for the other close_notify.
        client.unwrap()
    assert (link.recv(100), is_readable(link), link.recv(100)) == (b"last", True, b"")


def test_a_damaged_record_behind_good_ones_fails_the_next_read(ends: Ends) -> None:
    link, client = ends
    client.send(b"good")
    os.write(client.fileno(), b"\x17\x03\x03\x00\x20" + bytes(32))
    assert (link.recv(100), is_readable(link)) == (b"good", True)
    with pytest.raises(ssl.SSLError, match=r"(?i)bad.record.mac"):
        link.recv(100)


def test_several_records_are_sent_on_a_socket_that_has_no_cork(ends: Ends) -> None:
    link, client = ends
    data = os.urandom(40_000)
    assert link.send(memoryview(data)) == len(data)
    with client.makefile("rb") as received:
        assert received.read(len(data)) == data
