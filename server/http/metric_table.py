"""Which number of `net/observe/metrics.py` stands under which name in /metrics.

Rule: names, types and buckets are etcd's to the letter, so that dashboards and alerts made for etcd
work; a family is here even while this build cannot move it from zero, if a dashboard would show a
gap without it. What etcd has no name for begins with `trine_`. Families whose samples have labels
are built in `server/http/metrics.py`.

Sources: etcd v3.7 server/**/metrics.go (names and bounds; the help texts are ours).
"""

from __future__ import annotations

from typing import Final

from net.observe.metrics import DISK_US, PEER_US, TRANSFER_US

# (name, help, field of Metrics); counters end in _total but for the few etcd named otherwise.
Scalar = tuple[str, str, str]
# (name, help, field of Metrics, units in one of the name's unit)
Bucketed = tuple[str, str, str, int]

_US: Final = 1_000_000
_MS: Final = 1_000

COUNTERS: Final[tuple[Scalar, ...]] = (
    ("etcd_server_leader_changes_seen_total", "Leader changes seen.", "leader_changes_seen_total"),
    (
        "etcd_server_heartbeat_send_failures_total",
        "Heartbeats the leader could not send in time.",
        "heartbeat_send_failures_total",
    ),
    ("etcd_server_proposals_failed_total", "Proposals that failed.", "proposals_failed_total"),
    ("etcd_server_slow_apply_total", "Requests that were slow to apply.", "slow_apply_total"),
    (
        "etcd_server_slow_read_indexes_total",
        "Read index rounds that were slow or timed out.",
        "slow_read_indexes_total",
    ),
    (
        "etcd_server_read_indexes_failed_total",
        "Read index rounds that failed.",
        "read_indexes_failed_total",
    ),
    (
        "etcd_server_learner_promote_successes",
        "Learners promoted while this member led.",
        "learner_promote_successes",
    ),
    ("etcd_server_health_success", "Successful health checks.", "health_success"),
    ("etcd_server_health_failures", "Failed health checks.", "health_failures"),
    (
        "etcd_debugging_server_lease_expired_total",
        "Leases that expired.",
        "lease_expired_total",
    ),
    (
        "trine_encryption_reload_failures_total",
        "Times that the encryption keys could not be read again, or lacked a needed key.",
        "encryption_reload_failures_total",
    ),
    ("etcd_mvcc_put_total", "Keys put, also by transactions.", "put_total"),
    ("etcd_mvcc_range_total", "Ranges carried out.", "range_total"),
    ("etcd_mvcc_txn_total", "Transactions carried out.", "txn_total"),
    ("etcd_mvcc_delete_total", "Commands that deleted keys, also transactions.", "delete_total"),
    ("etcd_debugging_mvcc_events_total", "Events sent to watchers.", "events_total"),
    (
        "etcd_debugging_mvcc_db_compaction_keys_total",
        "Versions of keys removed by compaction.",
        "compaction_keys_total",
    ),
    ("etcd_debugging_lease_granted_total", "Leases granted.", "lease_granted_total"),
    ("etcd_debugging_lease_revoked_total", "Leases revoked.", "lease_revoked_total"),
    ("etcd_debugging_lease_renewed_total", "Leases renewed.", "lease_renewed_total"),
    (
        "etcd_network_client_grpc_received_bytes_total",
        "Bytes received from clients.",
        "client_received_bytes_total",
    ),
    (
        "etcd_network_client_grpc_sent_bytes_total",
        "Bytes sent to clients.",
        "client_sent_bytes_total",
    ),
    ("trine_connections_accepted_total", "Client connections accepted.", "connections_total"),
    ("trine_backup_failures_total", "Backups that failed on this member.", "backup_failures_total"),
    (
        "trine_archive_failures_total",
        "Attempts of this member to write the archive of changes that failed.",
        "archive_failures_total",
    ),
    (
        "trine_archive_gaps_total",
        "Gaps that this member found in the archive of changes.",
        "archive_gaps_total",
    ),
    ("trine_storage_damage_found_total", "Damage found in store or journal.", "damage_found_total"),
    ("trine_storage_verifications_total", "Readings of store and journal.", "verifications_total"),
    ("trine_unread_answers_ended_total", "Answers ended as not read.", "unread_ended_total"),
    ("trine_turns_total", "Turns of the driver.", "turns_total"),
    (
        "trine_log_lines_lost_total",
        "Log lines that could not be written.",
        "log_lines_lost_total",
    ),
    (
        "trine_slow_requests_total",
        "Requests that took longer than --warning-unary-request-duration.",
        "slow_requests_total",
    ),
    (
        "trine_peer_frames_refused_total",
        "Invalid messages received from members.",
        "peer_frames_refused_total",
    ),
)

GAUGES: Final[tuple[Scalar, ...]] = (
    ("etcd_server_has_leader", "1 if this member knows a leader.", "has_leader"),
    ("etcd_server_is_leader", "1 if this member leads.", "is_leader"),
    ("etcd_server_is_learner", "1 if this member is a learner.", "is_learner"),
    (
        "trine_backup_last_success_timestamp_seconds",
        "When the cluster's last verified backup was taken; 0 without one.",
        "backup_last_success_s",
    ),
    ("trine_storage_damaged", "How many of store and journal await a repair.", "damaged_files"),
    (
        "trine_backup_interval_seconds",
        "Longest time between two scheduled backups; 0 without a schedule.",
        "backup_interval_s",
    ),
    (
        "trine_archive_interval_seconds",
        "Time between two segments of the archive of changes; 0 without an archive.",
        "archive_interval_s",
    ),
    (
        "trine_archive_restorable_from_timestamp_seconds",
        "The oldest time that can be restored with no gap after it; 0 for none.",
        "archive_from_s",
    ),
    (
        "trine_archive_end_timestamp_seconds",
        "The newest time that the archive of changes has; 0 for none.",
        "archive_until_s",
    ),
    ("trine_archive_is_writer", "1 if this member writes the archive.", "archive_is_writer"),
    (
        "trine_encryption_keys_needed",
        "Keys that journal and store need: 0 if they are plain, more than 1 until a rotation ends.",
        "encryption_keys_needed",
    ),
    ("trine_disk_full", "1 while the disk of this member is full.", "disk_full"),
    (
        "trine_directory_refused",
        "1 while this member serves no client because its data directory is outdated or empty.",
        "refuses_clients",
    ),
    (
        "trine_members_with_another_history",
        "Number of members that have committed other entries than this one.",
        "two_histories",
    ),
    (
        "trine_members_unreachable",
        "Number of other members that this one has no connection to.",
        "members_unreachable",
    ),
    (
        "trine_unacknowledged_repairs",
        "Kinds of repair of this data directory since the last trine acknowledge.",
        "unacknowledged_repairs",
    ),
    (
        "trine_folders_with_lost_writes",
        "Number of folders before-join-TIME that may hold writes which the cluster lacks.",
        "lost_writes",
    ),
    ("trine_disk_stalled", "1 while the disk of this member completes no sync.", "disk_stalled"),
    (
        "etcd_server_proposals_committed_total",
        "Index of the last committed proposal.",
        "proposals_committed",
    ),
    (
        "etcd_server_proposals_applied_total",
        "Index of the last applied proposal.",
        "proposals_applied",
    ),
    ("etcd_server_proposals_pending", "Proposals not yet committed.", "proposals_pending"),
    (
        "etcd_server_quota_backend_bytes",
        "Maximum size of the data, in bytes: above it writes are refused.",
        "quota_backend_bytes",
    ),
    (
        "etcd_server_snapshot_apply_in_progress_total",
        "1 while a received snapshot is being loaded.",
        "snapshot_apply_in_progress",
    ),
    ("etcd_disk_defrag_inflight", "1 while a defragmentation runs.", "defrag_inflight"),
    ("etcd_disk_wal_write_bytes_total", "Bytes written to the journal.", "wal_write_bytes"),
    (
        "etcd_mvcc_db_total_size_in_bytes",
        "Bytes of data held, and what defragmenting gives back.",
        "db_size_bytes",
    ),
    (
        "etcd_mvcc_db_total_size_in_use_in_bytes",
        "Bytes of data held: writes are refused at the quota.",
        "db_size_in_use_bytes",
    ),
    (
        "etcd_mvcc_db_open_read_transactions",
        "Reads of the store that are under way.",
        "db_open_read_transactions",
    ),
    ("etcd_debugging_mvcc_keys_total", "Keys that exist now.", "keys"),
    ("etcd_debugging_mvcc_current_revision", "Newest revision.", "current_revision"),
    ("etcd_debugging_mvcc_compact_revision", "Compact revision.", "compact_revision"),
    (
        "etcd_debugging_mvcc_db_compaction_last",
        "Unix time of the last compaction, 0 if none since the start.",
        "compaction_last_s",
    ),
    ("etcd_debugging_mvcc_watcher_total", "Watchers.", "watchers"),
    ("etcd_debugging_mvcc_watch_stream_total", "Watch streams.", "watch_streams"),
    (
        "etcd_debugging_mvcc_slow_watcher_total",
        "Watchers that have not caught up.",
        "slow_watchers",
    ),
    ("etcd_debugging_mvcc_pending_events_total", "Events waiting to be sent.", "pending_events"),
    (
        "etcd_debugging_mvcc_total_put_size_in_bytes",
        "Bytes of keys and values put.",
        "put_size_bytes",
    ),
    ("etcd_debugging_auth_revision", "Revision of users and roles.", "auth_revision"),
    (
        "trine_compaction_lag_revisions",
        "Compacted revisions whose memory and rows are not freed yet.",
        "compaction_lag",
    ),
    ("trine_unread_answer_bytes", "Complete answers that wait for clients.", "unread_bytes"),
    ("trine_connections", "Client connections that are open.", "connections"),
    (
        "trine_uncompacted_revisions",
        "Revisions since the last compaction.",
        "uncompacted_revisions",
    ),
    ("trine_history_bytes", "Bytes of the quota that a compaction would free.", "history_bytes"),
    ("trine_disk_available_bytes", "Free space for data and journal.", "disk_available_bytes"),
    ("trine_memory_limit_bytes", "The nearest memory limit.", "memory_limit_bytes"),
    ("trine_memory_used_bytes", "Memory in use under that limit.", "memory_used_bytes"),
    ("trine_clock_seconds", "Unix time of this member's clock.", "clock_s"),
    (
        "trine_certificate_expiry_timestamp_seconds",
        "When the first certificate of this member or its trust store expires; 0 without TLS.",
        "certificate_expiry_s",
    ),
)

HISTOGRAMS: Final[tuple[Bucketed, ...]] = (
    (
        "etcd_disk_wal_fsync_duration_seconds",
        "Duration of a sync of the journal.",
        "wal_fsync_us",
        _US,
    ),
    (
        "etcd_disk_wal_write_duration_seconds",
        "Duration of a write to the journal.",
        "wal_write_us",
        _US,
    ),
    (
        "etcd_disk_backend_commit_duration_seconds",
        "Duration of a commit of the store.",
        "backend_commit_us",
        _US,
    ),
    (
        "etcd_debugging_disk_backend_commit_write_duration_seconds",
        "Duration of the writes of a commit of the store.",
        "backend_commit_write_us",
        _US,
    ),
    (
        "etcd_disk_backend_snapshot_duration_seconds",
        "Duration of a snapshot of the store.",
        "backend_snapshot_us",
        _US,
    ),
    (
        "etcd_disk_backend_defrag_duration_seconds",
        "Duration of a defragmentation of the store.",
        "backend_defrag_us",
        _US,
    ),
    ("etcd_mvcc_hash_duration_seconds", "Duration of Hash.", "hash_us", _US),
    ("etcd_mvcc_hash_rev_duration_seconds", "Duration of HashKV.", "hash_rev_us", _US),
    (
        "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
        "Duration of one slice of a compaction.",
        "compaction_pause_ms",
        1,
    ),
    (
        "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
        "Duration of a compaction with its pauses.",
        "compaction_total_ms",
        1,
    ),
    (
        "etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds",
        "Duration of the compaction of the index.",
        "index_compaction_pause_us",
        _MS,
    ),
    ("etcd_debugging_lease_ttl_total", "TTLs of the leases granted.", "lease_ttl_s", 1),
    ("trine_turn_duration_seconds", "Duration of a turn of the driver.", "turn_us", _US),
    ("trine_batch_commands", "Commands in one journal batch.", "batch_commands", 1),
)

# What etcd counts of its store of version 2, which has no counterpart here. (name, type, help)
UNUSED_SCALARS: Final = tuple(
    (name, kind, "Always 0: there is no store of version 2 here.")
    for name, kind in (
        ("etcd_debugging_store_expires_total", "counter"),
        ("etcd_debugging_store_watch_requests_total", "counter"),
        ("etcd_debugging_store_watchers", "gauge"),
    )
)

# etcd's feature gates by name and stage, and whether Trine does what they name. No flag changes it.
FEATURES: Final = {
    ("AllAlpha", "ALPHA"): 0,
    ("AllBeta", "BETA"): 0,
    ("CompactHashCheck", "ALPHA"): 0,
    ("FastLeaseKeepAlive", "BETA"): 0,
    ("InitialCorruptCheck", "ALPHA"): 1,
    ("LeaseCheckpoint", "ALPHA"): 0,
    ("LeaseCheckpointPersist", "ALPHA"): 0,
    ("PriorityRequest", "ALPHA"): 0,
    ("SetMemberLocalAddr", "ALPHA"): 0,
    ("StopGRPCServiceOnDefrag", "ALPHA"): 0,
    ("TxnModeWriteWithSharedBuffer", "BETA"): 0,
}

# What etcd measures inside bbolt, snapshot files and watch loops, which have no counterpart here:
# always empty, for dashboards that list it. (name, help, bounds, units in one of the name's)
UNUSED_HISTOGRAMS: Final = tuple(
    (name, "Always empty: there is no counterpart here.", bounds, _US)
    for name, bounds in (
        ("etcd_debugging_disk_backend_commit_rebalance_duration_seconds", DISK_US),
        ("etcd_debugging_disk_backend_commit_spill_duration_seconds", DISK_US),
        ("etcd_debugging_snap_save_marshalling_duration_seconds", DISK_US),
        ("etcd_debugging_snap_save_total_duration_seconds", DISK_US),
        ("etcd_snap_fsync_duration_seconds", DISK_US),
        ("etcd_snap_db_fsync_duration_seconds", DISK_US),
        ("etcd_snap_db_save_total_duration_seconds", TRANSFER_US),
        ("etcd_debugging_server_watch_send_loop_watch_stream_duration_seconds", DISK_US),
        ("etcd_debugging_server_watch_send_loop_watch_stream_duration_per_event_seconds", DISK_US),
        ("etcd_debugging_server_watch_send_loop_control_stream_duration_seconds", DISK_US),
        ("etcd_debugging_server_watch_send_loop_progress_duration_seconds", DISK_US),
    )
)

RPC_COUNTERS: Final[tuple[Scalar, ...]] = (
    ("grpc_server_started_total", "RPCs started.", "started"),
    ("grpc_server_msg_received_total", "Messages received on streams.", "received"),
    ("grpc_server_msg_sent_total", "Messages sent on streams.", "sent"),
)
# (name, type, help, field of PeerMetrics, label that has the other member's id)
PEER_FAMILIES: Final[tuple[tuple[str, str, str, str, str], ...]] = (
    ("etcd_network_active_peers", "gauge", "1 if the link is up.", "is_active", "Remote"),
    (
        "etcd_network_disconnected_peers_total",
        "counter",
        "Times the link went down.",
        "disconnected_total",
        "Remote",
    ),
    ("etcd_network_peer_sent_bytes_total", "counter", "Bytes sent.", "sent_bytes_total", "To"),
    (
        "etcd_network_peer_received_bytes_total",
        "counter",
        "Bytes received.",
        "received_bytes_total",
        "From",
    ),
    (
        "etcd_network_peer_sent_failures_total",
        "counter",
        "Messages that could not be sent.",
        "sent_failures_total",
        "To",
    ),
    (
        "etcd_network_peer_received_failures_total",
        "counter",
        "Messages that could not be read.",
        "received_failures_total",
        "From",
    ),
    (
        "etcd_network_snapshot_send_success",
        "counter",
        "Snapshots sent.",
        "snapshot_send_success",
        "To",
    ),
    (
        "etcd_network_snapshot_send_failures",
        "counter",
        "Snapshots that could not be sent.",
        "snapshot_send_failures",
        "To",
    ),
    (
        "etcd_network_snapshot_send_inflights_total",
        "gauge",
        "Snapshots on their way out.",
        "snapshot_send_inflights",
        "To",
    ),
    (
        "etcd_network_snapshot_receive_success",
        "counter",
        "Snapshots received.",
        "snapshot_receive_success",
        "From",
    ),
    (
        "etcd_network_snapshot_receive_failures",
        "counter",
        "Snapshots that could not be received.",
        "snapshot_receive_failures",
        "From",
    ),
    (
        "etcd_network_snapshot_receive_inflights_total",
        "gauge",
        "Snapshots on their way in.",
        "snapshot_receive_inflights",
        "From",
    ),
)
PEER_HISTOGRAMS: Final = (
    (
        "etcd_network_peer_round_trip_time_seconds",
        "Round trips to a member.",
        "round_trip_us",
        "To",
        PEER_US,
    ),
    (
        "etcd_network_snapshot_send_total_duration_seconds",
        "Duration of sending a snapshot.",
        "snapshot_send_us",
        "To",
        TRANSFER_US,
    ),
    (
        "etcd_network_snapshot_receive_total_duration_seconds",
        "Duration of receiving a snapshot.",
        "snapshot_receive_us",
        "From",
        TRANSFER_US,
    ),
)
