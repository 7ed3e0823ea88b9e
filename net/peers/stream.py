"""The messages that transfer a snapshot from one member to another, for both ends. Sans-IO.

    sender                                receiver
    OFFER index, term, size, name    -->
                                     <--  ACCEPT offset    what it has of this same snapshot
    CHUNK offset, bytes ...          -->                   the last 32 bytes are the SHA-256
                                     <--  TAKEN offset     written up to here: moves the window
                                     <--  END well         durable and complete, or refused
    STOP                             -->                   the sender aborts

A receiver accepts only the next byte, and a sender has at most `WINDOW_BYTES` unacknowledged. The
name identifies a snapshot, so that another connection can continue the transfer; if two snapshots
with one name differ, the hash shows it. Decoding raises FrameError for malformed messages.
"""

from collections import deque
from struct import Struct, error as StructError
from typing import NamedTuple

from attrs import frozen

from net.peers.frames import FrameError
from net.peers.limits import CHUNK_BYTES, READ_BYTES, WINDOW_BYTES

_OFFER, _ACCEPT, _CHUNK, _TAKEN, _END, _STOP = 1, 2, 3, 4, 5, 6
_HEAD = Struct(">BQ")
_SNAPSHOT = Struct(">QQQ32s")
_NUMBER = Struct(">Q")


@frozen
class SnapshotOffer:
    """A snapshot: the state at (index, term) of the log.

    `size_bytes` includes the 32 bytes of SHA-256 at its end. `name` has 32 bytes, unique for each
    snapshot.
    """

    stream: int
    index: int
    term: int
    size_bytes: int
    name: bytes

    def is_same(self, other: "SnapshotOffer") -> bool:
        """Whether it is the same snapshot, possibly on another stream."""
        return (self.name, self.size_bytes) == (other.name, other.size_bytes)


class Accept(NamedTuple):
    """The receiver wants the snapshot from this offset on."""

    stream: int
    offset: int


class Chunk(NamedTuple):
    """A chunk of the snapshot."""

    stream: int
    offset: int
    data: bytes


class SnapshotWritten(NamedTuple):
    """The receiver has written the snapshot up to this offset."""

    stream: int
    offset: int


class End(NamedTuple):
    """The end of a transfer. `well`: the receiver has the snapshot durably; else it refuses it."""

    stream: int
    well: bool


class Stop(NamedTuple):
    """The sender aborts the transfer."""

    stream: int


Message = SnapshotOffer | Accept | Chunk | SnapshotWritten | End | Stop


def encode(message: Message) -> bytes:
    """Return a message's bytes."""
    match message:
        case SnapshotOffer(stream, index, term, size_bytes, name):
            return _HEAD.pack(_OFFER, stream) + _SNAPSHOT.pack(index, term, size_bytes, name)
        case Accept(stream, offset):
            return _HEAD.pack(_ACCEPT, stream) + _NUMBER.pack(offset)
        case Chunk(stream, offset, data):
            return b"".join((_HEAD.pack(_CHUNK, stream), _NUMBER.pack(offset), data))
        case SnapshotWritten(stream, offset):
            return _HEAD.pack(_TAKEN, stream) + _NUMBER.pack(offset)
        case End(stream, well):
            return _HEAD.pack(_END, stream) + bytes((well,))
        case Stop(stream):
            return _HEAD.pack(_STOP, stream)


def decode(body: bytes) -> Message:
    """Return the message of these bytes. Raises FrameError."""
    try:
        kind, stream = _HEAD.unpack_from(body)
        rest = body[_HEAD.size :]
        if kind == _CHUNK:
            (offset,) = _NUMBER.unpack_from(rest)
            return Chunk(stream, offset, rest[_NUMBER.size :])
        if kind == _OFFER:
            return SnapshotOffer(stream, *_SNAPSHOT.unpack(rest))
        if kind == _ACCEPT:
            return Accept(stream, *_NUMBER.unpack(rest))
        if kind == _TAKEN:
            return SnapshotWritten(stream, *_NUMBER.unpack(rest))
    except StructError as error:
        raise FrameError(f"a snapshot message of {len(body)} bytes") from error
    if kind == _END and rest in (b"\0", b"\1"):
        return End(stream, rest == b"\1")
    if kind == _STOP and not rest:
        return Stop(stream)
    raise FrameError(f"a snapshot message of unknown kind {kind}")


class Outgoing:
    """The sender's state of one transfer."""

    __slots__ = ("_is_reading", "_sent", "_taken", "offer")

    def __init__(self, offer: SnapshotOffer) -> None:
        self.offer = offer
        self._sent: int | None = None
        """Offset up to which it was read; None until the receiver has accepted."""
        self._taken = 0
        self._is_reading = False

    @property
    def is_sent(self) -> bool:
        """Whether every byte was sent."""
        return self._sent == self.offer.size_bytes

    def accepted(self, offset: int) -> None:
        """Handle an ACCEPT: start at this offset."""
        if self._sent is not None or offset > self.offer.size_bytes:
            raise FrameError(f"a snapshot accepted at {offset}, twice or beyond its end")
        self._sent = self._taken = offset

    def taken(self, offset: int) -> None:
        """Handle a TAKEN: the receiver has written up to this offset."""
        if self._sent is None or not self._taken <= offset <= self._sent:
            raise FrameError(f"a snapshot taken up to {offset}, which was not sent")
        self._taken = offset

    def wanted(self) -> tuple[int, int] | None:
        """Return (offset, size) of the next read;

        None while the window is full or a read is running.
        """
        if self._sent is None or self._is_reading:
            return None
        room = WINDOW_BYTES - (self._sent - self._taken)
        size = min(READ_BYTES, self.offer.size_bytes - self._sent)
        if not size or room < size:
            return None
        self._is_reading = True
        return self._sent, size

    def read(self, data: bytes) -> list[Chunk]:
        """Return the messages for the bytes that were read."""
        assert self._sent is not None, "INV-SNAPSHOT-CONTIGUOUS"
        self._is_reading = False
        offset = self._sent
        self._sent += len(data)
        stream = self.offer.stream
        return [
            Chunk(stream, offset + at, data[at : at + CHUNK_BYTES])
            for at in range(0, len(data), CHUNK_BYTES)
        ]


class Incoming:
    """The receiver's state of one transfer, which starts at `offset`."""

    __slots__ = ("_held", "_received", "_written", "offer")

    def __init__(self, offer: SnapshotOffer, offset: int) -> None:
        self.offer = offer
        self._received = self._written = offset
        self._held: deque[bytes] = deque()

    def take(self, chunk: Chunk) -> None:
        """Accept the next chunk. Raises FrameError for any other, and beyond window or end."""
        if chunk.offset != self._received or not chunk.data:
            raise FrameError(f"a piece at {chunk.offset} of a snapshot, not at {self._received}")
        received = self._received + len(chunk.data)
        if received > self.offer.size_bytes or received - self._written > WINDOW_BYTES:
            raise FrameError(f"a piece of a snapshot up to {received}, beyond what was asked for")
        self._received = received
        self._held.append(chunk.data)

    def batch(self) -> tuple[int, bytes] | None:
        """Return (offset, bytes) to write next; None if there are none."""
        if not self._held:
            return None
        data = b"".join(self._held)
        self._held.clear()
        return self._received - len(data), data

    def wrote(self, offset: int) -> SnapshotWritten:
        """Record that everything up to `offset` is written; return the message for the sender."""
        assert offset <= self._received, "INV-SNAPSHOT-CONTIGUOUS"
        self._written = offset
        return SnapshotWritten(self.offer.stream, offset)

    @property
    def written(self) -> int:
        """Offset up to which it is written."""
        return self._written

    @property
    def is_whole(self) -> bool:
        """Whether everything is written."""
        return self._written == self.offer.size_bytes
