"""What releases 0.1.0 and 0.1.1 offered in `net.raft`, and the engine no longer uses.

`core.old_paths` gives the modules net.raft.rules and net.raft.factory as this one, and lends the
adapters below to their classes.
"""

# Adapters stand for methods, so they use the internals of their classes.
# pyright: reportPrivateUsage=false

from collections.abc import Sequence

from net.raft import pysyncobj
from net.raft.delegation import Make
from net.raft.engine import RaftEngine
from net.raft.messages import AppendEntries, Message, RequestVote
from net.raft.progress import Progress
from net.raft.replica import Replica
from net.raft.replicator import Change, Entry
from net.raft.roles.leader import Leader
from net.raft.room import Room
from net.raft.states import FREE, ON_RESERVE, PROBE, REPLICATE, SNAPSHOT


class RaftRules:
    """Trine's own rules as `net.raft.decisions.RaftDecisions`, which documents the methods."""

    def __init__(self, replica: Replica, leader: Leader) -> None:
        self._replica = replica
        self._leader = leader
        self._votes: set[int] = set()
        self.is_leader = False

    @property
    def commit(self) -> int:
        """The commit index."""
        return self._replica.known_commit

    @commit.setter
    def commit(self, index: int) -> None:
        self._replica.known_commit = index

    def follow(self, peer: int, term: int) -> None:
        """Become a follower in `term`; a later term begins without a vote."""
        if term > self._replica.term:
            self._replica.set_term_and_vote(term, vote=0)
        self.resign()

    def resign(self) -> None:
        """Become a follower in the same term."""
        self.is_leader = False
        self._votes.clear()

    def append(
        self, peer: int, message: AppendEntries, fresh: Sequence[Entry], *, matched: int
    ) -> None:
        """Replace the log from the first of `fresh` on; move the commit index up to `matched`."""
        self.follow(peer, message.term)
        log = self._replica.log
        if fresh and fresh[0].index <= log.last_index:
            log.truncate_from(fresh[0].index)
        for entry in fresh:
            log.append(entry)
        self.commit = max(self.commit, min(message.commit, matched))

    def vote_requested(self, peer: int, message: RequestVote) -> bool:
        """Vote once in a term, and only for a candidate whose log is at least as up to date."""
        replica, log = self._replica, self._replica.log
        if message.term > replica.term:
            self.follow(peer, message.term)
        if message.term < replica.term or replica.vote not in (0, peer):
            return False
        if (message.last_term, message.last_index) < (log.last_term, log.last_index):
            return False
        if not replica.vote:
            replica.set_term_and_vote(message.term, vote=peer)
        return True

    def campaign(self) -> None:
        """Start an election in the next term; lead at once, if this member's vote is a majority."""
        replica = self._replica
        replica.set_term_and_vote(replica.term + 1, vote=replica.me)
        self._votes = {replica.me}
        self.vote_granted(replica.me)

    def vote_granted(self, peer: int) -> None:
        """Count a vote; lead, if that makes a majority."""
        if not self._votes or self.is_leader:
            return
        self._votes.add(peer)
        membership = self._replica.membership
        if sum(map(membership.votes, self._votes)) >= membership.majority:
            self.is_leader = True
            self._leader.begin()
            self.propose(b"")

    def propose(self, payload: bytes) -> None:
        """Append an entry of the current term."""
        Leader.append(self._leader, payload)

    def change(self, payload: bytes, change: Change, *, counts: bool) -> None:
        """Append an entry that changes the members."""
        self.propose(payload)

    def advance(self) -> None:
        """Step down without a quorum; else move the commit index and send to each follower."""
        if not Leader.replicate(self._leader):
            self.resign()

    def count_copies(self) -> None:
        """Move the commit index to what a majority holds durably, if that entry is of this term."""
        self._leader.advance_commit()

    def commit_alone(self) -> None:
        """As the only member, after a commit in its term: what is durable is committed."""
        self.commit = self._replica.log.durable


def decisions_of(*, has_library_decide: bool) -> Make:
    """Return the factory of the decisions: Trine's own, or pysyncobj's."""
    return pysyncobj.decisions if has_library_decide else RaftRules


def take_as_leader(self: RaftEngine, peer: int, message: Message) -> None:
    """Handle the messages that only a leader answers."""
    self._dispatcher.take_as_leader(peer, message)


def got_snapshot(self: Progress, now_ms: int, *, well: bool) -> None:
    """Handle the end of sending a snapshot."""
    self.snapshot_sent(now_ms, succeeded=well)


def _is_alone(self: Leader) -> bool:
    waits = self.rounds.held or self.rounds.under_way or self.transfer or self.soon_ms
    return not waits and self.next_deadline_ms() is None


def _set_must_send(self: Progress, value: bool) -> None:
    if self.state is not SNAPSHOT:
        self.state = PROBE if value else REPLICATE


def _set_wants_snapshot(self: Progress, value: bool) -> None:
    if value or self.state is SNAPSHOT:
        self.state = SNAPSHOT if value else REPLICATE


def _set_is_lacking(self: Room, value: bool) -> None:
    if not value or self.space is FREE:
        self.space = ON_RESERVE if value else FREE


is_alone = property(_is_alone)
must_send = property(lambda self: self.state is PROBE, _set_must_send)
wants_snapshot = property(lambda self: self.state is SNAPSHOT, _set_wants_snapshot)
is_lacking = property(lambda self: self.space is not FREE, _set_is_lacking)
