"""The measurements with much data run to their end."""

import shutil

import pytest

from tests.bench import size, starts
from tests.bench.large import MEASUREMENTS, Bench
from tests.bench.servers import trine

pytestmark = [
    pytest.mark.slow,
    pytest.mark.peer,
    pytest.mark.skipif(shutil.which("g++") is None, reason="the generator needs a C++ compiler"),
]


@pytest.mark.parametrize(
    ("name", "rows"), [("history", 7), ("pauses", 7), ("unread", 3), ("lists", 4), ("growth", 4)]
)
def test_a_small_run_gives_all_rows(name: str, rows: int) -> None:
    assert len(list(MEASUREMENTS[name](Bench(trine(), scale=0.001, seconds=1)))) == rows


@pytest.mark.parametrize("population", starts.populations(0.001).values())
def test_a_filled_member_is_started_again(population) -> None:
    (start,) = starts.medians([trine()], population, rounds=1)
    assert min(start) > 0


def test_a_small_member_is_measured_to_the_end(tmp_path) -> None:
    assert len(list(size.measure(tmp_path, keys=256, value=4096))) == 13
