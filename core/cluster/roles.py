"""Automatic roles: the leader's next step towards enough voters and stand-bys.

A pure function returns one step at a time, the same one for the same view. Voters come first: a
lost voter is replaced before it is demoted, by a stand-by if there is one, from the failure domain
with the fewest voters. Then votes are spread: a failure domain without a vote gets one from a
domain with several. A voter that stops keeps its vote until a successor has one.
Source: go-dqlite app/roles.go (behaviour, not code).
"""

from collections.abc import Sequence

from core.cluster.reconfig_check import LeaderView
from core.model.errors import UNHEALTHY, Failure
from core.model.members import Member, MemberRole
from core.model.operations import RoleAssign

LOST_MS = 10_000
"""A member without a connection for so long is replaced; a restart takes less."""
SMALL = 3
"""A cluster with fewer members has one voter: with two, both would always be needed."""


def next_assignment(
    view: LeaderView, voters_wanted: int, stand_bys_wanted: int
) -> RoleAssign | None:
    """Return the next role to assign; None if all are right, or no member can take the role."""
    members = [member for _, member in sorted(view.members.items())]
    if len(members) < SMALL:
        return _shrink(view, members)
    voters, lost_voters = _split(view, members, MemberRole.VOTER)
    stand_bys, lost_stand_bys = _split(view, members, MemberRole.STAND_BY)
    spares = _staying(view, _split(view, members, MemberRole.SPARE)[0])
    if len(voters) < voters_wanted and (ready := _ready(view, (*stand_bys, *spares))):
        if len(voters) + len(ready) <= voters_wanted:
            # All get a vote. The newest comes last: once it is ready, a rollout stops the next.
            oldest = min((each.named_at for each in ready if each.named_at), default=0)
            ready = [each for each in ready if each.named_at == oldest]
        return RoleAssign(_best(ready, voters).id, MemberRole.VOTER)
    surplus = [each for each in voters if each.id != view.own]
    if len(voters) > voters_wanted and surplus:
        # After a change of the leader, this completes the leaving of a voter.
        gone = [e for e in surplus if e.id in view.leaving or not view.contacts.is_linked(e.id)]
        return RoleAssign(_worst(gone or surplus, voters).id, MemberRole.STAND_BY)
    if lost_voters and len(voters) >= voters_wanted:
        return RoleAssign(lost_voters[0].id, MemberRole.SPARE)
    if (spreading := _spreading(view, voters, (*stand_bys, *spares))) is not None:
        return RoleAssign(spreading.id, MemberRole.VOTER)
    if len(stand_bys) < stand_bys_wanted and spares:
        return RoleAssign(_best(spares, stand_bys).id, MemberRole.STAND_BY)
    if len(stand_bys) > stand_bys_wanted:
        return RoleAssign(_worst(stand_bys, stand_bys).id, MemberRole.SPARE)
    if lost_stand_bys:
        return RoleAssign(lost_stand_bys[0].id, MemberRole.SPARE)
    return None


def before_leaving(
    view: LeaderView, leaving: int, voters_wanted: int
) -> RoleAssign | Failure | None:
    """Return the promotion that must come before a member becomes a spare, or why it cannot.

    None if it may become one now: it has no vote, or enough voters stay.
    """
    voters = [each.id for each in view.members.values() if each.votes]
    if leaving not in voters or len(voters) > voters_wanted:
        return None
    successor = replacement(view, leaving)
    return UNHEALTHY if successor is None else RoleAssign(successor.id, MemberRole.VOTER)


def replacement(view: LeaderView, leaving: int) -> Member | None:
    """Return which member takes the vote of one that leaves; None if no member is in sync."""
    members = [member for _, member in sorted(view.members.items())]
    voters, _ = _split(view, members, MemberRole.VOTER)
    stand_bys, _ = _split(view, members, MemberRole.STAND_BY)
    spares, _ = _split(view, members, MemberRole.SPARE)
    ready = _ready(view, (*stand_bys, *spares))
    if not ready:
        return None
    return _best(ready, [each for each in voters if each.id != leaving])


def _ready(view: LeaderView, members: Sequence[Member]) -> list[Member]:
    """Return the members that can take a vote now."""
    return [each for each in _staying(view, members) if view.contacts.is_in_sync(each.id)]


def _staying(view: LeaderView, members: Sequence[Member]) -> list[Member]:
    return [each for each in members if each.id not in view.leaving]


def _shrink(view: LeaderView, members: Sequence[Member]) -> RoleAssign | None:
    for member in members:
        if member.votes and member.id != view.own:
            return RoleAssign(member.id, MemberRole.STAND_BY)
    return None


def _spreading(
    view: LeaderView, voters: Sequence[Member], others: Sequence[Member]
) -> Member | None:
    """Return a member to promote because its failure domain has no vote and another has several.

    The next step demotes a voter of the domain with the most votes. This is never urgent: it waits
    until all voters are connected, so that the additional vote costs no quorum, and until the
    member has been connected for a while, so that an unstable connection moves no votes.
    """
    domains = {each.failure_domain for each in voters}
    contacts = view.contacts
    if len(domains) == len(voters) or not all(
        each.id == view.own or contacts.is_linked(each.id) for each in voters
    ):
        return None
    ready = [
        each
        for each in _ready(view, others)
        if each.failure_domain not in domains and contacts.is_healthy(each.id, view.now_ms)
    ]
    return _best(ready, voters) if ready else None


def _split(
    view: LeaderView, members: Sequence[Member], role: MemberRole
) -> tuple[list[Member], list[Member]]:
    """Return the members of a role in two lists: connected now or lately, and lost.

    A new role goes only to members that are connected now: see `PeerStatus.is_in_sync`.
    """
    there: list[Member] = []
    lost: list[Member] = []
    for member in members:
        if member.role == role:
            missing_ms = 0
            if member.id != view.own:
                missing_ms = view.contacts.missing_ms(member.id, view.now_ms)
            (lost if missing_ms > LOST_MS else there).append(member)
    return there, lost


def _best(candidates: Sequence[Member], peers: Sequence[Member]) -> Member:
    """Return the best candidate: fewest peers in its failure domain, a stand-by before a spare."""
    return min(candidates, key=lambda each: (_near(each, peers), each.role, each.id))


def _worst(candidates: Sequence[Member], peers: Sequence[Member]) -> Member:
    """Return the candidate to demote: the one with the most peers in its failure domain."""
    return max(candidates, key=lambda each: (_near(each, peers), each.id))


def _near(member: Member, peers: Sequence[Member]) -> int:
    return sum(each.failure_domain == member.failure_domain for each in peers)
