"""A request and its answer: the state that the codec and the services share."""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping
from enum import Enum
from typing import TYPE_CHECKING, Final, Generic, Protocol, TypeVar

import attrs

from net.http2.limits import STREAM_WINDOW_BYTES

if TYPE_CHECKING:
    from net.http2.connection import Connection

M = TypeVar("M")


class Kind(Enum):
    """The kind of a gRPC method, by its streams."""

    UNARY = "unary"
    SERVER_STREAM = "server stream"
    BIDI = "bidi"
    PAGE = "page"
    """Not a gRPC method: a plain HTTP request for health, metrics or version."""


class Handler(Protocol[M]):
    """Receives the requests of a connection. It may answer inside each of these calls."""

    def request(self, connection: Connection[M], stream: Stream[M], message: bytes, /) -> None:
        """UNARY and SERVER_STREAM: the request message; the client has half-closed the stream."""

    def opened(self, connection: Connection[M], stream: Stream[M], /) -> None:
        """BIDI: a valid request has begun."""

    def message(self, connection: Connection[M], stream: Stream[M], message: bytes, /) -> None:
        """BIDI: the next message."""

    def half_closed(self, connection: Connection[M], stream: Stream[M], /) -> None:
        """BIDI: the client has half-closed the stream."""

    def cancelled(self, connection: Connection[M], stream: Stream[M], /) -> None:
        """A stream that the handler knows and has not finished has ended."""


@attrs.frozen
class Refusal:
    """A request that is refused, with trailers only, before the handler is called."""

    code: int
    text: str
    http_status: int = 200


@attrs.frozen
class Page:
    """A plain HTTP request, which is not a gRPC call."""

    method: str
    target: str
    fields: tuple[tuple[bytes, bytes], ...]


@attrs.frozen
class Malformed:
    """A request that violates HTTP/2; its stream is reset."""

    text: str


@attrs.frozen(eq=False)
class Head(Generic[M]):
    """A parsed request. Equal header blocks share one, so it has no state of a stream."""

    path: bytes
    kind: Kind
    method: M
    headers: Mapping[bytes, bytes]


FRESH: Final = 0
"""UNARY or SERVER_STREAM, and no part of the message was received."""
RECEIVING: Final = 1
"""The client may send more."""
CLOSED: Final = 2
"""The client has half-closed the stream."""

UNSENT: Final = 0
"""No response headers yet."""
STREAMING: Final = 1
"""Response headers are sent, nothing is queued."""
QUEUED: Final = 2
"""Messages wait in `queue`."""
OVER: Final = 3
"""Nothing more will be sent."""


class Stream(Generic[M]):
    """An open stream.

    Services use `id`, `path`, `kind`, `method`, `headers`, `deadline_ms`, `queued_bytes`, and
    `state`, which is theirs. The other attributes belong to the codec. Those that a unary request
    never touches are on the class, so that its stream needs no dict.
    """

    __slots__ = (
        "__dict__", "__weakref__", "deadline_ms", "head", "id", "method", "receiving",
        "send_credit", "sending", "state",
    )  # fmt: skip

    queued_bytes: int = 0
    """Bytes passed in that are not framed yet."""

    receive_window: int = STREAM_WINDOW_BYTES
    partial: bytearray | None = None
    """The message that is being received, with its prefix."""
    wanted_bytes: int = 5
    """Size of `partial` from which it can be processed."""
    held: bytes | None = None
    """The message of a UNARY or SERVER_STREAM request, until END_STREAM arrives."""
    granted_bytes: int = 0

    queue: deque[bytes | memoryview] | None = None
    ending: bytes | None = None
    """The header block to send after the queue."""
    in_ring: bool = False

    def __init__(self, stream_id: int, head: Head[M], deadline_ms: int) -> None:
        self.head = head
        self.method = head.method
        self._begin(stream_id, deadline_ms, FRESH)

    def _begin(self, stream_id: int, deadline_ms: int, receiving: int) -> None:
        """Set the slots that every kind of stream needs; a subclass without a head calls it too."""
        self.id = stream_id
        self.deadline_ms = deadline_ms
        self.state: object = None
        self.receiving = receiving
        self.sending: int = UNSENT
        self.send_credit = 0
        """The send window minus the peer's initial window."""

    @property
    def path(self) -> bytes:
        """`:path`."""
        return self.head.path

    @property
    def kind(self) -> Kind:
        """The kind of its method."""
        return self.head.kind

    @property
    def headers(self) -> Mapping[bytes, bytes]:
        """Headers and pseudo-headers by lower-case name, the first of each.

        Without `grpc-timeout`.
        """
        return self.head.headers
