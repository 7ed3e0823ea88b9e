"""Finds the members of a restored cluster, so that each machine finds the same ones by itself.

The first of these lists counts that has this member:

    1. `--members`
    2. the old directory's member table, unless the backup has members that it never knew
    3. with tokens: the copy of the trust store, or else this member alone
    4. the backup's member table, unless the flags list a member that it lacks
    5. `--initial-cluster`

Flags come last because they are seldom updated: under kubeadm the first member lists only itself.
Ids follow from peer URLs only, so they do not depend on the list that was used.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from core.model.members import Member, MemberRole
from net.transport.tls import TlsConfigError
from server.cluster.admin_client import ReachError, ask_whole
from server.cluster.joining import listing_in, peer_place
from server.configuration.clustering import KnownMember
from server.configuration.config import Config
from server.configuration.settings import flag_of
from server.directory.identity import member_id
from server.directory.restoring import Founders
from server.http.control import RESTORE_HEADER
from server.remedies import (
    CORRECT_SETTING,
    Action,
    Step,
    When,
    Who,
    by_hand,
    do,
)
from server.restore.errors import RestoreError
from server.restore.old_data import OldData

_ASK_S_MAX: Final = 3.0
_NO_ADDRESS: Final = (flag_of("initial-advertise-peer-urls").default,)
_ITS_SETTINGS: Final = "its `--config-file`, its `--manifest`, or the flags of its `trine serve`"
_GIVE_MEMBERS: Final = "give --members NAME=PEER-URL,... with all members of the restored cluster"
_ONE_LIST: Final = do(
    by_hand(f"on every member, also one that is restored already, {_GIVE_MEMBERS}")
) | do(
    Step(Action.SET_FLAG, Who.ALL, flags=("initial-cluster",), detail="to the same list"),
    Step(Action.SET_FLAG, Who.ALL, flags=("initial-cluster-state",), value="new"),
    when=When.CASE,
    case="they restore with `--restore`",
)


class RunningPeer(NamedTuple):
    """What another member answers on its peer port."""

    url: str
    cluster_id: int
    """0 if its https port is open, and the settings have no certificates to ask it with."""
    members: tuple[KnownMember, ...]
    restore_mark: str
    """The mark of its setting `restore`, once its cluster serves; else ""."""


def founders_of(
    config: Config,
    old: OldData,
    given: Sequence[Member],
    in_backup: Sequence[Member],
    *,
    has_all_settings: bool = True,
) -> tuple[Founders, str]:
    """Return the members, and where their list comes from. Raises RestoreError and TrustError."""
    own = _own(config, old)
    if given:
        found = _as_founders(config, given, own) or _by_name(config, given, own)
        if found is None:
            raise RestoreError(
                f"--members lacks this member, {own.name} at {own.peer_urls[0]}", CORRECT_SETTING
            )
        return found, "--members"
    listed = [Member(0, each.name, each.peer_urls) for each in config.initial_cluster]
    # It was away while the cluster grew, or has begun a cluster of its own on a new disk.
    is_behind = old.may_lack_members and _urls(old.members) < _urls(in_backup)
    if is_behind and config.trust is None and (found := _as_founders(config, in_backup, own)):
        return found, "the backup"
    if found := _as_founders(config, old.members, own):
        return found, "the old data"
    trusted = list(_trusted(config))
    if found := _as_founders(config, trusted, own):
        return found, "the trust store"
    is_current = config.trust is None and _urls(listed) <= _urls(in_backup)
    if is_current and (found := _as_founders(config, in_backup, own)):
        return found, "the backup"
    # Each member that joined has the flags of its day, and the first would take the backup's list.
    if config.initial_cluster_existing and _urls(listed) & _urls(in_backup):
        raise RestoreError(
            "the backup is older than a member that the flags list, so the members would not find "
            "the same list",
            _ONE_LIST,
        )
    if len(listed) > 1 and (found := _as_founders(config, listed, own)):
        return found, "--initial-cluster"
    if max(len(old.members), len(trusted), len(listed)) > 1 or config.initial_cluster_existing:
        raise RestoreError(f"no list of members has {own.peer_urls[0]}", do(by_hand(_GIVE_MEMBERS)))
    if len(in_backup) > 1 and own.peer_urls == _NO_ADDRESS and not has_all_settings:
        raise RestoreError(
            f"the backup is of {len(in_backup)} members, and nothing tells which of them this is",
            do(by_hand(f"give {_ITS_SETTINGS}"))
            | do(
                by_hand(f"give `--members {own.name}={own.peer_urls[0]}`"),
                when=When.CHOICE,
                case="get a cluster of this member alone",
            ),
        )
    alone = _founder(config, own._replace(role=MemberRole.VOTER))
    return Founders(alone, [alone]), "the settings"


def require_restored_for(config: Config, old: OldData) -> None:
    """Raise RestoreError if a member of several would serve alone, as each of them might."""
    is_anonymous = old.is_unstarted and _urls(old.members) == {*_NO_ADDRESS}
    if is_anonymous and len(config.initial_cluster) > 1 and config.advertise_peer != _NO_ADDRESS:
        raise RestoreError(
            f"{config.data_dir} was restored without this member's settings, as a cluster of one, "
            f"but --initial-cluster lists {len(config.initial_cluster)} members",
            do(Step(Action.RESTORE, detail=f"again with {_ITS_SETTINGS}")),
        )


def others_of(founders: Founders, old: OldData) -> list[Member]:
    """Return the members that must be stopped: also those that the restore leaves out."""
    own = {*founders.own.peer_urls}
    # At another address the directory is a copy, whose cluster may run on.
    before = old.members if own & _urls(old.members) else ()
    return [each for each in (*founders.members, *before) if not own & {*each.peer_urls}]


def known_members(config: Config, old: OldData) -> list[Member]:
    """Return all members that the settings and the old directory name."""
    listed = (Member(0, each.name, each.peer_urls) for each in config.initial_cluster)
    return [*old.members, *_trusted(config), *listed]


def running_peers(config: Config, members: Iterable[Member]) -> Iterator[RunningPeer]:
    """Yield the others among these members that answer."""
    for url in sorted(_urls(members) - {*config.advertise_peer}):
        try:
            reply = ask_whole(peer_place(config, url), "GET", "/members", timeout_s=_ASK_S_MAX)
            cluster_id, listed = listing_in(reply)
        except (ReachError, KeyError, TypeError, ValueError) as fault:
            if isinstance(fault.__cause__, TlsConfigError) and not config.peer_tls:
                yield RunningPeer(url, 0, (), "")
            continue  # Else it is stopped, as it should be.
        yield RunningPeer(url, cluster_id, listed, reply.headers.get(RESTORE_HEADER, ""))


def _own(config: Config, old: OldData) -> Member:
    """Return this member: as its settings say, and where they say nothing, as its old data does."""
    own = Member(0, config.name, config.advertise_peer)
    known = next((each for each in old.members if each.id == old.member_id), own)
    if own.peer_urls == _NO_ADDRESS:
        own = own._replace(peer_urls=known.peer_urls or own.peer_urls)
    if own.name == flag_of("name").default:
        own = own._replace(name=known.name or own.name)
    return own


def _trusted(config: Config) -> Iterator[Member]:
    if config.trust is not None and config.join_token is None:
        from server.trust.member_files import MemberFiles  # Only a cluster with tokens loads it.

        copy = MemberFiles.of(config.data_dir).copy()
        yield from (Member(0, key.name, copy.urls[key.member]) for key in copy.keys if key.member)


def _as_founders(config: Config, members: Sequence[Member], own: Member) -> Founders | None:
    """Return a list as founders; None if it lacks this member. Those that never started go."""
    founders = sorted(_founder(config, each) for each in members if each.is_started)
    found = [each for each in founders if {*each.peer_urls} & {*own.peer_urls}]
    if len(found) > 1 or len({each.id for each in founders}) < len(founders):
        raise RestoreError("two members have the same peer URL", do(by_hand(_GIVE_MEMBERS)))
    return Founders(found[0], founders) if found else None


def _by_name(config: Config, members: Sequence[Member], own: Member) -> Founders | None:
    """Find this member at a new address, if its settings name none."""
    if config.advertise_peer != _NO_ADDRESS:
        return None
    named = next((each for each in members if each.name == own.name), None)
    return named and _as_founders(config, members, named)


def _founder(config: Config, member: Member) -> Member:
    # In k8s-dqlite's way roles change while members stop, and the leader assigns them anew.
    role = MemberRole.STAND_BY if member.is_learner and not config.is_dqlites else MemberRole.VOTER
    urls = tuple(sorted(member.peer_urls))
    return Member(
        member_id(urls, flag_of("initial-cluster-token").default), member.name, urls, (), role
    )


def _urls(members: Iterable[Member]) -> set[str]:
    return {url for each in members for url in each.peer_urls}
