"""The packed form of a snapshot: a chunk's *frame* is an LZ4 block, then the content's CRC-32.

The SHA-256 of the plain form costs each end 3 s a GiB on a processor without SHA instructions. Here
the receiver verifies each chunk's CRC, and the snapshot ends with the SHA-256 of those checksums
in their order. That still shows a chunk that is damaged, misplaced, or of another snapshot.
"""

import hashlib
from typing import Any, Final

from core.model.crc32 import crc32_of
from net.peers import stream
from net.store.errors import StoreDamaged
from net.store.seal import TRAILER_SIZE, Sealing

_CHECKSUM_BYTES: Final = 4
_ACCELERATION: Final = 8
"""LZ4 then packs text at 300 MiB/s instead of 170, to 56 % of its size instead of 43 %."""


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
            return [(len(trailer), packed(trailer))]
        pages = memoryview(self._pages.pages(offset, size_bytes))
        frames: list[tuple[int, bytes]] = []
        for at, size in stream.extents(offset, offset + size_bytes):
            frames.append((size, frame := packed(pages[at - offset : at - offset + size])))
            if (at, size) in self._checksums:
                self._checksums[at, size] = checksum_of(frame)
        return frames

    def _digest(self) -> bytes:
        # A receiver that continues a transfer may have the first chunks from an earlier reader.
        for extent in [each for each, checksum in self._checksums.items() if not checksum]:
            self.read(*extent)
        return hashlib.sha256(b"".join(self._checksums.values())).digest()


def packed(content: bytes | memoryview) -> bytes:
    """Return the frame of a chunk."""
    block: bytes = _lz4().compress(
        content, mode="fast", acceleration=_ACCELERATION, store_size=False
    )
    return block + _checksum(content)


def unpacked(chunk: stream.PackedChunk) -> bytes:
    """Return a chunk's content, never more than it states. Raises StoreDamaged."""
    lz4, size_bytes = _lz4(), chunk.size_bytes
    damaged = f"damaged during transfer: the chunk at byte {chunk.offset}"
    try:
        block = memoryview(chunk.frame)[:-_CHECKSUM_BYTES]
        content: bytes = lz4.decompress(block, uncompressed_size=size_bytes)
    except lz4.LZ4BlockError as error:
        raise StoreDamaged(f"{damaged}: {error}") from error
    if len(content) != size_bytes:
        raise StoreDamaged(f"{damaged} does not have the {size_bytes} bytes that it states")
    if _checksum(content) != checksum_of(chunk.frame):
        raise StoreDamaged(f"{damaged} fails its checksum")
    return content


def checksum_of(frame: bytes) -> bytes:
    """Return the checksum of a frame's content."""
    return frame[-_CHECKSUM_BYTES:]


def _checksum(content: bytes | memoryview) -> bytes:
    return crc32_of(content, 0).to_bytes(_CHECKSUM_BYTES, "big")


def _lz4() -> Any:
    """Return the library, which has no types. Most members never need to load it."""
    from lz4 import block

    return block
