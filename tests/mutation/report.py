"""Results of changes: their file, the table by class, and the survivors by module."""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path

from attrs import asdict, frozen

from tests.mutation.rules import CLASSES, Change


@frozen
class Result:
    """What the judges found. A judge that was not asked has None."""

    name: str
    kind: str
    path: str
    line: int
    diff: str
    tests: str | None = None
    simulator: str | None = None
    cpu_s: float = 0.0
    reached: int = 0
    """Number of the batch's runs that come to the change."""
    repeated: int = 0
    """Number of those that ran with it."""

    @property
    def survived(self) -> bool:
        """Whether no judge found the change."""
        return not self.tests and not self.simulator


def result_of(change: Change) -> Result:
    """Return the result for a change that no judge was asked about."""
    return Result(change.name, change.kind, change.path, change.line, change.diff)


def read_results(file: Path) -> dict[str, Result]:
    """Return the results in a file by the names of the changes. The last of a name counts."""
    if not file.exists():
        return {}
    lines = file.read_text(encoding="utf-8").splitlines()
    return {result.name: result for result in (Result(**json.loads(line)) for line in lines)}


def append_result(file: Path, result: Result) -> None:
    """Add a result to a file."""
    file.parent.mkdir(parents=True, exist_ok=True)
    with file.open("a", encoding="utf-8") as out:
        out.write(json.dumps(asdict(result)) + "\n")


def report_lines(results: Sequence[Result], equivalent: Mapping[str, str]) -> Iterator[str]:
    """Yield the table of classes, then the survivors by module."""
    row = "{:<12}{:>8}{:>12}{:>11}{:>9}{:>10}".format
    yield row("class", "changes", "equivalent", "simulator", "tests", "survived")
    for kind in (*CLASSES, "all"):
        mine = [each for each in results if kind in (each.kind, "all")]
        wrong = [each for each in mine if each.name not in equivalent]
        if mine:
            simulator = _share(each.simulator for each in wrong)
            tests = _share(each.tests for each in wrong)
            survived = sum(each.survived for each in wrong)
            yield row(kind, len(mine), len(mine) - len(wrong), simulator, tests, survived)
    asked = [each.simulator for each in results if each.name not in equivalent]
    if judged := [found for found in asked if found is not None]:
        percent = 100 * sum(map(bool, judged)) // len(judged)
        yield f"the simulator finds {percent} % of the changes that are not equivalent."
    yield "simulator, tests: found / asked. The tests are asked if the simulator finds nothing."
    yield "equivalent: tests/mutation/equivalent.toml has the reasons."
    path = ""
    for each in sorted(results, key=lambda each: (each.path, each.line)):
        if each.survived and each.name not in equivalent:
            if each.path != path:
                path = each.path
                yield f"\n{path}"
            yield f"  {each.name}  line {each.line}: {_lacking(each)}"
            yield from (f"    {line}" for line in each.diff.splitlines())


def _lacking(result: Result) -> str:
    """Return what the simulator would need to find a change."""
    if result.simulator is None:
        return "not simulated"
    if not result.reached:
        return "no seed comes here, it needs a plan"
    if result.repeated < result.reached:
        return f"{result.repeated} of the {result.reached} seeds that come here ran, it needs time"
    return f"all {result.reached} seeds that come here pass, it needs a check"


def _share(judged: Iterable[str | None]) -> str:
    asked = [found for found in judged if found is not None]
    return f"{sum(map(bool, asked))}/{len(asked)}"
