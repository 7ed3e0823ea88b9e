"""Runs as text and as HTML pages."""

from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from sim.batches.trial import Trial
    from sim.fuzzers.catalogue import Fuzzed


def write_page(
    path: Path, trial: "Trial", *, tier: int = 1, replay: str = "", size_bytes_max: int = 0
) -> None:
    """Write an HTML report of a trial that was run with its trace on.

    `replay` is the command to show; by default the one for the seed. `size_bytes_max` 0 means the
    usual maximum. If only a fuzzer of the plan failed, the report is of that fuzzer's run.
    """
    from sim.batches.trial import limits_of
    from sim.check import check
    from sim.report.fuzzed import fuzzer_page
    from sim.report.page import page
    from sim.report.scene import SIZE_BYTES_MAX, Picture, Side, Wrong
    from sim.runs.marks import marks_of
    from sim.workloads.own import own_verdicts

    if (fuzzed := failed_fuzzer(trial)) is not None:
        path.write_text(fuzzer_page(fuzzed, trial.plan.options.bug), encoding="utf-8")
        return
    run = trial.run
    assert run is not None, "a trial without a run has no report"
    verdicts = check(run.history) + own_verdicts(trial.plan.options.workload, run.history)
    judged = {(verdict.klass, verdict.time_us): verdict for verdict in verdicts}
    wrongs: list[Wrong] = []
    for found in (each for each in trial.found if each.check != "fuzzer"):
        verdict = judged.get((found.klass, found.time_us))
        if verdict is not None:
            wrongs.append(Wrong.of(verdict))
            continue
        sides = tuple(Side("", line.strip()) for line in found.lines)
        wrongs.append(Wrong(found.klass, found.words, found.why, sides, found.time_us))
    picture = Picture(
        plan=trial.plan,
        history=run.history,
        trace=tuple(run.trace_lines),
        wrongs=tuple(wrongs),
        marks=marks_of(run),
        digest=run.digest,
        replay=replay or _replay(trial, tier),
        limits=tuple(limits_of(trial.plan)),
    )
    path.write_text(page(picture, size_bytes_max or SIZE_BYTES_MAX), encoding="utf-8")


def failed_fuzzer(trial: "Trial") -> "Fuzzed | None":
    """Return the shrunk run of a trial's first failed fuzzer; None if the cluster failed too."""
    from sim.batches.trial import product_with
    from sim.fuzzers.catalogue import fuzz
    from sim.fuzzers.shrinking import shrunk

    if not trial.found or trial.found[0].check != "fuzzer":
        return None
    with product_with(trial.plan.options.bug):
        return shrunk(fuzz(trial.found[0].klass.removeprefix("fuzzer/"), trial.plan.seed))


def _replay(trial: "Trial", tier: int) -> str:
    bug = trial.plan.options.bug
    parts = [f"trine sim replay {trial.plan.seed}"]
    parts += [f"--bug {bug}"] if bug else []
    parts += [f"--tier {tier}"] if tier != 1 else []
    return " ".join([*parts, "--trace"])
