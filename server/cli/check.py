"""`trine check`: checks a data directory, a store or a snapshot for damage.

Rule: it reads and never writes, and reports everything it finds, not only the first. A directory
whose member is running is refused: what the member is writing would look like damage.
"""

from __future__ import annotations

import fcntl
import os
import sys
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing
from typing import Final

import attrs
import click

from core.model.members import BrokenMemberError, from_rows
from core.mvcc.loading import BrokenStateError, load
from net import journal
from net.backup import snapshot
from net.backup.etcd_source import EtcdDirectory
from net.backup.opening import Kind, has_hash, kind_of, open_source
from net.disk import Disk, RealDisk
from net.encryption.keys import KeyMissing
from net.observe.excerpts import excerpt
from net.store import check as store_check
from net.store.encrypted_disk import keyring_of, require_store_keys
from net.store.encrypted_file import BlockDamaged
from net.store.errors import StoreError
from server.cli.k8s_dqlite import readable
from server.cli.keys import given_disk, key_options
from server.cli.output import Advance, json_text, progress, say, tell
from server.directory.opening import state_faults

JOURNAL_DIRECTORY: Final = "journal"
LOCK_FILE: Final = "LOCK"


@attrs.frozen
class Found:
    """One finding: in which part, and whether it is damage or only information."""

    part: str
    what: str
    is_damage: bool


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


def member_faults(rows: Sequence[tuple[int, bytes]]) -> Iterator[str]:
    """Yield errors in a store's member list: each must be readable, and at least one a voter."""
    try:
        members, _ = from_rows(rows)
    except BrokenMemberError as error:
        yield str(error)
        return
    if members and not any(member.votes for member in members.values()):
        yield f"no voter among {len(members)} members"


def examine_foreign(path: str, disk: Disk) -> Iterator[Found]:
    """Check data of etcd, kine or k8s-dqlite; yield the findings."""
    is_hashed = os.path.isfile(path) and has_hash(path, disk)
    try:
        with closing(open_source(path, disk, is_hashed=is_hashed)) as source:
            rows = list(source.rows())
            state, _ = load(source.facts(), rows)
            if isinstance(source, EtcdDirectory) and source.torn_end:
                yield Found("log", source.torn_end, is_damage=source.may_lack_commits)
    except StoreError as fault:
        yield Found("data", str(fault), is_damage=True)
        return
    except BrokenStateError as fault:
        yield Found("data", excerpt(str(fault)), is_damage=True)
        return
    what = f"{len(state.index.live)} keys at revision {state.revision}, with a consistent history"
    yield Found(source.name, what, is_damage=False)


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


def examine(
    path: str, wal_dir: str | None, advance: Advance, disk: Disk | None = None
) -> Iterator[Found]:
    """Yield what is found in a data directory or in one file. Raises KeyMissing."""
    disk = disk or RealDisk()
    if os.path.isdir(path):
        require_store_keys(disk, path)
        yield from _store(path, advance, disk)
        yield from _journal(wal_dir or os.path.join(path, JOURNAL_DIRECTORY), disk)
        return
    try:
        with closing(disk.open(path, writable=False)) as file:
            is_store = path.endswith(".db") and file.size_bytes() % 512 == 0
        digest = None if is_store else snapshot.verify(path, disk=disk)
    except StoreError as fault:
        yield Found("snapshot", str(fault), is_damage=True)
        return
    if digest is not None:
        yield Found("snapshot", f"its SHA-256 matches: {digest.hex()}", is_damage=False)
    yield from _store(path, advance, disk)


def _store(path: str, advance: Advance, disk: Disk) -> Iterator[Found]:
    notes: list[str] = []
    findings = store_check.check(
        path,
        progress=advance,
        disk=disk,
        members=member_faults,
        state=state_faults,
        note=notes.append,
    )
    yield from (Found("store pages", note, is_damage=False) for note in notes)
    for finding in findings:
        yield Found(f"store {finding.check}", finding.what, is_damage=True)
    if not findings:
        yield Found("store", "pages, structure and history are consistent", is_damage=False)


def _journal(directory: str, disk: Disk) -> Iterator[Found]:
    if not os.path.isdir(directory):
        what = f"{directory} is missing: normal after a restore, else the newest changes are lost"
        yield Found("journal", what, is_damage=False)
        return
    for finding in journal.inspect(RealDisk(), directory, keyring_of(disk)):
        what = f"{os.path.basename(finding.path)} at {finding.offset}: {finding.text}"
        yield Found("journal", what, is_damage=finding.is_damage)
