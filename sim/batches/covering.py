"""`trine sim coverage`: the lines and branches of the product that a batch never takes.

Every module of `PACKAGES` counts, also one that the batch never imports, except `LEFT_OUT`.
"""

import ast
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from hashlib import sha256
from itertools import groupby
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple

from coverage import Coverage, CoverageException
from coverage.python import PythonFileReporter

from server.output import table
from sim.batches.commits import ROOT
from sim.batches.covered_worker import PACKAGES, measurement
from sim.batches.pool import Pool, TimeLimits
from sim.batches.progress import Progress
from sim.batches.runner import Batch, Runner, Worth

LEFT_OUT: Final = (
    "net/pb/", "net/retired/", "core/old_", "core/retired.py", "server/destinations/s3.py",
)  # fmt: skip
"""Generated code, what is kept for programs of earlier releases, and S3's client."""
MAIN_PARTS: Final = ("core", "net/raft", "net/event_loop", "net/journal", "net/peers")
"""The parts that `--at-least` applies to."""
_BACKUP_FILE: Final = (
    "bbolt", "etcd_auth", "etcd_buckets", "etcd_snapshot", "facts", "opening",
    "protection", "saving", "snapshot", "source", "trine_source",
)  # fmt: skip
"""What writes and reads a backup. The rest of `net/backup` reads other programs' directories."""
GROUPS: Final[Mapping[str, tuple[str, ...]]] = {
    "the data directory": ("server/directory/",),
    "backups and the archive": (
        "server/archive/", "server/backups/", "server/destinations/",
        *(f"net/backup/{name}.py" for name in _BACKUP_FILE),
    ),
    "restores": ("server/restore/",),
    "repairs and checkpoints": ("net/integrity/", "net/store/checkpoint_process.py"),
}  # fmt: skip
"""The code that can lose data on an operator's worst day, by the beginnings of its paths."""
_LOOP: Final = "net/event_loop/member_loop.py:MemberLoop"
PATHS: Final[Mapping[str, tuple[str, ...]]] = {
    "the inline sync": (f"{_LOOP}._sync continue_turn(", f"{_LOOP}._sync _synced_batch ="),
    "early output": (f"{_LOOP}._sync self._send(", f"{_LOOP}._sync self._send_messages("),
    "real links": ("net/peers/mesh.py:Mesh.opened", "net/peers/mesh.py:Mesh.send"),
    "real SQLite": ("net/store/store.py:Store.write", "net/store/store.py:Store.vacuum_into"),
    "maintenance jobs": (
        f"{_LOOP}._start_jobs self._start_job(",
        "net/etcd/maintenance.py:Maintenance._switch",
        "net/etcd/maintenance.py:Maintenance._saved",
    ),
}
"""Paths of production that a simulator can bypass unnoticed, each with places for `line_of`."""
_TRACED: Final = TimeLimits(floor_s=120, first_s=480)


class Module(NamedTuple):
    """What a batch took of one file."""

    path: str
    lines: Sequence[int]
    """The first line of each statement, ascending."""
    missed: Sequence[int]
    branches: int
    missed_branches: Sequence[tuple[int, int]]
    """From line to line; a negative one leaves the function."""
    in_functions: frozenset[int] = frozenset()
    """Those of `lines` that an import alone does not run."""


class Share(NamedTuple):
    """How many of the statements inside the functions of a group ran."""

    ran: int
    statements: int

    @property
    def percent(self) -> float:
        """Rounded down to a tenth."""
        return _percent(self.ran, self.statements)


class CoverageDataError(Exception):
    """The directory of a measurement cannot be used. The message says why."""


def cover(
    batch: Batch,
    data: Path | None,
    *,
    jobs: int,
    at_least: float,
    say: Callable[[str], None],
    groups_at_least: float = 0.0,
) -> Worth:
    """Run a batch under coverage.py, and print its gaps. Raises CoverageDataError.

    With `seeds` 0 nothing runs.
    """
    runner = Runner(batch)
    with TemporaryDirectory(prefix="trine-coverage-") as scratch:
        folder = data or Path(scratch)
        _claim(folder)
        if batch.seeds:
            command = (sys.executable, "-m", "sim.batches.covered_worker", str(folder))
            pool = Pool(jobs, command=command, patience=_TRACED)
            with pool, Progress(runner.line, say) as progress:
                runner.run(pool, progress)
        modules = _modules_of(folder, Path(scratch, "all"))
    say("\n".join((*gap_lines(modules), "", parts_table(modules), "", groups_table(modules), "")))
    skipped = paths_not_taken(modules)
    for name, places in skipped.items():
        say(f"{name}: " + (f"not taken ({', '.join(places)})" if places else "taken"))
    low = [part for part in MAIN_PARTS if percent_of(modules, part) < at_least]
    if low:
        say(f"below {at_least:g} % of the lines: {', '.join(low)}")
    behind = [name for name in GROUPS if share_of(modules, name).percent < groups_at_least]
    if behind:
        say(f"below {groups_at_least:g} % of the statements in functions: {', '.join(behind)}")
    return max(runner.report.worth, Worth.VERDICT if low or behind else Worth.CLEAN)


def _claim(folder: Path) -> None:
    """Require that a folder has no measurement of other code, whose lines would be misread."""
    code = sha256(b"".join((ROOT / path).read_bytes() for path in measured_paths())).hexdigest()
    stamp = folder / "code.sha256"
    try:
        folder.mkdir(parents=True, exist_ok=True)
        if not stamp.exists():
            stamp.write_text(code, encoding="ascii")
        is_same = stamp.read_bytes() == code.encode()
    except OSError as error:
        raise CoverageDataError(f"cannot use {folder}: {error.strerror}") from error
    if not is_same:
        raise CoverageDataError(f"{folder} has a measurement of other code: name another directory")


def measured_paths() -> list[str]:
    """Return the paths of all modules that count."""
    files = (file for package in PACKAGES for file in sorted((ROOT / package).rglob("*.py")))
    paths = (file.relative_to(ROOT).as_posix() for file in files)
    return [path for path in paths if not path.startswith(LEFT_OUT)]


def _modules_of(folder: Path, scratch: Path) -> list[Module]:
    """Return what all workers have measured into a folder."""
    measured = measurement(scratch, is_own_file=False)
    try:
        measured.combine([str(folder)], strict=True, keep=True)
    except CoverageException as error:
        raise CoverageDataError(f"{folder} has no measurement: {error}") from error
    return [module_of(measured, path) for path in measured_paths()]


def module_of(measured: Coverage, path: str, root: Path = ROOT) -> Module:
    """Return what was measured of a file."""
    file = str(root / path)
    _, lines, _, missed, _ = measured.analysis2(file)
    taken = set(measured.get_data().arcs(file) or ())
    exits = measured.branch_stats(file)
    reporter = PythonFileReporter(file, measured)
    taken = reporter.translate_arcs(taken)
    open_lines = {line for line, (total, done) in exits.items() if done < total}
    branches = sorted(arc for arc in reporter.arcs() - taken if arc[0] in open_lines)
    count = sum(total for total, _ in exits.values())
    return Module(path, lines, missed, count, branches, _in_functions(root / path) & set(lines))


def _in_functions(file: Path) -> frozenset[int]:
    nodes = ast.walk(ast.parse(file.read_bytes()))
    functions = (node for node in nodes if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef))
    return frozenset(
        line
        for each in functions
        for line in range(each.body[0].lineno, (each.end_lineno or 0) + 1)
    )


def gap_lines(modules: Sequence[Module]) -> Iterator[str]:
    """Yield for each file the lines that never ran, and the branches between lines that did."""
    for module in modules:
        missed = set(module.missed)
        runs = [
            list(run) for is_missed, run in groupby(module.lines, missed.__contains__) if is_missed
        ]
        words = [f"{run[0]}-{run[-1]}" if len(run) > 1 else str(run[0]) for run in runs]
        jumps = [
            f"{source}->{target if target > 0 else 'exit'}"
            for source, target in module.missed_branches
            if not {source, target} & missed
        ]
        if words or jumps:
            yield f"{module.path}: {len(missed)} of {len(module.lines)} lines"
            yield from [f"    lines {', '.join(words)}"] * bool(words)
            yield from [f"    branches {', '.join(jumps)}"] * bool(jumps)


def percent_of(modules: Sequence[Module], part: str) -> float:
    """Return the share of a folder's lines that ran."""
    own = [module for module in modules if module.path.startswith(f"{part}/")]
    lines = sum(len(module.lines) for module in own)
    return _percent(lines - sum(len(module.missed) for module in own), lines)


def parts_table(modules: Sequence[Module]) -> str:
    """Return the shares of `core`, and of each folder of `net` and `server`."""
    rows: list[Sequence[str]] = []
    for part in dict.fromkeys(map(_part_of, modules)):
        own = [module for module in modules if _part_of(module) == part]
        lines, branches = sum(len(m.lines) for m in own), sum(m.branches for m in own)
        ran = _percent(lines - sum(len(m.missed) for m in own), lines)
        taken = _percent(branches - sum(len(m.missed_branches) for m in own), branches)
        rows.append((part, str(lines), f"{ran:.1f} %", str(branches), f"{taken:.1f} %"))
    return table(("part", "lines", "taken", "branches", "taken"), rows)


def share_of(modules: Sequence[Module], group: str) -> Share:
    """Return the share of one of `GROUPS`."""
    own = [module for module in modules if module.path.startswith(GROUPS[group])]
    ran = sum(len(module.in_functions.difference(module.missed)) for module in own)
    return Share(ran, sum(len(module.in_functions) for module in own))


def groups_table(modules: Sequence[Module]) -> str:
    """Return the shares of `GROUPS`."""
    shares = {name: share_of(modules, name) for name in GROUPS}
    rows = [(name, str(e.statements), f"{e.percent:.1f} %") for name, e in shares.items()]
    return table(("code that can lose data", "statements in functions", "taken"), rows)


def paths_not_taken(modules: Sequence[Module]) -> dict[str, list[str]]:
    """Return for each of `PATHS` its places that never ran."""
    missed = {module.path: module.missed for module in modules}
    return {
        name: [place for place in places if line_of(place) in missed[place.split(":")[0]]]
        for name, places in PATHS.items()
    }


def line_of(place: str) -> int:
    """Return the line of "FILE:Class.function TEXT": its last simple statement with that text.

    Without a text it is the function's last statement. Raises KeyError or ValueError.
    """
    function, _, text = place.partition(" ")
    path, _, name = function.partition(":")
    body = ast.parse((ROOT / path).read_bytes()).body
    for word in name.split("."):
        named = {n.name: n for n in body if isinstance(n, ast.ClassDef | ast.FunctionDef)}
        body = named[word].body
    if not text:
        return body[-1].lineno
    nodes = (node for each in body for node in ast.walk(each))
    simple = (node for node in nodes if isinstance(node, ast.Expr | ast.Assign))
    return max(node.lineno for node in simple if text in ast.unparse(node))


def _part_of(module: Module) -> str:
    package, folder, *_ = module.path.split("/")
    return package if package == "core" or folder.endswith(".py") else f"{package}/{folder}"


def _percent(part: int, whole: int) -> float:
    """Rounded down to a tenth, so that 89.99 does not read as 90."""
    return 1000 * part // whole / 10 if whole else 100.0
