"""Stands in for `etcdutl snapshot restore`, which is another project's program."""

from collections.abc import Mapping
from contextlib import closing
from itertools import chain
from pathlib import Path

from attrs import evolve

from core.model.crc32c import crc32c
from core.model.members import Member, rows
from net.backup import etcd_buckets
from net.disk import RealDisk
from net.pb import storage_pb2
from net.store.batch import Identity
from server.directory import identity, layout


def restore_as_etcd(snapshot: Path, data: Path, flags: Mapping[str, str]) -> bool:
    """Write the directory of one member of a new cluster, with the data of a snapshot."""
    pairs = (each.partition("=") for each in flags["initial-cluster"].split(","))
    members = {
        name: Member(identity.member_id([url], "etcd-cluster"), name, (url,))
        for name, _, url in pairs
    }
    by_id = {each.id: each for each in members.values()}
    disk, path = RealDisk(), data / layout.ETCD_DATABASE
    path.parent.mkdir(parents=True)
    with closing(disk.open(str(snapshot))) as old, closing(disk.create(str(path))) as new:
        database = etcd_buckets.Database(old)
        changes = list(chain.from_iterable(database.rows()))
        facts = evolve(database.facts(), index=len(members), term=1, members=rows(by_id, set()))
        etcd_buckets.write(new, facts, changes, scrubbed=database.finished, notes=database.notes())
    own = Identity(identity.cluster_id(list(by_id)), members[flags["name"]].id)
    for name, content in log_files(own, facts.index).items():
        (data / name).parent.mkdir(exist_ok=True)
        (data / name).write_bytes(content)
    return True


def log_files(own: Identity, index: int) -> dict[str, bytes]:
    """Return the files that etcdutl puts beside a database which ends at this index."""
    contents = (
        (1, storage_pb2.Metadata(NodeID=own.member_id, ClusterID=own.cluster_id)),
        (3, storage_pb2.HardState(commit=index)),
    )
    log, crc = b"", 0
    for kind, message in contents:
        data = message.SerializeToString()
        crc = crc32c(data, crc)
        record = storage_pb2.Record(type=kind, crc=crc, data=data).SerializeToString()
        padding = -len(record) % 8
        size = len(record) | ((0x80 | padding) << 56 if padding else 0)
        log += size.to_bytes(8, "little") + record + bytes(padding)
    return {
        f"{layout.ETCD_SNAPSHOTS}/{1:016x}-{index:016x}.snap": b"",
        f"{layout.ETCD_LOG}/{0:016x}-{0:016x}.wal": log,
    }
