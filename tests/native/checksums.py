"""Compares the native CRC-32 with zlib's, and the checksums of pages with Python's."""

from random import Random

from net.store.connection import PAGE_SIZE
from tests.native.deltas import agreed


def compare_checksums(chance: Random, count: int) -> None:
    """Assert that both agree on any length, alignment and earlier CRC."""
    for _ in range(count):
        data = chance.randbytes(chance.randrange(chance.choice((80, 300, 5_000))))
        view = memoryview(bytearray(data))[chance.randrange(16) :]
        for each in (data, view):
            agreed("crc32_of", each, chance.choice((0, 2**32 - 1, chance.getrandbits(32))))


def compare_seals(chance: Random, count: int) -> None:
    """Assert that both agree on whole pages, on sums that overflow, and on anything else."""
    for _ in range(count):
        size_bytes = chance.randrange(4) * PAGE_SIZE + chance.choice((0, 0, 0, 1, 8))
        data = chance.choice((chance.randbytes(size_bytes), b"\xff" * size_bytes))
        agreed("sealed", chance.choice((data, data, data, bytearray(data), None)))
