"""Takes over etcd's data in this directory, at a start. It fills the stage of a switch.

    etcd's folder `member`             without data of Trine       beside data of Trine
    an etcd ran on it alone            is taken over               two histories: no start
    it ran in a cluster of several     only if forced to be alone  two histories: no start
    etcdutl has just restored it       is taken over               is taken over

Rule: the member keeps its ids, its revisions and its alarms, so clients notice nothing. etcd's
files are never written. They move aside with the old data, so a job that copies them fails. A dry
run takes the same steps up to the commit, in a folder of its own.
"""

import os.path
import time
from collections.abc import Sequence
from contextlib import ExitStack, closing
from typing import Final, NamedTuple

from core.model.members import Member, MemberRole
from net.backup.bbolt import Reader
from net.backup.etcd_source import DATABASE, LOG, EtcdDirectory
from net.backup.etcd_v2 import may_have_v2_keys
from net.backup.protection import Protection, noted_protection
from net.backup.snapshot import ContentDigest, lineage_notes, meta_of, write_store
from net.disk import Disk, RealDisk, RealLock, hold, hold_on, is_folder
from net.event_loop.founding import to_pack
from net.observe.telemetry import Logger
from net.store import meta
from net.store.batch import ChangeRow, Identity, Meta
from net.store.encrypted_disk import plain_of, vfs_of
from net.store.errors import StoreError
from net.store.files import generations
from server.configuration.config import Config
from server.configuration.numbers import whole
from server.directory import layout, switch
from server.directory.disaster_recovery import stored_in
from server.directory.encryption import format_text
from server.directory.layout import ETCD_FOLDER, Procedure
from server.directory.opening import Directory
from server.directory.origin import Origin, write_origin
from server.directory.protection import offer_of
from server.directory.records import lock_directory, read_text, remove, write_text
from server.directory.refusals import RefusedToStartError
from server.directory.settling import settle
from server.directory.state import inspect, was_restored_by_etcdutl
from server.remedies import (
    RESTORE,
    Action,
    Loss,
    Remedy,
    Step,
    When,
    Who,
    by_hand,
    do,
)
from server.replacement.account import Account, Charge
from server.replacement.checks import V2_KEYS, Predecessor, Start, Successor, findings

_OTHER_FLAGS: Final = "take the data to another directory with trine snapshot restore"


class Prepared(NamedTuple):
    """A store with etcd's data that has passed all checks."""

    facts: Meta
    transaction: int
    charge: Charge
    warnings: Sequence[str]


def take_over(
    data: str, wal_dir: str, log: Logger, disk: Disk | None = None, *, config: Config | None = None
) -> RealLock | None:
    """Take over etcd's data on the real disk, if there is any, as `take_over_in` does.

    Return a lock on etcd's database in its new place, to hold until the end.
    """
    disk = disk or RealDisk()
    where = Directory(disk, data, wal_dir or os.path.join(data, layout.JOURNAL), vfs_of(disk))
    aside = take_over_in(where, log, int(time.time()), config)
    database = os.path.join(aside, DATABASE)
    return hold(database, alone=True) if aside and os.path.exists(database) else None


def take_over_in(where: Directory, log: Logger, now_s: int, config: Config | None = None) -> str:
    """Take over etcd's data; return the folder with its files, or "" if there were none.

    The journal's directory is looked into if etcd's log is not in its usual place. `config` is that
    of the member, which listens already. Raises RefusedToStartError, StoreError, DiskLocked while
    etcd or a member runs, and other errors of the disk.
    """
    disk, data, stamp = plain_of(where.disk), where.data, layout.stamp_of(now_s)
    if not disk.exists(database := f"{data}/{DATABASE}"):
        return ""
    with ExitStack() as held:
        had_lock = disk.exists(f"{data}/{layout.LOCK}")
        held.callback(lock_directory(disk, data).release)
        if not had_lock:
            held.callback(_leave_as_found, disk, data)
        if (finished := settle(where)) is not None:
            return f"{data}/{finished.aside}"
        if inspect(disk, data).has_data and disk.exists(f"{data}/{layout.TOOK_OVER}"):
            require_left_over(where)
            held.callback(hold_on(disk, database, alone=True).release)
            return _move_left_over(where, log, stamp)
        # It stays open, and so locked, until its files have moved.
        source = held.enter_context(closing(_opened(where, config)))
        if inspect(disk, data).has_data and not source.is_just_restored:
            raise _two_histories(data, f"etcd was started in {data}")
        is_forced = config is not None and config.forces_new_cluster
        if is_forced and inspect(disk, data).has_data and len(source.member_ids) > 1:
            raise RefusedToStartError(
                f"etcdutl has restored {data}/{ETCD_FOLDER} for {len(source.member_ids)} members, "
                "and --force-new-cluster would split this one from the others",
                do(Step(Action.REMOVE_FLAG, flags=("force-new-cluster",))),
            )
        stage = held.enter_context(switch.staging(where, Procedure.TAKEOVER))
        new = None if config is None else Successor(config, Start.UNDER_WAY, _OTHER_FLAGS)
        prepared = _prepare(where, source, stage, new)
        if old_id := meta.noted_id(prepared.facts, meta.PREDECESSOR_NOTE):
            origin = Origin(restored_s=now_s, revision=prepared.facts.revision, predecessor=old_id)
            write_origin(disk, stage, origin)
        write_text(disk, stage, layout.FORMAT, format_text(where.disk))
        aside = switch.switch_to(where, Procedure.TAKEOVER, stamp)
    _log_taken(data, aside, prepared, log)
    return aside


def rehearse(config: Config, disk: Disk) -> Prepared:
    """Do all that `take_over` does before it changes anything, and raise what it would."""
    where = Directory(disk, config.data_dir, config.journal_dir, vfs_of(disk))
    folder = f"{where.data}/{layout.TAKEOVER_TRIAL}"
    with closing(_opened(where, config)) as source:
        try:
            disk.make_directory(folder)
            return _prepare(where, source, folder, Successor(config, Start.NEXT, _OTHER_FLAGS))
        finally:
            remove(plain_of(disk), folder)


def _opened(where: Directory, config: Config | None) -> EtcdDirectory:
    drops_history = config is not None and config.drops_history
    return EtcdDirectory(where.disk, where.data, _log_dir(where), drops_history=drops_history)


def _leave_as_found(disk: Disk, data: str) -> None:
    """Delete the lock's file if the directory is still etcd's alone."""
    if not inspect(disk, data).has_data:
        remove(disk, f"{data}/{layout.LOCK}")


def _log_dir(where: Directory) -> str:
    return usual if is_folder(where.disk, usual := f"{where.data}/{LOG}") else where.journal


def require_left_over(where: Directory) -> None:
    """Refuse unless etcd's folder is the one that a release up to 0.2.0 took over and left."""
    data, disk = where.data, plain_of(where.disk)
    noted = read_text(disk, f"{data}/{layout.TOOK_OVER}").strip().rpartition(" ")[2]
    if (known := whole(noted, (1 << 64) - 1)) is None:
        raise RefusedToStartError(
            f"{data}/{layout.TOOK_OVER} is damaged, so it is unknown whether etcd has run here "
            "since Trine took over",
            _keeping_trines(data),
        )
    with closing(disk.open(f"{data}/{DATABASE}", writable=False)) as file:
        is_same = Reader(file).transaction == known
    # Every restore by etcdutl ends with about the same transaction: only its content tells.
    if was_restored_by_etcdutl(disk, data):
        with closing(EtcdDirectory(where.disk, data, _log_dir(where))) as source:
            taken = lineage_notes(source.digest, source.log.cluster_id)[meta.LINEAGE_NOTE]
            is_restored = source.is_just_restored
        if is_restored and stored_in(where.disk, data)[0].notes.get(meta.LINEAGE_NOTE) != taken:
            serve = Step(Action.DELETE, path=f"{data}/{layout.TOOK_OVER}", loses=Loss.AFTER_BACKUP)
            raise RefusedToStartError(
                f"{data}/{ETCD_FOLDER} is a restore by etcdutl, and not the one that Trine took "
                "over",
                do(serve, when=When.CHOICE, case="serve it") | _keeping_trines(data),
            )
    if not is_same:
        raise _two_histories(data, f"etcd has run in {data} since Trine took it over")


def _move_left_over(where: Directory, log: Logger, stamp: str) -> str:
    aside = switch.free_aside(where, Procedure.TAKEOVER, stamp)
    switch.move_etcds(where, aside)
    remove(plain_of(where.disk), f"{where.data}/{layout.TOOK_OVER}")
    log.warn(
        "moved the files of etcd, which are as old as the takeover; a job that copied them made no "
        "current backups: use trine snapshot save, or --backup-schedule",
        path=f"{where.data}/{aside}",
    )
    return f"{where.data}/{aside}"


def _two_histories(data: str, why: str) -> RefusedToStartError:
    aside = by_hand("move that folder into an empty directory DIR")
    return RefusedToStartError(
        f"{why}, so there are two histories. Trine's data is whole",
        _keeping_trines(data)
        | do(aside, Step(Action.RESTORE, path="DIR"), when=When.CHOICE, case="go on with etcd's"),
    )


def _keeping_trines(data: str) -> Remedy:
    away = Step(Action.MOVE_AWAY, path=f"{data}/{ETCD_FOLDER}")
    return do(away, when=When.CHOICE, case="go on with Trine's data")


def _prepare(
    where: Directory, source: EtcdDirectory, folder: str, new: Successor | None
) -> Prepared:
    """Check all, and write the store into a folder."""
    drops_history = new is not None and new.config.drops_history
    data, account, digest = where.data, Account(drops_history=drops_history), ContentDigest()
    members = _members(data, source, is_forced=new is not None and new.config.forces_new_cluster)
    has_v2_keys = isinstance(plain_of(where.disk), RealDisk) and may_have_v2_keys(
        data, _log_dir(where)
    )
    left = [each for each in (source.torn_end, V2_KEYS if has_v2_keys else "") if each]
    urls = [url for member in members for url in member.client_urls]
    old = Predecessor(client_urls=urls, is_running=False, left_behind=left)
    # The database alone first: to apply the log, all of it is loaded into memory.
    for rows in source.database.rows():
        account.add(rows)
    stored = source.database.facts()
    _check(data, old, new, account.charge(stored.compact_revision, len(stored.leases)))
    had = max(noted_protection(source.notes), _protection_of_replaced(where))

    def seen(rows: Sequence[ChangeRow]) -> None:
        account.add(rows)
        digest.add(rows)

    def facts() -> Meta:
        # The files that etcdutl writes for the members of one cluster differ; their data does not.
        identity = Identity(source.log.cluster_id, source.log.member_id)
        # Members with and without history must not form a cluster.
        content = digest.of(source.facts(), b"without history" if drops_history else b"")
        made = meta_of(source, identity, to_pack(members), digest=content)
        # What etcd advertised was compared with the listeners above.
        return meta.annotate(made, {meta.PROTECTION_NOTE: had.note})

    if new is not None and (why := offer_of(new.config).refusal(had)):
        raise RefusedToStartError(
            f"{data}/{ETCD_FOLDER} is not taken over: {why.problem}", why.remedy
        )
    made = write_store(
        source, where.disk, folder, facts,
        has_alarms=True, seen=seen, vfs=where.vfs, drops_history=drops_history,
    )  # fmt: skip
    charge = account.charge(made.compact_revision, len(source.facts().leases))
    return Prepared(
        made, source.database.reader.transaction, charge, _check(data, old, new, charge)
    )


def _protection_of_replaced(where: Directory) -> Protection:
    """Return the protection of Trine's data beside etcd's folder: an older snapshot notes none."""
    if not isinstance(plain_of(where.disk), RealDisk) or not generations(where.disk, where.data):
        return Protection.NONE
    try:
        return noted_protection(stored_in(where.disk, where.data)[0].notes)
    except StoreError:
        return Protection.NONE  # Its damage may be the reason for the restore.


def _members(data: str, source: EtcdDirectory, *, is_forced: bool) -> list[Member]:
    """Return the members of the cluster after the takeover."""
    members = sorted(source.members.values())
    if is_forced:
        return [e._replace(role=MemberRole.VOTER) for e in members if e.id == source.log.member_id]
    if len(source.member_ids) > 1 and not source.is_just_restored:
        raise RefusedToStartError(
            f"{data} belongs to an etcd cluster of {len(source.member_ids)} members, of which "
            "others may have newer data",
            do(
                Step(Action.BACK_UP, detail="against that cluster"),
                Step(Action.STOP, Who.ALL),
                Step(Action.RESTORE, Who.ALL, path="FILE"),
                Step(Action.START, Who.ALL),
            )
            | do(
                Step(Action.SET_FLAG, flags=("force-new-cluster",), loses=Loss.NOT_THERE),
                when=When.MAJORITY_LOST,
            ),
        )
    if members and not any(member.votes for member in members):
        raise RefusedToStartError(f"{data} is damaged: etcd's only member is a learner", RESTORE)
    return members


def _check(data: str, old: Predecessor, new: Successor | None, charge: Charge) -> list[str]:
    """Return the warnings. Raises RefusedToStartError with all faults."""
    found = findings(old, new, charge)
    if faults := [each.text for each in found if each.is_fault]:
        why = "; and ".join(faults)
        remedy = do(Step(Action.CORRECT_SETTING), when=When.CHOICE, case="take it over")
        raise RefusedToStartError(
            f"{data} is not taken over, and etcd still starts on it: {why}", remedy
        )
    return [each.text for each in found]


def _log_taken(data: str, aside: str, prepared: Prepared, log: Logger) -> None:
    made = prepared.facts
    log.info(
        "took over the data of etcd; its files are unchanged, and locked while this member runs",
        moved_to=aside,
        data_dir=data,
        revision=made.revision,
        member=f"{made.member_id:x}",
        cluster=f"{made.cluster_id:x}",
        way_back="trine snapshot save backup.db, then etcdutl snapshot restore backup.db",
    )
    for warning in prepared.warnings:
        log.warn(warning, data_dir=data)
