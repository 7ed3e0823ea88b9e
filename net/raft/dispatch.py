"""Messages of peers: decodes each, handles its term, and passes it to the part that answers it.

This is the only place where a message raises this member's term (Raft, 5.1). These do not:

* PreVote and its response, which name a term that has not begun;
* a RequestVote while a leader is alive or the disk is full, and an AppendEntries that the follower
  refuses: a member that is cut off or faulty must not depose a leader;
* responses of a peer that is not a member, and all messages that clients' requests cause.
"""

from attrs import define, field

from net.raft.causes import Cause
from net.raft.messages import (
    AppendEntries,
    AppendEntriesResponse,
    ForwardedProposal,
    ForwardedProposalResponse,
    HigherTerm,
    Message,
    NeedSnapshot,
    PreVote,
    PreVoteResponse,
    ReadIndexProbe,
    ReadIndexProbeResponse,
    ReadIndexRequest,
    ReadIndexResponse,
    RequestVote,
    RequestVoteResponse,
    TimeoutNow,
    WireError,
    decode,
)
from net.raft.replica import Replica
from net.raft.roles.follower import Follower
from net.raft.roles.leader import Leader
from net.raft.roles.transitions import Roles
from net.raft.roles.votes import Votes
from net.raft.states import LEADER

TERMS_AHEAD_MAX = 1 << 32
"""A message with a term further ahead is rejected: one flipped bit must not use up all terms."""
_RAISING_TERM = (HigherTerm, AppendEntriesResponse, ReadIndexProbe, ReadIndexProbeResponse)
_OF_ELECTIONS = (PreVote, RequestVote, PreVoteResponse, RequestVoteResponse, TimeoutNow)


@define
class Dispatcher:
    """Receives the messages of one engine's peers."""

    replica: Replica
    roles: Roles
    leader: Leader
    follower: Follower
    votes: Votes
    malformed: int = field(default=0, init=False)
    """Number of messages that do not decode, are too many terms ahead, or claim to be its own."""

    def receive(self, peer: int, data: bytes) -> None:
        """Handle one message. Malformed bytes are counted, and never raise an exception."""
        replica = self.replica
        try:
            message = decode(data)
        except WireError:
            self.malformed += 1
            return
        term = message.term
        if term > replica.term + TERMS_AHEAD_MAX or peer == replica.me:
            self.malformed += 1
        elif type(message) is AppendEntries:
            if term < replica.term:
                self.follower.reject_older_term(peer)
            elif self.follower.admits(peer, message):
                if term > replica.term or peer != replica.leader:
                    replica.record_cause(Cause.HIGHER_TERM)
                    self.roles.become_follower(term, leader=peer)
                self.follower.append(peer, message)
        elif term > replica.term and self._raises_term(peer, message):
            replica.record_cause(Cause.HIGHER_TERM)
            # A third member's HigherTerm may reach the old leader before the target's RequestVote.
            if (type(message) is RequestVote and message.handed) or self.leader.has_handed_over():
                replica.record_cause(Cause.TRANSFER)
                self.roles.keep_proposals()
            self.roles.become_follower(term)
            if type(message) is RequestVote:
                self.votes.take(peer, message)
        else:
            self._route(peer, message)

    def _raises_term(self, peer: int, message: Message) -> bool:
        if type(message) is RequestVote:
            return self.votes.considers(message)
        return isinstance(message, _RAISING_TERM) and peer in self.replica.membership.members

    def _route(self, peer: int, message: Message) -> None:
        replica = self.replica
        if type(message) is AppendEntriesResponse:
            if replica.role is LEADER:  # Also of a removed member that is still sent its removal.
                self.take_as_leader(peer, message)
        elif isinstance(message, _OF_ELECTIONS):
            self.votes.take(peer, message)
        elif isinstance(message, ReadIndexProbe):
            self.follower.confirm_leader(peer, message)
        elif isinstance(message, ForwardedProposalResponse):
            self.follower.proposal_answered(message)
        elif isinstance(message, ReadIndexResponse):
            self.follower.read_index_answered(message)
        elif replica.role is LEADER and peer in replica.membership.members:
            self.take_as_leader(peer, message)
        elif isinstance(message, ForwardedProposal):
            self.leader.answer(peer, message)
        elif isinstance(message, ReadIndexRequest):
            replica.send(peer, ReadIndexResponse(replica.term, message.token, 0))

    def take_as_leader(self, peer: int, message: Message) -> None:
        """Handle the messages that only a leader answers. Responses of other terms are dropped."""
        leader, term = self.leader, self.replica.term
        if isinstance(message, AppendEntriesResponse) and message.term == term:
            leader.acknowledged(peer, message)
        elif isinstance(message, NeedSnapshot) and message.term == term:
            leader.snapshot_needed(peer, message)
        elif isinstance(message, ReadIndexProbeResponse) and message.term == term:
            leader.probe_answered(peer, message)
        elif isinstance(message, ForwardedProposal):
            leader.forwarded(peer, message)
        elif isinstance(message, ReadIndexRequest):
            leader.read_index(peer, message)
