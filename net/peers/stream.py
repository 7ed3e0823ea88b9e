"""The messages that transfer a snapshot from one member to another, for both ends. Sans-IO.

    sender                                receiver
    OFFER index, term, size, name    -->
                                     <--  ACCEPT offset    what it has of this same snapshot
    CHUNK offset, bytes ...          -->                   the last 32 bytes are the SHA-256
                                     <--  TAKEN offset     written up to here: moves the window
                                     <--  TAKEN size       again and again while its load goes on
                                     <--  END well         durable and complete, or refused
    STOP                             -->                   the sender aborts

A sender that knows the packed form (`net.peers.packing`) sets `OFFERS_PACKED` in the number of its
stream, which releases up to 0.1.1 only send back. A receiver that knows it too answers with
ACCEPT_PACKED, and gets PACKED chunks. Offsets always count plain bytes.

A receiver accepts only the next byte, and a sender has at most `WINDOW_BYTES` unacknowledged. The
name identifies a snapshot, so that another connection can continue the transfer; if two snapshots
with one name differ, the hash shows it. Decoding raises FrameError for malformed messages.
"""

from struct import Struct, error as StructError
from typing import Final, NamedTuple

from attrs import frozen

from net.peers.frames import FrameError
from net.peers.limits import CHUNK_BYTES, READ_BYTES, WINDOW_BYTES
from net.store.seal import TRAILER_SIZE

OFFERS_PACKED: Final = 1 << 63

_OFFER, _ACCEPT, _CHUNK, _TAKEN, _END, _STOP = 1, 2, 3, 4, 5, 6
_ACCEPT_PACKED, _PACKED = 7, 8
_HEAD = Struct(">BQ")
_EXTENT = Struct(">QI")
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

    @property
    def size_bytes(self) -> int:
        """How many bytes of the snapshot it has."""
        return len(self.data)


class AcceptPacked(NamedTuple):
    """The receiver wants the snapshot in the packed form, from this offset on."""

    stream: int
    offset: int


class PackedChunk(NamedTuple):
    """A chunk of `size_bytes` of the snapshot, as `net.peers.packing` frames it."""

    stream: int
    offset: int
    size_bytes: int
    frame: bytes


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


Message = SnapshotOffer | Accept | AcceptPacked | Chunk | PackedChunk | SnapshotWritten | End | Stop


def encode(message: Message) -> bytes:
    """Return a message's bytes."""
    match message:
        case SnapshotOffer(stream, index, term, size_bytes, name):
            return _HEAD.pack(_OFFER, stream) + _SNAPSHOT.pack(index, term, size_bytes, name)
        case Accept(stream, offset):
            return _HEAD.pack(_ACCEPT, stream) + _NUMBER.pack(offset)
        case Chunk(stream, offset, data):
            return b"".join((_HEAD.pack(_CHUNK, stream), _NUMBER.pack(offset), data))
        case AcceptPacked(stream, offset):
            return _HEAD.pack(_ACCEPT_PACKED, stream) + _NUMBER.pack(offset)
        case PackedChunk(stream, offset, size_bytes, frame):
            return b"".join((_HEAD.pack(_PACKED, stream), _EXTENT.pack(offset, size_bytes), frame))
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
        if kind == _CHUNK:
            (offset,) = _NUMBER.unpack_from(body, _HEAD.size)
            return Chunk(stream, offset, body[_HEAD.size + _NUMBER.size :])
        if kind == _PACKED:
            offset, size_bytes = _EXTENT.unpack_from(body, _HEAD.size)
            return PackedChunk(stream, offset, size_bytes, body[_HEAD.size + _EXTENT.size :])
        rest = body[_HEAD.size :]
        if kind == _ACCEPT_PACKED:
            return AcceptPacked(stream, *_NUMBER.unpack(rest))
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


def extents(offset: int, end: int) -> list[tuple[int, int]]:
    """Return (offset, size) of each chunk of a part of a snapshot."""
    return [(at, min(CHUNK_BYTES, end - at)) for at in range(offset, end, CHUNK_BYTES)]


class Outgoing:
    """The sender's state of one transfer."""

    __slots__ = ("_is_reading", "_sent", "_taken", "is_packed", "offer")

    def __init__(self, offer: SnapshotOffer) -> None:
        self.offer = offer
        self._sent: int | None = None
        """Offset up to which it was read; None until the receiver has accepted."""
        self.is_packed = False
        self._taken = 0
        self._is_reading = False

    @property
    def is_accepted(self) -> bool:
        """Whether the receiver has accepted the offer."""
        return self._sent is not None

    @property
    def is_sent(self) -> bool:
        """Whether every byte was sent."""
        return self._sent == self.offer.size_bytes

    def accepted(self, offset: int, *, is_packed: bool = False) -> None:
        """Handle an ACCEPT: start at this offset."""
        if self._sent is not None or offset > self.offer.size_bytes:
            raise FrameError(f"a snapshot accepted at {offset}, twice or beyond its end")
        self._sent = self._taken = offset
        self.is_packed = is_packed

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
        if self.is_packed and (left := self.offer.size_bytes - TRAILER_SIZE - self._sent) > 0:
            # The digest covers chunks at fixed places, and is a chunk of its own.
            size = min(READ_BYTES - READ_BYTES % CHUNK_BYTES, left)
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
        return [Chunk(stream, offset + at, data[at : at + n]) for at, n in extents(0, len(data))]

    def read_packed(self, frames: list[tuple[int, bytes]]) -> list[PackedChunk]:
        """Return the messages for the chunks that were read, each as (plain size, frame)."""
        assert self._sent is not None, "INV-SNAPSHOT-CONTIGUOUS"
        self._is_reading = False
        chunks: list[PackedChunk] = []
        for size_bytes, frame in frames:
            chunks.append(PackedChunk(self.offer.stream, self._sent, size_bytes, frame))
            self._sent += size_bytes
        return chunks


class Incoming:
    """The receiver's state of one transfer, which starts at `offset`."""

    __slots__ = ("_held", "_received", "_written", "is_packed", "offer")

    def __init__(self, offer: SnapshotOffer, offset: int, *, is_packed: bool = False) -> None:
        self.offer = offer
        self.is_packed = is_packed
        self._received = self._written = offset
        self._held: list[Chunk | PackedChunk] = []

    def acceptance(self) -> Accept | AcceptPacked:
        """Return the answer to the offer."""
        return (AcceptPacked if self.is_packed else Accept)(self.offer.stream, self._written)

    def take(self, chunk: Chunk | PackedChunk) -> None:
        """Accept the next chunk. Raises FrameError for any other, and beyond window or end."""
        if isinstance(chunk, PackedChunk) != self.is_packed:
            raise FrameError("a piece of a snapshot in another form than was asked for")
        if chunk.offset != self._received or not chunk.size_bytes:
            raise FrameError(f"a piece at {chunk.offset} of a snapshot, not at {self._received}")
        received = self._received + chunk.size_bytes
        if received > self.offer.size_bytes or received - self._written > WINDOW_BYTES:
            raise FrameError(f"a piece of a snapshot up to {received}, beyond what was asked for")
        # The window counts plain bytes, so it bounds memory only if frames are hardly longer.
        if isinstance(chunk, PackedChunk) and len(chunk.frame) > 2 * chunk.size_bytes + 64:
            raise FrameError(f"a piece of {chunk.size_bytes} bytes, packed in {len(chunk.frame)}")
        self._received = received
        self._held.append(chunk)

    def chunks(self, size_bytes: int) -> list[Chunk | PackedChunk]:
        """Return the chunks to write next, which may be none: those that begin within this size."""
        held = self._held
        taken = [each for each in held if each.offset < held[0].offset + size_bytes]
        del held[: len(taken)]
        return taken

    def batch(self) -> tuple[int, bytes] | None:
        """Return the next chunks of the plain form as (offset, bytes); None if there are none."""
        plain = [each for each in self.chunks(WINDOW_BYTES) if isinstance(each, Chunk)]
        return (plain[0].offset, b"".join(each.data for each in plain)) if plain else None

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
