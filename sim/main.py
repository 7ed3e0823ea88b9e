"""The command `trine sim`: batches of seeds, and what explains or measures them.

It holds options, messages and exit codes. Each command imports its modules when it runs, so that
`--help` stays fast. Exit codes: 0 clean, 1 a guarantee was broken, 2 wrong usage or an error of the
simulator, 3 a repeated seed ended differently, 4 a check could not decide.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, NoReturn, TypeVar

import click

from sim.lives.command import Wanted, life_options, run_lives

if TYPE_CHECKING:
    from sim.batches.runner import Batch, Report
    from sim.histories.ops import Json
    from sim.plans.plan import Plan

GROUPS: Final = (
    "message", "partition", "clock", "process", "disk", "operations", "client", "membership",
    "operator",
)  # fmt: skip
ENGINES: Final = ("perfect", "raft", "pysyncobj", "local")
SEARCHES: Final = ("plain", "guided")
EXIT_VERDICT: Final = 1
EXIT_HARNESS: Final = 2
EXIT_UNDECIDED: Final = 4
SEEDS: Final = 1000
COVERED_SEEDS: Final = 100

F = TypeVar("F", bound=Callable[..., object])


class GroupNames(click.ParamType[tuple[str, ...]]):
    """Parse fault groups, separated by commas."""

    name = "groups"

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> tuple[str, ...]:
        if isinstance(value, tuple):
            return tuple(str(each) for each in value)  # pyright: ignore[reportUnknownVariableType, reportUnknownArgumentType]
        names = tuple(name.strip() for name in str(value).split(",") if name.strip())
        for name in names:
            if name not in GROUPS:
                self.fail(f"unknown fault group {name!r}; known: {', '.join(GROUPS)}", param, ctx)
        return names


def _shape(command: F) -> F:
    """Add the options that determine a plan to a command."""
    options = (
        click.option("--tier", type=click.IntRange(1, 2),
                     help="1: core and Raft engine in memory; 2: the whole member. "
                          "[default: the seed draws it; 1 for a plan or a planted bug]"),
        click.option("--workload", default="", help="Run only this workload: a name, or FILE.py."),
        click.option("--scenario", default="",
                     help="Draw only this scenario, from sim/generation/scenarios."),
        click.option("--no", "off", type=GroupNames(), default=(),
                     help=f"Fault groups to disable, comma-separated: {', '.join(GROUPS)}."),
        click.option("--bug", default="", help="Enable a planted bug, from sim/planted."),
        click.option("--members", type=click.IntRange(1, 7),
                     help="Number of members. [default: the seed draws it]"),
        click.option("--engine", type=click.Choice(ENGINES),
                     help="Replication engine. [default: the seed draws, mostly raft]"),
    )  # fmt: skip
    for option in reversed(options):
        command = option(command)
    return command


class _Commands(click.Group):
    """Ends any command with exit code 2 at a mistake in a user's workload."""

    def invoke(self, ctx: click.Context) -> object:
        try:
            return super().invoke(ctx)
        except ValueError as error:
            from sim.workloads.clients import WorkloadError

            if not isinstance(error, WorkloadError):
                raise
            _refuse(ctx.invoked_subcommand or "run", str(error))


@click.group(
    cls=_Commands,
    epilog="Exit codes: 0 clean, 1 a guarantee was broken, 2 wrong usage or simulator error, "
    "3 a repeated seed ended differently, 4 undecided.",
)
def sim() -> None:
    """Test members in a deterministic simulator; a seed reproduces each failure."""


@sim.command()
@click.option("--seeds", type=click.IntRange(1), help=f"Number of seeds.  [default: {SEEDS}]")
@click.option("--start", type=click.IntRange(0), default=0, show_default=True, help="First seed.")
@click.option("--until-bug", is_flag=True, help="Stop at the first failing seed.")
@click.option(
    "--minutes", type=click.FloatRange(0, min_open=True), help="Stop after this many minutes."
)
@_shape
@click.option(
    "-j", "--jobs", type=click.IntRange(1), help="Worker processes.  [default: one per core]"
)
@click.option("--unseed", type=click.FloatRange(0, 100), default=5.0, show_default=True,
              help="Percentage of seeds to repeat in another process.")  # fmt: skip
@click.option("-o", "--out", default="sim-failures", show_default=True,
              help="Directory for plans and histories of failures.")  # fmt: skip
@click.option("--html", type=click.Path(dir_okay=False), help="Write an HTML report of all runs.")
@click.option("--guided", is_flag=True,
              help="Derive half of the plans from runs that reached something rare.")  # fmt: skip
@click.option("--resume", type=click.Path(dir_okay=False),
              help="Record finished seeds in this file, and skip those that it has.")  # fmt: skip
@click.option("--fuzz", "fuzz_percent", type=click.IntRange(0, 95), metavar="PERCENT",
              help="The fuzzers' share of the CPU time.  [default: 65; 90 with --changed; "
                   "0 with --workload, --scenario, --bug or --plan]")  # fmt: skip
@click.option("--changed", is_flag=False, flag_value="HEAD", metavar="[COMMIT]",
              help="Of the fuzzers, run those of the files that differ from this commit, "
                   "or from HEAD.")  # fmt: skip
@click.option("--shard", default="0/1", metavar="I/N",
              help="Run part I of N of the seeds; I counts from 0. `trine sim merge` joins "
                   "the files of --resume.")  # fmt: skip
@click.option("--plan", "plan_file", type=click.Path(exists=True, dir_okay=False),
              help="Run this plan with each seed, which then decides only the timing.")  # fmt: skip
def run(
    seeds: int | None,
    start: int,
    until_bug: bool,
    minutes: float | None,
    tier: int | None,
    workload: str,
    off: tuple[str, ...],
    bug: str,
    members: int | None,
    engine: str | None,
    jobs: int | None,
    unseed: float,
    out: str,
    html: str | None,
    guided: bool = False,
    resume: str | None = None,
    scenario: str = "",
    fuzz_percent: int | None = None,
    changed: str | None = None,
    shard: str = "0/1",
    plan_file: str | None = None,
) -> None:
    """Run seeds: for each a round of fuzzers, and a cluster under faults."""
    from sim.batches.rounds import CHANGED_PERCENT, PERCENT
    from sim.batches.runner import Batch
    from sim.batches.shards import shard_of
    from sim.runs.marks import expected

    try:
        own_shard = shard_of(shard)
    except ValueError as error:
        _refuse("run", f"--shard {error}")
    overrides = _overrides(workload, bug, members, engine, scenario)
    fuzzers = () if changed is None else _fuzzers_of_changes(changed)
    is_narrow = workload or scenario or bug or plan_file
    usual_percent = CHANGED_PERCENT if fuzzers else 0 if is_narrow else PERCENT
    unbounded = seeds is None and (until_bug or minutes is not None)
    batch = Batch(
        start=start,
        seeds=0 if unbounded else seeds or SEEDS,
        minutes=minutes or 0.0,
        until_bug=until_bug,
        tier=tier or (1 if bug else 0),
        overrides=overrides,
        off=off,
        again_percent=unseed,
        out=out,
        commit=_commit(),
        marks=expected(tier or 2, engine or "raft"),
        keep_outcomes=html is not None,
        is_guided=guided,
        fuzz_percent=usual_percent if fuzz_percent is None else fuzz_percent,
        fuzzers=fuzzers,
        shard=own_shard,
    )
    _run_batch(_with_plan(batch, plan_file) if plan_file else batch, jobs or _cores(), resume, html)


def _with_plan(batch: Batch, plan_file: str) -> Batch:
    """Return a batch whose seeds all run one plan. If the plan has a mistake, exit with 2."""
    from hashlib import sha256

    from attrs import evolve

    if batch.is_guided or {"workload", "scenario"} & batch.overrides.keys():
        _refuse("run", "--workload, --scenario and --guided draw plans: omit them, or omit --plan")
    path = Path(plan_file)
    if misplaced := _read_plan("run", path)[1]:
        _refuse("run", misplaced)
    digest = sha256(path.read_bytes()).hexdigest()[:16]
    return evolve(
        batch, plan_file=str(path.absolute()), plan_digest=digest, tier=batch.tier or 1, marks=()
    )


def _read_plan(command: str, path: Path) -> tuple[Plan, str]:
    """Return a file's plan, and the words about an item after its end. Exit with 2 if invalid."""
    from sim.generation.plan_file import misplaced_item, read_plan
    from sim.planted import BUGS
    from sim.runs.run import LAST_ITEMS_MS

    try:
        plan, misplaced = read_plan(path), misplaced_item(path, LAST_ITEMS_MS)
    except (ValueError, OSError) as error:
        _refuse(command, f"cannot read {path} as a plan: {error}")
    if plan.options.bug and plan.options.bug not in BUGS:
        _refuse(command, f"{path}:1: {_no_bug(plan.options.bug, BUGS)}")
    return plan, misplaced


def _fuzzers_of_changes(commit: str) -> tuple[str, ...]:
    """Return the fuzzers of the files that differ from a commit, and name them."""
    from sim.batches.commits import CheckoutError, changed_files
    from sim.batches.rounds import fuzzers_of

    try:
        fuzzers = fuzzers_of(changed_files(commit))
    except CheckoutError as error:
        _refuse("run", f"--changed {error}")
    words = ", ".join(fuzzers) or "none, so the usual batch runs"
    click.echo(f"fuzzers of the files that differ from {commit}: {words}", err=True)
    return fuzzers


def _run_batch(batch: Batch, jobs: int, resume: str | None, html: str | None) -> NoReturn:
    from sim.batches.batch_file import BatchFileError, Extent, batch_file
    from sim.batches.pool import Pool
    from sim.batches.progress import Progress
    from sim.batches.runner import Runner, report_words

    runner = Runner(batch)
    with ExitStack() as stack:
        if resume is not None:
            try:
                file = stack.enter_context(batch_file(resume, batch.parameters()))
                runner.resume(file, click.echo)
            except BatchFileError as error:
                _refuse("run", str(error))
            file.begin(Extent(batch.seeds, batch.out, batch.marks))
            if done := runner.report.totals.done:
                click.echo(f"resuming after the {done} seeds in {resume}", err=True)
        with Pool(jobs) as pool, Progress(runner.line) as progress:
            report = runner.run(pool, progress)
    click.echo(report_words(batch, report, elapsed_s=runner.elapsed_s))
    _draw_batch("run", batch, report, runner.elapsed_s, html)
    sys.exit(report.worth)


def _draw_batch(
    command: str, batch: Batch, report: Report, elapsed_s: float, html: str | None
) -> None:
    if html is not None:
        from sim.report.batch import batch_page

        words = [f"{report.totals.done} seeds from {batch.start}, {batch.tier_words}"]
        words += [f"planted: {bug}"] if (bug := batch.overrides.get("bug")) else []
        words += [f"commit {batch.commit}"] if batch.commit else []
        page = batch_page(report.outcomes, batch.marks, title=", ".join(words), elapsed_s=elapsed_s)
        try:
            Path(html).write_text(page, encoding="utf-8")
        except OSError as error:
            _refuse(command, f"cannot write {html}: {error.strerror}")
        click.echo(f"report: {html}")


@sim.command()
@click.argument("files", nargs=-1, required=True, metavar="FILE...")
@click.option("--html", type=click.Path(dir_okay=False), help="Write an HTML report of all runs.")
def merge(files: tuple[str, ...], html: str | None) -> None:
    """Give one report for the shards of a batch.

    The files are those of `trine sim run --shard I/N --resume FILE`. Missing shards and seeds are
    named, and the exit code is then 2.
    """
    from sim.batches import merging
    from sim.batches.batch_file import BatchFileError
    from sim.batches.runner import report_words

    try:
        merged = merging.merge(files, click.echo, keep_outcomes=html is not None)
    except BatchFileError as error:
        _refuse("merge", str(error))
    batch, report, elapsed_s, missing = merged
    click.echo(report_words(batch, report, elapsed_s=elapsed_s, missing=missing))
    _draw_batch("merge", batch, report, elapsed_s, html)
    sys.exit(max(report.worth, EXIT_HARNESS if missing else 0))


@sim.command()
@click.option("--seeds", type=click.IntRange(0), default=COVERED_SEEDS, show_default=True,
              help="Number of seeds; 0 reports on --data alone.")  # fmt: skip
@click.option("--start", type=click.IntRange(0), default=0, show_default=True, help="First seed.")
@click.option("--fuzz", "fuzz_percent", type=click.IntRange(0, 95), metavar="PERCENT",
              help="The fuzzers' share of the CPU time.  [default: 65]")  # fmt: skip
@click.option("--data", type=click.Path(file_okay=False, path_type=Path),
              help="Add the measurement to this directory, and report on all that it has. "
                   "The code must be the same.")  # fmt: skip
@click.option("--at-least", type=click.FloatRange(0, 100), default=0.0, metavar="PERCENT",
              help="Exit with 1 if fewer lines of the core, Raft, the loop, the journal or the "
                   "peers ran.")  # fmt: skip
@click.option("--groups-at-least", type=click.FloatRange(0, 100), default=0.0, metavar="PERCENT",
              help="The same for each group of the code that can lose data.")  # fmt: skip
@click.option(
    "-j", "--jobs", type=click.IntRange(1), help="Worker processes.  [default: one per core]"
)
def coverage(
    seeds: int,
    start: int,
    fuzz_percent: int | None,
    data: Path | None,
    at_least: float,
    groups_at_least: float,
    jobs: int | None,
) -> None:
    """List the lines and branches of the product that a batch never takes."""
    from importlib.util import find_spec

    if find_spec("coverage") is None:
        _refuse("coverage", "it needs coverage.py: pip install 'coverage>=7.10'")
    from sim.batches.covering import CoverageDataError, cover
    from sim.batches.rounds import PERCENT
    from sim.batches.runner import Batch

    batch = Batch(
        start=start, seeds=seeds, tier=0, again_percent=0, out="", commit=_commit(),
        fuzz_percent=PERCENT if fuzz_percent is None else fuzz_percent,
    )  # fmt: skip
    try:
        worth = cover(
            batch, data, jobs=jobs or _cores(), at_least=at_least, say=click.echo,
            groups_at_least=groups_at_least,
        )  # fmt: skip
    except CoverageDataError as error:
        _refuse("coverage", str(error))
    sys.exit(worth)


@sim.command()
@click.argument("names", nargs=-1, metavar="[FUZZER]...")
@click.option("--seeds", type=click.IntRange(1),
              help=f"Seeds for each fuzzer.  [default: {SEEDS}; 1 with --trace]")  # fmt: skip
@click.option("--start", type=click.IntRange(0), default=0, show_default=True, help="First seed.")
@click.option("--bug", default="", help="Enable a planted bug, from sim/planted.")
@click.option("--trace", is_flag=True, help="Print every step.")
@click.option("--steps", metavar="N,N,...", help="Take only these steps of one seed.")
@click.option("--html", type=click.Path(dir_okay=False),
              help="Write an HTML report of the first failure, or of the last run.")  # fmt: skip
def fuzz(
    names: tuple[str, ...],
    seeds: int | None,
    start: int,
    bug: str,
    trace: bool,
    steps: str | None = None,
    html: str | None = None,
) -> None:
    """Simulate parts of a member alone, such as raft or journal.

    Without a name all fuzzers run. A failure is shrunk. Each seed of `trine sim run` includes some.
    """
    from sim.batches.fuzzing import run_fuzzers
    from sim.plans.plan import FUZZERS
    from sim.planted import BUGS

    for name in names:
        if name not in FUZZERS:
            _refuse("fuzz", f"unknown fuzzer {name!r}; known: {', '.join(FUZZERS)}")
    if bug and bug not in BUGS:
        _refuse("fuzz", _no_bug(bug, BUGS))
    if steps is not None and not all(map(str.isdecimal, steps.split(","))):
        _refuse("fuzz", f"--steps takes numbers with commas between them, not {steps!r}")
    only = None if steps is None else [int(each) for each in steps.split(",")]
    chosen = range(start, start + (seeds or (1 if trace or only else SEEDS)))
    is_clean = run_fuzzers(
        names or FUZZERS, chosen, bug=bug, trace=trace, say=click.echo, only=only, html=html
    )
    sys.exit(0 if is_clean else EXIT_VERDICT)


@sim.command()
@life_options
@click.option("--bug", default="", help="Enable a planted bug, from sim/planted.")
def lives(bug: str, **options: Any) -> None:
    """Play lives of a cluster: an operator's procedures and slips, on Trine's own commands.

    Without FILE each seed draws a life. The operator does what Trine prints. A failure is shrunk.
    """
    from sim.lives.simulated.site import simulate
    from sim.planted import BUGS, planted

    if bug and bug not in BUGS:
        _refuse("lives", _no_bug(bug, BUGS))
    with planted(bug):
        run_lives(Wanted(**options), simulate)


@sim.command()
@click.argument("names", nargs=-1, metavar="[SCENARIO]...")
@click.option("--quick", is_flag=True, help="Search shorter schedules, as CI does.")
@click.option("--plant", type=click.Choice(("0.1.1", "0.2.0", "clauses")),
              help="Search the rules of that release, or today's less each clause.")  # fmt: skip
def search(names: tuple[str, ...], quick: bool, plant: str | None) -> None:
    """Try all schedules of greetings and lost disks, up to a bound.

    Without a name all scenarios run. A failure prints its shortest schedule.
    """
    from sim.search.command import run_clauses, run_scenarios
    from sim.search.scenarios import SCENARIOS

    for name in names:
        if name not in SCENARIOS:
            _refuse("search", f"unknown scenario {name!r}; known: {', '.join(SCENARIOS)}")
    chosen = names or tuple(SCENARIOS)
    if plant == "clauses":
        holds = run_clauses(chosen, is_quick=quick, say=click.echo)
    else:
        holds = run_scenarios(
            chosen,
            is_quick=quick,
            first_rules=plant == "0.1.1",
            second_rules=plant == "0.2.0",
            say=click.echo,
        )
    sys.exit(0 if holds else EXIT_VERDICT)


@sim.command()
@click.argument("seed_or_plan", metavar="SEED|PLAN.JSONL|SCHEDULE")
@click.option("--at", type=click.FloatRange(0), help="Show the trace around this second.")
@click.option("--trace", is_flag=True, help="Print every trace line.")
@click.option("--status", is_flag=True, help="Print a line per event and a column per member.")
@click.option("--html", type=click.Path(dir_okay=False), help="Write an HTML report of the run.")
@_shape
def replay(
    seed_or_plan: str,
    at: float | None,
    trace: bool,
    status: bool,
    html: str | None,
    tier: int | None,
    workload: str,
    off: tuple[str, ...],
    bug: str,
    members: int | None,
    engine: str | None,
    scenario: str = "",
) -> None:
    """Repeat one seed or saved plan, and show what happened."""
    from sim.report.replay import replay_plan

    overrides = _overrides(workload, bug, members, engine, scenario)
    tier = tier or _tier(seed_or_plan, overrides)
    plan = _plan(seed_or_plan, tier, overrides, off)
    around_us = None if at is None else int(at * 1e6)
    found = replay_plan(
        plan,
        tier=tier,
        around_us=around_us,
        whole=trace,
        status=status,
        html=html,
        say=click.echo,
        command=_again(seed_or_plan, tier, _tier(seed_or_plan, overrides)),
    )
    sys.exit(EXIT_VERDICT if found else 0)


@sim.command()
@click.argument("seed_or_plan", metavar="SEED|PLAN.JSONL|SCHEDULE")
@click.option("-o", "--out", type=click.Path(dir_okay=False), required=True,
              help="File for the smaller plan.")  # fmt: skip
@_shape
def shrink(
    seed_or_plan: str,
    out: str,
    tier: int | None,
    workload: str,
    off: tuple[str, ...],
    bug: str,
    members: int | None,
    engine: str | None,
    scenario: str = "",
) -> None:
    """Reduce a failing plan to a small one.

    The result gives a verdict of the same class.
    """
    from sim.report.replay import shrink_plan

    overrides = _overrides(workload, bug, members, engine, scenario)
    tier = tier or _tier(seed_or_plan, overrides)
    plan = _plan(seed_or_plan, tier, overrides, off)
    found = shrink_plan(plan, tier=tier, out=out, say=click.echo)
    if not found:
        _refuse("shrink", "the plan does not fail: there is nothing to shrink")
    sys.exit(EXIT_VERDICT)


@sim.command()
@click.argument("history", type=click.Path(exists=True, dir_okay=False), metavar="HISTORY.JSONL")
@click.option("--workload", default="", metavar="FILE.PY", help="Also run this file's check.")
def check(history: str, workload: str = "") -> None:
    """Check a saved history of the simulator or of real processes."""
    from sim.check import check as judge
    from sim.check.beginning import with_beginning
    from sim.check.settings import bounds_of
    from sim.check.verdict import lines
    from sim.histories.history_file import read_history
    from sim.workloads.own import own_verdicts, require_file

    if history.endswith(".edn"):
        _refuse("check", f"for Jepsen's EDN run: trine jepsen check {history}")
    try:
        read = read_history(history)
        require_file(read, workload)
        bounds_of(read)
    except (ValueError, OSError) as error:
        _refuse("check", f"cannot read {history} as a history: {error}")
    verdicts = judge(with_beginning(read)) + own_verdicts(workload, read)
    otherwise = "undecided" if verdicts else "clean"
    for verdict in verdicts:
        for line in lines(verdict):
            click.echo(line)
    violations = [verdict for verdict in verdicts if verdict.is_violation]
    click.echo(
        f"{len(read.calls)} operations, {len(read.watchers)} watchers: "
        f"{f'{len(violations)} guarantees broken' if violations else otherwise}"
    )
    sys.exit(EXIT_VERDICT if violations else EXIT_UNDECIDED if verdicts else 0)


@sim.command()
@click.argument("names", nargs=-1, metavar="[NAME]...")
@click.option("--quick", is_flag=True, help="Try each bug once, within three times its budget.")
@click.option("--directed", is_flag=True, help="Run only the plans that were written for the bugs.")
@click.option(
    "-j", "--jobs", type=click.IntRange(1), help="Worker processes.  [default: one per core]"
)
def bugs(names: tuple[str, ...], quick: bool, jobs: int | None, directed: bool = False) -> None:
    """Check that each planted bug is found.

    Fails if a bug is missed by its check, or if a check has no bug.
    """
    from sim.batches.planted_gate import run_gate
    from sim.planted import BUGS

    for name in names:
        if name not in BUGS:
            _refuse("bugs", _no_bug(name, BUGS))
    jobs = jobs or _cores()
    sys.exit(run_gate(names, quick=quick, jobs=jobs, say=click.echo, directed_only=directed))


@sim.command()
@click.argument("names", nargs=-1, metavar="[NAME]...")
@click.option("--cpu-s", type=click.IntRange(1), default=30, show_default=True,
              help="Processor seconds for each bug and way to search.")  # fmt: skip
@click.option("--start", type=click.IntRange(0), default=0, show_default=True, help="First seed.")
@click.option("--only", type=click.Choice(SEARCHES), help="Search in this way only.")
@click.option(
    "-j", "--jobs", type=click.IntRange(1), help="Worker processes.  [default: one per core]"
)
def detect(
    names: tuple[str, ...], cpu_s: int, start: int, only: str | None, jobs: int | None
) -> None:
    """Compare how soon plain and guided batches find planted bugs.

    The plans are drawn without the options that a bug names.
    """
    from sim.batches.detection import Search, detection_words, run_searches
    from sim.batches.guide import Guide
    from sim.batches.pool import Pool
    from sim.planted import BUGS

    for name in names:
        if name not in BUGS:
            _refuse("detect", _no_bug(name, BUGS))
    ways = {
        way: [
            Search(BUGS[name], start, cpu_s * 1000, Guide() if way == "guided" else None)
            for name in names or BUGS
        ]
        for way in ((only,) if only else SEARCHES)
    }
    with Pool(jobs or _cores()) as pool:
        run_searches(pool, [each for row in zip(*ways.values(), strict=True) for each in row])
    click.echo(detection_words(ways))


@sim.command()
@click.argument("seed", type=click.IntRange(0))
@click.argument("commit_a")
@click.argument("commit_b")
@_shape
def diff(
    seed: int,
    commit_a: str,
    commit_b: str,
    tier: int | None,
    workload: str,
    off: tuple[str, ...],
    bug: str,
    members: int | None,
    engine: str | None,
    scenario: str = "",
) -> None:
    """Run one seed on two commits, and show where their traces differ."""
    from sim.batches.commits import CheckoutError, traces_of

    overrides = _overrides(workload, bug, members, engine, scenario)
    tier = tier or _tier(str(seed), overrides)
    plan = _plan(str(seed), tier, overrides, off)
    try:
        words = traces_of(plan, commit_a, commit_b, tier=tier)
    except CheckoutError as error:
        _refuse("diff", str(error))
    click.echo(words or f"seed {seed}: the same on {commit_a} and {commit_b}")
    sys.exit(EXIT_VERDICT if words else 0)


def _tier(seed_or_plan: str, overrides: Mapping[str, Json]) -> int:
    """Return the tier of a run for which none is given."""
    from sim.generation.variety import tier_of

    is_drawn = seed_or_plan.isdecimal() and "bug" not in overrides
    return tier_of(int(seed_or_plan), overrides) if is_drawn else 1


def _overrides(
    workload: str, bug: str, members: int | None, engine: str | None, scenario: str
) -> dict[str, Json]:
    given: dict[str, Json] = {}
    if scenario:
        from sim.generation.scenarios import SCENARIOS

        if scenario not in SCENARIOS:
            _refuse("run", f"unknown scenario {scenario!r}; known: {', '.join(SCENARIOS)}")
        given["scenario"] = scenario
    if workload:
        from sim.workloads.catalogue import named
        from sim.workloads.own import is_file

        try:
            named(workload)
        except ValueError as error:
            _refuse("run", str(error))
        if is_file(workload):  # Other clients could use its keys and leases.
            given.update(extras=[], auth=False)
        given["workload"] = workload
    if bug:
        from sim.planted import BUGS

        if bug not in BUGS:
            _refuse("run", _no_bug(bug, BUGS))
        given["bug"] = bug
    if engine == "local" and (members or 1) != 1:
        _refuse("run", "--engine local runs a single member: omit --members, or set it to 1")
    if members is not None:
        given["members"] = members
    if engine is not None:
        given["engine"] = engine
        if engine == "local":
            given["members"] = 1
    return given


def _no_bug(name: str, known: Mapping[str, object]) -> str:
    from difflib import get_close_matches

    near = get_close_matches(name, list(known), 1)
    hint = f"; did you mean {near[0]}?" if near else "; docs/PLANTED.md lists all"
    return f"unknown planted bug {name!r}{hint}"


def _plan(
    seed_or_plan: str, tier: int, overrides: Mapping[str, Json], off: tuple[str, ...]
) -> Plan:
    """Return the plan for a seed, the name of a schedule or a file.

    If there is none, exit with 2.
    """
    if seed_or_plan.isdecimal():
        from sim.batches.trial import batch_plan

        return batch_plan(int(seed_or_plan), overrides, off=off, tier=tier)
    from attrs import evolve

    from sim.batches.trial import without
    from sim.generation.plan_file import options_of
    from sim.runs.schedules import SCHEDULES

    path = Path(seed_or_plan)
    if seed_or_plan in SCHEDULES:
        plan = SCHEDULES[seed_or_plan].plan()
    elif not path.is_file():
        known = "" if path.suffix else f"; known schedules: {', '.join(SCHEDULES)}"
        _refuse("replay", f"{seed_or_plan} is not a seed, a plan file or a schedule{known}")
    else:
        plan, misplaced = _read_plan("replay", path)
        if misplaced:  # A saved plan stays valid.
            click.echo(misplaced, err=True)
    if overrides:
        plan = evolve(plan, options=options_of(overrides, plan.options))
    return without(plan, off) if off else plan


def _again(seed_or_plan: str, tier: int, usual_tier: int) -> str:
    """Return the command that replays a run; "" if the report's own, by its seed, does that."""
    if tier == usual_tier and not seed_or_plan.endswith(".jsonl"):
        return ""
    return f"trine sim replay {seed_or_plan} --trace" + f" --tier {tier}" * (tier != usual_tier)


def _refuse(command: str, sentence: str) -> NoReturn:
    click.echo(f"trine sim {command}: {sentence}", err=True)
    sys.exit(EXIT_HARNESS)


def _cores() -> int:
    return len(os.sched_getaffinity(0))


def _commit() -> str:
    """Return the short hash of the checkout's commit; "" outside of a Git checkout."""
    from sim.batches.commits import head

    return head()
