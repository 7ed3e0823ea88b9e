"""The follower's part of an engine: AppendEntries, forwarded proposals and ReadIndex requests.

A follower acknowledges only durable entries. When the link to the leader breaks, or the leader
changes, the outcome of each forwarded proposal is unknown, and its client gets
`core.model.errors.TIMED_OUT_LEADER`; but not if the leader hands over (`net.raft.handed_over`).
ReadIndex requests are repeated on a new link to the same leader.
"""

from collections.abc import Sequence

from attrs import Factory, define, field

from core.model.tuples import new
from net.raft.causes import Cause
from net.raft.changes import change_of
from net.raft.election import ElectionTimer
from net.raft.handed_over import HandedOver
from net.raft.messages import (
    NO_ROOM,
    AppendEntries,
    AppendEntriesResponse,
    ForwardedProposal,
    ForwardedProposalResponse,
    HigherTerm,
    NeedSnapshot,
    ReadIndexProbe,
    ReadIndexProbeResponse,
    ReadIndexRequest,
    ReadIndexResponse,
)
from net.raft.replica import Replica
from net.raft.replicator import Entry, Outcome
from net.raft.states import FREE, LEADER

CONTRADICTED_ELECTIONS = 3
"""Election timeouts after which a leader that contradicts this log proves another history."""


def _is_founding(message: AppendEntries) -> bool:
    """Whether a message starts with the log's first entry, and that adds a founder of the cluster.

    A log with the founders contains the whole configuration.
    """
    if message.previous:
        return False
    return not message.entries or change_of(message.entries[0].payload) is not None


@define
class Follower:
    """The part of an engine that follows."""

    replica: Replica
    elections: ElectionTimer
    linked: set[int]
    _unanswered: dict[int, None] = field(factory=dict[int, None], alias="offered")
    """Tokens of this member's proposals that the leader has not answered."""
    _appended: dict[int, tuple[int, int]] = field(factory=dict[int, tuple[int, int]], alias="taken")
    """This member's proposals in the leader's log: index -> (term, token)."""
    _snapshot_index: int = field(default=0, init=False)
    """The index of the last snapshot that this member has installed."""
    _reads: dict[int, None] = field(factory=dict[int, None])
    """Tokens of this member's ReadIndex requests that the leader has not answered."""
    refused: int = 0
    """Number of messages that contradict what is committed."""
    is_contradicted: bool = False
    """Whether `rival` has led for long with a log that lacks entries committed here."""
    rival: int = field(default=0, kw_only=True)
    """The member that last contradicted this one, or led in a term that has another leader."""
    _contradiction: tuple[int, int, int] | None = None
    """A leader whose log lacks a committed entry: (member, term, since when in ms)."""
    _acked: tuple[int, int, int] = (0, 0, 0)
    """The last acknowledgement on this link: (term, up to where the logs match, when in ms)."""
    handed_over: HandedOver = field(
        default=Factory(lambda self: HandedOver(self.replica), takes_self=True), init=False
    )

    def begin(self) -> None:
        """Begin to follow, in a new term or role. The log may have been replaced by a snapshot."""

    # Entries.

    def admits(self, peer: int, message: AppendEntries) -> bool:
        """Whether to follow the sender of an AppendEntries, whose term is not behind this member's.

        If not, the message is dropped without an answer, and does not raise the term.
        """
        replica = self.replica
        if peer != replica.leader and replica.leader and message.term == replica.term:
            # INV-ONE-LEADER-PER-TERM: a voter has lost its vote with its disk, or a copy leads.
            self.refused += 1
            self.rival = peer
            return False
        if replica.room.is_limited and not self._may_hold(message):
            return False
        matches = replica.log.matches(message.previous, message.previous_term)
        if self._contradicts_commit(message, matches=matches):
            # INV-LOG-MATCHES: a correct leader's log has everything that is committed. The sender
            # is faulty or has lost data. It is not followed, and no entry is dropped here.
            if replica.leader == peer:
                replica.record_cause(Cause.CONTRADICTED)
                self.forget_leader()
        elif self._contradiction is None:
            return True
        elif matches and message.previous + len(message.entries) >= replica.commit:
            self._contradiction = None  # Both logs are equal up to this member's commit index.
            return True
        elif self._contradiction[:2] != (peer, message.term):
            return True
        # A leader that got no answer to a contradiction goes on to send what lies behind this log.
        self.refused += 1
        self.note_contradiction(peer, message.term)
        return False

    def _contradicts_commit(self, message: AppendEntries, *, matches: bool) -> bool:
        """Whether the sender's log differs from this one at a committed index."""
        log, commit = self.replica.log, self.replica.known_commit
        if not matches:
            return 0 < message.previous <= commit
        if message.previous >= commit:
            return False
        fresh = log.fresh_of(message.entries)
        return bool(fresh) and fresh[0].index <= commit

    def append(self, peer: int, message: AppendEntries) -> None:
        """Handle an AppendEntries of this member's leader, and answer it."""
        replica, log, room = self.replica, self.replica.log, self.replica.room
        self.elections.heard(replica.now_ms)
        is_known = replica.membership.is_known or _is_founding(message)
        matches = log.matches(message.previous, message.previous_term)
        if replica.installing or not is_known or not matches:
            self._reject(peer, message, is_known=is_known)
            return
        fresh = log.fresh_of(message.entries)
        matched = max(message.previous + len(message.entries), replica.commit)
        if fresh and fresh[0].index <= log.last_index:
            replica.membership.truncated(fresh[0].index)
        self.store(peer, message, fresh, matched=matched)
        for entry in fresh:
            replica.membership.appended(entry)
        is_held = room.is_held
        if is_held:
            room.held_bytes += sum(len(entry.payload) for entry in fresh)
        settled = min(matched, log.durable)
        if message.entries or self._is_news(message.term, matched):
            flag = 0 if room.space is FREE else NO_ROOM
            if not fresh or is_held:
                # A heartbeat must not wait for a slow disk: acknowledge what is durable already.
                replica.send(
                    peer, AppendEntriesResponse(message.term, settled, False, message.stamp, flag)
                )
            if settled < matched and not is_held:
                ack = (message.term, matched, False, message.stamp, flag)
                replica.send(peer, new(AppendEntriesResponse, ack), matched)
            self._acked = message.term, matched, replica.now_ms

    def store(
        self, peer: int, message: AppendEntries, fresh: Sequence[Entry], *, matched: int
    ) -> None:
        """Replace the log from the first of `fresh` on, and take over the leader's commit index.

        The commit index moves no further than `matched`, the last index at which both logs are
        equal.
        """
        replica, log = self.replica, self.replica.log
        if fresh and fresh[0].index <= log.last_index:
            log.truncate_from(fresh[0].index)
        for entry in fresh:
            log.append(entry)
        commit = min(message.commit, matched)
        if commit > replica.known_commit:
            replica.known_commit = commit

    def acknowledge_snapshot(self, index: int) -> None:
        """Tell the leader, if one is known, that a snapshot up to `index` is installed."""
        replica = self.replica
        if replica.leader:
            replica.send(replica.leader, AppendEntriesResponse(replica.term, index, False, 0))

    def confirm_leader(self, peer: int, message: ReadIndexProbe) -> None:
        """Confirm a leader's ReadIndex round, if it is of this member's term."""
        if message.term == self.replica.term:
            self.replica.send(peer, ReadIndexProbeResponse(message.term, message.round))
        else:
            self.reject_older_term(peer)

    def _may_hold(self, message: AppendEntries) -> bool:
        """Whether memory has room for entries that wait for the disk; if not, follow no leader.

        The member then does not answer: a leader treats it like one that is down.
        """
        replica, room = self.replica, self.replica.room
        last_index = message.previous + len(message.entries)
        room.saw(replica.now_ms, last_index=last_index, commit=message.commit)
        size_bytes = sum(len(entry.payload) for entry in message.entries)
        if not room.takes(size_bytes, durable=replica.log.durable):
            self.elections.heard(replica.now_ms)
            if replica.role is not LEADER:
                replica.record_cause(Cause.DISK_FULL)
                self.forget_leader()
            return False
        return True

    def note_contradiction(self, peer: int, term: int) -> None:
        """Note a leader that lacks what this member has committed.

        One message proves nothing. But if that member goes on for `CONTRADICTED_ELECTIONS`
        election timeouts and no other is heard, the two have different histories. Its term does
        not matter: a leader that this member refuses may resign and be elected again without end.
        """
        now_ms = since_ms = self.replica.now_ms
        if self._contradiction is not None and self._contradiction[0] == peer:
            since_ms = self._contradiction[2]
        self._contradiction = peer, term, since_ms
        if now_ms - since_ms >= CONTRADICTED_ELECTIONS * self.replica.config.timing.election_ms:
            self.is_contradicted, self.rival = True, peer

    def forget_rival(self, peer: int) -> None:
        """Forget a rival whose link closed or is new: its next greeting is checked anew."""
        if peer == self.rival:
            self.is_contradicted, self.rival = False, 0

    def _reject(self, peer: int, message: AppendEntries, *, is_known: bool) -> None:
        """Reject the leader's entries, with a hint where the logs may match."""
        replica, log = self.replica, self.replica.log
        self._acked = (0, 0, 0)
        if replica.installing:
            replica.send(peer, AppendEntriesResponse(message.term, 0, False, message.stamp))
        elif not is_known and not message.previous:
            replica.send(peer, NeedSnapshot(message.term, message.stamp))
        else:
            before = max(0, message.previous - 1)  # A faulty leader may give index 0 a term.
            hint = max(log.retreat(before, message.previous_term), min(replica.commit, before))
            its_term = log.term_at(hint)
            replica.send(
                peer, AppendEntriesResponse(message.term, hint, True, message.stamp, its_term)
            )

    def _is_news(self, term: int, matched: int) -> bool:
        """Whether to acknowledge an AppendEntries without entries.

        Not if the same was acknowledged less than half a heartbeat interval ago: that saves two of
        the six messages of a lone command. Heartbeats are further apart, and each is answered.
        """
        its_term, index, at_ms = self._acked
        again_ms = at_ms + self.replica.config.timing.heartbeat_ms // 2
        return (its_term, index) != (term, matched) or self.replica.now_ms >= again_ms

    # Forwarding.

    def propose(self, token: int, payload: bytes) -> None:
        """Forward a proposal to the leader; refuse it without one."""
        replica = self.replica
        if replica.leader not in self.linked:
            replica.out.resolved.append(Outcome(token, refused=True))
            return
        self._unanswered[token] = None
        replica.send(replica.leader, ForwardedProposal(replica.term, token, payload))

    def read(self, token: int) -> None:
        """Send a ReadIndex request to the leader; it fails without one."""
        replica = self.replica
        if replica.leader not in self.linked:
            replica.out.read_lost.append(token)
            return
        self._reads[token] = None
        replica.send(replica.leader, ReadIndexRequest(replica.term, token))

    def proposal_answered(self, message: ForwardedProposalResponse) -> None:
        """Handle the leader's response to a forwarded proposal."""
        if message.token not in self._unanswered:
            self.handed_over.answered(message)
            return
        del self._unanswered[message.token]
        if not message.at:
            self.replica.out.resolved.append(Outcome(message.token, refused=True))
        elif message.at > self.replica.applied:
            self._appended[message.at] = message.term, message.token
        elif message.at <= max(self.replica.installing, self._snapshot_index):
            # A snapshot has overtaken the response, so this member may never see the entry.
            self.replica.out.resolved.append(Outcome(message.token, refused=False))

    def read_index_answered(self, message: ReadIndexResponse) -> None:
        """Handle a ReadIndex response."""
        if self._reads.pop(message.token, 1) is not None:
            return
        if message.at and message.term == self.replica.term:
            self.replica.out.read_ready.append((message.token, message.at))
        else:
            self.replica.out.read_lost.append(message.token)

    def applied(self, index: int, term: int) -> None:
        """Handle an applied entry: if a proposal expected this index, its outcome is known now."""
        if self._appended:
            its_term, token = self._appended.pop(index, (term, 0))
            if its_term != term:
                self.replica.out.resolved.append(Outcome(token, refused=False))

    def skipped(self, index: int) -> None:
        """Handle an installed snapshot: the outcome of proposals up to `index` is unknown."""
        self._snapshot_index = index
        for each in [each for each in self._appended if each <= index]:
            self.replica.out.resolved.append(Outcome(self._appended.pop(each)[1], refused=False))

    def keep_forwarded(self) -> None:
        """Go on waiting for the forwarded proposals under the next leader."""
        for token in self._unanswered:
            self.handed_over.add(token)
        for index, (term, token) in self._appended.items():
            self.handed_over.add(token, index, term)
        self._unanswered.clear()
        self._appended.clear()

    def forget_leader(self) -> None:
        """Follow no leader, and end the requests to the last one."""
        self.replica.leader = 0
        self.lose_leader()

    def lose_leader(self) -> None:
        """End all requests to a leader that changed: proposals are unknown, and reads fail."""
        self.drop_forwarded()
        self.replica.out.read_lost += self._reads
        self._reads.clear()

    def drop_forwarded(self) -> None:
        """Report an unknown outcome for the proposals that the leader was sent: the link broke."""
        out = self.replica.out
        out.resolved += [Outcome(token, refused=False) for token in self._unanswered]
        out.resolved += [Outcome(token, refused=False) for _, token in self._appended.values()]
        self._unanswered.clear()
        self._appended.clear()

    def link_changed(self, peer: int, *, is_up: bool, has_timed_out: bool = False) -> None:
        """Handle a link that was opened or lost. A break of the leader's hastens an election."""
        replica = self.replica
        (self.linked.add if is_up else self.linked.discard)(peer)
        self.forget_rival(peer)
        if replica.role is LEADER:
            return
        if is_up:
            self.leader_relinked(peer)
        elif peer == replica.leader:
            self.drop_forwarded()
            if replica.config.hurries and not has_timed_out:
                self.elections.lost_link(replica.now_ms)

    def leader_relinked(self, peer: int) -> None:
        """Handle a new link: repeat what may be lost, the next acknowledgement and open reads."""
        self._acked = (0, 0, 0)
        replica = self.replica
        if peer == replica.leader != replica.me:
            for token in self._reads:
                replica.send(peer, ReadIndexRequest(replica.term, token))

    def reject_older_term(self, peer: int) -> None:
        """Reject a message of an earlier term."""
        self.replica.send(peer, HigherTerm(self.replica.term))
