"""Plans of tier 2 with encryption at rest."""

import pytest
from attrs import evolve

from sim.batches.task import Task
from sim.batches.trial import batch_plan, perform


def test_some_plans_have_keys_and_are_otherwise_the_same() -> None:
    plans = [batch_plan(seed, {}, tier=2) for seed in range(40)]
    encrypted = [plan for plan in plans if plan.options.key_rotation_ms]
    assert 2 <= len(encrypted) <= 16
    for plan in encrypted:
        plain = evolve(plan, options=evolve(plan.options, key_rotation_ms=0, keys_from_ms=0))
        assert plain == batch_plan(plan.seed, {"key_rotation_ms": 0}, tier=2)


@pytest.mark.full
def test_members_take_over_their_directories_and_rotate_the_same_way_in_each_run() -> None:
    task = Task(0, 1, 2, {
        "key_rotation_ms": 3_000, "keys_from_ms": 500, "members": 3, "engine": "raft",
        "faults": ["process"], "nemesis_ms": 300, "duration_ms": 8_000, "value_bytes": 10,
    })  # fmt: skip
    first, second = perform(task), perform(task)
    assert (first.found, first.digest) == ((), second.digest)
    assert {"plain directory encrypted", "encryption key rotated"} <= first.marks.keys()
