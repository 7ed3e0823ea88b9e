"""Raft decisions by pysyncobj: tells the library what the engine knows, and does what it decides.

A follower's library object is replaced whenever term, voters or the start of the log changed. A
leader's is told before each tick what changed since the last one: links, the followers' progress,
and what to send next. G1 to G13 are the guards in `net.raft.pysyncobj.guards`.
"""

from collections.abc import Sequence

from attrs import define

from net.raft.messages import AppendEntries, RequestVote
from net.raft.progress import Progress
from net.raft.pysyncobj import guards
from net.raft.pysyncobj.library import CLOCK, ChangeCommand, Command, LogView, Message
from net.raft.pysyncobj.life import Life
from net.raft.replica import Replica
from net.raft.replicator import Change, ChangeKind, Entry
from net.raft.roles.leader import Leader
from net.raft.states import PROBE, SNAPSHOT

RENEW_ENTRIES = 2_000
"""Applied entries after which a follower's object is replaced: the library processes all committed
entries at once when it becomes leader."""


@define
class _LibraryProgress:
    """The library's progress record of another member."""

    counted: int = 0
    """Index up to which the library counts the member."""
    next: int = -1
    """Index that it would send next; -1: unknown."""
    heard_ms: int = -1
    is_open: bool = False
    """Whether it may send to the member."""


class PysyncobjDecisions:
    """Raft's decisions for one member, made by pysyncobj; `RaftDecisions` documents the methods."""

    def __init__(self, replica: Replica, leader: Leader) -> None:
        self._replica = replica
        self._leader = leader
        self._ballots = guards.Ballots()
        self._records: dict[int, _LibraryProgress] = {}
        self._learners: set[int] = set()
        """Members that it replicates to as learners."""
        self._limit = 0
        """Index up to which other voters may be counted."""
        self._library_ms = 0.0
        self._ticked_ms = 0
        self._has_granted_vote = False
        self._life = self._new_life()

    @property
    def commit(self) -> int:
        """The commit index, no further than a leader may count (G6).

        As the only voter the library commits before the disk has the entry. What the disk has then
        counts only if it is of this term (INV-COMMIT-OWN-TERM).
        """
        replica, commit = self._replica, self._life.commit
        limit = max(self._limit, replica.commit)
        if commit <= limit or not self.is_leader:
            return commit
        return limit if replica.log.term_at(limit) == replica.term else replica.commit

    @property
    def is_leader(self) -> bool:
        """Whether this member leads."""
        return self._life.is_leader

    # The library's object.

    def _new_life(self) -> Life:
        replica = self._replica
        self._set_clock()
        self._has_led = False
        self._voters, self._base_index = replica.membership.voters, replica.log.base_index
        origin = replica.applied - 1
        view = LogView(replica.log, origin, replica.term, replica.vote, self._on_term)
        timing = replica.config.timing
        return Life(replica.me, self._voters, view, timing, self._on_message, self._on_elected)

    def resign(self) -> None:
        """Become a follower in the engine's term, with a new object."""
        self._life.retire()
        self._life = self._new_life()

    def _current_life(self) -> Life:
        """Return the object; a new one, if log, base or voters changed without its knowledge."""
        replica = self._replica
        if not self._life.is_leader and (
            self._has_led
            or self._voters != replica.membership.voters
            or self._base_index != replica.log.base_index
            or replica.applied - self._life.origin > RENEW_ENTRIES
        ):
            self.resign()
        self._set_clock()
        return self._life

    def _set_clock(self) -> None:
        """Set the library's clock, which all members of a process share, to this member's time."""
        CLOCK.now_ms = max(float(self._replica.now_ms), self._library_ms)

    def _on_term(self, term: int, vote: int) -> None:
        self._replica.set_term_and_vote(term, vote=vote)

    # As a follower.

    def follow(self, peer: int, term: int) -> None:
        """Become a follower in `term`."""
        life, replica = self._current_life(), self._replica
        if term > replica.term:
            life.deliver(peer, guards.newer_term(term))
        else:
            life.deliver(peer, guards.sign_of_life(term, replica.log, origin=life.origin))

    def append(
        self, peer: int, message: AppendEntries, fresh: Sequence[Entry], *, matched: int
    ) -> None:
        """Have the library append what the log lacks, and move the commit index."""
        life, log = self._current_life(), self._replica.log
        life.deliver(peer, guards.append(message, fresh, log, matched=matched, origin=life.origin))

    def vote_requested(self, peer: int, message: RequestVote) -> bool:
        """Have the library answer a RequestVote; return whether it votes for the candidate."""
        life = self._current_life()
        self._has_granted_vote = False
        life.deliver(peer, guards.request_vote(message, origin=life.origin))
        return self._has_granted_vote

    # Elections.

    def campaign(self) -> None:
        """Start an election. The library leads only with a vote of its own.

        So a member that its own log removes cannot lead until the removal is committed.
        """
        if not self._replica.membership.votes(self._replica.me):
            return
        life = self._current_life()
        others = [each for each in self._replica.membership.voters if each != self._replica.me]
        for each in others:
            life.connect(each)
        life.campaign()
        self._library_ms = CLOCK.now_ms
        if not life.is_leader:
            for each in others:
                life.disconnect(each)

    def vote_granted(self, peer: int) -> None:
        """Pass the first vote of a voter in this term on to the library."""
        replica = self._replica
        if self._ballots.admits(peer, replica.term, replica.membership.voters):
            self._current_life().deliver(peer, guards.vote(replica.term))

    def _on_elected(self) -> None:
        """Handle a won election: the library appends its no-op next, and sends it."""
        replica = self._replica
        self._has_led = True
        self._limit = replica.log.durable
        self._learners.clear()
        voters = replica.membership.voters
        self._records = {
            each: _LibraryProgress(is_open=True) for each in voters if each != replica.me
        }
        self._leader.begin()
        for each in self._records:
            self._life.connect(each)
        self._update_connections()

    # As a leader.

    def propose(self, payload: bytes) -> None:
        """Append an entry."""
        self._current_life().propose(Command(payload))

    def change(self, payload: bytes, change: Change, *, counts: bool) -> None:
        """Append an entry that changes the members, and start or stop replicating to the member."""
        life, member = self._current_life(), change.member
        if member in self._learners:
            self._drop_learner(member)
        elif change.kind in (ChangeKind.REMOVE, ChangeKind.DEMOTE, ChangeKind.REPLACE):
            life.disconnect(member)
            self._records.pop(member, None)
        if counts and member != self._replica.me:
            life.propose(ChangeCommand(payload, change))
        else:
            life.propose(Command(payload))
        if change.kind in (ChangeKind.ADD_VOTER, ChangeKind.PROMOTE):
            self._records[member] = _LibraryProgress()

    def advance(self) -> None:
        """Tell the library what changed, let it commit and send, and send heartbeats if due."""
        life, replica = self._current_life(), self._replica
        self._update_learners()
        self._update_connections()
        self._count(life)
        now_ms, heartbeat_ms = replica.now_ms, replica.config.timing.heartbeat_ms
        if now_ms - self._ticked_ms >= heartbeat_ms // 2 or self._has_work():
            self._ticked_ms = now_ms
            life.tick()
            self._library_ms = CLOCK.now_ms
        if not life.is_leader:
            return
        for follower in self._leader.replication_targets():
            # Heartbeats for members that the library may not send to.
            follower.expire_in_flight(now_ms - 5 * heartbeat_ms)
            if now_ms - follower.sent_ms >= heartbeat_ms:
                self._leader.beat(follower)

    def _update_learners(self) -> None:
        """Have the library replicate to learners, and to removed members until they know of it."""
        membership = self._replica.membership
        targets = (each.number for each in self._leader.replication_targets())
        wanted = {each for each in targets if not membership.votes(each)}
        for learner in sorted(self._learners - wanted):
            self._drop_learner(learner)
        for learner in sorted(wanted - self._learners):
            self._learners.add(learner)
            self._life.teach(learner)
            self._records[learner] = _LibraryProgress(is_open=True)

    def _drop_learner(self, learner: int) -> None:
        self._learners.discard(learner)
        self._records.pop(learner, None)
        self._life.unteach(learner)

    def _update_connections(self) -> None:
        """Let the library send to members with a link and a free window that need no snapshot."""
        targets = {each.number for each in self._leader.replication_targets()}
        for number, record in self._records.items():
            follower = self._leader.follower(number)
            opens = number in targets and follower.state is not SNAPSHOT and not follower.is_full
            if opens and not record.is_open:
                self._life.connect(number)
            elif record.is_open and not opens:
                self._life.disconnect(number)
            record.is_open = opens

    def _count(self, life: Life) -> None:
        """Tell the library what each member holds, as far as it may count, and what comes next."""
        replica, leader = self._replica, self._leader
        others = [each for each in replica.membership.voters if each != replica.me]
        # The library goes on counting a leader that removes itself; its copy must add nothing.
        durable = replica.log.durable if replica.membership.votes(replica.me) else 0
        limit = self._limit = guards.countable(
            [leader.follower(each).match for each in others],
            max(durable, self._limit),
            replica.membership.majority,
        )
        for number, record in self._records.items():
            follower = leader.follower(number)
            if follower.heard_ms != record.heard_ms:
                record.heard_ms = follower.heard_ms
                life.deliver(number, guards.heard())
            upto = min(follower.match, limit)
            if upto > record.counted:
                record.counted, record.next = upto, upto + 1
                life.deliver(number, guards.counts(upto, origin=life.origin))
            if record.next != follower.next:
                record.next = follower.next
                life.deliver(number, guards.goes_on(follower.next, origin=life.origin))

    def _has_work(self) -> bool:
        """Whether a tick would commit or send anything.

        That saves half of all ticks: those after the slower follower's answer, and after this
        member's own write once the others are a majority. What this check misses waits for the
        next regular tick.
        """
        replica, leader = self._replica, self._leader
        membership, last = replica.membership, replica.log.last_index
        records, me = self._records, replica.me
        counted = sorted(0 if each == me else records[each].counted for each in membership.voters)
        # The library counts this member, here with 0, as far as the log goes.
        others = membership.majority - 1
        reached = counted[-others] if others else last
        return (
            reached > self._life.commit
            or membership.changed_at > replica.commit
            or any(
                record.is_open and (self._must_send(each) or each.next <= last)
                for number, record in records.items()
                for each in (leader.follower(number),)
            )
        )

    def _must_send(self, follower: Progress) -> bool:
        replica = self._replica
        return (
            follower.state is PROBE
            or follower.commit_sent != self.commit
            or replica.now_ms - follower.sent_ms >= replica.config.timing.heartbeat_ms
        )

    # The library's messages.

    def _on_message(self, peer: int, sent: Message) -> None:
        match sent["type"]:
            case "append_entries":
                self._on_entries(peer, sent)
            case "response_vote":
                self._has_granted_vote = True
            case "next_node_idx" | "request_vote":
                pass  # What to acknowledge and which voters to ask is decided in `net.raft` (G4).
            case kind:
                raise AssertionError(f"INV-LIBRARY-TAMED: it sends {kind}")

    def _on_entries(self, peer: int, sent: Message) -> None:
        """Send what the library would send, unless it is an unneeded heartbeat."""
        assert "prevLogIdx" in sent, "INV-LIBRARY-TAMED: it sends a snapshot"
        follower, record = self._leader.follower(peer), self._records[peer]
        count = len(sent["entries"])
        if not count and not self._must_send(follower):
            return
        self._leader.send(follower, sent["prevLogIdx"] + self._life.origin, count)
        record.next = follower.next
        if follower.is_full:
            record.is_open = False
            self._life.disconnect(peer)
