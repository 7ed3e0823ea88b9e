"""`trine move`: moves the data of a running server to a new one.

Rule: flags of the new member are those of `trine serve`, and are checked before anything begins.
"""

from __future__ import annotations

import os
import signal
import socket
import sys
from collections.abc import Callable, Generator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Any, Final, NoReturn

import click
from attrs import evolve

from net.event_loop.founding import to_pack
from net.store.batch import Identity
from net.store.errors import StoreError
from server.cli.client import access_of, connection_options
from server.cli.keys import disk_of
from server.client.calls import Access, CallError
from server.client.snapshots import SnapshotBroken
from server.configuration.arguments import ArgumentError, ConfigFileError, read_arguments
from server.configuration.config import Config, ConfigError, configure
from server.configuration.memory import size_text
from server.configuration.preflight import address_of, preflight
from server.configuration.settings import ALL_FLAGS, gather
from server.configuration.text_file import read_text
from server.directory.neighbours import bar_etcd
from server.move.live_move import LiveMove, lift
from server.move.moving_in import MovingInError, Target
from server.move.running_etcd import MoveError
from server.move.source_service import Service, ServiceError, service_of
from server.move.sources.choice import source_of
from server.output import fail, say, tell
from server.process.peering import founding, identity_of
from server.replacement.checks import Start, Successor

_ALARM: Final = "corrupt-alarm"
_FENCES: Final = "--fence=corrupt-alarm, --fence=unit:NAME or --fence=manifest:PATH"
_OTHER_FLAGS: Final = "start it yourself after a move with --no-serve"
_NO_MEMBER: Final = Identity(1, 1)
"""The owner of the store from which a snapshot is made; a snapshot has none."""


@click.command()
@click.option(
    "--from",
    "endpoints",
    metavar="URL,URL",
    help="Members to move from, of etcd, kine, k8s-dqlite or Trine: host:port, http://, "
    "https:// or unix:// URLs.",
)
@click.option("--data-dir", help="Directory of the new member of Trine; it must be empty.")
@click.option(
    "--to",
    "snapshot",
    metavar="FILE",
    help="Write a snapshot for etcd to this file, instead of making a member of Trine.",
)
@click.option(
    "--fence",
    metavar="HOW",
    help="How to stop writes to the source. corrupt-alarm raises its alarm CORRUPT: reads go on, "
    'writes fail with "corrupt cluster", and /health fails. unit:NAME stops and disables its '
    "systemd unit. manifest:PATH hides the manifest of its static pod. Both need --source-data.",
)
@click.option(
    "--source-data",
    type=click.Path(exists=True),
    help="The source's files, which are read to their end once it has stopped: etcd's data "
    "directory, kine's SQLite file, or k8s-dqlite's storage directory.",
)
@click.option(
    "--drop-history",
    is_flag=True,
    help="Leave old versions behind, for a source whose compaction fails. Revisions stay; clients "
    "that watch from an old one list again.",
)
@click.option("--at-once", is_flag=True, help="Switch as soon as possible, without asking.")
@click.option("--serve/--no-serve", "is_served", default=True, show_default=True,
              help="Run the new member after the switch.")  # fmt: skip
@click.option(
    "--dry-run",
    is_flag=True,
    help="Print the steps, and do all that comes before the fence: copy the data, and check that "
    "the new member can take the source's place. Then delete the copy.",
)
@click.option(
    "--abort",
    is_flag=True,
    help="Undo an interrupted move, so that the source takes writes again. Refused after the "
    "switch.",
)
@connection_options
@click.argument("flags", nargs=-1, type=click.UNPROCESSED)
def move(
    endpoints: str | None,
    data_dir: str | None,
    snapshot: str | None,
    fence: str | None,
    flags: tuple[str, ...],
    *,
    at_once: bool,
    is_served: bool,
    dry_run: bool,
    abort: bool,
    cacert: str | None,
    cert: str | None,
    key: str | None,
    command_timeout: float,
    source_data: str | None = None,
    drop_history: bool = False,
) -> None:
    """Move the data of a running etcd, kine or k8s-dqlite to a new member, while clients write.

    All revisions stay as they are, so clients continue their watches. Write FLAGS of the new member
    as for trine serve, after --.
    """
    target = _target(data_dir, snapshot)
    access = partial(access_of, cacert=cacert, cert=cert, key=key, command_timeout=command_timeout)
    config = None
    with _told(target):
        if abort:
            _abort(target, lambda urls: access(endpoints=endpoints or urls))
            return
        if endpoints is None:
            raise click.UsageError("name the members to move from, with --from.")
        config = None if snapshot else _config(target.directory, flags)
        service = _service(fence, source_data)
        reached = access(endpoints=endpoints)
        drops_history = drop_history or (config is not None and config.drops_history)
        source = source_of(reached, source_data, drops_history=drops_history)
        steps = (*_fencing(service, source_data), *_ending(target, flags, is_served=is_served))
        say(_plan(source.check(), steps, is_at_once=at_once, drops_history=drops_history))
        if fence is None and not dry_run:
            raise click.UsageError(f"say how writes are to be stopped: {_FENCES}.")
        successor = None
        if config is not None:
            target = evolve(
                target, disk=disk_of(config.encryption.source), journal=config.journal_dir
            )
            successor = Successor(config, Start.NEXT if is_served else Start.LATER, _OTHER_FLAGS)
        live = LiveMove(
            reached, source, target,
            is_at_once=at_once, successor=successor, drops_history=drops_history,
        )  # fmt: skip
        with _ending_as_by_ctrl_c():
            if dry_run:
                _rehearse(live, reached.endpoints, target, config)
                return
            _move(live, reached.endpoints, service, target, config)
    if is_served and config is not None:
        _serve(config, flags)


@contextmanager
def _told(target: Target) -> Generator[None]:
    """End the command with a sentence if the block fails."""
    try:
        yield
    except KeyboardInterrupt:
        if target.is_switched:
            fail("move", f"{target.name} has the data already, and the source takes no writes.")
        fail("move", "broken off.")
    except (CallError, MoveError, MovingInError, ServiceError, SnapshotBroken, StoreError) as fault:
        fail("move", f"{str(fault).rstrip('.')}.")
    except OSError as fault:
        fail("move", f"{fault.filename or target.name}: {fault.strerror}.")


def _abort(target: Target, access: Callable[[str], Access]) -> None:
    """Take back what was broken off. `access` gets the endpoints that the move had."""
    found, lock = target.broken_off()
    source = access(",".join(found.endpoints))
    target.take_back(lambda: lift(source, found))
    lock.release()
    click.echo(f"The move to {target.name} is taken back; the source takes writes.")


def _service(fence: str | None, files: str | None) -> Service | None:
    """Return the service that --fence names. Raises click.UsageError, ServiceError."""
    if fence == _ALARM and files:
        raise click.UsageError(
            "--source-data needs --fence=unit:NAME or --fence=manifest:PATH. The alarm needs no "
            "files, and kine and k8s-dqlite have no alarms."
        )
    if fence is None or fence == _ALARM:
        return None
    kind, _, name = fence.partition(":")
    if kind not in ("unit", "manifest") or not name:
        raise click.UsageError(f"{fence!r} is not a fence: write {_FENCES}.")
    if not files:
        raise click.UsageError(
            "the last writes of a stopped source are in its files: name them with --source-data."
        )
    return service_of(kind, name)


def _target(data_dir: str | None, snapshot: str | None) -> Target:
    """Return where the data goes. Raises click.UsageError."""
    if data_dir and not snapshot:
        return Target(data_dir)
    if snapshot and not data_dir:
        return Target(f"{snapshot}.moving", snapshot)
    raise click.UsageError("say where to move: --data-dir for a member, or --to for a snapshot.")


def _config(data_dir: str, flags: tuple[str, ...]) -> Config:
    """Return the configuration of the new member. Raises click.UsageError."""
    try:
        given = read_arguments([f"--data-dir={data_dir}", *flags], ALL_FLAGS)
        settings = gather(given, os.environ, read_text)
        config = preflight(configure(settings, host=socket.gethostname(), resolve=address_of))
    except ConfigError as fault:
        raise click.UsageError(" ".join(fault.sentences)) from fault
    except (ArgumentError, ConfigFileError) as fault:
        raise click.UsageError(str(fault)) from fault
    if config.data_dir != data_dir:
        raise click.UsageError(f"the flags name another directory: {config.data_dir}.")
    if config.initial_cluster_existing or len(config.initial_cluster) > 1:
        raise click.UsageError(
            "one member takes the data, and the others join it later: leave out --initial-cluster "
            "and --initial-cluster-state."
        )
    return config


def _fencing(service: Service | None, files: str | None) -> Sequence[tuple[str, str]]:
    """Return the steps that depend on the fence."""
    if not files:
        return (
            ("fence", "the source takes no more writes, and goes on answering reads"),
            ("drain", "the last changes, and all leases"),
        )
    return (
        ("fence", f"the source stops: {service.step if service else 'say how with --fence'}"),
        ("drain", f"the last changes and all leases, from {files}"),
    )


def _ending(
    target: Target, flags: tuple[str, ...], *, is_served: bool
) -> Sequence[tuple[str, str]]:
    """Return the last steps, which depend on the target."""
    if target.snapshot:
        restore = f"etcdutl snapshot restore {target.snapshot}"
        return ("switch", f"{target.snapshot} is there"), ("serve", f"nothing; later: {restore}")
    serve = " ".join(("trine serve", f"--data-dir={target.directory}", *flags))
    return (
        ("switch", f"{target.directory} becomes the data directory of a member"),
        ("serve", serve if is_served else f"nothing, because of --no-serve; later: {serve}"),
    )


def _plan(
    source: str, ending: Sequence[tuple[str, str]], *, is_at_once: bool, drops_history: bool
) -> str:
    """Return the steps, as text."""
    copied = "the newest version of each key" if drops_history else "a snapshot"
    steps = (
        ("copy", f"{copied} of the source, whose clients go on"),
        ("follow", "its changes, until all but the last second are here"),
        ("wait", f"for {'nothing, because of --at-once' if is_at_once else 'Enter'}"),
        *ending,
    )
    return "\n".join((
        f"From {source}:",
        *(f"  {number}. {name:7} {text}" for number, (name, text) in enumerate(steps, 1)),
        "Nothing changes at the source before step 4. Until step 6 all can be taken back.",
    ))  # fmt: skip


@contextmanager
def _ending_as_by_ctrl_c() -> Generator[None]:
    """Let SIGTERM and SIGHUP raise KeyboardInterrupt: the fence and the copy must not stay."""
    endings = signal.SIGTERM, signal.SIGHUP
    before = [signal.signal(each, signal.default_int_handler) for each in endings]
    try:
        yield
    finally:
        for ending, handler in zip(endings, before, strict=True):
            signal.signal(ending, handler)


def _founding(config: Config | None) -> tuple[Identity, bytes]:
    return (_NO_MEMBER, b"") if config is None else (identity_of(config), to_pack(founding(config)))


def _rehearse(
    live: LiveMove[Any], endpoints: tuple[str, ...], target: Target, config: Config | None
) -> None:
    with target.borrowed(endpoints):
        charge = live.rehearse(*_founding(config))
    room = ""
    if config is not None:
        used, quota = size_text(charge.total_bytes), size_text(config.quota_bytes)
        room = f": the data takes up to {used} of a quota of {quota}"
    tell("move", f"the dry run found no fault{room}. Nothing was changed.")


def _move(
    live: LiveMove[Any],
    endpoints: tuple[str, ...],
    service: Service | None,
    target: Target,
    config: Config | None,
) -> None:
    record, lock = target.begin(endpoints, service)
    try:
        made = live.run(record, *_founding(config))
    finally:
        lock.release()
    then = (
        "The source is stopped and disabled" if service else "Stop the source now, and disable it"
    )
    click.echo(f"Moved to {target.name}, revision {made.revision}. {then}.")
    if config is not None and (problem := bar_etcd(target.directory)):
        tell("move", problem)


def _serve(config: Config, flags: tuple[str, ...]) -> NoReturn:
    """Replace this process by the member, once its addresses are free."""
    peers = config.listen_peer if config.listen_peer_given else ()
    urls = (*config.listen_client, *config.listen_http, *config.listen_metrics, *peers)
    addresses = [f"{url.host}:{url.port}" for url in urls if not url.path]
    # -P, or -I which implies it: a folder named server in the working directory is not Trine's.
    command = [
        sys.executable,
        "-I" if sys.flags.isolated else "-P",
        "-m",
        "server.successor",
        *addresses,
    ]
    os.execv(sys.executable, [*command, "serve", f"--data-dir={config.data_dir}", *flags])
