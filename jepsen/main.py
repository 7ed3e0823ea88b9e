"""The command `trine jepsen`: run, drill, matrix, lives, check, cleanup, export.

This module has the flags, messages and exit codes. It imports the modules that do the work only
when they are needed. Exit codes: 0 passed, 1 a guarantee was broken, 2 the harness failed or the
arguments are invalid, 4 a check could not decide.
"""

from __future__ import annotations

import random
import shlex
import shutil
import signal
import sys
import time
from collections.abc import Generator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, NoReturn

import click

from sim.lives.command import Wanted, life_options, run_lives

if TYPE_CHECKING:
    from jepsen.checkers.verdict import Judgement
    from jepsen.runs.run import RunArguments

EXIT_VERDICT: Final = 1
EXIT_HARNESS: Final = 2
EXIT_UNDECIDED: Final = 4
MEMBERS_MAX: Final = 7

_TIME = click.option(
    "--time",
    "seconds",
    type=click.IntRange(5),
    default=60,
    show_default=True,
    help="Seconds with load and faults, before all faults are removed.",
)
_RATE = click.option(
    "--rate",
    type=click.IntRange(1, 5_000),
    default=150,
    show_default=True,
    help="Operations per second, of all clients together.",
)
_UPGRADE_TO = click.option(
    "--upgrade-to", default="", metavar="SERVER", help="The second build, for the nemesis upgrade."
)
_SPARE_KNOWN = click.option(
    "--spare-known",
    is_flag=True,
    help="Avoid etcd #18667, which every long run triggers before etcd 3.7.",
)
_PROGRAM = click.Path(exists=True, dir_okay=False, executable=True, path_type=Path)
_SEED = click.option("--seed", type=click.IntRange(0), help="Seed of all random choices.")
_OUT = click.option(
    "--out",
    type=click.Path(file_okay=False, path_type=Path),
    help="Directory for history, results and pages.  [default: jepsen-runs/TIME]",
)


@click.group(
    epilog="Exit codes: 0 passed, 1 a guarantee was broken, 2 the harness failed or wrong usage, "
    "4 undecided.",
)
def jepsen() -> None:
    """Test real members, or any etcd-compatible cluster, under faults."""


@jepsen.command()
@click.option(
    "--server",
    default="trine",
    show_default=True,
    help="trine, trine:CHECKOUT, etcd:PATH or endpoints:HOST:PORT,...",
)
@click.option(
    "--members",
    type=click.IntRange(1, MEMBERS_MAX),
    default=3,
    show_default=True,
    help="Number of members.",
)
@click.option(
    "--workload",
    default="register",
    show_default=True,
    help="Comma-separated names, all, or FILE.py.",
)
@click.option(
    "--extra",
    "extras",
    type=click.Choice(["streams", "regrant", "edges"]),
    multiple=True,
    help="What further clients do, as in the simulator; may be repeated.",
)
@click.option(
    "--nemesis",
    default="none",
    show_default=True,
    help="Comma-separated names, all or none.",
)
@click.option(
    "--beside",
    default="none",
    show_default=True,
    help="Chores beside the faults: backups, rotation, defragment, users, joins; all or none.",
)
@click.option(
    "--fault-interval",
    type=click.IntRange(1),
    default=5,
    show_default=True,
    help="Average seconds from one fault to the next.",
)
@_TIME
@_RATE
@click.option(
    "--clients",
    type=click.IntRange(1, 200),
    default=10,
    show_default=True,
    help="Number of clients that send operations.",
)
@click.option(
    "--watchers",
    type=click.IntRange(0, 100),
    default=4,
    show_default=True,
    help="Watchers, in addition to the witnesses.",
)
@click.option(
    "--server-flag", "server_flags", multiple=True, help="A flag for every member; may be repeated."
)
@click.option("--planted", default="", help="Run members with a planted bug of sim/planted.")
@_UPGRADE_TO
@click.option(
    "--links",
    type=click.Choice(["auto", "direct", "proxied"]),
    default="auto",
    show_default=True,
    help="Whether members connect through a proxy that can delay messages.",
)
@click.option(
    "--loopback", is_flag=True, help="Do not use network namespaces, even if they are available."
)
@click.option("--keep-data", is_flag=True, help="Keep the data directories of a run that passed.")
@click.option(
    "--as-linear",
    is_flag=True,
    help="Judge serializable reads as linearizable: a control, which must fail.",
)
@_SPARE_KNOWN
@_SEED
@_OUT
def run(
    server: str,
    members: int,
    workload: str,
    nemesis: str,
    seconds: int,
    rate: int,
    clients: int,
    watchers: int,
    planted: str,
    upgrade_to: str,
    links: str,
    loopback: bool,
    keep_data: bool,
    as_linear: bool,
    spare_known: bool,
    seed: int | None,
    out: Path | None,
    server_flags: tuple[str, ...] = (),
    extras: tuple[str, ...] = (),
    fault_interval: int = 5,
    beside: str = "none",
) -> None:
    """Run a cluster under load and faults, and check the results."""
    from jepsen.runs.run import RunArguments
    from jepsen.workloads.plan import Load

    load = Load(
        workload, members, seconds * 1000, rate, clients, watchers, extras=tuple(sorted({*extras}))
    )
    seed, out, command = _repeatable(seed, out)
    asked = RunArguments(
        server, load, nemesis, seed, out, command, planted, upgrade_to, links, loopback, keep_data,
        as_linear, spare_known, server_flags, fault_interval * 1000, beside,
    )  # fmt: skip
    _execute(asked)


@jepsen.command(short_help="Repeat one fault, and report its figures.")
@click.argument("name", type=click.Choice(["outages", "hanging-disk"]))
@click.option("--server", default="trine", show_default=True, help="As for run, except endpoints.")
@click.option(
    "--count",
    type=click.IntRange(1, 10_000),
    help="Number of faults.  [default: 100 outages, 5 hangs]",
)
@click.option(
    "--delay",
    "delay_ms",
    type=click.IntRange(0, 5_000),
    default=0,
    help="After an outage, also delay each packet by up to so many milliseconds.",
)
@click.option(
    "--upgrade-to", default="", metavar="SERVER", help="A build for every other member: m0, m2, ..."
)
@_SEED
@_OUT
def drill(
    name: str,
    server: str,
    count: int | None,
    delay_ms: int,
    upgrade_to: str,
    seed: int | None,
    out: Path | None,
) -> None:
    """Repeat one fault on a fixed schedule, check the results, and report its figures.

    outages: two followers of five members are cut off for 4 s, and then lose 20 % of their packets.
    hanging-disk: the disk of the leader of three hangs for 20 s. Both need root.
    """
    from jepsen.runs.drills import hanging_disk, outages
    from jepsen.runs.run import RunArguments

    if delay_ms and name != "outages":
        _refuse("--delay is for the drill outages")
    seed, out, command = _repeatable(seed, out)
    planned = (
        outages(count or 100, seed, delay_ms)
        if name == "outages"
        else hanging_disk(count or 5, seed)
    )
    asked = RunArguments(
        server, planned.load, planned.nemesis, seed, out, command, upgrade_to=upgrade_to,
        drill=planned,
    )  # fmt: skip
    _execute(asked)


@jepsen.command()
@click.option("--server", default="trine", show_default=True, help="As for run, except endpoints.")
@click.option(
    "--workload",
    default="all",
    show_default=True,
    help="Workloads of each run, at the same time on separate keys.",
)
@click.option(
    "--nemesis",
    default="kill,pause,partition,lossy,clock,member,admin,disk,hang,rot,wipe,rollback,all",
    show_default=True,
    help="Comma-separated names; each gets its own runs.",
)
@click.option(
    "--members",
    default="3,5",
    show_default=True,
    help="Comma-separated cluster sizes; each gets its own runs.",
)
@_TIME
@_RATE
@click.option(
    "--parallel",
    type=click.IntRange(1, 32),
    default=1,
    show_default=True,
    help="Number of runs at the same time.",
)
@_UPGRADE_TO
@_SPARE_KNOWN
@click.option(
    "--out",
    type=click.Path(file_okay=False, path_type=Path),
    required=True,
    help="Directory for results.json, index.html, and a directory per run.",
)
def matrix(
    server: str,
    workload: str,
    nemesis: str,
    members: str,
    seconds: int,
    rate: int,
    parallel: int,
    upgrade_to: str,
    spare_known: bool,
    out: Path,
) -> None:
    """Run each nemesis with each cluster size, and write one table."""
    from jepsen.environment.servers import Endpoints, server_of
    from jepsen.nemesis.selection import select_nemeses
    from jepsen.runs.matrix import PASSED, UNDECIDED, Cell, Matrix
    from jepsen.workloads.catalogue import named
    from sim.workloads.own import is_file

    if is_file(workload):
        _refuse("a matrix takes no file as its workload: use trine jepsen run")
    try:
        named(workload)
        for name in nemesis.split(","):
            select_nemeses(name)
        builds = [server_of(each) for each in (server, upgrade_to) if each]
        sizes = [int(each) for each in members.split(",")]
    except ValueError as error:
        _refuse(str(error))
    if any(isinstance(each, Endpoints) for each in builds):
        _refuse("members that run already get no faults: name a server that can be started")
    if any(not 1 <= each <= MEMBERS_MAX for each in sizes):
        _refuse(f"a cluster has 1 to {MEMBERS_MAX} members")
    words = [f"--server={_absolute(server)}", f"--rate={rate}"]
    words += [f"--upgrade-to={_absolute(upgrade_to)}"] if upgrade_to else []
    words += ["--spare-known"] if spare_known else []
    cells = [Cell(size, name, workload) for name in nemesis.split(",") for size in sizes]
    runs = Matrix(out.absolute(), cells, words, seconds, parallel, click.echo)
    try:
        with _interruptible():
            passed = runs.run()
    except KeyboardInterrupt:
        click.echo(
            "interrupted: remaining processes end by themselves, or with trine jepsen cleanup"
        )
        sys.exit(EXIT_HARNESS)
    is_open = {each.outcome for each in runs.done} <= {PASSED, UNDECIDED}
    outcome = "passed" if passed else "undecided" if is_open else "FAILED"
    click.echo(f"{outcome}: {out / 'index.html'}")
    if not passed:
        sys.exit(EXIT_UNDECIDED if is_open else EXIT_VERDICT)


@jepsen.command(short_help="Play an operator's procedures and slips on real members.")
@life_options
@click.option(
    "--last-release",
    type=_PROGRAM,
    metavar="PROGRAM",
    help="The program trine of the last release; a third of the lives then begin with it.",
)
@click.option(
    "--etcdutl", type=_PROGRAM, metavar="PROGRAM", help="For take_over.  [default: from PATH]"
)
@click.option(
    "--patience",
    type=click.FloatRange(1, 10),
    default=1,
    show_default=True,
    help="Factor for all time limits and the election timeout, on a busy machine.",
)
@click.option("--planted", default="", help="Run with a planted bug of sim/planted.")
@click.option(
    "--out",
    type=click.Path(file_okay=False, path_type=Path),
    help="Directory for the logs and files of failed lives.  [default: jepsen-runs/TIME]",
)
def lives(
    last_release: Path | None,
    etcdutl: Path | None,
    patience: float,
    planted: str,
    out: Path | None,
    **options: Any,
) -> None:
    """Play lives of a cluster, as trine sim lives does, with real processes on loopback.

    Without FILE each seed draws a life. The operator does what Trine prints. A failure is shrunk.
    """
    from jepsen.environment.cluster import ClusterError
    from jepsen.lives.site import Setup, play_for_real

    found = etcdutl or shutil.which("etcdutl")
    setup = Setup(
        out=out or _new_out(),
        last_release=last_release and last_release.absolute(),
        etcdutl=Path(found).absolute() if found else None,
        planted=planted,
        patience=patience,
    )
    try:
        setup.check()
        if not found:
            click.echo("etcdutl was not found: the step take_over is skipped")
        with _interruptible():
            play = partial(play_for_real, setup)
            run_lives(Wanted(**options), play, has_old_release=last_release is not None)
    except (ClusterError, OSError) as error:
        _refuse(str(error))
    except KeyboardInterrupt:
        _refuse("interrupted")


@jepsen.command()
@click.argument("history", type=click.Path(exists=True, dir_okay=False, path_type=Path))
@click.option("--as-linear", is_flag=True, help="Judge serializable reads as linearizable.")
@click.option("--workload", default="", metavar="FILE.PY", help="Also run this file's check.")
def check(history: Path, as_linear: bool, workload: str = "") -> None:
    """Check a history.jsonl, or Jepsen's history.edn of registers."""
    from jepsen.checkers.verdict import judge
    from jepsen.workloads.catalogue import named
    from sim.check.beginning import with_beginning
    from sim.histories.history_file import read_history
    from sim.workloads.own import require_file

    try:
        if history.suffix == ".edn":
            if workload:
                _refuse("--workload needs a history.jsonl")
            _check_registers(history)
        read = read_history(history)
        require_file(read, workload)
        names = workload or str(read.facts.get("workload", ""))
        workloads = [each.name for each in named(names)] if names else []
        judgement = judge(with_beginning(read), workloads, as_linear=as_linear)
    except (ValueError, OSError) as error:
        _refuse(f"{history}: {error}")
    _show(judgement)


def _check_registers(history: Path) -> NoReturn:
    from jepsen.checkers.registers import judge_register, registers_of

    with history.open(encoding="utf-8") as file:
        registers = registers_of(file)
    found = [words for calls in registers if (words := judge_register(calls))]
    counts = f"{sum(map(len, registers))} operations, {len(registers)} registers"
    is_broken = any(words.startswith("FAIL") for words in found)
    outcome = "not clean" if is_broken else "undecided" if found else "clean"
    click.echo("\n".join([*found, f"{counts}: {outcome}"]))
    sys.exit(EXIT_VERDICT if is_broken else EXIT_UNDECIDED if found else 0)


@jepsen.command()
@click.argument("history", type=click.Path(exists=True, dir_okay=False, path_type=Path))
@click.option(
    "--to",
    "shape",
    type=click.Choice(["edn", "elle", "robustness"]),
    required=True,
    help="edn: Jepsen's; elle: its list-append; robustness: that of etcd's robustness tests.",
)
@click.option(
    "--out",
    type=click.Path(path_type=Path),
    required=True,
    help="File to write; for robustness a directory.",
)
def export(history: Path, shape: str, out: Path) -> None:
    """Convert a history.jsonl to the format of another checker."""
    from jepsen.export import edn, robustness
    from sim.histories.history_file import read_history

    try:
        read = read_history(history)
        if shape == "robustness":
            done = robustness.write(out, read)
            left = ", ".join(f"{name} {count}" for name, count in sorted(done.left_out.items()))
            click.echo(f"{done.operations} operations, {done.watches} watches to {out}; "
                       f"left out: {left or 'nothing'}")  # fmt: skip
            return
        lines = edn.lines_of(read) if shape == "edn" else edn.append_lines(read)
        out.write_text("".join(f"{line}\n" for line in lines), encoding="utf-8")
    except (ValueError, OSError) as error:
        _refuse(f"{history}: {error}")
    click.echo(f"written to {out}")


@jepsen.command(short_help="Remove what killed runs left behind.")
def cleanup() -> None:
    """Remove what killed runs left behind: processes, mounts and namespaces."""
    from jepsen.environment.registry import clean_up_ended_runs

    sentences = list(clean_up_ended_runs())
    for sentence in sentences or ["nothing was left behind"]:
        click.echo(sentence)
    if any("could not" in sentence for sentence in sentences):
        sys.exit(EXIT_HARNESS)


def _repeatable(seed: int | None, out: Path | None) -> tuple[int, Path, str]:
    """Return the seed and the directory of a run, and the command that repeats it."""
    given = seed is not None
    seed = random.randrange(1 << 31) if seed is None else seed
    return (
        seed,
        out or _new_out(),
        shlex.join(["trine", *sys.argv[1:], *([] if given else ["--seed", str(seed)])]),
    )


def _new_out() -> Path:
    return Path("jepsen-runs") / time.strftime("%Y%m%d-%H%M%S")


def _execute(asked: RunArguments) -> None:
    """Run, and print the verdict; exit with its code unless the run passed."""
    from jepsen.environment.cluster import ClusterError
    from jepsen.runs.phases import NotHealedError
    from jepsen.runs.run import NotStartedError, execute_run
    from sim.workloads.clients import WorkloadError

    out = asked.out
    try:
        with _interruptible():
            judgement = execute_run(asked, click.echo)
    except (NotStartedError, WorkloadError) as error:
        _refuse(str(error))
    except (ClusterError, NotHealedError, OSError) as error:
        click.echo(f"the harness failed: {error}\npartial results are in {out}", err=True)
        sys.exit(EXIT_HARNESS)
    except KeyboardInterrupt:
        click.echo(f"interrupted; partial results are in {out}", err=True)
        sys.exit(EXIT_HARNESS)
    outcome = "passed" if judgement.passed else "FAILED" if judgement.violations else "undecided"
    click.echo(f"{outcome}: {out / 'index.html'}")
    _show(judgement)


def _show(judgement: Judgement) -> None:
    """Print the table and the findings; exit with 1 or 4 unless the run passed."""
    for line in judgement.table():
        click.echo(line)
    for finding in judgement.findings:
        click.echo(f"\n{finding.explain()}")
    if not judgement.passed:
        sys.exit(EXIT_VERDICT if judgement.violations else EXIT_UNDECIDED)


def _absolute(server: str) -> str:
    """Return a server's name with an absolute path: runs have another working directory."""
    kind, colon, path = server.partition(":")
    return f"{kind}:{Path(path).absolute()}" if colon else kind


@contextmanager
def _interruptible() -> Generator[None]:
    """Treat SIGTERM as an interrupt in this context, so that the run can clean up."""
    from jepsen.clients.real_time import interrupt

    before = signal.signal(signal.SIGTERM, interrupt)
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, before)


def _refuse(sentence: str) -> NoReturn:
    click.echo(f"trine jepsen: {sentence}", err=True)
    sys.exit(EXIT_HARNESS)
