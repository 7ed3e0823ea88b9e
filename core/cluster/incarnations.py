"""Which data directory counts as a member: Raft's guarantees hold for one disk, not for a name.

A member's disk may be lost, exchanged, or restored from a copy, while its flags stay the same. So
each data directory draws an *incarnation* at its first start, and quorums count pairs of member id
and incarnation. The replicated member table names the incarnation of each member; `judge` compares
the greeting of a member with it.

INV-GREETING-POSTPONES: every verdict but COUNTS means "not now", and the next greeting is judged
anew. Only a committed entry replaces a directory: the leader names an `applicant` in the log once
the old directory was silent for ten election timeouts (`core.cluster.pending_change`). The member
that checks a greeting is called the judge. `core.cluster.conduct` says what a member does with the
verdicts on its own directory.

INV-EVIDENCE-FRESH: a claim answers a challenge. Facts that grow with time (acknowledged and
committed entries, starts) are compared with what the judge knew before it sent that challenge.

INV-INCARNATION-COUNTED: a pair that is not accepted gets no connection, so none of its votes,
terms, acknowledgements and read confirmations reaches an engine.
"""

from collections.abc import Collection, Mapping, Sequence
from enum import IntEnum
from typing import NamedTuple

from core.cluster.landmarks import Landmark, differ
from core.model.members import Member

LIVES_MAX = 256
"""A greeting lists this many start ids. `kept_lives` chooses them."""

NO_MEMBER = 0, 2**64 - 1
"""`Claim.names_you` of a sender whose member table lacks the receiver: it was removed, perhaps in
an entry that the receiver has not applied, so this tells nothing about the rest of its log."""


class Standing(IntEnum):
    """What the log of a data directory contains."""

    EMPTY = 0
    """No entries. The member joins an existing cluster, and founds none."""
    FOUNDING = 1
    """Only the founders' entries: it has never heard a leader."""
    UNNAMED = 2
    """More entries, but none that names this directory: of an older release, or a new member."""
    SETTLED = 3


class Claim(NamedTuple):
    """What a member reports about its data directory, read at the moment when it is sent.

    Release 0.1.1 sends the fields up to `names_you`.
    """

    incarnation: int
    lives: Sequence[int]
    """The random ids of this directory's starts, the newest last: see `kept_lives`."""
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
    """The receiver's incarnation in the sender's member table, and the index of its entry.

    (0, 0) for a member that no entry names yet, `NO_MEMBER` for one that the table lacks.
    """
    successor: int = 0
    """The incarnation of the empty directory that takes this one's place if the log names it. Each
    start draws another. 0 from release 0.1.1, whose claims answer no challenge."""
    term: int = 0
    leader: int = 0
    """The leader that it knows in `term`; 0 for none."""
    landmarks: Sequence[Landmark] = ()
    """Committed entries of its log; the last is at `applied_index`."""
    knows_life: int = 0
    """The receiver's start id that the sender accepted last; 0 for none."""
    has_writes: bool = True
    """False if the directory certainly holds nothing that a client wrote to it."""
    is_sole_voter: bool = False
    """Whether its log makes it the only voter, so that it needs no other member to lead."""
    began_alone: bool = False
    """Whether it founded a cluster of one in an empty directory, and knows no other member."""
    abstains: bool = False
    """Whether it takes no part in the cluster, because it has evidence against its directory."""
    is_given_up: bool = False
    """Whether an operator has allowed the cluster to replace this directory: `trine rejoin`."""
    accepts_copies: bool = False
    """Whether an operator has allowed old copies to elect it: `trine rejoin --accept-copies`."""

    @property
    def is_current(self) -> bool:
        """Whether it leads or follows a quorum of several, and has applied an entry of its term."""
        return self.has_leader and self.applied_term == self.term != 0

    @property
    def applied_term(self) -> int:
        """The term of its last applied entry; 0 if it did not say."""
        return self.landmarks[-1][1] if self.landmarks else 0

    @property
    def is_blank(self) -> bool:
        """Whether it holds nothing but the list of founders that its flags gave."""
        return self.standing == Standing.FOUNDING and not self.applied_index

    @property
    def has_history(self) -> bool:
        """Whether it has heard a leader, or was filled by a restore, even if it has never run."""
        return self.standing >= Standing.UNNAMED or self.applied_index > 0 or self.lineage != 0

    @property
    def has_data(self) -> bool:
        """Whether it may hold what clients wrote, to this cluster or before a restore."""
        return self.has_writes or self.lineage != 0


class LastSeen(NamedTuple):
    """What a member durably remembers of another that it accepted."""

    incarnation: int
    life: int


class Verdict(IntEnum):
    """The result of a greeting. Members send each other these numbers."""

    COUNTS = 0
    WAITS = 1
    """The judge's log has no entry yet that names this directory."""
    OUTDATED = 2
    """An old copy, or a directory that a committed entry has replaced."""
    IS_FORGOTTEN = 2
    """The name of OUTDATED in release 0.1.1."""
    SELF_OUTDATED = 3
    """The greeting shows that the judge's own directory is outdated."""
    YIELDS = 3
    """The name of SELF_OUTDATED in release 0.1.1."""
    OTHER_LINEAGE = 4
    """The two directories descend from different restores, or only one from a restore."""
    TOO_OLD = 5
    """It runs a release that names no incarnation, in a cluster whose log names them."""
    OTHER_HISTORY = 6
    """The two directories have committed different entries."""
    AGAIN = 7
    """The directory is valid, but the judge accepts no connection now."""


class LocalView(NamedTuple):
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
    """As leader: the peer's match index when the challenge was sent; else 0."""
    replaced_at: int = 0
    """The newest entry in the log, applied or not, that replaces the other's directory; else 0."""
    term_before: int = 0
    """Its term when it sent the challenge, in which it counted `acknowledged`."""
    committed: int = 0
    """The highest committed index of the peer's lineage that it knew when it sent the challenge."""
    is_foreign: bool = False
    """Whether it has found earlier that this directory has another history."""
    replaces: bool = True
    """Whether, as leader, it replaces directories without an operator's consent."""


def judge(view: LocalView, peer: int, claim: Claim | None, seen: LastSeen | None) -> Verdict:
    """Return whether to accept a data directory as the member `peer`, which was not removed.

    `claim` is None if the other member names no incarnation. `seen`: what the judge remembered of
    it before the challenge; None if it was never accepted.
    """
    own = view.own
    member = view.members.get(peer)
    named = 0 if member is None else member.incarnation
    if claim is None:
        # It cannot read the entry that names any directory, this member's own included.
        return Verdict.TOO_OLD if named or own.standing == Standing.SETTLED else Verdict.COUNTS
    if own.is_blank and _founds_again(view, claim, seen):
        return Verdict.SELF_OUTDATED
    if is_other_history(view, member, claim):
        return Verdict.OTHER_HISTORY
    if Standing.EMPTY not in (own.standing, claim.standing) and claim.lineage != own.lineage:
        return Verdict.OTHER_LINEAGE
    if _is_old_copy(view, claim, seen):
        return Verdict.OUTDATED
    if own.standing == Standing.EMPTY:
        # An empty peer has no log to send, and may be a voter that lost its disk. If this member
        # led later, it would count that peer's votes and acknowledgements.
        return Verdict.WAITS if claim.standing == Standing.EMPTY else Verdict.COUNTS
    if claim.standing == Standing.EMPTY:
        return _judge_newcomer(member, claim, seen)
    if own.is_sole_voter and _has_gone_on_without(own, claim):
        return Verdict.SELF_OUTDATED
    if view.replaced_at > view.applied_index and not _has_outlived(view, peer, claim):
        return Verdict.WAITS  # The entry that replaces it may be committed, or still be lost.
    return _judge_name(view, member, claim, seen)


def applicant(view: LocalView, claim: Claim, verdict: Verdict) -> int:
    """Return the incarnation that may replace a directory after this verdict; 0 for none.

    Only a leader that has applied an entry of its own term decides. INV-DATA-KEPT: a directory of
    another history is replaced only if it `gives_way`; one of the same history only if it has
    applied no more than the leader.
    """
    own = view.own
    if not (view.leads and own.applied_term == own.term):
        return 0
    if not (view.replaces or claim.is_given_up):
        return 0
    if verdict in (Verdict.OTHER_HISTORY, Verdict.OTHER_LINEAGE):
        return claim.successor if gives_way(claim, own) else 0
    if verdict is Verdict.WAITS and claim.standing == Standing.EMPTY:
        return claim.incarnation
    is_out = claim.abstains or verdict in (Verdict.WAITS, Verdict.OUTDATED)
    return claim.successor if is_out and claim.applied_index <= view.applied_index else 0


def gives_way(claim: Claim, other: Claim) -> bool:
    """Whether a directory may be replaced by the data of another history, that of `other`."""
    del other  # However long its log is, it may lack these writes.
    return claim.is_given_up or not claim.has_data


def supersedes(member: Member | None, applied_index: int, claim: Claim) -> bool:
    """Whether the member table now names another directory than that of an open connection.

    The next greeting then decides.
    """
    if member is None or member.incarnation in (0, claim.incarnation):
        return False
    return claim.named_at <= applied_index


def kept_lives(lives: Sequence[int], known: Collection[int], count: int = LIVES_MAX) -> list[int]:
    """Return at most `count` start ids, in order: those that peers may know, and the newest.

    A peer takes a directory for an old copy if it lacks the start id that the peer saw last.
    """
    newest_first = range(len(lives) - 1, -1, -1)
    by_worth = sorted(newest_first, key=lambda at: at != len(lives) - 1 and lives[at] not in known)
    return [lives[at] for at in sorted(by_worth[:count])]


def tells_another_history(view: LocalView, claim: Claim) -> bool:
    """Whether two logs of one cluster name the checking member in different entries.

    Founders that lose a disk before all of them have met can found their cluster twice. Both logs
    may then hold different entries with the same index and term, which Raft takes for equal.
    """
    return claim.standing >= Standing.UNNAMED and _is_named_otherwise(
        view.own, claim.names_you, claim.applied_index
    )


def _is_named_otherwise(one: Claim, naming: tuple[int, int], applied_index: int) -> bool:
    """Whether a directory and another member's table disagree on entries that both have applied."""
    both_applied = applied_index >= one.named_at and one.applied_index >= naming[1]
    is_named = one.standing == Standing.SETTLED
    return is_named and both_applied and naming != (one.incarnation, one.named_at)


def _founds_again(view: LocalView, claim: Claim, seen: LastSeen | None) -> bool:
    """Whether a blank founder has met a member of a cluster that exists without its directory."""
    own = view.own
    if claim.standing == Standing.EMPTY or claim.is_blank or claim.is_given_up:
        return False
    if view.begins_alone or claim.lineage != own.lineage:
        return True
    if claim.names_you[0] not in (0, own.incarnation):
        return True
    # Release 0.1.1 accepts no founder after the first election that it has not met before.
    is_known = seen is not None and seen.incarnation == claim.incarnation
    return not claim.successor and claim.has_leader and not is_known


def is_other_history(view: LocalView, member: Member | None, claim: Claim) -> bool:
    """Whether both directories have committed entries that cannot be in one log."""
    own = view.own
    # A member that had committed nothing of its own history may have taken the other since.
    is_led_alike = own.is_current and claim.is_current and claim.leader == own.leader
    if view.is_foreign and not (is_led_alike and claim.term == own.term):
        return True
    if view.begins_alone:
        return claim.standing >= Standing.UNNAMED
    if claim.began_alone:
        return own.standing >= Standing.UNNAMED
    if claim.lineage != own.lineage or min(own.standing, claim.standing) < Standing.UNNAMED:
        return False
    if claim.term == own.term and 0 != claim.leader != own.leader != 0:
        return True  # INV-ONE-LEADER-PER-TERM
    naming = (0, 0) if member is None else (member.incarnation, member.named_at)
    return (
        differ(own.landmarks, claim.landmarks)
        or tells_another_history(view, claim)
        or _is_named_otherwise(claim, naming, view.applied_index)
    )


def _is_old_copy(view: LocalView, claim: Claim, seen: LastSeen | None) -> bool:
    """Whether a directory has lost something that the judge knew of before its challenge."""
    if claim.is_sole_voter and claim.last_index < view.committed:
        return True  # Without its only voter a cluster commits nothing.
    if seen is not None and seen.incarnation != claim.incarnation:
        return False  # Another directory than the one that acknowledged.
    # In a later term another leader may have truncated entries that this one never committed.
    is_kept = claim.term <= view.term_before or claim.last_index < view.committed
    if claim.last_index < view.acknowledged and is_kept:
        return True
    if seen is None or seen.life in claim.lives or view.own.accepts_copies:
        return False
    # It lacks a start that this member saw. If a quorum has accepted it and it has caught up, it
    # has all that the cluster has, and a refusal would only cost a link.
    return view.leads or not claim.is_current or claim.term < view.term_before


def _has_gone_on_without(own: Claim, claim: Claim) -> bool:
    """Whether a peer has later entries or a later leader than this member, the only voter."""
    if claim.is_given_up:
        return False
    # In its own term the other may have missed the entry that left only one voter.
    return claim.applied_index > own.last_index or (claim.has_leader and claim.term > own.term)


def _has_outlived(view: LocalView, peer: int, claim: Claim) -> bool:
    """Whether the peer's log shows that the judge's pending replacement of it was dropped."""
    # Only a leader can truncate that entry, so the judge must not wait for its index there.
    leads = claim.leader == peer and claim.applied_term == claim.term >= view.own.term
    is_decided = leads or claim.applied_index >= view.replaced_at
    return is_decided and claim.standing == Standing.SETTLED


def _judge_newcomer(member: Member | None, claim: Claim, seen: LastSeen | None) -> Verdict:
    """A joining member is accepted once the log names it; at once if it has no vote."""
    if member is None:
        return Verdict.WAITS
    if member.incarnation:
        return Verdict.COUNTS if member.incarnation == claim.incarnation else Verdict.WAITS
    is_same = seen is None or seen.incarnation == claim.incarnation
    return Verdict.COUNTS if is_same and not member.votes else Verdict.WAITS


def _judge_name(
    view: LocalView, member: Member | None, claim: Claim, seen: LastSeen | None
) -> Verdict:
    """Compare a directory that has a log with the one that the judge knows as this member."""
    named = 0 if member is None else member.incarnation
    if named == claim.incarnation != 0:
        return Verdict.COUNTS  # The directory that replaced the last one may have applied nothing.
    if claim.named_at > view.applied_index:
        # The cluster named it, in an entry that this member has not applied yet. After a restart
        # that can be any entry, so the checks for old copies come first.
        return Verdict.COUNTS
    is_founding = claim.standing == Standing.FOUNDING
    if named or seen is not None:
        if not named and seen is not None and seen.incarnation == claim.incarnation:
            return Verdict.COUNTS
    elif not (is_founding and member is not None and member.client_urls):
        return Verdict.COUNTS  # A founder that starts for the first time, or data of release 0.1.0.
    # An unnamed log may be that of a successor, whose entry neither member has applied yet.
    is_certain = claim.standing != Standing.UNNAMED and view.own.standing != Standing.FOUNDING
    return Verdict.OUTDATED if is_certain else Verdict.WAITS
