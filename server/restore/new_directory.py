"""Creates a new data directory from a snapshot, with the ids and options of etcdutl."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Generator
from contextlib import contextmanager
from typing import Literal, NamedTuple

import click

from core.model.members import Member
from net.backup.snapshot import (
    BUMP_REVISION,
    restore as restore_store,
)
from net.disk import Disk
from net.event_loop.founding import to_pack
from net.store.batch import Identity
from net.store.encrypted_disk import plain_of
from net.store.errors import StoreError
from net.store.meta import PREDECESSOR_NOTE, noted_id
from server.backups.succession import record_origin
from server.client.k8s_dqlite import readable
from server.configuration.atomic_files import replace_file
from server.configuration.urls import UrlError, advertised
from server.directory import identity, layout, switch
from server.directory.encryption import format_text
from server.directory.layout import Procedure
from server.directory.neighbours import bar_etcd
from server.directory.opening import Directory
from server.directory.raising import Raised, Raising, read_note, write_note
from server.directory.records import lock_directory
from server.directory.refusals import RefusedToStartError
from server.directory.state import occupant
from server.replacement.account import Account
from server.restore.cautions import above_default_quota


class NewMember(NamedTuple):
    """The member that a snapshot is restored for, as its flags describe it."""

    name: str
    data_dir: str
    wal_dir: str | None
    initial_cluster: str | None
    peer_urls: str
    cluster_token: str


def restore_member(
    path: str,
    member: NewMember,
    disk: Disk,
    *,
    bump_revision: int | None,
    mark_compacted: bool,
    is_hashed: bool = True,
    raise_to: int | Literal["now"] | None = None,
    caution: Callable[[str], None] = lambda _sentence: None,
    drops_history: bool = False,
) -> int:
    """Create a member's data directory from a snapshot; return its revision.

    Without `bump_revision`, `server.directory.raising` chooses the revision.
    Raises click.UsageError, StoreError, KeyMissing and OSError.
    """
    own, members = _new_cluster(member)
    if member.wal_dir is not None:
        _prepare_journal(member.wal_dir)
    raising = None if bump_revision is not None else Raising(
        earlier=read_note(member.data_dir),
        is_alone=len(members) == 1,
        to=None if raise_to == "now" else raise_to,
        now_ms=time.time_ns() // 1_000_000 if raise_to == "now" else None,
    )  # fmt: skip
    sources, account = list[int](), Account(drops_history=drops_history)

    def raised(revision: int) -> int:
        sources.append(revision)
        return revision + (bump_revision or 0) if raising is None else raising(revision)

    with readable(path) as source, _staged(member, disk) as stage:
        facts = restore_store(
            source,
            stage,
            identity=own,
            bump_revision=BUMP_REVISION if bump_revision is None else bump_revision,
            raised=raised,
            seen=account.add,
            mark_compacted=mark_compacted,
            is_hashed=is_hashed,
            founders=to_pack(members),
            disk=disk,
            drops_history=drops_history,
        )
        if os.path.isfile(path):
            old_id = noted_id(facts, PREDECESSOR_NOTE)
            record_origin(stage, path, sources[-1], int(time.time()), predecessor=old_id)
        replace_file(stage, layout.FORMAT, format_text(disk))
    done = Raised(source=sources[-1], revision=facts.revision)
    unnoted = write_note(member.data_dir, done) if done.revision > done.source else ""
    advice = "" if raising is None else raising.advice(done)
    unbarred = bar_etcd(member.data_dir)
    for sentence in filter(None, (unnoted, advice, unbarred, above_default_quota(account, facts))):
        caution(sentence)
    return facts.revision


@contextmanager
def _staged(member: NewMember, disk: Disk) -> Generator[str]:
    """Yield the stage of a new directory, and switch to it. Raises StoreError and OSError."""
    data, disk = member.data_dir, plain_of(disk)
    where = Directory(disk, data, member.wal_dir or os.path.join(data, layout.JOURNAL))
    try:
        begun = switch.committed(where)
        # The same command again, after a crash: no member has run on what that one staged.
        is_repeated = begun is not None and begun.by is Procedure.RESTORE
        if not is_repeated and (name := occupant(disk, data)):
            raise StoreError(
                f"{data} is not empty ({name}): this command writes a new directory only; trine "
                "restore works in place"
            )
        disk.make_directory(data)
        lock = lock_directory(disk, data)
        try:
            switch.finish(where)
            with switch.staging(where, Procedure.RESTORE) as stage:
                yield stage
                switch.switch_to(where, Procedure.RESTORE, layout.stamp_of(time.time()))
        finally:
            disk.unlink(os.path.join(data, layout.LOCK))  # A refused restore leaves nothing.
            lock.release()
    except RefusedToStartError as fault:
        raise StoreError(str(fault)) from fault


def _new_cluster(member: NewMember) -> tuple[Identity, list[Member]]:
    """Return the IDs of a restored member, and all members of its cluster."""
    founders = _founders(member.name, member.initial_cluster, member.peer_urls)
    ids = {each: identity.member_id(urls, member.cluster_token) for each, urls in founders.items()}
    members = sorted(Member(ids[each], each, tuple(urls)) for each, urls in founders.items())
    return Identity(identity.cluster_id(list(ids.values())), ids[member.name]), members


def _prepare_journal(directory: str) -> None:
    """Create the directory of the journal. Raises StoreError if it is not empty."""
    os.makedirs(directory, mode=0o700, exist_ok=True)
    held = sorted(set(os.listdir(directory)) - {layout.LOST_AND_FOUND})
    if held:
        raise StoreError(
            f"{directory} is not empty ({held[0]}): an old journal would undo the restore; move "
            "it away"
        )


def _founders(name: str, initial_cluster: str | None, advertise: str) -> dict[str, list[str]]:
    """Return the peer URLs of every member of the new cluster, by name."""
    try:
        own = [advertised(url) for url in advertise.split(",") if url.strip()]
        if initial_cluster is None:
            return {name: own}
        founders: dict[str, list[str]] = {}
        for pair in initial_cluster.split(","):
            member, separator, url = pair.strip().partition("=")
            if not separator:
                raise click.UsageError(f'--initial-cluster: "{pair}" is no pair; write name=URL.')
            founders.setdefault(member, []).append(advertised(url))
    except UrlError as fault:
        raise click.UsageError(f"{fault}.") from fault
    if name not in founders:
        raise click.UsageError(
            f'--initial-cluster: couldn\'t find local name "{name}" in the initial cluster '
            f"configuration; add {name}=URL."
        )
    return founders
