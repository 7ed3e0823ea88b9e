"""Runs the steps of TLS handshakes in threads, so that they never block the reactor.

At any time a socket belongs either to the epoll (armed once, waiting for bytes) or to a thread
(one `do_handshake` step), never to both. A slow or silent client therefore occupies no thread; it
is closed at its deadline. An RSA-4096 signature takes 4 ms: three apiservers that reconnect 73
sockets each would otherwise delay heartbeats until an election.

The first byte shows whether a client speaks TLS. An HTTP/1 client gets the answer of Go's
net/http, unless the listener serves clients without TLS too.
"""

from __future__ import annotations

import select
import socket
import ssl
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Final, TypeVarTuple

import attrs
import outcome

from net.observe.telemetry import Logger
from net.transport.boundary import FAILED, NO_BOUNDARY, Boundary, Entrance
from net.transport.certificates import key_fingerprint
from net.transport.listen import Listener, PeerInfo, Role
from net.transport.syncer import Jobs
from net.transport.tls import certificate_names

Ts = TypeVarTuple("Ts")

HANDSHAKE_TIMEOUT_S: Final = 10.0
"""etcd's tlsHandshakeTimeout."""
REJECTED_EVERY_MS: Final = 5_000
"""Any client can cause rejections, so the log has one line per interval, with a count."""

_TLS_HANDSHAKE_RECORD: Final = 0x16
_HTTP_METHODS: Final = (b"GET ", b"HEAD", b"POST", b"PUT ", b"DELE", b"OPTI", b"PATC")
_PLAINTEXT_ANSWER: Final = (
    b"HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n"
)


@attrs.define(eq=False, repr=False)
class _Handshake:
    sock: socket.socket
    handle: int
    listener: Listener
    address: str
    expires_s: float
    has_sent: bool = False
    is_running: bool = False
    is_expired: bool = False


class Handshakes:
    """All connections of TLS listeners that are not established yet.

    `done` holds established sockets, still registered in the epoll, with what is known about the
    client. The caller takes them from there and then owns them; it runs `deliver` after each wake.
    """

    def __init__(
        self,
        poll: select.epoll,
        jobs: Jobs,
        log: Logger,
        *,
        now_s: Callable[[], float],
        timeout_s: float = HANDSHAKE_TIMEOUT_S,
        boundary: Boundary = NO_BOUNDARY,
    ) -> None:
        """A fault in a handshake that `boundary` absorbs closes its connection."""
        self._boundary = boundary
        self._poll = poll
        self._jobs = jobs
        self._log = log
        self._now_s = now_s
        self._timeout_s = timeout_s
        self.pending: dict[int, _Handshake] = {}
        """Handshakes under way, by file descriptor."""
        self.members_pending = 0
        """How many of them are on listeners for members."""
        self.done: deque[tuple[socket.socket, PeerInfo]] = deque()

    def __len__(self) -> int:
        return len(self.pending)

    def __contains__(self, handle: int) -> bool:
        return handle in self.pending

    def begin(self, sock: socket.socket, listener: Listener, address: str) -> None:
        """Take over a newly accepted, non-blocking socket."""
        expires_s = self._now_s() + self._timeout_s
        shake = _Handshake(sock, sock.fileno(), listener, address, expires_s)
        self.pending[shake.handle] = shake
        self.members_pending += listener.role is Role.PEER
        self._poll.register(shake.handle, select.EPOLLIN | select.EPOLLONESHOT)

    def ready(self, handle: int) -> None:
        """Run the next step of the handshake whose socket the epoll reported."""
        shake = self.pending[handle]
        self._guarded(shake, self._step, shake)

    def deliver(self) -> None:
        """Process the steps that threads have finished."""
        self._jobs.deliver()

    def expire(self) -> None:
        """Close every handshake that has passed its deadline."""
        now_s = self._now_s()
        for shake in list(self.pending.values()):
            if shake.expires_s > now_s:
                break  # The dict is in order of arrival, and the timeout is the same for all.
            if shake.is_running:
                shake.is_expired = True
            else:
                self._guarded(shake, self._drop, shake, "handshake timed out")

    def close(self) -> None:
        """Stop the threads, then close all pending sockets and those not taken from `done`."""
        self._jobs.close()
        self._jobs.deliver()
        for shake in list(self.pending.values()):
            self._drop(shake, "closing")
        while self.done:
            self.done.popleft()[0].close()

    def _guarded(self, shake: _Handshake, work: Callable[[*Ts], None], *args: *Ts) -> None:
        if self._boundary.run(Entrance.TLS, work, *args) is FAILED:
            if self.pending.get(shake.handle) is shake:
                self._forget(shake)
            shake.sock.close()  # That also takes it out of the epoll.

    def _step(self, shake: _Handshake) -> None:
        if not isinstance(shake.sock, ssl.SSLSocket) and not self._wrap(shake):
            return
        assert isinstance(shake.sock, ssl.SSLSocket)
        shake.is_running = True
        self._jobs.submit(
            shake.sock.do_handshake, lambda end: self._guarded(shake, self._stepped, shake, end)
        )

    def _wrap(self, shake: _Handshake) -> bool:
        """Wrap the socket for TLS if its first byte is TLS; otherwise pass it on or drop it."""
        listener = shake.listener
        assert listener.tls is not None
        try:
            first = shake.sock.recv(4, socket.MSG_PEEK)
            if not first:
                self._drop(shake, "closed before the handshake")
                return False
            shake.has_sent = True
            if first[0] != _TLS_HANDSHAKE_RECORD:
                if listener.plain_url is not None:
                    self._forget(shake)
                    peer = PeerInfo(shake.address, listener.role, str(listener.plain_url))
                    self.done.append((shake.sock, peer))
                    return False
                if first in _HTTP_METHODS:
                    # Read the request first: closing with unread bytes sends a reset, which
                    # discards the answer.
                    shake.sock.recv(65536)
                    shake.sock.send(_PLAINTEXT_ANSWER)
                self._drop(shake, "client speaks no TLS on a TLS listener")
                return False
            shake.sock = listener.tls.context().wrap_socket(
                shake.sock, server_side=True, do_handshake_on_connect=False
            )
        except OSError as error:
            self._drop(shake, str(error))
            return False
        return True

    def _stepped(self, shake: _Handshake, result: outcome.Maybe[None]) -> None:
        shake.is_running = False
        if shake.is_expired:
            self._drop(shake, "handshake timed out")
            return
        try:
            result.unwrap()
        except ssl.SSLWantReadError:
            self._poll.modify(shake.handle, select.EPOLLIN | select.EPOLLONESHOT)
        except ssl.SSLWantWriteError:
            self._poll.modify(shake.handle, select.EPOLLOUT | select.EPOLLONESHOT)
        except OSError as error:  # ssl.SSLError is one.
            self._drop(shake, str(error))
        else:
            self._establish(shake)

    def _establish(self, shake: _Handshake) -> None:
        sock, listener = shake.sock, shake.listener
        assert isinstance(sock, ssl.SSLSocket)
        peer = admitted(sock, listener, shake.address)
        if isinstance(peer, str):
            self._drop(shake, peer)
            return
        self._forget(shake)
        self.done.append((sock, peer))

    def _drop(self, shake: _Handshake, reason: str) -> None:
        # Port probes send nothing, and so do the spare connections of kube-apiserver's start.
        warn = partial(self._log.warn_every, REJECTED_EVERY_MS)
        tell: Callable[..., None] = warn if shake.has_sent else self._log.debug
        tell(
            "rejected connection on TLS listener",
            remote_addr=shake.address,
            listener=str(shake.listener.url),
            error=reason,
        )
        self._forget(shake)
        # A `wrap_socket` that fails, as on a connection that was reset, closes the descriptor.
        if shake.sock.fileno() >= 0:
            self._poll.unregister(shake.handle)
            shake.sock.close()

    def _forget(self, shake: _Handshake) -> None:
        del self.pending[shake.handle]
        self.members_pending -= shake.listener.role is Role.PEER


def admitted(
    secure: ssl.SSLSocket | ssl.SSLObject, listener: Listener, address: str
) -> PeerInfo | str:
    """Return the client of a complete handshake, or why the listener refuses it."""
    assert listener.tls is not None
    try:
        names = certificate_names(secure)
        is_guest = listener.tls.is_guest(names)
        refusal = None if is_guest else listener.tls.refusal(names)
    except (ValueError, ssl.SSLError) as error:
        # OpenSSL verifies a certificate whose names are no text, or no address.
        return f"cannot read the certificate: {error}"
    if refusal is not None:
        return refusal
    return PeerInfo(
        address,
        Role.GUEST if is_guest else listener.role,
        str(listener.url),
        is_secure=True,
        alpn=secure.selected_alpn_protocol(),
        common_name=names.common_name,
        names=names.all,
        key=listener.tls.judged_key(names),
        issuer_keys=tuple(map(key_fingerprint, names.chain[1:])),
        is_automatic=listener.tls.is_automatic,
    )
