"""Flags of etcd and k8s-dqlite that are accepted without effect, each with the reason.

Rule: a manifest or start script for etcd, kubeadm or k8s-dqlite runs unchanged, and no setting is
ignored silently: each one given is logged once with its reason. A flag that would be dangerous to
ignore (the member would start another cluster, or accept unknown clients) is in `REFUSED`: any
value but the default ends the start with an error.
"""

from __future__ import annotations

from typing import Final

from server.configuration.flags import Flag, Kind, Section

_NO_BBOLT: Final = "the store is SQLite, not bbolt"
_OWN_PACE: Final = "the journal and the store choose their batch sizes themselves"
_NO_DISCOVERY: Final = "there is no discovery service; set --initial-cluster instead"
_LINKS_CHECK_THEMSELVES: Final = "members detect broken connections with pings of their own"
_NO_SAN_CHECK: Final = (
    "a certificate that names the host of the member's peer URL is accepted from any address"
)
_CHECKED_AT_START: Final = (
    "each start checks the stored data; compare members with: etcdctl endpoint hashkv"
)
_COMPACTS_ALONE: Final = "compaction runs in short steps between requests"
_NO_TRACING: Final = "tracing is not supported; see /metrics and the log lines about slow requests"
_NO_PROFILING: Final = "profiling is not supported"
_NO_SQL_POOL: Final = "requests do not use SQLite, so there is no connection pool"
_GONE_IN_ETCD: Final = "etcd itself ignores it"
_NO_V2: Final = "the v2 API is not supported"
_MANAGED: Final = "old journal segments are deleted automatically; there are no snapshot files"

# (name, kind, default, reason)
_Row = tuple[str, Kind, str, str]

_ETCD: Final[tuple[_Row, ...]] = (
    ("socket-reuse-address", "bool", "false", "SO_REUSEADDR is always set"),
    ("snapshot-count", "number", "10000", _MANAGED),
    ("max-snapshots", "number", "5", _MANAGED),
    ("max-wals", "number", "5", _MANAGED),
    ("initial-election-tick-advance", "bool", "true", "only --election-timeout counts"),
    ("pre-vote", "bool", "true", "PreVote is always on"),
    ("raft-read-timeout", "duration", "5s", _LINKS_CHECK_THEMSELVES),
    ("raft-write-timeout", "duration", "5s", _LINKS_CHECK_THEMSELVES),
    ("memory-mlock", "bool", "false", "memory is not locked; disable swap"),
    ("experimental-memory-mlock", "bool", "false", "memory is not locked; disable swap"),
    ("backend-bbolt-freelist-type", "text", "map", _NO_BBOLT),
    ("backend-batch-interval", "duration", "0s", _OWN_PACE),
    ("backend-batch-limit", "number", "0", _OWN_PACE),
    (
        "feature-gates",
        "text",
        "",
        "these gates are for parts of etcd; each start checks the stored data without a gate",
    ),
    ("corrupt-check-time", "duration", "0s", _CHECKED_AT_START),
    ("experimental-corrupt-check-time", "duration", "0s", _CHECKED_AT_START),
    ("compact-hash-check-time", "duration", "1m0s", _CHECKED_AT_START),
    ("experimental-compact-hash-check-time", "duration", "1m0s", _CHECKED_AT_START),
    ("experimental-compact-hash-check-enabled", "bool", "false", _CHECKED_AT_START),
    ("experimental-initial-corrupt-check", "bool", "false", "each start checks the stored data"),
    ("compaction-batch-limit", "number", "1000", _COMPACTS_ALONE),
    ("experimental-compaction-batch-limit", "number", "1000", _COMPACTS_ALONE),
    ("compaction-sleep-interval", "duration", "10ms", _COMPACTS_ALONE),
    ("experimental-compaction-sleep-interval", "duration", "10ms", _COMPACTS_ALONE),
    (
        "bootstrap-defrag-threshold-megabytes",
        "number",
        "0",
        "the store uses freed pages again while it runs",
    ),
    (
        "experimental-bootstrap-defrag-threshold-megabytes",
        "number",
        "0",
        "the store uses freed pages again while it runs",
    ),
    ("downgrade-check-time", "duration", "5s", "there is no downgrade to check"),
    ("experimental-downgrade-check-time", "duration", "5s", "there is no downgrade to check"),
    ("experimental-enable-lease-checkpoint", "bool", "false", "a new leader renews every lease"),
    (
        "experimental-enable-lease-checkpoint-persist",
        "bool",
        "false",
        "a new leader renews every lease",
    ),
    ("experimental-txn-mode-write-with-shared-buffer", "bool", "true", _NO_BBOLT),
    (
        "experimental-stop-grpc-service-on-defrag",
        "bool",
        "false",
        "requests are served while a defragmentation runs",
    ),
    (
        "unsafe-no-fsync",
        "bool",
        "false",
        "acknowledged writes are always on disk",
    ),
    ("client-cert-file", "text", "", "the member opens no client connection to itself"),
    ("client-key-file", "text", "", "the member opens no client connection to itself"),
    ("peer-skip-client-san-verification", "bool", "false", _NO_SAN_CHECK),
    ("experimental-peer-skip-client-san-verification", "bool", "false", _NO_SAN_CHECK),
    ("enable-pprof", "bool", "false", _NO_PROFILING),
    ("logger", "text", "zap", "there is one logger; see --log-format"),
    ("enable-distributed-tracing", "bool", "false", _NO_TRACING),
    ("distributed-tracing-address", "text", "localhost:4317", _NO_TRACING),
    ("distributed-tracing-service-name", "text", "etcd", _NO_TRACING),
    ("distributed-tracing-instance-id", "text", "", _NO_TRACING),
    ("distributed-tracing-sampling-rate", "number", "0", _NO_TRACING),
    ("experimental-enable-distributed-tracing", "bool", "false", _NO_TRACING),
    ("experimental-distributed-tracing-address", "text", "localhost:4317", _NO_TRACING),
    ("experimental-distributed-tracing-service-name", "text", "etcd", _NO_TRACING),
    ("experimental-distributed-tracing-instance-id", "text", "", _NO_TRACING),
    ("experimental-distributed-tracing-sampling-rate", "number", "0", _NO_TRACING),
    ("v2-deprecation", "text", "write-only", _NO_V2),
    ("enable-v2", "bool", "false", _NO_V2),
    ("experimental-enable-v2v3", "text", "", _NO_V2),
    ("proxy", "text", "off", _NO_V2),
    ("proxy-failure-wait", "number", "5000", _NO_V2),
    ("proxy-refresh-interval", "number", "30000", _NO_V2),
    ("proxy-dial-timeout", "number", "1000", _NO_V2),
    ("proxy-write-timeout", "number", "5000", _NO_V2),
    ("proxy-read-timeout", "number", "0", _NO_V2),
    ("discovery-dial-timeout", "duration", "2s", _NO_DISCOVERY),
    ("discovery-request-timeout", "duration", "5s", _NO_DISCOVERY),
    ("discovery-keepalive-time", "duration", "2s", _NO_DISCOVERY),
    ("discovery-keepalive-timeout", "duration", "6s", _NO_DISCOVERY),
    ("discovery-insecure-transport", "bool", "true", _NO_DISCOVERY),
    ("discovery-insecure-skip-tls-verify", "bool", "false", _NO_DISCOVERY),
    ("discovery-cert", "text", "", _NO_DISCOVERY),
    ("discovery-key", "text", "", _NO_DISCOVERY),
    ("discovery-cacert", "text", "", _NO_DISCOVERY),
    ("discovery-user", "text", "", _NO_DISCOVERY),
    ("discovery-password", "text", "", _NO_DISCOVERY),
    ("discovery-fallback", "text", "exit", _NO_DISCOVERY),
    ("discovery-proxy", "text", "", _NO_DISCOVERY),
    ("discovery-srv-name", "text", "", _NO_DISCOVERY),
    ("cluster-active-size", "text", "", _GONE_IN_ETCD),
    ("cluster-remove-delay", "text", "", _GONE_IN_ETCD),
    ("cluster-sync-interval", "text", "", _GONE_IN_ETCD),
    ("max-result-buffer", "text", "", _GONE_IN_ETCD),
    ("max-retry-attempts", "text", "", _GONE_IN_ETCD),
    ("peer-heartbeat-interval", "text", "", _GONE_IN_ETCD),
    ("peer-election-timeout", "text", "", _GONE_IN_ETCD),
    ("retry-interval", "text", "", _GONE_IN_ETCD),
)

_DQLITE: Final[tuple[_Row, ...]] = (
    ("tls-client-session-cache-size", "number", "0", "TLS sessions are not resumed"),
    ("disk-mode", "bool", "false", "the store is always on disk and the state always in memory"),
    ("profiling", "bool", "false", _NO_PROFILING),
    ("profiling-listen", "text", "127.0.0.1:4000", _NO_PROFILING),
    ("profiling-dir", "text", "", _NO_PROFILING),
    ("otel", "bool", "false", _NO_TRACING),
    ("otel-listen", "text", "127.0.0.1:4317", _NO_TRACING),
    ("otel-dir", "text", "", _NO_TRACING),
    ("otel-span-name-filter", "text", "", _NO_TRACING),
    ("otel-span-min-duration-filter", "duration", "0s", _NO_TRACING),
    ("datastore-max-idle-connections", "number", "5", _NO_SQL_POOL),
    ("datastore-max-open-connections", "number", "5", _NO_SQL_POOL),
    ("datastore-connection-max-lifetime", "duration", "60s", _NO_SQL_POOL),
    ("datastore-connection-max-idle-time", "duration", "0s", _NO_SQL_POOL),
    ("watch-query-timeout", "duration", "20s", _NO_SQL_POOL),
)

_OTHER_CLUSTER: Final = (
    "there is no discovery service, so the member would start a separate cluster; list the members "
    "in --initial-cluster instead"
)

REFUSED: Final = {
    "discovery": _OTHER_CLUSTER,
    "discovery-token": _OTHER_CLUSTER,
    "discovery-endpoints": _OTHER_CLUSTER,
    "discovery-srv": _OTHER_CLUSTER,
}


IN_EFFECT: Final = {
    "socket-reuse-address": ("true", "false"),
    "experimental-initial-corrupt-check": ("true", "false"),
    "feature-gates": ("", "InitialCorruptCheck=true"),
}
"""Values that match the fixed behaviour, if not only the default does: they cause no notice."""


def _flag(row: _Row, *, is_native: bool) -> Flag:
    name, kind, default, reason = row
    return Flag(name, kind, default, "", is_native=is_native, inert=reason)


INERT_SECTIONS: Final = (
    Section("etcd's flags without effect", tuple(_flag(row, is_native=False) for row in _ETCD)),
    Section("k8s-dqlite's flags without effect", tuple(_flag(r, is_native=True) for r in _DQLITE)),
)

REFUSED_SECTION: Final = Section(
    "etcd's flags that are refused unless they have their default",
    tuple(Flag(name, "text", "", "", inert=reason) for name, reason in REFUSED.items()),
)
