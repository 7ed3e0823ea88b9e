"""The options with which a command names backups and their archive of changes.

Rule: they are the flags, variables and configuration file of `trine serve`.
"""

import os
from collections.abc import Callable, Mapping
from typing import TypeAlias, TypeVar

import click

from server.archive.catalogue import ChangesFile
from server.archive.reader import Archive
from server.archive.storage import open_storage
from server.cli.keys import disk_of
from server.configuration.arguments import ConfigFileError, Setting
from server.configuration.backups import S3_FLAGS, Location, read_location
from server.configuration.encryption import KEY_FLAGS, encryption
from server.configuration.flags import variable
from server.configuration.parsing import Reader
from server.configuration.settings import ALL_FLAGS, Settings, gather
from server.configuration.text_file import read_text

Flags: TypeAlias = Mapping[str, str | None]
Command = TypeVar("Command", bound=Callable[..., object])


def flags_of_serve(*more: str) -> Callable[[Command], Command]:
    """Add the options that name the destination, and more flags of `trine serve`."""

    def add(command: Command) -> Command:
        for name in reversed(("backup-dir", *more, *S3_FLAGS)):
            flag = ALL_FLAGS[name]
            text = f"{flag.help}  [env: {variable(flag)}]"
            command = click.option(f"--{name}", help=text)(command)
        text = "Configuration file of a member, for the settings that no flag gives."
        return click.option("--config-file", help=text)(command)

    return add


def archive_options(command: Command) -> Command:
    """Add the options that `open_archive` takes."""
    text = "Read only this timeline of trine backup list, if several have a time or a revision."
    return flags_of_serve(*KEY_FLAGS)(click.option("--timeline", metavar="ID", help=text)(command))


def settings_of(flags: Flags) -> Reader:
    """Return the settings. Unlike a member's flags, these override the configuration file."""
    texts = {name.replace("_", "-"): text for name, text in flags.items() if text is not None}
    texts.pop("timeline", None)
    given = {name: Setting(text, f"--{name}={text}") for name, text in texts.items()}
    try:
        return Reader(Settings({**gather(given, os.environ, read_text).given, **given}))
    except ConfigFileError as fault:
        raise click.UsageError(str(fault)) from fault


def location_of(read: Reader) -> Location:
    """Return the destination. Raises click.UsageError with all faults of the settings so far."""
    location = read_location(read)
    if read.faults:
        raise click.UsageError("\n".join(read.faults))
    return location


def open_archive(
    flags: Flags,
    cluster_id: int = 0,
    lineage: int | None = None,
    on_file: Callable[[ChangesFile], None] = lambda _: None,
) -> Archive | None:
    """Return the archive that `archive_options` name; None if nothing names a destination.

    Raises click.UsageError, BackupError and OSError.
    """
    read = settings_of(flags)
    if not read.text("backup-dir"):
        return None
    disk, timeline_id = disk_of(encryption(read).source), flags.get("timeline") or ""
    storage = open_storage(location_of(read))
    return Archive(
        storage,
        disk,
        cluster_id=cluster_id,
        lineage=lineage,
        timeline_id=timeline_id,
        on_file=on_file,
    )
