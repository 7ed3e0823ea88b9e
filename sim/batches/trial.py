"""One trial: makes a plan, plants its bug, runs it and checks the history.

The runner, replay, shrink, `trine sim bugs` and the tests all use it. The result depends on the
arguments alone.
"""

import os
import time
from collections.abc import Generator, Mapping
from contextlib import contextmanager
from pathlib import Path

from attrs import evolve, frozen

from net.native.twins import chosen
from sim.batches.findings import broken, diverged, fuzzer_failed, tail_of
from sim.batches.rounds import runs_of
from sim.batches.task import Found, Outcome, Task
from sim.check import check
from sim.check.verdict import Verdict
from sim.fuzzers.catalogue import fuzz
from sim.fuzzers.shrinking import shrunk
from sim.generation.encryption import with_encryption
from sim.generation.forks import alike, forked
from sim.generation.generate import make_plan
from sim.generation.leadership import with_avoiding_member
from sim.generation.plan_file import options_of, read_plan, write_plan
from sim.generation.quotas import with_quotas
from sim.generation.variety import varied, with_drawn_scenario, with_extras
from sim.histories.history import Fault, History
from sim.histories.history_file import write_history
from sim.histories.ops import Failed, Json, Unknown
from sim.plans.plan import Item, Plan
from sim.planted import BUGS, planted
from sim.runs.marks import marks_of
from sim.runs.run import Run, run
from sim.runs.small_limits import as_long_packs, lowered_limits
from sim.workloads.clients import MISTAKE, WorkloadError
from sim.workloads.own import own_verdicts

_SHRINKING_RUNS = 80
"""For the first failure of a round: it must end within the time limit of a task."""


@frozen
class Trial:
    """A run and its verdicts. `run` can be None after a broken invariant."""

    plan: Plan
    run: Run | None
    found: tuple[Found, ...]


def plan_of(
    seed: int, overrides: Mapping[str, Json], *, off: tuple[str, ...] = (), tier: int = 1
) -> Plan:
    """Return the plan for a seed, with some options set and some fault groups left out."""
    bug = str(overrides.get("bug", ""))
    given: dict[str, Json] = {}
    if bug:
        given.update(BUGS[bug].options)
    given.update(overrides)
    plan = make_plan(seed, given, tier=tier)
    return without(plan, off) if off else plan


def batch_plan(
    seed: int, overrides: Mapping[str, Json], *, off: tuple[str, ...] = (), tier: int = 1
) -> Plan:
    """Return the plan for a seed as batches draw it: mostly on Raft, seldom with a large store."""
    drawn = with_drawn_scenario(seed, overrides, tier=tier)
    if not drawn.get("scenario"):
        drawn = with_extras(seed, varied(seed, drawn), tier=tier)
    plan = with_quotas(plan_of(seed, drawn, off=off, tier=tier), overrides)
    plan = with_avoiding_member(plan, overrides)
    return with_encryption(plan, overrides) if tier == 2 else plan


def without(plan: Plan, off: tuple[str, ...]) -> Plan:
    """Return a plan without the faults of these groups."""
    from sim.plans.fault_kinds import FAULT_KIND_BY_NAME

    def stays(item: Item) -> bool:
        return item.who != "fault" or FAULT_KIND_BY_NAME[item.do].group not in off

    kept = tuple(group for group in plan.options.faults if group not in off)
    return evolve(
        plan,
        options=evolve(plan.options, faults=kept),
        items=tuple(item for item in plan.items if stays(item)),
    )


def attempt(plan: Plan, *, tier: int = 1, trace: bool = False) -> Trial:
    """Run a plan with its planted bug, and check it.

    What went wrong inside a member is the first verdict: what clients saw follows from it.
    """
    with product_with(plan.options.bug, plan.seed):
        done = run(plan, tier=tier, trace=trace)
        fuzzed = {name: fuzz(name, plan.seed) for name in plan.options.fuzzers}
    found = (*diverged(done.divergences), *judged(done.history))
    if done.broken is not None:
        found = (*found, broken(done.broken, done.history.ended_us))
    found = (*found, *map(told, own_verdicts(plan.options.workload, done.history)))
    if found:
        found = evolve(found[0], limits="; ".join(limits_of(plan))), *found[1:]
    for name, each in fuzzed.items():
        if each.broken:
            found = (*found, fuzzer_failed(name, plan.seed, plan.options.bug, each))
    return Trial(plan, done, found)


def limits_of(plan: Plan) -> list[str]:
    """Say which limits of the product a plan's run lowers. Most follow from its seed."""
    is_long = _has_long_packs(plan.options.bug, plan.seed)
    return lowered_limits(plan.seed, plan.options.slices, has_long_packs=is_long)


def _has_long_packs(bug: str, seed: int) -> bool:
    return not bug and seed % 3 == 2


@contextmanager
def product_with(bug: str, seed: int = 0) -> Generator[None]:
    """Plant a bug in the `with` block; "" for none.

    Members use the native module, unless TRINE_WIRE is "python" or it could bypass the bug.
    Without a bug, one seed of three treats all packs as long ones.
    """
    wire = chosen(native=not bug and os.environ.get("TRINE_WIRE") != "python")
    with wire, as_long_packs(_has_long_packs(bug, seed)), planted(bug):
        yield


def judged(history: History) -> tuple[Found, ...]:
    """Return the verdicts on a history, as text."""
    return tuple(told(verdict) for verdict in check(history) if verdict.is_violation)


def told(verdict: Verdict) -> Found:
    """Return a verdict as text."""
    sides: list[str] = []
    for side in verdict.conflict:
        sides += (f"- {side.who}", f"    saw {side.saw}")
    return Found(
        verdict.check, verdict.klass, verdict.words, verdict.why, tuple(sides), verdict.time_us
    )


def plan_for(task: Task) -> Plan:
    """Return the plan of a task."""
    if task.plan_file:
        plan = read_plan(Path(task.plan_file))
        if not task.varies_plan:
            return plan
        options = options_of(task.overrides, plan.options)
        return without(evolve(plan, seed=task.seed, options=options), task.off)
    if task.directed:
        plan = directed_plan(str(task.overrides["bug"]))
        return evolve(plan, seed=plan.seed + task.reseeded)
    options_seed, items_seed = task.origin or (task.seed, task.seed)
    plan = batch_plan(options_seed, task.overrides, tier=task.tier)
    if items_seed != options_seed:
        plan = alike(plan, items_seed, tier=task.tier)
    for at_ms, seed in task.forks:
        plan = forked(plan, at_ms, seed, tier=task.tier)
    if task.hidden_bug:
        plan = evolve(plan, options=evolve(plan.options, bug=task.hidden_bug))
    return without(plan, task.off) if task.off else plan


def directed_plan(name: str) -> Plan:
    """Return the directed plan of a planted bug, with the bug enabled."""
    made = BUGS[name].directed
    assert made is not None, f"{name} has no directed plan"
    plan = made()
    return evolve(plan, options=evolve(plan.options, bug=name))


def perform(task: Task) -> Outcome:
    """Perform a task. A failing run is repeated with a trace, and saved if the task asks for it."""
    if task.fuzzers:
        return _perform_round(task)
    try:
        return _perform_plan(task)
    except WorkloadError as error:
        return Outcome(task.number, task.seed, died=f"{MISTAKE}: {error}")


def _perform_plan(task: Task) -> Outcome:
    began = time.process_time()
    plan = plan_for(task)
    trial = attempt(plan, tier=task.tier, trace=bool(task.trace_file))
    done = trial.run
    tail: tuple[str, ...] = ()
    kept = ""
    if task.trace_file and done is not None:
        Path(task.trace_file).write_text("\n".join(done.trace_lines), encoding="utf-8")
    if trial.found and task.keep:
        kept = _keep(task, trial)
        traced = attempt(plan, tier=task.tier, trace=True).run
        if traced is not None and trial.found[0].check != "fuzzer":
            tail = tail_of(traced.trace_lines, trial.found[0])
    history = History() if done is None else done.history
    states: Mapping[str, int] = {} if done is None else done.states
    infos = sum(type(call.result) is Unknown for call in history.calls)
    fails = sum(type(call.result) is Failed for call in history.calls)
    return Outcome(
        number=task.number,
        seed=task.seed,
        digest="" if done is None else done.digest,
        found=trial.found,
        marks={} if done is None else marks_of(done),
        calls=len(history.calls),
        oks=len(history.calls) - infos - fails,
        infos=infos,
        faults=sum(_begins(fault) for fault in history.faults),
        items=len(plan.items),
        simulated_ms=history.ended_us // 1000,
        took_ms=int((time.process_time() - began) * 1000),
        tail=tail,
        kept=kept,
        states={name: at_ms for name, at_ms in states.items() if at_ms < plan.options.duration_ms},
    )


def _perform_round(task: Task) -> Outcome:
    """Run the fuzzers of a round, each until its first failure."""
    began = time.process_time()
    bug = task.hidden_bug or str(task.overrides.get("bug", ""))
    found: dict[str, Found] = {}
    with product_with(bug):
        for name, seed in runs_of(task.seed, task.fuzzers):
            if name not in found and (fuzzed := fuzz(name, seed)).broken:
                if task.keep and not found:
                    fuzzed = shrunk(fuzzed, _SHRINKING_RUNS)
                found[name] = fuzzer_failed(name, seed, bug, fuzzed)
    took_ms = int((time.process_time() - began) * 1000)
    return Outcome(
        task.number, task.seed, found=tuple(found.values()), took_ms=took_ms, fuzzers=task.fuzzers
    )


def keep_plan(task: Task) -> str:
    """Save the plan of a task in its folder without running it. Returns the file's path."""
    return _keep(task, Trial(plan_for(task), None, ()))


def _begins(fault: Fault) -> bool:
    return fault.on


def _keep(task: Task, trial: Trial) -> str:
    folder = Path(task.keep)
    folder.mkdir(parents=True, exist_ok=True)
    name = f"{trial.plan.options.bug or 'seed'}-{task.seed}-t{task.tier}"
    path = folder / f"{name}.plan.jsonl"
    write_plan(path, trial.plan)
    if trial.run is not None:
        write_history(folder / f"{name}.history.jsonl", trial.run.history)
    return str(path)
