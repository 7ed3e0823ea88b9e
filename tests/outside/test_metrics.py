"""An operator's actions change the counters that etcd's dashboards and alerts use."""

import time
from contextlib import suppress
from pathlib import Path

import grpc
import pytest

from net.pb import rpc_pb2 as pb, rpc_pb2_grpc
from tests.support.members import Member, running, trine

pytestmark = pytest.mark.full

COUNTED = {
    "etcd_debugging_lease_granted_total": 2,
    "etcd_debugging_lease_revoked_total": 1,
    "etcd_debugging_lease_renewed_total": 1,
    "etcd_debugging_lease_ttl_total_count": 2,
    "etcd_debugging_mvcc_db_compaction_keys_total": 2,
    "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds_count": 1,
    "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count": 1,
    "etcd_debugging_mvcc_compact_revision": 4,
    "etcd_debugging_mvcc_total_put_size_in_bytes": 7,
    "etcd_mvcc_hash_rev_duration_seconds_count": 1,
    'etcd_server_range_duration_seconds_count{success="true"}': 5,
    'etcd_server_range_duration_seconds_count{success="false"}': 1,
    "etcd_disk_backend_defrag_duration_seconds_count": 1,
    "etcd_disk_backend_snapshot_duration_seconds_count": 1,
    "etcd_server_leader_changes_seen_total": 1,
    "etcd_server_has_leader": 1,
    "etcd_server_is_leader": 1,
    "etcd_mvcc_put_total": 4,
    "etcd_mvcc_delete_total": 1,
    "etcd_mvcc_txn_total": 2,
    "trine_compaction_lag_revisions": 0,
    'etcd_server_request_duration_seconds_count{success="true",type="Put"}': 3,
    'etcd_server_request_duration_seconds_count{success="true",type="Range"}': 5,
    'etcd_server_request_duration_seconds_count{success="false",type="Range"}': 1,
    'etcd_server_request_duration_seconds_count{success="true",type="Compaction"}': 1,
}


def work(member: Member) -> None:
    """Do one of each: leases, puts, gets, a hash, a compaction, a defragmentation, a snapshot."""
    with grpc.insecure_channel(member.endpoint) as channel:
        kv, lease, maintenance = (
            stub(channel)  # type: ignore[no-untyped-call]  # generated
            for stub in (
                rpc_pb2_grpc.KVStub,
                rpc_pb2_grpc.LeaseStub,
                rpc_pb2_grpc.MaintenanceStub,
            )
        )
        for number in (1, 2):
            lease.LeaseGrant(pb.LeaseGrantRequest(ID=number, TTL=600))
        list(lease.LeaseKeepAlive(iter([pb.LeaseKeepAliveRequest(ID=1)])))
        lease.LeaseRevoke(pb.LeaseRevokeRequest(ID=2))
        for _ in range(3):
            kv.Put(pb.PutRequest(key=b"k", value=b"v"))
        for _ in range(5):
            kv.Range(pb.RangeRequest(key=b"k"))
        # kube-apiserver writes in this way, by transactions alone.
        put, delete = pb.PutRequest(key=b"t"), pb.DeleteRangeRequest(key=b"t")
        kv.Txn(pb.TxnRequest(success=[pb.RequestOp(request_put=put)]))
        kv.Txn(pb.TxnRequest(success=[pb.RequestOp(request_delete_range=delete)]))
        with suppress(grpc.RpcError):
            kv.Range(pb.RangeRequest(key=b"k", revision=99))
        maintenance.HashKV(pb.HashKVRequest())
        kv.Compact(pb.CompactionRequest(revision=4, physical=True))
        maintenance.Defragment(pb.DefragmentRequest())
        list(maintenance.Snapshot(pb.SnapshotRequest()))


def test_what_is_done_is_counted_under_etcds_names(tmp_path: Path) -> None:
    with running(trine(tmp_path / "data")) as member:
        began_s = int(time.time())
        work(member)
        told = member.metrics()
        assert {name: told[name] for name in COUNTED} == COUNTED
        assert told["etcd_disk_backend_commit_duration_seconds_count"] > 0
        assert told["etcd_debugging_mvcc_db_compaction_last"] >= began_s
