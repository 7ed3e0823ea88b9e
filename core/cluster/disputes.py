"""Why two members do not accept each other, and what an operator can do: for log and doctor."""

from collections.abc import Mapping
from enum import StrEnum
from typing import Final, NamedTuple

from core.cluster.incarnations import Claim, LocalView, Standing, Verdict, gives_way

_OTHER = (Verdict.OTHER_HISTORY, Verdict.OTHER_LINEAGE)


class Matter(StrEnum):
    """The problem that a greeting has shown. `ADVICE` has the text of each for operators."""

    OUTDATED = "outdated"
    OTHER_IS_OUTDATED = "other-is-outdated"
    NO_LEADER = "no-leader"
    CONSENT = "consent"
    OTHER_NEEDS_CONSENT = "other-needs-consent"
    BEGAN_ALONE = "began-alone"
    TWO_HISTORIES = "two-histories"
    NOT_ADDED = "not-added"
    OTHER_NOT_ADDED = "other-not-added"
    OTHER_CLUSTER = "other-cluster"


FORKS: Final = (Matter.TWO_HISTORIES, Matter.BEGAN_ALONE, Matter.OTHER_CLUSTER)
"""The matters in which an operator must choose between two histories."""

ADVICE: Final[Mapping[Matter, str]] = {
    Matter.OUTDATED: (
        "the cluster does not accept this data directory: it is an old copy, was replaced, or "
        "started as a separate cluster. This member keeps its files, and gets the cluster's data "
        "once a leader has agreed"
    ),
    Matter.OTHER_IS_OUTDATED: (
        "a member runs on an outdated data directory; the leader replaces it by itself"
    ),
    Matter.NO_LEADER: (
        "a member lost its data directory and cannot rejoin without a leader: start the other "
        "members; if they are lost for good, stop this one and run: trine recover"
    ),
    Matter.CONSENT: (
        "the leader does not replace the data directory of this member by itself "
        "(--replace-data-directories=false); to allow it, run on this machine: trine rejoin DIR"
    ),
    Matter.OTHER_NEEDS_CONSENT: (
        "a member lost its data directory, and --replace-data-directories is false; to replace it, "
        "run on that machine: trine rejoin DIR"
    ),
    Matter.BEGAN_ALONE: (
        "this member started a new cluster with an empty data directory, but another one lists it "
        "in an older cluster that has no quorum: if your data is there, stop this member and run "
        "trine recover on the data directory of the other one. If you want the new cluster, stop "
        "the members of the older one, and restart this one"
    ),
    Matter.TWO_HISTORIES: (
        "two members have different histories of this cluster, and each may hold acknowledged "
        "writes that the other lacks; both keep their files. Compare them with trine doctor, then "
        "run on each member of the history to give up: trine rejoin DIR. If the history to keep "
        "has no quorum, stop all members instead, and run trine recover there"
    ),
    Matter.NOT_ADDED: (
        "a member in --initial-cluster belongs to a cluster that does not list this one, so this "
        "one waits. It joins once you run there: trine member add NAME --peer-urls URL. To found a "
        "new cluster instead, take that member out of --initial-cluster or stop it, and start this "
        "one with an empty data directory"
    ),
    Matter.OTHER_NOT_ADDED: (
        "an empty member waits to be added to this cluster; to let it join, run: trine member add "
        "NAME --peer-urls URL"
    ),
    Matter.OTHER_CLUSTER: (
        "a peer belongs to another cluster, and one of the two lists the other's address; each may "
        "hold acknowledged writes that the other lacks, and both keep their files. Compare them "
        "with trine doctor, then stop the members of the cluster to give up, or run on each: trine "
        "rejoin DIR"
    ),
}


class Dispute(NamedTuple):
    """What the last greeting with a member has shown, and what that member claimed."""

    matter: Matter
    claim: Claim


def matter_of(
    view: LocalView, claim: Claim, mine: Verdict, theirs: Verdict, *, they_replace: bool
) -> Matter | None:
    """Return what an operator should know of a greeting; None if no action is needed.

    `they_replace`: whether the other member, as leader, replaces directories without consent.
    """
    own = view.own
    if mine in _OTHER or theirs in _OTHER:
        if claim.is_blank:
            return None
        if gives_way(own, claim) and claim.has_leader:
            return _own_matter(own, they_replace=they_replace)
        if gives_way(claim, own) and own.leader:
            return _other_matter(view, claim)
        if view.begins_alone and not claim.has_leader:
            return Matter.BEGAN_ALONE
        is_lost = claim.began_alone and not claim.has_data
        return Matter.NO_LEADER if is_lost else Matter.TWO_HISTORIES
    if mine is Verdict.SELF_OUTDATED or theirs is Verdict.OUTDATED or own.abstains:
        return None if own.is_blank else _own_matter(own, they_replace=they_replace)
    if own.standing == Standing.EMPTY:
        needs = theirs is Verdict.WAITS and claim.leader and not (they_replace or own.is_given_up)
        return Matter.CONSENT if needs else None
    if mine is Verdict.OUTDATED or (claim.abstains and not claim.is_blank):
        return _other_matter(view, claim)
    if mine is Verdict.WAITS and claim.standing == Standing.EMPTY and not view.begins_alone:
        matter = _other_matter(view, claim)
        return None if matter is Matter.OTHER_IS_OUTDATED else matter
    return None


def _own_matter(own: Claim, *, they_replace: bool) -> Matter:
    return Matter.OUTDATED if they_replace or own.is_given_up else Matter.CONSENT


def _other_matter(view: LocalView, claim: Claim) -> Matter:
    if not view.own.leader:
        return Matter.NO_LEADER
    may = view.replaces or claim.is_given_up or not view.leads
    return Matter.OTHER_IS_OUTDATED if may else Matter.OTHER_NEEDS_CONSENT
