"""How clients use the source of a move: its URLs, their certificates, and etcd's v2 API."""

from collections.abc import Sequence
from contextlib import closing
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from typing import Final

from net.observe.excerpts import excerpt
from server.client.calls import Access
from server.replacement.checks import V2_KEYS, Predecessor
from server.replacement.handshake import Credentials

_HEAD_BYTES: Final = 256


def predecessor_at(
    access: Access, advertised: Sequence[str] = (), left_behind: Sequence[str] = ()
) -> Predecessor:
    """Describe a running server by the endpoints that the operator gave."""
    urls = [_url_of(endpoint, access) for endpoint in access.endpoints]
    return Predecessor(
        client_urls=(*urls, *advertised),
        is_running=True,
        client=_credentials(access),
        reached_at=urls,
        left_behind=left_behind,
    )


def v2_keys_at(access: Access, endpoint: str) -> Sequence[str]:
    """Ask an etcd for keys of its v2 API; return a sentence if it may have some."""
    scheme, _, address = _url_of(endpoint, access).partition("://")
    unknown = "keys of etcd's v2 API are not moved, and it is unknown whether the source has any"
    if scheme.startswith("unix"):
        return (f"{unknown}: --from names a socket",)
    try:
        connection = (
            HTTPSConnection(
                address, timeout=access.timeout_s, context=_credentials(access).context()
            )
            if scheme == "https"
            else HTTPConnection(address, timeout=access.timeout_s)
        )
        with closing(connection):
            connection.request("GET", "/v2/keys/")
            with connection.getresponse() as answer:
                is_denied = answer.status == HTTPStatus.UNAUTHORIZED
                return (V2_KEYS,) if is_denied or b'"nodes"' in answer.read(_HEAD_BYTES) else ()
    except (OSError, HTTPException) as fault:
        return (f"{unknown}: {excerpt(str(fault))}",)


def _url_of(endpoint: str, access: Access) -> str:
    if "://" in endpoint:
        return endpoint.removesuffix("/")
    if endpoint.startswith("unix:"):
        return f"unix://{endpoint.removeprefix('unix:')}"
    return f"{'https' if access.has_certificates else 'http'}://{endpoint}"


def _credentials(access: Access) -> Credentials:
    return Credentials(access.ca_file, access.cert_file, access.key_file)
