"""Leader, Follower and Votes for an engine whose decisions another implementation makes.

Each overrides the few rules that `net.raft.decisions` names, and copies the commit index after
every call. Roles, terms of messages, timers, reads and snapshots stay with the engine. Trine's own
engine uses nothing of this file.
"""

from collections.abc import Callable, Sequence

from net.raft.backlog import Backlog
from net.raft.decisions import RaftDecisions
from net.raft.election import ElectionTimer
from net.raft.messages import AppendEntries, RequestVote
from net.raft.progress import Progress
from net.raft.replica import Replica
from net.raft.replicator import Change, Entry
from net.raft.roles.follower import Follower
from net.raft.roles.leader import Leader
from net.raft.roles.transitions import Roles
from net.raft.roles.votes import Votes

Make = Callable[[Replica, Leader], RaftDecisions]
"""Creates the decisions of one engine."""


def delegating_votes(
    make: Make, replica: Replica, timer: ElectionTimer, backlog: Backlog, linked: set[int]
) -> Votes:
    """Return the `Votes` of such an engine; its `roles` have the leader and the follower."""
    leader = _Leader(replica, backlog, make)
    roles = Roles(replica, timer, leader, _Follower(replica, timer, linked, leader.decisions))
    return _Votes(roles, linked, leader.decisions)


class _Leader(Leader):
    def __init__(self, replica: Replica, backlog: Backlog, make: Make) -> None:
        super().__init__(replica, {}, backlog=backlog)
        self.decisions = make(replica, self)

    def open_term(self) -> None:
        """Nothing: the decisions called `begin` when they won, and appended the first entry."""

    def append(self, payload: bytes, change: Change | None = None) -> None:
        if change is None:
            self.decisions.propose(payload)
            return
        replica, membership = self.replica, self.replica.membership
        self.decisions.change(payload, change, counts=membership.changes_voters(change))
        entry = replica.log.entry_at(replica.log.last_index)
        assert entry is not None, "INV-LOG-DENSE"
        assert entry.payload is payload, "INV-LIBRARY-TAMED: it refuses a change"

    def replicate(self) -> bool:
        self.decisions.advance()
        self.replica.known_commit = self.decisions.commit
        return self.decisions.is_leader

    def send(self, follower: Progress, previous: int, count: int) -> None:
        self.replica.known_commit = self.decisions.commit  # The decisions call this as they commit.
        super().send(follower, previous, count)

    def beat(self, follower: Progress) -> None:
        self.replica.known_commit = self.decisions.commit
        super().beat(follower)


class _Follower(Follower):
    def __init__(
        self, replica: Replica, timer: ElectionTimer, linked: set[int], decisions: RaftDecisions
    ) -> None:
        super().__init__(replica, timer, linked)
        self._decisions = decisions

    def begin(self) -> None:
        self._decisions.resign()
        self.replica.known_commit = max(self._decisions.commit, self.replica.commit)

    def store(
        self, peer: int, message: AppendEntries, fresh: Sequence[Entry], *, matched: int
    ) -> None:
        self._decisions.append(peer, message, fresh, matched=matched)
        self.replica.known_commit = max(self._decisions.commit, self.replica.commit)


class _Votes(Votes):
    def __init__(self, roles: Roles, linked: set[int], decisions: RaftDecisions) -> None:
        super().__init__(roles.replica, roles.timer, linked, roles=roles)
        self._decisions = decisions

    def cast_vote(self, peer: int, message: RequestVote) -> bool:
        return self._decisions.vote_requested(peer, message)

    def stand(self) -> bool:
        """Let the decisions raise the term. If they decline to campaign, follow no leader."""
        replica, term = self.replica, self.replica.term
        self._decisions.campaign()
        if replica.term > term:
            self.roles.become_candidate(replica.term)
        else:
            self.roles.become_follower(term)
        return self._decisions.is_leader

    def count_vote(self, member: int) -> bool:
        self._decisions.vote_granted(member)
        return self._decisions.is_leader
