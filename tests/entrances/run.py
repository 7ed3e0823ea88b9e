"""Runs batches until their number or the time is reached; after a finding, on a new cluster."""

import shlex
import shutil
import tempfile
import time
from collections.abc import Callable
from contextlib import closing
from math import inf
from pathlib import Path

from attrs import frozen

from tests.entrances import watchdog
from tests.entrances.cluster import THIS_BUILD
from tests.entrances.findings import FindingError, Verdict
from tests.entrances.plans import STEPS, Plan
from tests.entrances.report import Finding, Tally
from tests.entrances.trial import Trial

WRITE_S_MAX = 2.0
REQUESTS_S = 75.0
"""How long a batch begins requests."""
BATCH_FACTOR = 4
"""With its start and its chores a batch may take so many times as long."""


@frozen
class Options:
    """The options of `python -m tests.entrances`."""

    seed: int
    minutes: float = inf
    first: int = 0
    batches: float = inf
    steps: int = STEPS
    write_limit: float = WRITE_S_MAX
    batch_seconds: float = REQUESTS_S
    trine: Path | None = None
    out: Path | None = None

    def plan(self, number: int) -> Plan:
        """Return the plan of a batch."""
        return Plan.of(self.seed, number, self.steps)

    def replay(self, first: int, last: int) -> str:
        """Return the command that runs these batches on one cluster."""
        words = [f"--seed={self.seed}", f"--first={first}", f"--batches={last - first + 1}"]
        words += [f"--steps={self.steps}"] * (self.steps != STEPS)
        words += [f"--write-limit={self.write_limit:g}"] * (self.write_limit != WRITE_S_MAX)
        words += [f"--batch-seconds={self.batch_seconds:g}"] * (self.batch_seconds != REQUESTS_S)
        words += [f"--trine={self.trine}"] * (self.trine is not None)
        return f"python -m tests.entrances {shlex.join(words)}"


def run(options: Options, tally: Tally, tell: Callable[[str], None]) -> None:
    """Run the batches, count into `tally`, and `tell` the progress."""
    began = time.monotonic()

    def goes_on() -> bool:
        return tally.batches < options.batches and time.monotonic() - began < options.minutes * 60

    def progress(text: str) -> None:
        tell(f"{time.monotonic() - began:5.0f} s {tally.requests:7} requests  {text}")

    while goes_on():
        # The path of a socket file has 107 bytes at most, so the directory is a short one.
        # A process that writes a snapshot may outlive its killed member for a moment.
        with tempfile.TemporaryDirectory(prefix="entrances-", ignore_cleanup_errors=True) as home:
            _run_cluster(options, Path(home) / "c", tally, goes_on, progress)


def _run_cluster(
    options: Options,
    home: Path,
    tally: Tally,
    goes_on: Callable[[], bool],
    progress: Callable[[str], None],
) -> None:
    plan = first = options.plan(options.first + tally.batches)
    trine = THIS_BUILD if options.trine is None else (str(options.trine),)
    with closing(Trial(home, trine, plan, options.write_limit, tally)) as trial:
        try:
            while True:
                tally.batches += 1
                progress(str(plan))
                following = options.plan(plan.number + 1)
                with watchdog.limited(BATCH_FACTOR * options.batch_seconds):
                    if plan is first:
                        trial.found(plan)
                    trial.batch(plan, following, options.batch_seconds)
                if plan.is_last or not goes_on():
                    return
                plan = following
        except FindingError as error:
            finding = _described(trial, error, options.replay(first.number, plan.number))
            tally.findings.append(finding)
            progress(f"FOUND {finding.verdict.value}: {finding.cause}")
            if options.out is not None:
                _keep(options.out / f"seed-{plan.seed}-batch-{plan.number}", trial, error, finding)


def _described(trial: Trial, error: FindingError, replay: str) -> Finding:
    try:
        trial.cluster.look()
    except FindingError as deeper:
        # A member that has ended also makes writes wait and chores fail.
        error = error if error.verdict is deeper.verdict else deeper
    request = trial.suspect(error)
    # Without a trace, findings are told apart by their request.
    cause = error.cause or (
        f"{request.entrance}, {request.extreme.split()[0]}" if request else trial.stage
    )
    return Finding(error.verdict, cause, error.detail, str(request or trial.stage), replay)


def _keep(directory: Path, trial: Trial, error: FindingError, finding: Finding) -> None:
    directory.mkdir(parents=True, exist_ok=True)
    (directory / "finding.txt").write_text(f"{finding}\n")
    if request := trial.suspect(error):
        (directory / "request.bin").write_bytes(request.data)
    for log in trial.cluster.home.glob("*.log"):
        shutil.copy(log, directory)
    if error.verdict is Verdict.LOST_WRITE:
        # A replay has other revisions, so only these files can show what a member lacks.
        for store in trial.cluster.home.glob("m?/state-*"):
            shutil.copy(store, directory / f"{store.parent.name}-{store.name}")
