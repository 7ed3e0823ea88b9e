"""`trine backup`: lists, verifies, fetches and prunes scheduled backups.

Rule: it needs no member, because backups matter when none runs. It reads the flags, variables and
configuration file of `trine serve`.
"""

import os
import sys
import time
from collections.abc import Callable, Generator, Mapping, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime
from tempfile import TemporaryDirectory
from typing import Final, TypeAlias, TypeVar

import click
from rich.console import Console

from net.disk import Disk
from net.encryption.keys import KeyMissing
from net.store.errors import StoreError
from server.backups import verifying
from server.backups.catalogue import BackupFile, backups_among, expired
from server.backups.destination import Destination, open_destination
from server.backups.errors import BackupError, reason_of
from server.backups.succession import predecessors, successions_among
from server.cli.keys import disk_of
from server.cli.output import json_text, progress, say, table, tell
from server.configuration.arguments import ConfigFileError, Setting
from server.configuration.atomic_files import sync_directory
from server.configuration.backups import S3_FLAGS, read_location, read_retention
from server.configuration.encryption import KEY_FLAGS, encryption
from server.configuration.flags import variable
from server.configuration.memory import size_text
from server.configuration.parsing import Reader
from server.configuration.settings import ALL_FLAGS, Settings, gather
from server.configuration.text_file import read_text

LATEST: Final = "latest"
Flags: TypeAlias = Mapping[str, str | None]
Command = TypeVar("Command", bound=Callable[..., object])


def _flags_of_serve(*more: str) -> Callable[[Command], Command]:
    """Add the options that name the destination, and more flags of `trine serve`."""

    def add(command: Command) -> Command:
        for name in reversed(("backup-dir", *more, *S3_FLAGS)):
            flag = ALL_FLAGS[name]
            text = f"{flag.help}  [env: {variable(flag)}]"
            command = click.option(f"--{name}", help=text)(command)
        text = "Configuration file of a member, for the settings that no flag gives."
        return click.option("--config-file", help=text)(command)

    return add


@click.group()
def backup() -> None:
    """List, verify, fetch and prune scheduled backups. No member needs to run."""


@backup.command("list")
@_flags_of_serve()
@click.option(
    "-w", "--write-out", type=click.Choice(["table", "json"]), default="table", show_default=True
)
def list_backups(write_out: str, **flags: str | None) -> None:
    """List the backups, the oldest first."""
    with _destination("list", _settings(flags)) as destination:
        found = backups_among(destination.files())
    if write_out == "json":
        click.echo(json_text([_document(each) for each in found]))
        return
    rows = [(one.name, _time(one), str(one.revision), size_text(one.size_bytes)) for one in found]
    click.echo(table(("NAME", "TAKEN", "REVISION", "SIZE"), rows))


@backup.command()
@click.argument("names", nargs=-1)
@_flags_of_serve(*KEY_FLAGS)
def verify(names: Sequence[str], **flags: str | None) -> None:
    """Restore backups into a scratch store and compare hashes.

    NAMES are names from the list, or "latest"; by default all. It needs twice a backup's size in
    TMPDIR. The exit code is 1 if a backup fails, or if there is none.
    """
    has_failed = False
    read = _settings(flags)
    disk = disk_of(encryption(read).source)
    with _destination("verify", read) as destination:
        for each in _named(destination, names):
            try:
                with TemporaryDirectory(prefix="trine-verify-") as scratch:
                    _verified_copy(destination, each, scratch, disk)
            except (BackupError, OSError) as fault:
                has_failed = True
                say(f"FAILED  {each.name}: {reason_of(fault)}")
            else:
                click.echo(f"ok      {each.name}: restores to revision {each.revision}")
    sys.exit(int(has_failed))


@backup.command()
@click.argument("name")
@click.argument("path", type=click.Path(dir_okay=False))
@_flags_of_serve(*KEY_FLAGS)
def fetch(name: str, path: str, **flags: str | None) -> None:
    """Verify a backup and copy it to the new file PATH.

    NAME is a name from the list, or "latest". Restore the file with: trine snapshot restore
    """
    directory = os.path.dirname(path) or "."
    if os.path.lexists(path) or not os.path.isdir(directory):
        raise click.UsageError(f"{path}: name a new file in an existing directory.")
    read = _settings(flags)
    disk = disk_of(encryption(read).source)
    with _destination("fetch", read) as destination:
        (chosen,) = _named(destination, [name])
        with TemporaryDirectory(prefix="trine-fetch-", dir=directory) as scratch:
            os.rename(_verified_copy(destination, chosen, scratch, disk), path)
        sync_directory(directory)
    click.echo(f"Fetched {chosen.name} to {path}, revision {chosen.revision}")


@backup.command()
@_flags_of_serve("backup-retention")
@click.option("--dry-run", is_flag=True, help="Only show what would be deleted.")
def prune(dry_run: bool, **flags: str | None) -> None:
    """Delete the backups that the retention does not keep.

    Each cluster's backups count separately, together with those that it continues after a restore.
    Its newest one always stays, and its newest three whatever their age.
    """
    read = _settings(flags)
    if read.given("backup-retention") is None:
        read.fault("--backup-retention is missing: say how many backups to keep, or for how long.")
    retention, now_s = read_retention(read), int(time.time())
    with _destination("prune", read) as destination:
        found, histories = _histories(destination)
        old = sorted(
            {one for each, earlier in histories.items()
             for one in expired(found, each, retention, now_s, earlier)}
        )  # fmt: skip
        for each in old:
            if not dry_run:
                destination.delete(each.name)
            click.echo(f"{'Would delete' if dry_run else 'Deleted'} {each.name}")
    click.echo(f"Keeping {len(found) - len(old)} of {len(found)} backups")


def _settings(flags: Flags) -> Reader:
    """Return the settings. Unlike a member's flags, these override the configuration file."""
    texts = {name.replace("_", "-"): text for name, text in flags.items() if text is not None}
    given = {name: Setting(text, f"--{name}={text}") for name, text in texts.items()}
    try:
        return Reader(Settings({**gather(given, os.environ, read_text).given, **given}))
    except ConfigFileError as fault:
        raise click.UsageError(str(fault)) from fault


@contextmanager
def _destination(command: str, read: Reader) -> Generator[Destination]:
    """Yield the destination; end the command with a sentence if the block fails."""
    location = read_location(read)
    if read.faults:
        raise click.UsageError("\n".join(read.faults))
    try:
        yield open_destination(location)
    except (BackupError, OSError) as fault:
        tell(f"backup {command}", f"{reason_of(fault)}.")
        sys.exit(1)


def _histories(destination: Destination) -> tuple[list[BackupFile], dict[int, frozenset[int]]]:
    """Return all backups, and each cluster that no other continues, with its predecessors."""
    files = destination.files()
    found, successions = backups_among(files), successions_among(files)
    histories: dict[int, frozenset[int]] = {}
    for each in dict.fromkeys(one.cluster_id for one in reversed(found)):
        if not any(each in earlier for earlier in histories.values()):
            histories[each] = predecessors(each, successions, found)
    return found, histories


def _named(destination: Destination, names: Sequence[str]) -> list[BackupFile]:
    """Return the backups of these names; all without names. Raises BackupError."""
    found, histories = _histories(destination)
    if not found:
        raise BackupError("there is no backup; if each member has its own directory, try theirs")
    is_one_history = len(histories) == 1 and all(
        each.revision <= found[-1].revision for each in found
    )
    if LATEST in names and not is_one_history:
        raise BackupError(
            f'"{LATEST}" is ambiguous: the backups are of several clusters, or an older one has a '
            "higher revision; choose a name from: trine backup list"
        )
    by_name = {LATEST: found[-1], **{each.name: each for each in found}}
    if missing := [name for name in names if name not in by_name]:
        raise BackupError(f"there is no backup {missing[0]!r}: see trine backup list")
    return [by_name[name] for name in names] or found


def _verified_copy(destination: Destination, chosen: BackupFile, scratch: str, disk: Disk) -> str:
    """Copy a backup into a directory and verify it; return its path. Raises BackupError."""
    path = os.path.join(scratch, chosen.name)
    with progress() as advance, open(path, "xb") as file:
        for piece in destination.read(chosen.name):
            file.write(piece)
            advance("reading", file.tell(), chosen.size_bytes)
        file.flush()
        os.fsync(file.fileno())
    try:
        with Console(stderr=True).status("verifying") as status:
            verifying.verify(path, chosen.content_hash, scratch, status.update, disk=disk)
    except (StoreError, KeyMissing) as fault:
        raise BackupError(str(fault).replace(path, "the file")) from fault
    return path


def _time(one: BackupFile) -> str:
    return datetime.fromtimestamp(one.taken_s, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def _document(one: BackupFile) -> dict[str, object]:
    return {
        "name": one.name,
        "taken": _time(one),
        "cluster": f"{one.cluster_id:x}",
        "revision": one.revision,
        "hash": one.content_hash,
        "size": one.size_bytes,
    }
