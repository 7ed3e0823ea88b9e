"""Frames on a connection between members: length, channel, checksum, body.

    0        4         5        9
    +--------+---------+--------+------------------+
    | length | channel | CRC-32 | `length` bytes   |   all big-endian
    +--------+---------+--------+------------------+

A reader raises FrameError for malformed bytes. It never holds more than one frame and the bytes
read with it, and processes each byte once however the stream is split.
"""

from collections.abc import Sequence
from struct import Struct

from core.model.crc32 import crc32_of

_HEAD = Struct(">IBI")
HEAD_BYTES = _HEAD.size


class FrameError(Exception):
    """The bytes are malformed; the text says what is wrong."""


def framed(channel: int, body: bytes) -> bytes:
    """Return a whole frame."""
    return _HEAD.pack(len(body), channel, crc32_of(body, channel)) + body


class FrameReader:
    """Splits a stream of bytes into frames.

    `bytes_max` limits a frame's body, `first_bytes_max` that of the first one, if given: other
    frames may arrive in the same bytes as the greeting.
    """

    __slots__ = ("_bytes_max", "_held", "_needed", "_now_max", "_pieces")

    def __init__(self, bytes_max: int, first_bytes_max: int | None = None) -> None:
        self._bytes_max = bytes_max
        self._now_max = bytes_max if first_bytes_max is None else first_bytes_max
        self._pieces: list[bytes] = []
        self._held = 0
        self._needed = HEAD_BYTES

    @property
    def held_bytes(self) -> int:
        """Number of bytes held of an incomplete frame."""
        return self._held

    def feed(self, data: bytes) -> Sequence[tuple[int, bytes]]:
        """Return (channel, body) of each frame that is complete now. Raises FrameError."""
        if self._held:
            self._pieces.append(data)
            self._held += len(data)
            if self._held < self._needed:
                return ()
            data = b"".join(self._pieces)
            self._pieces = []
            self._held = 0
        frames: list[tuple[int, bytes]] = []
        position, end = 0, len(data)
        while True:
            begins = position + HEAD_BYTES
            if begins > end:
                self._needed = HEAD_BYTES
                break
            size, channel, checksum = _HEAD.unpack_from(data, position)
            if size > self._now_max:
                raise FrameError(f"a frame of {size} bytes, above {self._now_max}")
            ends = begins + size
            if ends > end:
                self._needed = HEAD_BYTES + size
                break
            body = data[begins:ends]
            if crc32_of(body, channel) != checksum:
                raise FrameError("a frame with a wrong checksum")
            frames.append((channel, body))
            self._now_max = self._bytes_max
            position = ends
        if position < end:
            self._pieces = [data[position:] if position else data]
            self._held = end - position
        return frames
