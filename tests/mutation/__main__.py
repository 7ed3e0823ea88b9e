"""Makes small wrong changes to the product, and lists those that no test and no seed finds.

    python -m tests.mutation --count 60                   # 60 changes; after a stop, the others
    python -m tests.mutation --changed main --count 10    # only in files changed since a commit
    python -m tests.mutation --only core.node:            # changes whose names begin with this
    python -m tests.mutation --sim-s 50 --tests-s 0       # what a default batch finds in 50 s
    python -m tests.mutation --group restores             # in a group of `trine sim coverage`

Modules: the core, Raft, the journal, the store and recovery. The checkout is not changed.
"""

import subprocess
import sys
import tomllib
from collections.abc import Iterable, Mapping, Sequence
from hashlib import sha256
from itertools import islice, zip_longest
from pathlib import Path

import click

from sim.batches import covering
from tests.mutation.bench import CHECKOUT, UnsoundError
from tests.mutation.judging import Budget, judge_all
from tests.mutation.report import append_result, read_results, report_lines, result_of
from tests.mutation.rules import CLASSES, Change, changes_of, siblings_of

FOLDERS = ("core", "net/raft", "net/journal", "net/store")
MODULES = (
    "server/directory/opening.py", "server/directory/incarnation.py",
    "net/event_loop/store_buffer.py",
    "net/event_loop/outbox.py",
)  # fmt: skip
LEFT_OUT = ("core/old_", "core/mvcc/invariants.py", "net/raft/pysyncobj/")
"""Import paths of earlier releases, checks for tests, and the engine that is not the default."""
EQUIVALENT = Path(__file__).with_name("equivalent.toml")


@click.command()
@click.option("--count", type=click.IntRange(1), default=60, show_default=True,
              help="Number of changes.")  # fmt: skip
@click.option("--seed", default=0, show_default=True, help="Selects other changes.")
@click.option("--changed", metavar="BASE", help="Only files changed since this commit.")
@click.option("--group", "groups", type=click.Choice(list(covering.GROUPS)), multiple=True,
              help="This code that can lose data, in place of the usual modules.")  # fmt: skip
@click.option("--only", multiple=True, metavar="NAME",
              help="Only changes whose names begin with this; may be repeated.")  # fmt: skip
@click.option("--class", "kinds", type=click.Choice(CLASSES), multiple=True,
              help="Only changes of this class; may be repeated.")  # fmt: skip
@click.option("--tests-s", default=20.0, show_default=True, help="CPU time for tests, per change.")
@click.option("--sim-s", default=30.0, show_default=True, help="CPU time for seeds, per change.")
@click.option("--batch-s", default=0.0, show_default="--sim-s",
              help="CPU time of the batch whose seeds are tried on each change.")  # fmt: skip
@click.option("--jobs", type=click.IntRange(1), default=2, show_default=True,
              help="Number of changes at a time.")  # fmt: skip
@click.option("--each", is_flag=True, help="Run the tests for what the simulator finds too.")
@click.option("--again", is_flag=True, help="Ask the judges again that found nothing before.")
@click.option("--out", type=click.Path(dir_okay=False, path_type=Path),
              default=Path("sim-failures/mutation.jsonl"), show_default=True,
              help="Results. Those that it has are not computed again.")  # fmt: skip
def main(
    count: int,
    seed: int,
    changed: str | None,
    groups: tuple[str, ...],
    only: tuple[str, ...],
    kinds: tuple[str, ...],
    tests_s: float,
    sim_s: float,
    batch_s: float,
    jobs: int,
    each: bool,
    again: bool,
    out: Path,
) -> None:
    """Make small wrong changes, and list those that no test and no seed finds."""
    paths = modules_of(groups) if groups else modules()
    if changed is not None:
        paths = sorted(changed_since(changed).intersection(paths))
    equivalent = tomllib.loads(EQUIVALENT.read_text(encoding="utf-8"))
    changes = [
        change
        for change in all_changes(paths)
        if change.name.startswith(only or "") and (not kinds or change.kind in kinds)
    ]
    picked = list(islice(filter(_compiles, drawn(changes, seed)), count))
    known = read_results(out)
    results = {change.name: known.get(change.name, result_of(change)) for change in picked}
    budget = Budget(tests_s, sim_s, batch_s or sim_s, each=each, again=again)
    due = {
        change: results[change.name]
        for change in picked
        if change.name not in equivalent and budget.asks(results[change.name])
    }
    try:
        for number, result in enumerate(judge_all(due, budget, jobs), start=1):
            append_result(out, result)
            results[result.name] = result
            words = result.simulator or result.tests or "SURVIVED"
            click.echo(f"{number}/{len(due)} {result.name}: {words:.100}", err=True)
    except UnsoundError as error:
        click.echo(f"python -m tests.mutation: {error}", err=True)
        sys.exit(2)
    lines = report_lines(list(results.values()), equivalent)
    click.echo("\n".join(lines) if results else "nothing to change")


def _compiles(change: Change) -> bool:
    try:
        compile(change.applied((CHECKOUT / change.path).read_bytes()), change.path, "exec")
    except SyntaxError:
        return False
    return True


def modules() -> list[str]:
    """Return the paths of all modules that may be changed."""
    paths = [
        path.relative_to(CHECKOUT).as_posix()
        for folder in FOLDERS
        for path in sorted((CHECKOUT / folder).rglob("*.py"))
    ]
    return [path for path in (*paths, *MODULES) if not path.startswith(LEFT_OUT)]


def modules_of(groups: Iterable[str]) -> list[str]:
    """Return the paths of the modules of some groups of `trine sim coverage`."""
    beginnings = tuple(path for group in groups for path in covering.GROUPS[group])
    return [path for path in covering.measured_paths() if path.startswith(beginnings)]


def all_changes(paths: Sequence[str]) -> list[Change]:
    """Return every change of some modules."""
    found: list[Change] = []
    usual = modules()
    # Fields are exchanged within the usual modules, and within the others.
    for part in (usual, [path for path in modules_of(covering.GROUPS) if path not in usual]):
        sources: Mapping[str, bytes] = {path: (CHECKOUT / path).read_bytes() for path in part}
        siblings = siblings_of(sources.values())
        found += (
            e for path in part if path in paths for e in changes_of(path, sources[path], siblings)
        )
    return found


def drawn(changes: Sequence[Change], seed: int) -> list[Change]:
    """Return all changes in the order of a seed, the classes in turn. Edits elsewhere keep it."""
    classes = [[change for change in changes if change.kind == kind] for kind in CLASSES]
    for each in classes:
        each.sort(key=lambda change: sha256(f"{seed}/{change.name}".encode()).digest())
    return [change for row in zip_longest(*classes) for change in row if change is not None]


def changed_since(base: str) -> frozenset[str]:
    """Return the files that differ from a commit, committed or not."""
    done = subprocess.run(
        ("git", "-C", str(CHECKOUT), "diff", "--name-only", base, "--"),
        capture_output=True,
        text=True,
        check=False,
    )
    if done.returncode:
        raise click.BadParameter(done.stderr.strip(), param_hint="--changed")
    return frozenset(done.stdout.split())


if __name__ == "__main__":
    main()
