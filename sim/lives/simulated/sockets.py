"""The sockets of all processes of a life: what the shipped code uses of `socket` and `selectors`.

A TLS handshake is real, and runs in memory at once, with the contexts of both ends. The bytes after
it are not encrypted. No process can reach a real socket.
"""

import errno
import io
import ssl
from collections.abc import Callable, Sequence
from contextlib import suppress
from contextvars import ContextVar
from functools import partial
from typing import Any, Final, NamedTuple

import trio

from net.transport.handshake import admitted
from net.transport.listen import Listener, ListenError, ListenUrl, PeerInfo
from sim.environment.streams import End, Way, pair
from sim.environment.world import World
from sim.lives.simulated.threads import Bell, block

_DELAY_US: Final = 400
_WINDOW_BYTES: Final = 1 << 20
_NO_CHECK_TIME: Final = 0x200000
"""OpenSSL's X509_V_FLAG_NO_CHECK_TIME: it reads the real clock, not the simulated one."""


class Host:
    """The sockets of one process, and the network that they are on."""

    def __init__(
        self,
        world: World,
        ports: dict[str, "Port"],
        address: str,
        woken: Callable[[], None],
    ) -> None:
        self.world = world
        self.ports = ports
        """What listens anywhere, by host and port or by path."""
        self.address = address
        self.woken = woken
        self.ends: list[End] = []
        self.is_dead = False

    def close(self) -> None:
        """Close all sockets, as the end of the process does."""
        self.is_dead = True
        for port in [each for each in self.ports.values() if each.host is self]:
            port.close()
        for end in self.ends:
            end.close()


HOST: Final = ContextVar[Host]("HOST")
"""Of the process whose task or thread runs."""


class Port:
    """A listening socket."""

    def __init__(self, url: ListenUrl, **_options: bool) -> None:
        """Bind. Raises ListenError."""
        self.host, self._url = HOST.get(), url
        self._name = url.path or f"{url.host}:{url.port}"
        self.listener: Listener | None = None
        self.arrived: Callable[[Socket], None] = Socket.close
        self.backlog: list[Socket] = []
        if self._name in self.host.ports:
            raise ListenError(f"cannot listen on {url}: address already in use")
        if not self.host.is_dead:
            self.host.ports[self._name] = self

    def listen(self, _backlog: int) -> None:
        """Does nothing: it listens from its creation on."""

    def setblocking(self, _blocks: bool) -> None:
        """Does nothing: `accept` is called only when a connection waits."""

    def getsockname(self) -> tuple[str, int]:
        """Return host and port."""
        return self._url.host, self._url.port

    def accept(self) -> tuple["Socket", str]:
        """Return the next connection of `backlog`."""
        accepted = self.backlog.pop(0)
        return accepted, accepted.info.address

    def close(self) -> None:
        """Stop listening."""
        if self.host.ports.get(self._name) is self:
            del self.host.ports[self._name]
        while self.backlog:
            self.backlog.pop().close()


class Socket:
    """A blocking TCP or Unix socket; after `secured`, also what an `ssl.SSLSocket` tells."""

    def __init__(self, *_kind: int, host: Host | None = None) -> None:
        self._host = host or HOST.get()
        self._bell = Bell(self._host.woken)
        self._timeout_s: float | None = None
        self._port: Port | None = None
        """Where it is connected to, until the handshake has handed the other end over."""
        self._far: Socket
        self._tls: ssl.SSLObject | None = None
        self._readers = 0
        self._is_closed = True
        self.end: End
        self.info = PeerInfo("")
        """At an accepted socket: who has connected."""

    def __enter__(self) -> "Socket":
        return self

    def __exit__(self, *_error: object) -> None:
        self.close()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._tls, name)

    def connect(self, name: str) -> None:
        """Connect to a host and port, or to a path. Raises ConnectionRefusedError."""
        host = self._host
        block(trio.sleep, 2 * _DELAY_US / 1e6)
        port = host.ports.get(name)
        if port is None or port.listener is None or host.is_dead:
            raise ConnectionRefusedError(errno.ECONNREFUSED, "Connection refused")
        chance = host.world.chance("network")
        ways = (Way(host.world, chance, _DELAY_US, window_bytes=_WINDOW_BYTES) for _ in "ab")
        self._far, self._port = Socket(host=port.host), port
        for socket, end in zip((self, self._far), pair(*ways), strict=True):
            socket._take(end)
        if port.listener.tls is None:
            self._arrive(PeerInfo(f"{host.address}:1", port.listener.role, str(port.listener.url)))

    def secured(self, context: ssl.SSLContext, server_name: str | None) -> "Socket":
        """Do the handshake of a client; at an accepted socket it is done. Raises ssl.SSLError."""
        if self._tls is not None:
            return self
        listener = None if self._port is None else self._port.listener
        if listener is None or listener.tls is None:
            raise ssl.SSLError(1, "wrong version number")
        theirs, up, down = listener.tls.context(), ssl.MemoryBIO(), ssl.MemoryBIO()
        for each in (context, theirs):
            each.verify_flags |= _NO_CHECK_TIME
        client = self._tls = context.wrap_bio(down, up, server_hostname=server_name)
        server = self._far._tls = theirs.wrap_bio(up, down, server_side=True)
        for _ in range(2):
            with suppress(ssl.SSLWantReadError):
                client.do_handshake()
            try:
                server.do_handshake()
            except ssl.SSLWantReadError:
                continue
            except ssl.SSLError:
                break  # As in TLS 1.3, the client learns of it when it reads.
            if isinstance(info := admitted(server, listener, f"{self._host.address}:1"), PeerInfo):
                self._arrive(info)
        if self._port is not None:
            self._refuse()
        return self

    def settimeout(self, timeout_s: float | None) -> None:
        """Set how long a call may block."""
        self._timeout_s = timeout_s

    def setsockopt(self, *_option: int) -> None:
        """Does nothing."""

    def getpeername(self) -> str:
        """Return nothing of use; a real socket raises here if it was reset."""
        return ""

    def sendall(self, data: bytes) -> None:
        """Send all of it. Raises ConnectionResetError and TimeoutError."""
        if self._port is not None:
            self._refuse()  # It speaks no TLS to a listener that demands it.
        while data := data[self.end.send(data) :]:
            self._wait(lambda: self.end.room() > 0 or self.end.error is not None)

    def recv(self, size: int) -> bytes:
        """Return what has arrived; b"" at the end. Raises ConnectionResetError and TimeoutError."""
        self._wait(lambda: self.end.is_readable() or self.end.is_gone)
        return self.end.recv(size) or b""

    def makefile(self, _mode: str) -> io.BufferedReader:
        """Return a reader, which keeps the connection open until it is closed too."""
        self._readers += 1
        return io.BufferedReader(_Reader(self.recv, self._reader_closed))

    def close(self) -> None:
        """Close the connection."""
        was_open, self._is_closed = not self._is_closed, True
        if was_open and not self._readers:
            self.end.close()

    def _reader_closed(self) -> None:
        self._readers -= 1
        if self._is_closed and not self._readers:
            self.end.close()

    def _take(self, end: End) -> None:
        self.end, self._is_closed, end.changed = end, False, self._bell.ring
        self._host.ends = [each for each in self._host.ends if not each.is_gone] + [end]

    def _arrive(self, info: PeerInfo) -> None:
        assert self._port is not None, "it is connected"
        port, self._port, self._far.info = self._port, None, info
        self._host.world.after_us(0, partial(port.arrived, self._far))

    def _refuse(self) -> None:
        self._port = None
        self._far.end.abort()

    def _wait(self, condition: Callable[[], bool]) -> None:
        if not self._bell.wait(condition, self._timeout_s):
            raise TimeoutError("timed out")


class _Reader(io.RawIOBase):
    def __init__(self, recv: Callable[[int], bytes], closed: Callable[[], None]) -> None:
        self._recv, self._on_close = recv, closed

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        data = self._recv(len(buffer))
        buffer[: len(data)] = data
        return len(data)

    def close(self) -> None:
        if not self.closed:
            self._on_close()
        super().close()


def create_connection(address: tuple[str, int], timeout: object = None, *_source: object) -> Socket:
    """Do as `socket.create_connection`."""
    socket = Socket()
    socket.settimeout(timeout if isinstance(timeout, int | float) else None)
    socket.connect(f"{address[0]}:{address[1]}")
    return socket


def wrap_socket(
    context: ssl.SSLContext, socket: Socket, server_hostname: str | None = None, **_options: bool
) -> Socket:
    """Do as `ssl.SSLContext.wrap_socket`."""
    return socket.secured(context, server_hostname)


class _Key(NamedTuple):
    data: Listener


class Selector:
    """Waits for connections to listeners, as `selectors.DefaultSelector` does."""

    def __init__(self) -> None:
        self._ports: list[Port] = []
        self._bell = Bell(HOST.get().woken)

    def __enter__(self) -> "Selector":
        return self

    def __exit__(self, *_error: object) -> None:
        """The listeners are closed next."""

    def register(self, port: Port, _events: int, listener: Listener) -> None:
        """Wait for this listener too."""

        def arrived(socket: Socket) -> None:
            port.backlog.append(socket)
            self._bell.ring()

        port.listener, port.arrived = listener, arrived
        self._ports.append(port)

    def select(self, timeout_s: float) -> Sequence[tuple[_Key, int]]:
        """Return the listeners that have a connection."""
        self._bell.wait(lambda: any(each.backlog for each in self._ports), timeout_s)
        return [(_Key(each.listener), 1) for each in self._ports if each.backlog and each.listener]
