"""The command `trine`: its subcommands and their exit codes.

Rule: a command is imported when it is called, so `trine --help` and `trine serve` load nothing of
the others. Exit codes: 0 success, 1 failure, 2 invalid arguments or configuration (nothing was
tried). `put`, `get`, `del` and `watch` have etcdctl's.
"""

from __future__ import annotations

import os
import sys
from importlib import import_module
from io import TextIOWrapper
from keyword import iskeyword
from typing import Final, NoReturn

import click

from net.disk import keep_private, no_permission
from net.store.escaping import escaped, escaped_lines
from server.guards import refusal
from server.process.importing import importing
from server.process.stopping import dump_stacks_at_faults, end_at_signals
from server.version import ETCD_VERSION, TRINE_BUILD

EXIT_FAILED: Final = 1
EXIT_USAGE: Final = 2

# These only write reports, which others may read; the members that they start protect their files.
_WITHOUT_DATA: Final = frozenset({"sim", "jepsen"})

# These report system errors themselves: a member logs them, the simulator prints a traceback.
_WITH_OWN_FAULTS: Final = frozenset({"serve", "sim", "jepsen"})

_KV: Final = "server.cli.kv.commands"
_HISTORY: Final = "server.cli.history.reading"
_SWITCHES: Final = frozenset(
    {"--debug", "--hex", "--insecure-skip-tls-verify", "--insecure-transport"}
)
"""The global flags of etcdctl that take no value."""

# Name -> (module that has a click command of that name, one line for the list of commands).
_COMMANDS: Final = {
    "serve": ("server.cli.serve", "Run a member."),
    "put": (_KV, "Store a value under a key, like etcdctl put."),
    "get": (_KV, "Print a key or a range of keys, like etcdctl get."),
    "del": (_KV, "Delete a key or a range of keys, like etcdctl del."),
    "watch": (_KV, "Print changes of keys as they happen, like etcdctl watch."),
    "history": (_HISTORY, "Show when an object or a key changed, who wrote it, and what changed."),
    "diff": (_HISTORY, "Show what has changed since a time."),
    "undo": ("server.cli.history.undo", "Bring back what was deleted, in the running cluster."),
    "revert": ("server.cli.history.revert", "Put objects or keys back as they were at a time."),
    "status": ("server.cli.status", "Show the status of members, like etcdctl endpoint status."),
    "doctor": ("server.cli.doctor", "Say whether a cluster is well, and what to do if not."),
    "top": ("server.cli.top", "Show size, writes and writers by resource, live."),
    "compact": ("server.cli.compact", "Free old versions of keys."),
    "quota": ("server.cli.quota", "Set, list and remove limits on prefixes and resources."),
    "monitoring": ("server.cli.monitoring", "Print alert rules, or a Grafana dashboard."),
    "member": ("server.cli.members", "List, add, remove, update and promote members."),
    "token": ("server.cli.join_tokens", "Create, list and revoke the tokens that members join by."),
    "certs": ("server.cli.certs", "Make, renew, list and revoke certificates."),
    "move-leader": ("server.cli.members", "Transfer leadership to another member."),
    "snapshot": ("server.cli.snapshots", "Save, inspect and restore snapshots."),
    "restore": ("server.cli.restore", "Replace the data of a stopped member by a backup."),
    "backup": ("server.cli.backup", "List, verify, fetch and prune scheduled backups."),
    "move": (
        "server.cli.move",
        "Move data from etcd, kine or k8s-dqlite, or to etcd, while clients write.",
    ),
    "check": ("server.cli.check", "Check the data of a stopped member, or a snapshot, for damage."),
    "recover": (
        "server.cli.recover_command",
        "Create a new cluster from one member after a permanent quorum loss.",
    ),
    "rejoin": ("server.cli.rejoin", "Give up a data directory that the cluster does not accept."),
    "acknowledge": ("server.cli.acknowledge", "End the finding and the alert about a repair."),
    "encryption": ("server.cli.encryption", "Make keys, show which keys files need, and decrypt."),
    "sql": ("server.cli.sql", "Query the store with SQL, read-only."),
    "shell": ("server.cli.shell", "Inspect and change a running cluster, like dqlite's shell."),
    # By name only: `server` must not import `sim` or `jepsen`.
    "sim": (
        "sim.main",
        "Test members in a deterministic simulator; a seed reproduces each failure.",
    ),
    "jepsen": ("jepsen.main", "Test real members under faults, and check what clients saw."),
}


class _Commands(click.Group):
    """The group of all commands, each loaded when it is used."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        return [*_COMMANDS, *super().list_commands(ctx)]

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        entry = _COMMANDS.get(cmd_name)
        if entry is None:
            return super().get_command(ctx, cmd_name)
        function = f"{cmd_name}_" if iskeyword(cmd_name) else cmd_name.replace("-", "_")
        command: object = getattr(import_module(entry[0]), function)
        assert isinstance(command, click.Command), f"{entry[0]} has no command {cmd_name}"
        return command

    def invoke(self, ctx: click.Context) -> object:
        """Run a command; report a file that it cannot use in one sentence, without a traceback."""
        try:
            return super().invoke(ctx)
        except click.UsageError as fault:
            # It may quote a file that others wrote.
            safe = escaped_lines(fault.format_message())
            if safe == fault.format_message():
                raise
            raise click.UsageError(safe, fault.ctx) from fault
        except OSError as fault:
            if ctx.invoked_subcommand in _WITH_OWN_FAULTS or fault.filename is None:
                raise
            if isinstance(fault, PermissionError) and os.path.exists(fault.filename):
                fault = no_permission(fault.filename)
            name = f"trine {ctx.invoked_subcommand}"
            click.echo(escaped(f"{name}: {fault.filename}: {fault.strerror}."), err=True)
            sys.exit(EXIT_FAILED)

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        rows = [(name, line) for name, (_, line) in _COMMANDS.items()]
        rows += [(name, cmd.get_short_help_str(80)) for name, cmd in self.commands.items()]
        with formatter.section("Commands"):
            formatter.write_dl(rows)

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        args = _command_first(args)
        if args and args[0].startswith("-"):
            from server.configuration.settings import ALL_FLAGS

            name = args[0].lstrip("-").partition("=")[0]
            if name in ALL_FLAGS and name not in ("version", "help"):
                raise click.UsageError(
                    f'"{args[0].partition("=")[0]}" is a flag of trine serve; '
                    "write: trine serve " + " ".join(args),
                    ctx,
                )
        return super().parse_args(ctx, args)


def _command_first(args: list[str]) -> list[str]:
    """Move put, get, del or watch to the front: as for etcdctl, flags may stand before it."""
    place = 0
    while place < len(args) and args[place].startswith("-"):
        word = args[place]
        if word in ("--", "-h", "--help", "--version"):
            return args
        takes_next = word == "-w" or (
            word[1:2] == "-" and "=" not in word and word not in _SWITCHES
        )
        place += 2 if takes_next else 1
    if place < len(args) and _COMMANDS.get(args[place], ("",))[0] == _KV:
        return [args[place], *args[:place], *args[place + 1 :]]
    return args


@click.group(
    cls=_Commands,
    context_settings={"help_option_names": ["-h", "--help"]},
    epilog="Exit codes: 0 success, 1 failure, 2 invalid arguments or configuration. "
    "put, get, del and watch have those of etcdctl.",
)
@click.version_option(TRINE_BUILD, message=f"trine %(version)s (etcd API {ETCD_VERSION})")
@click.pass_context
def cli(context: click.Context) -> None:
    """Trine, an etcd-compatible datastore for Kubernetes."""
    if context.invoked_subcommand not in _WITHOUT_DATA:
        keep_private()


@cli.command()
def version() -> None:
    """Show the versions of Trine, of the etcd API it speaks, and of Python."""
    with importing():
        from net.native.twins import obstacle

        reason = obstacle()
    click.echo(f"trine Version: {TRINE_BUILD}")
    click.echo(f"etcd API Version: {ETCD_VERSION}")
    click.echo(f"Python Version: {sys.version.split()[0]}")
    click.echo(f"Wire: python ({reason})" if reason else "Wire: native")


def main() -> NoReturn:
    """Run the command line and end the process with its exit code."""
    if sys.argv[1:2] == ["serve"]:
        # Before the rest is loaded: process 1 only gets signals that it has a handler for.
        end_at_signals()
        dump_stacks_at_faults()
    sentence = refusal()
    if sentence is not None:
        click.echo(f"trine: {sentence}", err=True)
        sys.exit(EXIT_FAILED)
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, TextIOWrapper):
            # File names may be in any encoding: print them unchanged.
            stream.reconfigure(errors="surrogateescape")
    with importing():
        for name in _COMMANDS.keys() & _command_first(sys.argv[1:])[:1]:
            import_module(_COMMANDS[name][0])
    cli.main(prog_name="trine")
    sys.exit(0)


if __name__ == "__main__":
    main()
