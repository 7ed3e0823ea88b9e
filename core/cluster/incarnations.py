"""Accepts or rejects data directories: Raft's guarantees hold for one disk, not for a name.

A member's disk may be lost, exchanged, or restored from a copy, while its flags stay the same. So
each data directory draws an *incarnation* at its first start, and quorums count pairs of member id
and incarnation. The replicated member table names the incarnation of each member; this file
compares the greeting of a member with it.

A member that comes back with an empty disk has a new incarnation, and waits. Once the old one was
silent for ten election timeouts, the leader names the new one in the log, as a member without a
vote. It gets its vote back when it has caught up (`core.cluster.pending_change`).

Pure: values and one decision. INV-INCARNATION-COUNTED: a pair that is not accepted gets no
connection, so none of its votes, terms, acknowledgements and read confirmations reaches an engine.
"""

from collections.abc import Mapping, Sequence
from enum import IntEnum
from typing import NamedTuple

from core.model.members import Member

LIVES_MAX = 256
"""How many of its starts a member can name: more than another member ever misses in a row."""

NO_MEMBER = 0, 2**64 - 1
"""`Claim.names_you` of a sender whose member table lacks the receiver: it was removed, perhaps in
an entry that the receiver has not applied, so this tells nothing about the rest of its log."""


class Standing(IntEnum):
    """What the log of a data directory contains."""

    EMPTY = 0
    """Nothing, and it will not found a cluster: it joins an existing one."""
    FOUNDING = 1
    """Only the founders' entries: it has never heard a leader."""
    UNNAMED = 2
    """More entries, but none that names this directory: of an older release, or a new member."""
    SETTLED = 3


class Claim(NamedTuple):
    """What a member reports about its data directory when it greets another."""

    incarnation: int
    lives: Sequence[int]
    """A number drawn at each start of this directory, the newest last; at most `LIVES_MAX`."""
    lineage: int = 0
    """0 for a cluster since it was founded; another number after each restore."""
    standing: int = Standing.SETTLED
    named_at: int = 0
    """Index of the applied log entry that names this incarnation; else 0."""
    last_index: int = 0
    """Index of its last log entry."""
    has_leader: bool = False
    """Whether it knows a leader with a quorum of several members."""
    applied_index: int = 0
    names_you: tuple[int, int] = (0, 0)
    """The incarnation that its table names for the receiver, and the index of that entry.

    (0, 0) for a member that no entry names yet, `NO_MEMBER` for one that the table lacks.
    """


class Met(NamedTuple):
    """What a member durably remembers of another that it accepted."""

    incarnation: int
    life: int


class Verdict(IntEnum):
    """The result of a greeting."""

    COUNTS = 0
    WAITS = 1
    """Not accepted until the leader names it in the log."""
    IS_FORGOTTEN = 2
    """The cluster has accepted another directory in its place: this one must restart empty."""
    YIELDS = 3
    """The member that checks the greeting must restart empty itself."""
    OTHER_LINEAGE = 4
    TOO_OLD = 5
    """It runs a release that names no incarnation, in a cluster whose log names them."""


class Outlook(NamedTuple):
    """What the member that checks a greeting knows."""

    members: Mapping[int, Member]
    """The member table as of `applied_index`."""
    applied_index: int
    own: Claim
    begins_alone: bool = False
    """Whether it founded its cluster alone, in an empty directory."""
    leads: bool = False
    """Whether the member that checks is the leader."""
    acknowledged: int = 0
    """As leader: the index up to which the other acknowledged the log in this term; else 0."""
    replaced_at: int = 0
    """The newest entry in the log, applied or not, that replaces the other's directory; else 0."""


def judge(outlook: Outlook, peer: int, claim: Claim | None, met: Met | None) -> Verdict:
    """Return whether to accept a data directory as the member `peer`.

    `claim` is None if the other member names no incarnation, `met` if it was never accepted.
    """
    own = outlook.own
    member = outlook.members.get(peer)
    named = 0 if member is None else member.incarnation
    if claim is None:
        # It cannot read the entry that names any directory, this member's own included.
        return Verdict.TOO_OLD if named or own.standing == Standing.SETTLED else Verdict.COUNTS
    is_known = met is not None and met.incarnation == claim.incarnation
    if claim.standing >= Standing.UNNAMED:
        is_unused = own.standing == Standing.FOUNDING
        if claim.has_leader and is_unused and not is_known:
            return Verdict.YIELDS
        # Before its first election this member has no data, so it yields even to a peer without a
        # leader. Otherwise it would take writes that are lost when the peer's quorum returns.
        if outlook.begins_alone and member is None and (claim.has_leader or is_unused):
            return Verdict.YIELDS
    if own.standing == Standing.EMPTY:
        # An empty peer has no log to send, and may be a voter that lost its disk. If this member
        # led later, it would count that peer's votes and acknowledgements.
        return Verdict.WAITS if claim.standing == Standing.EMPTY else Verdict.COUNTS
    if claim.standing == Standing.EMPTY:
        return _judge_newcomer(member, claim, met)
    if claim.lineage != own.lineage:
        is_new = claim.standing == Standing.FOUNDING and own.has_leader
        return Verdict.IS_FORGOTTEN if is_new else Verdict.OTHER_LINEAGE
    if tells_another_history(outlook, claim):
        if claim.has_leader and not own.has_leader:
            return Verdict.YIELDS
        return Verdict.IS_FORGOTTEN if own.has_leader else Verdict.WAITS
    if _counts(outlook, claim, named, met):
        return Verdict.COUNTS
    if outlook.replaced_at > outlook.applied_index:
        return Verdict.WAITS  # The entry that replaces it may still be lost.
    # Without a name in the log and without a record of it, only the leader can tell that no quorum
    # counted this directory: whatever earlier leaders counted is in the leader's log.
    is_certain = named or met is not None or claim.standing == Standing.FOUNDING
    if own.has_leader and (is_certain or outlook.leads):
        return Verdict.IS_FORGOTTEN
    return Verdict.WAITS


def tells_another_history(outlook: Outlook, claim: Claim) -> bool:
    """Whether two logs of one cluster name the checking member in different entries.

    Founders that lose a disk before all of them have met can found their cluster twice. Both logs
    may then hold different entries with the same index and term, which Raft takes for equal.
    """
    own, (incarnation, named_at) = outlook.own, claim.names_you
    if own.standing != Standing.SETTLED or claim.standing < Standing.UNNAMED:
        return False
    both_applied = claim.applied_index >= own.named_at and outlook.applied_index >= named_at
    return both_applied and (incarnation, named_at) != (own.incarnation, own.named_at)


def _judge_newcomer(member: Member | None, claim: Claim, met: Met | None) -> Verdict:
    """A joining member is accepted once the log names it; at once if it has no vote."""
    if member is None:
        return Verdict.WAITS
    if member.incarnation:
        return Verdict.COUNTS if member.incarnation == claim.incarnation else Verdict.WAITS
    is_same = met is None or met.incarnation == claim.incarnation
    return Verdict.COUNTS if is_same and not member.votes else Verdict.WAITS


def _counts(outlook: Outlook, claim: Claim, named: int, met: Met | None) -> bool:
    if claim.last_index < outlook.acknowledged:
        return False  # It lost entries that this leader counts as acknowledged.
    if met is not None and met.incarnation == claim.incarnation and met.life not in claim.lives:
        return False  # An old copy of its directory: it does not know a start that this member saw.
    if outlook.replaced_at <= outlook.applied_index and named == claim.incarnation != 0:
        return True  # The directory that replaced the last one may have applied nothing yet.
    if max(claim.named_at, claim.applied_index) < outlook.replaced_at:
        return False  # The cluster replaced it, perhaps in an entry not applied here yet.
    if claim.named_at > outlook.applied_index:
        # The cluster named it, in an entry that this member has not applied yet. After a restart
        # that can be any entry, so the checks for old copies and lost entries come first.
        return True
    if named:
        return named == claim.incarnation
    if met is not None:
        return met.incarnation == claim.incarnation
    return outlook.own.standing == claim.standing != Standing.SETTLED
