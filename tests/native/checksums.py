"""Compares the native CRC-32 with zlib's."""

from random import Random

from tests.native.deltas import agreed


def compare_checksums(chance: Random, count: int) -> None:
    """Assert that both agree on any length, alignment and earlier CRC."""
    for _ in range(count):
        data = chance.randbytes(chance.randrange(chance.choice((80, 300, 5_000))))
        view = memoryview(bytearray(data))[chance.randrange(16) :]
        for each in (data, view):
            agreed("crc32_of", each, chance.choice((0, 2**32 - 1, chance.getrandbits(32))))
