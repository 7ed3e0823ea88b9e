"""Random chunks of rows, which the native module hashes sixteen at a time where it can."""

from collections.abc import Iterable
from random import Random

from tests.native.deltas import agreed


def compare_chunk(chance: Random, value_sizes: Iterable[int]) -> None:
    """Require that both twins make the same versions of one chunk with such values."""
    rows = [
        (number, number, 0, b"key", number, 1, 0, 0, 0, chance.randbytes(size))
        for number, size in enumerate(value_sizes, start=1)
    ]
    assert len(agreed("versions_of", rows)) == len(rows)


def compare_chunks(chance: Random, count: int) -> None:
    """Compare chunks of any length, whose rows end together or at different times."""
    for _ in range(count):
        least, spread = chance.choice((0, 40, 1000)), chance.choice((1, 64, 300, 5000))
        sizes = [least + chance.randrange(spread) for _ in range(chance.randrange(140))]
        compare_chunk(chance, sizes)
