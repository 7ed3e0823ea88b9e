"""Takes over the data of an etcd that ran alone in this directory, at the first start.

    DIR/member/        etcd's files: read, never written, and locked as etcd locks them, so that
                       etcd does not start beside Trine
    DIR/taking-over/   the new store while it is made; a start after a crash makes it anew
    DIR/took-over      which transaction of etcd's database was the last; then
    DIR/format         makes the directory Trine's

Rule: the member keeps its ids, its revisions and its alarms, so clients notice nothing. A dry run
takes the same steps up to `took-over`, in a folder of its own. If etcd has run since the takeover,
there are two histories, and no member starts until an operator chose one.
"""

import os
import shutil
from collections.abc import Sequence
from contextlib import closing
from functools import partial
from typing import Final, NamedTuple

from net.backup.bbolt import Reader
from net.backup.etcd_source import DATABASE, LOG, EtcdDirectory
from net.backup.etcd_v2 import may_have_v2_keys
from net.backup.snapshot import meta_of, write_store
from net.disk import Disk, RealDisk, RealLock, hold
from net.event_loop.founding import to_pack
from net.observe.telemetry import Logger
from net.store.batch import Identity, Meta
from net.store.files import state_path, sweep
from server.configuration.atomic_files import replace_file, sync_directory
from server.configuration.config import Config
from server.configuration.data_directories import TOOK_OVER
from server.configuration.numbers import whole
from server.directory.encryption import format_text
from server.directory.refusals import RefusedToStartError
from server.replacement.account import Account, Charge
from server.replacement.checks import V2_KEYS, Predecessor, Start, Successor, findings

_WORK: Final = "taking-over"
_TRIAL: Final = "taking-over-dry-run"
_OTHER_FLAGS: Final = "take the data to another directory with trine snapshot restore"
_LINE_BYTES_MAX: Final = 100


class Prepared(NamedTuple):
    """A store with etcd's data that has passed all checks."""

    facts: Meta
    transaction: int
    charge: Charge
    warnings: Sequence[str]


def take_over(
    data: str, wal_dir: str, log: Logger, disk: Disk | None = None, *, config: Config | None = None
) -> RealLock | None:
    """Take over etcd's data if there is any, and lock it; return the lock, to hold until the end.

    `wal_dir` is looked into if etcd's log is not in its usual place. `config` is that of the
    member, which listens already. Raises RefusedToStartError, StoreError, DiskLocked while etcd
    runs, and other errors of the disk.
    """
    if not os.path.exists(os.path.join(data, DATABASE)):
        return None
    if not os.path.exists(os.path.join(data, "format")):
        new = None if config is None else Successor(config, Start.UNDER_WAY, _OTHER_FLAGS)
        disk = disk or RealDisk()
        _switch(data, _prepare(data, wal_dir, _WORK, disk, new), log, disk)
    lock = hold(os.path.join(data, DATABASE), alone=True)
    with open(os.path.join(data, TOOK_OVER), encoding="ascii", errors="replace") as file:
        known = whole(file.readline(_LINE_BYTES_MAX).strip().rpartition(" ")[2], (1 << 64) - 1)
    if known is None:
        lock.release()
        raise RefusedToStartError(
            f"{data}/{TOOK_OVER} is damaged, so it is unknown whether etcd has run here since "
            f"Trine took over. To go on with Trine's data, move {data}/member away"
        )
    if known != _transaction(data):
        lock.release()
        raise RefusedToStartError(
            f"etcd has run in {data} since Trine took it over, so there are two histories. To go "
            f"on with Trine's, move {data}/member away. To go on with etcd's, move everything else "
            "away, and start again"
        )
    return lock


def rehearse(config: Config, disk: Disk) -> Prepared:
    """Do all that `take_over` does before it changes anything, and raise what it would."""
    new = Successor(config, Start.NEXT, _OTHER_FLAGS)
    prepared = _prepare(config.data_dir, config.journal_dir, _TRIAL, disk, new)
    shutil.rmtree(os.path.join(config.data_dir, _TRIAL))
    return prepared


def _transaction(data: str) -> int:
    file = RealDisk().open(os.path.join(data, DATABASE), writable=False)
    try:
        return Reader(file).transaction
    finally:
        file.close()


def _prepare(data: str, wal_dir: str, folder: str, disk: Disk, new: Successor | None) -> Prepared:
    """Check all, and write the store into a folder of `data`; on a fault the folder goes."""
    usual, work = os.path.join(data, LOG), os.path.join(data, folder)
    log_dir = usual if os.path.isdir(usual) else wal_dir
    with closing(EtcdDirectory(disk, data, log_dir)) as source:
        _require_alone(data, source)
        members = list(source.members.values())
        left = source.torn_end, V2_KEYS if may_have_v2_keys(data, log_dir) else ""
        urls = [url for member in members for url in member.client_urls]
        old = Predecessor(client_urls=urls, is_running=False, left_behind=[e for e in left if e])
        account = Account()
        # The database alone first: to apply the log, all of it is loaded into memory.
        for rows in source.database.rows():
            account.add(rows)
        stored = source.database.facts()
        _check(data, old, new, account.charge(stored.compact_revision, len(stored.leases)))
        identity = Identity(source.log.cluster_id, source.log.member_id)
        facts = partial(meta_of, source, identity, to_pack(members))
        shutil.rmtree(work, ignore_errors=True)
        try:
            disk.make_directory(work)
            made = write_store(source, disk, work, facts, has_alarms=True, seen=account.add)
            charge = account.charge(made.compact_revision, len(source.facts().leases))
            warnings = _check(data, old, new, charge)
        except BaseException:
            shutil.rmtree(work, ignore_errors=True)
            raise
        return Prepared(made, source.database.reader.transaction, charge, warnings)


def _require_alone(data: str, source: EtcdDirectory) -> None:
    if len(source.member_ids) > 1:
        raise RefusedToStartError(
            f"{data} belongs to an etcd cluster of {len(source.member_ids)} members, of which "
            "others may have newer data. Save a snapshot of that cluster with trine snapshot "
            "save, and restore it for each new member with trine snapshot restore. If the others "
            "are lost, that command takes this directory too"
        )
    if source.members and not any(member.votes for member in source.members.values()):
        raise RefusedToStartError(f"{data} is damaged: etcd's only member is a learner")


def _check(data: str, old: Predecessor, new: Successor | None, charge: Charge) -> list[str]:
    """Return the warnings. Raises RefusedToStartError with all faults."""
    found = findings(old, new, charge)
    if faults := [each.text for each in found if each.is_fault]:
        why = "; and ".join(faults)
        raise RefusedToStartError(f"{data} is not taken over, and etcd still starts on it: {why}")
    return [each.text for each in found]


def _switch(data: str, prepared: Prepared, log: Logger, disk: Disk) -> None:
    work, made = os.path.join(data, _WORK), prepared.facts
    sweep(disk, state_path(data, 1))
    os.rename(state_path(work, 1), state_path(data, 1))
    shutil.rmtree(work)
    sync_directory(data)
    replace_file(data, TOOK_OVER, f"transaction of etcd's database: {prepared.transaction}\n")
    replace_file(data, "format", format_text(disk))
    log.info(
        "took over the data of etcd; its files are unchanged, and locked while this member runs",
        data_dir=data,
        revision=made.revision,
        member=f"{made.member_id:x}",
        cluster=f"{made.cluster_id:x}",
        way_back="trine snapshot save backup.db, then etcdutl snapshot restore backup.db",
    )
    for warning in prepared.warnings:
        log.warn(warning, data_dir=data)
