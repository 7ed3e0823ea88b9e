"""Interfaces between the reactor and what it serves: `Application`, and a `Codec` per connection.

Protocols only. The application is `net.etcd.application`; its codecs are
`net.http2.connection.Connection` for clients and the member protocol for peers.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Protocol

from net.transport.http1 import Http1Exchange, Http1Pending, Http1Request, Http1Response
from net.transport.listen import PeerInfo


class Codec(Protocol):
    """The sans-IO end of a connection: bytes in, bytes out."""

    @property
    def pending_bytes(self) -> int:
        """Bytes of output not taken yet, including those that flow control holds back."""
        ...

    @property
    def closing(self) -> bool:
        """Whether the connection is closed once the output that may be sent has been sent."""
        ...

    @property
    def messages_in(self) -> int:
        """How many request messages were received in full."""
        ...

    @property
    def has_more(self) -> bool:
        """Whether fed bytes are left for the next turn. The reactor then feeds nothing new."""
        ...

    @property
    def reason(self) -> str:
        """Why it is closing."""
        ...

    @property
    def next_deadline_ms(self) -> int:
        """When `tick` must be called at the latest; 0 for never."""
        ...

    def feed(self, data: bytes, now_ms: int) -> None:
        """Take received bytes. Malformed bytes never raise; they end up in the codec's state."""
        ...

    def take(self, limit: int) -> bytes:
        """Return what may be sent now, at most `limit` bytes."""
        ...

    def eof(self) -> None:
        """Note that the other end has closed, or that the connection is lost."""
        ...

    def drain(self, now_ms: int) -> None:
        """Finish the requests under way, accept no new ones, and then become `closing`."""
        ...

    def tick(self, now_ms: int) -> None:
        """Act on deadlines that have passed."""
        ...


class DirtyCodecs(Protocol):
    """A list or set of codecs; one may be in it several times."""

    def __len__(self) -> int: ...
    def __iter__(self) -> Iterator[Codec]: ...
    def clear(self) -> None:
        """Forget them all."""
        ...


class Application(Protocol):
    """What the reactor serves. Every method is called in the reactor's task."""

    @property
    def dirty(self) -> DirtyCodecs:
        """Codecs that have output; the reactor takes from each and clears the collection."""
        ...

    @property
    def is_full(self) -> bool:
        """Whether this turn's input is full: unread connections wait for the next turn."""
        ...

    def accepted(self, peer: PeerInfo, now_ms: int) -> Codec:
        """Return a new codec for a connection: HTTP/2, or the member protocol for Role.PEER."""
        ...

    def http1(self, request: Http1Request, peer: PeerInfo) -> Http1Response | Http1Pending | None:
        """Answer an HTTP/1.1 request, now or later; None for "not found"."""
        ...

    def exchange(self, request: Http1Request, peer: PeerInfo) -> Http1Exchange | None:
        """Return what serves a request in pieces, by its header; None for one served whole."""
        ...

    def turn(self, now_ms: int) -> int | None:
        """Process what was fed or has become due; return when the next turn is due, None if never.

        `pending_bytes` of a connection shows whether its output was sent since the last turn, so
        that events held back by backpressure can continue here.
        """
        ...

    def goes_on(self) -> bool:
        """Whether another turn is due at once, now that the output of this one was sent."""
        ...
