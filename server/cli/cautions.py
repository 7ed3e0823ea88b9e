"""Tells what a restore cannot take from the data of another program."""

import os.path
from collections.abc import Iterator
from contextlib import closing

from net.backup.etcd_source import LOG, EtcdDirectory
from net.backup.etcd_v2 import may_have_v2_keys
from net.backup.opening import Kind, kind_of
from net.disk import Disk, RealDisk
from server.configuration.data_directories import has_etcd_database, owner_of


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
