"""The output of `trine sim replay` and `trine sim shrink`.

All text goes to the callback `say`, which prints it.
"""

import time
from collections.abc import Callable, Sequence
from pathlib import Path

from attrs import evolve

from sim.batches.findings import details, fuzzer_failed, headline, tail_of
from sim.batches.progress import Progress
from sim.batches.task import Found
from sim.batches.trial import Trial, attempt, limits_of
from sim.generation.plan_file import write_plan
from sim.generation.shrink import Progress as Shrinking, shrink
from sim.plans.plan import Plan
from sim.report import failed_fuzzer, write_page
from sim.report.text import status_lines
from sim.runs.marks import marks_of

Say = Callable[[str], None]
AROUND_US = 1_000_000
"""Time before and after the given one that `--at` shows."""
PROGRESS_EVERY_S = 3.0


def replay_plan(
    plan: Plan,
    *,
    tier: int,
    around_us: int | None,
    whole: bool,
    status: bool = False,
    html: str | None,
    say: Say,
    command: str = "",
) -> tuple[Found, ...]:
    """Run a plan with its trace on, report the result, and return the verdicts.

    `status`: show the trace with a column for each member. `command`: the command that repeats the
    run, for the HTML report.
    """
    trial = attempt(plan, tier=tier, trace=True)
    lines: Sequence[str] = trial.run.trace_lines if trial.run is not None else ()
    if status:
        for line in status_lines(lines, members=plan.options.members):
            say(line)
    elif whole:
        for line in lines:
            say(line)
    elif around_us is not None:
        for line in lines:
            if abs(_time_us(line) - around_us) <= AROUND_US:
                say(line)
    elif trial.found and trial.found[0].check != "fuzzer":
        tail = tail_of(lines, trial.found[0])
        say(f"the last {len(tail)} trace lines before the first error:")
        for line in tail:
            say(f"    {line}")
    for found in trial.found:
        for line in told_lines(found):
            say(line)
    say(summary(trial))
    if html is not None:
        _draw(trial, html, tier, command)
        say(f"report: {html}")
    return trial.found


def told_lines(found: Found) -> list[str]:
    """Return the lines of a verdict."""
    return [f"FAIL {headline(found)}", *details(found)]


def summary(trial: Trial) -> str:
    """Return a line about a run, and one each for its marks and its lowered limits."""
    plan = trial.plan
    bug = f", planted: {plan.options.bug}" if plan.options.bug else ""
    head = (
        f"seed {plan.seed}, {plan.options.workload} on {plan.options.members} members "
        f"({plan.options.engine}), {len(plan.items)} items{bug}: "
    )
    if trial.run is None:
        return f"{head}an invariant broke"
    history = trial.run.history
    marks = ", ".join(f"{name} {times}" for name, times in sorted(marks_of(trial.run).items()))
    failed = sum(each.check != "fuzzer" for each in trial.found)
    end = f"{failed} guarantees broken" if failed else "clean"
    end += ", but a fuzzer of its plan failed" * (failed < len(trial.found))
    return (
        f"{head}{len(history.calls)} operations, {len(history.watchers)} watchers, "
        f"{history.ended_us / 1e6:.1f} s, digest {trial.run.digest[:16]}: {end}\n  marks: {marks}"
        f"\n  lowered limits: {'; '.join(limits_of(plan)) or 'none'}"
    )


def shrink_plan(plan: Plan, *, tier: int, out: str, say: Say) -> bool:
    """Shrink a failing plan, and save each smaller one. Returns False if the plan does not fail.

    If only a fuzzer of the plan fails, its steps are shrunk, and there is no plan to save.
    """
    first = attempt(plan, tier=tier)
    if not first.found:
        return False
    if (fuzzed := failed_fuzzer(first)) is not None:
        say(f"only a fuzzer fails, and its steps are no items of a plan: {out} is not written")
        say("\n".join(told_lines(fuzzer_failed(fuzzed.name, plan.seed, plan.options.bug, fuzzed))))
        return True
    klass, state = first.found[0].klass, [Shrinking("end", 0, len(plan.items))]
    say(f"{klass}: shrinking {len(plan.items)} items; {out} always has the smallest plan so far")

    def fails(candidate: Plan) -> str | None:
        found = attempt(candidate, tier=tier).found
        if found and found[0].klass == klass:
            write_plan(Path(out), candidate)
        return found[0].klass if found else None

    def advanced(now: Shrinking) -> None:
        state[0] = now
        progress.show()

    line = "{0.items} items after {0.runs} runs, in the pass {0.doing!r}"
    with Progress(lambda: line.format(state[0]), every_s=PROGRESS_EVERY_S) as progress:
        small = shrink(
            evolve(plan, options=evolve(plan.options, fuzzers=())),
            fails,
            now_s=time.monotonic,
            failed_ms=first.found[0].time_us // 1000 or None,
            progress=advanced,
        )
    write_plan(Path(out), small.plan)
    say(
        f"{small.klass}: {small.items_before} items became {len(small.plan.items)}, "
        f"{plan.options.members} members {small.plan.options.members}, after {small.runs} runs in "
        f"{small.took_s:.0f} s ({small.ended})"
    )
    for found in attempt(small.plan, tier=tier).found[:1]:
        for line in told_lines(found):
            say(line)
    say(f"replay: trine sim replay {out}" + ("" if tier == 1 else f" --tier {tier}"))
    return True


def _time_us(line: str) -> int:
    first = line.split(" ", 1)[0]
    return int(first) if first.isdigit() else 0


def _draw(trial: Trial, html: str, tier: int, command: str) -> None:
    if trial.run is not None:
        write_page(Path(html), trial, tier=tier, replay=command)
