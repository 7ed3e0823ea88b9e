"""What users and encryption at rest cost: `python -m tests.bench.protected`.

Five servers of one member live at once and are asked in turn: etcd and Trine as they are, both with
users, and Trine with keys. The last lines of the report have the three ratios.
"""

import base64
import http.client
import json
import os
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, closing
from typing import Any, Final  # any: click hands the options over untyped

import attrs
import click

from jepsen.environment.ports import free_ports
from tests.bench.cells import Cell, all_cells, chosen
from tests.bench.report import ratio
from tests.bench.results import Results, compare
from tests.bench.run import Bench, run_command, say, shared_options
from tests.bench.servers import Kind, Place, Server, settle_all, trine

LONE: Final = ("range/512/1x1", "put/512/1x1", "update/2048/1x1")
PIPELINED: Final = ("range/512/16x16", "put/512/16x16", "update/2048/16x16")
USERS, KEYS = "+users", "+keys"
RATIOS: Final = (("trine", "etcd"), (f"trine{USERS}", f"etcd{USERS}"), (f"trine{KEYS}", "trine"))
PASSWORD: Final = "of the bench"


@attrs.frozen
class Seat:
    """A server as its clients see it: with users, through the tokens of `bench` and of root."""

    server: Server
    tokens: Mapping[str, str]

    @property
    def name(self) -> str:
        return self.server.name

    @property
    def pids(self) -> str:
        return self.server.pids

    @property
    def target(self) -> dict[str, object]:
        return {**self.server.target, **self.tokens}

    def has_ended(self) -> bool:
        return self.server.has_ended()

    def scrape(self) -> int:
        return self.server.scrape()

    def settle(self, patience_s: float = 20) -> None:
        self.server.settle(patience_s)


def enable_users(server: Server, port: int) -> dict[str, str]:
    """Add root, and a user who may read and write /registry/; return the generator's options.

    `port` has no TLS. With TLS the user is the common name of the certificate, and has no token.
    """

    def ask(path: str, **request: object) -> dict[str, str]:
        link = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
        with closing(link):
            link.request("POST", f"/v3/auth/{path}", json.dumps(request))
            answer = link.getresponse()
            body = answer.read()
        if answer.status != 200:
            raise click.ClickException(f"{server.name}: {path}: {body.decode(errors='replace')}")
        return json.loads(body)

    for name in ("root", "bench"):
        ask("user/add", name=name, password=PASSWORD)
        ask("role/add", name=name)
        ask("user/grant", user=name, role=name)
    first, end = (base64.b64encode(each).decode() for each in (b"/registry/", b"/registry0"))
    ask("role/grant", name="bench", perm={"permType": "READWRITE", "key": first, "range_end": end})
    ask("enable")
    return {
        option: ask("authenticate", name=name, password=PASSWORD)["token"]
        for option, name in (("token", "bench"), ("root_token", "root"))
        if name == "root" or server.place.certificate is None
    }


def asking_for_certificates(kind: Kind, plain_port: int) -> Kind:
    """Return a kind that needs a client's certificate, and has a port without TLS for set-up."""

    def command(place: Place) -> list[str]:
        assert place.certificate is not None
        flags = ["--client-cert-auth=true", f"--trusted-ca-file={place.certificate.certificate}"]
        flags.append(f"--listen-client-urls={place.client_url},http://127.0.0.1:{plain_port}")
        return [*kind.command(place), *flags]

    return attrs.evolve(kind, command=command)


def kinds_of(bench: Bench, flags: Sequence[str]) -> list[Kind]:
    """Return each kind of the command line, the same with users, and Trine with keys."""
    plain = bench.settings.kinds
    kinds = [*plain, *(attrs.evolve(each, name=each.name + USERS) for each in plain)]
    if any(each.name == "trine" for each in plain):
        keys = bench.settings.directory / "keys"
        keys.touch(0o600)
        keys.write_bytes(base64.b64encode(os.urandom(32)))
        kinds.append(trine([*flags, f"--encryption-key-file={keys}"], name=f"trine{KEYS}"))
    return kinds


def measure(bench: Bench, flags: Sequence[str]) -> None:
    """Measure pipelined requests on all servers, and lone ones on the plain two."""
    settings = bench.settings = attrs.evolve(bench.settings, kinds=kinds_of(bench, flags))
    cells = chosen(all_cells(settings.keys), settings.patterns or (*LONE, *PIPELINED))
    servers, seats = bench.servers(tls=settings.tls == "on"), list[Seat]()
    plain_ports: dict[str, int] = {}
    with ExitStack() as stack:
        for server in servers:
            plain_ports[server.name] = server.place.client_port
            if server.place.certificate is not None:
                (plain_ports[server.name],) = free_ports(1)
                server.kind = asking_for_certificates(server.kind, plain_ports[server.name])
            server.start()
            stack.callback(server.stop)
        for server in servers:
            server.wait_until_serving(bench.generator)
            for value, prefix in {(e.options["value"], e.options["prefix"]) for e in _read(cells)}:
                population = {"keys": settings.keys, "value": value, "prefix": prefix}
                bench.generator.run("preload", **server.target, **population)
            tokens = enable_users(server, plain_ports[server.name]) if USERS in server.name else {}
            seats.append(Seat(server, tokens))
            say(f"{server.name} serves")
        bench.turns(
            [
                (turn, attrs.evolve(cell, syncs=False), seat)
                for turn in range(settings.rounds)
                for cell in cells
                for seat in seats
                if settings.patterns or cell.name not in LONE or "+" not in seat.name
            ],
            lambda: settle_all(servers, patience_s=60),
        )
    for one in compare(Results(facts={}, rows=bench.rows, singles={})):
        for ours, other in RATIOS:
            if (found := one.throughput_ratio(ours, other)) is not None:
                bench.conclusions.append(f"{one.cell:22} {ours} / {other}: {ratio(found)}")


def _read(cells: Sequence[Cell]) -> list[Cell]:
    """Return the cells that need keys to be there."""
    return [each for each in cells if "keys" in each.options]


@click.command(context_settings={"show_default": True})
@shared_options(10_000, "bench-results/protected")
@click.option("--tls", default="off", type=click.Choice(["off", "on"]), help="users by certificate")
def main(**given: Any) -> None:
    """Measure one member with users and with encryption at rest, beside a plain one and etcd."""
    population = f"{given['keys']} keys of each size"
    run_command(given, lambda bench: measure(bench, given["trine_flag"]), population=population)


if __name__ == "__main__":
    main()
