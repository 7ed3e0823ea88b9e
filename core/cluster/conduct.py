"""What a member does when greetings cast doubt on its own data directory.

    greeting -> `doubt_after`: a doubt for each other member -> `conduct_of` -> `posture_of`
             -> `step_after`: whether it goes on in this directory

A doubt limits what the member does, and deletes no data. It lasts until a later greeting with the
same member removes it, it `lapses`, or this member restarts. INV-DATA-KEPT: a directory with data
is left only for the successor that a committed entry names.
"""

from collections.abc import Set
from enum import Enum, IntEnum, auto
from typing import NamedTuple

from core.cluster.incarnations import Claim, LocalView, Standing, Verdict, gives_way

_OTHER = (Verdict.OTHER_HISTORY, Verdict.OTHER_LINEAGE)


class Doubt(IntEnum):
    """Evidence from a greeting against this member's directory; a higher number is graver."""

    VOUCHED = -1
    """The other member accepts old copies, and has the longer log. It ends with an election."""
    NONE = 0
    BESIDE = 1
    """Another cluster also lists this member, perhaps by an operator's intent.

    That follows a restore, or the start of a new cluster of one at an old address.
    """
    FORKED = 2
    """Two histories of the cluster exist, and both may have writes."""
    OUTDATED = 3
    """It is an old copy, or was replaced: it may have forgotten votes and entries."""
    UNFIT = 4
    """Another history is to replace its own, or its state hash differs from a majority's."""


class Conduct(Enum):
    """Which of its tasks a member performs: serving clients, voting, accepting peers."""

    SERVES = auto()
    ASKS = auto()
    """It elects no leader until it has greeted the others: it could begin a second history."""
    STANDS_APART = auto()
    """It serves no client and does not lead alone. It may find a quorum with members that agree."""
    ABSTAINS = auto()
    """It serves no client and accepts no connection, and asks the leader to replace it."""
    FOLLOWS = auto()
    """It serves no client and does not campaign, but votes: a member has vouched for its copy."""

    @property
    def refuses_clients(self) -> bool:
        """Whether clients must use other members."""
        return self in (Conduct.STANDS_APART, Conduct.ABSTAINS, Conduct.FOLLOWS)


class Naming(Enum):
    """Whether a member has received and applied the log entry that names its directory."""

    LACKS_ENTRY = auto()
    """Its log ends before that entry, so a vote that the log gives it is its old directory's."""
    REPLAYS = auto()
    """It is empty, or has not applied that entry: its data is incomplete."""
    UNNAMED = auto()
    """It knows of no such entry, as a founder or a member with data of release 0.1.0."""
    NAMED = auto()


class Posture(NamedTuple):
    """What a member may do with its data directory now. Only `posture_of` computes it."""

    conduct: Conduct = Conduct.ASKS
    naming: Naming = Naming.UNNAMED
    withholds: bool = False
    """Whether its engine must neither campaign nor lead."""

    @property
    def refuses_clients(self) -> bool:
        """Whether its data must not be shown: it is in doubt, or incomplete."""
        return self.naming in (Naming.LACKS_ENTRY, Naming.REPLAYS) or self.conduct.refuses_clients


class Step(Enum):
    """Whether a member keeps its directory after a greeting, or restarts with another."""

    STAYS = auto()
    JOINS = auto()
    """It has no history, and its cluster exists: it restarts as a member that joins."""
    REJOINS = auto()
    """A committed entry names its successor: it moves its files aside, and restarts as that."""


def doubt_after(
    before: Doubt, view: LocalView, claim: Claim, mine: Verdict, theirs: Verdict
) -> Doubt:
    """Return the doubt that one other member causes, after a greeting with it.

    `mine`: the verdict on `claim`. `theirs`: the other's verdict on this member's directory; AGAIN
    if it gave none that can be trusted.
    """
    if claim.is_given_up:
        return Doubt.NONE
    found = _doubt(view, claim, mine, theirs)
    if found is not Doubt.NONE:
        return max(before, found)
    # A member that lost its own disk since, or has not looked, does not clear an old copy.
    is_cleared = theirs is Verdict.COUNTS and claim.standing >= Standing.UNNAMED
    if is_cleared and mine in (Verdict.COUNTS, Verdict.AGAIN) and _vouches(claim, view.own):
        return Doubt.VOUCHED
    return before if before is Doubt.OUTDATED and not is_cleared else Doubt.NONE


def _vouches(claim: Claim, own: Claim) -> bool:
    """Whether this member is to elect the other. Of two with the consent, the older one follows."""
    is_newer = (claim.term, claim.last_index) > (own.term, own.last_index)
    may_follow = is_newer or not own.accepts_copies
    return claim.accepts_copies and may_follow and claim.last_index >= own.last_index


def _doubt(view: LocalView, claim: Claim, mine: Verdict, theirs: Verdict) -> Doubt:
    own = view.own
    if mine is Verdict.SELF_OUTDATED or (theirs is Verdict.OUTDATED and mine not in _OTHER):
        return Doubt.OUTDATED
    if mine not in _OTHER and theirs not in _OTHER:
        return Doubt.NONE
    if view.begins_alone:
        return doubt_of_first_member(own, claim)
    if claim.began_alone or claim.is_blank:
        return Doubt.NONE
    if claim.has_data and not own.has_data:
        return Doubt.UNFIT
    return Doubt.BESIDE if Verdict.OTHER_LINEAGE in (mine, theirs) else Doubt.FORKED


def doubt_of_first_member(own: Claim, claim: Claim) -> Doubt:
    """Return the doubt of a cluster of one that a member of another history has dialled.

    With writes it stops only if the other is the older one: that names an earlier directory here.
    """
    named = claim.names_you[0]
    if named == own.incarnation:
        return Doubt.OUTDATED  # No new cluster: a copy from before the others joined.
    if not own.has_data:
        return Doubt.UNFIT
    return Doubt.FORKED if named else Doubt.BESIDE


def lapses(doubt: Doubt, own: Claim) -> bool:
    """Whether a doubt ends when its cause, a member outside the member list, has stopped.

    No later greeting or removal would end it. An old copy may know none of today's members, so a
    grave doubt stays unless a quorum has accepted this directory.
    """
    return doubt <= Doubt.BESIDE or own.is_current


def conduct_of(doubts: Set[Doubt], own: Claim, *, asks: bool) -> Conduct:
    """Return what a member does under these doubts. One peer's claim stops no working quorum."""
    if Doubt.VOUCHED in doubts and Doubt.UNFIT not in doubts and not own.is_current:
        return Conduct.FOLLOWS
    if Doubt.UNFIT in doubts or (Doubt.OUTDATED in doubts and not own.is_current):
        return Conduct.ABSTAINS
    if not own.has_leader and (
        Doubt.FORKED in doubts or (Doubt.BESIDE in doubts and not own.is_sole_voter)
    ):
        return Conduct.STANDS_APART
    return Conduct.ASKS if asks else Conduct.SERVES


def posture_of(
    conduct: Conduct, own: Claim, admitted_at: int, *, is_remote: bool = False
) -> Posture:
    """Return what a member may do with its directory.

    `admitted_at`: the index of the entry that named the directory while it was empty, or 0.
    `is_remote`: as in `must_ask`. A lone founder then waits for callers until its first election.
    """
    if own.last_index < admitted_at:
        return Posture(conduct, Naming.LACKS_ENTRY, withholds=True)
    # Until a founder has asked, its empty store may be that of a lost disk.
    is_unsure = own.is_blank and (conduct is Conduct.ASKS or (is_remote and own.is_sole_voter))
    if is_unsure or own.standing == Standing.EMPTY or own.applied_index < admitted_at:
        naming = Naming.REPLAYS
    else:
        naming = Naming.NAMED if own.standing == Standing.SETTLED else Naming.UNNAMED
    waits = own.is_sole_voter and conduct is not Conduct.SERVES
    return Posture(
        conduct, naming, withholds=waits or conduct in (Conduct.ABSTAINS, Conduct.FOLLOWS)
    )


def must_ask(
    own: Claim,
    others: Set[int],
    answered: Set[int],
    unreached: Set[int] = frozenset(),
    *,
    is_remote: bool = False,
) -> bool:
    """Whether a member that has just started still waits before it could begin a history.

    A blank founder and the only voter wait for the answer of each member that they know. If its
    address `is_remote`, so that other machines can dial it, a blank founder waits in any case: its
    cluster may have grown. The caller ends the wait after a few seconds.
    """
    del unreached  # If those are gone, members that it does not know need time to dial it.
    if own.is_sole_voter:
        return bool(others - answered)
    return own.is_blank and (is_remote or bool(others - answered))


def is_answer(claim: Claim | None, theirs: Verdict) -> bool:
    """Whether a greeting ends the wait of `must_ask`: the peer has a log that is not outdated."""
    return claim is None or (
        claim.standing != Standing.EMPTY and theirs is not Verdict.SELF_OUTDATED
    )


def restrained(verdict: Verdict, conduct: Conduct, claim: Claim | None) -> Verdict:
    """Turn COUNTS into AGAIN if this member's conduct forbids the connection."""
    founds = claim is not None and claim.standing == Standing.FOUNDING
    is_closed = conduct is Conduct.ABSTAINS or (conduct is Conduct.ASKS and founds)
    return Verdict.AGAIN if verdict is Verdict.COUNTS and is_closed else verdict


def step_after(own: Claim, claim: Claim, mine: Verdict, theirs: Verdict, doubt: Doubt) -> Step:
    """Return whether a member restarts after a greeting that left it with `doubt`."""
    is_other = mine in _OTHER or theirs in _OTHER
    is_replaced = own.successor != 0 and claim.names_you[0] == own.successor
    if is_replaced and (not is_other or gives_way(own, claim)):
        return Step.REJOINS
    return Step.JOINS if own.is_blank and doubt >= Doubt.OUTDATED else Step.STAYS
