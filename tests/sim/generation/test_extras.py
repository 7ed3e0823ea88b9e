"""Extras and small slices: batches draw them, and the shipped code passes with all of them."""

from pathlib import Path

import pytest

from sim.batches.trial import attempt, batch_plan
from sim.generation.generate import make_plan
from sim.generation.plan_file import lines_of, plan_of
from sim.histories.history_file import read_history, write_history
from sim.plans.plan import EXTRAS
from sim.runs.marks import marks_of
from sim.workloads.catalogue import EXTRA_INTENTS

SHORT = {"engine": "raft", "members": 3, "operations": 30, "duration_ms": 12_000, "faults": []}


def test_batches_draw_every_extra_and_small_slices() -> None:
    plans = [batch_plan(seed, {"operations": 1}, tier=1 + seed % 2) for seed in range(60)]
    assert {name for plan in plans for name in plan.options.extras} == set(EXTRAS)
    assert {plan.options.slices for plan in plans} == {0, 2, 3, 8}
    done = {item.do for plan in plans for item in plan.items}
    assert {"new_leaders", "member_rush", *(intent.name for intent in EXTRA_INTENTS)} <= done


def test_extras_leave_the_rest_of_a_plan_as_it_is() -> None:
    plain, rich = make_plan(3, SHORT), make_plan(3, {**SHORT, "extras": EXTRAS})
    assert tuple(item for item in rich.items if item in plain.items) == plain.items != rich.items
    assert plan_of(lines_of(rich)) == rich


@pytest.mark.parametrize(
    ("given", "words"), [({"extras": ["x"]}, "'x' is not one of"), ({"slices": -1}, "negative")]
)
def test_an_unknown_extra_or_a_negative_slice_is_refused(
    given: dict[str, object], words: str
) -> None:
    with pytest.raises(ValueError, match=words):
        make_plan(1, given)


@pytest.mark.full
@pytest.mark.parametrize("tier", [1, 2])
def test_a_run_with_all_extras_is_clean_and_its_history_survives_a_file(
    tier: int, tmp_path: Path
) -> None:
    trial = attempt(make_plan(2, {**SHORT, "extras": EXTRAS, "slices": 2}, tier=tier), tier=tier)
    assert trial.found == ()
    assert trial.run is not None
    wanted = {"watch refused", "watch cancelled beside others", "range stream", "fault new_leaders"}
    assert wanted - set(marks_of(trial.run)) == set()
    write_history(tmp_path / "history", trial.run.history)
    assert read_history(tmp_path / "history") == trial.run.history
