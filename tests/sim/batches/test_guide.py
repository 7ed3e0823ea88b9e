"""Guided search: which runs lead to further plans, and how it is compared with plain search."""

import pytest
from attrs import evolve

from sim.batches.detection import Search, detection_words
from sim.batches.guide import Guide
from sim.batches.task import Found, Outcome, Task, task_of
from sim.batches.trial import attempt, batch_plan, plan_for
from sim.planted import BUGS

FOUND = (Found("linear", "linear/stale-read", ""),)


def steered(last: Outcome) -> list[Task]:
    """Return the derived tasks of 40 seeds, after nine equal runs and this one."""
    guide = Guide()
    for seed in range(9):
        guide.take(Task(seed, seed), Outcome(seed, seed, marks={"usual": 1}, states={"idle": 0}))
    guide.take(Task(9, 9), last)
    tasks = [guide.steer(Task(seed, seed)) for seed in range(10, 50)]
    return [task for task in tasks if task.origin is not None]


def test_nothing_is_derived_from_usual_or_failing_runs() -> None:
    assert steered(Outcome(9, 9, marks={"usual": 1}, states={"idle": 5})) == []
    assert steered(Outcome(9, 9, found=FOUND, marks={"rare": 1}, states={"new": 5})) == []


def test_a_rare_mark_gives_its_options_to_other_seeds() -> None:
    tasks = steered(Outcome(9, 9, marks={"rare": 1}))
    assert 10 <= len(tasks) <= 30
    plan, parent = plan_for(tasks[0]), batch_plan(9, {})
    assert plan.options == parent.options
    assert plan.items != parent.items


def test_a_new_state_is_forked_once() -> None:
    (fork,) = [task for task in steered(Outcome(9, 9, states={"new": 700})) if task.forks]
    assert (fork.origin, fork.forks) == ((9, 9), ((700, fork.seed),))
    assert task_of(fork.line()) == fork


@pytest.mark.full
def test_a_fork_runs_like_its_parent_up_to_its_time_and_then_differs() -> None:
    given = {"members": 3, "operations": 20, "duration_ms": 8_000, "faults": ["process"]}
    parent = Task(0, 4, overrides=given)
    traces = []
    for task in (parent, evolve(parent, seed=5, origin=(4, 4), forks=((4_000, 5),))):
        run = attempt(plan_for(task), trace=True).run
        assert run is not None
        traces.append(run.trace_lines)
    first = next(one for one, other in zip(*traces, strict=False) if one != other)
    assert 4_000_000 < int(first.split()[0]) < 5_000_000


def test_a_hidden_bug_gives_the_plan_no_options() -> None:
    plan = plan_for(Search(BUGS["leader_reads_alone"], 3, 1_000).task(0))
    plain = batch_plan(3, {})
    assert plan == evolve(plain, options=evolve(plain.options, bug="leader_reads_alone"))


def test_a_find_beyond_the_time_does_not_count() -> None:
    ways = {way: [Search(BUGS["leader_reads_alone"], 0, 3_000)] for way in ("plain", "guided")}
    for (search,), took_ms in zip(ways.values(), (3_001, 2_000), strict=True):
        search.take(Outcome(0, search.task(0).seed, found=FOUND, took_ms=took_ms))
        assert search.is_over
    assert detection_words(ways).splitlines()[-2:] == [
        "plain: found 0 of 1 in 3 CPU seconds",
        "guided: found 1 of 1 in 2 CPU seconds",
    ]
