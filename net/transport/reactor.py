"""The reactor: one task that owns every client connection and runs the application's turns.

It moves bytes and does not interpret them. One turn reads every ready connection, lets the
application process that input, and writes each connection that has output:

    poll -> recv, feed (each ready link) -> application.turn -> take, send (each dirty link)
                                            [-> goes_on -> send, application.turn -> take, send]

There is no task, future or channel per connection or request. `turn` is synchronous: the simulator
calls it directly, and in production `run` calls it from one trio task.

The share of one connection is bounded. Per turn, at most `RECV_BYTES` are read from it
(`MEMBER_RECV_BYTES` from a member) and `SEND_BYTES_MAX` written to it. At most `TAKE_BYTES` of its
output are outside its codec. While its socket accepts no output and its codec holds more than
`OUTPUT_BYTES_MAX`, nothing is read from it.
Input that a codec leaves for the next turn (`has_more`) is processed there after all others.
Reading ends early when the application `is_full`: the remaining connections come first in the next
turn, which follows at once.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

import attrs
import trio

from net.http2.wire import PROTOCOL_ERRORS
from net.observe.telemetry import DEBUG, Logger
from net.transport.application import Application as Application, Codec as Codec
from net.transport.boundary import FAILED, NO_BOUNDARY, Boundary, Entrance, vital
from net.transport.deadline_scan import DeadlineScan
from net.transport.http1 import Http1Connection
from net.transport.listen import PeerInfo, Role
from net.transport.sockets import READ, WRITE, Link, Sockets

RECV_BYTES: Final = 64 << 10
"""Limit of bytes read from one connection per turn. The most expensive input of this size takes
the codec 2 ms."""
MEMBER_RECV_BYTES: Final = 1 << 20
"""The same limit for a member that has identified itself: a whole AppendEntries takes one turn."""
TAKE_BYTES: Final = 256 << 10
SEND_BYTES_MAX: Final = 1 << 20
TURN_BYTES_MAX: Final = 4 << 20
"""Limit of bytes received from all connections together per turn."""
OUTPUT_BYTES_MAX: Final = 1 << 20

PROTOCOL_LOG_MS: Final = 10_000
SNIFF_MS_MAX: Final = 10_000
"""How long a connection may take to show which protocol it speaks."""
LINGER_MS_MAX: Final = 1_000
"""How long a closed connection is kept so that the other end can read the last output."""
LINGER_BYTES_MAX: Final = 256 << 10
"""Input discarded in that time; a client that sends more is disconnected at once."""
STALL_MS_MAX: Final = 30_000
"""How long the last output waits for a socket that accepts nothing."""
UNDECIDED_PEERS_MAX: Final = 32
"""Limit of connections on the peer port that have sent nothing yet. Members send first."""
GUESTS_MAX: Final = 16
GUEST_MS_MAX: Final = 15_000
"""Connections on the peer port without a certificate: how many, and how long each may last."""
PEERS_LOG_MS: Final = 5_000
TLS_LOG_MS: Final = 5_000
"""Interval of warnings about TLS clients on a port without TLS; each says how many more came."""
TRIO_MS_MAX: Final = 5
"""How long a busy reactor may keep trio's other tasks waiting."""
LINGER_IN_POLL_S: Final = TRIO_MS_MAX / 1000
"""How long an idle reactor waits in its own poll before it waits through trio.

It spans a sync and a follower's answer. A busy loop was no faster.
"""
WAIT_S_MAX: Final = 3600.0
_PREFACE: Final = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
_TLS_RECORD: Final = b"\x16\x03"
_NOTHING: Final = memoryview(b"")
_INTERNAL_ERROR: Final = "internal error"
_HTTP_ENTRANCES: Final = {Role.PEER: Entrance.CONTROL, Role.GUEST: Entrance.JOIN}


@attrs.define(eq=False, repr=False)
class Connection:
    """A socket link, its codec, and the output between them.

    `codec` is None until the first bytes, kept in `first`, show which protocol is spoken.
    """

    link: Link
    codec: Codec | None
    deadline_ms: int
    first: bytes = b""
    unsent: memoryview = _NOTHING
    is_ended: bool = False
    """The other end sends nothing more."""
    is_lingering: bool = False
    """This side sends nothing more; further input is discarded."""
    ignored_bytes: int = 0
    is_closed: bool = False
    is_favoured: bool = attrs.field(default=False, kw_only=True)

    @property
    def due_ms(self) -> int:
        """When the connection has a deadline; 0 for never."""
        codec_ms = 0 if self.codec is None else self.codec.next_deadline_ms
        return 0 if self.is_closed else self.deadline_ms or codec_ms

    @property
    def is_member(self) -> bool:
        """Whether the other end is a member whose greeting was accepted."""
        return self.is_favoured and self.entrance is Entrance.PEER

    @property
    def entrance(self) -> Entrance:
        """Where a fault of its codec is counted."""
        if isinstance(self.codec, Http1Connection):
            return self.codec.entrance
        return Entrance.PEER if self.link.peer.role is Role.PEER else Entrance.GRPC


class Reactor:
    """Serves one application on one set of sockets until `stop` is complete."""

    def __init__(
        self,
        sockets: Sockets,
        application: Application,
        log: Logger,
        *,
        now_ms: Callable[[], int],
        date: Callable[[], str] | None = None,
        boundary: Boundary = NO_BOUNDARY,
        peer_sniff_ms: int = SNIFF_MS_MAX,
    ) -> None:
        """A fault in a codec that `boundary` absorbs closes its connection.

        `peer_sniff_ms`: how long a connection on a peer port may take for its first byte.
        """
        self._peer_sniff_ms = peer_sniff_ms
        self._boundary = boundary
        self._sockets = sockets
        self._application = application
        self._log = log
        self._now_ms = now_ms
        self._date = date
        self._connections: dict[int, Connection] = {}
        self._by_codec: dict[Codec, Connection] = {}
        self._again: dict[Connection, None] = {}
        self._fed: dict[Connection, None] = {}
        """Connections whose codec got input or a tick in this turn, until they are flushed."""
        self._written: dict[Connection, None] = {}
        """HTTP/1.1 connections whose answers came outside of `feed`."""
        self._unread: Sequence[tuple[int, int]] = ()
        """Ready links that the last turn did not read."""
        self._unfed: dict[int, int] = {}
        """Links whose codec still has input to process."""
        self._due_ms: int | None = 0
        """When the application wants its next turn.

        The first one is due at once, without any input.
        """
        self._sweeps = DeadlineScan[Connection]()
        self._stop_ms: int | None = None
        self.is_over = False
        """Whether a stop is complete."""
        self.received_bytes_total = 0
        self.sent_bytes_total = 0

    def __len__(self) -> int:
        return len(self._connections)

    def wake(self) -> None:
        """Make a turn happen soon; callable from any thread."""
        self._sockets.wake()

    def stop(self, grace_ms: int) -> None:
        """Stop accepting, let all connections finish, and close those left after `grace_ms`."""
        if self.is_over:
            return
        if self._stop_ms is None:
            self._sockets.stop_accepting()
        self._stop_ms = self._now_ms() + grace_ms
        for connection in list(self._connections.values()):
            self._drain(connection)
        self._sockets.wake()

    def adopt(self, link: Link, codec: Codec) -> None:
        """Serve a connection that this member opened; its codec may send first."""
        self._flush(self._open(link, codec))
        self._sweeps.expect(self._now_ms())

    def flush(self) -> None:
        """Send all output now. The application may call it within its turn."""
        # Those with output go first: most connections that were only fed have none.
        touched: dict[Connection, None] = {}
        application = self._application
        if application.dirty:
            by_codec = self._by_codec
            for codec in application.dirty:
                connection = by_codec.get(codec)
                if connection is not None:
                    if not connection.is_favoured and codec.messages_in:
                        connection.is_favoured = True
                        connection.link.favour()
                    touched[connection] = None
            application.dirty.clear()
        if self._fed:
            touched |= self._fed
            self._fed = {}
        if self._written:
            touched |= self._written
            self._written = {}
        for connection in touched:
            self._flush(connection)

    def disconnect(self, is_revoked: Callable[[PeerInfo], bool]) -> None:
        """Close the connections of revoked clients at once."""
        for connection in list(self._connections.values()):
            if is_revoked(connection.link.peer):
                self._lost(connection, "revoked")
        self._sockets.wake()

    def next_ms(self) -> int | None:
        """Return when the next turn is due even without I/O; None for never."""
        due_ms, stop_ms = self._due_ms, self._stop_ms
        if stop_ms is not None and (due_ms is None or stop_ms < due_ms):
            due_ms = stop_ms
        if self._connections and (due_ms is None or self._sweeps.due_ms < due_ms):
            due_ms = self._sweeps.due_ms
        return due_ms

    def wait_s(self, now_ms: int) -> float:
        """Return how long to wait for I/O before the next turn, in seconds."""
        if self._again or self._written or self._unread or self._unfed:
            return 0
        due_ms = self.next_ms()
        return WAIT_S_MAX if due_ms is None else max(0, due_ms - now_ms) / 1000

    async def run(self) -> None:
        """Run turns until a stop is complete; then close every socket.

        Without events it first waits in its own poll for a moment, because waiting through trio
        costs more than most requests do. Trio's other tasks run at least every `TRIO_MS_MAX`.
        """
        try:
            now_ms = yielded_ms = self._now_ms()
            while not self.is_over:
                is_busy = self.turn(min(LINGER_IN_POLL_S, self.wait_s(now_ms)))
                now_ms = self._now_ms()
                if not is_busy:
                    await self._sockets.wait(self.wait_s(now_ms))
                    now_ms = yielded_ms = self._now_ms()
                elif now_ms - yielded_ms >= TRIO_MS_MAX:
                    await trio.lowlevel.checkpoint()
                    yielded_ms = self._now_ms()
        finally:
            self._sockets.close()

    def close(self) -> None:
        """Close everything at once; codecs are told that their connections are lost."""
        for connection in list(self._connections.values()):
            self._lost(connection, "closing")
        self._sockets.close()
        self.is_over = True

    def turn(self, timeout_s: float) -> bool:
        """Run one turn if anything is ready or due; return whether anything was."""
        if self.is_over:
            return False
        ready, now_ms = self._ready(timeout_s), self._now_ms()
        is_asked = bool(ready or self._again or self._written) or self._is_due(now_ms)
        if not (is_asked or self._sweep(now_ms)):
            return False
        while (link := self._sockets.accept()) is not None:
            self._accepted(link, now_ms)
        touched, self._again = self._again, {}
        self._read_all(ready, touched, now_ms)
        if is_asked and now_ms >= self._sweeps.due_ms:
            self._sweep(now_ms)
        self._fed = touched
        application = self._application
        self._due_ms = application.turn(now_ms)
        if self._fed or self._written or application.dirty:
            self.flush()
        if application.goes_on():
            self.flush()
            self._due_ms = application.turn(self._now_ms())
            self.flush()
            if application.goes_on():
                self._due_ms = now_ms  # Connections are read before a third turn.
        if touched:
            self._sweeps.expect(now_ms)
        if self._stop_ms is not None and (now_ms >= self._stop_ms or not self._has_clients):
            self.close()
        return True

    @property
    def _has_clients(self) -> bool:
        """Whether any client is connected. Members do not count: their links stay to the end."""
        return any(one.link.peer.role is not Role.PEER for one in self._connections.values())

    def _ready(self, timeout_s: float) -> Sequence[tuple[int, int]]:
        """Return the links to read in this turn; those left over from the last turn come first."""
        if not self._unread and not self._unfed:
            return self._sockets.poll(timeout_s)
        line = dict(self._unread)
        for handle, what in (*self._sockets.poll(0.0), *self._unfed.items()):
            line[handle] = line.get(handle, 0) | what
        self._unfed = {}
        return list(line.items())

    def _read_all(
        self, ready: Sequence[tuple[int, int]], touched: dict[Connection, None], now_ms: int
    ) -> None:
        """Read ready links in order; those beyond the turn's limit come first in the next turn."""
        connections = self._connections
        application = self._application
        received = 0
        self._unread = ()
        for read, (handle, what) in enumerate(ready, 1):
            connection = connections.get(handle)
            if connection is None:
                continue
            if what & WRITE:
                self._flush(connection)
                self._sweeps.expect(now_ms)
            if what != WRITE and not connection.is_closed:
                size = self._boundary.run(connection, self._receive, connection, now_ms)
                if size is not FAILED and size >= RECV_BYTES and connection.is_member:
                    size = self._boundary.run(
                        connection, self._receive_more, connection, size, now_ms
                    )
                if size is FAILED:
                    self._lost(connection, _INTERNAL_ERROR)
                    continue
                received += size
                touched[connection] = None
                if read < len(ready) and (received > TURN_BYTES_MAX or application.is_full):
                    self._unread = ready[read:]
                    break
        self.received_bytes_total += received

    def _is_due(self, now_ms: int) -> bool:
        due_ms, stop_ms = self._due_ms, self._stop_ms
        is_stopping = stop_ms is not None and now_ms >= stop_ms
        return is_stopping or (due_ms is not None and now_ms >= due_ms)

    def _accepted(self, link: Link, now_ms: int) -> None:
        peer = link.peer
        if (peer.role is Role.PEER and self._undecided >= UNDECIDED_PEERS_MAX) or (
            peer.role is Role.GUEST and self._guests >= GUESTS_MAX
        ):
            self._log.warn_every(
                PEERS_LOG_MS,
                "closed a connection on a peer port: too many have not identified themselves",
            )
            link.close()
            return
        if peer.role is Role.GUEST:
            connection = self._open(link, self._http1(peer, now_ms))
            connection.deadline_ms = now_ms + GUEST_MS_MAX
        elif peer.alpn == "h2" and peer.role in (Role.CLIENT, Role.GRPC):
            connection = self._open(link, self._application.accepted(peer, now_ms))
        elif peer.role in (Role.HTTP, Role.CLIENT_HTTP) or (
            peer.alpn == "http/1.1" and peer.role is Role.CLIENT
        ):
            connection = self._open(link, self._http1(peer, now_ms))
        else:
            connection = self._open(link, None)
            sniff_ms = self._peer_sniff_ms if peer.role is Role.PEER else SNIFF_MS_MAX
            connection.deadline_ms = now_ms + sniff_ms
        if self._stop_ms is not None:
            self._drain(connection)
        else:
            self._again[connection] = None

    @property
    def _undecided(self) -> int:
        """How many connections on the peer port have sent nothing yet."""
        every = self._connections.values()
        return sum(one.codec is None and one.link.peer.role is Role.PEER for one in every)

    @property
    def _guests(self) -> int:
        return sum(one.link.peer.role is Role.GUEST for one in self._connections.values())

    def _open(self, link: Link, codec: Codec | None) -> Connection:
        connection = Connection(link, codec, 0)
        self._connections[link.handle] = connection
        if codec is not None:
            self._by_codec[codec] = connection
        return connection

    def _http1(self, peer: PeerInfo, now_ms: int) -> Http1Connection:
        return Http1Connection(
            lambda request: self._application.http1(request, peer),
            now_ms,
            open_exchange=lambda request: self._application.exchange(request, peer),
            touched=self._touched,
            date=self._date,
            boundary=self._boundary,
            entrance=_HTTP_ENTRANCES.get(peer.role, Entrance.HTTP),
        )

    def _touched(self, codec: Http1Connection) -> None:
        connection = self._by_codec.get(codec)
        if connection is not None:
            self._written[connection] = None
            if codec.has_more:
                self._unfed[connection.link.handle] = READ

    def _receive(self, connection: Connection, now_ms: int) -> int:
        """Read once from a ready link and feed its codec; return the number of bytes received."""
        codec = connection.codec
        if codec is not None and codec.has_more and not connection.is_lingering:
            self._feed(connection, codec, b"", now_ms)
            return 0
        try:
            data = connection.link.recv(RECV_BYTES)
        except OSError as error:
            self._lost(connection, str(error))
            data = None
        if data is None:
            return 0
        if connection.is_lingering or not data:
            self._ended(connection, len(data))
        elif codec is not None:
            self._feed(connection, codec, data, now_ms)
        else:
            self._sniff(connection, connection.first + data, now_ms)
        return len(data)

    def _receive_more(self, connection: Connection, received: int, now_ms: int) -> int:
        """Read on while a member's reads are full; return the bytes received from it in all."""
        size = received
        while size >= RECV_BYTES and received < MEMBER_RECV_BYTES and not connection.is_closed:
            size = self._receive(connection, now_ms)
            received += size
        return received

    def _feed(self, connection: Connection, codec: Codec, data: bytes, now_ms: int) -> None:
        codec.feed(data, now_ms)
        if codec.has_more:
            self._unfed[connection.link.handle] = READ

    def _ended(self, connection: Connection, received: int) -> None:
        """Handle end of input, or input on a connection that this side has closed."""
        if received:
            connection.ignored_bytes += received
            if connection.ignored_bytes > LINGER_BYTES_MAX:
                self._forget(connection)
            return
        codec = connection.codec
        is_over = connection.is_ended or connection.is_lingering
        if is_over or not isinstance(codec, Http1Connection):
            self._lost(connection, "closed by the client")
            return
        # A client may close its sending side after the request and still wait for the answer.
        connection.is_ended = True
        codec.eof()
        self._show_interest(connection)

    def _sniff(self, connection: Connection, data: bytes, now_ms: int) -> None:
        """Choose the codec of a connection by its first bytes, or wait for more of them."""
        peer = connection.link.peer
        if data.startswith(_TLS_RECORD):
            self._log.warn_every(
                TLS_LOG_MS,
                "rejected TLS connection on a listener without TLS: let the client use http://, "
                "or listen on https://",
                remote_addr=peer.address,
                listener=peer.url,
            )
            self._lost(connection, "client speaks TLS on a listener without TLS")
            return
        if peer.role is Role.PEER:
            # Members' frames begin with a zero byte; requests for the membership are HTTP/1.1.
            begin = self._http1 if data[:1].isalpha() else self._application.accepted
            codec = begin(peer, now_ms)
        elif data.startswith(_PREFACE):
            codec = self._application.accepted(peer, now_ms)
        elif _PREFACE.startswith(data):
            connection.first = data
            return
        elif peer.role is not Role.CLIENT or not _may_be_http1(data):
            self._lost(connection, "client speaks neither HTTP/2 nor HTTP/1.1")
            return
        else:
            codec = self._http1(peer, now_ms)
        connection.codec = codec
        connection.first = b""
        connection.deadline_ms = 0
        self._by_codec[codec] = connection
        if self._stop_ms is not None:
            codec.drain(now_ms)
        self._feed(connection, codec, data, now_ms)

    def _flush(self, connection: Connection) -> None:
        if self._boundary.run(connection, self._send, connection) is FAILED:
            self._lost(connection, _INTERNAL_ERROR)

    def _send(self, connection: Connection) -> None:
        """Send the codec's output while the socket accepts it, up to `SEND_BYTES_MAX`."""
        codec, unsent = connection.codec, connection.unsent
        if codec is None or connection.is_lingering or connection.is_closed:
            return
        link = connection.link
        sent_bytes = 0
        try:
            while True:
                if not unsent:
                    data = codec.take(TAKE_BYTES)
                    if not data:
                        break
                    unsent = memoryview(data)
                size = link.send(unsent)
                if size == 0:
                    break
                unsent = unsent[size:]
                sent_bytes += size
                self.sent_bytes_total += size
                if sent_bytes >= SEND_BYTES_MAX:
                    connection.unsent = unsent
                    self._again[connection] = None
                    self._show_interest(connection, has_read=True)
                    return
        except OSError as error:
            self._lost(connection, str(error))
            return
        connection.unsent = unsent
        if codec.closing and not unsent:
            self._finish(connection, codec)
            return
        if codec.closing and (sent_bytes or not connection.deadline_ms):
            connection.deadline_ms = self._now_ms() + STALL_MS_MAX
        if unsent or connection.is_ended or isinstance(codec, Http1Connection):
            self._show_interest(connection, has_read=sent_bytes > 0)
        else:
            link.want(READ)

    def _show_interest(self, connection: Connection, *, has_read: bool = False) -> None:
        """Register for the events that this connection waits for.

        `has_read`: the other end has just taken output. Its streams are then heard however much is
        left, so that a renewal does not wait for a long list. HTTP/1.1 answers in order anyway.
        """
        codec = connection.codec
        interest = WRITE if connection.unsent else 0
        is_full = connection.unsent and codec and codec.pending_bytes > OUTPUT_BYTES_MAX
        if isinstance(codec, Http1Connection):
            is_full = is_full or codec.is_paused
        elif has_read:
            is_full = False
        if not is_full and not connection.is_ended:
            interest |= READ
        connection.link.want(interest)

    def _finish(self, connection: Connection, codec: Codec) -> None:
        """Close after the last byte was sent, once the other end has had time to read it."""
        if connection.is_ended:
            self._lost(connection, codec.reason)
            return
        self._log_close(connection, codec.reason)
        self._end(codec)
        connection.is_lingering = True
        connection.deadline_ms = self._now_ms() + LINGER_MS_MAX
        try:
            connection.link.shutdown()
        except OSError:
            self._forget(connection)
            return
        connection.link.want(READ)

    def _drain(self, connection: Connection) -> None:
        """Let a connection finish its requests; one that has not sent anything is closed."""
        if connection.codec is None:
            self._lost(connection, "closing")
        elif not connection.is_lingering:
            connection.codec.drain(self._now_ms())
            self._again[connection] = None

    def _sweep(self, now_ms: int) -> bool:
        """Handle the deadlines of some connections; return whether a turn is needed for them."""
        over = self._sweeps.over(self._connections.values(), now_ms)
        for connection in over:
            if connection.codec is None or connection.deadline_ms:
                self._lost(connection, "timed out")
            elif self._boundary.run(connection, connection.codec.tick, now_ms) is FAILED:
                self._lost(connection, _INTERNAL_ERROR)
            else:
                self._again[connection] = None
        return bool(over) or self._sweeps.has_more

    @vital
    def _lost(self, connection: Connection, reason: str) -> None:
        """Drop a connection without sending more; the codec ends its streams."""
        if connection.is_closed:
            return
        self._log_close(connection, reason)
        codec = connection.codec
        self._forget(connection)
        if codec is not None and not connection.is_lingering:
            self._end(codec)

    @vital
    def _end(self, codec: Codec) -> None:
        """Tell a codec that its connection is closed in both directions."""
        self._by_codec.pop(codec, None)
        if isinstance(codec, Http1Connection):
            codec.lost()
        else:
            codec.eof()

    def _forget(self, connection: Connection) -> None:
        connection.is_closed = True
        self._connections.pop(connection.link.handle, None)
        self._again.pop(connection, None)
        self._written.pop(connection, None)
        connection.link.close()

    def _log_close(self, connection: Connection, reason: str) -> None:
        peer = connection.link.peer
        if reason in PROTOCOL_ERRORS:
            self._log.warn_every(
                PROTOCOL_LOG_MS,
                "closed a connection for an HTTP/2 protocol error",
                remote_addr=peer.address,
                listener=peer.url,
                reason=reason,
            )
        if self._log.enabled(DEBUG):
            self._log.debug(
                "closed connection", remote_addr=peer.address, listener=peer.url, reason=reason
            )


def _may_be_http1(data: bytes) -> bool:
    """Whether bytes may begin an HTTP/1 request. As in etcd, other input gets no HTTP answer."""
    line, end, _ = data.partition(b"\n")
    return data[:1].isalpha() and (not end or b" HTTP/" in line)
