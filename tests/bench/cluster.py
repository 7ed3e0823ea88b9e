"""The bench of three members: `python -m tests.bench.cluster --etcd PATH --seconds N`.

Three members of Trine and three of etcd run at once on one machine and one disk, and are measured
in turn. The CPU time of a row is that of all three members. Before each cell the bench looks up the
leader.
"""

import time
from collections.abc import Generator as Yields, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any  # click hands the options over untyped

import attrs
import click

from jepsen.environment.ports import free_ports
from tests.bench.cells import Cell, cached_gets, chosen, closed_loops, prefix_of
from tests.bench.generator import Generator, GeneratorFailed
from tests.bench.run import Bench, Settings, run_command, say, shared_options
from tests.bench.servers import Certificate, Kind, Place, Server, make_certificate, settle_all

SIZE = 3
VALUE = 512
POD_VALUE = 2048
"""Updates are also measured with values of this size."""
SHAPES = ("1x1", "16x16", "64x4")
ON_FOLLOWERS = ("range", "put")
ELECTED_S = 30.0


@attrs.frozen
class Company:
    """The three members of one cluster."""

    name: str
    members: Sequence[Server]

    @staticmethod
    def of(kind: Kind, home: Path, certificate: Certificate | None = None) -> "Company":
        """Return three members on free ports, not yet started; with TLS on both ports, or none."""
        ports = free_ports(2 * SIZE)
        peers = {f"m{number}": ports[SIZE + number] for number in range(SIZE)}
        places = [
            Place(home / f"{kind.name}-{name}", ports[number], port, certificate, name, peers)
            for number, (name, port) in enumerate(peers.items())
        ]
        return Company(kind.name, [Server(kind, place) for place in places])

    def start(self, generator: Generator) -> None:
        """Start all, and wait until each serves."""
        for member in self.members:
            member.start()
        for member in self.members:
            member.wait_until_serving(generator)

    def stop(self) -> None:
        for member in self.members:
            member.stop()

    def running(self) -> list[Server]:
        return [member for member in self.members if not member.has_ended()]

    def leader(self) -> Server:
        """Return the leader by its own metrics.

        Raises GeneratorFailed if there is none for long.
        """
        until = time.monotonic() + ELECTED_S
        while time.monotonic() < until:
            for member in self.running():
                if member.gauge("etcd_server_is_leader"):
                    return member
            time.sleep(0.1)
        raise GeneratorFailed(f"{self.name}: there is no leader")

    def follower(self) -> Server:
        """Return a member that does not lead."""
        leader = self.leader()
        return next(member for member in self.running() if member is not leader)

    def elections(self) -> float:
        """Return the highest number of leader changes that a member has counted."""
        name = "etcd_server_leader_changes_seen_total"
        return max(member.gauge(name) for member in self.running())


@attrs.frozen
class Seat:
    """The leader or a follower of a cluster, as the target of a cell."""

    company: Company
    leads: bool

    @property
    def name(self) -> str:
        return self.company.name

    @property
    def pids(self) -> str:
        return ",".join(member.pids for member in self.company.running())

    @property
    def target(self) -> dict[str, object]:
        return self._member().target

    def has_ended(self) -> bool:
        return len(self.company.running()) < SIZE

    def scrape(self) -> int:
        return sum(member.scrape() for member in self.company.running())

    def settle(self, patience_s: float = 20) -> None:
        settle_all(self.company.running(), patience_s)

    def _member(self) -> Server:
        return self.company.leader() if self.leads else self.company.follower()


def cells(keys: int, leads: bool) -> list[Cell]:
    """Return all operations for the leader; for a follower those that it forwards or answers."""
    found: list[Cell] = []
    for cell in closed_loops(keys):
        operation, value, shape = cell.name.split("/")
        sizes = (VALUE, POD_VALUE) if operation == "update" else (VALUE,)
        if int(value) not in sizes or shape not in SHAPES:
            continue
        if leads:
            found.append(cell)
        elif operation in ON_FOLLOWERS:
            found.append(attrs.evolve(cell, name=f"{operation}-follower/{value}/{shape}"))
    return found if leads else found + cached_gets()


@contextmanager
def serving(
    settings: Settings, generator: Generator, *, tls: bool = False
) -> Yields[list[Company]]:
    """Start all clusters, and stop them after the body."""
    settings.directory.mkdir(parents=True, exist_ok=True)
    certificate = make_certificate(settings.directory) if tls else None
    companies = [Company.of(kind, settings.directory, certificate) for kind in settings.kinds]
    try:
        for company in companies:
            company.start(generator)
            say(f"{company.name}: three members serve, {company.leader().place.name} leads")
        yield companies
    finally:
        for company in companies:
            company.stop()


def measure_cells(bench: Bench, *, tls: bool) -> None:
    """Measure the selected rows on fresh clusters."""
    settings, generator = bench.settings, bench.generator
    selected = {
        leads: chosen(cells(settings.keys, leads), settings.patterns) for leads in (True, False)
    }
    if not any(selected.values()):
        return
    prefixes = {cell.options.get("prefix") for rows in selected.values() for cell in rows}
    with serving(settings, generator, tls=tls) as companies:
        for value in (each for each in (VALUE, POD_VALUE) if prefix_of(each) in prefixes):
            for company in companies:
                population = {"prefix": prefix_of(value), "keys": settings.keys, "value": value}
                generator.run("preload", **company.leader().target, **population)
                say(f"{company.name}: preloaded {settings.keys} x {value} B")
        for leads, rows in selected.items():
            bench.cells([Seat(company, leads) for company in companies], rows)
        for company in companies:
            what = f"leaders seen in all cells{' with TLS' if tls else ''}"
            bench.note(what, company.name, company.elections())


def measure(bench: Bench) -> None:
    """Measure all rows, with and without TLS as the settings say."""
    for tls in (False, True):
        if bench.settings.tls in ("both", "on" if tls else "off"):
            measure_cells(bench, tls=tls)


@click.command(context_settings={"show_default": True})
@shared_options(20_000, "bench-results/cluster")
@click.option("--tls", default="off", type=click.Choice(["off", "on", "both"]), help="both ports")
def main(**given: Any) -> None:
    """Measure three members of Trine against three of etcd: one machine, one disk, one run."""
    population = f"{SIZE} members each, {given['keys']} keys of each value size"
    run_command(given, measure, population=population)


if __name__ == "__main__":
    main()
