"""Which web pages and host names the listeners for clients accept: `--cors`, `--host-whitelist`.

As in etcd, each answer to a client has CORS headers, and a request without TLS is refused if its
Host header is not in the list, which protects against DNS rebinding.
"""

from __future__ import annotations

from typing import Final

import attrs

from net.transport.http1 import Http1Request, Http1Response

_METHODS: Final = ("Access-Control-Allow-Methods", "POST, GET, OPTIONS, PUT, DELETE")
_HEADERS: Final = ("Access-Control-Allow-Headers", "accept, content-type, authorization")
_UNKNOWN_HOST: Final = """
etcd received your request, but the Host header was unrecognized.

To fix this, choose one of the following options:
- Enable TLS, then any HTTPS request will be allowed.
- Add the hostname you want to use to the whitelist in settings.
  - e.g. etcd --host-whitelist "{host}"

This requirement has been added to help prevent "DNS Rebinding" attacks (CVE-2018-5702).

"""


@attrs.frozen
class Access:
    """The accepted origins and host names; an empty list or one with `*` accepts all."""

    origins: tuple[str, ...] = ()
    hosts: tuple[str, ...] = ()

    def headers(self, request: Http1Request) -> tuple[tuple[str, str], ...]:
        """Return the CORS headers of the answer; none if the origin is not accepted."""
        if _accepts_all(self.origins):
            origin = "*"
        else:
            origin = (request.header(b"origin") or b"").decode("latin-1")
            if origin not in self.origins:
                return ()
        return _METHODS, ("Access-Control-Allow-Origin", origin), _HEADERS

    def refusal(self, request: Http1Request, *, is_secure: bool) -> Http1Response | None:
        """Return the answer to a request for an unknown host; None if the host is accepted."""
        if is_secure or _accepts_all(self.hosts):
            return None
        host = _without_port((request.header(b"host") or b"").decode("latin-1"))
        if host in self.hosts:
            return None
        text = _UNKNOWN_HOST.format(host=host)
        return Http1Response(421, text.encode(), headers=(("X-Content-Type-Options", "nosniff"),))


def _accepts_all(names: tuple[str, ...]) -> bool:
    return not names or "*" in names


def _without_port(host: str) -> str:
    """Return a host name as Go's net.SplitHostPort does; the whole text if it has no port."""
    name, colon, port = host.rpartition(":")
    if not colon or "]" in port or (":" in name and not name.startswith("[")):
        return host
    return name.removeprefix("[").removesuffix("]")
