"""A database is made of a dqlite node's snapshot and log; damage and gaps are never passed over.

These files are written here, with pages of 8 bytes. tests/moving reads those of real nodes.
"""

from pathlib import Path
from struct import pack

import lz4.frame
import pytest

from net.backup.dqlite_directory import Node, Replica
from net.backup.dqlite_log import checksum
from net.backup.source import OvertakenError
from net.store.errors import StoreError

NODES = pack("<BQQ", 1, 2, 7) + b"a:1\0\1" + pack("<Q", 8) + b"b:1\0\2"
BLANK = bytes(16384)


def batch(kind: int, data: bytes, term: int = 1) -> bytes:
    data += bytes(-len(data) % 8)
    header = pack("<QQB3xI", 1, term, kind, len(data))
    return pack("<II", checksum(header), checksum(data)) + header + data


def page(number: int, letter: bytes, term: int = 1, database: bytes = b"k8s") -> bytes:
    return batch(1, pack("<BB6x8s12xB3xIH2xQ", 1, 2, database, 1, 1, 8, number) + letter * 8, term)


def closed(node: Path, first: int, *batches: bytes) -> Path:
    path = node / f"{first:016}-{first + len(batches) - 1:016}"
    path.write_bytes(pack("<Q", 1) + b"".join(batches))
    return path


def opened(node: Path, number: int, *batches: bytes) -> Path:
    path = node / f"open-{number}"
    path.write_bytes(pack("<Q", bool(batches)) + b"".join(batches) + BLANK)
    return path


def snapshot(node: Path, index: int, *, is_compressed: bool = True) -> Path:
    """The pages s and w; the second is in the WAL."""
    wal = pack(">8xI20xI20x", 8, 2) + b"w" * 8
    data = pack("<QQ8sQQ8x8sQQ", 1, 2, b"other", 8, 0, b"k8s", 16, len(wal)) + b"s" * 16 + wal
    path = node / f"snapshot-1-{index}-99"
    path.write_bytes(lz4.frame.compress(data, content_checksum=True) if is_compressed else data)
    meta = pack("<QQ", 1, len(NODES)) + NODES
    Path(f"{path}.meta").write_bytes(pack("<QQ", 1, checksum(meta)) + meta)
    return path


@pytest.fixture
def node(tmp_path: Path) -> Path:
    closed(tmp_path, 1, batch(3, NODES))
    return tmp_path


def replica(node: Path) -> Replica:
    return Replica(str(node), "k8s", str(node / "copy"), is_running=False)


def pages(node: Path) -> bytes:
    return (node / "copy").read_bytes()[::8]


def test_the_checksum_is_that_of_cksum_without_its_inversion() -> None:
    assert checksum(b"123456789") == 0x765E7680 ^ 0xFFFFFFFF


def test_segments_are_applied_in_order(node: Path) -> None:
    closed(node, 2, page(1, b"a"), batch(2, bytes(8)), page(2, b"b"))
    opened(node, 9, page(2, b"c"))
    opened(node, 10, page(2, b"d"), page(1, b"x", database=b"other"))
    opened(node, 11)
    assert replica(node).nodes == [Node(7, "a:1", True, False), Node(8, "b:1", False, True)]
    assert pages(node) == b"ad"


@pytest.mark.parametrize("is_compressed", [False, True])
def test_the_log_continues_the_newest_whole_snapshot(node: Path, is_compressed: bool) -> None:
    snapshot(node, 9).write_bytes(b"old")
    snapshot(node, 10, is_compressed=is_compressed)
    (node / "snapshot-1-11-99").write_bytes(b"unfinished")
    closed(node, 10, page(1, b"x"), page(3, b"c"))
    assert len(replica(node).nodes) == 2
    assert pages(node) == b"swc"


def test_an_unfinished_last_batch_is_left_out(node: Path) -> None:
    last = page(1, b"b")
    for size in range(len(last)):
        opened(node, 1, page(1, b"a"), last[:size])
        replica(node)
        assert pages(node) == b"a"


@pytest.mark.full
def test_every_damaged_byte_and_every_cut_is_refused(node: Path) -> None:
    whole = snapshot(node, 1)
    for path in (whole, Path(f"{whole}.meta"), closed(node, 2, page(3, b"a"), page(3, b"b"))):
        data = path.read_bytes()
        for at in range(len(data)):
            for damaged in (data[:at], data[:at] + bytes((data[at] ^ 255,)) + data[at + 1 :]):
                path.write_bytes(damaged)
                with pytest.raises(StoreError):
                    replica(node)
        path.write_bytes(data)


@pytest.mark.parametrize("damaged", [page(1, b"a")[:-1] + b"?", bytes(20_000)], ids=len)
def test_damage_within_an_open_segment_is_not_taken_for_its_end(node: Path, damaged: bytes) -> None:
    opened(node, 1, damaged, *[page(1, b"b")] * 100)
    with pytest.raises(StoreError, match="open-1 is damaged at 8"):
        replica(node)


def test_a_missing_segment_is_refused(node: Path) -> None:
    closed(node, 3, page(1, b"a"))
    with pytest.raises(StoreError, match="does not continue entry 1"):
        replica(node)


def test_a_copy_follows_a_segment_that_is_closed_meanwhile(node: Path) -> None:
    path = opened(node, 1, page(1, b"a"))
    copy = replica(node)
    path.unlink()
    closed(node, 2, page(1, b"a"), page(2, b"b"))
    opened(node, 2, page(3, b"c"))
    copy.advance(is_running=True)
    assert pages(node) == b"abc"


@pytest.mark.parametrize("now", [(), (page(1, b"b", term=2), page(2, b"c", term=2))], ids=len)
def test_a_copy_with_an_entry_that_a_leader_replaced_is_overtaken(
    node: Path, now: tuple[bytes, ...]
) -> None:
    opened(node, 1, page(1, b"a"))
    copy = replica(node)
    opened(node, 1, *now)
    with pytest.raises(OvertakenError):
        copy.advance(is_running=True)


def test_a_copy_behind_a_snapshot_is_overtaken(node: Path) -> None:
    copy = replica(node)
    snapshot(node, 5)
    with pytest.raises(OvertakenError):
        copy.advance(is_running=True)
