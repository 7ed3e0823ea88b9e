"""HTTP/2 requests that are not gRPC calls: health, metrics, version and the JSON gateway, with TLS.

A client that offers HTTP/2 and HTTP/1.1 gets HTTP/2 there, as in etcd, and curl, Prometheus and
proxies offer both. An exchange of the gateway takes its body and writes its answer in pieces. Any
other request is answered after its header block, and its body is discarded, within the stream's
initial window.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Generic, NamedTuple, TypeVar

from net.http2.outbound import Outbound
from net.http2.status import page_headers
from net.http2.stream import CLOSED, RECEIVING, Kind, Page, Stream
from net.transport.http1 import (
    Http1Exchange,
    Http1Pending,
    Http1Request,
    Http1Response,
    not_found,
)

M = TypeVar("M")


class PageSource(NamedTuple):
    """The functions that answer these requests, and the clock for their Date header."""

    serve: Callable[[Http1Request], Http1Response | Http1Pending | None]
    """Answers a request now or later; None for "not found"."""
    date: Callable[[], str] | None = None
    """Returns the value of the Date header; without it no such header is sent."""
    open_exchange: Callable[[Http1Request], Http1Exchange | None] = lambda _: None
    """Returns what serves a request in pieces; None for one that `serve` answers."""


class PageStream(Stream[M]):
    """A stream with a request that is not a gRPC call; the gRPC handler does not know it."""

    def __init__(self, stream_id: int, *, ended: bool) -> None:
        self._begin(stream_id, 0, CLOSED if ended else RECEIVING)
        self.exchange: Http1Exchange | None = None
        """What serves the request, until its answer has ended."""

    @property
    def kind(self) -> Kind:
        """Always PAGE."""
        return Kind.PAGE

    def receive(self, payload: bytes) -> int:
        """Pass on a piece of the body; return how many bytes of the body the exchange holds."""
        if payload and self.exchange is not None:
            self.exchange.receive(payload)
        if self.receiving == CLOSED and self.exchange is not None:
            self.exchange.received()
            return 0
        return 0 if self.exchange is None else self.exchange.held_bytes

    def lost(self) -> None:
        """Tell the exchange that the client has given up."""
        exchange, self.exchange = self.exchange, None
        if exchange is not None:
            exchange.lost()


class Pages(Generic[M]):
    """Answers the plain HTTP requests of one connection."""

    def __init__(self, out: Outbound[M], source: PageSource) -> None:
        self._out = out
        self._source = source

    def ask(self, stream_id: int, page: Page, *, ended: bool) -> None:
        """Answer a request, now or when its pending answer comes."""
        stream = PageStream[M](stream_id, ended=ended)
        self._out.streams[stream_id] = stream
        request = Http1Request(page.method, page.target, page.fields)
        writer = _Writer(self._out, stream, page.method, self._source.date)
        if not request.has_valid_target:
            writer.respond(Http1Response(400, b"400 Bad Request"))
            return
        exchange = stream.exchange = self._source.open_exchange(request)
        if exchange is not None:
            exchange.start(writer)
            if ended:
                stream.receive(b"")
            return
        answer = self._source.serve(request)
        if isinstance(answer, Http1Pending):
            answer.when_answered(writer.respond)
        else:
            writer.respond(not_found() if answer is None else answer)


class _Writer(Generic[M]):
    """Writes the answer of one stream."""

    def __init__(
        self, out: Outbound[M], stream: PageStream[M], method: str, date: Callable[[], str] | None
    ) -> None:
        self._out = out
        self._stream = stream
        self._has_body = method != "HEAD"
        self._date = date

    @property
    def pending_bytes(self) -> int:
        """Bytes queued for this stream, or a quarter of its connection's backlog if larger."""
        return max(self._stream.queued_bytes, self._out.backlog_of(self._stream) // 4)

    def respond(self, response: Http1Response) -> None:
        """Send the whole answer."""
        self._stream.exchange = None
        length = ("content-length", str(len(response.body)))
        body = response.body if self._has_body else b""
        self._out.page(self._stream, self._head(response, length), body)

    def begin(self, head: Http1Response) -> None:
        """Send status and headers."""
        self._out.page_begins(self._stream, self._head(head))

    def write(self, piece: bytes) -> None:
        """Send the next piece of the body."""
        if self._has_body:
            self._out.page_goes_on(self._stream, piece)

    def finish(self) -> None:
        """End the body."""
        self._stream.exchange = None
        self._out.page_ends(self._stream)

    def _head(self, response: Http1Response, *framing: tuple[str, str]) -> bytes:
        fields = [*framing, *response.headers]
        if response.content_type:
            fields.insert(0, ("content-type", response.content_type))
        if self._date is not None:
            fields.append(("date", self._date()))
        return page_headers(response.status, fields)
