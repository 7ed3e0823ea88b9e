"""The engine and the size of the store that batches draw for their seeds."""

from collections import Counter

import pytest

from sim.batches.trial import attempt, batch_plan
from sim.generation.scenarios import SCENARIOS
from sim.generation.variety import tier_of, varied
from sim.histories.ops import Range, RangeDone

SEEDS = range(400)


@pytest.mark.full
def test_most_plans_run_on_raft_and_a_few_have_a_large_store() -> None:
    plans = [batch_plan(seed, {"operations": 1}) for seed in SEEDS]
    engines = Counter(plan.options.engine for plan in plans)
    assert 260 < engines["raft"] < 340
    assert set(engines) == {"raft", "pysyncobj", "local"}
    assert 4 <= sum(plan.options.workload == "bulk" for plan in plans) <= 20


def test_any_23_seeds_have_every_scenario_in_a_tier_that_runs_it() -> None:
    tiers = {seed: tier_of(seed, {}) for seed in range(1_000, 1_023)}
    drawn = Counter(batch_plan(s, {}, tier=tier).options.scenario for s, tier in tiers.items())
    assert drawn == {**dict.fromkeys(SCENARIOS, 1), "lossy_links": 2, "": 11}
    assert 5 <= sum(tier == 2 for tier in tiers.values()) <= 8


def test_an_option_that_a_scenario_would_choose_rules_scenarios_out() -> None:
    assert batch_plan(1, {"engine": "raft"}).options.scenario == "lossy_links"
    for given in ({"members": 3}, {"engine": "perfect"}, {"bug": "leader_reads_alone"}):
        assert batch_plan(1, given).options.scenario == ""


def test_what_is_given_is_not_drawn() -> None:
    for seed in SEEDS:
        assert varied(seed, {"engine": "perfect", "workload": "kv"}) == {
            "engine": "perfect",
            "workload": "kv",
        }
        assert varied(seed, {"bug": "leader_reads_alone"}) == {"bug": "leader_reads_alone"}


@pytest.mark.full
def test_a_large_store_needs_several_slices_for_a_list_and_has_hundreds_of_watches() -> None:
    seed = next(seed for seed in SEEDS if varied(seed, {}).get("workload") == "bulk")
    trial = attempt(batch_plan(seed, {"engine": "raft", "faults": []}))
    assert trial.found == ()
    assert trial.run is not None
    history = trial.run.history
    lists = [
        len(call.result.kvs)
        for call in history.calls
        if isinstance(call.op, Range) and isinstance(call.result, RangeDone)
    ]
    assert max(lists) > 1_000
    assert len(history.watchers) >= 200
