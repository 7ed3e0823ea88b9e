"""How long a member with much data takes to start: `python -m tests.bench.starts`.

A start counts from the start of the process to the first right answer to a read.
"""

import statistics
import tempfile
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import NamedTuple

import click

from tests.bench.generator import Generator
from tests.bench.idle import cluster_of
from tests.bench.large import checked
from tests.bench.servers import Kind, Server, etcd, trine
from tests.support.programs import ABSENT, ETCD

PATIENCE_S = 900
LAST_PUTS = 11_000
"""More entries than `--snapshot-count`: else etcd would read all large ones again at each start."""


class Start(NamedTuple):
    """What one start took."""

    wall_s: float
    cpu_s: float
    peak_mib: float


def populations(scale: float) -> dict[str, dict[str, int]]:
    """Return the options of the generator's `batches` for each store, by its description."""
    keys, pods, updates = (max(256, round(n * scale)) for n in (1_000_000, 20_000, 500_000))
    return {
        f"{keys} keys of 1 KiB": {"keys": keys, "value": 1024},
        f"{updates} old versions of {pods} pods": {"keys": pods, "updates": updates},
    }


def fill(generator: Generator, population: Mapping[str, int], server: Server) -> None:
    """Start a new server, write the population in large transactions, and stop it."""
    server.start()
    server.wait_until_serving(generator)
    checked(generator.run("batches", **server.target, **population))
    checked(generator.run("preload", **server.target, prefix="/last/", keys=LAST_PUTS, value=24))
    server.settle()
    server.terminate()


def start(generator: Generator, server: Server, keys: int) -> Start:
    """Start a server that has ended, and leave it running."""
    server.start()
    first = generator.run("first", **server.target, keys=keys, seconds=PATIENCE_S)
    wall_s = (first["first_ns"] - server.began_ns) / 1e9
    return Start(wall_s, server.cpu_s(), server.memory().peak / 2**20)


def medians(kinds: Sequence[Kind], population: Mapping[str, int], rounds: int) -> list[Start]:
    """Fill a server of each kind, all at once; start them in turn; return the medians of each."""
    generator = Generator()
    with tempfile.TemporaryDirectory(prefix="trine-bench-") as home, ExitStack() as stack:
        servers = [cluster_of(kind, 1, Path(home))[0] for kind in kinds]
        for server in servers:
            stack.callback(server.kill)
        with ThreadPoolExecutor() as pool:
            list(pool.map(partial(fill, generator, population), servers))
        starts: list[list[Start]] = [[] for _ in servers]
        for turn in range(1, rounds + 1):
            for server, own in zip(servers, starts, strict=True):
                own.append(start(generator, server, population["keys"]))
                server.kill()
                click.echo(f"  [{turn}/{rounds}] {server.name}: {own[-1].wall_s:.1f} s", err=True)
    return [Start(*map(statistics.median, zip(*own, strict=True))) for own in starts]


@click.command(context_settings={"show_default": True})
@click.option("--etcd", "peer", type=click.Path(exists=True), help="[default: 3.7 of .ci/peers]")
@click.option("--scale", default=1.0, help="factor on all numbers of keys and updates")
@click.option("--rounds", default=3, type=click.IntRange(1), help="starts of each server")
def main(peer: str | None, scale: float, rounds: int) -> None:
    """Measure the starts of Trine and of etcd with many keys, and with many old versions."""
    if (binary := peer or ETCD.find()) is None:
        raise click.UsageError(f"etcd {ABSENT}, or give --etcd")
    kinds = [trine(), etcd(str(binary))]
    for name, population in populations(scale).items():
        click.echo(f"writing {name}", err=True)
        own, other = medians(kinds, population, rounds)
        click.echo(f"{'start with ' + name:52}{'trine':>9}{'etcd':>9}{'ratio':>9}")
        labels = ("s until the first answer", "CPU s", "resident MiB at most")
        for label, mine, theirs in zip(labels, own, other, strict=True):
            click.echo(f"  {label:50}{mine:9.1f}{theirs:9.1f}{mine / theirs:9.2f}")


if __name__ == "__main__":
    main()
