"""The packed form of a snapshot: each chunk is an LZ4 frame with the checksum of its content.

The SHA-256 of the plain form costs each end 3 s a GiB on a processor without SHA instructions. Here
the receiver verifies each chunk's xxHash, and the snapshot ends with the SHA-256 of those checksums
in their order. That still shows a chunk that is damaged, misplaced, or of another snapshot.
"""

import hashlib
from typing import Any, Final

from net.peers import stream
from net.store.errors import StoreDamaged
from net.store.seal import TRAILER_SIZE, Sealing

_CHECKSUM_BYTES: Final = 4
_FLAGS_AT: Final = 4
_HAS_CHECKSUM: Final = 0b100
"""In the flags of an LZ4 frame: its last bytes are the checksum of its content."""


class Packing:
    """Reads a snapshot in the packed form. Any part may be read, repeatedly. One owner."""

    __slots__ = ("_checksums", "_database_bytes", "_pages")

    def __init__(self, pages: Sealing) -> None:
        self._pages = pages
        self._database_bytes = pages.size_bytes - TRAILER_SIZE
        self._checksums = dict.fromkeys(stream.extents(0, self._database_bytes), b"")
        """By (offset, size) of each chunk, in order; empty until it is read."""

    def read(self, offset: int, size_bytes: int) -> list[tuple[int, bytes]]:
        """Return (plain size, frame) of each chunk of a read that `Outgoing.wanted` asks for."""
        if offset >= self._database_bytes:
            trailer = self._digest()[offset - self._database_bytes :]
            return [(len(trailer), _packed(trailer))]
        pages = memoryview(self._pages.pages(offset, size_bytes))
        frames: list[tuple[int, bytes]] = []
        for at, size in stream.extents(offset, offset + size_bytes):
            frames.append((size, frame := _packed(pages[at - offset : at - offset + size])))
            if (at, size) in self._checksums:
                self._checksums[at, size] = checksum_of(frame)
        return frames

    def _digest(self) -> bytes:
        # A receiver that continues a transfer may have the first chunks from an earlier reader.
        for extent in [each for each, checksum in self._checksums.items() if not checksum]:
            self.read(*extent)
        return hashlib.sha256(b"".join(self._checksums.values())).digest()


def unpacked(chunk: stream.PackedChunk) -> bytes:
    """Return a chunk's content, never more than it states. Raises StoreDamaged."""
    frame = _lz4()
    data, size_bytes = chunk.frame, chunk.size_bytes
    damaged = f"damaged during transfer: the chunk at byte {chunk.offset}"
    if len(data) <= _FLAGS_AT or not data[_FLAGS_AT] & _HAS_CHECKSUM:
        raise StoreDamaged(f"{damaged} has no checksum")
    try:
        context = frame.create_decompression_context()
        found: tuple[bytes, int, bool] = frame.decompress_chunk(context, data, size_bytes)
    except RuntimeError as error:
        raise StoreDamaged(f"{damaged}: {error}") from error
    content, read_bytes, is_whole = found
    if not is_whole or (len(content), read_bytes) != (size_bytes, len(data)):
        raise StoreDamaged(f"{damaged} does not have the {size_bytes} bytes that it states")
    return content


def checksum_of(frame: bytes) -> bytes:
    """Return the checksum of a frame's content."""
    return frame[-_CHECKSUM_BYTES:]


def _packed(data: bytes | memoryview) -> bytes:
    frame = _lz4()
    packed: bytes = frame.compress(
        data, content_checksum=True, block_size=frame.BLOCKSIZE_MAX256KB, block_linked=False
    )
    return packed


def _lz4() -> Any:
    """Return the library, which has no types. Most members never need to load it."""
    from lz4 import frame

    return frame
