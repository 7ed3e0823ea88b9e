"""A file of bbolt pages can be read back, by bbolt too; a damaged file is refused."""

import struct
import subprocess
from pathlib import Path
from random import Random

import pytest

from net.backup import bbolt
from net.backup.bbolt import PAGE_BYTES, Reader, Writer
from net.disk import RealDisk
from net.store.errors import StoreError

Buckets = dict[bytes, list[tuple[bytes, bytes]]]
COUNTS = (0, 1, 2, 3, 30, 1000, 10_000)


def drawn(chance: Random) -> Buckets:
    """Buckets of any shape: empty, inline, of many pages, with keys and values beyond a page."""
    buckets: Buckets = {b"meta": []}
    for number in range(chance.choice((0, 1, 3, 12, 200))):
        count = chance.choice(COUNTS[:3] if number > 3 else COUNTS)
        key_max = chance.choice((1, 17, 300, 5000 if count < 100 else 17))
        value_max = chance.choice((0, 10, 300, 4100, 70_000) if count < 100 else (0, 10, 300))
        pairs = {
            chance.randbytes(chance.randint(1, key_max)): chance.randbytes(
                chance.randint(0, value_max)
            )
            for _ in range(count)
        }
        buckets[b"bucket %d" % number] = sorted(pairs.items())
    return buckets


def written(path: Path, buckets: Buckets) -> int:
    """Write a file; return its size."""
    file = RealDisk().create(str(path))
    writer = Writer(file)
    for name, pairs in sorted(buckets.items()):
        writer.bucket(name, iter(pairs))
    size = writer.finish()
    file.close()
    return size


def read(path: Path) -> Buckets:
    file = RealDisk().open(str(path), writable=False)
    try:
        reader = Reader(file)
        return {name: list(reader.items(name)) for name in reader.buckets}
    finally:
        file.close()


@pytest.mark.parametrize("seed", range(30))
def test_buckets_of_any_shape_come_back(seed: int, tmp_path: Path) -> None:
    buckets = drawn(Random(seed))
    path = tmp_path / "file.db"
    assert written(path, buckets) == path.stat().st_size
    assert read(path) == buckets


@pytest.mark.parametrize("seed", range(30))
def test_bbolt_finds_no_fault_in_buckets_of_any_shape(
    seed: int, etcdutl: Path, tmp_path: Path
) -> None:
    path = tmp_path / "file.db"
    written(path, drawn(Random(seed)))
    # It runs bbolt's own check of all pages first.
    command = [etcdutl, "snapshot", "status", path]
    told = subprocess.run(command, capture_output=True, text=True, check=False)
    assert told.returncode == 0, told.stderr


@pytest.mark.full
def test_a_damaged_file_gives_its_content_or_is_refused(tmp_path: Path) -> None:
    chance = Random(1)
    buckets: Buckets = {
        b"inline": [(b"k", b"v")],
        b"large": [(b"%05d" % number, bytes(chance.randrange(200))) for number in range(2000)],
        b"long": [(b"k", bytes(3 * PAGE_BYTES))],
    }
    path = tmp_path / "file.db"
    written(path, buckets)
    data = path.read_bytes()
    refused = 0
    for _ in range(600):
        # Mostly where pages describe themselves and their elements.
        at = chance.randrange(len(data) // PAGE_BYTES) * PAGE_BYTES + chance.randrange(100)
        damaged = bytearray(data)
        damaged[at] ^= 1 << chance.randrange(8)
        path.write_bytes(damaged)
        try:
            read(path)
        except StoreError:
            refused += 1
    assert refused > 200


def test_the_valid_meta_with_the_newer_transaction_counts(tmp_path: Path) -> None:
    path = tmp_path / "file.db"
    written(path, {b"a": [(b"k", b"v")]})
    data = bytearray(path.read_bytes())
    data[PAGE_BYTES + 40] ^= 1
    path.write_bytes(data)
    assert read(path) == {b"a": [(b"k", b"v")]}
    data[40] ^= 1
    path.write_bytes(data)
    with pytest.raises(StoreError, match="is not a bbolt file, or both its metas are damaged"):
        read(path)


def test_a_cut_file_is_refused(tmp_path: Path) -> None:
    path = tmp_path / "file.db"
    size = written(path, {b"a": [(b"k", bytes(9000))]})
    path.write_bytes(path.read_bytes()[:-1])
    with pytest.raises(StoreError, match=f"is cut short: {size - 1} bytes of {size}"):
        read(path)


@pytest.mark.parametrize("page_bytes", [PAGE_BYTES, 16_384])
def test_a_value_that_looks_like_a_meta_is_only_a_value(tmp_path: Path, page_bytes: int) -> None:
    path, plain = tmp_path / "file.db", b"v" * 30_000
    written(path, {b"a": [(b"k", plain)]})
    data = path.read_bytes()
    at = 16_384 + 16 - data.index(plain)
    meta = struct.pack("<4I5Q", bbolt.MAGIC, 2, page_bytes, 0, 3, 0, 2, 4, 99)
    value = (plain[:at] + meta + struct.pack("<Q", bbolt._fnv(meta))).ljust(len(plain), b"v")
    path.write_bytes(data.replace(plain, value))
    assert read(path) == {b"a": [(b"k", value)]}


@pytest.mark.parametrize("value_bytes", [300, 1400, 2100, 4100, 8200, 40_000])
def test_at_most_an_eighth_of_the_leaves_is_padding(tmp_path: Path, value_bytes: int) -> None:
    pairs = [(b"%017d" % number, bytes(value_bytes)) for number in range(2_000_000 // value_bytes)]
    used = len(pairs) * (16 + 17 + value_bytes)
    assert written(tmp_path / "file.db", {b"key": pairs}) < used * 8 / 7 + 12 * PAGE_BYTES
