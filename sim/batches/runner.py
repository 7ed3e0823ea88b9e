"""A batch of seeds: which to run, when to stop, and the report.

Each seed gives two tasks: a round of fuzzers (`sim.batches.rounds`), then a cluster run. What runs,
and the summary, depend on the seeds alone and not on the order in which workers finish.

By default one cluster run in twenty is repeated in a process with a different PYTHONHASHSEED. Both
digests must be equal; otherwise failures could not be reproduced.

One fault fails many seeds, in several forms. Only the first is printed: a later seed counts as the
same failure if its first verdict is of a class that such a seed had. Every plan is saved.
"""

import re
import time
from collections import Counter, deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from enum import IntEnum
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple

from attrs import define, evolve, field, frozen

from sim.batches.batch_file import BatchFile
from sim.batches.findings import details, headline
from sim.batches.guide import Guide
from sim.batches.pool import Pool
from sim.batches.progress import Progress, Totals, count, progress_line
from sim.batches.rounds import round_of, runs_of
from sim.batches.shards import Shard
from sim.batches.task import Found, Outcome, Task
from sim.batches.trial import keep_plan
from sim.generation.variety import tier_of
from sim.histories.ops import Json
from sim.workloads.clients import MISTAKE

HASH_SEED: Final = 1
OTHER_HASH_SEED: Final = 2
AGAIN_TOGETHER: Final = 20
"""Repeated seeds are collected into groups, because starting a process takes half a second."""
SLOWEST: Final = 5


class Worth(IntEnum):
    """The exit codes. If several apply, the highest is used."""

    CLEAN = 0
    VERDICT = 1
    HARNESS = 2
    NONDETERMINISM = 3


@frozen
class Batch:
    """The parameters of a batch. With `seeds` 0 it runs until its time is over."""

    start: int = 0
    seeds: int = 1000
    minutes: float = 0.0
    until_bug: bool = False
    tier: int = 1
    """0: each seed has its own."""
    overrides: Mapping[str, Json] = field(factory=dict[str, Json])
    off: tuple[str, ...] = ()
    again_percent: float = 5.0
    out: str = "sim-failures"
    commit: str = ""
    marks: tuple[str, ...] = ()
    """All marks that the batch should reach."""
    keep_outcomes: bool = False
    """Whether the report keeps all outcomes, for an HTML page."""
    is_guided: bool = False
    """Whether earlier runs steer later ones: `sim.batches.guide`."""
    fuzz_percent: int = 0
    """The fuzzers' share of the CPU time."""
    fuzzers: tuple[str, ...] = ()
    """The only fuzzers to run; empty: all."""
    shard: Shard = field(factory=Shard)
    plan_file: str = ""
    """A plan that every seed runs with its own timing; "": each seed draws a plan."""
    plan_digest: str = ""
    """A hash of that file, so that a batch does not resume with another plan."""

    def parameters(self) -> dict[str, object]:
        """Return what must stay the same when the batch resumes."""
        return {
            "commit": self.commit, "--start": self.start, "--tier": self.tier,
            "options": dict(self.overrides), "--no": self.off, "--guided": self.is_guided,
            "--fuzz": self.fuzz_percent, "--changed": self.fuzzers, "--shard": str(self.shard),
            "--plan": self.plan_digest or None,
        }  # fmt: skip

    def round_of(self, number: int) -> dict[str, int]:
        """Return how often each fuzzer runs for the seed with this number in the batch."""
        return round_of(self.start + number, self.fuzz_percent, self.fuzzers)

    def tasks_of(self, number: int) -> list[Task]:
        """Return the tasks of the seed with this number in the batch, in order."""
        seed = self.start + number
        cluster = Task(
            number, seed, self.tier_of(seed), self.overrides, self.off, hash_seed=HASH_SEED,
            keep=self.out, plan_file=self.plan_file, varies_plan=bool(self.plan_file),
        )  # fmt: skip
        fuzzers = self.round_of(number)
        return [evolve(cluster, fuzzers=fuzzers), cluster] if fuzzers else [cluster]

    def repeats(self, number: int) -> bool:
        """Whether the cluster run with this number is repeated in another process."""
        return (number + 1) * self.again_percent // 100 > number * self.again_percent // 100

    def tier_of(self, seed: int) -> int:
        """Return the tier in which a seed runs."""
        return self.tier or tier_of(seed, self.overrides)

    @property
    def tier_words(self) -> str:
        """The tiers, for a title."""
        return f"tier {self.tier}" if self.tier else "both tiers"


@define
class Failure:
    """The seeds that seem to fail for one reason, and the forms of their verdicts."""

    seeds: list[int] = field(factory=list[int])
    forms: Counter[str] = field(factory=Counter[str])


class _Failed(NamedTuple):
    """A task with verdicts. Tuples compare in the order of the batch."""

    seed: int
    is_cluster: bool
    forms: tuple[str, ...]


@define
class Report:
    """The results of a batch."""

    totals: Totals
    marks: Counter[str] = field(factory=Counter[str])
    classes: Counter[str] = field(factory=Counter[str])
    first: dict[str, int] = field(factory=dict[str, int])
    """The first seed of each class."""
    died: list[int] = field(factory=list[int])
    differed: list[int] = field(factory=list[int])
    compared: int = 0
    slowest: list[tuple[int, int]] = field(factory=list[tuple[int, int]])
    """(took_ms, seed) of the slowest runs, the slowest last."""
    outcomes: list[Outcome] = field(factory=list[Outcome])
    """All outcomes, if an HTML page is requested."""
    failures: list[Failure] = field(factory=list[Failure])
    _failed: list[_Failed] = field(factory=list[_Failed], init=False)

    def add_failure(self, outcome: Outcome) -> bool:
        """Count an outcome with verdicts. Returns whether it is the first of its failure."""
        for klass in dict.fromkeys(found.klass for found in outcome.found):
            self.classes[klass] += 1
            self.first[klass] = min(outcome.seed, self.first.get(klass, outcome.seed))
        forms = tuple(dict.fromkeys(map(_form, outcome.found)))
        self._failed.append(_Failed(outcome.seed, not outcome.is_round, forms))
        return self._group(self._failed[-1])

    def put_in_order(self) -> None:
        """Make the report the one that a single worker would have given."""
        self.died.sort()
        self.differed.sort()
        self.outcomes = _one_for_each_seed(self.outcomes)
        self.failures = []
        for failed in sorted(self._failed):
            self._group(failed)

    def _group(self, failed: _Failed) -> bool:
        failure = next((each for each in self.failures if failed.forms[0] in each.forms), None)
        if failure is None:
            self.failures.append(failure := Failure())
        failure.seeds.append(failed.seed)
        failure.forms.update(failed.forms)
        return len(failure.seeds) == 1

    @property
    def has_plans(self) -> bool:
        """Whether a cluster run failed, so that its plan was saved."""
        return any(failed.is_cluster for failed in self._failed)

    @property
    def worth(self) -> Worth:
        """The exit code."""
        if self.differed:
            return Worth.NONDETERMINISM
        if self.died:
            return Worth.HARNESS
        return Worth.VERDICT if self.classes else Worth.CLEAN


class Runner:
    """A running batch."""

    def __init__(
        self,
        batch: Batch,
        now: Callable[[], float] = time.monotonic,
        explain: Callable[[Task], str] | None = None,
    ) -> None:
        """`explain` says where two runs of a task differ; by default it runs both again."""
        self.batch = batch
        whole, rest = divmod(batch.seeds, batch.shard.total)
        wanted = whole + sum(map(batch.shard.has, range(batch.seeds - rest, batch.seeds)))
        self.report = Report(Totals(wanted=wanted, marks_all=len(batch.marks)))
        self._explain = explain or first_difference
        self._now = now
        self._began = now()
        self._next = 0
        self._due: deque[Task] = deque()
        """The tasks of the newest seed that no worker has yet."""
        self._again: list[Task] = []
        self._draining = False
        self._digests: dict[int, str] = {}
        self._stopping = False
        self._guide = Guide() if batch.is_guided else None
        self._steered: dict[int, Task] = {}
        """The tasks of guided seeds, by seed."""
        self._resumed: set[tuple[int, bool]] = set()
        """The tasks that were finished before a stop: number, and whether it is a round."""
        self._file: BatchFile | None = None

    @property
    def elapsed_s(self) -> float:
        """How long the batch has run, with the time before a stop."""
        return self._now() - self._began

    def resume(self, file: BatchFile, say: Callable[[str], None]) -> None:
        """Count the runs in a file, print their failures again, and record further runs in it.

        A run without a result is repeated: the stop may have ended its worker.
        """
        for elapsed_s, task, outcome in file.finished():
            self._began = self._now() - elapsed_s
            if not outcome.died:
                self.take_recorded([(task, outcome)], say)
        self._again = [task for task in self._again if task.seed in self._digests]
        self._file = file

    def take_recorded(
        self, runs: Iterable[tuple[Task, Outcome]], say: Callable[[str], None]
    ) -> None:
        """Count runs from a file, and print their failures."""
        for task, outcome in runs:
            if outcome.number < 0 and outcome.seed not in self._digests:
                continue
            self._resumed.add((outcome.number, outcome.is_round))
            if task.origin is not None and not outcome.is_round:
                self._steered[task.seed] = evolve(task, keep="")
            if text := self.take(outcome):
                say(text)

    def run(self, pool: Pool, progress: Progress) -> Report:
        """Run the batch, and print failures as they occur."""
        for outcome in pool.outcomes(self.next_task):
            if outcome is not None:
                if self._file is not None:
                    self._file.add(self.elapsed_s, self._task(outcome.seed), outcome)
                text = self.take(outcome)
                if text:
                    progress.say(text)
            progress.show()
        self.report.put_in_order()
        return self.report

    def line(self) -> str:
        """Return the progress line."""
        return progress_line(
            self.report.totals,
            elapsed_s=self.elapsed_s,
            limit_s=self.batch.minutes * 60,
        )

    def next_task(self) -> Task | None:
        """Return the next task for a free worker; None if there is none now."""
        if self._stopping:
            return None
        while not self._due and not self._is_over():
            if self.batch.shard.has(self._next):
                tasks = self.batch.tasks_of(self._next)
                self._due += (t for t in tasks if (t.number, bool(t.fuzzers)) not in self._resumed)
            self._next += 1
        if self._again and (not self._due or self._draining or len(self._again) >= AGAIN_TOGETHER):
            task = self._again.pop()
            self._draining = bool(self._again)
            return task
        if not self._due:
            return None
        task = self._due.popleft()
        if self._guide is None or task.fuzzers:
            return task
        if (task := self._guide.steer(task)).origin is not None:
            self._steered[task.seed] = task
        return task

    def take(self, outcome: Outcome) -> str:
        """Count an outcome. Returns the text to print about it, or ""."""
        if outcome.number < 0:
            return self._compare(outcome)
        report, totals = self.report, self.report.totals
        if self.batch.keep_outcomes:
            report.outcomes.append(evolve(outcome, tail=()))
        if outcome.is_round:
            totals.fuzzer_runs += sum(outcome.fuzzers.values())
            totals.fuzzers_ms += outcome.took_ms
        else:
            self._count_cluster_run(outcome)
        if outcome.died:
            steered = None if outcome.is_round else self._steered.get(outcome.seed)
            is_mistake = outcome.died.startswith(MISTAKE)
            self._stopping |= is_mistake
            if (self.batch.plan_file or is_mistake) and not outcome.is_round:
                steered = evolve(self._task(outcome.seed), keep=self.batch.out)
            if steered is not None and steered.keep:
                outcome = evolve(outcome, kept=keep_plan(steered))
            report.died.append(outcome.seed)
            totals.worst = "harness"
            return (
                f"DIED seed {outcome.seed}  {outcome.died}\n  {replay_words(self.batch, outcome)}"
            )
        if not outcome.found:
            return ""
        totals.failed += 1
        totals.worst = outcome.found[0].klass
        if self.batch.until_bug:
            self._stopping = True
        return failure_words(self.batch, outcome) if report.add_failure(outcome) else ""

    def _count_cluster_run(self, outcome: Outcome) -> None:
        report, totals = self.report, self.report.totals
        totals.done += 1
        totals.calls += outcome.calls
        totals.oks += outcome.oks
        totals.infos += outcome.infos
        totals.faults += outcome.faults
        totals.simulated_ms += outcome.simulated_ms
        totals.clusters_ms += outcome.took_ms
        report.marks.update(outcome.marks)
        totals.marks_hit = sum(bool(report.marks[name]) for name in self.batch.marks)
        report.slowest = sorted([*report.slowest, (outcome.took_ms, outcome.seed)])[-SLOWEST:]
        if self._guide is not None:
            self._guide.take(self._task(outcome.seed), outcome)
        if outcome.digest and self.batch.repeats(outcome.number):
            self._digests[outcome.seed] = outcome.digest
            self._again.append(
                evolve(self._task(outcome.seed), number=-1, hash_seed=OTHER_HASH_SEED, keep="")
            )

    def _task(self, seed: int) -> Task:
        batch = self.batch
        plain = Task(0, seed, tier=batch.tier_of(seed), overrides=batch.overrides, off=batch.off)
        plain = evolve(plain, plan_file=batch.plan_file, varies_plan=bool(batch.plan_file))
        return self._steered.get(seed, plain)

    def _is_over(self) -> bool:
        batch = self.batch
        if batch.seeds and self._next >= batch.seeds:
            return True
        return bool(batch.minutes) and self.elapsed_s >= batch.minutes * 60

    def _compare(self, outcome: Outcome) -> str:
        seed = outcome.seed
        self.report.compared += 1
        if outcome.died:
            self.report.died.append(seed)
            return f"DIED seed {seed}, run again  {outcome.died}"
        if outcome.digest == self._digests.pop(seed):
            return ""
        self.report.differed.append(seed)
        if self.batch.until_bug:
            self._stopping = True
        return f"NONDETERMINISM seed {seed}: another process got a different digest\n" + (
            self._explain(self._task(seed))
        )


def _one_for_each_seed(outcomes: Sequence[Outcome]) -> list[Outcome]:
    """Return the cluster runs in order, each with what its seed's round has found."""
    by_seed = {each.seed: each for each in outcomes if not each.is_round}
    for each in (each for each in outcomes if each.is_round):
        own = by_seed.get(each.seed, Outcome(each.number, each.seed))
        by_seed[each.seed] = evolve(own, found=own.found + each.found, died=own.died or each.died)
    return [by_seed[seed] for seed in sorted(by_seed)]


def _form(found: Found) -> str:
    """Return a verdict's class; for an assertion without a name also its words and place."""
    if found.klass != "invariant/assertion":
        return found.klass
    return f"{found.klass} ({re.sub(r'[0-9]+', 'N', found.why):.60} {''.join(found.lines[-1:])})"


def first_difference(task: Task, pool_of: Callable[[int], Pool] = Pool) -> str:
    """Run a task in two new processes with different hash seeds.

    Returns where the traces differ.
    """
    with TemporaryDirectory() as folder:
        files = [Path(folder, name) for name in ("one", "other")]
        tasks = [
            evolve(task, trace_file=str(file), hash_seed=hash_seed)
            for file, hash_seed in zip(files, (HASH_SEED, OTHER_HASH_SEED), strict=True)
        ]
        waiting = list(tasks)
        with pool_of(2) as pool:
            for outcome in pool.outcomes(lambda: waiting.pop() if waiting else None):
                if outcome is not None and outcome.died:
                    return f"  the repeated run ended with an error: {outcome.died}"
        one, other = (
            file.read_text(encoding="utf-8").splitlines() if file.exists() else [] for file in files
        )
    return parting(one, other)


def parting(one: list[str], other: list[str]) -> str:
    """Return the first line in which two traces differ, with the line before it."""
    for number, (left, right) in enumerate(zip(one, other, strict=False)):
        if left != right:
            before = f"       {one[number - 1]}\n" if number else ""
            head = f"  first differing trace line, {number + 1}:\n{before}"
            return f"{head}    -  {left}\n    +  {right}"
    if len(one) != len(other):
        longer = one if len(one) > len(other) else other
        number = min(len(one), len(other))
        return f"  one trace is longer, from line {number + 1}:\n    +  {longer[number]}"
    return (
        "  two new processes give equal traces: the digest depends on what ran before in the same\n"
        "  process"
    )


def failure_words(batch: Batch, outcome: Outcome) -> str:
    """Return the text about a failing seed."""
    lines: list[str] = []
    for position, found in enumerate(outcome.found[:3]):
        begin = f"FAIL seed {outcome.seed} " if not position else "  and "
        lines.append(f"{begin}{headline(found)}")
        lines += details(found)
    if len(outcome.found) > 3:
        lines.append(f"  and {len(outcome.found) - 3} more")
    if outcome.tail:
        lines.append(f"  the last {len(outcome.tail)} trace lines before it:")
        lines += (f"    {line}" for line in outcome.tail)
    if outcome.marks:
        marks = (f"{name} {times}" for name, times in sorted(outcome.marks.items()))
        lines.append(f"  marks: {', '.join(marks)}")
    if not outcome.is_round:  # A fuzzer's verdict has its own command.
        lines.append(f"  {replay_words(batch, outcome)}")
    return "\n".join(lines)


def replay_words(batch: Batch, outcome: Outcome) -> str:
    """Return the line with the command that repeats the run."""
    if outcome.is_round:
        first = next(runs_of(outcome.seed, outcome.fuzzers))[1]
        seeds = f"--start {first} --seeds {max(outcome.fuzzers.values())}"
        return f"replay: trine sim fuzz {' '.join(outcome.fuzzers)} {seeds}"
    what = outcome.kept or str(outcome.seed)
    if not (batch.overrides or batch.off or batch.is_guided or batch.plan_digest):
        what = str(outcome.seed)
    # Without the option a plan's file runs in tier 1, and a seed in its own tier.
    usual = tier_of(outcome.seed, batch.overrides) if what.isdecimal() else 1
    ran = batch.tier_of(outcome.seed)
    tier = "" if ran == usual else f" --tier {ran}"
    commit = f"    (commit {batch.commit})" if batch.commit else ""
    return f"replay: trine sim replay {what}{tier}{commit}"


def report_words(
    batch: Batch, report: Report, *, elapsed_s: float, missing: Sequence[str] = ()
) -> str:
    """Return the summary of a batch: failures, marks that were not reached, slow seeds."""
    totals = report.totals
    rate = totals.done / elapsed_s if elapsed_s > 0 else 0.0
    shard = f", shard {batch.shard}" if batch.shard.total > 1 else ""
    lines = [
        f"{totals.done} seeds from {batch.start}{shard}, {batch.tier_words}: {rate:.1f}/s, "
        f"{totals.simulated_ms / 3_600_000:.1f} h simulated, {count(totals.calls)} operations, "
        f"{count(totals.faults)} faults, {report.compared} run again in another process"
    ]
    if totals.fuzzer_runs:
        cpu_ms = max(1, totals.fuzzers_ms + totals.clusters_ms)
        lines.append(
            f"  fuzzers: {count(totals.fuzzer_runs)} runs, "
            f"{100 * totals.fuzzers_ms // cpu_ms} % of {cpu_ms / 1000:.0f} CPU seconds"
        )
    for failure in report.failures:
        cause, *others = failure.forms
        lines.append(f"  {cause}: {len(failure.seeds)} seeds, the first {failure.seeds[0]}")
        lines += (f"    also as {form}: {failure.forms[form]} seeds" for form in others)
    if report.died:
        lines.append(f"  died: {len(report.died)} seeds, the first {report.died[0]}")
    if report.differed:
        lines.append(
            f"  different when repeated: seeds {', '.join(map(str, report.differed[:10]))}"
        )
    never = [name for name in batch.marks if not report.marks[name]]
    if not batch.plan_digest:
        lines.append(f"  marks hit: {len(batch.marks) - len(never)} of {len(batch.marks)}")
    if never:
        lines.append(f"    never: {'; '.join(never)}")
    slow = ", ".join(f"{seed} ({took} ms)" for took, seed in reversed(report.slowest))
    if slow:
        lines.append(f"  slowest seeds: {slow}")
    if report.has_plans and batch.out:
        lines.append(f"  plans and histories of failures: {batch.out}/")
    lines += (f"  {line}" for line in missing)
    flaws = [report.worth.name.lower()] * (report.worth != Worth.CLEAN)
    flaws += ["incomplete"] * bool(missing)
    lines.append(f"not clean: {', '.join(flaws)}" if flaws else "clean")
    return "\n".join(lines)
