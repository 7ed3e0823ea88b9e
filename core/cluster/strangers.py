"""What a member does about a stranger: a peer that it refuses, or is refused by, for its ids.

Addresses come before ids. An empty directory computes ids from its flags, and those are wrong after
a restore, a recovery, growth or a new address. So strangers still tell each other their claims, and
whether their member table has the other's address. They never get a connection.

    this directory    the stranger has a history, and      this member
    is empty          lists this address                   joins under the stranger's ids
    is empty          does not list it                     abstains until it is added
    has no writes     has writes                           abstains; the stranger's leader names it
    has writes                                             keeps them until `trine rejoin`

INV-DATA-KEPT holds as within one cluster: a directory with a history is left only for the successor
that a committed entry of the other cluster names.
"""

from typing import NamedTuple

from core.cluster.conduct import Doubt, Step, doubt_of_first_member
from core.cluster.disputes import Matter
from core.cluster.incarnations import Claim, LocalView, Verdict, applicant, gives_way


class Stranger(NamedTuple):
    """What a refused greeting has shown."""

    claim: Claim
    lists_me: bool
    """Whether its member table has this member's address: it has dialled it, or says so."""
    is_listed: bool
    """Whether this member's table has the stranger's address."""
    is_foreign: bool
    """Whether it has another cluster id, or lists this address under an id that this log never had.

    If not, one of the two only lags behind a change of members.
    """


def doubt_from(before: Doubt, own: Claim, stranger: Stranger) -> Doubt:
    """Return the doubt that a stranger causes; `before`: the last one from its address."""
    found = _doubt(own, stranger)
    return (
        Doubt.NONE if found is Doubt.NONE and before is not Doubt.OUTDATED else max(before, found)
    )


def _doubt(own: Claim, stranger: Stranger) -> Doubt:
    claim = stranger.claim
    if not claim.has_history or claim.is_given_up:
        return Doubt.NONE
    if not own.has_history:
        return Doubt.UNFIT if own.is_blank else Doubt.NONE
    if not stranger.is_foreign:
        return Doubt.NONE
    if own.began_alone:
        return doubt_of_first_member(own, claim)
    return Doubt.UNFIT if claim.has_data and not own.has_data else Doubt.BESIDE


def step_towards(own: Claim, stranger: Stranger, *, is_bound: bool) -> Step:
    """Return whether a member restarts under the ids that a stranger has for its address.

    `is_bound`: whether an empty member that joins must stay with its cluster: that may have a
    leader, or old files of it lie beside the new ones. Two clusters that list one address would
    otherwise take the member from each other for ever.
    """
    claim = stranger.claim
    if not (stranger.lists_me and claim.has_history) or claim.is_given_up:
        return Step.STAYS
    if claim.names_you[0] == own.successor and gives_way(own, claim):
        return Step.REJOINS
    is_free = own.is_blank or (claim.leader != 0 and not is_bound)
    return Step.JOINS if is_free and not own.has_history else Step.STAYS


def stranger_applicant(view: LocalView, stranger: Stranger) -> int:
    """Return the incarnation that may replace the member at the address of a stranger, or 0."""
    claim = stranger.claim
    return applicant(view, claim, Verdict.OTHER_HISTORY) if _applies(view.own, claim) else 0


def _applies(own: Claim, claim: Claim) -> bool:
    """Whether a stranger asks to be replaced. Two clusters must not both replace the other."""
    has_yielded = claim.abstains and claim.has_history and gives_way(claim, own)
    return (claim.is_given_up or has_yielded) and not own.is_given_up


def stranger_matter(
    own: Claim, stranger: Stranger, doubt: Doubt, *, they_replace: bool
) -> Matter | None:
    """Return what an operator should know of a stranger; None if no action is needed."""
    claim = stranger.claim
    if not claim.has_history:
        waits = own.has_history and claim.is_blank and not stranger.is_listed
        return Matter.OTHER_NOT_ADDED if waits else None
    if (doubt is Doubt.UNFIT or own.is_given_up) and gives_way(own, claim):
        if not stranger.lists_me:
            return Matter.NOT_ADDED
        if claim.leader:
            return Matter.OUTDATED if they_replace or own.is_given_up else Matter.CONSENT
    if claim.abstains and not claim.has_data and not stranger.is_listed:
        return Matter.OTHER_NOT_ADDED
    if stranger.is_listed and own.leader and _applies(own, claim):
        return Matter.OTHER_IS_OUTDATED
    return Matter.OTHER_CLUSTER if stranger.is_foreign else None
