"""The checks inside members find what no client saw, and name the cause before its symptoms."""

import pytest
from attrs import evolve

from core.requests.commands import Commands
from sim.batches.trial import attempt, directed_plan
from sim.planted.audit import AUDIT


@pytest.mark.full
@pytest.mark.parametrize("name", AUDIT.bugs)
def test_a_bug_inside_a_member_is_the_first_verdict_and_its_plan_is_clean_without_it(
    name: str,
) -> None:
    bug, plan = AUDIT.bugs[name], directed_plan(name)
    assert attempt(plan, tier=bug.tier).found[0].klass == bug.klass
    assert attempt(evolve(plan, options=evolve(plan.options, bug="")), tier=bug.tier).found == ()


def test_the_command_that_left_the_model_comes_before_the_read_that_shows_it() -> None:
    cause, symptom, *_ = attempt(directed_plan("version_not_reset")).found
    assert (cause.klass, symptom.klass) == ("linear/INV-APPLY-AS-MODEL", "linear/wrong-result")
    assert cause.time_us < symptom.time_us
    assert "(put " in cause.why


def test_a_refusal_for_space_without_an_alarm_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    plan = directed_plan("nospace_refuses_deletions")
    monkeypatch.setattr(Commands, "raise_nospace", lambda _commands: None)
    first, *_ = attempt(evolve(plan, options=evolve(plan.options, bug=""))).found
    assert first.klass == "liveness/INV-QUOTA"
    assert "raises no alarm" in first.why
