"""CRC-32C of any length and in any pieces equals the result of its definition."""

import tracemalloc
from random import Random

import pytest

from core.model.crc32c import Checksum, crc32c

SIZES = (*range(140), 1000, 4095, 4096, 4097, 65535, 65536, 65537, 200_001)


def by_definition(data: bytes) -> int:
    """Return the checksum by division, bit by bit."""
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


@pytest.mark.parametrize(
    ("data", "crc"),
    [
        (b"", 0),
        (b"123456789", 0xE3069283),
        (bytes(32), 0x8A9136AA),
        (b"\xff" * 32, 0x62A8AB43),
        (bytes(range(32)), 0x46DD794E),
    ],
)
def test_published_examples(data: bytes, crc: int) -> None:
    assert crc32c(data) == crc


def test_every_length_is_divided_whole() -> None:
    data = Random(1).randbytes(max(SIZES))
    assert [crc32c(data[:size]) for size in SIZES] == [by_definition(data[:size]) for size in SIZES]


def test_pieces_make_no_difference() -> None:
    chance = Random(2)
    data = chance.randbytes(300_000)
    for size in SIZES:
        assert crc32c(data[size:], crc32c(data[:size])) == crc32c(data)
    checksum, at = Checksum(), 0
    while at < len(data):
        sizes = [chance.choice((0, 1, 17, 300, 70_000)) for _ in range(3)]
        pieces: list[bytes] = []
        for size in sizes:
            pieces.append(data[at : at + size])
            at += size
        checksum.add(pieces)
        assert checksum.value == crc32c(data[:at])


def test_a_checksum_does_not_keep_its_message() -> None:
    checksum, chance = Checksum(), Random(1)
    tracemalloc.start()
    try:
        before = tracemalloc.get_traced_memory()[0]
        for _ in range(40):
            checksum.add([chance.randbytes(50_000)])
        kept_bytes = tracemalloc.get_traced_memory()[0] - before
    finally:
        tracemalloc.stop()
    assert kept_bytes < 1_000_000
