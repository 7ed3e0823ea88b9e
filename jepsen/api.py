"""The declared interface to the harness: one run against real processes, and its verdict.

The run is a process of `trine jepsen run`: the harness enters a network namespace and handles
signals, which must not happen to the caller. docs/API.md has an example.
"""

import json
import subprocess
import sys
from collections.abc import Sequence
from os import PathLike, environ, pathsep
from pathlib import Path
from typing import Any

from attrs import frozen

from jepsen.environment.servers import HERE
from jepsen.main import EXIT_VERDICT

__all__ = ["HarnessError", "Verdict", "run"]


class HarnessError(Exception):
    """The run could not start or end, so it has no verdict. The text says why."""


@frozen
class Finding:
    """A guarantee that was broken, or that a check could not decide."""

    klass: str
    """The kind, such as "linear/stale-read"."""
    words: str
    """The guarantee."""
    why: str
    """How this run broke it."""


@frozen
class Verdict:
    """The result of one run."""

    passed: bool
    """Whether every guarantee was kept and every check was decided."""
    findings: tuple[Finding, ...]
    seed: int
    page: Path
    """The run as a web page. History, results and the members' logs are beside it."""


def run(
    out: str | PathLike[str],
    *,
    server: str = "trine",
    members: int = 3,
    workload: str = "register",
    nemesis: str = "none",
    seconds: int = 60,
    seed: int | None = None,
    flags: Sequence[str] = (),
) -> Verdict:
    """Run a cluster under load and faults, check what its clients saw, and write that to `out`.

    The arguments are those of `trine jepsen run`; `flags` are further ones. An interrupt ends the
    run, which cleans up first. Raises HarnessError.
    """
    results = Path(out) / "results.json"
    words = [f"--server={server}", f"--members={members}", f"--workload={workload}"]
    words += [f"--nemesis={nemesis}", f"--time={seconds}", *flags, f"--out={results.parent}"]
    words += [] if seed is None else [f"--seed={seed}"]
    earlier_ns = _written_ns(results)
    code, errors = _harness(words)
    # Python exits with 1 after an uncaught error too: only new results are a verdict.
    if code not in (0, EXIT_VERDICT) or _written_ns(results) in (None, earlier_ns):
        raise HarnessError(errors.strip() or f"the harness ended with exit code {code}")
    told: dict[str, Any] = json.loads(results.read_text(encoding="utf-8"))
    found = (Finding(each["class"], each["guarantee"], each["why"]) for each in told["findings"])
    page = results.with_name("index.html")
    return Verdict(told["passed"], tuple(found), told["facts"]["seed"], page)


def _written_ns(path: Path) -> int | None:
    return path.stat().st_mtime_ns if path.is_file() else None


def _harness(words: Sequence[str]) -> tuple[int, str]:
    """Run the command with this build; return its exit code and its standard error."""
    paths = pathsep.join(filter(None, (str(HERE), environ.get("PYTHONPATH"))))
    with subprocess.Popen(
        [sys.executable, "-P", "-m", "server.main", "jepsen", "run", *words],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        env={**environ, "PYTHONPATH": paths},
        errors="replace",
        start_new_session=True,  # Ctrl-C reaches it once, through the caller.
    ) as process:
        try:
            errors = process.communicate()[1]
        except BaseException:
            process.terminate()
            process.communicate()
            raise
    return process.returncode, errors
