"""Many runs: every nemesis with every cluster size, several at a time, and one table of results.

Each run is a process of its own, controlled by its command line and judged by its exit code and
`results.json`. Runs do not affect each other. The table is rewritten after each run.
"""

import json
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from html import escape
from pathlib import Path
from typing import Any, Final, cast

from attrs import define, field, frozen

from jepsen.environment.servers import HERE

PASSED, FAILED, HARNESS = "passed", "FAILED", "harness"
UNDECIDED: Final = "undecided"
COMMAND: Final = (sys.executable, "-m", "server.main", "jepsen", "run")
"""The beginning of every run's command line."""
_WORDS: Final = {0: PASSED, 1: FAILED, 4: UNDECIDED}
SLACK_S: Final = 600
"""A run that exceeds its time by this much is ended."""
_STYLE: Final = (
    "body{font:14px system-ui,sans-serif;margin:2em;color:#222;background:#fff}"
    "table{border-collapse:collapse}td,th{border:1px solid #ccc;padding:4px 10px;text-align:left;"
    "vertical-align:top}.passed{background:#e3f4e3}.FAILED{background:#f8d7d7}"
    ".harness,.undecided{background:#fbeecb}small{color:#555}"
)


@frozen
class Cell:
    """One run of the table."""

    members: int
    nemesis: str
    workload: str

    @property
    def name(self) -> str:
        """The name of the run's directory."""
        return f"{self.workload}-{self.nemesis}-{self.members}".replace(",", "+")


@frozen
class Done:
    """The result of one run."""

    cell: Cell
    outcome: str
    calls: int = 0
    classes: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()

    def as_json(self) -> dict[str, object]:
        """Return the result in the form of `results.json`."""
        return {
            "run": self.cell.name,
            "members": self.cell.members,
            "nemesis": self.cell.nemesis,
            "workload": self.cell.workload,
            "outcome": self.outcome,
            "calls": self.calls,
            "classes": list(self.classes),
            "notes": list(self.notes),
        }


@define(eq=False)
class Matrix:
    """The runs of one command."""

    out: Path
    cells: Sequence[Cell]
    words: Sequence[str]
    """Further arguments of every run: server, rate."""
    seconds: int
    parallel: int
    say: Callable[[str], None]
    command: Sequence[str] = COMMAND
    done: list[Done] = field(factory=list[Done])
    _lock: threading.Lock = field(factory=threading.Lock)
    _running: set[subprocess.Popen[bytes]] = field(factory=set[subprocess.Popen[bytes]])

    def run(self) -> bool:
        """Run all cells; return whether all passed.

        When interrupted, it terminates the running ones, which clean up, waits for them and starts
        no others.
        """
        self.out.mkdir(parents=True, exist_ok=True)
        with ThreadPoolExecutor(self.parallel) as pool:
            try:
                for one in [pool.submit(self._one, cell) for cell in self.cells]:
                    one.result()
            finally:
                pool.shutdown(wait=False, cancel_futures=True)
                for process in list(self._running):
                    process.terminate()
        return all(each.outcome == PASSED for each in self.done)

    def _one(self, cell: Cell) -> None:
        command = self._command(cell)
        log = self.out / f"{cell.name}.txt"
        with log.open("wb") as file:
            process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=file, stderr=file, cwd=HERE
            )
            self._running.add(process)
            try:
                code = process.wait(self.seconds + SLACK_S)
            except subprocess.TimeoutExpired:
                # On SIGTERM the run cleans up.
                process.terminate()
                code = process.wait()
            finally:
                self._running.discard(process)
        done = outcome(cell, code, self.out / cell.name)
        with self._lock:
            self.done.append(done)
            self._write()
        self.say(f"{done.outcome:8} {cell.name}  {' '.join(done.classes)}".rstrip())

    def _command(self, cell: Cell) -> list[str]:
        return [
            *self.command,
            f"--members={cell.members}",
            f"--nemesis={cell.nemesis}",
            f"--workload={cell.workload}",
            f"--time={self.seconds}",
            f"--out={self.out / cell.name}",
            *self.words,
        ]

    def _write(self) -> None:
        order = {cell: place for place, cell in enumerate(self.cells)}
        rows = sorted(self.done, key=lambda each: order[each.cell])
        text = json.dumps([each.as_json() for each in rows], indent=1)
        (self.out / "results.json").write_text(f"{text}\n", encoding="utf-8")
        (self.out / "index.html").write_text("\n".join(page(rows, self.words)), encoding="utf-8")


def outcome(cell: Cell, code: int, directory: Path) -> Done:
    """Return the result of a run, from its exit code and its `results.json`."""
    try:
        results: Any = json.loads((directory / "results.json").read_text(encoding="utf-8"))
    except (OSError, ValueError):
        return Done(cell, HARNESS)
    rows = cast(list[dict[str, Any]], results["findings"])
    notes = cast(list[str], results["notes"])
    classes = tuple(f"{row['workload']}:{row['class']}" for row in rows)
    calls = sum(int(row["count"]) for row in results["rows"] if row["check"] == "linear")
    return Done(cell, _WORDS.get(code, HARNESS), calls, classes, tuple(notes))


def page(rows: Sequence[Done], words: Sequence[str]) -> Iterator[str]:
    """Yield the table as HTML, with links to the runs."""
    passed = sum(each.outcome == PASSED for each in rows)
    yield "<!doctype html><html lang=en><meta charset=utf-8><title>Runs</title>"
    yield f"<style>{_STYLE}</style><h1>{passed} of {len(rows)} runs passed</h1>"
    yield f"<p><small>{escape(' '.join(words))}</small></p><table>"
    yield "<tr><th>run<th>members<th>verdict<th>operations<th>what was broken<th>notes"
    for each in rows:
        cell, broken = each.cell, "<br>".join(escape(klass) for klass in each.classes)
        link = f"{escape(cell.name)}/index.html"
        notes = "<br>".join(escape(note) for note in each.notes)
        yield (
            f'<tr class="{each.outcome}"><td><a href="{link}">{escape(cell.workload)}, '
            f"{escape(cell.nemesis)}</a> (<a href={escape(cell.name)}.txt>log</a>)"
            f"<td>{cell.members}<td>{each.outcome}<td>{each.calls:,}<td>{broken}"
            f"<td><small>{notes}</small>"
        )
    yield "</table></html>"
