"""Judges changes in a copy of the checkout: by the simulator, and by the nearest tests.

The copy lies in a temporary folder, and everything that a trial writes is there too. A test or seed
that fails without the change proves nothing, and `UnsoundError` says so. Trials have limits of CPU
time and memory, as a change can make loops endless.
"""

import json
import os
import re
import resource
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Generator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

from attrs import frozen

from tests.mutation.batch import Reach, Surveyed
from tests.mutation.probes import probed
from tests.mutation.rules import Change

CHECKOUT: Final = Path(__file__).resolve().parents[2]
PARTS: Final = ("core", "net", "server", "sim", "jepsen", "tests", "docs", ".ci", "pyproject.toml")
MEMORY_BYTES: Final = 6 << 30
EXTRA_CPU_S: Final = 60
"""A trial that should have ended this long ago is in an endless loop."""
_FAILED: Final = re.compile(r"^(?:FAILED|ERROR) (.+?)(?: - .*)?$", re.MULTILINE)
_SIMULATE: Final = "tests.mutation.simulate"
_ENDLESS: Final = "endless: the trial did not end in time"


class UnsoundError(Exception):
    """A test or seed that fails without any change."""


@frozen
class Verdict:
    """The result of one judge: the failed test or seed; "" if the change was not found."""

    caught_by: str
    cpu_s: float
    runs: int = 0


class Bench:
    """A copy of the checkout in which changes are tried. Use it in a `with` block."""

    def __init__(self, checkout: Path = CHECKOUT) -> None:
        self._folder = TemporaryDirectory(prefix="trine-mutation-")
        self._top = Path(self._folder.name, "checkout")
        self._scratch = Path(self._folder.name, "tmp")
        self._checkout = checkout
        self._sound: set[str] = set()
        self._writes = 0
        self._simulator: subprocess.Popen[bytes] | None = None

    def __enter__(self) -> "Bench":
        self._top.mkdir()
        self._scratch.mkdir()
        for part in PARTS:
            source = self._checkout / part
            if source.is_dir():
                # The native module would bypass changes in its Python twins.
                native = shutil.ignore_patterns("*.so", "target")
                shutil.copytree(source, self._top / part, ignore=native)
            elif source.exists():
                shutil.copy2(source, self._top / part)
        return self

    def __exit__(self, *_: object) -> None:
        if self._simulator is not None:
            with self._simulator:
                os.killpg(self._simulator.pid, signal.SIGKILL)
        self._folder.cleanup()

    def source_of(self, path: str) -> bytes:
        """Return a module as it was when the copy was made."""
        return (self._top / path).read_bytes()

    def survey(self, changes: Sequence[Change], cpu_s: float) -> list[Surveyed]:
        """Run the default batch with probes for changes. Raises UnsoundError if a run fails."""
        with ExitStack() as stack:
            for path in {change.path for change in changes}:
                own = [change for change in changes if change.path == path]
                stack.enter_context(self._replaced(path, probed(self.source_of(path), own)))
            code, output, _ = self._run((_SIMULATE, "survey", str(cpu_s)), cpu_s)
        if code:
            raise UnsoundError(f"the batch ends with exit code {code} without any change")
        lines = [json.loads(line) for line in output.splitlines()]
        for line in lines:
            if words := line.pop("words"):
                raise UnsoundError(f"{line['run']} fails without any change: {words}")
        return [Surveyed(**line) for line in lines]

    def simulate(self, change: Change, reach: Reach, cpu_s: float) -> Verdict:
        """Try a change on runs that `survey` has found clean."""
        if self._simulator is None:
            self._simulator = self._start((_SIMULATE, "serve"))
            _answer(self._simulator)
        assert self._simulator.stdin is not None
        path = str(self._top / change.path)
        request = path, change.function, reach.is_imported, cpu_s, reach.runs
        with self._replaced(change.path, change.applied(self.source_of(change.path))):
            self._simulator.stdin.write(json.dumps(request).encode() + b"\n")
            self._simulator.stdin.flush()
            *runs, end = _answer(self._simulator)
        found = "".join(f"{each['run']} {each['words']}" for each in runs if each["words"])
        if end["code"]:
            is_endless = -end["code"] in (signal.SIGPROF, signal.SIGALRM)
            found = _ENDLESS if is_endless else f"exit code {end['code']}"
        return Verdict(found, end["cpu_s"], len(runs))

    def test(self, change: Change, cpu_s: float) -> Verdict:
        """Try a change on the nearest tests. Raises UnsoundError if one fails without it."""
        with self._replaced(change.path, change.applied(self.source_of(change.path))):
            found, spent_s = self._pytest(nearest(change.path, self._top), cpu_s)
        if found not in ("", _ENDLESS, *self._sound):
            again = [found] if "::" in found else nearest(change.path, self._top)
            if self._pytest(again, cpu_s)[0]:
                raise UnsoundError(f"{found} fails without any change")
            self._sound.add(found)
        return Verdict(found, spent_s)

    @contextmanager
    def _replaced(self, path: str, source: bytes) -> Generator[None]:
        before = self.source_of(path)
        self._write(path, source)
        try:
            yield
        finally:
            self._write(path, before)

    def _write(self, path: str, source: bytes) -> None:
        """Write a module, with a time of its own: Python compares it with the compiled one."""
        self._writes += 1
        (self._top / path).write_bytes(source)
        at_s = int(time.time()) - 1_000_000 + self._writes
        os.utime(self._top / path, (at_s, at_s))

    def _pytest(self, tests: Sequence[str], cpu_s: float) -> tuple[str, float]:
        """Run tests. Return the one that failed, and the CPU time."""
        words = ["pytest", "-x", "-p", "no:cacheprovider", "-p", "tests.mutation.within_budget"]
        # pytest's own folders would make the paths of Unix sockets too long.
        words += [f"--basetemp={self._scratch}/t", f"--cpu-s={cpu_s}", "-rfE", "--tb=no", *tests]
        code, output, spent_s = self._run(words, cpu_s)
        if code < 0:
            return _ENDLESS, spent_s
        failed = _FAILED.search(output)
        if failed is not None:
            return failed[1], spent_s
        return f"start: exit code {code}" if code not in (0, 5) else "", spent_s

    def _start(self, words: Sequence[str]) -> "subprocess.Popen[bytes]":
        """Start a module of the copy, with a limit of memory."""
        environment = {
            **os.environ, "PYTHONPATH": str(self._top), "TMPDIR": str(self._scratch),
            "PYTHONHASHSEED": "1",
        }  # fmt: skip
        process = subprocess.Popen(
            (sys.executable, "-m", *words), cwd=self._top, env=environment, start_new_session=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
        )  # fmt: skip
        resource.prlimit(process.pid, resource.RLIMIT_AS, (MEMORY_BYTES, MEMORY_BYTES))
        return process

    def _run(self, words: Sequence[str], cpu_s: float) -> tuple[int, str, float]:
        """Run a module that should end after `cpu_s`. Return its exit code, output and CPU time."""
        shutil.rmtree(self._scratch, ignore_errors=True)
        self._scratch.mkdir()
        cpu_s += EXTRA_CPU_S
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        with self._start(words) as process:
            resource.prlimit(process.pid, resource.RLIMIT_CPU, (int(cpu_s), int(cpu_s) + 1))
            try:
                output = process.communicate(timeout=cpu_s * 10)[0]
            except subprocess.TimeoutExpired:
                output = b""
            finally:
                if process.returncode is None:
                    # Not awaited yet, so its id is still its own, and that of all it started.
                    os.killpg(process.pid, signal.SIGKILL)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        spent_s = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
        return process.returncode, output.decode("utf-8", "replace"), spent_s


def _answer(simulator: "subprocess.Popen[bytes]") -> list[dict[str, Any]]:
    """Read the lines of one request. The last has the exit code."""
    lines: list[dict[str, Any]] = []
    for line in simulator.stdout or ():
        lines.append(json.loads(line))
        if "code" in lines[-1]:
            return lines
    raise UnsoundError("the simulator does not start without any change")


def nearest(path: str, top: Path = CHECKOUT) -> list[str]:
    """Return the test files of a module: its own, then all of its folder and the folders above.

    Those that name the module come first, also those of other folders beside it.
    """
    module = Path(path)
    dotted = path.removesuffix(".py").replace("/", ".")
    found: list[Path] = []
    for folder in (module.parent, *module.parent.parents):
        if folder.name:
            every = sorted((top / "tests" / folder).rglob("test_*.py"))
            names = {file for file in every if dotted in file.read_text(encoding="utf-8")}
            near = [
                file for file in every if file in names or file.parent == top / "tests" / folder
            ]
            near.sort(key=lambda file: (file.stem != f"test_{module.stem}", file not in names))
            found += near
    return [file.relative_to(top).as_posix() for file in dict.fromkeys(found)]
