"""With one member down, tears cost no quorum, and a damaged journal no acknowledged write."""

import pytest

from sim.check import check
from sim.generation.generate import make_plan
from sim.runs.run import run


@pytest.mark.full
@pytest.mark.parametrize("count", [3, pytest.param(100, marks=pytest.mark.slow)])
def test_nothing_is_lost_and_no_member_refuses_to_start(count: int) -> None:
    marks = set()
    for seed in range(count):
        done = run(make_plan(seed, {"scenario": "last_writes"}, tier=2), tier=2)
        assert (done.broken, done.divergences, check(done.history)) == (None, {}, []), seed
        assert "member ended itself" not in done.marks, seed
        marks.update(done.marks)
    assert marks >= {"torn write removed", "damage found at a start"}
