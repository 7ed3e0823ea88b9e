"""Requests to a running member from another process: over its socket file or its peer port.

Rule: blocking, one connection per request, every wait has a deadline. The certificate of the other
end must be signed by the given authority, or, if all members share one pair, be that certificate;
its names are not checked, since a member is asked by an address from a list. Every error names the
place.
"""

from __future__ import annotations

import http.client
import json
import socket
import ssl
from hashlib import sha256
from http import HTTPStatus
from typing import Any, Final, cast
from urllib.parse import urlsplit

import attrs

from net.transport.certificates import key_fingerprint
from net.transport.tls import TlsConfigError, TlsOptions, dialling_context, fingerprint_of
from server.configuration.clustering import KnownMember
from server.configuration.documents import Fields, unlisted

ANSWER_BYTES_MAX: Final = 64 << 20


class ReachError(Exception):
    """A request without a usable answer; the text names the place."""


class RefusedError(ReachError):
    """The member answered that it cannot or may not."""

    status: int = HTTPStatus.SERVICE_UNAVAILABLE


class WrongKeyError(ReachError):
    """The other end does not have the key that was expected. It was sent nothing."""


class UnknownPathError(ReachError):
    """The other end does not serve this path."""


@attrs.frozen
class Place:
    """The address of a member: a URL (http, https, unix), and the certificates to use."""

    url: str
    tls: TlsOptions | None = None
    dial_pair: tuple[str, str] | None = None
    is_pinned: bool = False
    """Whether the other end must have the same certificate as `tls`."""
    key: str = ""
    """The fingerprint of the key that the other end must have. With it, `tls` may be None."""


@attrs.frozen
class View:
    """A cluster as one of its members sees it; `joined` is the ID of a joining member."""

    cluster_id: int
    member_id: int
    leader: int
    members: tuple[KnownMember, ...]
    joined: int | None = None

    def at(self, address: str) -> KnownMember | None:
        """Return the member with this host:port in its peer URLs."""
        for member in self.members:
            if any(url.partition("://")[2] == address for url in member.peer_urls):
                return member
        return None

    def leading(self) -> KnownMember | None:
        """Return the leader."""
        return next((each for each in self.members if each.id == self.leader), None)


@attrs.frozen
class Reply:
    """An HTTP answer with its headers."""

    status: int
    document: object
    headers: dict[str, str]


def shared_pair(certificate: str, key: str) -> TlsOptions:
    """Return the TLS options for a cluster whose members share one pair."""
    return TlsOptions(certificate, key, certificate, client_cert_required=True)


def ask(
    place: Place,
    method: str,
    path: str,
    fields: Fields | None = None,
    *,
    timeout_s: float,
    answer_s: float | None = None,
) -> Fields:
    """Return the object that a member answers. Raises ReachError, RefusedError.

    `answer_s` replaces `timeout_s` once the request is sent.
    """
    document = ask_whole(
        place, method, path, fields, timeout_s=timeout_s, answer_s=answer_s
    ).document
    if not isinstance(document, dict):
        raise ReachError(f"{place.url}: this is not the answer of a member.")
    # JSON has no other keys than text.
    return cast("Fields", document)


def ask_whole(
    place: Place,
    method: str,
    path: str,
    fields: Fields | None = None,
    *,
    timeout_s: float,
    answer_s: float | None = None,
) -> Reply:
    """Return a member's answer with its headers. Raises ReachError, RefusedError."""
    body = None if fields is None else json.dumps(fields).encode()
    try:
        connection = _Connection(place, timeout_s)
    except (ValueError, http.client.HTTPException) as fault:
        # The member list has what any client gave it.
        raise ReachError(f"{place.url!a} is not a URL that can be dialled.") from fault
    try:
        connection.request(method, path, body)
        if answer_s is not None:
            connection.sock.settimeout(answer_s)
        response = connection.getresponse()
        data = response.read(ANSWER_BYTES_MAX + 1)
    except TlsConfigError as fault:
        raise ReachError(f"{place.url}: {fault}.") from fault
    except ssl.SSLError as fault:
        why = fault.reason or str(fault)
        raise ReachError(f"{place.url}: TLS failed: {why.lower().replace('_', ' ')}.") from fault
    except (OSError, http.client.HTTPException) as fault:
        why = fault.strerror if isinstance(fault, OSError) and fault.strerror else str(fault)
        raise ReachError(f"{place.url}: {why or type(fault).__name__}.") from fault
    finally:
        connection.close()
    return Reply(response.status, _document(place, response.status, data), dict(response.headers))


def view_of(document: Fields, place: Place) -> View:
    """Return the cluster that an answer describes. Raises ReachError."""
    try:
        joined = document.get("joined")
        return View(
            int(document["clusterID"], 16),
            int(document["memberID"], 16),
            int(document["leader"], 16),
            tuple(unlisted(each) for each in document["members"]),
            None if joined is None else int(joined, 16),
        )
    except (KeyError, TypeError, ValueError) as fault:
        raise ReachError(f"{place.url}: this is not the answer of a member.") from fault


def _document(place: Place, status: int, data: bytes) -> object:
    try:
        document: object = json.loads(data)
    except ValueError:
        document = None
    if status == HTTPStatus.OK and document is not None:
        return document
    if isinstance(document, dict) and "error" in document:
        # As above.
        refusal = RefusedError(str(cast("Fields", document)["error"]))
        refusal.status = status
        raise refusal
    kind = UnknownPathError if status == HTTPStatus.NOT_FOUND else ReachError
    raise kind(f"{place.url}: HTTP status {status}: is it a member's peer port?")


class _Connection(http.client.HTTPConnection):
    """A connection to a place: TCP or a socket file, with TLS where the URL says so."""

    def __init__(self, place: Place, timeout_s: float) -> None:
        parts = urlsplit(place.url)
        self._place = place
        self._scheme = parts.scheme
        self._path = place.url.partition("://")[2]
        host = parts.hostname or "localhost"
        if self._scheme != "unix":
            host.encode("idna")  # As the resolver will: it raises ValueError for a wrong name.
        super().__init__(host, parts.port or 0, timeout=timeout_s)

    def connect(self) -> None:
        """Open the connection. Raises OSError, TlsConfigError."""
        timeout: Any = self.timeout  # typeshed has no type for it; it was passed above
        if self._scheme == "unix":
            self.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
            self.sock.settimeout(timeout)
            self.sock.connect(self._path)
            return
        sock = socket.create_connection((self.host, self.port), timeout=timeout)
        if self._scheme != "https":
            self.sock = sock
            return
        try:
            self.sock = self._secured(sock)
        except BaseException:
            sock.close()
            raise

    def _secured(self, sock: socket.socket) -> ssl.SSLSocket:
        place = self._place
        secure = _context(place).wrap_socket(sock, server_hostname=self.host)
        shown = secure.getpeercert(binary_form=True) or b""
        if place.key and key_fingerprint(shown) != place.key:
            secure.close()
            raise WrongKeyError(f"{place.url}: it does not have the key of the expected member.")
        pinned = place.tls if place.is_pinned else None
        if pinned is not None and sha256(shown).digest() != fingerprint_of(pinned.cert_file):
            secure.close()
            raise TlsConfigError("its certificate is not that of the cluster")
        return secure


def _context(place: Place) -> ssl.SSLContext:
    if place.tls is not None:
        return dialling_context(place.tls, place.dial_pair)
    if not place.key:
        raise TlsConfigError("TLS is required: give a certificate and its key")
    # No authority is needed: the handshake proves the key, and `_secured` compares it.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context
