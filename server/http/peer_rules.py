"""What the HTTP routes of the peer port refuse, beyond the check of a member's certificate.

Rule: the peer port is no way around the client port. Without TLS, or with automatic certificates,
it cannot tell who calls, so it answers SQL only to a caller who could read all keys on the client
port without credentials. Each refusal says what to do instead.
"""

from collections.abc import Iterable
from http import HTTPStatus
from typing import Final
from urllib.parse import urlsplit

from net.peers.identity import is_loopback
from net.transport.http1 import Http1Request, Http1Response
from net.transport.listen import PeerInfo, is_address
from server.configuration.authorities import shares_authority
from server.configuration.clustering import is_local
from server.configuration.config import Config
from server.configuration.documents import fault

_USERS: Final = "users are enabled"
_ON_THE_MACHINE: Final = "run trine shell --data-dir DIR on the member's machine"


def page_refusal(
    request: Http1Request, peer: PeerInfo, config: Config, peer_urls: Iterable[str]
) -> Http1Response | None:
    """Return the answer to a request that a web page may have sent; None for any other.

    Browsers send `Origin` with every POST, and neither members nor `trine` do. A page reads by DNS
    rebinding, so under a name of its own: addresses and the hosts of `peer_urls` need not be in
    `--host-whitelist`.
    """
    if request.header(b"origin") is not None:
        sentence = "the peer port answers no web pages: send the request without an Origin header"
        return fault(sentence, HTTPStatus.FORBIDDEN)
    if config.access.refusal(request, is_secure=peer.is_certified) is None:
        return None
    host = _host_of("//" + (request.header(b"host") or b"").decode("latin-1"))
    if is_address(host) or (host and host in {"localhost", *map(_host_of, peer_urls)}):
        return None
    sentence = "unknown Host header: use the member's peer URL, or add the name to --host-whitelist"
    return fault(sentence, HTTPStatus.MISDIRECTED_REQUEST)


def sql_refusal(peer: PeerInfo, config: Config, *, has_users: bool) -> str | None:
    """Return why a caller that counts as a member gets no SQL; None if it does."""
    if peer.is_certified:
        if has_users and shares_authority(config, peer.issuer_keys):
            return (
                f"{_USERS}, and the certificate may be a client's, since one authority signs "
                f"clients and members: set --peer-cert-allowed-cn, or {_ON_THE_MACHINE}"
            )
        return None
    guard = _USERS if has_users else _guard_of_clients(peer, config)
    if guard is None:
        return None
    needed = "certificates of an authority" if peer.is_automatic else "TLS"
    return (
        f"{guard}, so {_port(peer)} answers no SQL: {_ON_THE_MACHINE}, or give the peer port "
        f"{needed}"
    )


def change_refusal(peer: PeerInfo, config: Config, *, has_users: bool) -> str | None:
    """Return why a caller that counts as a member may not change the members; None if it may.

    A caller that adds a member gets all data. Only users restrict a cluster whose operator has
    chosen plain connections between members: there this is how members join.
    """
    if peer.is_certified:
        return None
    is_chosen = config.peer_plaintext or config.is_dqlites
    guard = _USERS if has_users else None if is_chosen else _guard_of_clients(peer, config)
    if guard is None:
        return None
    return (
        f"{guard}, so {_port(peer)} changes no members: use trine member, or trine "
        f"move-leader on the client port, or {_ON_THE_MACHINE}"
    )


def _port(peer: PeerInfo) -> str:
    return f"a peer port {'with automatic certificates' if peer.is_automatic else 'without TLS'}"


def _guard_of_clients(peer: PeerInfo, config: Config) -> str | None:
    """Return what keeps this caller from the client port, apart from users; None if nothing."""
    # Without --peer-plaintext a plain peer port listens on this machine alone.
    is_by_file = peer.url.startswith("unix")
    is_open = config.peer_plaintext or peer.is_automatic
    is_here = not is_open or is_by_file or is_loopback(_host_of(f"//{peer.address}"))
    # A socket file has permissions of its own, which a caller by TCP has not shown.
    reached = [
        url
        for url in config.listen_client
        if (is_by_file if url.path else is_here or not is_local(url))
    ]
    if not reached:
        return "the client port is not open to this caller"
    tls = config.client_tls
    if tls is not None and tls.client_cert_required and all(url.is_secure for url in reached):
        return "clients need certificates"
    return None


def _host_of(url: str) -> str:
    """Return the host of a URL; "" if it has none, or is malformed."""
    try:
        return urlsplit(url).hostname or ""
    except ValueError:
        return ""
