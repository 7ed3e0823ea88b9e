"""Tells what a restore leaves behind of its source, and whether the data needs a larger quota."""

import os.path
from collections.abc import Iterator
from contextlib import closing

from net.backup.etcd_source import LOG, EtcdDirectory
from net.backup.etcd_v2 import may_have_v2_keys
from net.backup.opening import Kind, kind_of
from net.disk import Disk, RealDisk
from net.store.batch import Meta
from server.configuration.config import QUOTA_DEFAULT_BYTES
from server.configuration.data_directories import has_etcd_database, owner_of
from server.configuration.memory import memory_limit, quota_most_bytes
from server.replacement.account import Account
from server.replacement.checks import lack_of_room


def left_behind(path: str, disk: Disk) -> Iterator[str]:
    """Yield a sentence for each thing. Raises StoreError, KeyMissing and OSError."""
    owner = owner_of(path)
    if owner == "etcd" and has_etcd_database(path):
        yield from _in_etcds_directory(path)
    elif owner is None and kind_of(path, disk) is Kind.DBCTL:
        yield (
            "A backup of microk8s dbctl has no revisions and no leases: restart kube-apiserver and "
            "controllers. Keys that had a lease, such as events, no longer expire."
        )


def above_default_quota(account: Account, facts: Meta) -> str:
    """Return a sentence if a store needs more than the default quota of this machine; else ""."""
    limit = memory_limit()
    most = QUOTA_DEFAULT_BYTES if limit is None else quota_most_bytes(limit.bytes)
    lack = lack_of_room(account.charge(facts.compact_revision), min(most, QUOTA_DEFAULT_BYTES))
    return "" if lack is None else f"By default {lack.text}."


def _in_etcds_directory(path: str) -> Iterator[str]:
    with closing(EtcdDirectory(RealDisk(), path)) as source:
        count, torn_end = len(source.member_ids), source.torn_end
    if count > 1:
        yield (
            f"{path} belongs to one of {count} members, and others may have newer data: use "
            "the one for which trine snapshot status shows the highest term, then index."
        )
    if torn_end:
        yield f"{torn_end}."
    if may_have_v2_keys(path, os.path.join(path, LOG)):
        yield "Keys of etcd's v2 API were not restored: Trine does not serve that API."
