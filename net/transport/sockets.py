"""The sockets port, which is the reactor's interface to the network, and its epoll implementation.

It passes bytes and readiness, and never interprets the bytes. A TLS link is handed out only after
its handshake, with an accepted client certificate. The simulator has its own `Sockets` and `Link`.

Only `Sockets.wait` lets another task run, and only `poll` blocks.
"""

from __future__ import annotations

import errno
import os
import select
import socket
import ssl
import threading
import time
from array import array
from collections import deque
from collections.abc import Sequence
from contextlib import suppress
from fcntl import ioctl
from termios import FIONREAD
from typing import Final, Protocol

import trio

from net.observe.telemetry import Logger
from net.transport.boundary import NO_BOUNDARY, Boundary
from net.transport.handshake import Handshakes
from net.transport.listen import Listener, PeerInfo, Role
from net.transport.syncer import Jobs

READ: Final = select.EPOLLIN
"""There is input: bytes, the end of the stream, or an error."""
WRITE: Final = select.EPOLLOUT

EVENTS_MAX: Final = 64
"""Limit of established connections read per turn; each costs at least 10 us."""
NEWCOMERS_MAX: Final = 8
"""Limit of new connections, those that no request was answered on yet, read per turn.

The first byte of each may cost 50 us, its end 25 us.
"""
ACCEPTS_MAX: Final = 4
"""Limit of connections accepted from one listener per turn; each costs 35 us."""
CONNECTIONS_MAX: Final = 20_000
ACCEPT_PAUSE_S: Final = 0.25
MEMBER_HANDSHAKES_MAX: Final = 64
"""Limit of concurrent handshakes on listeners for members. It is separate from `CONNECTIONS_MAX`,
so clients cannot lock out members, and strangers on a peer port cannot lock out clients."""
HANDSHAKE_THREADS: Final = max(1, min(4, (os.cpu_count() or 1) // 2))
"""On two cores, a second thread finishes a storm of RSA-4096 handshakes no sooner, and triples the
p99 latency of the established connections."""
UPKEEP_S: Final = 0.25
"""Longest delay after which `wait` notices an expired handshake or the end of an accept pause."""
TLS_RECORD_BYTES: Final = 16384
TLS_RECORDS_MAX: Final = 64
"""Limit of records in one read of a link; each costs 5 us, however short it is."""

_EXHAUSTED: Final = (errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM)
_OURS: Final = (errno.EBADF, errno.EFAULT, errno.EINVAL, errno.ENOTSOCK, errno.EOPNOTSUPP)
"""Errors of accept that only a bug in this module can cause."""


class Link(Protocol):
    """One established connection."""

    @property
    def handle(self) -> int:
        """The number by which `Sockets.poll` reports this link."""
        ...

    @property
    def peer(self) -> PeerInfo:
        """The client at the other end."""
        ...

    def recv(self, size: int) -> bytes | None:
        """Return about `size` bytes at most; b"" at the end; None if there is no input now.

        Raises OSError if the connection is lost.
        """
        ...

    def send(self, data: memoryview) -> int:
        """Send what the socket accepts and return its size, 0 if it accepts nothing now.

        The next call must begin with what was not sent. Raises OSError if the connection is lost.
        """
        ...

    def want(self, interest: int) -> None:
        """Set the events that `poll` reports: READ, WRITE, both or 0. A new link has READ."""
        ...

    def favour(self) -> None:
        """Mark the link as established: a request on it was answered. It now precedes new ones."""
        ...

    def shutdown(self) -> None:
        """Close the sending direction. The caller discards what the other end still sends."""
        ...

    def close(self) -> None:
        """Close the connection; it is not reported again."""
        ...


class Sockets(Protocol):
    """All connections of the client port, and the means to wait for them."""

    def poll(self, timeout_s: float) -> Sequence[tuple[int, int]]:
        """Return (handle, READ | WRITE) of ready links; block for at most `timeout_s`.

        Handles without a link stand for internal events (an accept, a wake). The caller ignores
        them, but they count as activity. Events that were not handled are reported again.
        """
        ...

    def accept(self) -> Link | None:
        """Return the next new connection; None if there is none."""
        ...

    async def wait(self, timeout_s: float) -> None:
        """Let other tasks run until a link may be ready or the timeout has passed."""
        ...

    def wake(self) -> None:
        """End a `poll` or `wait`; callable from any thread."""
        ...

    def stop_accepting(self) -> None:
        """Close the listeners; links and running handshakes continue."""
        ...

    def close(self) -> None:
        """Close all links, handshakes and listeners."""
        ...


class PlainLink:
    """A TCP or unix connection without TLS."""

    __slots__ = ("_interest", "_is_favoured", "_owner", "_sock", "handle", "peer")

    def __init__(self, owner: EpollSockets, sock: socket.socket, peer: PeerInfo) -> None:
        self._owner = owner
        self._sock = sock
        self._interest = READ
        self._is_favoured = False
        self.handle = sock.fileno()
        self.peer = peer

    def recv(self, size: int) -> bytes | None:
        try:
            return self._sock.recv(size)
        except BlockingIOError:
            return None

    def send(self, data: memoryview) -> int:
        try:
            return self._sock.send(data)
        except BlockingIOError:
            return 0

    def want(self, interest: int) -> None:
        if interest != self._interest:
            self._interest = interest
            self._owner.set_interest(self.handle, interest, favoured=self._is_favoured)

    def favour(self) -> None:
        if not self._is_favoured:
            self._is_favoured = True
            self._owner.favour(self.handle, self._interest)

    def shutdown(self) -> None:
        try:
            self._sock.shutdown(socket.SHUT_WR)
        except OSError as error:
            if error.errno != errno.ENOTCONN:  # The other end has already reset it.
                raise

    def close(self) -> None:
        self._owner.forget(self.handle, favoured=self._is_favoured)
        self._sock.close()


class TlsLink(PlainLink):
    """A connection whose TLS handshake is complete."""

    __slots__ = ("_failure", "_is_tcp", "_tls", "_unread")

    def __init__(self, owner: EpollSockets, sock: ssl.SSLSocket, peer: PeerInfo) -> None:
        super().__init__(owner, sock, peer)
        self._tls = sock
        self._is_tcp = sock.family != socket.AF_UNIX
        self._unread = array("i", [0])
        """Where the kernel writes how many bytes wait in the socket."""
        self._failure: OSError | None = None
        """An error that came behind records: the next `recv` raises it."""

    def recv(self, size: int) -> bytes | None:
        """Read the records that have arrived, until `size` or `TLS_RECORDS_MAX` is reached.

        OpenSSL returns one record per call. A client's requests often come in a record each, and
        must still share a turn.
        """
        if self._failure is not None:
            raise self._failure
        pieces: list[bytes] = []
        try:
            while piece := self._tls.recv(TLS_RECORD_BYTES):
                pieces.append(piece)
                size -= len(piece)
                # A read that finds nothing costs five times this question.
                ioctl(self.handle, FIONREAD, self._unread)
                if not self._unread[0] or size <= 0 or len(pieces) >= TLS_RECORDS_MAX:
                    break
            else:
                self._stay_readable()
        except (ssl.SSLWantReadError, ssl.SSLWantWriteError):
            if not pieces:
                return None
        except OSError as error:
            if not pieces:
                raise
            self._failure = error
            self._stay_readable()
        return b"".join(pieces)

    def send(self, data: memoryview) -> int:
        """Send until a record does not fit: OpenSSL writes one record per call."""
        size, sent = len(data), 0
        # Without the cork, each record is a packet of its own, and wakes the receiver.
        is_corked = size > 2 * TLS_RECORD_BYTES and self._is_tcp
        if is_corked:
            self._tls.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
        try:
            while sent < size:
                sent += self._tls.send(data[sent:])
        except (ssl.SSLWantWriteError, ssl.SSLWantReadError):
            pass
        if is_corked:
            self._tls.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 0)
        return sent

    def shutdown(self) -> None:
        """Send close_notify first: without it the other end would report a truncation."""
        # It fails if the other end's close_notify has not come, or the connection is lost: both
        # are fine.
        with suppress(OSError):
            self._tls.unwrap()
        super().shutdown()

    def _stay_readable(self) -> None:
        """Make `poll` report the link again: its end was read, and is not passed on yet."""
        with suppress(OSError):  # A connection that is reset is reported anyway.
            socket.socket.shutdown(self._tls, socket.SHUT_RD)


class EpollSockets:
    """`Sockets` over one epoll, which trio can wait for as a whole.

    New connections, those that no request was answered on yet, are in a second epoll inside the
    first. While established links are ready too, only every second poll reads new connections, and
    then at most `NEWCOMERS_MAX`. A reconnect storm therefore barely delays established clients.

    The listeners belong to this object, which closes them in `stop_accepting` or `close`.
    """

    def __init__(
        self,
        listeners: Sequence[Listener],
        log: Logger,
        *,
        connections_max: int = CONNECTIONS_MAX,
        handshake_timeout_s: float = 10.0,
        boundary: Boundary = NO_BOUNDARY,
    ) -> None:
        self._log = log
        self._connections_max = connections_max
        self._links: dict[int, PlainLink] = {}
        self._new: deque[PlainLink] = deque()
        self._paused_until_s: float | None = None
        self._epoll = select.epoll()
        self._newcomers = select.epoll()
        self._epoll.register(self._newcomers.fileno(), READ)
        self._are_waiting = False
        """Whether the last poll left out the new connections."""
        self._wake_lock = threading.Lock()
        self._wake_handle = os.eventfd(0, os.EFD_NONBLOCK | os.EFD_CLOEXEC)
        self._epoll.register(self._wake_handle, select.EPOLLIN)
        self._listeners = {listener.sock.fileno(): listener for listener in listeners}
        for handle in self._listeners:
            self._epoll.register(handle, select.EPOLLIN)
        is_secure = any(listener.tls is not None for listener in listeners)
        threads = HANDSHAKE_THREADS if is_secure else 0
        self._handshakes = Handshakes(
            self._epoll,
            Jobs("handshake", self.wake, threads=threads),
            log,
            now_s=time.monotonic,
            timeout_s=handshake_timeout_s,
            boundary=boundary,
        )

    def poll(self, timeout_s: float) -> Sequence[tuple[int, int]]:
        ready = self._epoll.poll(timeout_s, EVENTS_MAX)
        links = self._links
        crowd = False
        for handle, _ in ready:
            if handle not in links:
                crowd |= self._inner_work(handle)
        if crowd:
            crowd = self._are_waiting = not self._are_waiting and len(ready) > 1
            if not crowd:
                ready += self._newcomers.poll(0, NEWCOMERS_MAX)
        if self._handshakes.pending:
            self._handshakes.expire()
        if self._paused_until_s is not None and time.monotonic() >= self._paused_until_s:
            self._accept_again()
        return ready

    def accept(self) -> Link | None:
        return self._new.popleft() if self._new else None

    async def wait(self, timeout_s: float) -> None:
        if self._handshakes or self._paused_until_s is not None:
            timeout_s = min(timeout_s, UPKEEP_S)
        with trio.move_on_after(timeout_s):
            await trio.lowlevel.wait_readable(self._epoll.fileno())

    def wake(self) -> None:
        """Does nothing after `close`, because a helper thread may end later than the sockets."""
        with self._wake_lock:
            if self._wake_handle >= 0:
                os.eventfd_write(self._wake_handle, 1)

    def adopt(self, sock: socket.socket, peer: PeerInfo) -> Link:
        """Take over a socket that the caller has connected; its TLS handshake must be complete."""
        sock.setblocking(False)
        link = (
            TlsLink(self, sock, peer)
            if isinstance(sock, ssl.SSLSocket)
            else PlainLink(self, sock, peer)
        )
        self._meet(link)
        return link

    def exchange(self, old: Listener, new: Listener) -> None:
        """Close a listener, and accept from another instead. Its connections stay open."""
        del self._listeners[old.sock.fileno()]
        self._epoll.unregister(old.sock.fileno())
        old.close()
        self._listeners[new.sock.fileno()] = new
        self._epoll.register(new.sock.fileno(), select.EPOLLIN)

    def stop_accepting(self) -> None:
        for handle, listener in self._listeners.items():
            self._epoll.unregister(handle)
            listener.close()
        self._listeners.clear()
        self._paused_until_s = None

    def close(self) -> None:
        if self._epoll.closed:
            return
        self.stop_accepting()
        self._handshakes.close()
        for link in list(self._links.values()):
            link.close()
        self._newcomers.close()
        self._epoll.close()
        with self._wake_lock:
            os.close(self._wake_handle)
            self._wake_handle = -1

    def set_interest(self, handle: int, interest: int, *, favoured: bool) -> None:
        """Change the events that are reported for a link. Only links call this."""
        (self._epoll if favoured else self._newcomers).modify(handle, interest)

    def favour(self, handle: int, interest: int) -> None:
        """Move a link to the established connections. Only links call this."""
        if handle in self._links:
            self._newcomers.unregister(handle)
            self._epoll.register(handle, interest)

    def forget(self, handle: int, *, favoured: bool) -> None:
        """Remove a link that closes. Only links call this."""
        if self._links.pop(handle, None) is not None:
            (self._epoll if favoured else self._newcomers).unregister(handle)

    def _meet(self, link: PlainLink) -> None:
        self._links[link.handle] = link
        self._newcomers.register(link.handle, READ)

    def _inner_work(self, handle: int) -> bool:
        """Handle an internal event; return whether it says that new connections can be read."""
        if handle == self._newcomers.fileno():
            return True
        if handle in self._listeners:
            self._accept_from(self._listeners[handle])
        elif handle == self._wake_handle:
            os.eventfd_read(handle)
            self._handshakes.deliver()
        elif handle in self._handshakes:
            self._handshakes.ready(handle)
        while self._handshakes.done:
            sock, peer = self._handshakes.done.popleft()
            link = (
                TlsLink(self, sock, peer)
                if isinstance(sock, ssl.SSLSocket)
                else PlainLink(self, sock, peer)
            )
            self._epoll.unregister(link.handle)
            self._meet(link)
            self._new.append(link)
        return False

    def _accept_from(self, listener: Listener) -> None:
        is_member = listener.role is Role.PEER
        for _ in range(ACCEPTS_MAX):
            if is_member and self._handshakes.members_pending >= MEMBER_HANDSHAKES_MAX:
                self._refuse_one(listener)
                return
            if not is_member and len(self._links) + len(self._handshakes) >= self._connections_max:
                self._stop_for_now("connection limit reached", spares_members=True)
                return
            try:
                sock, address = listener.sock.accept()
            except BlockingIOError:
                return
            except OSError as error:
                if error.errno in _OURS:
                    raise
                if error.errno in _EXHAUSTED:
                    self._stop_for_now(os.strerror(error.errno).lower())
                    return
                continue  # It failed while it was in the queue; Linux reports that here.
            sock.setblocking(False)
            if listener.tls is not None:
                self._handshakes.begin(sock, listener, _name(address))
            else:
                peer = PeerInfo(_name(address), listener.role, str(listener.url))
                link = PlainLink(self, sock, peer)
                self._meet(link)
                self._new.append(link)

    def _refuse_one(self, listener: Listener) -> None:
        """Accept and close one connection on a listener for members; no cluster needs so many."""
        with suppress(OSError):
            listener.sock.accept()[0].close()
        self._log.warn_every(
            60_000, "closed a connection: too many open handshakes", listener=str(listener.url)
        )

    def _stop_for_now(self, reason: str, *, spares_members: bool = False) -> None:
        """Stop accepting for `ACCEPT_PAUSE_S`; waiting clients stay in the kernel's queue."""
        self._log.warn_every(60_000, "new connections wait: accepting is paused", reason=reason)
        self._paused_until_s = time.monotonic() + ACCEPT_PAUSE_S
        for handle, listener in self._listeners.items():
            if not (spares_members and listener.role is Role.PEER):
                self._epoll.modify(handle, 0)

    def _accept_again(self) -> None:
        self._paused_until_s = None
        for handle in self._listeners:
            self._epoll.modify(handle, select.EPOLLIN)


def _name(address: tuple[str, int] | str | bytes) -> str:
    """Format an address as Go does; "@" for the unnamed end of a unix socket."""
    if not isinstance(address, tuple):
        return "@"
    host, port = address[:2]
    if "." in host:
        host = host.removeprefix("::ffff:")  # A client of IPv4 at a listener for both families.
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
