"""Requests that wait for an answer: which stream gets it, and how it is sent there.

A `Call` is the token that the core receives with a request and returns with the answer.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Protocol

from core.events.watch_types import Message, WatchStream
from core.model.answers import Answer, RangeAnswer, RangeChunk, RangeParts
from core.model.errors import INTERNAL_ERROR, Failure
from core.model.operations import Put, Txn
from net.etcd.encode import Encoder
from net.http2.stream import Kind
from net.observe.metrics import RpcMetrics
from net.pb.decode import message_of
from net.transport.boundary import Entrance, vital

PARTS_BYTES_MIN = 64 << 10
"""Answers of this size or more are sent in pieces, framed as the connection has room."""


class AnyStream(Protocol):
    """One request, as the services see it: a stream of HTTP/2, or a request of the JSON gateway."""

    state: object
    """The call, until it ends."""

    @property
    def id(self) -> int:
        """Its number on its connection; 0 for a request of the gateway."""
        ...

    @property
    def path(self) -> bytes:
        """The path of the gRPC method."""
        ...

    @property
    def kind(self) -> Kind:
        """The kind of the method."""
        ...

    @property
    def method(self) -> Any:
        """The services' entry for the method."""
        ...

    @property
    def headers(self) -> Mapping[bytes, bytes]:
        """The metadata, by lower-case name."""
        ...

    @property
    def deadline_ms(self) -> int:
        """When the request ends without an answer; 0 for never."""
        ...

    @property
    def queued_bytes(self) -> int:
        """Bytes of its answer that wait for the client to read."""
        ...


class AnyConnection(Protocol):
    """Where the answers to a stream go. Each method does nothing if the stream has ended."""

    owner: object
    """The client's address."""

    @property
    def now_ms(self) -> int:
        """The time at which input was last received."""
        ...

    @property
    def pending_bytes(self) -> int:
        """Output that is not sent yet."""
        ...

    def respond(self, stream: Any, message: bytes, /) -> None:
        """Answer a unary request."""
        ...

    def respond_parts(self, stream: Any, parts: Sequence[bytes | memoryview], size: int, /) -> None:
        """Answer a unary request with a message in parts of `size` bytes in total."""
        ...

    def open(self, stream: Any, /) -> None:
        """Send the response headers of a stream now."""
        ...

    def send(self, stream: Any, message: bytes, /) -> None:
        """Send one message of a stream."""
        ...

    def send_parts(self, stream: Any, parts: Sequence[bytes | memoryview], size: int, /) -> None:
        """Send one message of a stream, in parts."""
        ...

    def finish(self, stream: Any, /) -> None:
        """End a stream with status OK."""
        ...

    def fail(self, stream: Any, code: int, text: str, /) -> None:
        """End a stream with an error status."""
        ...


class Call:
    """A unary request."""

    __slots__ = ("_request", "began_ms", "connection", "metrics", "over", "stream")

    def __init__(
        self,
        connection: AnyConnection,
        stream: AnyStream,
        metrics: RpcMetrics,
        began_ms: int,
        request: bytes = b"",
    ) -> None:
        self.connection = connection
        self.stream = stream
        self.metrics = metrics
        self.began_ms = began_ms
        self._request: bytes | Put | Txn = request
        """The message; or, from the native module, its decoded command, which avoids a copy."""
        self.over = False

    @property
    def request(self) -> bytes:
        """The request's message."""
        request = self._request
        return request if isinstance(request, bytes) else message_of(request)

    @request.setter
    def request(self, message: bytes) -> None:
        self._request = message

    @property
    def entrance(self) -> Entrance:
        """Where the request came in."""
        return Entrance.GRPC if self.stream.id else Entrance.GATEWAY

    def settle(self, encoder: Encoder, answer: Answer) -> None:
        """Send the core's answer, or the status if it is a failure."""
        if isinstance(answer, Failure):
            self.fail(answer)
            return
        self.end()
        metrics = self.metrics
        metrics.ended(0, self.began_ms)
        metrics.sent += 1
        if type(answer) is RangeAnswer:
            parts = encoder.range_parts(answer)
            size = sum(map(len, parts))
            if size >= PARTS_BYTES_MIN:
                self.connection.respond_parts(self.stream, parts, size)
            else:
                self.connection.respond(self.stream, b"".join(parts))
            return
        if type(answer) is RangeParts:
            size = encoder.complete_range(answer)
            self.connection.respond_parts(self.stream, answer.parts, size)
            return
        self.connection.respond(self.stream, encoder.answer(answer))

    def end(self) -> None:
        """Mark the request as finished; clearing `stream.state` avoids a reference cycle."""
        self.over = True
        self.stream.state = None

    def reply(self, message: bytes) -> None:
        """Send an encoded response."""
        self.end()
        self.metrics.ended(0, self.began_ms)
        self.metrics.sent += 1
        self.connection.respond(self.stream, message)

    def fail(self, failure: Failure) -> None:
        """End the request with a status that is not OK."""
        self.end()
        self.metrics.ended(failure.code, self.began_ms)
        self.connection.fail(self.stream, failure.code, failure.text)

    def abort(self) -> None:
        """End the request with an internal error, at whichever step its handling has failed."""
        if self.over:
            # The metrics count it, but its answer may be unsent. An ended stream ignores this.
            self.connection.fail(self.stream, *INTERNAL_ERROR)
        else:
            self.fail(INTERNAL_ERROR)


class Onward(Call):
    """A request that continues with `then` after the core has answered."""

    __slots__ = ("_call", "_failed", "_then")

    def __init__(
        self,
        call: Call,
        then: Callable[[Call, Answer], None],
        failed: Callable[[Failure], None] | None = None,
    ) -> None:
        self._call = call
        self._then = then
        self._failed = failed
        self.over = False

    def settle(self, encoder: Encoder, answer: Answer) -> None:
        """Continue with the core's answer; a failure ends the request."""
        self.over = True
        if isinstance(answer, Failure) and self._failed is not None:
            self._failed(answer)
        if self._call.over:
            return
        if isinstance(answer, Failure):
            self._call.fail(answer)
        else:
            self._then(self._call, answer)

    @property
    def entrance(self) -> Entrance:
        """Where the client's request came in."""
        return self._call.entrance

    def abort(self) -> None:
        """End the client's request with an internal error."""
        self.over = True
        self._call.abort()


class InternalCall(Call):
    """A request by the member itself: it has no stream, and `then` gets the result."""

    __slots__ = ("_then",)

    def __init__(self, then: Callable[[bool], None]) -> None:
        self._then = then
        self.over = False

    @vital
    def settle(self, encoder: Encoder, answer: Answer) -> None:
        """Call `then` with whether the request succeeded."""
        self.over = True
        self._then(not isinstance(answer, Failure))

    def expire(self) -> None:
        """Report a failure because no answer came in time."""
        self.over = True
        self._then(False)


_UNLISTED: "dict[StreamCall, None]" = {}
"""The default for `among`. `Services` passes its own collection."""


class StreamCall(Call):
    """A server-streaming request, answered by many messages."""

    __slots__ = ("_open",)

    def __init__(
        self,
        connection: AnyConnection,
        stream: AnyStream,
        metrics: RpcMetrics,
        began_ms: int,
        request: bytes = b"",
        among: "dict[StreamCall, None]" = _UNLISTED,
    ) -> None:
        """The call adds itself to `among`, and removes itself when it ends."""
        super().__init__(connection, stream, metrics, began_ms, request)
        self._open = among
        among[self] = None

    def end(self) -> None:
        """Mark the request as finished: all messages are sent, or the client has cancelled."""
        super().end()
        self._open.pop(self, None)

    def settle(self, encoder: Encoder, answer: Answer) -> None:
        """Send one chunk; the last one ends the stream."""
        if isinstance(answer, Failure):
            self.fail(answer)
            return
        assert isinstance(answer, RangeChunk), "INV-ANSWER-KIND"
        parts = encoder.chunk_parts(answer)
        self.metrics.sent += 1
        self.connection.send_parts(self.stream, parts, sum(map(len, parts)))
        if answer.last:
            self.finish()

    def finish(self) -> None:
        """End the stream with status OK."""
        self.end()
        self.metrics.ended(0, self.began_ms)
        self.connection.finish(self.stream)


class KeepAliveCall(Call):
    """A LeaseKeepAlive stream: one answer per message, in order."""

    __slots__ = ("_open", "asked", "ended")

    def __init__(
        self,
        connection: AnyConnection,
        stream: AnyStream,
        metrics: RpcMetrics,
        began_ms: int,
        among: dict["KeepAliveCall", None],
    ) -> None:
        """The call removes itself from `among` when it ends."""
        super().__init__(connection, stream, metrics, began_ms)
        self.asked = 0
        self.ended = False
        self._open = among

    def end(self) -> None:
        """Mark the stream as finished."""
        super().end()
        self._open.pop(self, None)

    def settle(self, encoder: Encoder, answer: Answer) -> None:
        """Answer one lease keepalive."""
        if isinstance(answer, Failure):
            self.fail(answer)
            return
        self.asked -= 1
        self.metrics.sent += 1
        self.connection.send(self.stream, encoder.answer(answer))
        self.finish_if_done()

    def finish_if_done(self) -> None:
        """End the stream once the client has half-closed it and every message is answered."""
        if self.ended and not self.asked and not self.over:
            self.end()
            self.metrics.ended(0, self.began_ms)
            self.connection.finish(self.stream)


class WatchCall(Call):
    """A Watch stream."""

    __slots__ = ("watch_stream",)

    def __init__(
        self, connection: AnyConnection, stream: AnyStream, metrics: RpcMetrics, began_ms: int
    ) -> None:
        super().__init__(connection, stream, metrics, began_ms)
        self.watch_stream = WatchStream(token=self)

    def end(self) -> None:
        """Mark the stream as finished; clearing the core's token avoids a reference cycle."""
        super().end()
        self.watch_stream.token = None

    def notify(self, encoder: Encoder, message: Message) -> None:
        """Send one watch message, unless the stream has ended."""
        if not self.over:
            self.metrics.sent += 1
            self.connection.send(self.stream, encoder.watch(message))

    def finish(self) -> None:
        """End the stream with status OK. A member never does: as on etcd, only errors end it."""
        if not self.over:
            self.end()
            self.metrics.handled[0] += 1
            self.connection.finish(self.stream)
