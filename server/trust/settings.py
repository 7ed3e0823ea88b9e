"""The configuration of a member of a cluster with tokens: its token or files replace most flags.

Rule: nothing is written and no member is asked here, so a wrong flag costs no token. No message
quotes the token.
"""

import shlex
import socket
from collections.abc import Iterator
from ipaddress import ip_address
from typing import Final

import attrs

from net.peers.identity import hosts, is_loopback
from net.transport.listen import ListenUrl
from server.configuration.arguments import Setting
from server.configuration.config import Config, ConfigError, configure, data_dir_of
from server.configuration.data_directories import owner_of
from server.configuration.parsing import Reader
from server.configuration.preflight import preflight
from server.configuration.settings import Settings
from server.configuration.storage_directory import is_of_dqlites_form
from server.configuration.urls import is_everywhere
from server.remedies import (
    Action,
    Step,
    When,
    by_hand,
    do,
    mounting,
)
from server.trust.authority import fingerprint
from server.trust.errors import TrustError
from server.trust.join_token import JoinToken, read_token
from server.trust.member_files import MemberFiles
from server.trust.names import CLIENT_PORT, PEER_PORT, checked_host, host_and_port, url_of
from server.trust.trust_store import TrustStore

_OF_OTHER_WAYS: Final = (
    "initial-cluster", "initial-cluster-state", "peer-cert-file", "peer-key-file",
    "peer-trusted-ca-file", "peer-client-cert-file", "peer-client-key-file", "peer-auto-tls",
)  # fmt: skip
_TO_JOIN = do(Step(Action.EMPTY_DIRECTORY), when=When.CHOICE, case="join")


def configure_with_tokens(settings: Settings) -> Config:
    """Return the checked configuration. Raises ConfigError."""
    try:
        return _configured(settings)
    except TrustError as error:
        raise ConfigError([f"{error}."], error.remedy) from error
    except OSError as error:
        raise ConfigError([f"{error.filename}: {error.strerror}."]) from error


def hosts_of(config: Config) -> frozenset[str]:
    """Return the hosts that the member's certificate names. Raises TrustError."""
    listening = (*config.listen_client, *config.listen_http, *config.listen_metrics)
    urls = [*config.advertise_peer, *config.advertise_client]
    urls += [str(url) for url in listening if not is_everywhere(url)]
    return frozenset(map(checked_host, hosts(url for url in urls if url.startswith("https:"))))


def _configured(settings: Settings) -> Config:
    read, data_dir = Reader(settings), data_dir_of(settings)
    files = MemberFiles.of(data_dir)
    token = _token(read.text("join"), data_dir, files)
    name = files.profile().name if token is None else token.name
    for flag in filter(read.given, _OF_OTHER_WAYS):
        read.wrong(flag, "a cluster with tokens sets this itself: drop it")
    if read.given("name") is not None and read.text("name") != name:
        advice = "if volumes were exchanged, give this member its own; otherwise drop this setting"
        read.wrong("name", f"by its token or certificates this member is {name}: {advice}")
    defaults = {"name": name, "data-dir": data_dir}
    defaults.update(_urls(read, files, token))
    defaults.update(_certificates(read, files))
    if read.faults:
        raise ConfigError(read.faults)
    given = dict(settings.given)
    for flag, text in defaults.items():
        if read.given(flag) is None:
            given[flag] = Setting(text, f"--{flag}={text}")
    config = configure(attrs.evolve(settings, given=given), host=socket.gethostname())
    if config.data_dir != data_dir:
        raise TrustError(f"--data-dir uses ${{name}}: give --name={name}, or write the path itself")
    hosts_of(config)
    return _trusting(config, files, token)


def _trusting(config: Config, files: MemberFiles, token: JoinToken | None) -> Config:
    """Check this machine, and connect the listeners with a trust store."""
    trust, client, peer = TrustStore(read_copy=files.copy), config.client_tls, config.peer_tls
    where = f"--data-dir {shlex.quote(config.data_dir)}"
    remedy = (
        f"run trine certs renew --authority {where} on each member, "
        f"then trine certs client NAME {where} for each client"
    )
    if client is not None and client.trusted_ca_file == files.path("ca.crt"):
        client = attrs.evolve(client, judge=trust.client_refusal, authority_remedy=remedy)
    if peer is not None:
        peer = attrs.evolve(
            peer, judge=trust.peer_refusal, admits_guests=True, authority_remedy=remedy
        )
    # The member's own files may not exist before it has joined.
    is_own = client is None or client.cert_file == files.path("member.crt")
    checked = preflight(attrs.evolve(config, client_tls=None if is_own else client, peer_tls=None))
    return attrs.evolve(checked, client_tls=client, peer_tls=peer, trust=trust, join_token=token)


def _token(text: str, data_dir: str, files: MemberFiles) -> JoinToken | None:
    """Return the token to join with; None if the member has its cluster already."""
    if files.is_complete:
        if _is_of_another_cluster(text, files):
            raise TrustError(
                f"--join: {data_dir} belongs to another cluster than the token",
                do(Step(Action.REMOVE_FLAG, flags=("join",)), when=When.CHOICE, case="stay there")
                | _TO_JOIN,
            )
        return None
    if owner_of(data_dir) is not None or is_of_dqlites_form(data_dir):
        raise TrustError(
            f"{data_dir} has data, but not {files.path('member.json')}",
            do(
                by_hand("copy the folder trine-certs into it"),
                when=When.CASE,
                case="it was restored",
            )
            | _TO_JOIN,
        )
    if not text:
        raise TrustError(
            f"{data_dir} has not joined its cluster yet",
            mounting()
            | do(Step(Action.SET_FLAG, flags=("join",), detail="to the token"))
            | do(by_hand("run `trine certs init`"), when=When.CHOICE, case="begin a new cluster"),
        )
    try:
        return read_token(text)
    except TrustError as error:
        raise TrustError(f"--join: {error}") from error


def _is_of_another_cluster(text: str, files: MemberFiles) -> bool:
    try:
        token = read_token(text)
    except TrustError:
        # The member needs no token any more: what is left of one must not stop it.
        return False
    return token.authority != fingerprint(files.key("ca").public_key())


def _certificates(read: Reader, files: MemberFiles) -> Iterator[tuple[str, str]]:
    """Yield the default TLS flags. Towards clients other certificates may be given."""
    has_own = read.given("cert-file") or read.given("key-file")
    for prefix in ("peer-",) if has_own else ("peer-", ""):
        yield f"{prefix}cert-file", files.path("member.crt")
        yield f"{prefix}key-file", files.path("member.key")
        yield f"{prefix}trusted-ca-file", files.path("ca.crt")


def _urls(read: Reader, files: MemberFiles, token: JoinToken | None) -> Iterator[tuple[str, str]]:
    """Yield the default URLs, which follow from those that are given."""
    peers, clients = _listeners(read, "listen-peer-urls"), _listeners(read, "listen-client-urls")
    if any(url.scheme != "https" for url in peers):
        read.wrong("listen-peer-urls", "members of a cluster with tokens use TLS: write https://")
    flag = "initial-advertise-peer-urls"
    told = [host_and_port(url) for url in read.urls(flag)] if read.given(flag) else []
    told += [(url.host, url.port) for url in peers if not is_everywhere(url)]
    if told:
        host, port = told[0]
    else:
        host, port = host_and_port(files.profile().peer_url) if token is None else _towards(token)
        port = peers[0].port if peers else port
    yield flag, url_of(host, port)
    bound = _bindable(host)
    yield "listen-peer-urls", url_of(bound, port)
    local = () if bound != host or is_loopback(host) else ("127.0.0.1",)
    yield "listen-client-urls", ",".join(url_of(each, CLIENT_PORT) for each in (bound, *local))
    named = [str(attrs.evolve(url, host=host) if is_everywhere(url) else url) for url in clients]
    reachable = [url for url in named if host in hosts([url])]
    yield "advertise-client-urls", ",".join(reachable or named) or url_of(host, CLIENT_PORT)


def _listeners(read: Reader, flag: str) -> tuple[ListenUrl, ...]:
    return read.listen_urls(flag, is_tcp_tls=True) if read.given(flag) else ()


def _bindable(host: str) -> str:
    """Return the address to listen on: all addresses for a DNS name."""
    try:
        return str(ip_address(host))
    except ValueError:
        return host if is_loopback(host) else "0.0.0.0"


def _towards(token: JoinToken) -> tuple[str, int]:
    """Return the address from which this machine reaches the cluster, and the default port."""
    faults: list[str] = []
    for url, _ in token.members:
        try:
            family, kind, _, _, to = socket.getaddrinfo(*host_and_port(url), 0, socket.SOCK_DGRAM)[
                0
            ]
            # Connecting a datagram socket sends nothing: the kernel only chooses the route.
            with socket.socket(family, kind) as sock:
                sock.connect(to)
                return str(sock.getsockname()[0]), PEER_PORT
        except OSError as error:
            faults.append(f"{url}: {error.strerror}")
    raise TrustError(
        f"--join: no route to the cluster ({'; '.join(faults)})", do(Step(Action.MEND_NETWORK))
    )
