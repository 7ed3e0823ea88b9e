"""The packed form carries a snapshot whole, or its receiver refuses it."""

from contextlib import closing, suppress
from pathlib import Path
from random import Random

import pytest

from net.disk import RealDisk
from net.peers.frames import FrameError
from net.peers.limits import CHUNK_BYTES
from net.peers.packing import Packing, packed, unpacked
from net.peers.staging import Part
from net.peers.stream import Chunk, Incoming, Outgoing, PackedChunk, SnapshotOffer, decode, encode
from net.store.errors import StoreDamaged, StoreError
from net.store.seal import Sealing

CONTENT = b"".join(Random(page).randbytes(4096) + bytes(4096) for page in range(170))
OFFER = SnapshotOffer(1, 2, 3, len(CONTENT) + 32, bytes(32))


def sent(path: Path, content: bytes, offset: int = 0) -> list[PackedChunk]:
    path.write_bytes(content)
    outgoing, chunks = Outgoing(OFFER), []
    outgoing.accepted(offset, is_packed=True)
    with closing(Sealing(RealDisk().open(str(path)), checks=False)) as pages:
        packing = Packing(pages)
        while wanted := outgoing.wanted():
            chunks += outgoing.read_packed(packing.read(*wanted))
    assert [decode(encode(each)) for each in chunks] == chunks
    return chunks


def received(path: Path, chunks: list[PackedChunk]) -> bytes:
    with closing(Part(RealDisk(), str(path), OFFER.size_bytes)) as part:
        part.take(chunks)
        part.finish()
    return path.read_bytes()


def test_it_arrives_whole_without_the_unused_halves_of_pages(tmp_path: Path) -> None:
    chunks = sent(tmp_path / "sent", CONTENT)
    assert sum(len(each.frame) for each in chunks) < 0.52 * len(CONTENT)
    assert received(tmp_path / "received", chunks) == CONTENT


def test_another_reader_continues_it_only_with_the_same_content(tmp_path: Path) -> None:
    first = sent(tmp_path / "sent", CONTENT)[:2]
    rest = sent(tmp_path / "sent", CONTENT, 2 * CHUNK_BYTES)
    assert received(tmp_path / "same", first + rest) == CONTENT
    rest = sent(tmp_path / "sent", b"other" + CONTENT[5:], 2 * CHUNK_BYTES)
    with pytest.raises(StoreError, match="damaged during transfer"):
        received(tmp_path / "other", first + rest)


def test_chunks_that_changed_places_are_refused(tmp_path: Path) -> None:
    one, two, *rest = sent(tmp_path / "sent", CONTENT)
    swapped = [one._replace(frame=two.frame), two._replace(frame=one.frame), *rest]
    with pytest.raises(StoreError, match="damaged during transfer"):
        received(tmp_path / "received", swapped)


def test_no_flipped_bit_or_cut_changes_the_content_unnoticed() -> None:
    content = Random(1).randbytes(100) + bytes(400)
    good = packed(content)
    for at in range(len(good)):
        flips = [good[:at] + bytes([good[at] ^ 1 << bit]) + good[at + 1 :] for bit in range(8)]
        for each in flips:
            with suppress(StoreDamaged):
                assert unpacked(PackedChunk(1, 0, 500, each)) == content
        with pytest.raises(StoreDamaged):
            unpacked(PackedChunk(1, 0, 500, good[:at]))


@pytest.mark.parametrize(
    ("size_bytes", "has_checksum", "after"),
    [
        (499, True, b""),
        (501, True, b""),
        (1 << 24, True, b""),
        (500, False, b""),
        (500, True, b"x"),
    ],
)
def test_a_frame_that_is_not_what_its_chunk_states_is_refused(
    size_bytes: int, has_checksum: bool, after: bytes
) -> None:
    data = packed(bytes(size_bytes))[: None if has_checksum else -4] + after
    with pytest.raises(StoreDamaged, match="the chunk at byte 7"):
        unpacked(PackedChunk(1, 7, 500, data))


@pytest.mark.parametrize(
    ("is_packed", "chunk"),
    [
        (True, Chunk(1, 0, b"x")),
        (False, PackedChunk(1, 0, 1, b"x")),
        (True, PackedChunk(1, 0, 0, b"x")),
        (True, PackedChunk(1, 0, 1, bytes(100))),
        (True, PackedChunk(1, 0, 1 << 31, b"x")),
    ],
)
def test_a_chunk_of_the_other_form_or_of_a_wrong_size_ends_the_link(is_packed, chunk) -> None:
    with pytest.raises(FrameError):
        Incoming(OFFER, 0, is_packed=is_packed).take(chunk)
