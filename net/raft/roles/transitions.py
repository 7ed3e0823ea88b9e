"""Changes of a member's role, term and leader, with all that each change ends or begins.

`net.raft.states` has the table of transitions. No other code sets the role or raises the term of a
running member, but for a library that campaigns (`net.raft.delegation`).
"""

from attrs import define

from net.raft.election import ElectionTimer
from net.raft.replica import Replica
from net.raft.roles.follower import Follower
from net.raft.roles.leader import Leader
from net.raft.states import (
    CANDIDATE,
    FOLLOWER,
    LEADER,
    ROLE_TRANSITIONS,
    RaftRole,
    check_transition,
)


@define
class Roles:
    """Moves one member between follower, candidate and leader."""

    replica: Replica
    timer: ElectionTimer
    leader: Leader
    follower: Follower

    def become_follower(self, term: int, *, leader: int = 0) -> None:
        """Follow `leader` (0: none is known) in `term`. A higher term begins without a vote."""
        replica = self.replica
        was_leader = replica.role is LEADER
        if term > replica.term or leader != replica.leader:
            self.follower.forget_leader()
        if term > replica.term:
            replica.set_term_and_vote(term, vote=0)
            self.timer.end_pre_vote()
        self._enter(FOLLOWER, leader=leader)
        self.follower.begin()
        if was_leader:
            self.leader.end()
            self.timer.forget_leader()
            self.timer.wait(replica.now_ms)

    def keep_proposals(self) -> None:
        """Prepare for the next term of a transfer, in which open proposals will be applied."""
        self.follower.keep_forwarded()
        for index, token in self.leader.take_proposals().items():
            self.follower.handed_over.add(token, index, self.replica.term)

    def become_candidate(self, term: int) -> None:
        """Stand for election in `term`, with this member's own vote."""
        self.follower.forget_leader()
        self.replica.set_term_and_vote(term, vote=self.replica.me)
        self._enter(CANDIDATE, leader=0)

    def become_leader(self) -> None:
        """Lead the current term: a majority has voted for this candidate."""
        self._enter(LEADER, leader=self.replica.me)
        self.leader.open_term()

    def resign(self) -> None:
        """Become a follower without a leader, in the same term. An only voter campaigns at once."""
        replica = self.replica
        self.become_follower(replica.term)
        self.timer.wait(replica.now_ms)
        if replica.is_only_voter:
            self.timer.due_ms = replica.now_ms + 1

    def _enter(self, role: RaftRole, *, leader: int) -> None:
        replica = self.replica
        replica.role = check_transition(ROLE_TRANSITIONS, replica.role, role)
        replica.leader = leader
