"""Deltas, tombstones and loaded versions of the native module equal those of the Python code."""

from random import Random

import pytest

from tests.native.deltas import agreed, compare_deltas, compare_shrinking
from tests.native.lanes import compare_chunk, compare_chunks
from tests.native.rows import compare_rows


def test_deltas_are_made_and_restored_alike_also_damaged_ones() -> None:
    compare_deltas(Random(2), 3000)


def test_the_same_old_versions_become_the_same_deltas() -> None:
    compare_shrinking(Random(7), 200)


@pytest.mark.parametrize("new_bytes", [0, 40_000, 65_534, 65_535, 70_000])
def test_long_differences_are_treated_alike(new_bytes: int) -> None:
    base = Random(1).randbytes(200_000)
    for target in (bytes(new_bytes), bytes(new_bytes) + base):
        delta = agreed("delta_of", target, base, 1 << 20, 16)
        assert delta is None or agreed("restored", delta, base) == target


def test_rows_and_deleted_keys_give_the_same_versions() -> None:
    chance = Random(3)

    def number() -> int:
        return 1 + chance.getrandbits(chance.choice((1, 7, 15, 62)))

    def text() -> bytes:
        return chance.randbytes(chance.choice((0, 1, 120, 128, 17_000)))

    def row() -> tuple[object, ...]:
        put = (number(), number(), 0, chance.choice((0, number(), -number())), 0, text())
        return (number(), number(), 0, text(), *chance.choice((put, put, (0, 0, 0, 0, 1, None))))

    for count in (0, 1, 2, 5) * 200:
        assert len(agreed("versions_of", [row() for _ in range(count)])) == count
        keys = [text() for _ in range(count)]
        assert len(agreed("tombstones", keys, number(), number())) == count


def test_many_rows_are_hashed_like_single_ones_wherever_a_block_ends() -> None:
    compare_chunk(Random(4), range(400))
    compare_chunk(Random(5), [70_000] * 17 + [1] * 40)
    compare_chunks(Random(6), 30)


@pytest.mark.parametrize("seed", range(10))
def test_applied_packs_give_the_same_rows(seed: int) -> None:
    compare_rows(Random(seed), 60)
