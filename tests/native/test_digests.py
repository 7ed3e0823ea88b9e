"""A seed of the simulator gives the same run with the native module and without it."""

import pytest

from sim.batches.trial import attempt, batch_plan
from tests.support.samples import sample

pytestmark = pytest.mark.full

SHORT = {"engine": "raft", "members": 3, "duration_ms": 4_000}


@pytest.mark.parametrize("tier", [1, 2])
@pytest.mark.parametrize("first", sample(range(0, 100, 2), in_ci=1))
def test_digests_are_equal(tier, first, monkeypatch) -> None:
    plans = [
        batch_plan(seed, {**SHORT, "fuzzers": []}, tier=tier) for seed in range(first, first + 2)
    ]
    digests = {}
    for wire in ("native", "python"):
        monkeypatch.setenv("TRINE_WIRE", wire)
        digests[wire] = {plan.seed: attempt(plan, tier=tier).run.digest for plan in plans}
    assert digests["native"] == digests["python"]
