"""Applies membership commands to the member table, or returns why not.

Pure, and equal on all members: only the table and the command decide. The leader has checked a
change of Raft's configuration against this same table before proposing it, so a command that fails
here changes neither. Source: etcd server/etcdserver/api/membership/cluster.go
ValidateConfigurationChange (behaviour, not code).
"""

from collections.abc import Iterable, Mapping

from core.model.errors import (
    MEMBER_EXISTS,
    MEMBER_NOT_FOUND,
    MEMBER_NOT_LEARNER,
    NOT_ENOUGH_STARTED,
    PEER_URL_EXISTS,
    TOO_MANY_LEARNERS,
    UNHEALTHY,
    Failure,
)
from core.model.members import Change, ChangeKind, Member, MemberRole
from core.model.operations import (
    MemberAdd,
    MemberIdentify,
    MemberPromote,
    MemberPublish,
    MemberRemove,
    MembersChange,
    MemberUpdate,
    RoleAssign,
)
from core.mvcc.state import State, drop_member, put_member


def refusal(state: State, command: MembersChange) -> Failure | None:
    """Return why the table refuses a change; None if it accepts it."""
    members = state.members
    if command.id in state.removed:
        return MEMBER_NOT_FOUND
    match command:
        case MemberAdd():
            return _add_refusal(members, command)
        case MemberRemove(member_id):
            if member_id not in members:
                return MEMBER_NOT_FOUND
            return None if _votes_without(members, member_id) else NOT_ENOUGH_STARTED
        case MemberUpdate(member_id, peer_urls):
            if member_id not in members:
                return MEMBER_NOT_FOUND
            others = (each for each in members.values() if each.id != member_id)
            return PEER_URL_EXISTS if _share(others, peer_urls) else None
        case MemberPromote(member_id):
            if member_id not in members:
                return MEMBER_NOT_FOUND
            return None if members[member_id].is_learner else MEMBER_NOT_LEARNER
        case RoleAssign(member_id, role, was):
            if member_id not in members:
                return MEMBER_NOT_FOUND
            if members[member_id].role != was:
                return UNHEALTHY
            if role == MemberRole.VOTER or _votes_without(members, member_id):
                return None
            return NOT_ENOUGH_STARTED
        case MemberIdentify(member_id, _, was, replaces):
            if member_id not in members:
                return MEMBER_NOT_FOUND
            if members[member_id].incarnation != was:
                return UNHEALTHY
            if not replaces or _votes_without(members, member_id):
                return None
            return NOT_ENOUGH_STARTED


def addressed(members: Mapping[int, Member], command: MembersChange) -> MembersChange:
    """Return the command with the member's current role as the condition for applying it."""
    if isinstance(command, RoleAssign) and command.id in members:
        return command._replace(was=int(members[command.id].role))
    return command


def change_of(members: Mapping[int, Member], command: MembersChange) -> Change | None:
    """Return the change of Raft's configuration that a valid command makes; None for none."""
    match command:
        case MemberAdd(member_id, _, role):
            votes = role == MemberRole.VOTER
            return Change(ChangeKind.ADD_VOTER if votes else ChangeKind.ADD_LEARNER, member_id)
        case MemberRemove(member_id):
            return Change(ChangeKind.REMOVE, member_id)
        case MemberUpdate():
            return None
        case MemberPromote(member_id):
            return Change(ChangeKind.PROMOTE, member_id)
        case RoleAssign(member_id, role):
            votes = role == MemberRole.VOTER
            if votes == members[member_id].votes:
                return None
            return Change(ChangeKind.PROMOTE if votes else ChangeKind.DEMOTE, member_id)
        case MemberIdentify(member_id, _, _, replaces):
            return Change(ChangeKind.REPLACE, member_id) if replaces else None


def reconfigure(state: State, command: MembersChange, index: int = 0) -> Failure | None:
    """Apply a command of the log entry at `index` to the table, or return why not."""
    failure = refusal(state, command)
    if failure is not None:
        return failure
    members = state.members
    match command:
        case MemberAdd(member_id, peer_urls, role, _, name, client_urls):
            put_member(state, Member(member_id, name, peer_urls, client_urls, role))
        case MemberRemove(member_id):
            drop_member(state, member_id)
        case MemberUpdate(member_id, peer_urls):
            put_member(state, members[member_id]._replace(peer_urls=peer_urls))
        case MemberPromote(member_id):
            put_member(state, members[member_id]._replace(role=int(MemberRole.VOTER)))
        case RoleAssign(member_id, role):
            put_member(state, members[member_id]._replace(role=int(role)))
        case MemberIdentify(member_id, incarnation, _, replaces):
            member = members[member_id]._replace(incarnation=incarnation, named_at=index)
            if replaces and member.votes:
                member = member._replace(role=int(MemberRole.JOINING))
            put_member(state, member)
    return None


def publish(state: State, command: MemberPublish) -> bool:
    """Store the attributes that a member publishes; return whether they changed.

    A removed member's are ignored.
    """
    known = state.members.get(command.id)
    if known is None:
        return False
    _, name, client_urls, domain = command
    told = known._replace(name=name, client_urls=client_urls, failure_domain=domain)
    if told == known:
        return False
    put_member(state, told)
    return True


def _add_refusal(members: Mapping[int, Member], command: MemberAdd) -> Failure | None:
    if command.id in members:
        return MEMBER_EXISTS
    if _share(members.values(), command.peer_urls):
        return PEER_URL_EXISTS
    if command.role in (MemberRole.STAND_BY, MemberRole.SPARE):
        learners = sum(each.is_learner for each in members.values())
        if learners >= command.learners_max:
            return TOO_MANY_LEARNERS
    return None


def _share(members: Iterable[Member], peer_urls: tuple[str, ...]) -> bool:
    taken = {url for each in members for url in each.peer_urls}
    return any(url in taken for url in peer_urls)


def _votes_without(members: Mapping[int, Member], member_id: int) -> bool:
    """Whether there is another voter than this member."""
    return any(each.votes for each in members.values() if each.id != member_id)
