"""PreVote, RequestVote and TimeoutNow: when a member answers them, and when it campaigns.

`net.raft.decisions` decides on votes and on who is elected; this file decides which requests reach
it. While a leader is alive no member grants a PreVote or a vote, unless that leader asked for the
campaign (leadership transfer).
"""

from attrs import define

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


@define
class Votes:
    """The part of an engine that takes part in elections."""

    replica: Replica
    elections: ElectionTimer
    linked: set[int]
    is_withheld: bool = False
    """As of the last `Withhold`."""

    def take(
        self,
        peer: int,
        message: PreVote | RequestVote | PreVoteResponse | RequestVoteResponse | TimeoutNow,
    ) -> None:
        """Handle a message about elections."""
        replica, elections = self.replica, self.elections
        term, log, decisions = replica.term, replica.log, replica.decisions
        if replica.room.is_held and isinstance(message, PreVote | RequestVote):
            return  # A leader needs other members than this one to write what it commits.
        if isinstance(message, PreVote):
            last = (message.last_term, message.last_index)
            if self._would_help(message.term) and last >= (log.last_term, log.last_index):
                replica.send(peer, PreVoteResponse(message.term))
            elif message.term <= term:
                replica.send(peer, HigherTerm(term))
        elif isinstance(message, RequestVote):
            if message.term > term and not message.handed and not self._would_help(message.term):
                return
            if decisions.vote_requested(peer, message):
                elections.wait(replica.now_ms)
                replica.send(peer, RequestVoteResponse(message.term))
            if replica.term > term:
                replica.leader = 0
        elif isinstance(message, PreVoteResponse):
            if replica.membership.votes(peer) and not decisions.is_leader:
                elections.grant_pre_vote(peer, message.term)
                # This member's disk may have filled since it sent PreVote.
                if elections.has_pre_votes(replica.membership.majority) and self.may_campaign():
                    self.campaign(handed=False)
        elif isinstance(message, RequestVoteResponse):
            if message.term == term and replica.membership.votes(peer):
                decisions.vote_granted(peer)
        elif message.term == term and peer == replica.leader and self.may_campaign():
            self.campaign(handed=True)

    def _would_help(self, term: int) -> bool:
        """Whether to vote in `term`: only without a leader for an election timeout (G13)."""
        replica = self.replica
        if replica.decisions.is_leader or term <= replica.term:
            return False
        return not self.elections.hears_leader(replica.now_ms)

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

    def on_election_timeout(self) -> None:
        """Start a PreVote round, as no leader was heard; campaign at once if alone."""
        replica, elections = self.replica, self.elections
        if not self.may_campaign():
            elections.wait(replica.now_ms)
            return
        replica.leader = 0
        term = replica.term + 1
        elections.begin_pre_vote(replica.now_ms, term)
        if replica.membership.votes(replica.me):
            elections.grant_pre_vote(replica.me, term)
        if elections.has_pre_votes(replica.membership.majority):
            self.campaign(handed=False)
            return
        message = PreVote(term, replica.log.last_index, replica.log.last_term)
        for voter in replica.membership.voters:
            if voter in self.linked:
                replica.send(voter, message)

    def campaign(self, *, handed: bool) -> None:
        """Start an election and send RequestVote. `handed`: the leader asked for it."""
        replica = self.replica
        replica.leader = 0
        replica.decisions.campaign()
        self.elections.wait(replica.now_ms)
        if replica.decisions.is_leader:
            return
        last_index, last_term = replica.log.last
        for voter in replica.membership.voters:
            if voter in self.linked:
                replica.send(voter, RequestVote(replica.term, last_index, last_term, handed))
