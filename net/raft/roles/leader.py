"""The leader's part of an engine: replication, ReadIndex, membership changes, transfer.

It decides the commit index, which entries each follower is sent next, and whether it still has a
quorum (CheckQuorum). It keeps each follower's progress and the requests that wait for an answer.
"""

from attrs import Factory, define, field

from net.raft.backlog import Backlog
from net.raft.changes import MARK, change_of, framed
from net.raft.membership import fits
from net.raft.messages import (
    AppendEntriesResponse,
    ForwardedProposal,
    ForwardedProposalResponse,
    NeedSnapshot,
    ReadIndexProbe,
    ReadIndexProbeResponse,
    ReadIndexRequest,
    ReadIndexResponse,
    TimeoutNow,
    encode_append,
    encode_entries,
)
from net.raft.progress import Progress
from net.raft.read_index import ReadIndexClient, ReadIndexRounds
from net.raft.replica import Replica
from net.raft.replicator import Change, ChangeKind, ChangeMember, Entry, Outcome
from net.raft.states import HELD_IN_MEMORY, LEADER, PROBE, SNAPSHOT

FORWARDED_MAX = 4_096
"""How many forwarded proposals a leader remembers, to recognise one that arrives twice."""
COMMIT_MS = 2
"""How long a new commit index waits to be sent with the next entries, under steady proposals."""
ROUND_MS = 5
"""How long a ReadIndex round waits for the fastest voters before all voters are asked."""


@define
class LeadershipTransfer:
    """A leadership transfer under way."""

    token: int
    target: int
    due_ms: int
    """When it fails, unless another member leads by then."""
    asked_ms: int = 0
    """When TimeoutNow was last sent; 0 for never."""


@define
class Leader:
    """The part of an engine that leads."""

    replica: Replica
    progress: dict[int, Progress] = field(alias="book")
    """Progress of all other members, and of other peers with a link."""
    transfer: LeadershipTransfer | None = None
    backlog: Backlog = field(
        default=Factory(lambda self: Backlog(self.replica), takes_self=True), kw_only=True
    )
    rounds: ReadIndexRounds = field(factory=ReadIndexRounds)
    _tokens: dict[int, int] = field(factory=dict[int, int])
    """This member's proposals in the log: index -> token."""
    _forwarded_index: dict[tuple[int, int], int] = field(
        factory=dict[tuple[int, int], int], alias="orders"
    )
    """Recently appended forwarded proposals: (member, token) -> index. They may arrive twice."""
    _leaving: dict[int, int] = field(factory=dict[int, int])
    """Removed members that are still to be sent their removal: member -> its index in the log."""
    _asked_ms: int = 0
    """When the ReadIndex round under way was last sent."""
    _asked_few: bool = False
    """Whether that round was sent to just as many voters as a majority needs."""
    _committed_ms: int = 0
    """When an entry was last committed."""
    _expects_next_proposal: bool = field(default=False, alias="goes_on")
    """Whether the last proposal came soon after a commit, as those of a sequential writer do."""
    soon_ms: int | None = None
    """When a commit index that was held back, or a ReadIndex round, is due; None without any."""
    _heartbeats_ms: int = field(default=0, alias="beaten_ms")
    """When heartbeats were last due. It paces the steps of a leader that has no link."""
    _packed: tuple[int, int, bytes] = (0, 0, b"")
    """The entries that were encoded last: first index, count, bytes."""
    _checked_voters: list[int] | None = field(default=None, init=False)
    """The voters of the last CheckQuorum; the membership makes a new list for each change."""
    _quorum_ms: int = field(default=0, init=False)
    """Until when a majority of them counts as heard."""

    # Beginning and end of a term as leader.

    def open_term(self) -> None:
        """Begin to lead, with an empty entry that commits those of earlier terms (Raft, 5.4.2)."""
        self.begin()
        self.append(b"")

    def begin(self) -> None:
        """Reset the progress of all followers, before the first entry of a term."""
        replica = self.replica
        self._packed = (0, 0, b"")
        for member in replica.membership.members:
            self.follower(member)
        for follower in self.progress.values():
            follower.begin(replica.now_ms, replica.log.last_index + 1)

    def has_handed_over(self) -> bool:
        """Whether it has sent TimeoutNow in a transfer that is still under way."""
        return self.transfer is not None and self.transfer.asked_ms > 0

    def take_proposals(self) -> dict[int, int]:
        """Return the token of each own proposal that is not applied, by index, and forget them."""
        tokens, self._tokens = self._tokens, {}
        return tokens

    def end(self) -> None:
        """Stop leading: the outcome of open proposals is unknown, open reads fail."""
        out = self.replica.out
        out.resolved += [Outcome(token, refused=False) for token in self._tokens.values()]
        self._tokens.clear()
        self._leaving.clear()
        self.backlog.release()
        for asker in self.rounds.take_all():
            self._answer_read(asker, 0)

    def link_changed(self, peer: int, *, is_up: bool) -> None:
        """Handle a link that was opened or lost, in any role: messages in flight are lost."""
        follower = self.follower(peer)
        follower.is_linked = is_up
        follower.has_new_link(self.replica.now_ms)
        if is_up:
            self.linked(peer)
        else:
            self.leaves(peer)

    def linked(self, member: int) -> None:
        """Forget the tokens of a member with a new link: after a restart it uses them again."""
        for asked in [asked for asked in self._forwarded_index if asked[0] == member]:
            del self._forwarded_index[asked]

    def leaves(self, member: int) -> None:
        """Stop replicating to a removed member: it knows of its removal, or its link is gone."""
        self._leaving.pop(member, None)

    def _replicates_to(self, member: int) -> bool:
        return member in self.replica.membership.members or member in self._leaving

    def follower(self, member: int) -> Progress:
        """Return a member's progress; a new record, if it has none."""
        if member not in self.progress:
            self.progress[member] = Progress(member)
        return self.progress[member]

    def replication_targets(self) -> list[Progress]:
        """Return the progress of the members that receive the log and have a link."""
        members = self.replica.membership.members
        targets: list[Progress] = []
        for number, follower in self.progress.items():
            if follower.is_linked and (number in members or number in self._leaving):
                targets.append(follower)
        return targets

    def held_by_followers(self) -> int:
        """Return the index up to which a majority without this member has the log durably."""
        replica, majority = self.replica, self.replica.membership.majority
        voters = replica.membership.voters
        held = sorted(self.follower(each).match for each in voters if each != replica.me)
        return held[-majority] if len(held) >= majority else 0

    # Replication.

    def append(self, payload: bytes, change: Change | None = None) -> None:
        """Append an entry of this term. `change`: what it does to the members, if anything."""
        log = self.replica.log
        log.append(Entry(log.last_index + 1, self.replica.term, payload))

    def replicate(self) -> bool:
        """Move the commit index and send to each follower; return False without a quorum."""
        replica = self.replica
        membership = replica.membership
        is_known = replica.now_ms < self._quorum_ms and membership.voters is self._checked_voters
        if not (is_known or self._check_quorum()):
            return False
        log = replica.log
        reachable = log.durable if membership.only_member == replica.me else log.last_index
        if reachable > replica.known_commit:
            self.advance_commit()
        for number, follower in self.progress.items():
            if follower.is_linked and (number in membership.members or number in self._leaving):
                self._send_due(follower)
        return True

    def _check_quorum(self) -> bool:
        """CheckQuorum: whether a majority, with this member, answered in two election timeouts."""
        replica = self.replica
        voters = self._checked_voters = replica.membership.voters
        heard_ms = sorted(
            replica.now_ms if each == replica.me else self.follower(each).heard_ms
            for each in voters
        )
        last_ms = heard_ms[-replica.membership.majority]
        self._quorum_ms = last_ms + 2 * replica.config.timing.election_ms
        return replica.now_ms < self._quorum_ms

    def advance_commit(self) -> None:
        """Move the commit index to what a majority holds durably, if that entry is of this term."""
        replica, log, membership = self.replica, self.replica.log, self.replica.membership
        held: list[int] = []
        for each in membership.voters:
            held.append(log.durable if each == replica.me else self.follower(each).match)
        held.sort()
        index = held[-membership.majority]
        if index > replica.known_commit and log.term_at(index) == replica.term:
            replica.known_commit = index

    def _send_due(self, follower: Progress) -> None:
        """Send the entries that a follower lacks, as its window allows, or a heartbeat if due."""
        replica, log = self.replica, self.replica.log
        now_ms, heartbeat_ms = replica.now_ms, replica.config.timing.heartbeat_ms
        if follower.heard_ms <= (oldest_ms := now_ms - 5 * heartbeat_ms):
            follower.expire_in_flight(oldest_ms)
        is_due = now_ms - follower.sent_ms >= heartbeat_ms
        if follower.state is SNAPSHOT:
            if is_due:
                self.beat(follower)
            return
        while follower.next <= log.last_index and not follower.is_full:
            count = log.count_within(follower.next, replica.config.message_bytes)
            self.send(follower, follower.next - 1, count)
            is_due = False
        is_behind = follower.commit_sent != replica.known_commit
        needs_commit = is_behind and not follower.is_full and self.must_send(follower)
        if is_due or follower.state is PROBE or needs_commit:
            self.send(follower, follower.next - 1, 0)

    def send(self, follower: Progress, previous: int, count: int) -> None:
        """Send an AppendEntries: `count` entries after `previous`, with the commit index."""
        replica, log = self.replica, self.replica.log
        packed = b""
        commit = replica.known_commit
        follower.record_message(replica.now_ms, commit)
        if count:
            first = previous + 1
            if self._packed[:2] != (first, count):
                entries = log.between(first, previous + count)
                self._packed = (first, count, encode_entries(entries))
            packed = self._packed[2]
            follower.next = first + count
            follower.record_sent(len(packed))
        head = (replica.term, previous, log.term_at(previous), commit, follower.stamp)
        replica.out.messages.append((follower.number, encode_append(head, count, packed), 0))

    def beat(self, follower: Progress) -> None:
        """Send a heartbeat to a follower that gets no entries from memory for now."""
        if self.backlog.serves(follower):
            self.backlog.beat(follower)
        else:
            self.send(follower, max(follower.match, self.replica.log.base_index), 0)

    def must_send(self, follower: Progress) -> bool:
        """Whether to send the commit index now, and not with the next entries.

        A separate message costs the follower one more wakeup for each command: 0.2 ms of its CPU.
        It is sent at once where no entries follow, or where a client of the follower waits for it.
        """
        replica = self.replica
        commit = replica.known_commit
        if follower.commit_sent == commit:
            return False
        if not self._expects_next_proposal or follower.commit_sent < follower.forwarded <= commit:
            return True
        if not follower.held_ms:
            follower.held_ms = replica.now_ms
        due_ms = follower.held_ms + COMMIT_MS
        if replica.now_ms >= due_ms:
            return True
        self._step_by(due_ms)
        return False

    def _step_by(self, due_ms: int) -> None:
        self.soon_ms = due_ms if self.soon_ms is None else min(self.soon_ms, due_ms)

    def acknowledged(self, peer: int, ack: AppendEntriesResponse) -> None:
        """Handle an AppendEntries response of this term."""
        log, follower = self.replica.log, self.follower(peer)
        if (
            not self._replicates_to(peer)
            or ack.match_index > log.last_index
            or ack.stamp > follower.stamp
        ):
            return
        follower.heard_ms = self.replica.now_ms
        follower.record_response(ack.stamp)
        if follower.snapshot_index:
            follower.record_log_end(ack.match_index)
        if ack.rejected:
            # Both sides skip what cannot match: one round trip for each term, not for each entry.
            index, term = ack.match_index, ack.conflict_term
            follower.rewinds(log.retreat(index, term) if term else index, ack.stamp)
        else:
            follower.reaches(ack.match_index)
            follower.lacks_room = ack.is_disk_full
            if peer in self._leaving and follower.commit_sent >= self._leaving[peer]:
                self.leaves(peer)
        follower.compare_with_log(log.base_index)

    def snapshot_needed(self, peer: int, message: NeedSnapshot) -> None:
        """Handle a member that needs a snapshot, whatever this log holds."""
        if not self._replicates_to(peer):
            return
        follower = self.follower(peer)
        follower.heard_ms = self.replica.now_ms
        follower.record_response(message.stamp)
        follower.become(SNAPSHOT)
        self.backlog.needs_snapshot(peer)

    def snapshot_sent(self, peer: int, *, succeeded: bool) -> None:
        """Handle the end of a snapshot's transfer."""
        self.follower(peer).snapshot_sent(self.replica.now_ms, succeeded=succeeded)
        self.backlog.transfer_ended(peer, succeeded=succeeded)

    def cut(self) -> None:
        """Handle a cut of the log: members that need entries before it get a snapshot."""
        for follower in self.progress.values():
            if follower.next <= self.replica.log.base_index:
                follower.become(SNAPSHOT)

    # Proposals.

    def propose(self, token: int, payload: bytes) -> int:
        """Append an entry; return its index."""
        replica = self.replica
        self._expects_next_proposal = replica.now_ms - self._committed_ms <= COMMIT_MS
        self.append(payload)
        if replica.room.space is HELD_IN_MEMORY:
            replica.room.held_bytes += len(payload)
        index = replica.log.last_index
        if token:
            self._tokens[index] = token
        return index

    def forwarded(self, peer: int, message: ForwardedProposal) -> None:
        """Append a forwarded proposal once, and answer it. A refused one may come again."""
        asked = peer, message.token
        if asked not in self._forwarded_index and (index := self._append_forwarded(message)):
            self._forwarded_index[asked] = index
            self.follower(peer).forwarded = index
            if len(self._forwarded_index) > FORWARDED_MAX:
                del self._forwarded_index[next(iter(self._forwarded_index))]
        self.answer(peer, message)

    def answer(self, peer: int, message: ForwardedProposal) -> None:
        """Answer a forwarded proposal, as leader or not. A repeated one gets the same answer."""
        index = self._forwarded_index.get((peer, message.token), 0)
        self.replica.send(peer, ForwardedProposalResponse(self.replica.term, message.token, index))

    def _append_forwarded(self, message: ForwardedProposal) -> int:
        """Append a forwarded proposal; return its index, or 0 if it is refused."""
        replica = self.replica
        if message.term != replica.term or self.transfer is not None:
            return 0
        change = change_of(message.payload)
        if change is not None:
            return self.append_change(0, message.payload, change)
        if replica.config.is_pack(message.payload):
            return self.propose(0, message.payload)
        return 0

    def change(self, given: ChangeMember) -> None:
        """Append a membership change, or refuse it."""
        payload = given.payload
        if payload[:1] != MARK:
            payload = framed(given.change, payload)
        if not self.append_change(given.token, payload, given.change):
            self.replica.out.resolved.append(Outcome(given.token, refused=True))

    def append_change(self, token: int, payload: bytes, change: Change) -> int:
        """Append a membership change; return its index, or 0 if it is refused.

        One change is open at a time, and only after this leader has committed in its own term.
        """
        replica, log = self.replica, self.replica.log
        membership = replica.membership
        commit = replica.commit
        if (
            self.transfer is not None
            or membership.changed_at > commit
            or log.term_at(commit) != replica.term
            or not fits(membership.members, change)
            or not self._keeps_quorum(change)
            or (
                change.kind in (ChangeKind.DEMOTE, ChangeKind.REPLACE)
                and change.member == replica.me
            )
        ):
            return 0
        self.append(payload, change)
        index = log.last_index
        membership.appended(Entry(index, replica.term, payload))
        follower = self.follower(change.member)
        if change.kind in (ChangeKind.ADD_LEARNER, ChangeKind.ADD_VOTER, ChangeKind.REPLACE):
            follower.begin(replica.now_ms, index)
            self.leaves(change.member)
        elif change.kind is ChangeKind.REMOVE and follower.is_linked:
            self._leaving[change.member] = index
        if token:
            self._tokens[index] = token
        return index

    def _keeps_quorum(self, change: Change) -> bool:
        """Whether this leader is connected to a majority of the voters that a change leaves.

        A change takes effect once it is appended: without them it could leave no leader for good.
        """
        membership, me = self.replica.membership, self.replica.me
        if change.kind not in (ChangeKind.REMOVE, ChangeKind.DEMOTE, ChangeKind.REPLACE):
            return True
        if not membership.votes(change.member):
            return True
        remaining = [each for each in membership.voters if each != change.member]
        reached = [each for each in remaining if each == me or self.follower(each).is_linked]
        return len(reached) > len(remaining) // 2

    def applied(self, index: int) -> None:
        """Handle an entry that was given out to be applied."""
        self._tokens.pop(index, None)
        self._committed_ms = self.replica.now_ms

    @property
    def may_reuse_indexes(self) -> bool:
        """Whether it may go on leading after `withdraw`: no other member can have those entries."""
        replica = self.replica
        has_begun = replica.role is LEADER and replica.log.last_term == replica.term
        has_sent = any(follower.stamp for follower in self.progress.values())
        return has_begun and replica.membership.only_member == replica.me and not has_sent

    def withdraw(self, keep: int) -> None:
        """Resolve the proposals after `keep`, which the disk refused.

        They are refused for certain only in a cluster of one: other members may hold them.
        """
        alone = self.replica.membership.only_member == self.replica.me
        for index in [index for index in self._tokens if index > keep]:
            self.replica.out.resolved.append(Outcome(self._tokens.pop(index), refused=alone))

    # ReadIndex.

    def read(self, asker: ReadIndexClient) -> None:
        """Queue a ReadIndex request for the round of this step."""
        self.rounds.held.append(asker)

    def read_index(self, peer: int, message: ReadIndexRequest) -> None:
        """Queue a follower's ReadIndex request; one of another term fails."""
        if message.term == self.replica.term:
            self.rounds.held.append(ReadIndexClient(peer, message.token))
        else:
            self._answer_read(ReadIndexClient(peer, message.token), 0)

    def probe_answered(self, peer: int, message: ReadIndexProbeResponse) -> None:
        """Record that a voter confirmed a ReadIndex round."""
        self.rounds.confirm(peer, message.round)
        self.follower(peer).confirmed = message.round

    def begin_rounds(self) -> None:
        """Answer confirmed rounds, and begin new ones once an entry of this term is committed."""
        replica, rounds = self.replica, self.rounds
        commit = replica.known_commit
        may_begin = rounds.held and replica.log.term_at(commit) == replica.term
        if may_begin and not rounds.begun and replica.membership.only_member == replica.me:
            for asker in rounds.take_all():  # Its own confirmation is a majority.
                self._answer_read(asker, commit)
        elif may_begin:
            before = rounds.under_way
            rounds.begin_each(commit, replica.me)
            self._answer_confirmed()
            if rounds.under_way > before:
                self._send_probes(few=not before)
        elif rounds.under_way:
            self._answer_confirmed()
            if rounds.under_way and replica.now_ms >= self._round_due_ms():
                self._send_probes(few=False)
        if self._asked_few and rounds.under_way:
            self._step_by(self._round_due_ms())

    def _round_due_ms(self) -> int:
        timing = self.replica.config.timing
        return self._asked_ms + (ROUND_MS if self._asked_few else timing.heartbeat_ms)

    def _send_probes(self, *, few: bool) -> None:
        """Send a ReadIndexProbe to all voters; `few`: only to as many as a majority needs."""
        replica, membership = self.replica, self.replica.membership
        asked = [
            follower
            for follower in map(self.follower, membership.voters)
            if follower.number != replica.me and follower.is_linked
        ]
        needed = membership.majority - membership.votes(replica.me)
        self._asked_few = few and needed < len(asked)
        if self._asked_few:
            asked = sorted(asked, key=lambda each: -each.confirmed)[:needed]
        self._asked_ms = replica.now_ms
        for follower in asked:
            replica.send(follower.number, ReadIndexProbe(replica.term, self.rounds.under_way))

    def _answer_confirmed(self) -> None:
        membership = self.replica.membership
        for asker, index in self.rounds.confirmed(membership.voters, membership.majority):
            self._answer_read(asker, index)

    def _answer_read(self, asker: ReadIndexClient, index: int) -> None:
        replica = self.replica
        if asker.member != replica.me:
            follower = self.follower(asker.member)
            if index and follower.held_ms and follower.commit_sent < index:
                # Its client's read waits until the follower knows that this index is committed.
                self.send(follower, follower.next - 1, 0)
            replica.send(asker.member, ReadIndexResponse(replica.term, asker.token, index))
        elif index:
            replica.out.read_ready.append((asker.token, index))
        else:
            replica.out.read_lost.append(asker.token)

    # Time.

    def tick(self) -> bool:
        """Advance the commit index; send entries, heartbeats, snapshots and TimeoutNow as due.

        Return False if the quorum is lost, so that this member must step down.
        """
        replica = self.replica
        self.soon_ms = None
        if not self.replicate():
            return False
        if self._heartbeats_ms + replica.config.timing.heartbeat_ms <= replica.now_ms:
            self._heartbeats_ms = replica.now_ms
        for follower in self.progress.values():
            if (
                follower.state is SNAPSHOT
                and follower.is_linked
                and self._replicates_to(follower.number)
            ):
                self._catch_up(follower)
        if self.transfer is not None:
            self._advance_transfer(self.transfer)
        return True

    def _catch_up(self, follower: Progress) -> None:
        """Send what the log in memory no longer has: entries from the disk, else a snapshot."""
        replica = self.replica
        if self.backlog.serves(follower):
            self.backlog.send(follower)
            return
        index = max(1, replica.log.base_index)
        if follower.asks_snapshot(replica.now_ms, index):
            follower.snapshot_index = index = self.backlog.hold_for(follower.number, index)
            replica.out.send_snapshot.append((follower.number, index))

    def _next_beat_ms(self) -> int:
        """Return when the first replication target is due a heartbeat. Makes no list (hot path)."""
        members, oldest_ms = self.replica.membership.members, None
        for number, follower in self.progress.items():
            if (
                (oldest_ms is None or follower.sent_ms < oldest_ms)
                and follower.is_linked
                and (number in members or number in self._leaving)
            ):
                oldest_ms = follower.sent_ms
        heartbeat_ms = self.replica.config.timing.heartbeat_ms
        return (self._heartbeats_ms if oldest_ms is None else oldest_ms) + heartbeat_ms

    def next_deadline_ms(self) -> int | None:
        """Return when the next heartbeat is due, in ms; None in a cluster of one."""
        if self.replica.membership.only_member == self.replica.me and not self._leaving:
            return None
        return self._next_beat_ms()

    def _advance_transfer(self, transfer: LeadershipTransfer) -> None:
        """Send TimeoutNow once the target has the whole log; give up after an election timeout."""
        replica = self.replica
        if replica.now_ms >= transfer.due_ms:
            self.transfer = None
            replica.out.transferred.append((transfer.token, False))
            return
        heartbeat_ms = replica.config.timing.heartbeat_ms
        if transfer.asked_ms and replica.now_ms - transfer.asked_ms < heartbeat_ms:
            return
        follower = self.follower(transfer.target)
        if follower.is_linked and follower.match == replica.log.last_index:
            transfer.asked_ms = replica.now_ms
            replica.send(transfer.target, TimeoutNow(replica.term))
