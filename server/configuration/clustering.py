"""The settings about the other members: the initial cluster, peer URLs and peer TLS.

Rule: errors in `--initial-cluster` are collected apart, in `founding_faults`, because like etcd we
read that list only while there is no data: a later start must not fail because the list is
outdated. Errors begin with etcd's text where etcd has one, and then say what to write.

Connections between members use mutual TLS, unless `--peer-auto-tls` asks for less. Plain URLs are
allowed on this machine (loopback or a socket file), and elsewhere only with `--peer-plaintext`.
Otherwise a single member starts with its peer port closed, and a member of a larger cluster does
not start.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from ipaddress import ip_address
from typing import Final, TypedDict

import attrs

from net.transport.listen import ListenUrl
from net.transport.tls import TlsOptions
from server.configuration.parsing import Reader
from server.configuration.settings import Notice
from server.configuration.transport import dial_pair, peer_tls
from server.configuration.urls import UrlError, advertised

ELECTION_MS_MOST: Final = 50_000  # etcd's bound
CATCHUP_MOST: Final = 1 << 31


@attrs.frozen
class PeerMember:
    """A member of a new cluster and the URLs other members reach it at."""

    name: str
    peer_urls: tuple[str, ...]


@attrs.frozen
class Joining:
    """How a first start finds the cluster to join, k8s-dqlite's way.

    `addresses` (host:port) are present or former members; one that answers is enough.
    """

    addresses: tuple[str, ...]
    address: str


@attrs.frozen
class KnownMember:
    """A member as its cluster describes it. Other members reach it at `peer_urls`."""

    id: int
    name: str
    peer_urls: tuple[str, ...]
    client_urls: tuple[str, ...] = ()
    is_learner: bool = False
    role: int = 0
    """k8s-dqlite's: 0 voter, 1 stand-by, 2 spare."""
    is_named: bool = False
    """Whether the log names its data directory: then it can come back with an empty one."""
    incarnation: int = 0
    """The number of that directory; 0 if the log names none, or if the source does not tell."""


@attrs.frozen
class Joined:
    """The answer of a cluster to a joining member: its IDs, and the members."""

    cluster_id: int
    member_id: int
    members: tuple[KnownMember, ...]


class Peering(TypedDict):
    """The fields of `Config` about other members."""

    listen_peer: tuple[ListenUrl, ...]
    listen_peer_given: bool
    advertise_peer: tuple[str, ...]
    peer_tls: TlsOptions | None
    peer_dial_pair: tuple[str, str] | None
    peer_plaintext: bool
    initial_cluster: tuple[PeerMember, ...]
    initial_cluster_token: str
    initial_cluster_existing: bool
    founding_faults: tuple[str, ...]
    strict_reconfig: bool
    replaces_directories: bool
    avoids_leading: bool
    heartbeat_ms: int
    election_ms: int
    learners_max: int
    catchup_entries: int
    has_library_decide: bool


def peering(read: Reader, name: str, data_dir: str = "") -> tuple[Peering, tuple[Notice, ...]]:
    """Return the settings about other members, and notices for the log."""
    advertise = read.urls("initial-advertise-peer-urls")
    members, founding_faults = _initial_cluster(read, name, advertise)
    is_existing = read.text("initial-cluster-state") == "existing"
    asked = read.listen_urls("listen-peer-urls", is_tcp_tls=bool(read.text("peer-cert-file")))
    tls = peer_tls(read, asked, data_dir)
    has_peers = is_existing or len(members) > 1
    listen, notices = _peer_port(read, asked, tls, has_peers=has_peers)
    heartbeat_ms, election_ms = _pace(read)
    fields = Peering(
        listen_peer=listen,
        listen_peer_given=read.given("listen-peer-urls") is not None,
        advertise_peer=advertise,
        peer_tls=tls,
        peer_dial_pair=dial_pair(read),
        peer_plaintext=read.truth("peer-plaintext"),
        initial_cluster=members,
        initial_cluster_token=read.text("initial-cluster-token"),
        initial_cluster_existing=is_existing,
        founding_faults=founding_faults,
        strict_reconfig=read.truth("strict-reconfig-check"),
        replaces_directories=read.truth("replace-data-directories"),
        avoids_leading=read.truth("avoid-leading"),
        heartbeat_ms=heartbeat_ms,
        election_ms=election_ms,
        learners_max=read.number("max-learners", least=0, most=100),
        catchup_entries=read.number("snapshot-catchup-entries", least=1, most=CATCHUP_MOST),
        has_library_decide=read.text("raft-engine") == "pysyncobj",
    )
    return fields, notices


def _pace(read: Reader) -> tuple[int, int]:
    """Return the milliseconds of a heartbeat and of an election timeout."""
    heartbeat_ms = read.number("heartbeat-interval", least=1, most=ELECTION_MS_MOST)
    election_ms = read.number("election-timeout", least=1, most=ELECTION_MS_MOST)
    if 5 * heartbeat_ms > election_ms:
        read.wrong(
            "election-timeout",
            f"--election-timeout[{election_ms}ms] should be at least as 5 times as "
            f"--heartbeat-interval[{heartbeat_ms}ms]: give {5 * heartbeat_ms} or more",
        )
    return heartbeat_ms, election_ms


def _initial_cluster(
    read: Reader, name: str, advertise: tuple[str, ...]
) -> tuple[tuple[PeerMember, ...], tuple[str, ...]]:
    """Return the members that `--initial-cluster` lists, and the errors in the list.

    The errors only matter at the first start.
    """
    setting = read.given("initial-cluster")
    if setting is None:
        return (PeerMember(name, advertise),), ()
    urls: dict[str, list[str]] = {}
    faults: list[str] = []
    for pair in read.items("initial-cluster"):
        member, separator, url = pair.partition("=")
        try:
            if not (member and separator):
                raise UrlError(
                    f'"{pair}" is not a name=URL pair; write for example {name}=http://host:2380'
                )
            urls.setdefault(member, []).append(advertised(url))
        except UrlError as fault:
            faults.append(f"{setting.origin}: {fault}.")
    members = tuple(PeerMember(member, tuple(found)) for member, found in urls.items())
    if not faults:
        is_existing = read.text("initial-cluster-state") == "existing"
        faults += [
            f"{setting.origin}: {fault}."
            for fault in _mismatches(
                members, name, advertise, read.resolve, is_existing=is_existing
            )
        ]
    return members, tuple(faults)


def _mismatches(
    members: Sequence[PeerMember],
    name: str,
    advertise: tuple[str, ...],
    resolve: Callable[[str], str],
    *,
    is_existing: bool,
) -> Iterator[str]:
    """Yield etcd's errors for a list of members, in its order."""
    text = ",".join(sorted(f"{one.name}={url}" for one in members for url in one.peer_urls))
    if not members:
        yield "it lists no member; write name=http://host:2380 for each"
        return
    mine = next((one for one in members if one.name == name), None)
    if mine is None:
        yield (
            f'couldn\'t find local name "{name}" in the initial cluster configuration; '
            f"add {name}=URL, or give --name as it stands there"
        )
        return
    if not is_existing and not _are_same(mine.peer_urls, advertise, resolve):
        given = ",".join(advertise)
        absent = [f"{name}={url}" for url in mine.peer_urls if url not in advertise]
        if absent:
            yield (
                f"--initial-cluster has {','.join(absent)} but missing from "
                f"--initial-advertise-peer-urls={given}"
            )
        else:
            extra = ",".join(url for url in advertise if url not in mine.peer_urls)
            own = ",".join(f"{name}={url}" for url in advertise)
            yield (
                f"--initial-advertise-peer-urls has {extra} but missing from "
                f"--initial-cluster={own}"
            )
    all_urls = [url for one in members for url in one.peer_urls]
    if len(set(all_urls)) < len(all_urls):
        yield f"initial cluster {text} has duplicate url; each member has URLs of its own"


def _are_same(listed: Sequence[str], own: Sequence[str], resolve: Callable[[str], str]) -> bool:
    """Whether two lists name the same URLs. As in etcd, hosts are resolved if the texts differ."""

    def resolved(urls: Sequence[str]) -> set[tuple[str, str, str]]:
        parts = (url.partition("://") for url in urls)
        places = ((scheme, *place.rpartition(":")[::2]) for scheme, _, place in parts)
        return {(scheme, resolve(host.strip("[]")), port) for scheme, host, port in places}

    return set(listed) == set(own) or resolved(listed) == resolved(own)


def is_local(url: ListenUrl) -> bool:
    """Whether only processes on this machine can connect to a URL."""
    if url.path or url.host == "localhost":
        return True
    try:
        return ip_address(url.host).is_loopback
    except ValueError:
        return False


def _peer_port(
    read: Reader, listen: tuple[ListenUrl, ...], tls: TlsOptions | None, *, has_peers: bool
) -> tuple[tuple[ListenUrl, ...], tuple[Notice, ...]]:
    """Return the peer URLs to listen on, and a notice for each that is not used.

    `has_peers`: the cluster has, or is about to have, other members.
    """
    is_plain_allowed = read.truth("peer-plaintext")
    usable: list[ListenUrl] = []
    notices: list[Notice] = []
    for url in listen:
        if tls is not None if url.is_secure else (is_plain_allowed or is_local(url)):
            usable.append(url)
            continue
        if url.is_secure:
            continue  # The missing certificate was reported already.
        secure = attrs.evolve(url, scheme="https")
        why = f"members on other machines are reached by TLS only; write {secure} and give " \
            "--peer-cert-file, --peer-key-file and --peer-trusted-ca-file; or, on a network " \
            "that only members reach, --peer-plaintext"  # fmt: skip
        if has_peers:
            read.wrong("listen-peer-urls", f"{url}: {why}")
        else:
            notices.append(
                Notice(
                    "the peer port is closed: other members cannot connect",
                    {"url": str(url), "why": why},
                )
            )
    return tuple(usable), tuple(notices)
