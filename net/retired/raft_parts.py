"""`Leader`, `Follower` and `Votes` for a program that assembles its own engine from them.

As in releases 0.1.0 and 0.1.1, the program assigns `Replica.decisions`. That object holds role and
commit index, and raises the term; the live engine does both elsewhere. `core.old_paths` gives the
modules net.raft.leader, net.raft.follower and net.raft.votes as this one.
"""

from collections.abc import Sequence
from typing import cast

from attrs import define

from net.raft.decisions import RaftDecisions
from net.raft.election import ElectionTimer
from net.raft.messages import (
    AppendEntries,
    HigherTerm,
    PreVote,
    PreVoteResponse,
    RequestVote,
    RequestVoteResponse,
    TimeoutNow,
)
from net.raft.progress import Progress
from net.raft.replica import Replica
from net.raft.replicator import Change, Entry
from net.raft.roles import follower as following, leader as leading


def _decisions(replica: Replica) -> RaftDecisions:
    return cast(RaftDecisions, replica.decisions)


def _copy_commit(replica: Replica) -> None:
    """Put the decisions' commit index where the live rules read it."""
    replica.known_commit = max(_decisions(replica).commit, replica.commit)


class Leader(leading.Leader):
    """A leader whose decisions append, commit, send and step down."""

    def begin(self) -> None:
        """Begin to lead. The first entry of the term comes next."""
        self.replica.leader = self.replica.me
        super().begin()

    def append(self, payload: bytes, change: Change | None = None) -> None:
        """Have the decisions append an entry."""
        decisions, membership = _decisions(self.replica), self.replica.membership
        if change is None:
            decisions.propose(payload)
        else:
            decisions.change(payload, change, counts=membership.changes_voters(change))

    def replicate(self) -> bool:
        """Have the decisions commit and send; return whether they still lead."""
        _decisions(self.replica).advance()
        return _decisions(self.replica).is_leader

    def send(self, follower: Progress, previous: int, count: int) -> None:
        """Send an AppendEntries, with the commit index of the decisions."""
        _copy_commit(self.replica)
        super().send(follower, previous, count)

    def must_send(self, follower: Progress) -> bool:
        """Whether to send the commit index of the decisions now."""
        _copy_commit(self.replica)
        return super().must_send(follower)

    def begin_rounds(self) -> None:
        """Answer confirmed ReadIndex rounds, and begin new ones."""
        _copy_commit(self.replica)
        super().begin_rounds()


class Follower(following.Follower):
    """A follower that checks an AppendEntries, and has the decisions follow its sender."""

    def append(self, peer: int, message: AppendEntries) -> None:
        """Handle an AppendEntries, whose term is not behind this member's."""
        _copy_commit(self.replica)
        if self.admits(peer, message):
            _decisions(self.replica).follow(peer, message.term)
            self.replica.leader = peer
            super().append(peer, message)

    def store(
        self, peer: int, message: AppendEntries, fresh: Sequence[Entry], *, matched: int
    ) -> None:
        """Have the decisions replace the log from the first of `fresh` on."""
        _decisions(self.replica).append(peer, message, fresh, matched=matched)


@define
class Votes:
    """Passes elections to the decisions, which raise the term of a RequestVote."""

    replica: Replica
    elections: ElectionTimer
    linked: set[int]

    def take(
        self,
        peer: int,
        message: PreVote | RequestVote | PreVoteResponse | RequestVoteResponse | TimeoutNow,
    ) -> None:
        """Handle a message about elections."""
        replica, elections = self.replica, self.elections
        term, log, decisions = replica.term, replica.log, _decisions(replica)
        if replica.room.is_held and isinstance(message, PreVote | RequestVote):
            return  # A leader needs other members than this one to write what it commits.
        if isinstance(message, PreVote):
            last = (message.last_term, message.last_index)
            if self._would_vote(message.term) and last >= (log.last_term, log.last_index):
                replica.send(peer, PreVoteResponse(message.term))
            elif message.term <= term:
                replica.send(peer, HigherTerm(term))
        elif isinstance(message, RequestVote):
            if message.term > term and not message.handed and not self._would_vote(message.term):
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

    def _would_vote(self, term: int) -> bool:
        """Whether to vote in `term`: only without a leader for an election timeout."""
        replica = self.replica
        if _decisions(replica).is_leader or term <= replica.term:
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
        return may_vote and not replica.installing and may_write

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
        _decisions(replica).campaign()
        self.elections.wait(replica.now_ms)
        if _decisions(replica).is_leader:
            return
        last_index, last_term = replica.log.last
        for voter in replica.membership.voters:
            if voter in self.linked:
                replica.send(voter, RequestVote(replica.term, last_index, last_term, handed))
