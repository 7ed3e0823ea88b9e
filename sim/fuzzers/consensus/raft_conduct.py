"""What a Raft engine owes besides safety: it acts in time, and does nothing without a reason.

    followers   campaign only as voters with room, and only after an election timeout of silence;
                answer a PreVote exactly as the thesis says (9.6); order nothing
    leaders     write a proposal at once; send a heartbeat in each interval, and no empty message
                between; keep the window; repeat neither snapshots nor TimeoutNow early
    all         write only what is new, and sleep until something is due

A cluster that breaks these rules still gives right answers, but late or at many times the cost.
"""

from collections.abc import Collection, Sequence
from typing import Final, NamedTuple

from attrs import define

from net.raft import messages as wire, progress, replicator as raft
from net.raft.changes import change_of
from net.raft.disk_faults import TERM_RETRY_MS
from net.raft.messages import Message
from net.raft.replica import Timing
from net.raft.replicator import ChangeKind, Configuration, RaftInput, RaftOutput
from sim.fuzzers.consensus.raft_member import RaftMember, Snapshot
from sim.fuzzers.fuzzer import same

TIMING: Final = Timing(heartbeat_ms=100, election_ms=300)
MESSAGE_BYTES: Final = 120
_NEVER_MS: Final = -(1 << 30)
_CAMPAIGNS: Final = (wire.PreVote, wire.RequestVote)
_Sent = Sequence[tuple[int, Message]]


class Stepped(NamedTuple):
    """One step of an engine, with its messages decoded."""

    now_ms: int
    inputs: Sequence[RaftInput]
    out: RaftOutput
    heard: _Sent
    sent: _Sent
    role: raft.Role
    """The role before the step."""
    members: Configuration
    """The configuration before the step."""
    is_due: bool
    """Whether the engine's last deadline has come."""

    def receivers(self, kind: type | tuple[type, ...]) -> set[int]:
        """Return the peers that are sent a message of a kind."""
        return {peer for peer, message in self.sent if isinstance(message, kind)}

    def is_majority(self, supporters: Collection[int]) -> bool:
        """Whether these members include a majority of the voters before the step."""
        votes = sum(self.members.get(each, False) for each in supporters)
        return 2 * votes > sum(self.members.values())


def after_change(members: Configuration, change: raft.Change) -> Configuration | None:
    """Return the configuration after a change; None if the change does not fit."""
    kind, member = change
    needed = {ChangeKind.PROMOTE: (False,), ChangeKind.DEMOTE: (True,)}.get(kind, (False, True))
    is_new = kind in (ChangeKind.ADD_LEARNER, ChangeKind.ADD_VOTER)
    after = {**members, member: kind in (ChangeKind.ADD_VOTER, ChangeKind.PROMOTE)}
    if kind is ChangeKind.REMOVE:
        del after[member]
    fits = member not in members if is_new else members.get(member) in needed
    return after if fits and any(after.values()) else None


def snapshot_of(log: Sequence[raft.Entry]) -> Snapshot:
    """Return the snapshot of a member that has applied a whole log."""
    members: Configuration = {}
    for entry in log:
        if change := change_of(entry.payload):
            members = after_change(members, change) or members
    return Snapshot(len(log), log[-1].term if log else 0, members)


@define
class _Follower:
    """What a leader has sent to one member."""

    sent_ms: int = _NEVER_MS
    commit: int = -1
    sent_index: int = 0
    may_probe: bool = True
    heard_ms: int = _NEVER_MS
    unanswered_bytes: int = 0
    unanswered: int = 0
    snapshot: tuple[int, int] = (_NEVER_MS, 0)
    removed_at: int = 0


class Conduct:
    """The rules for one life of a member."""

    def __init__(self, member: RaftMember, now_ms: int) -> None:
        self.linked: set[int] = set()
        self.is_held = False
        """Whether the engine keeps entries in memory that its full disk lacks."""
        self.transfer: tuple[raft.Transfer, int] | None = None
        """A leadership transfer, and when it began."""
        self._member, self._engine = member, member.engine
        self._role = member.engine.role
        self._now_ms = self._patient_ms = self._moved_ms = self._full_ms = now_ms
        self._reads: set[int] = set()
        self._unfounded: set[int] = set()
        """The members that have asked for a snapshot."""
        self._heard_ms = self._urged_ms = self._refused_ms = _NEVER_MS
        self._followers: dict[int, _Follower] = {}
        self._may_campaign = True
        self._led_term = 0
        self._starts_cut = bool(member.applied)
        """Whether its start may have left applied entries out of memory."""
        self._is_alone = self._was_held = False

    def step(
        self, now_ms: int, inputs: Sequence[RaftInput], out: RaftOutput, heard: _Sent, sent: _Sent
    ) -> None:
        """Check a step, before its output is carried out."""
        self._now_ms, role = now_ms, self._engine.role
        self._was_held = self.is_held
        if out.role is not None:
            self._followers.clear()
            is_new = role.term > self._led_term
            assert is_new or not role.is_leader, "it leads a term that has had its leader"
        if role.leader:
            self._led_term = role.term
        for given in inputs:
            self._note(given)
        for peer, message in heard:
            if len(inputs) == 1:
                self._check_answer(message, [each for to, each in sent if to == peer], out)
            self._hear(peer, message, sent)
        self._check_writes(inputs, out)
        self._check_campaign(sent)
        self._check_transfer(out, sent)
        if role.is_leader:
            self._heard_ms, self._moved_ms = _NEVER_MS, now_ms
            self._check_leader(out, sent)
        else:
            assert not any(map(self._engine.match_of, self.linked)), "a follower counts copies"
        due_ms = out.next_deadline_ms
        assert due_ms is None or due_ms > now_ms or out.role, f"a busy loop: due at {due_ms} ms"
        self._check_link(inputs[0], out, sent)
        self._check_room()
        self._role = role

    def check_configuration(self) -> None:
        """Compare the engine's members with those of its log, after the output was carried out."""
        member, engine = self._member, self._engine
        self._may_campaign = True
        if self.is_held or member.installing:
            return
        last_term = member.written.term_at(member.written.last_index) or 0
        assert engine.role.term >= last_term, "a term is older than the log"
        members = before = member.disk.store.members
        replaced: dict[int, int] = {}
        for entry in member.written.entries:
            if entry.index > member.disk.store.at and (change := change_of(entry.payload)):
                after = after_change(members, change)
                assert after is not None, f"INV-CHANGE-FITS: {change} in {members}"
                before, members = (members if entry.index > member.applied else after), after
                if change.kind is ChangeKind.REPLACE:
                    replaced[change.member] = entry.index
        same("INV-NEWEST-CONFIGURATION", engine.members, members)
        same("replacements", {each: engine.replaced_at(each) for each in replaced}, replaced)
        self._may_campaign = any(each.get(member.number) for each in (before, members))

    def may_be_silent(self, now_ms: int) -> bool:
        """Whether its disk may have refused its term, without which it sends nothing."""
        return now_ms - self._refused_ms <= TERM_RETRY_MS

    def hears_leader(self, now_ms: int) -> bool:
        """Whether it has heard a leader within an election timeout, on a link that is open."""
        return now_ms - self._heard_ms < TIMING.election_ms

    def sent_index(self, peer: int) -> int:
        """Return the last index that was sent to a peer; 0 after a rejection, or on a new link."""
        return self._follower(peer).sent_index

    def _follower(self, peer: int) -> _Follower:
        return self._followers.get(peer) or self._followers.setdefault(peer, _Follower())

    def _note(self, given: RaftInput) -> None:
        if isinstance(given, raft.LinkUp | raft.LinkDown):
            self.linked ^= {given.peer}
            self._followers[given.peer] = _Follower(snapshot=self._follower(given.peer).snapshot)
            if given.peer == self._role.leader and given.peer not in self.linked:
                self._heard_ms = self._patient_ms = _NEVER_MS
        elif isinstance(given, raft.PersistRefused | raft.DiskRoom):
            # A sole voter keeps entries in memory only if it did before the others were removed.
            holds = self.is_held or not self._is_alone
            self.is_held = holds and not getattr(given, "writes", False)
            self._moved_ms, self._refused_ms, self._was_held = self._now_ms, self._now_ms, True
        elif isinstance(given, raft.Transfer) and self.transfer is None:
            self.transfer, self._urged_ms = (given, self._now_ms), _NEVER_MS

    def _hear(self, peer: int, message: Message, sent: _Sent) -> None:
        if type(message) is wire.AppendEntries and message.term >= self._role.term:
            # An earlier input of the same step may have raised the term.
            terms = [m.term for to, m in sent if to == peer and type(m) is wire.HigherTerm]
            acks = [m for to, m in sent if to == peer and type(m) is wire.AppendEntriesResponse]
            is_answered = any((m.term, m.stamp) == (message.term, message.stamp) for m in acks)
            if is_answered or message.term >= max(terms, default=0):
                self._heard_ms = self._patient_ms = self._moved_ms = self._now_ms
        elif isinstance(message, wire.AppendEntriesResponse | wire.NeedSnapshot):
            follower = self._follower(peer)
            follower.unanswered_bytes = follower.unanswered = 0
            if isinstance(message, wire.NeedSnapshot):
                self._unfounded.add(peer)
            if getattr(message, "rejected", True):
                follower.may_probe, follower.sent_index = True, 0
            if message.term == self._role.term:
                follower.heard_ms = self._now_ms
            if follower.commit >= follower.removed_at:
                follower.removed_at = 0
            if getattr(message, "match_index", 0) >= follower.snapshot[1]:
                follower.snapshot = _NEVER_MS, 0

    def _check_answer(self, asked: Message, answers: Sequence[Message], out: RaftOutput) -> None:
        role, log = self._role, self._member.written
        if self.is_held or self._member.refuses:
            grants = (wire.PreVoteResponse, wire.RequestVoteResponse) * self.is_held
            assert not any(isinstance(each, grants) for each in answers), "it votes without room"
        elif isinstance(asked, wire.PreVote):
            is_free = not role.is_leader and not self.hears_leader(self._now_ms)
            own = log.term_at(log.last_index) or 0, log.last_index
            due: list[type] = [wire.HigherTerm] * (asked.term <= role.term)
            if not due and is_free and (asked.last_term, asked.last_index) >= own:
                due = [wire.PreVoteResponse]
            found = [type(e) for e in answers if type(e) in (wire.HigherTerm, wire.PreVoteResponse)]
            if not self.may_be_silent(self._now_ms):
                same("answer to a PreVote", found, due)
        elif isinstance(asked, wire.AppendEntries):
            for each in answers:
                if isinstance(each, wire.AppendEntriesResponse) and each.rejected:
                    assert each.match_index <= log.last_index, "it rejects one entry at a time"
                    assert not self._member.installing, "it rejects entries during an install"
        elif isinstance(asked, wire.ForwardedProposal) and not role.is_leader and not out.role:
            assert not any(each.append for each in out.persist), "a follower orders a proposal"

    def _check_writes(self, inputs: Sequence[RaftInput], out: RaftOutput) -> None:
        log = self._member.written
        written = [entry for persist in out.persist for entry in persist.append]
        for persist in out.persist:
            assert not persist.sequence or persist.hard_state or persist.append, "an empty sync"
        if written and len(inputs) == 1 and not self._was_held:
            assert written[0] not in log.entries, "it writes an entry again"
        if self._role.is_leader and not (self.is_held or self.transfer):
            payloads = [entry.payload for entry in written]
            for given in inputs:
                assert type(given) is not raft.Propose or given.payload in payloads, "it is delayed"

    def _check_link(self, given: RaftInput, out: RaftOutput, sent: _Sent) -> None:
        """Without its leader's link a follower campaigns soon. On a new one it repeats reads."""
        asked = {each.token for _, each in sent if isinstance(each, wire.ReadIndexRequest)}
        if isinstance(given, raft.LinkUp | raft.LinkDown) and given.peer == self._role.leader:
            if given.peer in self.linked:
                is_silent = self.may_be_silent(self._now_ms)
                assert asked >= self._reads or is_silent, "it does not repeat its reads"
            elif not out.role:
                soon_ms = self._now_ms + TIMING.election_ms // 2
                assert (out.next_deadline_ms or 0) <= soon_ms, "it waits for a leader that is gone"
        self._reads = (self._reads | asked) - {*out.read_lost, *dict(out.read_ready)}

    def _check_room(self) -> None:
        """A full disk is needed if the others are no majority, or have long committed nothing."""
        voters = {each for each, votes in self._engine.members.items() if votes}
        self._is_alone, long_ms = voters == {self._member.number}, 3 * TIMING.election_ms
        if not self.is_held:
            self._full_ms = self._now_ms
        is_stuck = self.is_held and self._now_ms - self._moved_ms >= long_ms
        if is_stuck or self._now_ms - self._full_ms < long_ms:
            is_quorum = is_stuck and 2 * (len(voters & self.linked) + 1) > len(voters)
            is_needed = self._member.number in voters and (is_quorum or len(voters) < 3)
            same("the cluster needs the disk", self._engine.needs_disk, is_needed)

    def _check_campaign(self, sent: _Sent) -> None:
        for _, message in sent:
            if isinstance(message, wire.PreVote):
                assert self._now_ms - self._patient_ms > TIMING.election_ms, "it campaigns early"
                assert self._may_campaign, "a member without a vote campaigns"
            assert not (self.is_held and isinstance(message, _CAMPAIGNS)), "a full disk campaigns"

    def _check_transfer(self, out: RaftOutput, sent: _Sent) -> None:
        if self._engine.role.is_leader and any(type(e) is wire.TimeoutNow for _, e in sent):
            assert self._now_ms - self._urged_ms >= TIMING.heartbeat_ms, "it repeats TimeoutNow"
            self._urged_ms = self._now_ms
        if self.transfer is not None and self.transfer[0].token in dict(out.transferred):
            (token, target), self.transfer = self.transfer[0], None
            is_there = target in (self._role.leader, self._engine.role.leader)
            same("transferred", dict(out.transferred)[token], is_there)
        if self.transfer is not None:
            is_open = self._engine.role.leader in (0, self._member.number)
            is_late = self._now_ms >= self.transfer[1] + TIMING.election_ms
            assert is_open > is_late, "the end of a transfer is not reported"
            target, last = self.transfer[0].target, self._member.written.last_index
            is_ready = target in self.linked and self._engine.match_of(target) == last
            if is_ready and not (out.persist or self.is_held or self.may_be_silent(self._now_ms)):
                assert self._urged_ms >= self.transfer[1], "it sends no TimeoutNow"

    def _check_leader(self, out: RaftOutput, sent: _Sent) -> None:
        now_ms = self._now_ms
        for peer, message in sent:
            if isinstance(message, wire.AppendEntries):
                self._check_append(self._follower(peer), message)
            elif isinstance(message, wire.ReadIndexProbe):
                assert peer in self.linked, "it asks a member without a link to confirm a read"
        is_cut = self._member.written.base_index or any(each.drop_to for each in out.persist)
        for peer, index in out.send_snapshot:
            follower = self._follower(peer)
            assert now_ms - follower.snapshot[0] >= 1_000, "it repeats a snapshot"
            assert is_cut or self._starts_cut or peer in self._unfounded, "a needless snapshot"
            follower.snapshot = now_ms, index
        for peer in self.linked:
            follower = self._follower(peer)
            if (peer in self._engine.members or follower.removed_at) and follower.sent_ms > 0:
                due_ms = follower.sent_ms + TIMING.heartbeat_ms
                assert (out.next_deadline_ms or due_ms + 1) <= due_ms, f"{peer} gets no heartbeat"

    def changed(self, change: raft.Change, index: int) -> None:
        """Note a change that this leader appends. A removed member must learn of its removal."""
        if change.kind is ChangeKind.REMOVE:
            self._follower(change.member).removed_at = index
        else:
            self._followers.pop(change.member, None)

    def _check_append(self, follower: _Follower, message: wire.AppendEntries) -> None:
        now_ms = self._now_ms
        if now_ms - follower.heard_ms >= 5 * TIMING.heartbeat_ms:
            follower.unanswered_bytes = follower.unanswered = 0
        if message.entries:
            assert follower.unanswered_bytes < progress.WINDOW_BYTES, "it overruns the window"
            assert follower.unanswered < progress.WINDOW_MESSAGES, "it overruns the window"
            assert message.previous >= follower.sent_index, "it sends an entry again"
            size = sum(len(each.payload) for each in message.entries)
            assert size <= MESSAGE_BYTES or len(message.entries) == 1, "a message is too long"
            follower.unanswered_bytes += size
            follower.unanswered += 1
            follower.sent_index = message.entries[-1].index
        elif not follower.may_probe and message.commit == follower.commit:
            assert now_ms - follower.sent_ms >= TIMING.heartbeat_ms, "a message without news"
        follower.sent_ms, follower.commit, follower.may_probe = now_ms, message.commit, False
