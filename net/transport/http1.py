"""HTTP/1.1 without I/O, for health, metrics, version and the JSON gateway.

It is built on h11 and has the interface of the HTTP/2 codec, so that the reactor treats both
alike. Requests are handled one at a time: a pipelined request waits for the answer before it, and
beyond `PIPELINED_BYTES_MAX` the reactor reads no more until then. It also waits while the client
leaves more than `UNREAD_BYTES_MAX` of answers unread. A request is handled in one of two ways:
whole, with a header of at most `HEADER_BYTES_MAX` and a body of at most `BODY_BYTES_MAX`; or as an
`Http1Exchange`, which takes its body and writes its answer in pieces. Error texts are those of Go's
net/http, which clients and probes of etcd parse.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Final, Protocol, TypeVarTuple
from urllib.parse import parse_qs, urlsplit

import attrs
import h11

from net.transport.boundary import FAILED, NO_BOUNDARY, Boundary, Entrance

Ts = TypeVarTuple("Ts")

HEADER_BYTES_MAX: Final = 16 << 10
BODY_BYTES_MAX: Final = 2 << 20
PIPELINED_BYTES_MAX: Final = 64 << 10
UNREAD_BYTES_MAX: Final = 1 << 20
REQUEST_MS_MAX: Final = 30_000
"""Time limit from the first byte of a request to its last."""
IDLE_MS_MAX: Final = 300_000
"""Time limit between two requests."""
REQUESTS_PER_FEED: Final = 16
"""Limit of pipelined requests begun at a time; the rest is left for the next turn."""

TEXT: Final = "text/plain; charset=utf-8"
_REASONS: Final = {
    200: b"OK", 307: b"Temporary Redirect", 400: b"Bad Request", 401: b"Unauthorized",
    403: b"Forbidden", 404: b"Not Found", 405: b"Method Not Allowed", 409: b"Conflict",
    413: b"Request Entity Too Large", 417: b"Expectation Failed", 421: b"Misdirected Request",
    429: b"Too Many Requests", 431: b"Request Header Fields Too Large",
    500: b"Internal Server Error", 501: b"Not Implemented", 503: b"Service Unavailable",
    504: b"Gateway Timeout", 505: b"HTTP Version Not Supported",
}  # fmt: skip


@attrs.frozen
class Http1Request:
    """One complete request; header names are lower-case."""

    method: str
    target: str
    headers: tuple[tuple[bytes, bytes], ...] = ()
    body: bytes = b""

    @property
    def has_valid_target(self) -> bool:
        """Whether the target can be parsed. Handlers get no other requests."""
        try:
            urlsplit(self.target)
        except ValueError:
            return False
        return True

    @property
    def path(self) -> str:
        """The target without its query, as it was sent (not percent-decoded)."""
        return urlsplit(self.target).path

    @property
    def query(self) -> dict[str, list[str]]:
        """The decoded values by name; a name without `=` has the value ""."""
        return parse_qs(urlsplit(self.target).query, keep_blank_values=True)

    def header(self, name: bytes) -> bytes | None:
        """Return the first value of a header, by its lower-case name; None if there is none."""
        return next((value for key, value in self.headers if key == name), None)


@attrs.frozen
class Http1Response:
    """One complete answer; length, date and connection headers are added to `headers`."""

    status: int
    body: bytes = b""
    content_type: str = TEXT
    headers: tuple[tuple[str, str], ...] = ()


class Http1Pending:
    """An answer that comes later: pass it to `answer` in any later turn of the reactor.

    `is_wanted` becomes false when the client has disconnected; answering then has no effect.
    Over TCP a client that has left looks like one that only sends nothing more. With `patience_ms`
    such a client counts as disconnected that long after its request: for costly answers.
    """

    def __init__(self, patience_ms: int | None = None) -> None:
        self.is_wanted = True
        self.patience_ms = patience_ms
        self._response: Http1Response | None = None
        self._then: Callable[[Http1Response], None] | None = None

    def answer(self, response: Http1Response) -> None:
        """Answer the request, once."""
        assert self._response is None, "an HTTP request was answered twice"
        self._response = response
        if self._then is not None:
            self._then(response)

    def abort(self) -> None:
        """Answer with an internal error, unless the request has its answer."""
        if self._response is None:
            self.answer(internal_error())

    def when_answered(self, then: Callable[[Http1Response], None]) -> None:
        """Call `then` with the answer, at once if it is there. Only the connection uses this."""
        self._then = then
        if self._response is not None:
            then(self._response)


class Http1Writer(Protocol):
    """Where an exchange writes its answer. After `respond` or `finish` it must not write more."""

    @property
    def pending_bytes(self) -> int:
        """Bytes of the connection's output that are not sent yet."""
        ...

    def respond(self, response: Http1Response) -> None:
        """Send the whole answer."""
        ...

    def begin(self, head: Http1Response) -> None:
        """Send status and headers of an answer that follows in pieces; `head.body` is unused."""
        ...

    def write(self, piece: bytes) -> None:
        """Send the next piece of the body."""
        ...

    def finish(self) -> None:
        """End the body."""
        ...


class Http1Exchange(Protocol):
    """A request that takes its body and writes its answer in pieces, at the same time if need be.

    Each method may write to the writer that `start` was given. None is called after the answer has
    ended.
    """

    @property
    def held_bytes(self) -> int:
        """How many bytes of the request's body it holds."""
        ...

    def start(self, writer: Http1Writer) -> None:
        """Begin: the header of the request has arrived."""
        ...

    def receive(self, piece: bytes) -> None:
        """Take the next piece of the request's body."""
        ...

    def received(self) -> None:
        """Note that the body has ended."""
        ...

    def half_closed(self) -> bool:
        """The client sends nothing more at all; return whether it still gets the answer."""
        ...

    def lost(self) -> None:
        """The client has disconnected: give up, and write nothing more."""
        ...


Handle = Callable[[Http1Request], Http1Response | Http1Pending | None]
Open = Callable[[Http1Request], Http1Exchange | None]


def not_found() -> Http1Response:
    """Return Go's answer for a path that is not served."""
    return _error(404, "404 page not found\n")


def internal_error() -> Http1Response:
    """Return the answer to a request that failed by a bug, in the form of control's errors."""
    body = b'{"error":"internal error; the log of this member has details"}'
    return Http1Response(500, body, "application/json")


def method_not_allowed(allowed: str = "GET") -> Http1Response:
    """Return etcd's answer for a path that is served for other methods only."""
    return _error(405, "Method Not Allowed\n", (("Allow", allowed),))


def _error(status: int, text: str, headers: tuple[tuple[str, str], ...] = ()) -> Http1Response:
    return Http1Response(
        status, text.encode(), headers=(*headers, ("X-Content-Type-Options", "nosniff"))
    )


class Http1Connection:
    """The server's end of one HTTP/1.1 connection.

    `open_exchange` is asked first, with the header of a request, and returns None for one that is
    handled whole: by `handle`, which returns None for "not found". `touched` is called when output
    appears outside of `feed`. `date` returns the value of the Date header; without it no such
    header is sent. Malformed input never raises.
    """

    def __init__(
        self,
        handle: Handle,
        now_ms: int,
        *,
        open_exchange: Open = lambda _: None,
        touched: Callable[[Http1Connection], None] = lambda _: None,
        date: Callable[[], str] | None = None,
        boundary: Boundary = NO_BOUNDARY,
        entrance: Entrance = Entrance.HTTP,
    ) -> None:
        self.entrance = entrance
        self._boundary = boundary
        self._handle = handle
        self._open_exchange = open_exchange
        self._touched = touched
        self._date = date
        self._h11 = h11.Connection(h11.SERVER, max_incomplete_event_size=HEADER_BYTES_MAX)
        self._request: h11.Request | None = None
        """The request that is not answered yet."""
        self.messages_in = 0
        self._body = bytearray()
        self._awaited: Http1Pending | None = None
        self._exchange: Http1Exchange | None = None
        self._is_exchange = False
        """Whether the body that arrives belongs to an exchange, even if that has ended."""
        self._held_bytes = 0
        self._is_advancing = False
        self._out: deque[memoryview] = deque()
        self._now_ms = now_ms
        self._is_draining = False
        self._has_ended = False
        """Whether the client has closed its sending side."""
        self._awaits_reader = False
        """Whether the next request waits until the client has read earlier answers."""
        self.pending_bytes = 0
        self.closing = False
        self.has_more = False
        """Whether pipelined requests are left for the next `feed`."""
        self.next_deadline_ms = now_ms + REQUEST_MS_MAX
        self.reason = ""

    @property
    def is_paused(self) -> bool:
        """Whether to read nothing until the request under way is answered, or answers are read."""
        return (self._awaits_reader or self._held_bytes > PIPELINED_BYTES_MAX) and not self.closing

    def feed(self, data: bytes, now_ms: int) -> None:
        """Take received bytes, and handle the requests that they complete."""
        self._now_ms = now_ms
        self.has_more = False
        if self.closing:
            return
        if self._is_held:
            self._held_bytes += len(data)
        elif self.next_deadline_ms > now_ms + REQUEST_MS_MAX:
            self.next_deadline_ms = now_ms + REQUEST_MS_MAX  # It was idle; a request begins.
        if data:
            self._h11.receive_data(data)
        self._advance()

    def eof(self) -> None:
        """The client sends nothing more; it still gets the answers to complete requests."""
        if self.closing:
            return
        self._h11.receive_data(b"")
        self._has_ended = True
        if self._awaited is None and self._exchange is None and not self._awaits_reader:
            self._end("closed by the client")
        else:
            self._answer_after_end()

    def take(self, limit: int) -> bytes:
        """Return output, at most `limit` bytes and b"" if there is none."""
        pieces: list[memoryview] = []
        room = limit
        while self._out and room > 0:
            piece = self._out.popleft()
            if len(piece) > room:
                self._out.appendleft(piece[room:])
                piece = piece[:room]
            pieces.append(piece)
            room -= len(piece)
        self.pending_bytes -= limit - room
        if self._awaits_reader and self.pending_bytes <= UNREAD_BYTES_MAX and not self.closing:
            self._awaits_reader, self.has_more = False, True
            self._touched(self)
        return b"".join(pieces)

    def drain(self, now_ms: int) -> None:
        """Finish the request under way, then close."""
        self._now_ms = now_ms
        self._is_draining = True
        if self._request is None and not self._h11.trailing_data[0]:
            self._end("drained")

    def tick(self, now_ms: int) -> None:
        """Close the connection if a request took too long to arrive, or it was idle too long."""
        self._now_ms = now_ms
        is_answering = self._awaited is not None or self._exchange is not None
        if now_ms < self.next_deadline_ms:
            return
        if not is_answering:
            self._end("no request in time")
        elif self._patience_ms is not None:
            self._end("closed by the client")

    def lost(self) -> None:
        """Note that the connection is lost: the pending answer is no longer wanted."""
        self._end("lost")

    def _end(self, reason: str) -> None:
        self.reason = self.reason or reason
        self.closing = True
        self.has_more = False
        awaited, self._awaited = self._awaited, None
        if awaited is not None:
            awaited.is_wanted = False
        exchange, self._exchange = self._exchange, None
        if exchange is not None:
            exchange.lost()

    def _answer_after_end(self) -> None:
        """Give up the request under way, limit its time, or leave it: its client may be gone."""
        if self._exchange is not None and not self._exchange.half_closed():
            self.lost()
        elif (patience_ms := self._patience_ms) is not None:
            self.next_deadline_ms = self._now_ms + patience_ms

    @property
    def _patience_ms(self) -> int | None:
        """How long a client that sends nothing more waits for its answer; None: without limit."""
        awaited = self._awaited
        return awaited.patience_ms if awaited is not None and self._has_ended else None

    @property
    def _is_held(self) -> bool:
        """Whether received bytes belong to requests that wait behind an earlier one."""
        is_under_way = self._request is not None and self._h11.their_state is not h11.SEND_BODY
        return is_under_way or self._awaits_reader

    @property
    def _is_between_requests(self) -> bool:
        """Whether the last request is answered, and bytes of a further one have arrived."""
        return self._h11.their_state is h11.IDLE and bool(self._h11.trailing_data[0])

    def _advance(self) -> None:
        """Handle requests until more bytes or an answer are needed, or enough were begun."""
        if self._is_advancing:
            return  # An answer was given within this loop, which goes on by itself.
        self._is_advancing = True
        begun = 0
        while not self.closing and self._awaited is None:
            if begun == REQUESTS_PER_FEED:
                self.has_more = True
                break
            if self.pending_bytes > UNREAD_BYTES_MAX and self._is_between_requests:
                self._awaits_reader = True
                break
            try:
                event = self._h11.next_event()
            except h11.RemoteProtocolError as error:
                self._refuse(error.error_status_hint)
                break
            match event:
                case h11.Request():
                    begun += 1
                    self._begin(event)
                case h11.Data():
                    self._receive(event.data)
                case h11.EndOfMessage():
                    self._received()
                case h11.ConnectionClosed():
                    self._end("closed by the client")
                case _:  # NEED_DATA, or PAUSED until the next cycle.
                    break
        if self._has_ended:
            self._answer_after_end()
        self._is_advancing = False

    def _begin(self, request: h11.Request) -> None:
        self._request = request
        self._body.clear()
        if not request.http_version.startswith(b"1."):
            self._refuse(505, b": unsupported protocol version")
            return
        if request.method == b"CONNECT":
            self._refuse(501)  # After a status of 200 the connection would be a tunnel.
            return
        head = _whole(request, b"")
        if not head.has_valid_target:
            self._refuse(400)
            return
        if self._h11.they_are_waiting_for_100_continue:
            self._emit(self._h11.send(h11.InformationalResponse(status_code=100, headers=[])))
        exchange = self._exchange = self._open_exchange(head)
        self._is_exchange = exchange is not None
        if exchange is not None:
            exchange.start(self)

    def _receive(self, piece: bytes | bytearray) -> None:
        if self._is_exchange:
            if self._exchange is not None:
                self._exchange.receive(bytes(piece))
            return
        self._body += piece
        if len(self._body) > BODY_BYTES_MAX:
            self._refuse(413)

    def _received(self) -> None:
        """Handle the end of a request."""
        self._held_bytes = len(self._h11.trailing_data[0])
        if not self._is_exchange:
            self._dispatch()
        elif self._exchange is not None:
            self._exchange.received()
        elif self._request is None:
            self._next_cycle()  # It was answered before it had arrived in full.

    def _dispatch(self) -> None:
        request = self._request
        assert request is not None
        answer = self._handle(_whole(request, bytes(self._body)))
        if isinstance(answer, Http1Pending):
            self._awaited = answer
            answer.when_answered(self._answered)
        else:
            self._respond(not_found() if answer is None else answer)

    def _answered(self, response: Http1Response) -> None:
        """Send the pending answer, then handle the requests received in the meantime."""
        if self.closing or self._awaited is None:
            return
        self._awaited = None
        self._outside_feed(self._respond, response)
        self._outside_feed(self._advance)
        self._touched(self)

    def _outside_feed(self, work: Callable[[*Ts], None], *args: *Ts) -> None:
        """Do work for a caller that serves others too: a fault closes this connection alone."""
        if self._boundary.run(self, work, *args) is FAILED:
            self._end("internal error")
            self._touched(self)

    # The writer of an exchange.

    def respond(self, response: Http1Response) -> None:
        """Send the whole answer of the exchange."""
        self._exchange = None
        self._respond(response)
        self._wrote()

    def begin(self, head: Http1Response) -> None:
        """Send the header of the exchange's answer; the body is chunked, as in Go."""
        self._send_head(head, [("Transfer-Encoding", "chunked")])
        self._wrote()

    def write(self, piece: bytes) -> None:
        """Send a piece of the exchange's answer."""
        assert self._request is not None
        if piece and self._request.method != b"HEAD":
            self._emit(self._h11.send(h11.Data(data=piece)))
            self._wrote()

    def finish(self) -> None:
        """End the exchange's answer."""
        self._exchange = None
        self._finish()
        self._wrote()

    def _wrote(self) -> None:
        if not self._is_advancing:
            if self._exchange is None:
                self._outside_feed(self._advance)
            self._touched(self)

    def _respond(self, response: Http1Response) -> None:
        request = self._request
        assert request is not None
        self._send_head(response, [("Content-Length", str(len(response.body)))])
        if response.body and request.method != b"HEAD":
            self._emit(self._h11.send(h11.Data(data=response.body)))
        self._finish()

    def _send_head(self, response: Http1Response, framing: list[tuple[str, str]]) -> None:
        headers = [*framing, *response.headers]
        if response.content_type:
            headers.insert(0, ("Content-Type", response.content_type))
        if self._date is not None:
            headers.append(("Date", self._date()))
        if self._is_draining:
            headers.append(("Connection", "close"))
        reason = _REASONS.get(response.status, b"")
        start = h11.Response(status_code=response.status, headers=headers, reason=reason)
        self._emit(self._h11.send(start))

    def _finish(self) -> None:
        """End the answer, and wait for the next request."""
        self._emit(self._h11.send(h11.EndOfMessage()))
        self._request = None
        self._held_bytes = 0
        self.messages_in += 1
        if self._h11.our_state is h11.MUST_CLOSE:
            self._end("closed after the answer")
        elif self._h11.their_state is h11.DONE:
            self._next_cycle()
        else:
            self.next_deadline_ms = self._now_ms + REQUEST_MS_MAX

    def _next_cycle(self) -> None:
        self._h11.start_next_cycle()
        self.next_deadline_ms = self._now_ms + IDLE_MS_MAX

    def _refuse(self, status: int, detail: bytes = b"") -> None:
        """Answer a malformed request as Go does, and close."""
        if self._h11.our_state is h11.SEND_BODY:
            self._end("malformed request body")
            return
        text = b"%d %s" % (status, _REASONS.get(status, b"Bad Request"))
        self._emit(
            b"HTTP/1.1 %s\r\nContent-Type: %s\r\nConnection: close\r\n\r\n%s%s"
            % (text, TEXT.encode(), text, detail)
        )
        self._end(text.decode("ascii"))

    def _emit(self, data: bytes | None) -> None:
        if data:
            self._out.append(memoryview(data))
            self.pending_bytes += len(data)


def _whole(request: h11.Request, body: bytes) -> Http1Request:
    return Http1Request(
        request.method.decode("ascii"),
        request.target.decode("ascii", "replace"),
        tuple(request.headers),
        body,
    )
