"""Every setting of `trine serve`: its name, how it is written, its default and what it does.

Rule: this table is the only list of settings. The command line, the environment, the configuration
file, `--help` and the tests read it; `server/configuration/config.py` gives the texts their
meaning. Names and defaults are etcd's where etcd has the setting. Flags that are accepted and do
nothing have a table of their own (`server/configuration/ignored_flags.py`), so that this one shows
what Trine does.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from server.configuration.flag_types import Flag as Flag, Kind as Kind, Section as Section


def variable(flag: Flag, name: str | None = None) -> str:
    """Return the environment variable of a flag, or of one of its other names."""
    spelled = name or flag.name
    prefix = "TRINE_" if flag.is_native or spelled in _NATIVE_NAMES else "ETCD_"
    return prefix + spelled.upper().replace("-", "_").replace(".", "_")


def by_name(flags: Iterable[Flag]) -> Mapping[str, Flag]:
    """Return the flags by every name they answer to; two flags of one name are a bug."""
    table: dict[str, Flag] = {}
    for flag in flags:
        for name in (flag.name, *flag.other_names):
            assert name not in table, f"flag {name} is in the tables twice"
            table[name] = flag
    return table


def nearest(name: str, names: Iterable[str]) -> str | None:
    """Return the known name that is most similar to `name`, None if none is similar."""
    wanted = name.lower().replace("_", "-")
    candidates = sorted(names)
    if wanted in candidates:
        return wanted
    import difflib  # Only a wrong flag needs it.

    close = difflib.get_close_matches(wanted, candidates, n=1, cutoff=0.6)
    return close[0] if close else None


# Names of ours and of k8s-dqlite: etcd has no variable for them.
_NATIVE_NAMES: Final = frozenset({"storage-dir", "listen", "debug"})

_MEMBER: Final = Section(
    "Member",
    (
        Flag("name", "text", "default", "Name of this member, unique in its cluster."),
        Flag(
            "data-dir",
            "text",
            "${name}.trine",
            "Directory for the journal and the store. k8s-dqlite calls it --storage-dir (its "
            "default: /var/tmp/k8s-dqlite/).",
            other_names=("storage-dir",),
        ),
        Flag(
            "wal-dir",
            "text",
            "",
            "Directory for the journal, to put it on a disk of its own; if empty, it is in the "
            "data directory.",
        ),
        Flag(
            "control-socket",
            "text",
            "",
            "Socket file on which the member answers commands such as trine shell; if empty, "
            "control.sock in the data directory. The commands find it through that directory.",
            is_native=True,
        ),
        Flag(
            "under-kubeadm",
            "bool",
            "false",
            "The data directory is the one that kubeadm copies and rolls back. Keeps kubeadm from "
            "overwriting it, and etcd from starting in it. --control-socket then defaults to "
            "/run/trine/control.sock.",
            is_native=True,
        ),
        Flag(
            "verify-interval",
            "duration",
            "6h0m0s",
            "Pause between two background readings of store and journal, which find damage while "
            "the member can still repair it from memory. 0: off.",
        ),
        Flag(
            "low-available-storage-action",
            "text",
            "none",
            "What this member does when its disk is nearly full: nothing (none), transfer "
            "leadership to another member (handover), or shut down (terminate).",
            choices=("none", "handover", "terminate"),
            is_native=True,
        ),
        Flag(
            "watch-storage-available-size-min-bytes",
            "number",
            "10485760",
            "Free disk space in bytes below which --low-available-storage-action takes effect.",
            is_native=True,
        ),
        Flag(
            "watch-storage-available-size-interval",
            "duration",
            "5s",
            "Interval between checks of the free disk space; 0 disables them.",
            is_native=True,
        ),
        Flag(
            "listen-client-urls",
            "urls",
            "http://localhost:2379",
            "URLs to listen on for clients: http, https, unix or unixs; gRPC and HTTP share a "
            "port. k8s-dqlite calls it --listen (its default: tcp://127.0.0.1:12379).",
            other_names=("listen",),
        ),
        Flag(
            "listen-client-http-urls",
            "urls",
            "",
            "URLs to listen on for HTTP clients only; if set, --listen-client-urls serves only "
            "gRPC.",
        ),
        Flag(
            "enable-grpc-gateway",
            "bool",
            "true",
            "Serve the JSON gateway (/v3/...) to HTTP clients.",
        ),
        Flag(
            "cors",
            "list",
            "*",
            "Origins whose web pages may use the HTTP endpoints for clients; * allows all.",
        ),
        Flag(
            "host-whitelist",
            "list",
            "*",
            "Host names that HTTP clients without TLS may use for this member; * allows all.",
        ),
        Flag(
            "advertise-client-urls",
            "urls",
            "http://localhost:2379",
            "URLs at which clients reach this member. If only --listen-client-urls is set, the "
            "same URLs.",
        ),
        Flag(
            "config-file",
            "text",
            "",
            "YAML or JSON file with settings by flag name. If set, flags and environment "
            "variables are ignored, as in etcd.",
        ),
    ),
)

_LIMITS: Final = Section(
    "Limits",
    (
        Flag(
            "quota-backend-bytes",
            "number",
            "0",
            "Maximum size in bytes of all keys, values, history and leases. Above it the member"
            " raises the alarm NOSPACE, and the cluster refuses writes that add data. 0: 2 GiB,"
            " or what fits into memory if that is less. All data is held in memory: a quota "
            "that does not fit is refused at start.",
        ),
        Flag(
            "quota-prefix",
            "list",
            "",
            "Limits on the keys below prefixes, each as PREFIX=SIZE, with a size such as 500MiB or "
            "a share of the quota such as 40%. At a limit, new keys below that prefix are refused, "
            "and all else goes on. A limit from trine quota set overrides one given here.",
            is_native=True,
        ),
        Flag(
            "quota-each-resource",
            "text",
            "",
            "Such a limit on each resource of Kubernetes, except leases, nodes and namespaces.",
            is_native=True,
        ),
        Flag(
            "quota-auto-compaction",
            "bool",
            "false",
            "Compact before old versions fill the quota, and keep as much history as fits.",
            is_native=True,
        ),
        Flag(
            "quota-auto-disarm",
            "bool",
            "false",
            "End this member's alarm NOSPACE once 5% of the quota are free and its disk has space.",
            is_native=True,
        ),
        Flag(
            "wire",
            "text",
            "native",
            "Code that reads and writes the usual requests: the C module if it is built, or "
            "Python. Both give the same bytes.",
            is_native=True,
            choices=("native", "python"),
        ),
        Flag("max-txn-ops", "number", "128", "Maximum number of operations in a transaction."),
        Flag(
            "max-request-bytes", "number", "1572864", "Maximum size of a client request in bytes."
        ),
        Flag(
            "max-concurrent-streams",
            "number",
            "4294967295",
            "Maximum number of concurrent streams on a client connection.",
        ),
        Flag(
            "grpc-keepalive-min-time",
            "duration",
            "5s",
            "Minimum interval between pings from a client; clients that ping more often are "
            "disconnected.",
        ),
        Flag(
            "grpc-keepalive-interval",
            "duration",
            "2h0m0s",
            "Time without traffic after which the member pings a client; 0 disables pings.",
        ),
        Flag(
            "grpc-keepalive-timeout",
            "duration",
            "20s",
            "Time to wait for the answer to a ping before closing the connection; 0 never "
            "closes it.",
        ),
        Flag("socket-reuse-port", "bool", "false", "Set SO_REUSEPORT on listening sockets."),
    ),
)

_HISTORY: Final = Section(
    "Compaction and watches",
    (
        Flag(
            "auto-compaction-mode",
            "text",
            "periodic",
            "Unit of --auto-compaction-retention: time (periodic) or revisions (revision).",
            choices=("periodic", "revision"),
        ),
        Flag(
            "auto-compaction-retention",
            "text",
            "0",
            "History to keep: in periodic mode a duration or a number of hours, in revision "
            "mode a number of revisions. 0: off, as kube-apiserver "
            "compacts by itself.",
        ),
        Flag(
            "watch-progress-notify-interval",
            "duration",
            "10m0s",
            "Interval between progress notifications to watchers that requested them.",
            other_names=("experimental-watch-progress-notify-interval",),
        ),
    ),
)

_BACKUPS: Final = Section(
    "Backups",
    (
        Flag(
            "backup-schedule",
            "text",
            "",
            'When the cluster takes a backup, in cron form and UTC, such as "0 */6 * * *" or '
            "@daily; if empty, this member takes none.",
            is_native=True,
        ),
        Flag(
            "backup-dir",
            "text",
            "",
            "Directory for backups, or s3://BUCKET/PREFIX.",
            is_native=True,
        ),
        Flag(
            "backup-retention",
            "text",
            "28",
            "Which backups to keep: a number, an age such as 36h or 30d, or 0 for all.",
            is_native=True,
        ),
        Flag(
            "backup-changes",
            "duration",
            "0s",
            "Store all changes beside the backups this often, such as 10s, so that a restore can "
            "go to any time; 0 for never.",
            is_native=True,
        ),
        Flag(
            "backup-timeout",
            "duration",
            "1h",
            "Give up a backup that takes longer than this.",
            is_native=True,
        ),
        Flag(
            "backup-s3-endpoint",
            "text",
            "",
            "URL of the S3-compatible store, such as https://s3.eu-west-1.amazonaws.com.",
            is_native=True,
        ),
        Flag(
            "backup-s3-region",
            "text",
            "",
            "Region of the bucket; if empty, the store is asked.",
            is_native=True,
        ),
        Flag(
            "backup-s3-bucket-lookup",
            "text",
            "",
            "Where requests name the bucket: dns (in the host name), path, or by default auto.",
            is_native=True,
        ),
        Flag(
            "backup-s3-credentials-file",
            "text",
            "",
            "Credentials in the format of ~/.aws/credentials; if empty, they come from "
            "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.",
            is_native=True,
        ),
        Flag(
            "backup-s3-ca-file",
            "text",
            "",
            "Authorities of the store's certificate; if empty, those of this machine.",
            is_native=True,
        ),
        Flag(
            "backup-s3-sts-endpoint",
            "text",
            "",
            "URL of the token service (STS) that gives credentials for the web identity in "
            "AWS_WEB_IDENTITY_TOKEN_FILE and the role in AWS_ROLE_ARN.",
            is_native=True,
        ),
        Flag(
            "backup-s3-proxy",
            "text",
            "",
            "URL of an HTTP proxy for the store and the token service; if empty, none is used.",
            is_native=True,
        ),
    ),
)

_RESTORING: Final = Section(
    "Restoring",
    (
        Flag(
            "restore",
            "text",
            "",
            "Restore before the start: latest, a backup's name, a file, or a time such as "
            "2026-12-26T14:03:00Z. Each value takes effect once; append #2 to repeat one.",
            is_native=True,
        ),
        Flag(
            "force-new-cluster",
            "bool",
            "false",
            "Make a new cluster of this member alone, as trine recover does. It takes effect once "
            "for a data directory.",
        ),
        Flag(
            "drop-history",
            "bool",
            "false",
            "When this start takes over etcd's data, leave old versions behind. Revisions stay. "
            "Other starts ignore it.",
            is_native=True,
        ),
        Flag(
            "allow-weaker-protection",
            "bool",
            "false",
            "Serve data without the TLS or client certificates that it was served with before. "
            "One start with this flag is enough.",
            is_native=True,
        ),
    ),
)

_SECURITY: Final = Section(
    "Security",
    (
        Flag("cert-file", "text", "", "TLS certificate of this member for clients (PEM)."),
        Flag("key-file", "text", "", "Private key of --cert-file (PEM)."),
        Flag(
            "auto-tls",
            "bool",
            "false",
            "Without --cert-file, make a self-signed certificate. It proves no identity.",
        ),
        Flag(
            "self-signed-cert-validity",
            "number",
            "1",
            "Years for which a certificate of --auto-tls or --peer-auto-tls is valid.",
        ),
        Flag(
            "client-cert-auth",
            "bool",
            "false",
            "Require a client certificate signed by an authority in --trusted-ca-file.",
        ),
        Flag(
            "trusted-ca-file",
            "text",
            "",
            "Certificate authorities of client certificates (PEM). If set, clients must have a "
            "certificate, as in etcd.",
        ),
        Flag("client-crl-file", "text", "", "Certificate revocation list for client certificates."),
        Flag(
            "client-cert-allowed-hostname",
            "list",
            "",
            "Accept only client certificates that are valid for one of these host names.",
        ),
        Flag(
            "tls-min-version",
            "text",
            "TLS1.2",
            "Minimum TLS version for clients.",
            choices=("TLS1.2", "TLS1.3"),
        ),
        Flag(
            "tls-max-version",
            "text",
            "",
            "Maximum TLS version for clients; if empty, the newest that is supported.",
            choices=("", "TLS1.2", "TLS1.3"),
        ),
        Flag(
            "cipher-suites",
            "list",
            "",
            "TLS 1.2 cipher suites by IANA name; if empty, OpenSSL's secure defaults.",
        ),
        Flag(
            "auth-token",
            "text",
            "simple",
            "Kind of the tokens that users get when they log in: simple, or JSON Web Tokens with "
            "etcd's options, such as jwt,priv-key=FILE,sign-method=RS256.",
        ),
        Flag(
            "auth-token-ttl",
            "number",
            "300",
            "Time in seconds after which an unused simple token ends.",
        ),
        Flag(
            "bcrypt-cost",
            "number",
            "10",
            "Cost of hashing a password, from 4 to 31: each step doubles the time.",
        ),
        Flag(
            "encryption-key-file",
            "text",
            "",
            "File with keys to encrypt the journal, the store and backups at rest: one a line, the "
            "current one first. trine encryption add-key makes it.",
            is_native=True,
        ),
        Flag(
            "encryption-key-command",
            "text",
            "",
            "Command that prints those keys, instead of a file. It runs without a shell.",
            is_native=True,
        ),
        Flag(
            "encryption-key-reload-interval",
            "duration",
            "1m",
            "How often to read the keys again, and rotate to a new first key; 0 reads them at the "
            "start only.",
            is_native=True,
        ),
    ),
)

_CLUSTER: Final = Section(
    "Cluster",
    (
        Flag(
            "listen-peer-urls",
            "urls",
            "http://localhost:2380",
            "URLs to listen on for other members.",
        ),
        Flag(
            "initial-advertise-peer-urls",
            "urls",
            "http://localhost:2380",
            "URLs at which other members reach this one.",
        ),
        Flag(
            "initial-cluster",
            "text",
            "${name}=${initial-advertise-peer-urls}",
            "Members of the cluster to create or to join, as comma-separated name=URL pairs. "
            "Used at the first start only.",
        ),
        Flag(
            "initial-cluster-state",
            "text",
            "new",
            "Whether the first start creates a cluster (new) or joins one (existing).",
            choices=("new", "existing"),
        ),
        Flag(
            "join",
            "text",
            "",
            "Join a cluster with a token of trine token create, which gives this member its name "
            "and certificates. Once it has joined, the flag has no effect.",
            is_native=True,
        ),
        Flag(
            "initial-cluster-token",
            "text",
            "etcd-cluster",
            "Part of the new cluster's ID: it keeps clusters with the same URLs apart.",
        ),
        Flag(
            "heartbeat-interval",
            "number",
            "100",
            "Interval between heartbeats of the leader, in milliseconds.",
        ),
        Flag(
            "election-timeout",
            "number",
            "1000",
            "Time without heartbeats after which a follower starts an election, in "
            "milliseconds; at least 5 times --heartbeat-interval.",
        ),
        Flag(
            "strict-reconfig-check",
            "bool",
            "true",
            "Refuse membership changes that would cost the quorum.",
        ),
        Flag(
            "replace-data-directories",
            "bool",
            "true",
            "As leader, accept a new data directory for a member that lost its own or runs on an "
            "old copy. If false, an operator must run trine rejoin on that member.",
        ),
        Flag(
            "avoid-leading",
            "bool",
            "false",
            "For a small or distant member: it votes, but campaigns last, and if it is elected it "
            "hands leadership on as soon as another voter can take it.",
            is_native=True,
        ),
        Flag(
            "snapshot-catchup-entries",
            "number",
            "5000",
            "Number of log entries to keep for followers that lag behind; a follower that needs"
            " older entries receives a snapshot, unless the leader's journal is quicker.",
            other_names=("experimental-snapshot-catchup-entries",),
        ),
        Flag(
            "max-learners",
            "number",
            "1",
            "Maximum number of learners in the cluster.",
            other_names=("experimental-max-learners",),
        ),
        Flag(
            "raft-engine",
            "text",
            "own",
            "Implementation of Raft: Trine's own, or the library pysyncobj. Members of a "
            "cluster can use different ones, and each restart can change it.",
            is_native=True,
            choices=("own", "pysyncobj"),
        ),
        Flag(
            "peer-cert-file", "text", "", "TLS certificate of this member for other members (PEM)."
        ),
        Flag("peer-key-file", "text", "", "Private key of --peer-cert-file (PEM)."),
        Flag(
            "peer-auto-tls",
            "bool",
            "false",
            "Without --peer-cert-file, make a self-signed certificate and accept any. Anyone who "
            "reaches the peer port can then pass for a member.",
        ),
        Flag(
            "peer-client-cert-auth",
            "bool",
            "false",
            "Require certificates from other members. With TLS they are always required.",
        ),
        Flag(
            "peer-trusted-ca-file",
            "text",
            "",
            "Certificate authorities of the members' certificates (PEM).",
        ),
        Flag(
            "peer-crl-file",
            "text",
            "",
            "Certificate revocation list for the members' certificates.",
        ),
        Flag(
            "peer-cert-allowed-cn",
            "list",
            "",
            "Accept only members whose certificate has one of these common names.",
        ),
        Flag(
            "peer-cert-allowed-hostname",
            "list",
            "",
            "Accept only members whose certificate is valid for one of these host names.",
        ),
        Flag(
            "peer-client-cert-file",
            "text",
            "",
            "TLS certificate for connections that this member opens to others, if it is not "
            "--peer-cert-file (PEM).",
        ),
        Flag("peer-client-key-file", "text", "", "Private key of --peer-client-cert-file (PEM)."),
        Flag(
            "peer-plaintext",
            "bool",
            "false",
            "Allow unencrypted connections to members on other machines. Anyone on that network"
            " can then read and change all data.",
            is_native=True,
        ),
        Flag(
            "enable-tls",
            "bool",
            "true",
            "With a storage directory in k8s-dqlite's format: encrypt connections between "
            "members, with its cluster.crt and cluster.key. Set it to false only if all members"
            " run on one machine.",
            is_native=True,
        ),
        Flag(
            "min-tls-version",
            "text",
            "tls12",
            "Accepted for k8s-dqlite's scripts: members always use TLS 1.3 with each other.",
            choices=("tls10", "tls11", "tls12", "tls13"),
            is_native=True,
        ),
    ),
)

_OBSERVATION: Final = Section(
    "Logs, metrics, health",
    (
        Flag(
            "listen-metrics-urls",
            "urls",
            "",
            "Additional URLs for /metrics, /health, /livez, /readyz and /version.",
        ),
        Flag(
            "metrics",
            "level",
            "basic",
            "Level of detail: extensive adds histograms of request durations. The value true, "
            "from k8s-dqlite, opens --metrics-listen.",
            choices=("basic", "extensive", "true", "false"),
        ),
        Flag(
            "metrics-listen",
            "text",
            "127.0.0.1:9042",
            "Address to listen on for metrics if --metrics=true.",
            is_native=True,
        ),
        Flag(
            "metrics-prefixes",
            "bool",
            "false",
            "Keep the figures by resource and by limited prefix in /metrics while users are "
            "enabled. Everyone who can scrape then sees the prefixes of all tenants.",
            is_native=True,
        ),
        Flag(
            "log-level",
            "text",
            "info",
            "Minimum level of the lines to log. k8s-dqlite's --debug means debug.",
            choices=("debug", "info", "warn", "error", "panic", "fatal"),
        ),
        Flag("debug", "bool", "false", "The same as --log-level=debug.", is_native=True),
        Flag(
            "log-format",
            "text",
            "json",
            "Format of log lines.",
            choices=("json", "console"),
        ),
        Flag(
            "log-outputs",
            "list",
            "default",
            "Where to write log lines: stderr (default), stdout, or paths of files.",
        ),
        Flag(
            "enable-log-rotation",
            "bool",
            "false",
            "Rotate the log file; --log-outputs must be one path.",
        ),
        Flag(
            "log-rotation-config-json",
            "text",
            '{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}',
            "When to rotate a log file (maxsize in MB) and which old ones to keep (maxage in "
            "days, maxbackups; 0 keeps all).",
        ),
        Flag(
            "warning-unary-request-duration",
            "duration",
            "300ms",
            "Log requests that take longer than this from arrival to answer.",
            other_names=("experimental-warning-unary-request-duration",),
        ),
        Flag(
            "warning-apply-duration",
            "duration",
            "100ms",
            "Log requests that take longer than this to apply.",
            other_names=("experimental-warning-apply-duration",),
        ),
    ),
)

SECTIONS: Final = (
    _MEMBER,
    _LIMITS,
    _HISTORY,
    _BACKUPS,
    _RESTORING,
    _SECURITY,
    _CLUSTER,
    _OBSERVATION,
)
