"""Listen URLs, the sockets bound to them, and what is known about a connected client.

An address is taken literally, names are not resolved. Everything after `unix://` is a file name,
so `unix:///run/trine.sock:12379` is a file called `trine.sock:12379`, as for etcd clients and
kine. A relative name is relative to the working directory, and a leading `@` means the abstract
namespace. A stale socket file is deleted only if no process listens on it any more.
"""

from __future__ import annotations

import contextlib
import enum
import errno
import os
import re
import socket
import stat
from collections.abc import Sequence
from ipaddress import ip_address
from typing import TYPE_CHECKING, Final

import attrs

if TYPE_CHECKING:
    from net.transport.tls import ServerTls

BACKLOG: Final = 4096
"""The kernel limits it to net.core.somaxconn."""

KEEPALIVE_S: Final = 15
"""Interval of TCP keepalive probes, as in Go; they detect machines that vanished."""

_FILE_SCHEMES: Final = ("unix", "unixs")
_HOST_SCHEMES: Final = ("http", "https", "tcp")
_HOST_PORT = re.compile(r"(?:\[(?P<six>[^][]*)]|(?P<host>[^][:/]*)):(?P<port>[0-9]{1,5})")


class ListenError(Exception):
    """A listen URL is malformed or cannot be bound; the text is one sentence for the operator."""


class Role(enum.Enum):
    """Which protocols a listener accepts."""

    CLIENT = "client"
    """gRPC and HTTP/1.1 on one port; the first bytes decide."""
    GRPC = "grpc"
    """gRPC only, because HTTP has listeners of its own."""
    CLIENT_HTTP = "client http"
    """HTTP/1.1 only, for clients: the JSON gateway, health, metrics, version."""
    HTTP = "http"
    """HTTP/1.1 only: health, metrics, version."""
    PEER = "peer"
    """The protocol between members, from the first byte on."""
    GUEST = "guest"
    """Of a connection, not a listener: HTTP/1.1 on the peer port without a certificate, to join."""


@attrs.frozen
class ListenUrl:
    """A parsed listen URL: host and port, or a socket file's name."""

    scheme: str
    host: str = ""
    port: int = 0
    path: str = ""

    @property
    def is_secure(self) -> bool:
        """Whether the listener uses TLS."""
        return self.scheme in ("https", "unixs")

    def __str__(self) -> str:
        if self.scheme in _FILE_SCHEMES:
            return f"{self.scheme}://{self.path}"
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{self.scheme}://{host}:{self.port}"


@attrs.frozen(eq=False, repr=False)
class Listener:
    """A bound, listening socket with its URL; `tls` is set if the URL is secure."""

    url: ListenUrl
    sock: socket.socket
    role: Role = Role.CLIENT
    tls: ServerTls | None = None
    file: tuple[int, int] | None = None
    """Device and inode of the socket file, if there is one."""
    plain_url: ListenUrl | None = None
    """If a listener with TLS also serves clients without it: their URL."""

    def has_its_file(self) -> bool:
        """Whether its path leads to the socket file that was bound here."""
        return self.file is not None and _identity(self.url.path) == self.file

    def close(self) -> None:
        """Stop listening; remove the socket file if it is still the one that was bound here."""
        if self.has_its_file():
            # On a failing disk the file stays, and the next start replaces it. An error raised
            # here would hide the one that stopped the member.
            with contextlib.suppress(OSError):
                os.unlink(self.url.path)
        self.sock.close()


@attrs.frozen
class PeerInfo:
    """A client's address, the listener it used, and the names in its verified certificate."""

    address: str
    role: Role = Role.CLIENT
    url: str = ""
    is_secure: bool = False
    alpn: str | None = None
    common_name: str | None = None
    names: tuple[str, ...] = ()
    key: str = ""
    """The fingerprint of its key, if a trust store has admitted that."""
    issuer_keys: tuple[str, ...] = ()
    """The fingerprints of the keys of the authorities that it sent with its certificate."""
    is_automatic: bool = False
    """Whether its TLS has automatic certificates."""

    @property
    def is_certified(self) -> bool:
        """Whether a certificate says who is at the other end of a connection between members."""
        return self.is_secure and not self.is_automatic


def parse_listen_url(text: str) -> ListenUrl:
    """Parse an `http`, `https`, `tcp`, `unix` or `unixs` URL.

    A host is an IP address, `localhost` or empty (all addresses). Raises ListenError.
    """
    scheme, separator, rest = text.strip().partition("://")
    if not separator or scheme not in (*_FILE_SCHEMES, *_HOST_SCHEMES):
        raise ListenError(f"URL scheme must be http, https, tcp, unix, or unixs: {text}")
    if scheme in _FILE_SCHEMES:
        if not rest:
            raise ListenError(f"URL names no socket file: {text}")
        return ListenUrl(scheme, path=rest)
    if "/" in rest:
        raise ListenError(f"URL must not contain a path: {text}")
    found = _HOST_PORT.fullmatch(rest)
    if found is None or int(found["port"]) > 65535:
        raise ListenError(f'URL address does not have the form "host:port": {text}')
    host = found["host"] if found["six"] is None else found["six"]
    if host not in ("", "localhost") and not is_address(host):
        raise ListenError(f"expected IP in URL for binding ({text})")
    return ListenUrl(scheme, host=host, port=int(found["port"]))


def shared_ports(urls: Sequence[ListenUrl]) -> dict[ListenUrl, ListenUrl]:
    """Return each https URL whose address is also given as http, with that URL."""
    secure = (url for url in urls if url.scheme == "https" and url.port)
    return {url: plain for url in secure if (plain := attrs.evolve(url, scheme="http")) in urls}


def is_address(host: str) -> bool:
    """Whether a host is an IP address, not a name."""
    try:
        ip_address(host)
    except ValueError:
        return False
    return True


def listen(
    url: ListenUrl,
    role: Role = Role.CLIENT,
    *,
    tls: ServerTls | None = None,
    reuse_port: bool = False,
    backlog: int = BACKLOG,
    leaves_ipv6: bool = False,
) -> Listener:
    """Bind and listen. The URL of the result has the port that was bound (port 0 asks for any).

    `leaves_ipv6`: another listener has an IPv6 address on this port, so 0.0.0.0 means IPv4 alone.
    Raises ListenError, also for a secure URL without `tls`.
    """
    if url.is_secure and tls is None:
        raise ListenError(f"cannot listen on {url}: a certificate and key are needed for TLS")
    sock = (
        _bind_file(url)
        if url.path
        else _bind_host(url, reuse_port=reuse_port, leaves_ipv6=leaves_ipv6)
    )
    try:
        sock.listen(backlog)
    except OSError as error:
        sock.close()
        raise _refusal(url, error) from error
    sock.setblocking(False)
    if not url.path:
        url = attrs.evolve(url, port=sock.getsockname()[1])
    is_file = url.path and not url.path.startswith("@")
    file = _identity(url.path) if is_file else None
    return Listener(url, sock, role, tls if url.is_secure else None, file)


def _bind_host(url: ListenUrl, *, reuse_port: bool, leaves_ipv6: bool) -> socket.socket:
    """Bind a TCP address; as in Go, no host and 0.0.0.0 mean all addresses of both families."""
    host = {"localhost": "127.0.0.1", "": "::"}.get(url.host, url.host)
    if host == "0.0.0.0" and not leaves_ipv6:
        host = "::"
    if host == "::" and not (socket.has_ipv6 and _has_six()):
        host = "0.0.0.0"
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    sock = socket.socket(family, socket.SOCK_STREAM)
    try:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        # Accepted connections inherit these options on Linux, which saves system calls for each.
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, KEEPALIVE_S)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, KEEPALIVE_S)
        if reuse_port:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        if family == socket.AF_INET6:
            sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, int(host != "::"))
        sock.bind((host, url.port))
    except OSError as error:
        sock.close()
        raise _refusal(url, error) from error
    return sock


def _bind_file(url: ListenUrl) -> socket.socket:
    name = "\0" + url.path[1:] if url.path.startswith("@") else url.path
    if not name.startswith("\0"):
        _remove_stale(url)
    sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        sock.bind(name)
    except OSError as error:
        sock.close()
        raise _refusal(url, error) from error
    return sock


def _remove_stale(url: ListenUrl) -> None:
    """Delete the socket file of a process that has ended; ListenError if it may be in use."""
    try:
        mode = os.stat(url.path).st_mode
    except FileNotFoundError:
        return
    except OSError as error:
        raise _refusal(url, error) from error
    if not stat.S_ISSOCK(mode):
        raise ListenError(f"cannot listen on {url}: {url.path} exists and is not a socket")
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as probe:
        probe.setblocking(False)  # A running member asks too, and must not wait.
        try:
            probe.connect(url.path)
        except (ConnectionRefusedError, FileNotFoundError):
            pass  # No process listens: the file outlived the one that made it.
        except OSError as error:
            # A full backlog or missing permission: another process may well be listening.
            raise _refusal(url, error) from error
        else:
            raise _refusal(url, OSError(errno.EADDRINUSE, os.strerror(errno.EADDRINUSE)))
    try:
        os.unlink(url.path)
    except OSError as error:
        raise _refusal(url, error) from error


def _refusal(url: ListenUrl, error: OSError) -> ListenError:
    reason = (error.strerror or str(error)).lower()
    hint = ""
    if error.errno == errno.EADDRINUSE:
        hint = "; is another member running there?"
    elif error.errno == errno.EADDRNOTAVAIL:
        hint = "; no interface of this machine has it"
    elif error.errno == errno.EACCES:
        hint = "; a port below 1024 or this directory needs more rights"
    return ListenError(f"cannot listen on {url}: {reason}{hint}")


def _has_six() -> bool:
    """Whether this machine can bind an IPv6 wildcard (the kernel may have IPv6 disabled)."""
    try:
        with socket.socket(socket.AF_INET6, socket.SOCK_STREAM) as probe:
            probe.bind(("::", 0))
    except OSError:
        return False
    return True


def _identity(path: str) -> tuple[int, int] | None:
    try:
        found = os.stat(path)
    except OSError:
        return None
    return found.st_dev, found.st_ino
