"""Trine's own Raft decisions: votes, elections, commit index, CheckQuorum, what to send next.

Only the rules of the paper: no clock, no randomness, no election timers. Changes the log by append
and truncate alone.
"""

from collections.abc import Sequence

from net.raft.leader import Leader
from net.raft.messages import AppendEntries, RequestVote
from net.raft.progress import Progress
from net.raft.replica import Replica
from net.raft.replicator import Change, Entry


class RaftRules:
    """Raft's decisions as the paper has them; `RaftDecisions` documents the methods."""

    __slots__ = ("_counted", "_leader", "_quorum_ms", "_replica", "_votes", "commit", "is_leader")

    def __init__(self, replica: Replica, leader: Leader) -> None:
        self._replica = replica
        self._leader = leader
        self._votes: set[int] = set()
        """Voters that granted this candidate their vote; empty for a follower."""
        self._counted: list[int] | None = None
        """The voters of the last CheckQuorum; the membership makes a new list for each change."""
        self._quorum_ms = 0
        """Until when a majority of them counts as heard."""
        self.commit = replica.commit
        self.is_leader = False

    def follow(self, peer: int, term: int) -> None:
        """Become a follower in `term`; a later term begins without a vote."""
        if term > self._replica.term:
            self._replica.turn(term, vote=0)
        self.resign()

    def resign(self) -> None:
        """Become a follower in the same term."""
        self.is_leader = False
        self._votes.clear()

    # As a follower.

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
        commit = min(message.commit, matched)
        if commit > self.commit:
            self.commit = commit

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
            replica.turn(message.term, vote=peer)
        return True

    # Elections.

    def campaign(self) -> None:
        """Start an election in the next term; lead at once, if this member's vote is a majority."""
        replica = self._replica
        replica.turn(replica.term + 1, vote=replica.me)
        self._votes = {replica.me}
        self._elect()

    def vote_granted(self, peer: int) -> None:
        """Count a vote; lead, if that makes a majority."""
        if self._votes and not self.is_leader:
            self._votes.add(peer)
            self._elect()

    def _elect(self) -> None:
        membership = self._replica.membership
        if sum(map(membership.votes, self._votes)) < membership.majority:
            return
        self.is_leader = True
        self.commit = max(self.commit, self._replica.commit)
        self._leader.begin()
        # Entries of earlier terms are committed by the first entry of this term (Raft, 5.4.2).
        self.propose(b"")

    # As a leader.

    def propose(self, payload: bytes) -> None:
        """Append an entry of the current term."""
        log = self._replica.log
        log.append(Entry(log.last_index + 1, self._replica.term, payload))

    def change(self, payload: bytes, change: Change, *, counts: bool) -> None:
        """Append an entry that changes the members; `net.raft.membership` applies the change."""
        self.propose(payload)

    def advance(self) -> None:
        """Step down without a quorum; else move the commit index and send to each follower."""
        replica = self._replica
        is_known = replica.now_ms < self._quorum_ms and replica.membership.voters is self._counted
        if not (is_known or self._has_majority()):
            self.resign()
            return
        if replica.log.last_index > self.commit:
            self.count_copies()
        for follower in self._leader.hearing():
            self._send(follower)

    def _has_majority(self) -> bool:
        """CheckQuorum: whether a majority, with this member, answered in two election timeouts."""
        replica, leading = self._replica, self._leader
        voters = self._counted = replica.membership.voters
        heard_ms = sorted(
            replica.now_ms if each == replica.me else leading.follower(each).heard_ms
            for each in voters
        )
        last_ms = heard_ms[-replica.membership.majority]
        self._quorum_ms = last_ms + 2 * replica.config.timing.election_ms
        return replica.now_ms < self._quorum_ms

    def count_copies(self) -> None:
        """Move the commit index to what a majority holds durably, if that entry is of this term."""
        replica, leading, log = self._replica, self._leader, self._replica.log
        membership = replica.membership
        held: list[int] = []
        for each in membership.voters:
            held.append(log.durable if each == replica.me else leading.follower(each).match)
        held.sort()
        index = held[-membership.majority]
        if index > self.commit and log.term_at(index) == replica.term:
            self.commit = index

    def commit_alone(self) -> None:
        """As the only member, after a commit in its term: what is durable is committed."""
        self.commit = self._replica.log.durable

    def _send(self, follower: Progress) -> None:
        """Send the entries that a follower lacks, as its window allows, or a heartbeat if due."""
        replica, log = self._replica, self._replica.log
        now_ms, heartbeat_ms = replica.now_ms, replica.config.timing.heartbeat_ms
        if follower.heard_ms <= (oldest_ms := now_ms - 5 * heartbeat_ms):
            follower.expire_in_flight(oldest_ms)
        is_due = now_ms - follower.sent_ms >= heartbeat_ms
        if follower.wants_snapshot:
            if is_due:
                self._leader.beat(follower)
            return
        while follower.next <= log.last_index and not follower.is_full:
            count = log.count_within(follower.next, replica.config.message_bytes)
            self._leader.send(follower, follower.next - 1, count)
            is_due = False
        is_behind = follower.commit_sent != self.commit
        may_tell = is_behind and not follower.is_full and self._leader.must_send(follower)
        if is_due or follower.must_send or may_tell:
            self._leader.send(follower, follower.next - 1, 0)
