"""The checks that a takeover, a move and their dry runs make before the point of no return.

Rule: there is one list, `_CHECKS`, and one way to run it. A fault stops the takeover or move; a
warning names what the operator must see to. The checks change nothing.
"""

import os.path
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from enum import Enum, auto
from errno import EADDRINUSE
from typing import Final, NamedTuple
from urllib.parse import urlsplit

from attrs import frozen

from core.quotas.limits import limits_of
from core.quotas.resources import Resource, resource_of
from net.observe.excerpts import excerpt
from net.observe.telemetry import SILENT
from net.store.escaping import printable_bytes
from net.transport.listen import ListenError, ListenUrl, listen
from net.transport.tls import ServerTls, TlsConfigError, TlsOptions
from server.configuration.config import Config
from server.configuration.logs import unwritable_files
from server.configuration.memory import memory_limit, needed_bytes, size_text
from server.configuration.preflight import address_of
from server.replacement.account import Charge
from server.replacement.handshake import Credentials, handshake_fault

V2_KEYS: Final = (
    "clients have used etcd's v2 API, which Trine does not serve: those keys are only in etcd's "
    "files, so do not delete them"
)
_NEARLY_FULL_PERCENT: Final = 80
_RESOURCES_NAMED_MAX: Final = 10
_MIB: Final = 1 << 20
_ANY_HOST: Final = ("", "0.0.0.0", "::")
_LOOPBACK: Final = {"localhost", "127.0.0.1", "::1"}


class Start(Enum):
    """When the new member starts."""

    UNDER_WAY = auto()
    """It listens already."""
    NEXT = auto()
    """With these flags, once the old server has ended."""
    LATER = auto()
    """By another command, perhaps with other addresses and certificates."""


@frozen(kw_only=True)
class Predecessor:
    """What is known of the old server."""

    client_urls: Sequence[str]
    is_running: bool
    client: Credentials | None = None
    reached_at: Sequence[str] = ()
    """The URLs that `client` uses."""
    left_behind: Sequence[str] = ()
    """A sentence for each thing that the new member does not get."""


@frozen
class Successor:
    """The new member."""

    config: Config
    start: Start
    other_flags: str
    """What to do if it is meant to differ from the old server."""


class Finding(NamedTuple):
    """A sentence without its full stop."""

    text: str
    is_fault: bool = False


def findings(old: Predecessor, new: Successor | None, charge: Charge) -> list[Finding]:
    """Run all checks. Without `new` the data goes to a snapshot. Raises OSError."""
    found = [Finding(each) for each in old.left_behind]
    if new is not None:
        found += [each for check in _CHECKS for each in check(old, new, charge)]
    return list(dict.fromkeys(found))


def lack_of_room(charge: Charge, quota_bytes: int) -> Finding | None:
    """Compare data with a quota. A start refuses a quota that does not fit into memory."""
    total_bytes = charge.total_bytes
    if total_bytes * 100 < quota_bytes * _NEARLY_FULL_PERCENT:
        return None
    advised = (total_bytes * 3 // 2 // _MIB + 1) * _MIB
    text = (
        f"the data takes up to {size_text(total_bytes)}, and the quota of the new member is "
        f"{size_text(quota_bytes)}: give --quota-backend-bytes={advised}, which needs "
        f"{size_text(needed_bytes(advised))} of memory"
    )
    if (limit := memory_limit()) is not None and limit.bytes < needed_bytes(advised):
        text += f", while {limit.source} allows {size_text(limit.bytes)}"
    if charge.history_bytes * 10 > total_bytes:
        text += (
            f"; or give --drop-history, which leaves {size_text(charge.history_bytes)} of old "
            f"versions behind and moves {size_text(charge.live_bytes)}"
        )
    return Finding(text, is_fault=total_bytes >= quota_bytes)


def _room(_old: Predecessor, new: Successor, charge: Charge) -> Iterator[Finding]:
    if lack := lack_of_room(charge, new.config.quota_bytes):
        yield lack


def _room_of_resources(_old: Predecessor, new: Successor, charge: Charge) -> Iterator[Finding]:
    """The packages limit each resource, which the old server did not."""
    limits = limits_of(dict(new.config.quotas.limits), {}, new.config.quota_bytes)
    if (limit := limits.each_resource) is None:
        return
    near_bytes, sizes = limit.size_bytes * _NEARLY_FULL_PERCENT // 100, Counter[Resource]()
    for directory, size_bytes in charge.directories.items():
        sizes[resource_of(directory + b"/")] += size_bytes
    for resource, size_bytes in sizes.most_common(_RESOURCES_NAMED_MAX):
        if size_bytes >= near_bytes and limits.of_resource(resource):
            yield Finding(
                f"{printable_bytes(resource.prefix)} takes up to {size_text(size_bytes)}, and "
                f"--quota-each-resource refuses new objects from {size_text(limit.size_bytes)} on: "
                "raise that setting, or the quota"
            )


def _addresses_stay(old: Predecessor, new: Successor, _charge: Charge) -> Iterator[Finding]:
    config = new.config
    lost = [
        excerpt(url)
        for url in dict.fromkeys(old.client_urls)
        if url not in config.advertise_client and not _listeners_at(url, config.listen_client)
    ]
    if lost:
        yield Finding(
            f"the new member does not serve {', '.join(lost)}, but "
            f"{', '.join(map(str, config.listen_client))}: change its flags, or its clients"
        )


def _addresses_are_free(old: Predecessor, new: Successor, _charge: Charge) -> Iterator[Finding]:
    if new.start is not Start.NEXT:
        return
    config = new.config
    peers = config.listen_peer if config.listen_peer_given else ()
    for url in (*config.listen_client, *config.listen_http, *config.listen_metrics, *peers):
        if url.path:
            folder = os.path.dirname(url.path) or "."
            if not url.path.startswith("@") and not os.access(folder, os.W_OK):
                yield Finding(f"cannot listen on {url}: cannot write in {folder}", is_fault=True)
        elif not (old.is_running and any(_listeners_at(e, (url,)) for e in old.client_urls)):
            yield from _bound(url, may_be_in_use=old.is_running)


def _bound(url: ListenUrl, *, may_be_in_use: bool) -> Iterator[Finding]:
    try:
        listen(ListenUrl("http", host=url.host, port=url.port)).close()
    except ListenError as fault:
        cause = fault.__cause__
        if may_be_in_use and isinstance(cause, OSError) and cause.errno == EADDRINUSE:
            yield Finding(f"{url} is in use: unless the source has it, the member cannot start")
        else:
            yield Finding(str(fault).rstrip("."), is_fault=True)


def _tls_stays(old: Predecessor, new: Successor, _charge: Charge) -> Iterator[Finding]:
    config = new.config
    has_tls = any(url.is_secure for url in config.listen_client)
    moved = [url for url in old.client_urls if url not in config.advertise_client]
    if moved and all(map(_is_secure, old.client_urls)) and not has_tls:
        yield _differs(new, "the source serves only with TLS, and the new member without")
        return
    for url in moved:
        there = _listeners_at(url, config.listen_client)
        if not there or any(each.is_secure == _is_secure(url) for each in there):
            continue
        if _is_secure(url) or url in old.reached_at:
            yield _differs(new, f"clients use {excerpt(url)}, and the new member has {there[0]}")
        else:
            # Unless it is told what to advertise, etcd names a plain URL even if it serves TLS.
            yield Finding(
                f"the source advertises {excerpt(url)}, and the new member has {there[0]}: if "
                "clients use that URL, change its flags, or its clients"
            )
    has_certificate = old.client is not None and old.client.cert_file is not None
    if has_certificate and config.client_tls and not config.client_tls.judges_clients:
        yield Finding(
            "the new member asks clients for no certificate: if the source does, give "
            "--client-cert-auth and --trusted-ca-file"
        )


def _certificates_work(old: Predecessor, new: Successor, _charge: Charge) -> Iterator[Finding]:
    config = new.config
    try:
        _loaded(config.peer_tls)
        tls = _loaded(config.client_tls)
    except TlsConfigError as fault:
        yield Finding(str(fault), is_fault=True)
        return
    if tls is None and config.client_tls is not None:
        yield Finding(
            "--auto-tls makes a new certificate: clients that verify the source's will refuse it"
        )
    if tls is None or old.client is None:
        return
    secure = [url for url in config.listen_client if url.is_secure and not url.path]
    for url in filter(_is_secure, old.reached_at):
        if _listeners_at(url, secure) and (why := handshake_fault(old.client, _host(url), tls)):
            yield _differs(new, f"with the certificates that reach {url} now, {why}")


def _loaded(options: TlsOptions | None) -> ServerTls | None:
    """Return a listener's TLS; None without one, or if its start makes the certificate."""
    if options is None or (options.is_automatic and not os.path.exists(options.cert_file)):
        return None
    return ServerTls(options, SILENT)


def _log_can_be_written(_old: Predecessor, new: Successor, _charge: Charge) -> Iterator[Finding]:
    if new.start is Start.NEXT:
        for path in unwritable_files(new.config.logging):
            yield Finding(f"--log-outputs: cannot write {path}", is_fault=True)


_CHECKS: Final[Sequence[Callable[[Predecessor, Successor, Charge], Iterator[Finding]]]] = (
    _room,
    _room_of_resources,
    _addresses_stay,
    _addresses_are_free,
    _tls_stays,
    _certificates_work,
    _log_can_be_written,
)


def _differs(new: Successor, what: str) -> Finding:
    advice = f"{what}: give it the source's URLs and certificates"
    if new.start is Start.LATER:
        return Finding(f"{advice} when you start it")
    return Finding(f"{advice}, or {new.other_flags}", is_fault=True)


def _is_secure(url: str) -> bool:
    return url.startswith(("https://", "unixs://"))


def _host(url: str) -> str:
    return urlsplit(url).hostname or ""


def _listeners_at(url: str, listeners: Sequence[ListenUrl]) -> list[ListenUrl]:
    """Return the listeners that a client with this URL would reach."""
    scheme, _, rest = url.partition("://")
    if scheme in ("unix", "unixs"):
        return [each for each in listeners if each.path == rest]
    try:
        host, port = _host(url), urlsplit(url).port
    except ValueError:
        return []
    return [
        each
        for each in listeners
        if not each.path and each.port == port
        if (_is_local(host) if each.host in _ANY_HOST else _is_same(each.host, host))
    ]


def _is_same(one: str, other: str) -> bool:
    return {one, other} <= _LOOPBACK or address_of(one) == address_of(other)


def _is_local(host: str) -> bool:
    try:
        listen(ListenUrl("http", host=address_of(host))).close()
    except ListenError:
        return False
    return True
