"""The configuration of a member: every setting, parsed once and checked against the others.

Rule: a `Config` is valid as far as its text shows; what depends on this machine (files, memory) is
checked by `server/configuration/preflight.py`. `configure` collects all errors; each one quotes the
setting and says what to write instead. Times are whole milliseconds.
"""

from __future__ import annotations

import os.path
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Final

import attrs

from core.model import limits
from net.observe import duration
from net.observe.excerpts import excerpt
from net.transport.listen import ListenUrl, shared_ports
from net.transport.tls import TlsOptions
from server.configuration import control_socket
from server.configuration.access import Access
from server.configuration.authentication import Authentication, auth_notices, authentication
from server.configuration.backups import BackupSettings, backup_settings
from server.configuration.clustering import Joined, Joining, PeerMember, peering
from server.configuration.data_directories import TRINE, owner_of
from server.configuration.encryption import Encryption, encryption
from server.configuration.flags import Flag
from server.configuration.ignored_flags import IN_EFFECT, REFUSED
from server.configuration.logs import LogSettings, read_log_settings
from server.configuration.numbers import whole
from server.configuration.parsing import Reader, value_of
from server.configuration.quotas import Quotas, quotas
from server.configuration.restoring import RestoreSetting, restore_setting
from server.configuration.settings import Notice, Settings, flag_of
from server.configuration.transport import (
    automatic_notices,
    cipher_notices,
    client_tls,
    self_signed_years,
)
from server.configuration.urls import UrlError, is_everywhere, listening
from server.directory import layout
from server.remedies import CORRECT_SETTING, Refusal, Remedy

if TYPE_CHECKING:
    from server.trust.join_token import JoinToken
    from server.trust.trust_store import TrustStore

QUOTA_DEFAULT_BYTES: Final = 2 << 30
REQUEST_BYTES_LEAST: Final = 1
REQUEST_BYTES_MOST: Final = limits.REQUEST_BYTES_MOST
TXN_OPS_MOST: Final = 1 << 20
DAY_MS: Final = 24 * 3_600_000
_HTTP_URLS: Final = "listen-client-http-urls"
_PROGRESS: Final = "watch-progress-notify-interval"
_INT64_MOST: Final = (1 << 63) - 1
_SENTENCE_CHARACTERS_MAX: Final = 1000
_NAME: Final = re.compile(r"[^\x00-\x20,=\x7f]+")
_UNDECODED: Final = re.compile(r"[\ud800-\udfff]")
"""What Python makes of bytes of an argument that are not UTF-8."""


class ConfigError(Exception):
    """Invalid configuration; `sentences` has every error found, each on one short line.

    `remedy` is that of the first error that has its own, else `CORRECT_SETTING`.
    """

    def __init__(self, sentences: Sequence[str | Refusal], remedy: Remedy | None = None) -> None:
        own = (each.remedy for each in sentences if isinstance(each, Refusal))
        self.remedy = remedy or next(own, CORRECT_SETTING)
        texts = (f"{each}." if isinstance(each, Refusal) else each for each in sentences)
        self.sentences = tuple(excerpt(each, _SENTENCE_CHARACTERS_MAX) for each in texts)
        super().__init__("\n".join(self.sentences))


@attrs.frozen
class Periodic:
    """Compact, and keep the history of this time."""

    retention_ms: int


@attrs.frozen
class KeepRevisions:
    """Compact, and keep this many revisions."""

    revisions: int


Compaction = Periodic | KeepRevisions | None


@attrs.frozen
class StorageWatch:
    """What a member does when its disk is nearly full: threshold, interval and action."""

    action: str
    """none, handover or terminate."""
    least_bytes: int
    interval_ms: int


@attrs.frozen(kw_only=True)
class Config:
    """The configuration of a member. `quota_bytes` is 0 until preflight has set it."""

    name: str
    data_dir: str
    journal_dir: str
    listen_client: tuple[ListenUrl, ...]
    listen_http: tuple[ListenUrl, ...]
    listen_metrics: tuple[ListenUrl, ...]
    advertise_client: tuple[str, ...]
    client_tls: TlsOptions | None
    self_signed_years: int = 1
    listen_peer: tuple[ListenUrl, ...]
    """URLs to listen on for members: TLS, or plain on this machine; may be empty."""
    listen_peer_given: bool
    """Whether it was set: a single member may start although the default port is in use."""
    advertise_peer: tuple[str, ...]
    peer_tls: TlsOptions | None
    """Certificate and authorities for connections between members, in both directions."""
    peer_dial_pair: tuple[str, str] | None
    """Certificate and key for connections that this member opens, if they differ."""
    peer_plaintext: bool
    peer_pinned: bool = False
    """k8s-dqlite's way: all members share the pair of `peer_tls`, and only it is accepted."""
    initial_cluster: tuple[PeerMember, ...]
    initial_cluster_token: str
    initial_cluster_existing: bool
    founding_faults: tuple[str, ...]
    """Errors in `initial_cluster`; they only matter at the first start."""
    is_dqlites: bool = False
    """Whether files in k8s-dqlite's format define the cluster, and are kept up to date."""
    joining: Joining | None = None
    """How to join, k8s-dqlite's way; None once this member has joined."""
    joined: Joined | None = None
    """What the cluster answered when this member joined, before its first start."""
    successor: int | None = None
    """Set while it rejoins on new files: their incarnation, or 0 if they draw one."""
    trust: TrustStore | None = None
    """In a cluster with tokens: what the TLS options ask about each key."""
    join_token: JoinToken | None = None
    """None once this member has joined."""
    failure_domain: int = 0
    strict_reconfig: bool
    replaces_directories: bool = True
    avoids_leading: bool = False
    heartbeat_ms: int
    election_ms: int
    learners_max: int
    catchup_entries: int
    """Number of log entries to keep for followers that lag."""
    has_library_decide: bool
    """Whether pysyncobj implements Raft, instead of Trine's own engine."""
    quota_bytes: int
    quotas: Quotas = attrs.field(factory=Quotas)
    txn_ops_max: int
    request_bytes_max: int
    streams_max: int
    keepalive_min_ms: int
    keepalive_interval_ms: int
    keepalive_timeout_ms: int
    compaction: Compaction
    backups: BackupSettings | None = None
    watch_progress_ms: int
    slow_request_ms: int
    slow_apply_ms: int
    storage_watch: StorageWatch | None = None
    verify_interval_ms: int = 0
    authentication: Authentication = attrs.field(factory=Authentication)
    encryption: Encryption = attrs.field(factory=Encryption)
    has_user_certificates: bool = False
    """Whether the common name of a client's certificate is its user."""
    metrics_extensive: bool
    metrics_prefixes: bool = False
    socket_reuse_port: bool
    wants_native: bool = True
    """Whether to use the native module, if it is built."""
    has_gateway: bool = True
    """Whether the JSON gateway is served."""
    access: Access = attrs.field(factory=Access)
    control_socket: str = ""
    """The absolute path of the control socket; empty for its place in the data directory."""
    is_under_kubeadm: bool = False
    restore: RestoreSetting | None = None
    forces_new_cluster: bool = False
    drops_history: bool = False
    allows_weaker_protection: bool = False
    logging: LogSettings
    notices: tuple[Notice, ...]

    @property
    def has_automatic_peer_tls(self) -> bool:
        """Whether members encrypt their connections, and accept any certificate."""
        return self.peer_tls is not None and self.peer_tls.is_automatic

    @property
    def raft_engine(self) -> str:
        """The value of `--raft-engine`."""
        return "pysyncobj" if self.has_library_decide else "own"


def configure(settings: Settings, *, host: str, resolve: Callable[[str], str] = str) -> Config:
    """Return the configuration for the settings. Raises ConfigError.

    `host` is the name of this machine, advertised by a member that listens on all interfaces.
    `resolve` gives the address of a host name; by default names are compared as they are.
    """
    _check_refused(read := Reader(settings, resolve=resolve))
    data_dir = _data_dir(read, name := _name(read))
    listen_client, listen_http = _client_listeners(read), _listeners(read, _HTTP_URLS)
    listen_metrics, metrics_extensive = _metrics(read)
    everywhere = (*listen_client, *listen_http, *listen_metrics)
    _check_distinct(read, everywhere, shared_ports(listen_client).values())
    clustering, peer_notices = peering(read, name, data_dir)
    config = Config(
        name=name,
        data_dir=data_dir,
        journal_dir=read.text("wal-dir") or os.path.join(data_dir, layout.JOURNAL),
        listen_client=listen_client,
        listen_http=listen_http,
        listen_metrics=listen_metrics,
        advertise_client=_advertised(read, listen_client, host),
        client_tls=client_tls(read, everywhere, data_dir),
        self_signed_years=self_signed_years(read),
        **clustering,
        quota_bytes=read.number("quota-backend-bytes", least=-_INT64_MOST, most=_INT64_MOST),
        quotas=quotas(read),
        wants_native=read.text("wire") == "native",
        txn_ops_max=read.number("max-txn-ops", least=1, most=TXN_OPS_MOST),
        request_bytes_max=_request_bytes_max(read),
        streams_max=read.number("max-concurrent-streams", least=1, most=(1 << 32) - 1),
        keepalive_min_ms=read.milliseconds("grpc-keepalive-min-time", least=0, most=DAY_MS),
        keepalive_interval_ms=read.milliseconds("grpc-keepalive-interval", least=0, most=DAY_MS),
        keepalive_timeout_ms=read.milliseconds("grpc-keepalive-timeout", least=0, most=DAY_MS),
        compaction=_compaction(read),
        backups=backup_settings(read),
        verify_interval_ms=read.milliseconds("verify-interval", least=0, most=365 * DAY_MS),
        watch_progress_ms=read.milliseconds(_PROGRESS, least=1, most=30 * DAY_MS),
        slow_request_ms=read.milliseconds("warning-unary-request-duration", least=1, most=DAY_MS),
        slow_apply_ms=read.milliseconds("warning-apply-duration", least=1, most=DAY_MS),
        storage_watch=_storage_watch(read),
        authentication=authentication(read),
        encryption=encryption(read),
        has_user_certificates=read.truth("client-cert-auth"),
        metrics_extensive=metrics_extensive,
        metrics_prefixes=read.truth("metrics-prefixes"),
        socket_reuse_port=read.truth("socket-reuse-port"),
        has_gateway=read.truth("enable-grpc-gateway"),
        access=Access(read.items("cors"), read.items("host-whitelist")),
        control_socket=_control_socket(read),
        is_under_kubeadm=read.truth("under-kubeadm"),
        restore=restore_setting(read),
        forces_new_cluster=read.truth("force-new-cluster"),
        drops_history=read.truth("drop-history"),
        allows_weaker_protection=read.truth("allow-weaker-protection"),
        logging=read_log_settings(read),
        notices=(*_notices(settings, read, listen_client), *peer_notices, *auth_notices(read)),
    )
    if read.faults:
        raise ConfigError(read.faults)
    return config


def data_dir_of(settings: Settings) -> str:
    """Return the data directory, before the other settings are checked."""
    read = Reader(settings)
    return _data_dir(read, read.text("name"))


def _control_socket(read: Reader) -> str:
    given = read.text("control-socket")
    if not given:
        return control_socket.UNDER_KUBEADM if read.truth("under-kubeadm") else ""
    path = os.path.abspath(given)
    if not path.isprintable():
        read.wrong("control-socket", "give the path of a file, as printable text.")
    elif len(os.fsencode(path)) > control_socket.PATH_MAX:
        most = control_socket.PATH_MAX
        read.wrong("control-socket", f"the path of a socket has at most {most} bytes.")
    return path


def _check_refused(read: Reader) -> None:
    for name, reason in REFUSED.items():
        setting = read.given(name)
        if setting is not None and setting.text not in ("", "false"):
            read.wrong(name, reason)


def _notices(settings: Settings, read: Reader, listen: Sequence[ListenUrl]) -> tuple[Notice, ...]:
    tls = (*_tls_notices(read, listen), *cipher_notices(read), *automatic_notices(read))
    return (*settings.notices, *_inert_notices(settings), *tls)


def _inert_notices(settings: Settings) -> tuple[Notice, ...]:
    return tuple(
        Notice(
            "this setting has no effect in Trine", {"setting": setting.origin, "why": flag.inert}
        )
        for name, setting in settings.given.items()
        if (flag := flag_of(name)).inert is not None
        and name not in REFUSED
        and not _is_so_anyway(flag, setting.text)
    )


def _is_so_anyway(flag: Flag, text: str) -> bool:
    """Whether a setting without effect has the value that applies anyway."""
    wanted = value_of(flag.kind, text)
    return wanted in {value_of(flag.kind, so) for so in IN_EFFECT.get(flag.name, (flag.default,))}


def _tls_notices(read: Reader, listen: Sequence[ListenUrl]) -> Iterator[Notice]:
    if not read.text("cert-file"):
        return
    for endpoint in listen:
        if not endpoint.is_secure and not endpoint.path:
            yield Notice(
                "a certificate is given, but this URL is not https: clients connect without TLS",
                {"url": str(endpoint), "instead": str(attrs.evolve(endpoint, scheme="https"))},
            )
    if read.truth("client-cert-auth") and not read.text("trusted-ca-file"):
        yield Notice(
            "client certificates of every authority that this machine trusts are accepted",
            {"instead": "--trusted-ca-file"},
        )


def _name(read: Reader) -> str:
    name = read.text("name")
    if not _NAME.fullmatch(name):
        read.wrong(
            "name", "a member's name must not be empty or contain spaces, commas or equals signs"
        )
    elif _UNDECODED.search(name):
        read.wrong("name", "a member's name must be valid UTF-8")
    return name


def _data_dir(read: Reader, name: str) -> str:
    data_dir = read.text("data-dir").replace("${name}", name)
    if not data_dir:
        read.wrong("data-dir", "name a directory")
    is_default = read.given("data-dir") is None and owner_of(data_dir) is None
    if is_default and owner_of(of_etcd := f"{name}.etcd") in ("etcd", TRINE):
        return of_etcd  # etcd's default: beside it a member would serve an empty store.
    return data_dir


def _client_listeners(read: Reader) -> tuple[ListenUrl, ...]:
    if not read.items("listen-client-urls"):
        read.wrong("listen-client-urls", "give at least one URL, such as http://127.0.0.1:2379")
    return _listeners(read, "listen-client-urls")


def _listeners(read: Reader, name: str) -> tuple[ListenUrl, ...]:
    return read.listen_urls(name, is_tcp_tls=bool(read.text("cert-file")))


def _metrics(read: Reader) -> tuple[tuple[ListenUrl, ...], bool]:
    endpoints = _listeners(read, "listen-metrics-urls")
    level = read.text("metrics")
    if level == "true":
        address = read.text("metrics-listen")
        try:
            endpoints = (*endpoints, listening(f"http://{address}", is_tcp_tls=False))
        except UrlError as fault:
            read.wrong("metrics-listen", str(fault))
    return endpoints, level == "extensive"


def _check_distinct(
    read: Reader, endpoints: Sequence[ListenUrl], sharing: Iterable[ListenUrl]
) -> None:
    bound = list(endpoints)
    for endpoint in sharing:
        bound.remove(endpoint)
    seen: set[tuple[str, int, str]] = set()
    for endpoint in bound:
        place = (endpoint.host, endpoint.port, endpoint.path)
        if place in seen and (endpoint.port or endpoint.path):
            read.fault(f"{endpoint} is configured twice: give each port to one flag only.")
        seen.add(place)


def _advertised(read: Reader, listen: Sequence[ListenUrl], host: str) -> tuple[str, ...]:
    if read.given("advertise-client-urls") is not None:
        return read.urls("advertise-client-urls")
    return tuple(
        str(attrs.evolve(endpoint, host=host) if is_everywhere(endpoint) else endpoint)
        for endpoint in listen
    )


def _request_bytes_max(read: Reader) -> int:
    return read.number("max-request-bytes", least=REQUEST_BYTES_LEAST, most=REQUEST_BYTES_MOST)


def _storage_watch(read: Reader) -> StorageWatch | None:
    action = read.text("low-available-storage-action")
    least = read.number("watch-storage-available-size-min-bytes", least=0, most=_INT64_MOST)
    interval_ms = read.milliseconds("watch-storage-available-size-interval", least=0, most=DAY_MS)
    return StorageWatch(action, least, interval_ms) if interval_ms else None


def _compaction(read: Reader) -> Compaction:
    mode = read.text("auto-compaction-mode")
    text = read.text("auto-compaction-retention").strip()
    is_count = text.isascii() and text.isdecimal()
    if mode == "revision":
        count = whole(text, _INT64_MOST)
        if count is None:
            read.wrong("auto-compaction-retention", "in revision mode, give a number of revisions")
            return None
        return KeepRevisions(count) if count else None
    ns = duration.parse(f"{text}h" if is_count else text)
    if ns is None or ns < 0:
        read.wrong(
            "auto-compaction-retention", "in periodic mode, give hours or a duration such as 30m"
        )
        return None
    return Periodic(-(-ns // duration.MILLISECOND_NS)) if ns else None
