"""The client port: the connections of clients, the encoding of their answers, and backpressure.

If a client does not read, its watch and range streams pause at `STREAM_BYTES_HIGH` or
`CONNECTION_BYTES_HIGH`. A stream whose own messages have left does not wait for the queues of
others, such as long lists. Answers to unary requests wait in the connection, so
`--max-concurrent-streams` limits them, and `net.etcd.unread` ends those that hold too much memory.
`net.http2` closes a connection that has not acknowledged SETTINGS after 10 s, and one that is
silent for `--grpc-keepalive-interval` (2 h) and does not answer a ping.
"""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Protocol, cast

from attrs import evolve

from core.events.effects import Notify, Reply
from core.events.inputs import RoomChanged
from net.etcd.calls import Call, StreamCall, WatchCall
from net.etcd.credentials import Client
from net.etcd.encode import Encoder
from net.etcd.services import Method, Services
from net.etcd.shortcuts import send_answers, send_events, take_requests
from net.etcd.unread import Holder, UnreadAnswers
from net.event_loop.driver import Driver
from net.event_loop.driver_io import Io
from net.event_loop.metric_updates import SLICED, count_sliced
from net.event_loop.timers import NEVER_MS
from net.faultpoint import faultpoint
from net.http2.connection import Connection
from net.http2.limits import Http2Settings
from net.http2.pages import PageSource
from net.http2.stream import Stream
from net.observe.slow_requests import SlowLog
from net.transport.application import Codec
from net.transport.boundary import FAILED
from net.transport.http1 import Http1Exchange, Http1Pending, Http1Request, Http1Response
from net.transport.listen import PeerInfo, Role

STREAM_BYTES_HIGH = 1 << 20
"""Limit of queued bytes at which a stream is paused; it resumes below half of it."""
CONNECTION_BYTES_HIGH = 4 << 20
BLOCKED_LOOK_MS = 5
"""Interval of turns while output waits for a client to read."""
NOTICES_PER_TURN = 1000
"""Limit of watch messages encoded per turn. If more than four times as many wait, a quarter of
them is sent, so that they cannot pile up.

Without it, each change with 10,000 watchers of one prefix took a turn of 43 ms, at 4 us a message.
"""

INPUTS_PER_TURN = 256
"""Number of client requests after which a turn stops reading: 2 to 6 ms of work.

Many clients that reconnect at once send more; the remaining connections are read in the next turn.
"""
PARSED_BYTES_MAX = 64 << 10
"""A turn also stops reading after this many bytes of transactions that protobuf had to parse:
10,000 operations at most, and one more request."""

ClientConnection = Connection[Method]


class Http(Protocol):
    """Answers HTTP requests that are not gRPC calls."""

    def answer(self, request: Http1Request, peer: PeerInfo) -> Http1Response | Http1Pending | None:
        """Answer a request that was received whole; None for "not found"."""
        ...

    def open_exchange(self, request: Http1Request, peer: PeerInfo) -> Http1Exchange | None:
        """Return what serves a request in pieces, by its header; None for one served whole."""
        ...

    def pump(self) -> bool:
        """Write more of long answers; return whether any was written."""
        ...

    @property
    def is_writing(self) -> bool:
        """Whether a long answer is under way."""
        ...


class ClientPort:
    """Serves all client connections of one member."""

    def __init__(
        self,
        driver: Driver,
        services: Services,
        encoder: Encoder,
        *,
        settings: Http2Settings,
        http: Http,
        slow: SlowLog,
        has_user_certificates: bool = False,
        date: Callable[[], str] | None = None,
    ) -> None:
        """`has_user_certificates`: whether the name in a client's certificate is its user."""
        self.dirty: list[Codec] = []
        """Codecs that have output; the reactor sends it and clears the list."""
        self._engine = driver.engine
        self._metrics = driver.metrics
        self._services = services
        self._boundary = services.boundary
        self._encoder = encoder
        self._settings = settings
        # etcd enforces its limits on client pings only where it serves gRPC alone or without TLS.
        self._secure_settings = evolve(settings, ping_interval_ms_min=0, ping_without_stream=True)
        self._http = http
        self._slow = slow
        self._has_user_certificates = has_user_certificates
        self._date = date
        self._unread = UnreadAnswers(driver.node, driver.metrics, slow.log)
        self._notices: list[Notify] = []
        """Watch messages that were too many for one turn."""
        self.paused: dict[Call, None] = {}
        """Streams whose client does not read."""
        encoder.set_term(driver.engine.role.term)

    # Connections.

    def accepted(self, peer: PeerInfo, now_ms: int) -> Codec:
        """Return the HTTP/2 codec of a client's new connection."""
        self._metrics.connections_total += 1
        pages = self._pages(peer)
        settings = self._settings if pages is None else self._secure_settings
        services = self._services
        connection = Connection(
            services.methods, services, settings, now_ms, self.dirty, pages, take_requests
        )
        user = peer.common_name if self._has_user_certificates else None
        connection.owner = Client(peer.address, user)
        self._unread.follow(connection)
        return connection

    @property
    def is_full(self) -> bool:
        """Whether clients have sent enough requests for one turn."""
        services = self._services
        return len(services.inputs) >= INPUTS_PER_TURN or services.parsed_bytes >= PARSED_BYTES_MAX

    def http1(self, request: Http1Request, peer: PeerInfo) -> Http1Response | Http1Pending | None:
        """Answer health, metrics and version."""
        return self._http.answer(request, peer)

    def exchange(self, request: Http1Request, peer: PeerInfo) -> Http1Exchange | None:
        """Return what serves a request of the JSON gateway; None for any other."""
        exchange = self._http.open_exchange(request, peer)
        if isinstance(exchange, Holder):
            self._unread.follow(exchange)
        return exchange

    def _pages(self, peer: PeerInfo) -> PageSource | None:
        """Return the handler of plain HTTP/2 requests; None without TLS, where etcd has none."""
        if not peer.is_secure or peer.role is not Role.CLIENT:
            return None

        def serve(request: Http1Request) -> Http1Response | Http1Pending | None:
            return self._http.answer(request, peer)

        def open_exchange(request: Http1Request) -> Http1Exchange | None:
            return self.exchange(request, peer)

        return PageSource(serve, self._date, open_exchange)

    # Encoding.

    def deliver(self, io: Io, took_us: int) -> None:
        """Encode the answers and events of a turn that has taken `took_us` so far."""
        now_ms = self._services.now_ms
        if io.has_news:
            self._encoder.set_term(self._engine.role.term)
        self._metrics.now.ms = now_ms + (took_us + 500) // 1000
        if io.replies:
            if took_us > self._slow.apply_ms * 1000:
                self._log_slow_turn(io.replies, took_us // 1000, now_ms)
            self._answer(io.replies, now_ms)
        if self._notices or len(io.notices) > NOTICES_PER_TURN:
            self._notices += io.notices
        elif io.notices:
            self._notify(io.notices)

    def end_turn(self, io: Io, now_ms: int) -> int:
        """Write a share of long output, and end streams; return when more can be written."""
        if io.has_news:
            self._encoder.set_term(self._engine.role.term)
        if notices := self._notices:
            count = max(NOTICES_PER_TURN, len(notices) // 4)
            due, self._notices = notices[:count], notices[count:]
            self._metrics.pending_events = len(self._notices)
            self._notify(due)
        for stream, failure in io.ended:
            if isinstance(call := stream.token, WatchCall):
                self._services.ended(call, failure)
        if now_ms >= self._unread.due_ms:
            self._unread.look(now_ms)
        if self._http.pump() or self._notices:
            return now_ms
        return now_ms + BLOCKED_LOOK_MS if self.paused or self._http.is_writing else NEVER_MS

    def _answer(self, replies: Sequence[Reply], now_ms: int) -> None:
        faultpoint("answer.before")
        encoder, unsent = self._encoder, iter(replies)
        slow_ms = now_ms - self._slow.request_ms
        while reply := send_answers(unsent, encoder, slow_ms):
            token, answer = reply
            assert isinstance(token, Call), "INV-TOKEN"
            if token.over:
                continue
            if self._boundary.run(token, token.settle, encoder, answer) is FAILED:
                self._services.abort(token)
                continue
            if type(answer) in SLICED:
                count_sliced(self._metrics, answer, now_ms - token.began_ms)
            if type(token) is StreamCall:
                self._pause_if_unread(token)
            elif type(token) is Call and token.began_ms < slow_ms:
                self._boundary.run(token, self._log_slow_answer, token, now_ms)
        faultpoint("answer.after")

    def _notify(self, notices: Sequence[Notify]) -> None:
        encoder, unsent = self._encoder, iter(notices)
        while notice := send_events(unsent, encoder, CONNECTION_BYTES_HIGH):
            stream, message = notice
            call = stream.token
            if call is None:
                continue  # The client disconnected in this turn, before the core was told.
            assert isinstance(call, WatchCall), "INV-TOKEN"
            if self._boundary.run(call, call.notify, encoder, message) is FAILED:
                self._services.abort(call)
            elif not stream.blocked:
                self._pause_if_unread(call)

    def _log_slow_answer(self, call: Call, now_ms: int) -> None:
        self._slow.answered(
            call.stream.path.decode("ascii", "replace"),
            call.request,
            remote=str(call.connection.owner),
            began_ms=call.began_ms,
            now_ms=now_ms,
        )

    def _log_slow_turn(self, replies: Sequence[Reply], took_ms: int, now_ms: int) -> None:
        """Log a slow turn once for each request that it answered."""
        for token, _ in replies:
            # Requests of the member itself, of whatever class, have no stream and no message.
            if isinstance(token, Call) and not token.over and hasattr(token, "request"):
                path = token.stream.path.decode("ascii", "replace")
                tell = partial(self._slow.applied, took_ms=took_ms, now_ms=now_ms)
                self._boundary.run(token, tell, path, token.request)

    # Backpressure.

    def can_resume(self) -> bool:
        """Whether the socket has taken the output of a paused stream."""
        return any(map(_has_room, self.paused))

    def resume(self) -> None:
        """Tell the core of the paused streams that may go on."""
        for call in list(filter(_has_room, self.paused)):
            del self.paused[call]
            self._services.inputs.append(RoomChanged(_stream_of(call), False))

    def _pause_if_unread(self, call: Call) -> None:
        if _is_unread(call, STREAM_BYTES_HIGH, CONNECTION_BYTES_HIGH) and not call.over:
            self.paused[call] = None
            if isinstance(call, WatchCall):
                call.watch_stream.blocked = True
            self._services.inputs.append(RoomChanged(_stream_of(call), True))


def _is_unread(call: Call, stream_bytes_max: int, connection_bytes_max: int) -> bool:
    """Whether a stream's queue is above its limit, or what counts against it on its connection."""
    connection, stream = call.connection, call.stream
    if stream.queued_bytes > stream_bytes_max:
        return True
    if connection.pending_bytes <= connection_bytes_max:
        return False
    if not isinstance(connection, Connection):
        return True
    own = cast("Stream[Method]", stream)
    return cast("ClientConnection", connection).backlog_of(own) > connection_bytes_max


def _has_room(call: Call) -> bool:
    """Whether a paused stream may go on."""
    return call.over or not _is_unread(call, STREAM_BYTES_HIGH // 2, CONNECTION_BYTES_HIGH // 2)


def _stream_of(call: Call) -> object:
    return call.watch_stream if isinstance(call, WatchCall) else call
