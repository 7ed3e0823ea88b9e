"""Elections: which candidate gets this member's vote, when it campaigns, and when it has won.

While a leader is alive no member grants a PreVote or a vote, unless that leader asked for the
campaign (leadership transfer). A member whose disk takes no entries grants none either: the next
leader needs voters that can write what it commits.
"""

from attrs import define, field

from net.raft.causes import Cause
from net.raft.election import ElectionTimer
from net.raft.messages import (
    HigherTerm,
    PreVote,
    PreVoteResponse,
    RequestVote,
    RequestVoteResponse,
    TimeoutNow,
)
from net.raft.replica import Replica
from net.raft.replicator import DiskState
from net.raft.roles.transitions import Roles
from net.raft.states import CANDIDATE, LEADER


@define
class Votes:
    """The part of an engine that takes part in elections."""

    replica: Replica
    elections: ElectionTimer
    linked: set[int]
    is_withheld: bool = False
    """Whether this member must not campaign, because its data directory is in doubt."""
    roles: Roles = field(kw_only=True)
    _granted: set[int] = field(factory=set[int], init=False)
    """The members that voted for this candidate in its term."""

    def take(
        self,
        peer: int,
        message: PreVote | RequestVote | PreVoteResponse | RequestVoteResponse | TimeoutNow,
    ) -> None:
        """Handle a message about elections. `net.raft.dispatch` has handled a higher term."""
        replica = self.replica
        if isinstance(message, PreVote):
            self._answer_pre_vote(peer, message)
        elif isinstance(message, PreVoteResponse):
            self._count_pre_vote(peer, message)
        elif message.term != replica.term:
            return
        elif isinstance(message, RequestVote):
            if self.considers(message) and self.cast_vote(peer, message):
                self.elections.wait(replica.now_ms)
                replica.send(peer, RequestVoteResponse(message.term))
        elif isinstance(message, RequestVoteResponse):
            is_counted = replica.role is CANDIDATE and replica.membership.votes(peer)
            if is_counted and self.count_vote(peer):
                self.roles.become_leader()
        elif peer == replica.leader and self.may_campaign():
            replica.record_cause(Cause.TRANSFER)
            self.roles.keep_proposals()
            self.campaign(handed=True)

    # As a voter.

    def considers(self, message: RequestVote) -> bool:
        """Whether to consider a RequestVote at all. One that is ignored does not raise the term."""
        if self.replica.room.is_held:
            return False
        return message.term <= self.replica.term or message.handed or not self._has_leader()

    def cast_vote(self, peer: int, message: RequestVote) -> bool:
        """Vote once in a term, for a log that is up to date; return whether `peer` has the vote."""
        replica = self.replica
        if replica.vote not in (0, peer) or not self.is_up_to_date(message):
            return False
        if not replica.vote:
            replica.set_term_and_vote(replica.term, vote=peer)
        return True

    def is_up_to_date(self, message: PreVote | RequestVote) -> bool:
        """Whether a candidate's log is at least as up to date as this one (Raft, 5.4.1)."""
        log = self.replica.log
        return (message.last_term, message.last_index) >= (log.last_term, log.last_index)

    def _answer_pre_vote(self, peer: int, message: PreVote) -> None:
        replica = self.replica
        if replica.room.is_held:
            return
        if message.term <= replica.term:
            replica.send(peer, HigherTerm(replica.term))
        elif not self._has_leader() and self.is_up_to_date(message):
            replica.send(peer, PreVoteResponse(message.term))

    def _has_leader(self) -> bool:
        """Whether this member leads, or has heard a leader within an election timeout."""
        return self.replica.role is LEADER or self.elections.hears_leader(self.replica.now_ms)

    # As a candidate.

    def may_campaign(self) -> bool:
        """Whether this member may lead. One that its own log removes may, until that is committed.

        The other members may lack that entry. Then they need the vote of this member, whose log is
        longer, and without its own campaign no leader could be elected. Thesis of Raft, 4.2.2.
        """
        replica = self.replica
        may_vote = replica.membership.may_vote(replica.me, replica.commit)
        may_write = replica.term_is_durable and not replica.room.is_held
        keeps_up = replica.room.disk is DiskState.KEEPS_UP
        is_free = not (replica.installing or self.is_withheld)
        return may_vote and is_free and may_write and keeps_up

    def withhold(self, *, is_withheld: bool) -> None:
        """Forbid this member to campaign and to lead, or allow it again."""
        replica = self.replica
        self.is_withheld = is_withheld
        if is_withheld and replica.role is LEADER:
            replica.record_cause(Cause.DIRECTORY)
            self.roles.resign()
        elif not is_withheld and replica.is_only_voter:
            self.elections.due_ms = replica.now_ms

    def on_election_timeout(self) -> None:
        """Start a PreVote round, as no leader was heard. An only voter campaigns at once."""
        replica, elections = self.replica, self.elections
        if not replica.installing:
            # Also a member that cannot campaign must not go on naming a dead leader.
            is_linked = replica.leader in self.linked
            replica.record_cause(Cause.SILENCE if is_linked else Cause.DISCONNECTED)
            self.roles.follower.forget_leader()
        if not self.may_campaign():
            elections.wait(replica.now_ms)
            return
        if elections.pre_vote_term or replica.role is CANDIDATE:
            replica.record.failed_campaigns += 1
        term = replica.term + 1
        elections.begin_pre_vote(replica.now_ms, term)
        if replica.membership.votes(replica.me):
            elections.grant_pre_vote(replica.me, term)
        if elections.has_pre_votes(replica.membership.majority):
            self.campaign(handed=False)
        else:
            self._ask_voters(PreVote(term, *replica.log.last))

    def _count_pre_vote(self, peer: int, message: PreVoteResponse) -> None:
        replica, elections = self.replica, self.elections
        if replica.membership.votes(peer) and replica.role is not LEADER:
            elections.grant_pre_vote(peer, message.term)
            # This member's disk may have filled since it sent PreVote.
            if elections.has_pre_votes(replica.membership.majority) and self.may_campaign():
                self.campaign(handed=False)

    def campaign(self, *, handed: bool) -> None:
        """Start an election in the next term. `handed`: the leader asked for it by TimeoutNow."""
        replica = self.replica
        self.elections.wait(replica.now_ms)
        if self.stand():
            self.roles.become_leader()
        elif replica.role is CANDIDATE:
            self._ask_voters(RequestVote(replica.term, *replica.log.last, handed))

    def stand(self) -> bool:
        """Become a candidate in the next term; return whether its own vote is a majority."""
        self.roles.become_candidate(self.replica.term + 1)
        self._granted.clear()
        return self.count_vote(self.replica.me)

    def count_vote(self, member: int) -> bool:
        """Count a vote for this candidate; return whether it now has a majority of the voters."""
        membership = self.replica.membership
        self._granted.add(member)
        return sum(map(membership.votes, self._granted)) >= membership.majority

    def _ask_voters(self, message: PreVote | RequestVote) -> None:
        for voter in self.replica.membership.voters:
            if voter in self.linked:
                self.replica.send(voter, message)
