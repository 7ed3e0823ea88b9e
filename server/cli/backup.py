"""`trine backup`: lists, verifies, fetches and prunes scheduled backups.

Rule: it needs no member, because backups matter when none runs. It reads the flags, variables and
configuration file of `trine serve`.
"""

import errno
import os
import sys
import time
from collections.abc import Generator, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import partial
from tempfile import TemporaryDirectory

import click
from attrs import evolve
from rich.console import Console

from net.disk import Disk, RealDisk
from server.archive.catalogue import needless
from server.archive.reader import Archive, Point
from server.archive.storage import Storage, open_storage
from server.archive.wording import early_end
from server.cli.backup_changes import (
    fetched_point,
    stretch_document,
    stretches_table,
    verify_changes,
)
from server.cli.backup_options import (
    Command as Command,
    Flags as Flags,
    archive_options,
    flags_of_serve,
    location_of,
    settings_of,
)
from server.cli.keys import disk_of
from server.cli.times import ms_of, parse_time, time_text
from server.configuration.atomic_files import sync_directory
from server.configuration.backups import read_retention
from server.configuration.encryption import KEY_FLAGS, encryption
from server.configuration.memory import size_text
from server.configuration.parsing import Reader
from server.configuration.restoring import LATEST as LATEST
from server.destinations.catalogue import BackupFile, backups_among, expired
from server.destinations.destination import Destination
from server.destinations.errors import BackupError, reason_of
from server.doctor.wording import counted
from server.output import json_text, say, table, tell
from server.restore.sources import continuation, fetch_backup, histories_in, named_backups, point_at


@click.group()
def backup() -> None:
    """List, verify, fetch and prune scheduled backups. No member needs to run."""


@backup.command("list")
@flags_of_serve()
@click.option(
    "-w", "--write-out", type=click.Choice(["table", "json"]), default="table", show_default=True
)
@click.option("--changes", is_flag=True, help="List only the archive of changes.")
def list_backups(write_out: str, changes: bool = False, **flags: str | None) -> None:
    """List the backups, the oldest first, and from when to when their archive can restore."""
    with _storage("list", settings_of(flags)) as storage:
        found = backups_among(storage.backups.files())
        stretches = Archive(storage, RealDisk()).stretches()
    if write_out == "json":
        documents = map(stretch_document, stretches) if changes else map(_document, found)
        click.echo(json_text(list(documents)))
        return
    rows = [(one.name, _time(one), str(one.revision), size_text(one.size_bytes)) for one in found]
    tables = [] if changes else [table(("NAME", "TAKEN", "REVISION", "SIZE"), rows)]
    if changes or stretches:
        tables.append(stretches_table(stretches))
    click.echo("\n\n".join(tables))


@backup.command()
@click.argument("names", nargs=-1)
@flags_of_serve(*KEY_FLAGS)
def verify(names: Sequence[str], **flags: str | None) -> None:
    """Restore backups into a scratch store and compare hashes.

    NAMES are names from the list, or "latest"; by default all, and the archive of changes. It needs
    twice a backup's size in TMPDIR. The exit code is 1 if a backup fails or cannot be checked, or
    if there is none.
    """
    has_failed = False
    read = settings_of(flags)
    disk = disk_of(encryption(read).source)
    with _storage("verify", read) as storage:
        destination = storage.backups
        for each in named_backups(destination, names):
            try:
                with _scratch() as scratch:
                    _verified_copy(destination, each, scratch, disk)
            except _NoScratchError as fault:
                has_failed = True
                room = size_text(2 * each.size_bytes)
                remedy = f"set TMPDIR to a writable directory with {room} free"
                say(f"SKIPPED {each.name}: not checked ({fault}): {remedy}")
            except (BackupError, OSError) as fault:
                has_failed = True
                say(f"FAILED  {each.name}: {reason_of(fault)}")
            else:
                click.echo(f"ok      {each.name}: restores to revision {each.revision}")
        for is_sound, line in () if names else verify_changes(Archive(storage, disk)):
            has_failed |= not is_sound
            say(f"{'ok' if is_sound else 'FAILED':8}{line}")
    sys.exit(int(has_failed))


@backup.command()
@click.argument("words", nargs=-1, metavar="[NAME] PATH")
@click.option(
    "--at",
    metavar="TIME",
    help='The state at a time, from the archive of changes: "10m ago", "14:03", '
    '2026-12-26T14:03:00Z, or "latest".',
)
@click.option("--revision", type=click.IntRange(1), help="The state at a revision, likewise.")
@archive_options
def fetch(words: Sequence[str], at: str | None, revision: int | None, **flags: str | None) -> None:
    """Write a backup, or the state at a time or a revision, to the new file PATH, and verify it.

    NAME is a name from the list, or "latest". trine restore takes the file, or fetches by itself.
    """
    if not words or len(words[:-1]) + (at is not None) + (revision is not None) != 1:
        raise click.UsageError("give one of NAME, --at and --revision, and then PATH.")
    *names, path = words
    if names and flags["timeline"]:
        raise click.UsageError("--timeline needs --at or --revision.")
    directory = os.path.dirname(path) or "."
    if os.path.lexists(path) or not os.path.isdir(directory):
        raise click.UsageError(f"{path}: name a new file in an existing directory.")
    read = settings_of(flags)
    disk = disk_of(encryption(read).source)
    with (
        _storage("fetch", read) as storage,
        TemporaryDirectory(prefix="trine-fetch-", dir=directory) as scratch,
    ):
        if names:
            (chosen,) = named_backups(storage.backups, names)
            made = _verified_copy(storage.backups, chosen, scratch, disk)
            what = f"{chosen.name} to {path}, revision {chosen.revision}"
            more = continuation(Archive(storage, disk), chosen) if names == [LATEST] else None
            if more is not None and more.last > chosen.revision:
                tell(
                    "backup fetch",
                    f"the archive has newer data, up to revision {more.last} as of "
                    f"{time_text(more.to_ms)}: fetch it with --at latest.",
                )
        else:
            archive = Archive(storage, disk, timeline_id=flags["timeline"] or "")
            point = _point(archive, at, revision)
            made, base = fetched_point(archive, point, scratch)
            when = time_text(point.time_ms)
            what = f"{base} with its changes to {path}, revision {point.revision} as of {when}"
        os.rename(made, path)
        sync_directory(directory)
    click.echo(f"Fetched {what}")


@backup.command()
@flags_of_serve("backup-retention")
@click.option("--dry-run", is_flag=True, help="Only show what would be deleted.")
def prune(dry_run: bool, **flags: str | None) -> None:
    """Delete the backups that the retention does not keep, and the changes before the others.

    Each cluster's backups count separately, together with those that it continues after a restore.
    Its newest one always stays, and its newest three whatever their age.
    """
    read = settings_of(flags)
    if read.given("backup-retention") is None:
        read.fault("--backup-retention is missing: say how many backups to keep, or for how long.")
    retention, now_s = read_retention(read), int(time.time())
    with _storage("prune", read) as storage:
        destination = storage.backups
        found, histories = histories_in(destination)
        old = sorted(
            {one for each, earlier in histories.items()
             for one in expired(found, each, retention, now_s, earlier)}
        )  # fmt: skip
        for each in old:
            if not dry_run:
                destination.delete(each.name)
            click.echo(f"{'Would delete' if dry_run else 'Deleted'} {each.name}")
        listing = storage.listing()
        kept = [each for each in listing.backups if each not in old]
        if names := needless(evolve(listing, backups=kept), retention):
            for name in () if dry_run else names:
                storage.delete(name)
            count = counted(len(names), "file")
            click.echo(f"{'Would delete' if dry_run else 'Deleted'} {count} of their changes")
    click.echo(f"Keeping {len(found) - len(old)} of {len(found)} backups")


@contextmanager
def _storage(command: str, read: Reader) -> Generator[Storage]:
    """Yield backups and archive; end the command with a sentence if the block fails."""
    location = location_of(read)
    try:
        yield open_storage(location)
    except (BackupError, OSError) as fault:
        tell(f"backup {command}", f"{reason_of(fault)}.")
        sys.exit(1)


def _point(archive: Archive, at: str | None, revision: int | None) -> Point:
    """Return the state that --at or --revision names. Raises BackupError and click.UsageError."""
    if at is None:
        assert revision is not None, "one of both is given"
        return archive.point_of(revision)
    if at.strip().lower() == LATEST:
        point = archive.newest()
        if caution := early_end(point.time_ms, int(time.time() * 1000)):
            tell("backup fetch", caution)
        return point
    try:
        time_ms = ms_of(parse_time(at, datetime.now()))
    except ValueError as fault:
        raise click.BadParameter(f"{fault}.", param_hint="'--at'") from fault
    click.echo(f"Looking for the state at {time_text(time_ms)}")
    return point_at(archive, time_ms, partial(tell, "backup fetch"))


def _verified_copy(destination: Destination, chosen: BackupFile, scratch: str, disk: Disk) -> str:
    """Copy a backup into a directory and verify it; return its path. Raises BackupError."""
    with Console(stderr=True).status("reading") as status:
        return fetch_backup(destination, chosen, scratch, disk, status.update)


class _NoScratchError(Exception):
    """There is no place to verify a backup in, which says nothing about the backup."""


@contextmanager
def _scratch() -> Generator[str]:
    """Yield a temporary directory. Raises _NoScratchError if there is none, or if it fills up."""
    try:
        directory = TemporaryDirectory(prefix="trine-verify-")
    except OSError as fault:
        raise _NoScratchError(reason_of(fault)) from fault
    with directory as path:
        try:
            yield path
        except OSError as fault:
            if fault.errno not in (errno.ENOSPC, errno.EDQUOT):
                raise
            raise _NoScratchError(f"{os.path.dirname(path)} is full") from fault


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
