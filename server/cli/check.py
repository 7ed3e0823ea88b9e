"""`trine check`: checks a data directory, a store or a snapshot for damage.

Rule: it reads and never writes, and reports everything it finds, not only the first. A directory
whose member is running is refused: what the member is writing would look like damage.
"""

from __future__ import annotations

import fcntl
import os
import sys
from contextlib import ExitStack
from typing import Final

import click

from net.backup.opening import Kind, kind_of
from net.encryption.keys import KeyMissing
from net.store.encrypted_file import BlockDamaged
from net.store.errors import StoreError
from server.cli.keys import given_disk, key_options
from server.client.k8s_dqlite import readable
from server.directory import layout
from server.directory.checking import (
    examine,
    examine_foreign,
)
from server.output import json_text, progress, say, tell

LOCK_FILE: Final = layout.LOCK


@click.command()
@click.argument("path", type=click.Path(exists=True))
@click.option(
    "--wal-dir",
    type=click.Path(exists=True, file_okay=False),
    default=None,
    help="Directory of the journal, if the member runs with --wal-dir. [default: PATH/journal]",
)
@click.option(
    "-w", "--write-out", type=click.Choice(["simple", "json"]), default="simple", show_default=True
)
@key_options
def check(path: str, wal_dir: str | None, write_out: str) -> None:
    """Check a data directory, a store or a snapshot at PATH for damage.

    Stop the member first. PATH may also have the data of a stopped etcd, of kine, of a running
    k8s-dqlite, or a backup of microk8s dbctl. The exit code is 1 if there is damage, and 2 if a
    member is running on PATH or PATH contains no data that can be read.
    """
    if os.path.isdir(path) and _is_in_use(path):
        tell("check", f"a member is running on {path}: stop it, or save a snapshot and check that.")
        sys.exit(2)
    disk = given_disk()
    with ExitStack() as opened:
        try:
            source = opened.enter_context(readable(path))
            kind = kind_of(source, disk)
        except BlockDamaged:
            source, kind = path, Kind.TRINE  # `examine` reports it.
        except (StoreError, OSError) as fault:
            tell("check", f"{fault}.")
            sys.exit(2)
        advance = opened.enter_context(progress())
        is_own = kind is Kind.TRINE
        try:
            found = list(
                examine(source, wal_dir, advance, disk) if is_own else examine_foreign(source, disk)
            )
        except KeyMissing as fault:
            tell("check", f"{fault}.")
            sys.exit(2)
    damage = [one for one in found if one.is_damage]
    if write_out == "json":
        rows = [{"part": one.part, "what": one.what, "isDamage": one.is_damage} for one in found]
        click.echo(json_text({"path": path, "isWhole": not damage, "found": rows}))
    else:
        for one in found:
            say(f"{'DAMAGE' if one.is_damage else 'ok':<7} {one.part}: {one.what}")
        click.echo(f"{path} is {'damaged' if damage else 'whole'}.")
    sys.exit(1 if damage else 0)


def _is_in_use(directory: str) -> bool:
    """Whether a member holds the lock of a directory; the check changes nothing."""
    try:
        descriptor = os.open(os.path.join(directory, LOCK_FILE), os.O_RDONLY | os.O_CLOEXEC)
    except FileNotFoundError:
        return False
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    finally:
        os.close(descriptor)
    return False
