"""The declared interface to members: configure, run and stop one; save, check, restore snapshots.

docs/API.md has an example.
"""

import os
from collections.abc import Generator
from contextlib import contextmanager

import click

from net.backup import snapshot
from net.backup.opening import Kind, kind_of
from net.disk import Disk, RealDisk
from net.encryption.keys import KeyMissing, Keyring, KeysUnreadable
from net.encryption.source import KeySource
from net.store.encrypted_disk import with_keys
from net.store.errors import StoreError
from server.client import calls
from server.client.snapshots import SnapshotBroken, write_snapshot
from server.configuration.config import ConfigError
from server.configuration.parsing import Reader
from server.directory.checking import examine, examine_foreign
from server.embedding.configuration import Configuration, config_of, configure, settings_of
from server.embedding.member import Member, MemberError
from server.restore.new_directory import NewMember, restore_member

__all__ = [
    "ConfigError",
    "Configuration",
    "Member",
    "MemberError",
    "SnapshotError",
    "check_snapshot",
    "configure",
    "restore_snapshot",
    "save_snapshot",
]

_Path = str | os.PathLike[str]


class SnapshotError(Exception):
    """A snapshot could not be saved, read or restored. The text says why."""


def save_snapshot(
    endpoint: str,
    path: _Path,
    *,
    cacert: _Path | None = None,
    cert: _Path | None = None,
    key: _Path | None = None,
    login: tuple[str, str] | None = None,
    encryption_key_file: _Path | None = None,
    timeout_s: float = 5.0,
) -> None:
    """Save a snapshot of a running member in etcd's format, completely or not at all.

    `login` is a user's name and password. The timeout is for the member's first answer, not for the
    transfer. Raises SnapshotError.
    """
    if (cert is None) != (key is None):
        raise SnapshotError("cert and key belong together: give both")
    files = (None if each is None else os.fspath(each) for each in (cacert, cert, key))
    ca_file, cert_file, key_file = files
    access = calls.Access((endpoint,), ca_file, cert_file, key_file, timeout_s, login)
    with _reported():
        disk = _disk(encryption_key_file)
        write_snapshot(os.fspath(path), calls.snapshot(access, endpoint), _unseen, disk)


def check_snapshot(path: _Path, *, encryption_key_file: _Path | None = None) -> snapshot.Status:
    """Check a snapshot's hash and history; return its `revision`, `total_keys` and `size_bytes`.

    Raises SnapshotError if it is damaged.
    """
    file = os.fspath(path)
    with _reported():
        disk = _disk(encryption_key_file)
        status = snapshot.status(file, disk=disk)
        is_own = kind_of(file, disk) is Kind.TRINE
        found = examine(file, None, _unseen, disk) if is_own else examine_foreign(file, disk)
        if damage := [f"{each.part}: {each.what}" for each in found if each.is_damage]:
            raise SnapshotError(f"{file} is damaged: {'; '.join(damage)}")
    return status


def restore_snapshot(
    path: _Path, configuration: Configuration, *, bump_revision: int | None = None
) -> int:
    """Create the data directory of a member of a new cluster from a snapshot; return its revision.

    The configuration gives directories, cluster and keys. The revision rises above all that clients
    have seen, and the history is compacted; with `bump_revision` 0 both stay. Raises SnapshotError
    and ConfigError.
    """
    settings = settings_of(configuration.flags)
    config, read = config_of(settings), Reader(settings)
    member = NewMember(
        name=config.name,
        data_dir=config.data_dir,
        wal_dir=config.journal_dir if read.given("wal-dir") else None,
        initial_cluster=read.text("initial-cluster") if read.given("initial-cluster") else None,
        peer_urls=read.text("initial-advertise-peer-urls"),
        cluster_token=read.text("initial-cluster-token"),
    )
    with _reported():
        return restore_member(
            os.fspath(path), member, _disk_of(config.encryption.source),
            bump_revision=bump_revision, mark_compacted=bump_revision != 0,
        )  # fmt: skip


def _disk(key_file: _Path | None) -> Disk:
    if key_file == "":
        # An unset variable must not lead to a plain backup.
        raise SnapshotError("encryption_key_file is empty")
    return _disk_of(None if key_file is None else KeySource(os.fspath(key_file), ""))


def _disk_of(source: KeySource | None) -> Disk:
    return with_keys(RealDisk(), None if source is None else Keyring(source.read))


def _unseen(task: str, done: int, total: int) -> None:
    """Show no progress."""


@contextmanager
def _reported() -> Generator[None]:
    try:
        yield
    except (
        calls.CallError, click.UsageError, SnapshotBroken, StoreError, KeyMissing, KeysUnreadable,
        OSError,
    ) as fault:  # fmt: skip
        raise SnapshotError(str(fault)) from fault
