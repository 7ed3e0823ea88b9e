"""`trine serve`: reads the settings and runs a member.

Rule: this file connects parts and decides nothing. Flags are parsed as Go parses them, so that
scripts for etcd work unchanged (`server/configuration/arguments.py`); click only provides help and
completion.
"""

from __future__ import annotations

import os
import sys
from functools import partial
from importlib import import_module
from typing import Final, NoReturn

import click
from click.shell_completion import CompletionItem

from net.native import twins
from net.store.escaping import escaped_lines
from server.configuration.arguments import ArgumentError, ConfigFileError, Setting, read_arguments
from server.configuration.config import ConfigError, data_dir_of
from server.configuration.flags import Flag, variable
from server.configuration.ignored_flags import REFUSED
from server.configuration.logs import early_log, open_log
from server.configuration.settings import ALL_FLAGS, ALL_SECTIONS, gather
from server.configuration.text_file import read_text
from server.process.arenas import share_heap
from server.process.importing import importing
from server.process.starting import checked_config, configured, run_logged
from server.remedies import (
    CORRECT_SETTING,
    Remedy,
)
from server.version import ETCD_VERSION, TRINE_BUILD

_METAVARS: Final = {
    "text": "TEXT",
    "number": "NUMBER",
    "duration": "DURATION",
    "list": "A,B",
    "urls": "URL,URL",
    "level": "LEVEL",
}
_HELP_FLAGS: Final = ("-h", "-help", "--help")
DRY_FLAGS: Final = ("-dry-run", "--dry-run")
_VERSION_FLAGS: Final = ("-version", "--version")


class GoCommand(click.Command):
    """A command with the flags of `server/configuration/flags.py`, in the syntax of Go programs."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        if any(arg in _HELP_FLAGS for arg in args):
            click.echo(ctx.get_help())
            ctx.exit(0)
        if any(arg in _VERSION_FLAGS for arg in args):
            click.echo(f"trine {TRINE_BUILD} (etcd API {ETCD_VERSION})")
            click.echo(f"etcd Version: {ETCD_VERSION}")  # Scripts for etcd read this line.
            ctx.exit(0)
        # No setting of a member: it has no variable, and no key in a configuration file.
        ctx.params["is_dry"] = any(arg in DRY_FLAGS for arg in args)
        args = [arg for arg in args if arg not in DRY_FLAGS]
        try:
            ctx.params["arguments"] = read_arguments(args, ALL_FLAGS)
        except ArgumentError as fault:
            raise click.UsageError(str(fault), ctx) from fault
        return []

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        for section in ALL_SECTIONS:
            with formatter.section(section.title):
                for flag in section.flags:
                    _write_flag(formatter, flag)

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[CompletionItem]:
        names = (f"--{name}" for name, flag in ALL_FLAGS.items() if flag.inert is None)
        return [CompletionItem(name) for name in sorted(names) if name.startswith(incomplete)]


@click.command(
    cls=GoCommand,
    options_metavar="[FLAGS]",
    epilog="Write a flag as -name or --name, with =VALUE or with VALUE as the next argument; a "
    "boolean flag without a value means true. A flag overrides its environment variable; a "
    "configuration file replaces both.",
)
def serve(arguments: dict[str, Setting], *, is_dry: bool = False) -> None:
    """Run a member until SIGTERM, SIGINT, SIGQUIT or SIGPWR.

    Flags have etcd's names, defaults and environment variables. Flags of etcd and k8s-dqlite that
    have no effect in Trine are accepted, and logged at start.

    With --dry-run, only check whether the data directory of a stopped etcd can be taken over.
    """
    share_heap()
    read = partial(gather, arguments, dict(os.environ), read_text)
    try:
        settings = read()
        if is_dry:
            from server.cli.dry_takeover import require_etcds_directory, try_takeover

            require_etcds_directory(data_dir_of(settings))
            sys.exit(try_takeover(configured(settings)))
        config, outputs = checked_config(settings)
    except ConfigError as fault:
        _refuse(*fault.sentences, remedy=fault.remedy)
    except ConfigFileError as fault:
        _refuse(str(fault))
    with importing():
        import_module("server.process.member")
    with twins.chosen(native=config.wants_native):
        code = run_logged(
            config, open_log(config.logging, outputs),
            outputs=outputs, changed_settings=lambda: settings.differences(read()),
        )  # fmt: skip
    outputs.close()
    sys.exit(code)


def _refuse(*sentences: str, remedy: Remedy = CORRECT_SETTING) -> NoReturn:
    for sentence in sentences:
        click.echo(escaped_lines(f"trine serve: {sentence}"), err=True)
    if remedy != CORRECT_SETTING and not sys.stderr.isatty():
        early_log().fatal("cannot start", reason=" ".join(sentences), ways=remedy.to_json())
    sys.exit(2)


def _term(flag: Flag) -> str:
    metavar = _METAVARS.get(flag.kind)
    names = ", ".join(f"--{name}" for name in (flag.name, *flag.other_names))
    return f"{names} {metavar}" if metavar else names


def _write_flag(formatter: click.HelpFormatter, flag: Flag) -> None:
    """Write a flag as Go's help does, without line breaks in defaults or variables."""
    formatter.write(f"{'':{formatter.current_indent}}{_term(flag)}\n")
    formatter.indent()
    formatter.write_text(_definition(flag))
    indent = formatter.current_indent
    default, name = flag.default or "(empty)", variable(flag)
    formatter.write(f"{'':{indent}}[default: {default}; env: {name}]\n")
    formatter.dedent()


def _definition(flag: Flag) -> str:
    choices = f" One of: {', '.join(choice or '(empty)' for choice in flag.choices)}."
    text = flag.help
    if flag.inert is not None:
        text = f"{'Refused' if flag.name in REFUSED else 'No effect'}: {flag.inert}."
    return f"{text}{choices if flag.choices else ''}"
