"""Directed plans with members whose disk was lost, exchanged or restored.

`sim.runs.schedules` has the steps and their expected results.

    trine sim replay lost_disk_then_outage --tier 2 --html run.html     one of them as a picture
"""

import pytest
from attrs import evolve

from sim.batches.trial import attempt
from sim.generation.generate import final_items
from sim.generation.plan_file import lines_of, plan_of
from sim.runs.schedules import SCHEDULES

PLAYED = [(name, tier) for name, schedule in SCHEDULES.items() for tier in schedule.tiers]


@pytest.mark.full
@pytest.mark.parametrize(("name", "tier"), PLAYED)
def test_no_write_is_lost_and_all_members_are_whole_at_the_end(name: str, tier: int) -> None:
    schedule = SCHEDULES[name]
    trial = attempt(schedule.plan(), tier=tier)
    assert trial.run is not None
    assert [each.klass for each in trial.found] + list(schedule.must(trial.run)) == []


@pytest.mark.parametrize("name", SCHEDULES)
def test_a_schedule_is_a_plan_like_any_other(name: str) -> None:
    plan = SCHEDULES[name].plan()
    assert plan_of(lines_of(plan)) == plan
    assert plan.items[-len(final_items(plan.options)) :] == tuple(final_items(plan.options))


def test_a_vote_that_is_not_kept_is_seen_in_the_schedule_of_a_first_vote() -> None:
    plan = SCHEDULES["power_lost_behind_a_first_vote"].plan()
    forgetful = evolve(plan, options=evolve(plan.options, bug="raft_vote_is_not_kept"))
    found = [each.klass for each in attempt(forgetful).found]
    assert found == ["raft-safety/INV-SEND-AFTER-PERSIST", "raft-safety/INV-VOTE-DURABLE"]
