"""`trine serve`: reads the settings and runs a member.

Rule: this file connects parts and decides nothing. Flags are parsed as Go parses them, so that
scripts for etcd work unchanged (`server/configuration/arguments.py`); click only provides help and
completion.
"""

from __future__ import annotations

import os
import platform
import socket
import sys
from collections.abc import Callable, Sequence
from functools import partial
from importlib import import_module
from typing import Final, NoReturn

import attrs
import click
import trio
from click.shell_completion import CompletionItem

from net.native import twins
from net.observe.telemetry import Logger
from net.store.escaping import escaped_lines
from server.configuration.arguments import ArgumentError, ConfigFileError, Setting, read_arguments
from server.configuration.clustering import Joined
from server.configuration.config import Config, ConfigError, configure, data_dir_of
from server.configuration.data_directories import CERTS, is_for_takeover
from server.configuration.dqlite import JOIN
from server.configuration.flags import Flag, variable
from server.configuration.ignored_flags import REFUSED
from server.configuration.logs import Outputs, open_log, open_outputs
from server.configuration.preflight import address_of, is_begun, preflight
from server.configuration.settings import ALL_FLAGS, ALL_SECTIONS, Settings, gather
from server.configuration.storage_directory import adopt
from server.configuration.text_file import read_text
from server.process.arenas import share_heap
from server.process.importing import importing
from server.process.stopping import end_at_signals
from server.process.systemd import ServiceManager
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
            sys.exit(try_takeover(_configured(settings)))
        config, outputs = checked_config(settings)
    except ConfigError as fault:
        _refuse(*fault.sentences)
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


def checked_config(settings: Settings) -> tuple[Config, Outputs]:
    """Check the settings and this machine, and open the outputs of the log. Raises ConfigError."""
    try:
        config = _configured(settings)
        return config, open_outputs(config.logging)
    except OSError as fault:
        sentence = f"--log-outputs: cannot write {fault.filename}: {fault.strerror}."
        raise ConfigError([sentence]) from fault


def uses_tokens(settings: Settings) -> bool:
    """Whether the member belongs to a cluster with join tokens, or is about to."""
    # An empty --join counts: after a failed `trine token create` no second cluster must begin.
    return "join" in settings.given or os.path.lexists(os.path.join(data_dir_of(settings), CERTS))


def _configured(settings: Settings) -> Config:
    if uses_tokens(settings):
        # Imported here: other members start without loading cryptography.
        from server.trust.settings import configure_with_tokens

        return configure_with_tokens(settings)
    config = configure(settings, host=socket.gethostname(), resolve=address_of)
    return preflight(adopt(config, settings))


def run_logged(
    config: Config,
    log: Logger,
    manager: ServiceManager | None = None,
    *,
    outputs: Outputs | None = None,
    changed_settings: Callable[[], Sequence[str]] = tuple,
) -> int:
    """Run a member in this process; return its exit code. `manager` replaces the environment's.

    At SIGHUP it opens the `outputs` of its log again, and logs the `changed_settings`.
    """
    # Imported here, so that a wrong flag is reported without loading the whole member.
    from server.process.member import run_member
    from server.process.platform import OsPlatform

    end_at_signals(log)
    announce(config, log)
    if config.wants_native and (obstacle := twins.obstacle()):
        log.info("serving with Python alone, at about half the rate", reason=obstacle)
    manager = manager or ServiceManager.of_environment(os.environ, log)
    if config.trust is not None and not _enrol(config, log, manager):
        return 1
    has_data = is_begun(config.data_dir) or is_for_takeover(config.data_dir)
    is_new = config.initial_cluster_existing and not has_data
    if is_new or os.path.exists(os.path.join(config.data_dir, JOIN)):
        joined = _joined(config, log, manager)
        if joined is None:
            return 1
        config = attrs.evolve(config, joined=joined)
    ground = OsPlatform(manager, outputs=outputs, changed_settings=changed_settings)
    return trio.run(run_member, config, log, ground)


def _enrol(config: Config, log: Logger, manager: ServiceManager) -> bool:
    """Use the token, and get a certificate; return whether the member can start."""
    from net.transport.listen import ListenError
    from server.cluster.joining import JoinError
    from server.trust.enrolment import enrol
    from server.trust.errors import TrustError

    try:
        enrol(config, log, partial(manager.starting, "joining a cluster: asking its members"))
    except (TrustError, JoinError, ListenError, OSError) as fault:
        log.fatal("cannot start", reason=str(fault))
        return False
    return True


def _joined(config: Config, log: Logger, manager: ServiceManager) -> Joined | None:
    """Return the answer of the cluster that this member joins or has joined; None on failure."""
    from server.cluster.joining import JoinError, join, remember, remembered

    async def ask(call: Callable[[], Joined]) -> Joined:
        manager.starting("joining a cluster: asking its members")
        return await trio.to_thread.run_sync(call)

    try:
        joined = remembered(config.data_dir)
        if joined is not None:
            return joined
        log.info("joining a cluster", peer_urls=config.advertise_peer)
        joined = trio.run(partial(join, config, log, in_thread=ask))
        remember(config.data_dir, joined)
    except (JoinError, OSError) as fault:
        log.fatal("cannot start", reason=str(fault))
        return None
    members = [f"{each.id:x}" for each in joined.members]
    log.info("joined", cluster=f"{joined.cluster_id:x}", member=f"{joined.member_id:x}",
             members=members)  # fmt: skip
    return joined


def announce(config: Config, log: Logger) -> None:
    """Log the start, and a notice for every setting that has no or an unexpected effect."""
    log.info(
        "starting trine",
        version=TRINE_BUILD,
        etcd_api=ETCD_VERSION,
        python=platform.python_version(),
        wire=twins.wire(),
        raft_engine=config.raft_engine,
        pid=os.getpid(),
        name=config.name,
        data_dir=config.data_dir,
        listen_client_urls=[str(url) for url in config.listen_client],
        advertise_client_urls=config.advertise_client,
        quota_backend_bytes=config.quota_bytes,
    )
    for notice in config.notices:
        log.warn(notice.message, **notice.fields)


def _refuse(*sentences: str) -> NoReturn:
    for sentence in sentences:
        click.echo(escaped_lines(f"trine serve: {sentence}"), err=True)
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
