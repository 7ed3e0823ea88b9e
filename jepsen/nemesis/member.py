"""Nemesis "member": membership changes by removal, replacement, addition and promotion.

As in etcd's manual, the cluster is changed first, then processes are stopped and started. A member
that returns has a new id and an empty directory, but the same address.
"""

from functools import partial
from random import Random
from typing import ClassVar

from jepsen.environment.cluster import Cluster, ClusterError, Need
from jepsen.nemesis.admin_requests import (
    is_settled,
    leader,
    member_add,
    member_id,
    member_promote,
    member_remove,
    members,
    retry,
    statuses,
    wait_until,
)
from jepsen.nemesis.fault import Arguments, InjectedFault, NotApplicableError, Options, PlannedFault
from jepsen.nemesis.process import READY_S
from jepsen.nemesis.targets import choose_members

CHANGE_S = 20.0
"""etcd refuses a change until all members have been healthy for some seconds."""
JOINED_S = 40.0
GONE_S = 5.0


class Member:
    """Changes the membership.

    replace: a member is removed, and added again, empty, at the end. grow: the spare one is added.
    """

    name: ClassVar[str] = "member"
    needs: ClassVar[frozenset[Need]] = frozenset({Need.PROCESSES, Need.SPARE})
    is_alone: ClassVar[bool] = True

    def draw(self, chance: Random, options: Options) -> tuple[str, Arguments]:
        """Choose the member, and whether the new one starts as a learner."""
        kind = chance.choice(("voter", "learner"))
        if options.has_spare and chance.random() < 0.4:
            return "grow", {"as": kind}
        return "replace", {"who": chance.choice(("leader", "follower", "one")), "as": kind}

    def begin(self, fault: PlannedFault, cluster: Cluster) -> InjectedFault:
        """Remove a member, or add one; do the opposite at the end."""
        learner = fault.word("as") == "learner"
        if fault.do == "grow":
            if cluster.slots == cluster.size:
                raise NotApplicableError("there is no spare member")
            number = cluster.size
            add_member(cluster, number, learner=learner)
            return InjectedFault(
                (number,), f"grow, {fault.word('as')}", partial(_shrink, cluster, number)
            )
        (number,) = choose_members(fault.word("who"), cluster, fault.chance)
        remove_member(cluster, number)
        detail = f"replace {fault.word('who')}, {fault.word('as')}"
        return InjectedFault((number,), detail, partial(_come_back, cluster, number, learner))

    def heal(self, cluster: Cluster) -> None:
        """Restore the original membership: all founding members, and not the spare one."""
        urls = {url for _, _, url in members(cluster.client_endpoint(_other(cluster, -1)))}
        for number in range(min(cluster.slots, cluster.size + 1)):
            is_member = cluster.peer_url(number) in urls
            if number < cluster.size and not is_member:
                add_member(cluster, number, learner=False)
            if number >= cluster.size and is_member:
                remove_member(cluster, number)


def remove_member(cluster: Cluster, number: int) -> None:
    """Remove a member, end its process and delete its data."""
    asked = cluster.client_endpoint(_other(cluster, number))
    cluster.harm(number)
    identity = retry(partial(member_id, asked, cluster.peer_url(number)), CHANGE_S)
    if identity is not None:
        retry(partial(_remove, asked, identity), CHANGE_S)
    # A removed member should end by itself; if it does not, it is killed.
    wait_until(lambda: not cluster.is_up(number), GONE_S)
    cluster.kill(number)
    cluster.wipe(number)


def add_member(cluster: Cluster, number: int, *, learner: bool) -> None:
    """Add a member with an empty directory, start it, and wait until it votes.

    In a cluster with tokens it joins by one, and gets its vote by itself.
    """
    if Need.TOKENS in cluster.equipment.provided:
        retry(lambda: cluster.start_by_token(number, _other(cluster, number)), CHANGE_S)
    else:
        _add_and_start(cluster, number, learner=learner)
    if not wait_until(partial(_votes, cluster, number), JOINED_S):
        raise ClusterError(f"m{number} was added and does not catch up")
    cluster.trust(number)


def _add_and_start(cluster: Cluster, number: int, *, learner: bool) -> None:
    asked, url = cluster.client_endpoint(_other(cluster, number)), cluster.peer_url(number)
    identity = retry(partial(_add, asked, url, learner), CHANGE_S)
    names = {cluster.peer_url(each): cluster.name(each) for each in range(cluster.slots)}
    cluster.start(number, [(names[each], each) for _, _, each in members(asked)])
    if not cluster.wait_ready(number, READY_S):
        raise ClusterError(f"m{number} was added and does not answer")
    if learner:
        retry(partial(member_promote, asked, identity), JOINED_S)


def replace_member(cluster: Cluster, number: int) -> None:
    """Remove a member, and add it again with an empty directory."""
    remove_member(cluster, number)
    add_member(cluster, number, learner=False)


def _other(cluster: Cluster, number: int) -> int:
    """Return the leader or another member that answers, but not `number`. Raises ClusterError."""
    leads = leader(cluster)
    if leads is not None and leads != number and leads < cluster.size:
        return leads
    others = [each for each in statuses(cluster) if each != number]
    if not others:
        raise ClusterError("no member answers")
    return others[0]


def _remove(asked: str, identity: int) -> None:
    try:
        member_remove(asked, identity)
    except ClusterError:
        # The member may be removed although the answer was lost; removing it again would fail.
        if any(each == identity for each, _, _ in members(asked)):
            raise


def _add(asked: str, url: str, learner: bool) -> int:
    there = member_id(asked, url)
    return member_add(asked, url, learner=learner) if there is None else there


def _votes(cluster: Cluster, number: int) -> bool:
    reported = statuses(cluster)
    if number not in reported or not reported[number].leader or reported[number].isLearner:
        return False
    if not cluster.votes(number):
        return False
    return number >= cluster.size or is_settled(cluster)


def _come_back(cluster: Cluster, number: int, learner: bool) -> str:
    add_member(cluster, number, learner=learner)
    return "added again"


def _shrink(cluster: Cluster, number: int) -> str:
    remove_member(cluster, number)
    return "removed again"
