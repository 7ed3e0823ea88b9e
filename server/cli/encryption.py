"""`trine encryption`: makes keys, shows which keys files need, encrypts and decrypts offline.

Rule: no command removes a key, or overwrites a snapshot.
"""

from __future__ import annotations

import os
import shlex
import sys
from collections.abc import Generator
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path

import click

from net.backup.snapshot import verify
from net.disk import Disk, DiskLocked, RealDisk
from net.encryption.cipher import KEY_BYTES
from net.encryption.keys import Key, KeysUnreadable
from net.encryption.source import KeySource
from net.journal import JournalDamaged, JournalUnreadable
from net.store import files
from net.store.conversion import convert_file
from net.store.encrypted_disk import EncryptedDisk, keyring_of, require_store_keys
from net.store.errors import StoreError
from server.cli.keys import given_disk, key_options
from server.cli.service import installed_service
from server.directory import encryption as directory, layout
from server.directory.opening import state_faults
from server.encryption.inventory import DAMAGED, PLAIN, keys_needed
from server.output import fail, json_text, progress, table


@click.group()
def encryption() -> None:
    """Make keys for encryption at rest, show which keys files need, and decrypt."""


@encryption.command("add-key", short_help="Put a new key at the top of the key file FILE.")
@click.argument("file", type=click.Path(dir_okay=False, allow_dash=True))
def add_key(file: str) -> None:
    """Put a new random key at the top of the key file FILE, which is created if needed.

    Members that read the file rotate to this key. With - as FILE the key is only printed.
    """
    key = Key(os.urandom(KEY_BYTES))
    if file == "-":
        click.echo(key.line(), nl=False)
        return
    with _told("add-key"):
        _prepend(os.path.realpath(file), key)
    click.echo(f"Added key {key.id} to {file}. Keep a copy: without the key the data is lost.")
    service = installed_service()
    if service is not None and not service.can_read(file):
        click.echo(f"The service cannot read it yet: chown {service.user} {shlex.quote(file)}")


def _prepend(path: str, key: Key) -> None:
    """Replace a key file atomically; it keeps its owner and permissions."""
    disk, new = RealDisk(), f"{path}.new"
    if disk.exists(new):
        fail("encryption add-key", f"{new} exists: if no other add-key is running, delete it.")
    # Created first and exclusively: of two commands at a time, one would lose the other's key.
    with closing(disk.create(new)) as file:
        try:
            text = b""
            if disk.exists(path):
                before = os.stat(path)
                if before.st_size:
                    KeySource(path).read()
                with open(path, "rb") as old:
                    text = old.read().removeprefix(b"\xef\xbb\xbf")
                os.chown(new, before.st_uid, before.st_gid)
                os.chmod(new, before.st_mode & 0o770)
            file.write(0, key.line().encode() + text)
            file.datasync()
            disk.rename(new, path)
        except BaseException:
            disk.unlink(new)
            raise
    files.sync_parent(disk, path)


@encryption.command(short_help="Show which key each file at or below PATHS needs.")
@click.argument("paths", nargs=-1, required=True, type=click.Path(exists=True))
@click.option(
    "-w", "--write-out", type=click.Choice(["table", "json"]), default="table", show_default=True
)
@key_options
def status(paths: tuple[str, ...], write_out: str) -> None:
    """Show which key each file at or below PATHS needs: data directories, snapshots, backups.

    A member may be running. If keys are given, it also tells which of them no file needs, and the
    exit code is 1 if a file needs another one.
    """
    keyring = keyring_of(given_disk())
    needed = dict(found for path in paths for found in keys_needed(path))
    if not needed:
        fail("encryption status", "these paths have no store, journal or snapshot.", 2)
    given = [] if keyring is None else [key.id for key in keyring.keys]
    unneeded = [key for key in given[1:] if key not in needed.values()]
    missing = sorted(set(needed.values()) - {*given, PLAIN, DAMAGED}) if given else []
    if write_out == "json":
        click.echo(json_text({"files": needed, "unneededKeys": unneeded, "missingKeys": missing}))
    else:
        rows = [(path if path.isprintable() else ascii(path), key) for path, key in needed.items()]
        click.echo(table(("FILE", "KEY"), rows))
        for key in given:
            role = "not needed by these files" if key in unneeded else "still needed"
            click.echo(f"Key {key} is {'the current key' if key == given[0] else role}.")
        for key in missing:
            click.echo(f"Key {key} is needed, and is not among the given keys.")
    sys.exit(1 if missing else 0)


@encryption.command(short_help="Copy the snapshot PATH, encrypted with the first key.")
@click.argument("path", type=click.Path(exists=True, dir_okay=False))
@click.option("--to", required=True, metavar="FILE", help="Name of the copy.")
@key_options
def encrypt(path: str, to: str) -> None:
    """Copy the snapshot or backup PATH, plain or encrypted, to a file under the first key.

    A data directory needs no command: a member that starts with keys encrypts it.
    """
    disk = _disk_with_keys()
    _copy("encrypt", disk, path, disk, to)
    click.echo(f"Encrypted {path} to {to}, with key {disk.keyring.current_id}")


@encryption.command(short_help="Decrypt a data directory in place, or a snapshot to a copy.")
@click.argument("path", type=click.Path(exists=True))
@click.option("--to", metavar="FILE", help="Name of the plain copy of a snapshot.")
@click.option(
    "--wal-dir",
    type=click.Path(exists=True, file_okay=False),
    help="Directory of the journal, if the member runs with --wal-dir. [default: PATH/journal]",
)
@key_options
def decrypt(path: str, to: str | None, wal_dir: str | None) -> None:
    """Decrypt the data directory PATH of a stopped member, or copy the snapshot PATH plain.

    If it is interrupted, run it again.
    """
    if os.path.isdir(path) != (to is None):
        raise click.UsageError("a snapshot needs --to; a data directory is decrypted in place.")
    disk = _disk_with_keys()
    if to is not None:
        _copy("decrypt", disk, path, disk.plain, to)
        click.echo(f"Decrypted {path} to {to}")
        return
    _require_encrypted(path)
    with _told("decrypt"), progress() as advance:
        lock = disk.lock(os.path.join(path, layout.LOCK))
        try:
            require_store_keys(disk, path)
            journal = wal_dir or os.path.join(path, layout.JOURNAL)
            directory.decrypt(disk, path, journal, state_faults, partial(advance, "decrypting"))
        finally:
            lock.release()
    click.echo(f"Decrypted {path}. Start its member without keys, or it encrypts the data again.")


def _require_encrypted(path: str) -> None:
    """Refuse anything but an encrypted data directory of this user."""
    marker = Path(path, layout.FORMAT)
    if not marker.is_file() or marker.read_bytes() != directory.ENCRYPTED_TEXT.encode():
        fail("encryption decrypt", f"{path} is not an encrypted data directory.", 2)
    if (owner := marker.stat().st_uid) != os.geteuid():
        fail(
            "encryption decrypt",
            f"run this as user {owner}, or the member cannot read the new files.",
            2,
        )


def _copy(command: str, source: Disk, path: str, target: Disk, to: str) -> None:
    if os.path.lexists(to):
        fail(f"encryption {command}", f"{to} exists: give a new name.", 2)
    with _told(command), progress() as advance:
        verify(path, disk=source)
        report = partial(advance, f"{command}ing")
        convert_file(source, path, target, to, unfinished=f"{to}.part", report=report)


def _disk_with_keys() -> EncryptedDisk:
    disk = given_disk()
    if not isinstance(disk, EncryptedDisk):
        raise click.UsageError("give --encryption-key-file or --encryption-key-command.")
    return disk


@contextmanager
def _told(command: str) -> Generator[None]:
    """End the command with a sentence if the block fails."""
    try:
        yield
    except DiskLocked as fault:
        fail(
            f"encryption {command}",
            f"a member is running on {os.path.dirname(fault.filename)}: stop it.",
            2,
        )
    except (StoreError, JournalDamaged, JournalUnreadable, KeysUnreadable) as fault:
        fail(f"encryption {command}", f"{fault}.")
