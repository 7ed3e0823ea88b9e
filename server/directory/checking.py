"""Looks for damage in a data directory, a store or a snapshot, and writes nothing."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import closing
from typing import Final

import attrs

from core.model.members import BrokenMemberError, from_rows
from core.mvcc.loading import BrokenStateError, load
from net import journal
from net.backup import snapshot
from net.backup.etcd_source import EtcdDirectory
from net.backup.opening import has_hash, open_source
from net.disk import Disk, RealDisk
from net.observe.excerpts import excerpt
from net.store import check as store_check
from net.store.encrypted_disk import keyring_of, require_store_keys
from net.store.errors import StoreError
from server.directory import layout
from server.directory.opening import state_faults
from server.output import Advance

JOURNAL_DIRECTORY: Final = layout.JOURNAL


@attrs.frozen
class Found:
    """One finding: in which part, and whether it is damage or only information."""

    part: str
    what: str
    is_damage: bool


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


def examine(
    path: str, wal_dir: str | None, advance: Advance, disk: Disk | None = None
) -> Iterator[Found]:
    """Yield what is found in a data directory or in one file. Raises KeyMissing."""
    disk = disk or RealDisk()
    if os.path.isdir(path):
        require_store_keys(disk, path)
        yield from _store(path, advance, disk)
        yield from journal_findings(wal_dir or os.path.join(path, JOURNAL_DIRECTORY), disk)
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


def journal_findings(directory: str, disk: Disk) -> Iterator[Found]:
    """Yield what a check of the journal finds."""
    if not os.path.isdir(directory):
        what = f"{directory} is missing: normal after a restore, else the newest changes are lost"
        yield Found("journal", what, is_damage=False)
        return
    for finding in journal.inspect(RealDisk(), directory, keyring_of(disk)):
        what = f"{os.path.basename(finding.path)} at {finding.offset}: {finding.text}"
        yield Found("journal", what, is_damage=finding.is_damage)
