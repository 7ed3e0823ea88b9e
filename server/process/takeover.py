"""Takes over the data of an etcd that ran alone in this directory, at the first start.

    DIR/member/        etcd's files: read, never written, and locked as etcd locks them, so that
                       etcd does not start beside Trine
    DIR/taking-over/   the new store while it is made; a start after a crash makes it anew
    DIR/took-over      which transaction of etcd's database was the last; then
    DIR/format         makes the directory Trine's

Rule: the member keeps its ids, its revisions and its alarms, so clients notice nothing. If etcd has
run since, there are two histories, and no member starts until an operator chose one.
"""

import os
import shutil
from typing import Final

from net.backup.bbolt import Reader
from net.backup.etcd_source import DATABASE, LOG, EtcdDirectory
from net.backup.etcd_v2 import may_have_v2_keys
from net.backup.snapshot import meta_of, write_store
from net.disk import Disk, RealDisk, RealLock, hold
from net.event_loop.founding import to_pack
from net.observe.telemetry import Logger
from net.store.batch import Identity
from net.store.files import state_path, sweep
from server.configuration.atomic_files import replace_file, sync_directory
from server.configuration.data_directories import TOOK_OVER
from server.configuration.numbers import whole
from server.encryption.directory import format_text
from server.process.refusals import RefusedToStartError

_WORK: Final = "taking-over"
_LINE_BYTES_MAX: Final = 100


def take_over(data: str, wal_dir: str, log: Logger, disk: Disk | None = None) -> RealLock | None:
    """Take over etcd's data if there is any, and lock it; return the lock, to hold until the end.

    `wal_dir` is looked into if etcd's log is not in its usual place. Raises RefusedToStartError,
    StoreError, DiskLocked while etcd runs, and other errors of the disk.
    """
    if not os.path.exists(os.path.join(data, DATABASE)):
        return None
    if not os.path.exists(os.path.join(data, "format")):
        _copy(data, wal_dir, log, disk or RealDisk())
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


def _transaction(data: str) -> int:
    file = RealDisk().open(os.path.join(data, DATABASE), writable=False)
    try:
        return Reader(file).transaction
    finally:
        file.close()


def _copy(data: str, wal_dir: str, log: Logger, disk: Disk) -> None:
    usual = os.path.join(data, LOG)
    work = os.path.join(data, _WORK)
    log_dir = usual if os.path.isdir(usual) else wal_dir
    source = EtcdDirectory(disk, data, log_dir)
    try:
        has_v2 = may_have_v2_keys(data, log_dir)
        members, torn_end = source.members, source.torn_end
        if len(source.member_ids) > 1:
            raise RefusedToStartError(
                f"{data} belongs to an etcd cluster of {len(source.member_ids)} members, of which "
                "others may have newer data. Save a snapshot of that cluster with trine snapshot "
                "save, and restore it for each new member with trine snapshot restore"
            )
        if members and not any(member.votes for member in members.values()):
            raise RefusedToStartError(f"{data} is damaged: etcd's only member is a learner")
        identity = Identity(source.log.cluster_id, source.log.member_id)
        founders = to_pack(list(members.values()))
        shutil.rmtree(work, ignore_errors=True)
        disk.make_directory(work)
        made = write_store(
            source, disk, work, lambda: meta_of(source, identity, founders), has_alarms=True
        )
        transaction = source.database.reader.transaction
    except BaseException:
        shutil.rmtree(work, ignore_errors=True)
        raise
    finally:
        source.close()
    sweep(disk, state_path(data, 1))
    os.rename(state_path(work, 1), state_path(data, 1))
    shutil.rmtree(work)
    sync_directory(data)
    replace_file(data, TOOK_OVER, f"transaction of etcd's database: {transaction}\n")
    replace_file(data, "format", format_text(disk))
    log.info(
        "took over the data of etcd; its files are unchanged, and locked while this member runs",
        data_dir=data,
        revision=made.revision,
        member=f"{made.member_id:x}",
        cluster=f"{made.cluster_id:x}",
        way_back="trine snapshot save backup.db, then etcdutl snapshot restore backup.db",
    )
    if torn_end:
        log.warn(torn_end)
    if has_v2:
        log.warn("clients have used etcd's v2 API, which Trine does not serve: those keys are only "
                 "in etcd's files, so do not delete them", data_dir=data)  # fmt: skip
