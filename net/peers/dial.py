"""Dials other members, each attempt in its own thread.

A thread resolves, connects and does the TLS handshake within `timeout_s`, then ends. There is one
attempt at a time for each member, so there are never more threads than members. A new connection
waits until the owner calls `deliver` in its turn. Connections without TLS leave this machine only
if explicitly allowed.
"""

import socket
import ssl
import threading
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Final
from urllib.parse import urlsplit

from attrs import define, field, frozen

from net.peers.hello import Contact
from net.peers.identity import is_loopback
from net.peers.limits import DIAL_S_MAX
from net.peers.mesh import Dialled
from net.transport.application import Codec
from net.transport.listen import KEEPALIVE_S, PeerInfo, Role
from net.transport.tls import CertificateNames, TlsConfigError, certificate_names

_SECURE: Final = ("https", "unixs")

Adopt = Callable[[socket.socket, PeerInfo, Codec], None]
Judge = Callable[[CertificateNames], str | None]


class DialError(Exception):
    """A URL cannot be dialled; the text says why."""


@frozen(eq=False, repr=False)
class OpenSocket:
    """A socket that was opened to a member, after the TLS handshake."""

    sock: socket.socket
    info: PeerInfo
    take: Adopt

    def adopt(self, codec: Codec) -> None:
        """Serve the connection with this codec from now on."""
        self.take(self.sock, self.info, codec)

    def abandon(self) -> None:
        """Close the socket unused."""
        self.sock.close()


@define(eq=False, repr=False)
class SocketDialler:
    """Dials members over the operating system's sockets."""

    context: Callable[[], ssl.SSLContext] | None
    """Returns the TLS context of an attempt; None without certificates."""
    judge: Judge
    """Returns why the other end's certificate is refused; None if it is accepted."""
    adopt: Adopt
    """Serves a connection from now on."""
    is_plain_allowed: bool = False
    """Whether a connection without TLS may leave this machine."""
    wake: Callable[[], None] = field(kw_only=True)
    """Makes the owner call `deliver` soon. The threads of the attempts call it."""
    timeout_s: float = field(default=DIAL_S_MAX, kw_only=True)
    is_automatic: bool = field(default=False, kw_only=True)
    """Whether `context` accepts any certificate."""
    _finished: deque[Callable[[], None]] = field(factory=deque[Callable[[], None]], init=False)
    _lock: threading.Lock = field(factory=threading.Lock, init=False)
    _is_closed: bool = field(default=False, init=False)

    def start(self, wake: Callable[[], None]) -> None:
        """Prepare nothing: each attempt has its own thread, and the constructor got `wake`."""

    def dial(self, contact: Contact, done: Callable[[Dialled | str], None]) -> None:
        """Start an attempt in a thread: the member's URLs in order, until one succeeds."""
        run = partial(self._run, contact, done)
        threading.Thread(target=run, name=f"trine-dial-{contact.id:x}", daemon=True).start()

    def deliver(self) -> None:
        """Call `done` of each attempt that has ended."""
        while self._finished:
            self._finished.popleft()()

    def close(self) -> None:
        """Reject further connections. The threads end by themselves and close what they open."""
        with self._lock:
            self._is_closed = True
        self.deliver()

    def _run(self, contact: Contact, done: Callable[[Dialled | str], None]) -> None:
        faults: list[str] = []
        for url in contact.urls:
            try:
                opened = self._dial(url)
            except (OSError, ValueError, TlsConfigError, DialError) as error:
                faults.append(f"{url}: {error}")
                continue
            with self._lock:
                if self._is_closed:
                    opened.abandon()
                else:
                    self._finished.append(partial(done, opened))
            self.wake()
            return
        self._finished.append(partial(done, "; ".join(faults)))
        self.wake()

    def _dial(self, url: str) -> OpenSocket:
        parts = urlsplit(url)
        is_secure = parts.scheme in _SECURE
        self._check(url, parts.scheme, parts.hostname or "")
        sock = _connect(parts.scheme, parts.hostname or "", parts.port or 0, url, self.timeout_s)
        try:
            names = CertificateNames()
            if is_secure:
                assert self.context is not None, "INV-PEER-JUDGED"
                context = self.context()
                sock.getpeername()  # Raises if it was reset meanwhile: `wrap_socket` would leak it.
                secure = context.wrap_socket(sock, server_hostname=parts.hostname)
                sock = secure
                names = certificate_names(secure)
                refused = self.judge(names)
                if refused is not None:
                    raise DialError(refused)
        except BaseException:
            sock.close()
            raise
        info = PeerInfo(
            parts.netloc or parts.path,
            Role.PEER,
            url,
            is_secure=is_secure,
            common_name=names.common_name,
            names=names.all,
            is_automatic=is_secure and self.is_automatic,
        )
        return OpenSocket(sock, info, self.adopt)

    def _check(self, url: str, scheme: str, host: str) -> None:
        if scheme not in (*_SECURE, "http", "unix") or not url.isprintable():
            raise DialError(f"unsupported peer URL {url}")
        if scheme in _SECURE:
            if self.context is None:
                raise DialError("the URL requires TLS, but this member has no --peer-cert-file")
        elif scheme == "http" and not (self.is_plain_allowed or is_loopback(host)):
            raise DialError("connections to other machines need TLS, or --peer-plaintext")


def _connect(scheme: str, host: str, port: int, url: str, timeout_s: float) -> socket.socket:
    if scheme in ("unix", "unixs"):
        path = url.partition("://")[2]
        sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        try:
            sock.settimeout(timeout_s)
            sock.connect("\0" + path[1:] if path.startswith("@") else path)
        except OSError:
            sock.close()
            raise
        return sock
    sock = socket.create_connection((host, port), timeout=timeout_s)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, KEEPALIVE_S)
    return sock
