"""Replication: what a leader counts, and how soon entries, commits and reads follow.

counts       `match_of`, `lacks_room` and `held_by_others` say what the followers reported
commits      the leader commits in the step in which a majority has an entry; a follower applies
             as soon as it has heard of that, and has the entry durably
sending      a follower that has answered everything is sent what it lacks at once, and the
             commit index within `COMMIT_MS`
reads        a round begins at once, reaches all voters within `ROUND_MS`, and ends with the
             confirmation that makes a majority
leadership   ends when no majority has answered for two election timeouts (CheckQuorum), with
             the leader's removal, or as `net.raft.stepping_down` says; and not otherwise
"""

from typing import Final

from attrs import define

from net.raft import messages as wire, replicator as raft
from net.raft.changes import change_of
from net.raft.replicator import ChangeKind, DiskState
from net.raft.roles.leader import COMMIT_MS, ROUND_MS
from net.raft.stepping_down import TRIAL_ENTRIES
from sim.fuzzers.consensus.raft_conduct import TIMING, Conduct, Stepped
from sim.fuzzers.consensus.raft_member import RaftMember
from sim.fuzzers.fuzzer import same

_NEW_DIRECTORIES: Final = (ChangeKind.ADD_LEARNER, ChangeKind.ADD_VOTER, ChangeKind.REPLACE)
_ENDING_TERMS: Final = (raft.PersistRefused, raft.Withhold, DiskState)


@define
class _Follower:
    """What one member and its leader have told each other in this term."""

    heard_ms: int
    match: int = 0
    lacks_room: bool | None = None
    round: int = 0
    stamp: int = 0
    commit: int = 0
    is_idle: bool = False
    """Whether it has accepted the last AppendEntries."""


class ReplicationRules:
    """The rules for one life of a member. `check` follows `Conduct.step`.

    `is_own`: Trine decides. pysyncobj takes its own time to commit, to send and to step down, and
    in a new term its follower forgets a commit index that it could not apply yet.
    """

    def __init__(self, member: RaftMember, conduct: Conduct, *, is_own: bool) -> None:
        self._member, self._engine, self._conduct = member, member.engine, conduct
        self._is_own = is_own
        self._followers: dict[int, _Follower] = {}
        self._elected_ms = self._heard_commit = 0
        self._reads: dict[int, int] = {}
        """The round of each open read of this leader."""
        self._trials: tuple[int, list[int]] = (0, [])
        """A durable index, and the empty entries that tested the followers while it stood."""

    def check(self, step: Stepped) -> None:
        """Check a step, before its output is carried out."""
        role = self._engine.role
        if role.is_leader and step.out.role is not None:
            self._followers, self._reads, self._trials = {}, {}, (0, [])
            self._elected_ms = step.now_ms
        if step.role.is_leader or role.is_leader:
            self._note(step)
            self._check_leadership(step)
        if step.role.is_leader and step.inputs[0] in (DiskState.PAUSED, DiskState.LEFT_BEHIND):
            self._check_trials(step)
        if not role.is_leader:
            if self._is_own:
                self._check_follower(step)
            return
        self._check_counts()
        self._check_reads(step)
        if self._is_own:
            self._check_commit()
            self._check_sending(step)

    def changed(self, change: raft.Change, now_ms: int) -> None:
        """Note a change that this leader appends: nothing is known of a new data directory."""
        if change.kind in _NEW_DIRECTORIES:
            self._followers[change.member] = _Follower(now_ms)

    def _follower(self, peer: int) -> _Follower:
        return self._followers.setdefault(peer, _Follower(self._elected_ms))

    def _note(self, step: Stepped) -> None:
        term = self._engine.role.term
        for peer, message in step.heard:
            if message.term != term or peer not in step.members:
                continue
            follower = self._follower(peer)
            if isinstance(message, wire.AppendEntriesResponse | wire.NeedSnapshot):
                follower.heard_ms, follower.is_idle = step.now_ms, False
            if isinstance(message, wire.AppendEntriesResponse) and not message.rejected:
                follower.match = max(follower.match, message.match_index)
                follower.lacks_room = message.conflict_term == wire.NO_ROOM
                follower.is_idle = message.stamp == follower.stamp
            elif isinstance(message, wire.ReadIndexProbeResponse):
                follower.round = max(follower.round, message.round)
        for peer, message in step.sent:
            if isinstance(message, wire.AppendEntries):
                follower = self._follower(peer)
                follower.stamp, follower.commit = message.stamp, message.commit
                follower.is_idle = False

    def _term_at(self, index: int) -> int | None:
        """Return the term of an entry that was written before this step; else None."""
        log = self._member.written
        return log.term_at(index) if index <= log.last_index else None

    def _voters(self) -> dict[int, _Follower]:
        """Return the other voters."""
        members, me = self._engine.members, self._member.number
        return {each: self._follower(each) for each in members if members[each] and each != me}

    def _on_majority(self, own: int, others: list[int]) -> int:
        """Return the highest value that a majority of the voters has reached."""
        values = others + [own] * self._engine.members.get(self._member.number, False)
        return sorted(values)[(len(values) - 1) // 2]

    def _held_by_others(self) -> int:
        return self._on_majority(0, [each.match for each in self._voters().values()])

    def _check_counts(self) -> None:
        engine = self._engine
        for peer in engine.members.keys() - {self._member.number}:
            follower = self._follower(peer)
            same(f"the match index of {peer}", engine.match_of(peer), follower.match)
            if follower.lacks_room is not None:
                same(f"{peer} lacks room", engine.lacks_room(peer), follower.lacks_room)
        same("the index that the others hold", engine.held_by_others, self._held_by_others())

    def _check_commit(self) -> None:
        engine = self._engine
        durable = engine.durable_index
        index = self._on_majority(durable, [each.match for each in self._voters().values()])
        if self._term_at(index) == engine.role.term:
            assert engine.commit_index >= min(index, durable), f"it does not commit index {index}"

    def _check_sending(self, step: Stepped) -> None:
        log, out = self._member.written, step.out
        if self._conduct.is_held or self._conduct.may_be_silent(step.now_ms) or out.persist:
            return
        for peer in self._conduct.linked & self._engine.members.keys():
            follower = self._follower(peer)
            if follower.is_idle and follower.match == log.last_index:
                is_soon = (out.soon_ms or 1 << 60) <= step.now_ms + COMMIT_MS
                is_told = follower.commit >= self._engine.commit_index
                assert is_told or is_soon, f"{peer} is not sent the commit index"
            elif follower.is_idle and follower.match >= self._member.applied:
                is_sent = self._conduct.sent_index(peer) in (0, log.last_index)
                assert is_sent, f"{peer} is not sent the next entries"

    def _check_reads(self, step: Stepped) -> None:
        engine, out, voters = self._engine, step.out, self._voters()
        given, linked = step.inputs[0], self._conduct.linked & voters.keys()
        rounds = [each.round for _, each in step.sent if type(each) is wire.ReadIndexProbe]
        for token in (*out.read_lost, *dict(out.read_ready)):
            self._reads.pop(token, None)
        is_established = self._term_at(engine.commit_index) == engine.role.term
        is_open = type(given) is raft.ReadIndex and given.token not in dict(out.read_ready)
        if is_open and is_established and linked and not self._conduct.may_be_silent(step.now_ms):
            assert isinstance(given, raft.ReadIndex)
            asked = step.receivers(wire.ReadIndexProbe)
            if asked != linked:
                is_enough = step.is_majority({self._member.number, *asked})
                is_soon = (out.soon_ms or 1 << 60) <= step.now_ms + ROUND_MS
                assert is_enough, f"it asks only {sorted(asked)} to confirm a read"
                assert is_soon, "it asks the other voters late to confirm a read"
            self._reads[given.token] = max(rounds)
        if self._reads:
            confirmed = self._on_majority(1 << 60, [each.round for each in voters.values()])
            assert min(self._reads.values()) > confirmed, "it keeps a confirmed read waiting"

    def _check_leadership(self, step: Stepped) -> None:
        engine, me = self._engine, self._member.number
        heard_ms = self._on_majority(step.now_ms, [e.heard_ms for e in self._voters().values()])
        silent_ms = step.now_ms - heard_ms
        has_quorum = silent_ms < 2 * TIMING.election_ms
        is_removed = me not in engine.members and any(
            change_of(entry.payload) == (ChangeKind.REMOVE, me) for entry in step.out.apply
        )
        if engine.role.is_leader:
            assert has_quorum or not self._is_own, f"it leads {silent_ms} ms after its last quorum"
            assert not is_removed, "it leads on after its removal"
        elif engine.role.term == step.role.term and self._is_own:
            has_reason = is_removed or isinstance(step.inputs[0], _ENDING_TERMS)
            assert has_reason or not has_quorum, "it steps down without a reason"

    def _check_trials(self, step: Stepped) -> None:
        """A leader whose disk is left behind: it tests the followers, then names a successor."""
        engine = self._engine
        if self._trials[0] != engine.durable_index:
            self._trials = engine.durable_index, []
        trials = self._trials[1]
        if self._conduct.is_held or self._member.refuses:
            trials.append(0)  # Its entries cannot be seen.
        if 0 in trials or (step.out.role is not None and not step.receivers(wire.TimeoutNow)):
            return
        has_passed = self._held_by_others() >= max(trials, default=0)
        is_due = has_passed and len(trials) == TRIAL_ENTRIES
        voters = {k: each.match for k, each in self._voters().items() if k in self._conduct.linked}
        if self._conduct.transfer is None:
            same("it steps down for its slow disk", not engine.role.is_leader, is_due)
            named = [voters[each] for each in step.receivers(wire.TimeoutNow)]
            same("its successor's log", named, sorted(voters.values())[-1:] * is_due)
        if has_passed and not is_due:
            written = [entry.index for each in step.out.persist for entry in each.append]
            assert written, "it does not test whether its followers write"
            trials.append(written[0])

    def _check_follower(self, step: Stepped) -> None:
        engine, member = self._engine, self._member
        if self._conduct.is_held or member.installing or step.out.install:
            return
        for _, message in step.heard if len(step.inputs) == 1 else ():
            if isinstance(message, wire.AppendEntries) and message.term == engine.role.term:
                matches = self._term_at(message.previous) == message.previous_term
                if matches and step.members:
                    matched = message.previous + len(message.entries)
                    self._heard_commit = max(self._heard_commit, min(message.commit, matched))
        due = min(self._heard_commit, engine.durable_index)
        assert engine.commit_index >= due, f"it does not apply index {due}"
