"""`trine snapshot`: saves a snapshot of a member, shows its content, creates a cluster from it.

Rule: a file under the requested name is complete. `save` writes to another name, checks the SHA-256
that the member sent, syncs and renames; a save that fails leaves nothing behind.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Literal, TypeVar

import click

from net.backup.snapshot import (
    BUMP_REVISION,
    Status,
    status as look,
)
from net.encryption.keys import KeyMissing
from net.store.errors import StoreError
from server.cli.client import access_of, access_options
from server.cli.keys import given_disk, key_options
from server.client.calls import CallError, snapshot as receive
from server.client.k8s_dqlite import readable
from server.client.snapshots import FORMAT, SnapshotBroken, write_snapshot
from server.configuration.data_directories import owner_of
from server.configuration.memory import size_text
from server.configuration.numbers import whole
from server.output import fail, json_text, progress, table, tell
from server.restore.cautions import left_behind
from server.restore.new_directory import NewMember as NewMember, restore_member as restore_member

Command = TypeVar("Command", bound=Callable[..., object])


def anew_options(command: Command) -> Command:
    """Add the options of commands that create a cluster from older data."""
    compacted = click.option(
        "--mark-compacted/--no-mark-compacted",
        default=True,
        show_default=True,
        help="Mark all history as compacted, so that clients start their watches again.",
    )
    bump = click.option(
        "--bump-revision",
        type=click.IntRange(min=0),
        default=BUMP_REVISION,
        show_default=True,
        help="How much to raise the revision, so that it exceeds all that clients have seen.",
    )
    return bump(compacted(command))


@click.group()
def snapshot() -> None:
    """Save, inspect and restore snapshots."""


@snapshot.command()
@click.argument("path", type=click.Path(dir_okay=False, writable=True))
@click.option(
    "--format",
    "file_format",
    type=click.Choice(["etcd", "trine"]),
    default="etcd",
    show_default=True,
    help="etcd: a file on which etcd starts too. trine: an SQLite file, which Trine 0.1.0 reads.",
)
@access_options
@key_options
def save(
    path: str,
    file_format: str,
    endpoints: str,
    cacert: str | None,
    cert: str | None,
    key: str | None,
    command_timeout: float,
) -> None:
    """Save a snapshot of a running member to PATH; encrypted, if keys are given."""
    disk = given_disk()
    access = access_of(
        endpoints=endpoints, cacert=cacert, cert=cert, key=key, command_timeout=command_timeout
    )
    if len(access.endpoints) != 1:
        raise click.UsageError("a snapshot comes from one member: give --endpoints only one.")
    try:
        with progress() as advance:
            metadata = (FORMAT,) if file_format == "trine" else ()
            parts = receive(access, access.endpoints[0], metadata)
            size = write_snapshot(path, parts, advance, disk)
    except CallError as fault:
        fail("snapshot save", str(fault))
    except SnapshotBroken as fault:
        fail("snapshot save", f"{access.endpoints[0]}: {fault}")
    except OSError as fault:
        fail("snapshot save", f"cannot write {path}: {fault.strerror}.")
    click.echo(f"Snapshot saved at {path} ({size_text(size)})")


@snapshot.command()
@click.argument("path", type=click.Path(exists=True))
@click.option(
    "-w", "--write-out", type=click.Choice(["table", "json"]), default="table", show_default=True
)
@key_options
def status(path: str, write_out: str) -> None:
    """Check the snapshot PATH, and show its revision and size.

    PATH may also be a snapshot or the data directory of a stopped etcd, kine's database, the
    storage directory of k8s-dqlite, or a backup of microk8s dbctl.
    """
    try:
        with readable(path) as source:
            found = look(source, disk=given_disk())
    except (StoreError, KeyMissing) as fault:
        fail("snapshot status", str(fault))
    except OSError as fault:
        fail("snapshot status", f"cannot read {fault.filename or path}: {fault.strerror}.")
    click.echo(_status_text(found, write_out))


def _status_text(found: Status, write_out: str) -> str:
    if write_out == "json":
        # The first five are etcdutl's.
        return json_text(
            {
                "hash": found.hash,
                "revision": found.revision,
                "totalKey": found.total_keys,
                "totalSize": found.size_bytes,
                "version": found.version,
                "schemaVersion": found.schema_version,
                "appliedIndex": found.index,
                "term": found.term,
                "sha256": found.sha256.hex(),
            }
        )
    columns = ("HASH", "REVISION", "TOTAL KEYS", "TOTAL SIZE", "APPLIED INDEX", "TERM", "VERSION")
    row = (
        f"{found.hash:08x}",
        str(found.revision),
        str(found.total_keys),
        size_text(found.size_bytes),
        str(found.index),
        str(found.term),
        found.version,
    )
    return table(columns, [row])


def _raise_to(_context: object, _option: object, text: str | None) -> int | Literal["now"] | None:
    if text is None or text == "now":
        return None if text is None else "now"
    if (revision := whole(text, (1 << 63) - 1)) is None:
        raise click.BadParameter('give "now", or a revision.')
    return revision


@snapshot.command(short_help="Create a data directory from the snapshot PATH.")
@click.argument("path", type=click.Path(exists=True))
@click.option("--data-dir", default=None, help="Directory to create; it must not contain data. "
              "[default: ${name}.trine]")  # fmt: skip
@click.option("--name", default="default", show_default=True, help="Name of the member.")
@click.option(
    "--initial-cluster",
    default=None,
    help="Members of the new cluster, as comma-separated name=URL pairs. "
    "[default: ${name}=${initial-advertise-peer-urls}]",
)
@click.option(
    "--initial-advertise-peer-urls",
    default="http://localhost:2380",
    show_default=True,
    help="URLs at which other members reach this one.",
)
@click.option(
    "--initial-cluster-token",
    default="etcd-cluster",
    show_default=True,
    help="Part of the new cluster's ID: it keeps clusters with the same URLs apart.",
)
@click.option(
    "--wal-dir",
    default=None,
    help="Directory for the journal, if it is not in the data directory; it must be empty.",
)
@click.option(
    "--skip-hash-check",
    is_flag=True,
    help="Accept a file without a hash: a copy of the database of a stopped member, which is "
    "state-N.db of Trine and member/snap/db of etcd.",
)
@click.option("--initial-memory-map-size", type=int, hidden=True, help="etcdutl's; no effect.")
@click.option(
    "--bump-revision",
    type=click.IntRange(min=0),
    default=None,
    help="How much to raise the revision, so that it exceeds all that clients have seen.  "
    f"[default: {BUMP_REVISION}, from the data's revision or from that of an earlier restore into "
    "--data-dir; 0 for a data directory, which has all that they saw]",
)
@click.option(
    "--raise-to",
    metavar="now|REVISION",
    callback=_raise_to,
    help="Instead: begin at this revision. now takes one from the clock, which is above those of "
    "all earlier restores on any machine; give the other members the revision that it prints.",
)
@click.option(
    "--mark-compacted/--no-mark-compacted",
    default=None,
    help="Mark all history as compacted, so that clients start their watches again.  "
    "[default: --mark-compacted; --no-mark-compacted for a data directory]",
)
@click.option(
    "--drop-history",
    is_flag=True,
    help="Leave old versions behind, for a source whose compaction fails. The revision stays, "
    "unless you raise it; clients that watch from an old one list again.",
)
@key_options
def restore(
    path: str,
    data_dir: str | None,
    wal_dir: str | None,
    skip_hash_check: bool,
    initial_memory_map_size: int | None,
    name: str,
    initial_cluster: str | None,
    initial_advertise_peer_urls: str,
    initial_cluster_token: str,
    bump_revision: int | None,
    mark_compacted: bool | None,
    raise_to: int | Literal["now"] | None = None,
    drop_history: bool = False,
) -> None:
    """Create the data directory of a new cluster from the snapshot PATH.

    PATH may be a snapshot of Trine or etcd, the data directory of a stopped etcd, kine's database,
    the storage directory of k8s-dqlite, or a backup of microk8s dbctl.

    To restore a member in place, with its own settings, use trine restore instead.

    For a cluster of several members run this once for each, with the same --initial-cluster and
    --initial-cluster-token, and its own --name and --initial-advertise-peer-urls. Then start all
    of them with their usual flags.
    """
    del initial_memory_map_size  # bbolt's; runbooks of etcdutl may have it.
    is_directory = owner_of(path) == "etcd"
    if raise_to is not None and bump_revision is not None:
        raise click.UsageError("give --raise-to or --bump-revision, not both.")
    if drop_history and mark_compacted is False:
        raise click.UsageError("--drop-history compacts all: leave out --no-mark-compacted.")
    if (is_directory or drop_history) and raise_to is None and bump_revision is None:
        bump_revision = 0
    if mark_compacted is None:
        mark_compacted = bump_revision != 0 or not is_directory
    directory = data_dir or f"{name}.trine"
    member = NewMember(
        name, directory, wal_dir, initial_cluster, initial_advertise_peer_urls,
        initial_cluster_token,
    )  # fmt: skip
    try:
        cautions = list(left_behind(path, given_disk()))
        revision = restore_member(
            path, member, given_disk(),
            bump_revision=bump_revision, mark_compacted=mark_compacted,
            is_hashed=not skip_hash_check, raise_to=raise_to, caution=cautions.append,
            drops_history=drop_history,
        )  # fmt: skip
    except (StoreError, KeyMissing) as fault:
        fail("snapshot restore", str(fault))
    except OSError as fault:
        fail("snapshot restore", f"cannot write {fault.filename or directory}: {fault.strerror}.")
    click.echo(f"Restored {path} to {directory}, revision {revision}")
    for sentence in cautions:
        tell("snapshot restore", sentence)
