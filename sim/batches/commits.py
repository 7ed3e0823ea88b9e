"""Runs one plan on two commits, and finds the first difference between the traces.

Each commit is unpacked by `git archive` into a temporary folder, and runs in a process that uses
only that code. The working tree and the repository are not changed.
"""

import os
import subprocess
import sys
import tarfile
from io import BytesIO
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from server.version import commit_of
from sim.batches.runner import parting
from sim.batches.task import Task
from sim.generation.plan_file import write_plan
from sim.plans.plan import Plan

ROOT: Final = Path(__file__).resolve().parents[2]


class CheckoutError(Exception):
    """A commit that cannot be unpacked or run. The message has the reason."""


def head() -> str:
    """Return the short hash of the checkout's commit; "" outside of a Git checkout."""
    return commit_of(str(ROOT))[:7]


def changed_files(base: str, root: Path = ROOT) -> list[str]:
    """Return the files that differ from a commit, committed or not, and those that Git lacks."""
    changed = _git(root, base, "diff", "--name-only", "-z", "--end-of-options", base, "--")
    new = _git(root, base, "ls-files", "--others", "--exclude-standard", "-z")
    return sorted(filter(None, os.fsdecode(changed + new).split("\0")))


def traces_of(plan: Plan, commit_a: str, commit_b: str, *, tier: int) -> str:
    """Run a plan on both commits.

    Returns the first difference of the traces; "" if they are equal.
    """
    with TemporaryDirectory() as folder:
        plan_file = Path(folder, "plan.jsonl")
        write_plan(plan_file, plan)
        task = Task(0, plan.seed, tier=tier, plan_file=str(plan_file))
        one, other = (
            _trace_on(commit, task, Path(folder, side))
            for commit, side in ((commit_a, "a"), (commit_b, "b"))
        )
    return "" if one == other else f"{commit_a} (-) and {commit_b} (+)\n{parting(one, other)}"


def _trace_on(commit: str, task: Task, folder: Path) -> list[str]:
    code = folder / "code"
    unpack(commit, code)
    trace = folder / "trace"
    environment = {**os.environ, "PYTHONPATH": str(code), "PYTHONHASHSEED": "1"}
    line = Task(
        task.number,
        task.seed,
        tier=task.tier,
        plan_file=task.plan_file,
        trace_file=str(trace),
    ).line()
    done = subprocess.run(
        (sys.executable, "-m", "sim.runner_worker"),  # This module path works in all commits.
        cwd=code,
        env=environment,
        input=line.encode() + b"\n",
        capture_output=True,
        check=False,
    )
    if not trace.exists():
        words = done.stderr.decode("utf-8", "replace").strip().splitlines()[-3:]
        raise CheckoutError(f"{commit} did not run the plan: {' / '.join(words) or 'no trace'}")
    return trace.read_text(encoding="utf-8").splitlines()


def unpack(commit: str, folder: Path, root: Path = ROOT) -> None:
    """Write the files of a commit into a folder."""
    packed = _git(root, commit, "archive", "--format=tar", commit)
    with tarfile.open(fileobj=BytesIO(packed)) as archive:
        # Python has the filter from 3.11.4 on.
        archive.extraction_filter = getattr(tarfile, "data_filter", None)
        archive.extractall(folder)


def _git(root: Path, commit: str, *words: str) -> bytes:
    """Return the output of a command of Git about a commit. Raises CheckoutError."""
    try:
        done = subprocess.run(("git", "-C", str(root), *words), capture_output=True, check=False)
    except OSError as error:
        raise CheckoutError(f"{commit}: cannot run git: {error.strerror}") from error
    if done.returncode:
        lines = done.stderr.decode("utf-8", "replace").strip().splitlines()
        raise CheckoutError(f"{commit}: {lines[0] if lines else f'git {words[0]} failed'}")
    return done.stdout
