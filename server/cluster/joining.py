"""Joins a running cluster: asks its members for the member list and for this member's ID.

    etcd's way          `member add` told the cluster before; the joining member finds itself by its
                        peer URLs in the list of any member
    k8s-dqlite's way    the joining member asks to be added, as a learner, and may ask again

Rule: only configuration files of this member exist yet, so after any failure it can be started
again. k8s-dqlite's members retry until a member answers; etcd's fail if none does, since their
manifest restarts them. Before either, a member listens for those that dial its address: all that
its configuration names may have left the cluster.

The answer is written to the file `join` before any other file of the member, and stays there until
the member has applied the log entry that adds it: a joining member must never mistake its empty log
for that of a cluster that it creates.
"""

from __future__ import annotations

import json
import os
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, closing
from functools import partial
from typing import Any, Final, cast

import trio

from net.disk import RealDisk
from net.observe.telemetry import Logger
from net.peers.callers import urls_of_callers
from net.peers.limits import ASK_MS
from net.transport.listen import ListenError, Role, listen
from net.transport.tls import ServerTls, TlsConfigError
from server.cluster.admin_client import (
    Place,
    ReachError,
    RefusedError,
    Reply,
    ask,
    ask_whole,
    view_of,
)
from server.cluster.peer_port import peer_tls
from server.configuration.atomic_files import replace_file
from server.configuration.clustering import Joined, Joining, KnownMember
from server.configuration.config import Config
from server.configuration.dqlite import JOIN
from server.configuration.storage_directory import look
from server.directory.join_file import joined_of, text_of
from server.http.control import CLUSTER_ID_HEADER
from server.remedies import (
    RESTORE,
    Action,
    Named,
    RemediedError,
    Remedy,
    Step,
    When,
    Who,
    do,
    mounting,
)

ASK_S_MAX: Final = 12.0
"""A membership change takes up to ten seconds during an election."""
RETRY_S: Final = 1.0
_Ask = Callable[[Callable[[], Joined]], Awaitable[Joined]]
_NO_ANSWER: Final = (
    do(Step(Action.START, Who.OTHERS))
    | do(Step(Action.MEND_NETWORK), when=When.LASTS)
    | do(
        Step(Action.SET_FLAG, flags=("initial-cluster",), detail="to the present members"),
        when=When.CASE,
        case="those that it names have left",
    )
    | RESTORE
)


class JoinError(RemediedError):
    """This member cannot join its cluster; the text says why and what to do."""


class NoAnswerError(JoinError):
    """No member that the configuration names has a member list."""


async def join(config: Config, log: Logger, *, in_thread: _Ask | None = None) -> Joined:
    """Return the IDs of this member and its cluster, and the members. Raises JoinError.

    `in_thread` runs a blocking call in a thread.
    """
    call: _Ask = in_thread or trio.to_thread.run_sync
    if config.joining is None:
        return await call(partial(_or_called, partial(listed, config), config, log))
    told = ""
    while True:
        try:
            ask_them = partial(added, config, config.joining)
            # A first failure is logged at once, and often passes.
            return await call(partial(_or_called, ask_them, config, log) if told else ask_them)
        except ReachError as fault:
            if str(fault) != told:
                told = str(fault)
                log.warn("cannot join yet; retrying", reason=told, cluster=config.joining.addresses)
        await trio.sleep(RETRY_S)


def remember(data_dir: str, joined: Joined) -> None:
    """Write the cluster's answer to the file `join`, durably. Raises OSError."""
    RealDisk().make_directory(data_dir)
    replace_file(data_dir, JOIN, text_of(joined))


def remembered(data_dir: str) -> Joined | None:
    """Return the content of the file `join`; None without one. Raises JoinError, OSError."""
    path = os.path.join(data_dir, JOIN)
    try:
        with open(path, encoding="utf-8", errors="replace") as file:
            # JSON, as it comes; what is missing raises.
            return joined_of(cast("dict[str, Any]", json.load(file)))
    except FileNotFoundError:
        return None
    except (KeyError, TypeError, ValueError) as fault:
        raise JoinError(
            f"{path} is damaged, so the cluster to join is unknown",
            do(Step(Action.EMPTY_DIRECTORY)),
        ) from fault


def listed(config: Config) -> Joined:
    """Find this member in the member list of another one, as etcd does. Raises JoinError."""
    own = set(config.advertise_peer)
    others = [
        url for one in config.initial_cluster if one.name != config.name for url in one.peer_urls
    ]
    faults: list[str] = []
    without_this: Sequence[KnownMember] = ()
    for url in others:
        try:
            cluster_id, members = _listing(config, url)
        except (ReachError, KeyError, TypeError, ValueError) as fault:
            faults.append(str(fault))
            continue
        mine = [each for each in members if own & set(each.peer_urls)]
        if not mine:
            # That member may lag, or have lost its own disk.
            faults.append(f"{url}: it does not have the member list yet.")
            without_this = max(without_this, members, key=len)
            continue
        if not mine[0].name:
            # A member that ran before keeps its first list, while the cluster has changed since.
            _check_counts(config, members)
        _check_replaceable(config, mine[0])
        return Joined(cluster_id, mine[0].id, members)
    if without_this:
        raise JoinError(*_unknown(config, without_this))
    told = "; ".join(faults) or "--initial-cluster names no other member"
    raise NoAnswerError(
        "cannot fetch cluster info from peer urls: could not retrieve cluster information from "
        f"the given URLs: {told.removesuffix('.')}",
        _NO_ANSWER,
    )


def listed_by_any(config: Config) -> Joined | None:
    """Find a member whose files are damaged in the list of another one; None if none has it.

    It asks those that its flags, its `cluster.yaml` or its copy of the trust store name.
    """
    own = set(config.advertise_peer)
    return _listed_at(
        config, dict.fromkeys(each for each in _known_urls(config) if each not in own)
    )


def _or_called(ask_them: Callable[[], Joined], config: Config, log: Logger) -> Joined:
    """Return the answer of the configured members, or else of one that dials this member."""
    try:
        return ask_them()
    except RefusedError:
        raise
    except (NoAnswerError, ReachError):
        joined = _listed_by_caller(config, log)
        if joined is None:
            raise
    _check_replaceable(config, next(each for each in joined.members if each.id == joined.member_id))
    return joined


def _listed_by_caller(config: Config, log: Logger) -> Joined | None:
    """Listen on the peer port for `ASK_MS`, and ask those that dial it."""
    schemes = tuple(f"{url.partition('://')[0]}://" for url in config.advertise_peer)
    with ExitStack() as stack:
        try:
            options = peer_tls(config)
            tls = None if options is None else ServerTls(options, log, alpn=())
            listeners = [
                stack.enter_context(
                    closing(listen(url, Role.PEER, tls=tls if url.is_secure else None))
                )
                for url in config.listen_peer
            ]
        except (ListenError, TlsConfigError) as fault:
            log.warn("cannot listen for members that dial this one", error=str(fault))
            return None
        urls = stack.enter_context(closing(urls_of_callers(listeners, ASK_MS / 1000, log)))
        return _listed_at(config, (url for url in urls if url.startswith(schemes)))


def _check_replaceable(config: Config, own: KnownMember) -> None:
    if own.name and not own.is_named:
        remove = Step(Action.MEMBER_REMOVE, (Named(f"{own.id:x}", own.name),))
        raise JoinError(
            f"member {own.id:x} has already been bootstrapped: its data is not in "
            f"{config.data_dir}",
            mounting() | do(remove, _adding(config)),
        )


def _listed_at(config: Config, urls: Iterable[str]) -> Joined | None:
    own = set(config.advertise_peer)
    for url in urls:
        try:
            cluster_id, members = _listing(config, url)
        except (ReachError, KeyError, TypeError, ValueError):
            continue  # The caller refuses the start if no member answers.
        if mine := [each for each in members if own & set(each.peer_urls)]:
            return Joined(cluster_id, mine[0].id, members)
    return None


def added(config: Config, joining: Joining) -> Joined:
    """Ask the members to add this one, until one answers. Raises ReachError."""
    faults: list[str] = []
    error = ReachError
    scheme = config.advertise_peer[0].partition("://")[0]
    for address in joining.addresses:
        place = peer_place(config, f"{scheme}://{address}")
        fields = {"peerURLs": list(config.advertise_peer)}
        try:
            answer = ask(place, "POST", "/control/join", fields, timeout_s=ASK_S_MAX)
            view = view_of(answer, place)
        except ReachError as fault:
            error = RefusedError if isinstance(fault, RefusedError) else error
            faults.append(str(fault))
            continue
        if view.joined is None:
            faults.append(f"{place.url}: this is not the answer of a member.")
            continue
        return Joined(view.cluster_id, view.joined, view.members)
    raise error(" ".join(faults))


def peer_place(config: Config, url: str) -> Place:
    """Return how this member reaches the peer port at a URL."""
    tls = config.peer_tls if url.startswith("https://") else None
    return Place(url, tls, config.peer_dial_pair, config.peer_pinned)


def _known_urls(config: Config) -> Iterator[str]:
    yield from (url for one in config.initial_cluster for url in one.peer_urls)
    if config.is_dqlites:
        scheme = config.advertise_peer[0].partition("://")[0]
        yield from (f"{scheme}://{address}" for address in look(config.data_dir).cluster)
    if config.trust is not None:
        yield from config.trust.copied_urls()


def _listing(config: Config, url: str) -> tuple[int, tuple[KnownMember, ...]]:
    """Ask a member for its cluster's id and members. Raises ReachError, and as `_members`."""
    return listing_in(ask_whole(peer_place(config, url), "GET", "/members", timeout_s=ASK_S_MAX))


def listing_in(reply: Reply) -> tuple[int, tuple[KnownMember, ...]]:
    """Read the answer to `GET /members`. Raises KeyError, TypeError, ValueError."""
    members = _members(reply.document)
    return int(reply.headers[CLUSTER_ID_HEADER], 16), members


def _members(document: object) -> tuple[KnownMember, ...]:
    """Return the members in a peer port's answer. Raises KeyError, TypeError, ValueError."""
    if not isinstance(document, list):
        raise TypeError(f"no list of members: {json.dumps(document)[:80]}")
    # JSON, as it comes; what is missing raises.
    rows = cast("list[dict[str, Any]]", document)
    return tuple(
        KnownMember(
            int(row["id"]),
            str(row.get("name", "")),
            tuple(map(str, row["peerURLs"])),
            tuple(map(str, row.get("clientURLs") or ())),
            bool(row.get("isLearner", False)),
            is_named=bool(row.get("isNamed", False)),
        )
        for row in rows
    )


def _check_counts(config: Config, members: Sequence[KnownMember]) -> None:
    """Refuse an `--initial-cluster` that differs from the member list, with etcd's texts."""
    own = set(config.advertise_peer)
    listing = ",".join(
        f"{config.name if own & set(each.peer_urls) else each.name or f'{each.id:x}'}={url}"
        for each in members
        for url in each.peer_urls
    )
    remedy = do(Step(Action.SET_FLAG, flags=("initial-cluster",), value=listing))
    if len(members) != len(config.initial_cluster):
        there = ",".join(f"{each.name or '(new)'}={'+'.join(each.peer_urls)}" for each in members)
        raise JoinError(
            "error validating peerURLs: member count is unequal: --initial-cluster names "
            f"{len(config.initial_cluster)}, the cluster has {len(members)}: {there}",
            remedy,
        )
    wanted = {url for one in config.initial_cluster for url in one.peer_urls}
    for each in members:
        if not wanted & set(each.peer_urls):
            raise JoinError(
                "error validating peerURLs: PeerURLs: no match found for existing member "
                f"({each.id:x}, {', '.join(each.peer_urls)})",
                remedy,
            )


def _unknown(config: Config, members: Sequence[KnownMember]) -> tuple[str, Remedy]:
    there = ", ".join(url for each in members for url in each.peer_urls)
    own, remedy = ",".join(config.advertise_peer), do(_adding(config))
    # Under its name the cluster lists another address: a second entry would count as a dead voter.
    if old := next((each for each in members if each.name == config.name), None):
        update = Step(Action.MEMBER_UPDATE, (Named(f"{old.id:x}", old.name),), value=own)
        remedy = do(update, when=When.ADDRESS_CHANGED) | remedy
    return f"the cluster does not know {own} (it knows {there})", remedy


def _adding(config: Config) -> Step:
    return Step(Action.MEMBER_ADD, (Named("", config.name),), value=",".join(config.advertise_peer))
