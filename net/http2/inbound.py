"""Reassembles messages from DATA frames, and manages the receive windows.

A stream may send STREAM_WINDOW_BYTES at first, and its window is replenished as messages are
consumed. When the prefix of a longer message arrives, the stream is granted the rest of its length
at once, while the sum of such grants is at most GRANTED_BYTES_MAX; otherwise it waits in a queue.
Every message with a grant can be completed, so the queue always advances. The connection window is
replenished on arrival: it limits data in transit, not data held in memory.
"""

from __future__ import annotations

import zlib
from typing import TYPE_CHECKING, Generic, TypeVar

from net.http2.endings import Endings
from net.http2.limits import (
    CONNECTION_WINDOW_BYTES,
    FEED_WORK_MAX,
    GRANTED_BYTES_MAX,
    GZIP_MEMBERS_MAX,
    GZIP_PIECE_BYTES,
    MESSAGE_WORK,
    PARTIAL_BYTES_MAX,
    STREAM_WINDOW_BYTES,
)
from net.http2.pages import PageStream
from net.http2.status import Code, quoted
from net.http2.stream import CLOSED, RECEIVING, Handler, Kind, Stream
from net.http2.wire import ErrorCode, read_message_prefix

if TYPE_CHECKING:
    from net.http2.connection import Connection

M = TypeVar("M")

_PREFIX_BYTES = 5
_MESSAGES_MAX = FEED_WORK_MAX // MESSAGE_WORK
"""Limit of messages processed at a time from one frame, which may hold thousands."""

WINDOW_LOW_BYTES = CONNECTION_WINDOW_BYTES // 2


class Inbound(Generic[M]):
    """Message reassembly and receive windows of one connection."""

    __slots__ = (
        "_connection", "_endings", "_granted_bytes", "_handler", "_message_bytes_max", "_out",
        "_partial_bytes", "_waiting", "passed_bytes", "unfinished", "window",
    )  # fmt: skip

    def __init__(
        self,
        connection: Connection[M],
        handler: Handler[M],
        endings: Endings[M],
        message_bytes_max: int,
    ) -> None:
        self._connection = connection
        self._handler = handler
        self._endings = endings
        self._out = endings.out
        self._message_bytes_max = message_bytes_max
        self.window = CONNECTION_WINDOW_BYTES
        """What the peer may still send on the connection; every DATA frame reduces it."""
        self._partial_bytes = 0
        self._granted_bytes = 0
        self._waiting: dict[int, Stream[M]] = {}
        """Streams that wait for a grant, in order of arrival."""
        self.passed_bytes = 0
        """The size of the requests that were passed on, until the connection counts it as work."""
        self.unfinished: Stream[M] | None = None
        """The stream whose last frame has messages left for the next `feed`."""

    @property
    def partial_bytes(self) -> int:
        """Bytes held of incomplete messages."""
        return self._partial_bytes

    def replenish(self) -> None:
        """Restore the connection window to its full size. Call it below WINDOW_LOW_BYTES."""
        self._out.grant(0, CONNECTION_WINDOW_BYTES - self.window)
        self.window = CONNECTION_WINDOW_BYTES

    def data(self, stream: Stream[M], payload: bytes, size: int, ended: bool) -> None:
        """Process the payload of a DATA frame.

        `size` is its flow-controlled length with padding.
        """
        if stream.receiving == CLOSED:
            self._endings.offence(stream, ErrorCode.STREAM_CLOSED)
            return
        stream.receive_window -= size
        if stream.receive_window < 0:
            self._endings.offence(stream, ErrorCode.FLOW_CONTROL_ERROR)
            return
        stream.receiving = CLOSED if ended else RECEIVING
        if isinstance(stream, PageStream):
            self._page(stream, payload)
            return
        if stream.ending is None and (not payload or self._consume(stream, payload)):
            self._go_on(stream)

    def _page(self, stream: PageStream[M], payload: bytes) -> None:
        """Pass on a piece of a plain HTTP request's body, and make room for the next one.

        What its exchange holds of the body counts as granted.
        """
        held_bytes = stream.receive(payload)
        self._granted_bytes += held_bytes - stream.granted_bytes
        stream.granted_bytes = held_bytes
        if self._granted_bytes > PARTIAL_BYTES_MAX:
            self._endings.offence(stream, ErrorCode.ENHANCE_YOUR_CALM)
        elif stream.exchange is None or stream.receiving == CLOSED:
            self._return_grant(stream)
        elif stream.receive_window < STREAM_WINDOW_BYTES // 2:
            self._grant(stream, STREAM_WINDOW_BYTES - stream.receive_window)

    def resume(self) -> bool:
        """Continue with the unfinished frame; return whether there was one."""
        stream, self.unfinished = self.unfinished, None
        if stream is None:
            return False
        # The stream may have reached its deadline in the meantime.
        alive = stream.ending is None and stream.id in self._out.streams
        if alive and self._consume(stream, b""):
            self._go_on(stream)
        return True

    def _go_on(self, stream: Stream[M]) -> None:
        """Handle the end of the stream or its window, once a frame's messages are processed."""
        if self.unfinished is not None:
            return
        if stream.receiving == CLOSED:
            self.ended(stream)
        else:
            self._replenish(stream)

    def ended(self, stream: Stream[M]) -> None:
        """Handle END_STREAM, from DATA or from trailers."""
        stream.receiving = CLOSED
        if isinstance(stream, PageStream):
            self._page(stream, b"")
            return
        if stream.ending is not None:
            return
        if stream.partial is not None:
            self._endings.abort(stream, Code.INTERNAL, "unexpected EOF")
        elif stream.kind is Kind.BIDI:
            self._handler.half_closed(self._connection, stream)
        elif stream.held is None:
            text = (
                "cardinality violation: received no request message from non-client-streaming RPC"
            )
            self._endings.abort(stream, Code.INTERNAL, text)
        else:
            message = stream.held
            self.released(stream)
            self._connection.messages_in += 1
            self.passed_bytes += len(message)
            self._handler.request(self._connection, stream, message)

    def released(self, stream: Stream[M]) -> None:
        """Free a stream's incomplete messages, its grant and its place in the queue."""
        if stream.partial is not None:
            self._partial_bytes -= len(stream.partial)
            stream.partial = None
        if stream.held is not None:
            self._partial_bytes -= len(stream.held)
            stream.held = None
        self._return_grant(stream)

    def _consume(self, stream: Stream[M], payload: bytes) -> bool:
        """Extract complete messages; return whether the stream is still open."""
        partial = stream.partial
        data: bytes | bytearray = payload
        if partial is not None:
            partial += payload
            self._partial_bytes += len(payload)
            if len(partial) < stream.wanted_bytes:
                return self._within_partial(stream)
            self._partial_bytes -= len(partial)
            stream.partial = None
            data = partial
        at, end, count = 0, len(data), 0
        while end - at >= _PREFIX_BYTES:
            if count == _MESSAGES_MAX:
                self.unfinished = stream
                break
            count += 1
            flag, length = read_message_prefix(data, at)
            after = at + _PREFIX_BYTES + length
            if not self._acceptable(stream, flag, length):
                return False
            if after > end:
                stream.wanted_bytes = after - at
                break
            message = bytes(data[at + _PREFIX_BYTES : after])
            at = after
            stream.wanted_bytes = _PREFIX_BYTES
            self._return_grant(stream)
            if not self._deliver(stream, message, flag):
                return False
        if at < end:
            stream.partial = bytearray(data[at:])
            self._partial_bytes += end - at
            return self._within_partial(stream)
        return True

    def _acceptable(self, stream: Stream[M], flag: int, length: int) -> bool:
        """Check a message's prefix as grpc-go does; if it is bad, end the stream with its text."""
        if length > self._message_bytes_max:
            text = (
                f"grpc: received message larger than max ({length} vs. {self._message_bytes_max})"
            )
            self._endings.abort(stream, Code.RESOURCE_EXHAUSTED, text)
            return False
        if flag == 0:
            return True
        encoding = stream.headers.get(b"grpc-encoding", b"")
        if flag > 1:
            text = f"grpc: received unexpected payload format {flag}"
            self._endings.abort(stream, Code.INTERNAL, text)
        elif encoding in (b"", b"identity"):
            text = "grpc: compressed flag set with identity or empty encoding"
            self._endings.abort(stream, Code.INTERNAL, text)
        elif encoding != b"gzip":
            text = f"grpc: Decompressor is not installed for grpc-encoding {quoted(encoding)}"
            self._endings.abort(stream, Code.UNIMPLEMENTED, text)
        else:
            return True
        return False

    def _deliver(self, stream: Stream[M], message: bytes, flag: int) -> bool:
        """Pass on or hold a message; return whether the stream is still open."""
        if flag:
            inflated = self._inflated(stream, message)
            if inflated is None:
                return False
            message = inflated
        if stream.kind is Kind.BIDI:
            self._connection.messages_in += 1
            self._handler.message(self._connection, stream, message)
            return stream.ending is None and stream.id in self._out.streams
        if stream.held is not None:
            text = (
                "cardinality violation: received multiple request messages "
                "for non-client-streaming RPC"
            )
            self._endings.abort(stream, Code.INTERNAL, text)
            return False
        stream.held = message
        self._partial_bytes += len(message)
        return self._within_partial(stream)

    def _inflated(self, stream: Stream[M], message: bytes) -> bytes | None:
        """Return the decompressed message, limited to the largest message.

        None if it is malformed.
        """
        try:
            inflated, is_whole = _gunzipped(message, self._message_bytes_max + 1)
        except zlib.error as error:
            text = f"grpc: failed to decompress the message: {error}"
            self._endings.abort(stream, Code.INTERNAL, text)
            return None
        if len(inflated) > self._message_bytes_max:
            text = (
                "grpc: received message after decompression larger than max "
                f"{self._message_bytes_max}"
            )
            self._endings.abort(stream, Code.RESOURCE_EXHAUSTED, text)
            return None
        if not is_whole:
            text = "grpc: failed to read decompressed data: unexpected EOF"
            self._endings.abort(stream, Code.INTERNAL, text)
            return None
        return inflated

    def _within_partial(self, stream: Stream[M]) -> bool:
        if self._partial_bytes <= PARTIAL_BYTES_MAX:
            return True
        text = "too many bytes of incomplete messages on this connection"
        self._endings.abort(stream, Code.RESOURCE_EXHAUSTED, text)
        return False

    def _replenish(self, stream: Stream[M]) -> None:
        """Grant the window that the stream needs to continue."""
        need = 0
        if stream.partial is not None:
            need = stream.wanted_bytes - len(stream.partial)
        if need > STREAM_WINDOW_BYTES or stream.granted_bytes:
            if stream.receive_window < need:
                self._waiting[stream.id] = stream
                self._serve_waiting()
        elif stream.receive_window < STREAM_WINDOW_BYTES // 2:
            # The rest of its message fits the usual window, so it needs no place in the queue.
            self._waiting.pop(stream.id, None)
            self._grant(stream, STREAM_WINDOW_BYTES - stream.receive_window)

    def _grant(self, stream: Stream[M], count: int) -> None:
        stream.receive_window += count
        self._out.grant(stream.id, count)

    def _return_grant(self, stream: Stream[M]) -> None:
        self._waiting.pop(stream.id, None)
        self._granted_bytes -= stream.granted_bytes
        stream.granted_bytes = 0
        self._serve_waiting()

    def _serve_waiting(self) -> None:
        """Grant waiting streams the rest of their messages, in order of arrival."""
        while self._waiting:
            stream = next(iter(self._waiting.values()))
            partial = stream.partial
            assert partial is not None, "a stream in line has begun a message"
            count = stream.wanted_bytes - len(partial) - stream.receive_window
            if self._granted_bytes and self._granted_bytes + count > GRANTED_BYTES_MAX:
                return
            del self._waiting[stream.id]
            stream.granted_bytes += count
            self._granted_bytes += count
            self._grant(stream, count)


def _gunzipped(message: bytes, size_max: int) -> tuple[bytes, bool]:
    """Return at most `size_max` decompressed bytes, and whether the gzip file was complete.

    A file is a series of members (RFC 1952 section 2.2). zlib copies all input behind the end of a
    member, so the input is passed in short pieces.
    """
    inflated: list[bytes] = []
    at, end, room = 0, len(message), size_max
    for _ in range(GZIP_MEMBERS_MAX):
        engine = zlib.decompressobj(16 + zlib.MAX_WBITS)
        while at < end and room and not engine.eof:
            piece = message[at : at + GZIP_PIECE_BYTES]
            inflated.append(engine.decompress(piece, room))
            room -= len(inflated[-1])
            at += len(piece) - len(engine.unused_data)
        if at == end or not room:
            return b"".join(inflated), engine.eof
    return b"".join(inflated), False
