"""A member's metrics as plain integers.

The hot path updates them, so an update is one integer addition (`metrics.put_total += 1`) or one
`Histogram.observe`, without a lock, label lookup or clock. Names follow etcd's metric names
without their prefix. Durations are whole microseconds (`_us`) or milliseconds (`_ms`); the one
reader, `server/http/metrics.py`, turns them into seconds. Gauges that the core knows anyway (keys,
revisions, sizes) are written by the member right before a scrape and are stale in between.

One task owns a `Metrics`; a thread that measures passes its result to that task.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator
from typing import TYPE_CHECKING, Final, Literal

import attrs

from net.pb import (
    auth_pb2,
    doctor_pb2,
    election_pb2,
    health_pb2,
    history_pb2,
    lock_pb2,
    quota_pb2,
    rpc_pb2,
)
from net.pb.rpcs import RPCS

if TYPE_CHECKING:
    from google.protobuf.descriptor import FileDescriptor, MethodDescriptor, ServiceDescriptor

RpcKind = Literal["unary", "client_stream", "server_stream", "bidi_stream"]

# gRPC status codes in numeric order: the index is the code.
GRPC_CODES: Final = (
    "OK",
    "Canceled",
    "Unknown",
    "InvalidArgument",
    "DeadlineExceeded",
    "NotFound",
    "AlreadyExists",
    "PermissionDenied",
    "ResourceExhausted",
    "FailedPrecondition",
    "Aborted",
    "OutOfRange",
    "Unimplemented",
    "Internal",
    "Unavailable",
    "DataLoss",
    "Unauthenticated",
)


_TXN: Final = "/etcdserverpb.KV/Txn"
REQUEST_NAMES: Final = {path: rpc.metric for path, rpc in RPCS.items() if rpc.metric}
"""The `type` labels of etcd_server_request_duration_seconds, by gRPC path."""


def doubling(first: int, count: int) -> tuple[int, ...]:
    """Return `count` bucket bounds that start at `first` and double, as etcd's histograms do."""
    return tuple(first << step for step in range(count))


# The bucket bounds of etcd's histograms; each name ends in the unit.
DISK_US: Final = doubling(1_000, 14)
APPLY_US: Final = doubling(100, 20)
HASH_US: Final = doubling(10_000, 15)
SNAPSHOT_US: Final = doubling(10_000, 17)
DEFRAG_US: Final = doubling(100_000, 13)
TRANSFER_US: Final = doubling(100_000, 10)
PEER_US: Final = doubling(100, 16)
LEASE_TTL_S: Final = doubling(1, 24)
PAUSE_MS: Final = doubling(1, 13)
INDEX_PAUSE_US: Final = doubling(500, 14)
COMPACTION_MS: Final = doubling(100, 14)
HANDLING_US: Final = (
    5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_500_000, 5_000_000,
    10_000_000,
)  # fmt: skip


@attrs.define(eq=False)
class Histogram:
    """Counts of observations by bucket, and their sum; all integers in one unit.

    `counts` has one element more than `bounds`, for observations above the last bound.
    """

    bounds: tuple[int, ...]
    counts: list[int] = attrs.field(init=False)
    total: int = attrs.field(default=0, init=False)

    def __attrs_post_init__(self) -> None:
        self.counts = [0] * (len(self.bounds) + 1)

    def observe(self, value: int) -> None:
        """Count one value; a value equal to a bound belongs to that bound's bucket."""
        self.counts[bisect_left(self.bounds, value)] += 1
        self.total += value

    def observe_each(self, value: int, count: int) -> None:
        """Count `count` observations of one value."""
        self.counts[bisect_left(self.bounds, value)] += count
        self.total += value * count


@attrs.define(eq=False)
class Now:
    """The time, in ms, at which the calls answered in this turn end; the client port sets it."""

    ms: int = 0


@attrs.define(eq=False)
class RpcMetrics:
    """The counters of one gRPC method; `handled` is indexed by status code (0 to 16).

    `handling_us` is set if `--metrics=extensive` was given.
    """

    service: str
    method: str
    kind: RpcKind
    started: int = 0
    received: int = 0
    sent: int = 0
    handled: list[int] = attrs.field(factory=lambda: [0] * len(GRPC_CODES))
    handling_us: Histogram | None = None
    now: Now = attrs.field(factory=Now)
    took_ms: dict[int, int] = attrs.field(factory=dict[int, int])
    """Number of successful calls by duration in ms, since the last `Metrics.gather_durations`."""
    failed_ms: dict[int, int] = attrs.field(factory=dict[int, int])
    """The same for failed calls."""

    def ended(self, code: int, began_ms: int) -> None:
        """Count a call that ends now, with its status.

        Counting by whole milliseconds takes a third of the time of a histogram update.
        """
        self.handled[code] += 1
        took_ms = self.now.ms - began_ms
        counts = self.failed_ms if code else self.took_ms
        counts[took_ms] = counts.get(took_ms, 0) + 1


@attrs.define(eq=False)
class PeerMetrics:
    """The counters of the connection to one other member."""

    is_active: int = 0
    disconnected_total: int = 0
    sent_bytes_total: int = 0
    received_bytes_total: int = 0
    sent_failures_total: int = 0
    received_failures_total: int = 0
    snapshot_send_success: int = 0
    snapshot_send_failures: int = 0
    snapshot_send_inflights: int = 0
    snapshot_receive_success: int = 0
    snapshot_receive_failures: int = 0
    snapshot_receive_inflights: int = 0
    round_trip_us: Histogram = attrs.field(factory=lambda: Histogram(PEER_US))
    snapshot_send_us: Histogram = attrs.field(factory=lambda: Histogram(TRANSFER_US))
    snapshot_receive_us: Histogram = attrs.field(factory=lambda: Histogram(TRANSFER_US))


def _disk_histogram() -> Histogram:
    return Histogram(DISK_US)


@attrs.define(eq=False)
class Metrics:
    """All metrics of one member. Fields without `_total` that end in no unit are gauges."""

    raft_engine: str = attrs.field(default="own", kw_only=True)
    """The label of `trine_raft_engine`."""

    # etcd_server_*
    has_leader: int = 0
    is_leader: int = 0
    is_learner: int = 0
    encryption_keys_needed: int = attrs.field(default=0, kw_only=True)
    encryption_reload_failures_total: int = attrs.field(default=0, kw_only=True)
    disk_full: int = attrs.field(default=0, kw_only=True)
    refuses_clients: int = attrs.field(default=0, kw_only=True)
    two_histories: int = attrs.field(default=0, kw_only=True)
    members_unreachable: int = attrs.field(default=0, kw_only=True)
    unacknowledged_repairs: int = attrs.field(default=0, kw_only=True)
    lost_writes: int = attrs.field(default=0, kw_only=True)
    disk_stalled: int = attrs.field(default=0, kw_only=True)
    leader_changes_seen_total: int = 0
    heartbeat_send_failures_total: int = 0
    proposals_committed: int = 0
    proposals_applied: int = 0
    proposals_pending: int = 0
    proposals_failed_total: int = 0
    slow_apply_total: int = 0
    slow_read_indexes_total: int = 0
    read_indexes_failed_total: int = 0
    quota_backend_bytes: int = 0
    snapshot_apply_in_progress: int = 0
    learner_promote_successes: int = 0
    learner_promote_failures: dict[str, int] = attrs.field(factory=dict[str, int])
    health_success: int = 0
    health_failures: int = 0
    lease_expired_total: int = 0
    range_us: Histogram = attrs.field(factory=lambda: Histogram(APPLY_US))
    range_failed_us: Histogram = attrs.field(factory=lambda: Histogram(APPLY_US))
    apply_us: dict[tuple[str, bool], Histogram] = attrs.field(
        factory=dict[tuple[str, bool], Histogram]
    )
    request_us: dict[tuple[str, bool], Histogram] = attrs.field(
        factory=dict[tuple[str, bool], Histogram]
    )
    client_requests: dict[tuple[str, str], int] = attrs.field(factory=dict[tuple[str, str], int])
    healthcheck: dict[tuple[str, str], int] = attrs.field(factory=dict[tuple[str, str], int])
    healthchecks: dict[tuple[str, str, str], int] = attrs.field(
        factory=dict[tuple[str, str, str], int]
    )
    alarms: dict[tuple[int, str], int] = attrs.field(factory=dict[tuple[int, str], int])
    stream_failures: dict[tuple[str, str], int] = attrs.field(factory=dict[tuple[str, str], int])

    # etcd_mvcc_* and etcd_debugging_mvcc_*
    put_total: int = 0
    range_total: int = 0
    txn_total: int = 0
    delete_total: int = 0
    keys: int = 0
    current_revision: int = 0
    compact_revision: int = 0
    compaction_lag: int = attrs.field(default=0, kw_only=True)
    compaction_keys_total: int = 0
    compaction_last_s: int = 0
    db_size_bytes: int = 0
    db_size_in_use_bytes: int = 0
    db_open_read_transactions: int = 0
    watchers: int = 0
    watch_streams: int = 0
    slow_watchers: int = 0
    pending_events: int = 0
    unread_bytes: int = attrs.field(default=0, kw_only=True)
    unread_ended_total: int = attrs.field(default=0, kw_only=True)
    events_total: int = 0
    put_size_bytes: int = 0
    hash_us: Histogram = attrs.field(factory=lambda: Histogram(HASH_US))
    hash_rev_us: Histogram = attrs.field(factory=lambda: Histogram(HASH_US))
    compaction_pause_ms: Histogram = attrs.field(factory=lambda: Histogram(PAUSE_MS))
    compaction_total_ms: Histogram = attrs.field(factory=lambda: Histogram(COMPACTION_MS))
    index_compaction_pause_us: Histogram = attrs.field(factory=lambda: Histogram(INDEX_PAUSE_US))

    # etcd_disk_*: the journal is etcd's wal, the store its backend
    wal_write_bytes: int = 0
    defrag_inflight: int = 0
    wal_fsync_us: Histogram = attrs.field(factory=_disk_histogram)
    wal_write_us: Histogram = attrs.field(factory=_disk_histogram)
    backend_commit_us: Histogram = attrs.field(factory=_disk_histogram)
    backend_commit_write_us: Histogram = attrs.field(factory=_disk_histogram)
    backend_snapshot_us: Histogram = attrs.field(factory=lambda: Histogram(SNAPSHOT_US))
    backend_defrag_us: Histogram = attrs.field(factory=lambda: Histogram(DEFRAG_US))

    # etcd_debugging_lease_*, _auth_*
    lease_granted_total: int = 0
    lease_revoked_total: int = 0
    lease_renewed_total: int = 0
    lease_ttl_s: Histogram = attrs.field(factory=lambda: Histogram(LEASE_TTL_S))
    auth_revision: int = 1

    # etcd_network_*
    client_received_bytes_total: int = 0
    client_sent_bytes_total: int = 0
    peers: dict[int, PeerMetrics] = attrs.field(factory=dict[int, PeerMetrics])

    # trine_*: metrics that etcd does not have
    connections: int = 0
    connections_total: int = 0
    backup_failures_total: int = attrs.field(default=0, kw_only=True)
    damaged_files: int = attrs.field(default=0, kw_only=True)
    """How many of store and journal are damaged, and not repaired yet."""
    damage_found_total: int = attrs.field(default=0, kw_only=True)
    verifications_total: int = attrs.field(default=0, kw_only=True)
    backup_interval_s: int = attrs.field(default=0, kw_only=True)
    backup_last_success_s: int = attrs.field(default=0, kw_only=True)
    backup_own_success_s: int = attrs.field(default=0, kw_only=True)
    """When this member took its last backup, which the table `backups` may still lack."""
    archive_interval_s: int = attrs.field(default=0, kw_only=True)
    archive_from_s: int = attrs.field(default=0, kw_only=True)
    archive_until_s: int = attrs.field(default=0, kw_only=True)
    archive_is_writer: int = attrs.field(default=0, kw_only=True)
    archive_failures_total: int = attrs.field(default=0, kw_only=True)
    archive_gaps_total: int = attrs.field(default=0, kw_only=True)
    turns_total: int = 0
    turn_us: Histogram = attrs.field(factory=lambda: Histogram(APPLY_US))
    batch_commands: Histogram = attrs.field(factory=lambda: Histogram(doubling(1, 13)))
    log_lines_lost_total: int = 0
    peer_frames_refused_total: int = 0
    internal_errors: dict[str, int] = attrs.field(factory=dict[str, int], kw_only=True)
    """By entrance; `net.transport.boundary` counts them."""
    slow_requests_total: int = attrs.field(default=0, kw_only=True)
    uncompacted_revisions: int = attrs.field(default=0, kw_only=True)
    history_bytes: int = attrs.field(default=0, kw_only=True)
    disk_available_bytes: int = attrs.field(default=0, kw_only=True)
    memory_used_bytes: int = attrs.field(default=0, kw_only=True)
    memory_limit_bytes: int = attrs.field(default=0, kw_only=True)
    clock_s: int = attrs.field(default=0, kw_only=True)
    certificate_expiry_s: int = attrs.field(default=0, kw_only=True)

    rpc: dict[str, RpcMetrics] = attrs.field(factory=lambda: rpc_table(has_handling=False))
    readonly_txn: RpcMetrics = attrs.field(
        factory=lambda: RpcMetrics(service="etcdserverpb.KV", method="Txn", kind="unary")
    )
    """Transactions that only read: their durations have a type of their own.

    `handled` is that of Txn, and `gather_durations` adds `sent` there.
    """
    now: Now = attrs.field(factory=Now)

    def __attrs_post_init__(self) -> None:
        for row in (*self.rpc.values(), self.readonly_txn):
            row.now = self.now
        self.readonly_txn.handled = self.rpc[_TXN].handled

    def peer(self, member: int) -> PeerMetrics:
        """Return the counters of one other member, created on first use."""
        counts = self.peers.get(member)
        if counts is None:
            counts = self.peers[member] = PeerMetrics()
        return counts

    def observe_apply(self, op: str, us: int, *, ok: bool, count: int = 1) -> None:
        """Count applied commands under etcd's name of their operation ("Put", "Txn", ...)."""
        histogram = self.apply_us.get((op, ok))
        if histogram is None:
            histogram = self.apply_us[op, ok] = Histogram(APPLY_US)
        histogram.observe_each(us, count)

    def observe_request(self, kind: str, us: int, *, ok: bool, count: int = 1) -> None:
        """Count requests under etcd's name of their type.

        `us` is the time from arrival to answer.
        """
        histogram = self.request_us.get((kind, ok))
        if histogram is None:
            histogram = self.request_us[kind, ok] = Histogram(DISK_US)
        histogram.observe_each(us, count)

    def gather_durations(self) -> None:
        """Move the durations of finished calls into the histograms. Called before a scrape."""
        for path, row in self.rpc.items():
            self._gather(row, row.handling_us, REQUEST_NAMES.get(path))
        reading, txn = self.readonly_txn, self.rpc[_TXN]
        self._gather(reading, txn.handling_us, "ReadonlyTxn")
        txn.sent += reading.sent
        reading.sent = 0

    def _gather(self, row: RpcMetrics, handling_us: Histogram | None, kind: str | None) -> None:
        for ok, counts in ((True, row.took_ms), (False, row.failed_ms)):
            for took_ms, count in counts.items():
                us = max(took_ms, 0) * 1000
                if handling_us is not None:
                    handling_us.observe_each(us, count)
                if kind is not None:
                    self.observe_request(kind, us, ok=ok, count=count)
            counts.clear()


def rpc_table(*, has_handling: bool) -> dict[str, RpcMetrics]:
    """Return counters for every gRPC method of the API, by path.

    All exist from the start, as in etcd: `rate()` over a series that first appears with its first
    error would miss that error.
    """
    table: dict[str, RpcMetrics] = {}
    own = doctor_pb2, history_pb2, quota_pb2
    for file in (rpc_pb2, auth_pb2, lock_pb2, election_pb2, health_pb2, *own):
        for service, method in _methods(file.DESCRIPTOR):
            kind = _kind(client=method.client_streaming, server=method.server_streaming)
            row = RpcMetrics(service=service.full_name, method=method.name, kind=kind)
            if has_handling:
                row.handling_us = Histogram(HANDLING_US)
            table[f"/{service.full_name}/{method.name}"] = row
    return table


def _methods(file: FileDescriptor) -> Iterator[tuple[ServiceDescriptor, MethodDescriptor]]:
    for service in file.services_by_name.values():
        for method in service.methods:
            yield service, method


def _kind(*, client: bool, server: bool) -> RpcKind:
    if client:
        return "bidi_stream" if server else "client_stream"
    return "server_stream" if server else "unary"
