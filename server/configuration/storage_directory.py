"""Reads a storage directory in k8s-dqlite's format; its files replace the cluster flags.

    init.yaml, no data      the first start: creates a cluster, or joins the one of `Cluster`
    init.yaml and data      continues a first start that a crash interrupted; otherwise refused
    info.yaml               later starts
    update.yaml beside it   this member has a new address: the cluster is updated once it runs

Rule: this file reads and checks; `server/cluster/cluster_files.py` writes. init.yaml stays until
the data of the member and info.yaml are on disk, so after a crash at any time the next start
continues.
"""

from __future__ import annotations

import os
import re
import secrets
import socket
import ssl
from collections.abc import Callable
from typing import Final

import attrs

from net.transport.listen import ListenUrl
from net.transport.tls import TlsOptions
from server.configuration import dqlite
from server.configuration.clustering import Joining, PeerMember, is_local
from server.configuration.config import Config, ConfigError
from server.configuration.dqlite import DqliteFileError, Init, NodeInfo
from server.configuration.parsing import Reader
from server.configuration.preflight import is_begun
from server.configuration.settings import Notice, Settings
from server.configuration.text_file import TextFileError, read_text
from server.configuration.urls import is_everywhere, listening
from server.directory import layout

LEARNERS_MAX: Final = 100
LISTEN_DEFAULT: Final = "tcp://127.0.0.1:12379"
_TLS_VERSIONS: Final = {"tls13": ssl.TLSVersion.TLSv1_3}
"""Old scripts may name versions before 1.2, which are no longer supported."""
_ALIKE: Final = re.compile(r"init[ ._-]?ya?ml(\.txt)?", re.IGNORECASE)
"""Misspelt names of `init.yaml`."""
_ETCD_WAYS: Final = (
    "initial-cluster",
    "initial-cluster-state",
    "initial-advertise-peer-urls",
    "listen-peer-urls",
    "peer-cert-file",
    "peer-key-file",
    "peer-trusted-ca-file",
)

Resolve = Callable[[str], str]
"""From a host's name to an IP address; raises OSError."""


@attrs.frozen
class Found:
    """The content of the files; `address` is that of update.yaml, if there is one."""

    address: str
    cluster: tuple[str, ...] = ()
    failure_domain: int = 0


def is_of_dqlites_form(data_dir: str) -> bool:
    """Whether the files of a directory, and not flags, define its cluster."""
    return any(_exists(data_dir, name) for name in (dqlite.INIT, dqlite.INFO))


def adopt(config: Config, settings: Settings, *, resolve: Resolve | None = None) -> Config:
    """Return the configuration, changed by the files of its directory. Raises ConfigError.

    Without such files it stays unchanged, unless other files show that one is missing.
    """
    if not is_of_dqlites_form(config.data_dir):
        missing = _missing(config, settings)
        if missing is not None:
            raise ConfigError([f"{config.data_dir}: {missing}"])
        return config
    read = Reader(settings)
    for name in _ETCD_WAYS:
        if read.given(name) is not None:
            read.wrong(
                name, f"{config.data_dir} has files in k8s-dqlite's format, which set this already"
            )
    try:
        found = look(config.data_dir)
    except (DqliteFileError, OSError) as fault:
        raise ConfigError([*read.faults, f"{config.data_dir}: {fault}"]) from fault
    host, port = dqlite.host_port(found.address)
    try:
        where = (resolve or _resolved)(host)
    except OSError as fault:
        why = fault.strerror or str(fault)
        raise ConfigError(
            [*read.faults, f"{found.address}: cannot resolve {host}: {why}."]
        ) from fault
    tls = _pair(config, read)
    scheme = "https" if tls is not None else "http"
    listen = ListenUrl(scheme, host=where, port=port)
    if tls is None and not is_local(listen) and not config.peer_plaintext:
        read.wrong(
            "enable-tls",
            f"{found.address} is reachable from other machines, so TLS is required: drop this flag",
        )
    if read.faults:
        raise ConfigError(read.faults)
    return _adopted(config, read, found, listen, tls)


def _missing(config: Config, settings: Settings) -> str | None:
    """Return an error if a directory in k8s-dqlite's format lacks a file; else None.

    Without that file the member would start a new, empty cluster. If flags define the cluster, or
    use the pair for clients, the files may be there for another reason.
    """
    where = config.data_dir
    try:
        names = sorted(os.listdir(where))
    except OSError:
        # It does not exist yet, or `server/configuration/preflight.py` reports what is wrong with
        # it.
        return None
    if is_begun(where):
        if dqlite.CLUSTER not in names:
            return None
        return (
            f"{dqlite.INFO} is missing, which says who this member is: write it with the lines ID, "
            f"Address and Role that {dqlite.CLUSTER} has for it."
        )
    pair = (dqlite.CERTIFICATE, dqlite.KEY)
    alike = [name for name in names if _ALIKE.fullmatch(name)]
    traces = [name for name in (*pair, dqlite.CLUSTER, dqlite.UPDATE) if name in names]
    is_etcds = any(name in settings.given for name in _ETCD_WAYS)
    is_clients = config.client_tls is not None and any(
        os.path.realpath(file) == os.path.realpath(os.path.join(where, name))
        for file in config.client_tls.files
        for name in pair
    )
    if is_etcds or is_clients or not (alike or traces):
        return None
    if alike:
        return f"{alike[0]} is not read: its name must be {dqlite.INIT}; rename it."
    return (
        f"there is {' and '.join(traces[:2])}, but no {dqlite.INIT}: write it, with a line "
        "Address: HOST:PORT, and to join a cluster with its members under Cluster:."
    )


def look(data_dir: str) -> Found:
    """Return the content of the files. Raises DqliteFileError, OSError."""
    domain = 0
    if _exists(data_dir, dqlite.FAILURE_DOMAIN):
        domain = dqlite.read_failure_domain(_text(data_dir, dqlite.FAILURE_DOMAIN))
    init = _init(data_dir)
    if init is not None:
        return Found(init.address, init.cluster, domain)
    info = dqlite.read_info(_text(data_dir, dqlite.INFO))
    address = info.address
    if _exists(data_dir, dqlite.UPDATE):
        address = dqlite.read_update(_text(data_dir, dqlite.UPDATE))
    # A member that joined, and crashed before it had data, asks the members that it knew.
    others = [node.address for node in _cluster(data_dir) if node.id != info.id]
    return Found(address, tuple(others), domain)


def _init(data_dir: str) -> Init | None:
    """Return the content of init.yaml; None if it is missing or was carried out already."""
    if not _exists(data_dir, dqlite.INIT):
        return None
    init = dqlite.read_init(_text(data_dir, dqlite.INIT))
    if not _exists(data_dir, dqlite.INFO):
        if not is_begun(data_dir):
            _check_empty(data_dir)
        return init
    info = dqlite.read_info(_text(data_dir, dqlite.INFO))
    known = {node.address for node in _cluster(data_dir)}
    if info.address == init.address and known.issuperset(init.cluster):
        return None
    raise DqliteFileError(_existing(dqlite.INFO))


def _check_empty(data_dir: str) -> None:
    for name in sorted(os.listdir(data_dir)):
        # A first start that was killed before it had any data may have left the others.
        is_data = layout.role_of(name) in (None, layout.Role.DATA)
        if name not in dqlite.EXPECTED_AT_INIT and (
            is_data or name in (dqlite.CLUSTER, layout.JOURNAL)
        ):
            raise DqliteFileError(_existing(name))


def _existing(name: str) -> str:
    return (
        f"data directory seems to have existing state '{name}'. please remove the file and restart"
    )


def _cluster(data_dir: str) -> tuple[NodeInfo, ...]:
    if not _exists(data_dir, dqlite.CLUSTER):
        return ()
    try:
        return dqlite.read_cluster(_text(data_dir, dqlite.CLUSTER))
    except DqliteFileError:
        # Older releases wrote any peer URL into it. A member that has run writes it anew.
        if is_begun(data_dir):
            return ()
        raise


def _pair(config: Config, read: Reader) -> TlsOptions | None:
    """Return the TLS options with the pair that all members share; None without TLS."""
    if not read.truth("enable-tls"):
        return None
    certificate = os.path.join(config.data_dir, dqlite.CERTIFICATE)
    key = os.path.join(config.data_dir, dqlite.KEY)
    for path in (certificate, key):
        if not os.path.exists(path):
            read.fault(
                f"failed to load keypair from cluster.crt and cluster.key: {path} is missing; "
                "copy both from another member, or make them for the first."
            )
    version = _TLS_VERSIONS.get(read.text("min-tls-version"), ssl.TLSVersion.TLSv1_2)
    return TlsOptions(certificate, key, certificate, client_cert_required=True, min_version=version)


def _adopted(
    config: Config, read: Reader, found: Found, listen: ListenUrl, tls: TlsOptions | None
) -> Config:
    urls = (f"{listen.scheme}://{found.address}",)
    name = config.name if read.given("name") is not None else found.address
    is_first = not is_begun(config.data_dir)
    joins = is_first and bool(found.cluster)
    clients = config.listen_client
    advertised = config.advertise_client
    if read.given("listen-client-urls") is None:
        client = listening(LISTEN_DEFAULT, is_tcp_tls=bool(read.text("cert-file")))
        clients = (client,)
        if read.given("advertise-client-urls") is None:
            advertised = (str(client),)
    return attrs.evolve(
        config,
        name=name,
        is_dqlites=True,
        listen_client=clients,
        advertise_client=advertised,
        listen_peer=(listen,),
        listen_peer_given=True,
        advertise_peer=urls,
        peer_tls=tls,
        peer_pinned=tls is not None,
        initial_cluster=(PeerMember(name, urls),),
        # Random, so that an earlier cluster at this address has another ID.
        initial_cluster_token=secrets.token_hex(16),
        initial_cluster_existing=joins,
        founding_faults=(),
        # Each joining member is a learner first, and spares stay learners.
        learners_max=max(config.learners_max, LEARNERS_MAX),
        joining=Joining(found.cluster, found.address) if joins else None,
        failure_domain=found.failure_domain,
        notices=(*config.notices, *_notices(config, clients)),
    )


def _notices(config: Config, clients: tuple[ListenUrl, ...]) -> tuple[Notice, ...]:
    notices: list[Notice] = []
    if _exists(config.data_dir, dqlite.TUNING):
        why = "snapshots and intervals are chosen by the member itself"
        fields = {"file": dqlite.TUNING, "why": why}
        notices.append(Notice("this file has no effect in Trine", fields))
    for url in clients:
        if is_everywhere(url) and not url.is_secure:
            notices.append(Notice("clients connect without TLS", {"url": str(url)}))
    return tuple(notices)


def _exists(data_dir: str, name: str) -> bool:
    return os.path.lexists(os.path.join(data_dir, name))


def _text(data_dir: str, name: str) -> str:
    """Return the text of a file. Raises DqliteFileError."""
    try:
        return read_text(os.path.join(data_dir, name))
    except OSError as fault:
        raise DqliteFileError(f"cannot read {name}: {fault.strerror}.") from fault
    except TextFileError as fault:
        raise DqliteFileError(str(fault)) from fault


def _resolved(host: str) -> str:
    """Return the address to bind for a host; "localhost" stays as it is."""
    if host == "localhost":
        return host
    found = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    return str(found[0][4][0])
