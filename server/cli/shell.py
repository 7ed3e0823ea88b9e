"""`trine shell`: dqlite's shell for a running member.

Rule: arguments, commands and output are dqlite's (`dqlite -s SERVERS -c CRT -k KEY DATABASE
[COMMAND]`), so that scripts of k8s-dqlite's operators work. Without `-s` the member of this machine
is asked, over the socket file in its data directory. For a command of dqlite that Trine does not
support, the error names the alternative.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Sequence
from typing import Final, Literal, TypeVar

import attrs
import click
from click.core import ParameterSource

from core.management.database import DATABASE as MANAGEMENT
from net.store.connection import SqlRow
from net.store.escaping import escaped
from net.transport.tls import TlsOptions
from server.cli.tabular import indented, tabular
from server.cluster.admin_client import (
    Place,
    ReachError,
    RefusedError,
    View,
    ask,
    shared_pair,
    view_of,
)
from server.configuration import control_socket
from server.configuration.clustering import KnownMember
from server.configuration.documents import Fields
from server.configuration.dqlite import ROLES, DqliteFileError, address_of, node_of, read_cluster
from server.configuration.text_file import TextFileError, read_text
from server.management.sql_limits import MEMBER_S_MAX
from server.output import say, tell

Format = Literal["tabular", "json"]
_COMMAND = TypeVar("_COMMAND", bound=Callable[..., object])
DATABASE: Final = "k8s"
DATABASES: Final = (DATABASE, MANAGEMENT)
QUORUM: Final = "/control/cluster?linearizable=true"
RETRY_S: Final = 0.1
QUERY_S: Final = MEMBER_S_MAX + 5.0
"""How long to wait for the answer to a query: until the member has given up."""
NO_LEADER: Final = "no available leader server found"
_OTHER_WAYS: Final = {
    ".weight": "members have no weights: voters are chosen by failure domain",
    ".dump": "to save the whole store use: trine snapshot save FILE",
    ".reconfigure": "after a permanent quorum loss use: trine recover",
}
HELP: Final = """\
Enter a SQL statement to execute it, or one of the following built-in commands:

  .cluster                          Show the cluster membership
  .leader                           Show the current leader
  .remove <address>                 Remove a node from the cluster
  .describe <address>               Show the details of a node
  .transfer <address>               Make a node the leader
  .help                             Show this text

SQL is read only, and reads what the asked member has stored; the view kine
has the columns that operators of k8s-dqlite know."""


class ShellError(Exception):
    """A command that cannot be executed; the text says why."""


@attrs.define
class Shell:
    """Executes commands, using the first of its places that answers."""

    places: Sequence[Place]
    format: Format
    timeout_s: float
    warn: Callable[[str], None]
    clock_s: Callable[[], float] = time.monotonic
    sleep: Callable[[float], None] = time.sleep
    database: str = DATABASE
    query_s: float | None = None
    """How long a query may take once it is connected; None: `timeout_s`."""

    def process(self, line: str) -> str:
        """Execute a line and return its output. Raises ShellError, ReachError."""
        words = line.split()
        name = words[0].lower() if words else ""
        match name, words[1:]:
            case ".help", []:
                return HELP
            case ".cluster", []:
                return self._cluster()
            case ".leader", []:
                return self._leader()
            case ".remove", [address]:
                return self._remove(address)
            case ".describe", [address]:
                return self._describe(address)
            case ".transfer", [address]:
                return self._transfer(address)
            case ".remove" | ".describe" | ".transfer", _:
                raise ShellError(f"bad command format, should be: {name} <address>")
            case _ if name in _OTHER_WAYS:
                raise ShellError(f"{name} is not supported: {_OTHER_WAYS[name]}")
            case _ if name.startswith("."):
                raise ShellError(f"unknown command {line.strip()}: see .help")
            case _:
                return self._query(line)

    def _cluster(self) -> str:
        view, fault = self._known()
        if fault:
            self.warn(f"no quorum answers ({fault}); showing what member {view.member_id:x} knows")
        nodes = [node_of(each) for each in view.members]
        if self.format == "json":
            return indented(
                [{"ID": each.id, "Address": each.address, "Role": each.role} for each in nodes]
            )
        return "\n".join(
            f"{each.id:x}|{escaped(each.address)}|{ROLES[each.role]}" for each in nodes
        )

    def _known(self) -> tuple[View, str]:
        """Return the cluster as a quorum knows it, and ""; else as one member does, and the error.

        Without a quorum the request times out, so half of the timeout is kept for the second one.
        """
        try:
            place, fields = self._ask("GET", QUORUM, timeout_s=self.timeout_s / 2)
        except (RefusedError, ShellError) as fault:
            return self._view(), str(fault).removesuffix(".")
        return view_of(fields, place), ""

    def _leader(self) -> str:
        """Return the leader as a quorum knows it: a single member may know an outdated one."""
        ends_s = self.clock_s() + self.timeout_s
        while True:
            view, fault = self._known()
            leader = None if fault else view.leading()
            if leader is not None:
                return address_of(leader.peer_urls)
            if self.clock_s() >= ends_s:
                raise ShellError(NO_LEADER)
            self.sleep(RETRY_S)

    def _remove(self, address: str) -> str:
        return self._change("remove", address)

    def _transfer(self, address: str) -> str:
        return self._change("transfer", address)

    def _change(self, verb: str, address: str) -> str:
        member = self._at(address)
        try:
            self._ask("POST", f"/control/{verb}", {"id": f"{member.id:x}"})
        except RefusedError as fault:
            raise ShellError(f'{verb} node "{address}": {fault}') from fault
        except ShellError as fault:
            raise ShellError(
                f'{verb} node "{address}": {fault} It may have been done all the same: see .cluster'
            ) from fault
        return ""

    def _describe(self, address: str) -> str:
        place, fields = self._ask("GET", "/control/cluster")
        view = view_of(fields, place)
        member = view.at(address)
        if member is None:
            raise ShellError(f'no node has address "{address}"')
        if member.id != view.member_id:
            if place.url.startswith("unix://"):
                raise ShellError(
                    f"{address} is another member: to ask it, use -s {address}, -c and -k"
                )
            place = attrs.evolve(place, url=member.peer_urls[0])
        described = ask(place, "GET", "/control/describe", timeout_s=self.timeout_s)
        if self.format == "json":
            return indented(described)
        return f"{address}|{described.get('FailureDomain', 0)}|{described.get('Weight', 0)}"

    def _query(self, statement: str) -> str:
        if not statement.strip():
            return ""
        columns, rows = self.rows(statement)
        if self.format == "json":
            return indented([dict(zip(columns, row, strict=True)) for row in rows])
        return tabular(columns, rows)

    def rows(self, statement: str) -> tuple[list[str], list[SqlRow]]:
        """Return names and rows of a query. Raises ShellError, ReachError."""
        fields = {"statement": statement}
        if self.database != DATABASE:
            fields["database"] = self.database
        _, answer = self._ask("POST", "/control/sql", fields, answer_s=self.query_s)
        return list(answer.get("columns", [])), [tuple(row) for row in answer.get("rows", [])]

    def _at(self, address: str) -> KnownMember:
        member = self._view().at(address)
        if member is None:
            raise ShellError(f'no node has address "{address}"')
        return member

    def _view(self) -> View:
        place, fields = self._ask("GET", "/control/cluster")
        return view_of(fields, place)

    def _ask(
        self,
        method: str,
        path: str,
        fields: Fields | None = None,
        *,
        timeout_s: float | None = None,
        answer_s: float | None = None,
    ) -> tuple[Place, Fields]:
        """Return the first place that answers, and its answer.

        Raises ShellError if none answers, RefusedError if one answers with an error.
        """
        faults: list[str] = []
        limit_s = timeout_s or self.timeout_s
        for place in self.places:
            try:
                return place, ask(place, method, path, fields, timeout_s=limit_s, answer_s=answer_s)
            except RefusedError:
                raise
            except ReachError as fault:
                faults.append(str(fault))
        raise ShellError(" ".join(faults))


def server_options(command: _COMMAND) -> _COMMAND:
    """Add the options for servers and certificates."""
    file = click.Path(exists=True, dir_okay=False)
    options = (
        click.option(
            "-s",
            "--servers",
            help="Members to ask: comma-separated host:port, or file:// and the path of a "
            "cluster.yaml.",
        ),
        click.option("-c", "--cert", type=file, help="TLS certificate (PEM)."),
        click.option("-k", "--key", type=file, help="Private key of --cert (PEM)."),
        click.option(
            "--cacert",
            type=file,
            help="Certificate authority of the members, if they do not share one certificate. "
            "[default: the value of --cert]",
        ),
    )
    for option in reversed(options):
        command = option(command)
    return command


@click.command()
@click.argument("database", required=False)
@click.argument("command", required=False)
@server_options
@click.option(
    "-f",
    "--format",
    "format_",
    type=click.Choice(["tabular", "json"]),
    default="tabular",
    show_default=True,
    help="Output format.",
)
@click.option(
    "-t",
    "--timeout",
    type=int,
    default=2000,
    show_default=True,
    help="Timeout of each request in milliseconds. Unless it is given, SQL may take as long as "
    "the member allows.",
)
@click.option(
    "--data-dir",
    "--storage-dir",
    "data_dir",
    type=click.Path(file_okay=False),
    default="default.trine",
    show_default=True,
    envvar="ETCD_DATA_DIR",
    show_envvar=True,
    help="Data directory of the local member to ask, if -s is not given.",
)
def shell(
    database: str | None,
    command: str | None,
    servers: str | None,
    cert: str | None,
    key: str | None,
    cacert: str | None,
    format_: Format,
    timeout: int,
    data_dir: str,
) -> None:
    """Inspect and change a running cluster, like dqlite's shell.

    Runs COMMAND, or reads commands from the terminal if there is none. DATABASE is k8s, the
    default, or k8sd: members, roles, tokens, trust store, settings and backups.
    """
    if command is None and database is not None and (database[:1] == "." or " " in database):
        database, command = None, database
    if database not in (None, *DATABASES):
        raise click.UsageError(f'no such database: "{database}"; there are k8s and k8sd.')
    places = places_of(servers, data_dir, pair_of(cert, key, cacert), is_pinned=cacert is None)
    wanted = Shell(places, format_, timeout / 1000, lambda sentence: tell("shell", sentence))
    wanted.database = database or DATABASE
    if click.get_current_context().get_parameter_source("timeout") is ParameterSource.DEFAULT:
        wanted.query_s = QUERY_S
    if command is not None:
        sys.exit(0 if _obey(wanted, command) else 1)
    if sys.stdin.isatty():
        _converse(wanted)
        return
    sys.exit(0 if all([_obey(wanted, line) for line in sys.stdin if line.strip()]) else 1)


def pair_of(cert: str | None, key: str | None, cacert: str | None) -> TlsOptions | None:
    """Return the TLS options; None without TLS. Raises click.UsageError."""
    if (cert is None) != (key is None):
        raise click.UsageError("both TLS certificate and key must be given")
    if cert is None or key is None:
        return None
    tls = shared_pair(cert, key)
    return tls if cacert is None else attrs.evolve(tls, trusted_ca_file=cacert)


def places_of(
    servers: str | None, data_dir: str, tls: TlsOptions | None, *, is_pinned: bool
) -> list[Place]:
    """Return the members to ask. Raises click.UsageError."""
    if servers is None:
        return [Place(f"unix://{control_socket.path_of(data_dir)}")]
    if servers.startswith("file://"):
        path = servers.removeprefix("file://")
        try:
            addresses = [node.address for node in read_cluster(read_text(path), path)]
        except OSError as fault:
            raise click.UsageError(f"open servers store: {path}: {fault.strerror}.") from fault
        except (DqliteFileError, TextFileError) as fault:
            raise click.UsageError(f"open servers store: {fault}") from fault
    else:
        addresses = [part.strip() for part in servers.split(",") if part.strip()]
    if not addresses:
        raise click.UsageError("no servers provided")
    if url := next((address for address in addresses if "://" in address), None):
        raise click.UsageError(
            f'-s takes host:port, not the URL "{url}"; for a local member give --data-dir instead.'
        )
    scheme = "http" if tls is None else "https"
    return [Place(f"{scheme}://{address}", tls, None, is_pinned) for address in addresses]


def split(command: str) -> list[str]:
    """Split a command at semicolons, except those inside quotes."""
    from net.store.sql import statements

    return statements(command)


def _obey(wanted: Shell, line: str) -> bool:
    """Execute the commands of a line up to the first that fails; return whether none did."""
    for command in split(line):
        try:
            answer = wanted.process(command)
        except (ShellError, ReachError) as fault:
            tell("shell", str(fault))
            return False
        if answer:
            say(answer)
    return True


def _converse(wanted: Shell) -> None:
    """Execute lines until the end of input."""
    import readline  # Gives input() a history.

    click.echo("Enter an SQL statement or a command; .help lists them; Ctrl-D exits.")
    readline.set_history_length(1000)
    try:
        while True:
            line = input("trine> ")
            if line.strip():
                _obey(wanted, line)
    except (EOFError, KeyboardInterrupt):
        click.echo()
