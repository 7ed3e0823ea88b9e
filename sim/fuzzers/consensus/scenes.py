"""Scenes of Raft: each rare situation is set up directly, and ends as and when it must.

Random schedules reach these in few runs. Each step plays one scene on new engines.
"""

from typing import Final

from net.raft import messages as wire, replicator as raft
from net.raft.changes import framed
from net.raft.disk_faults import TERM_RETRY_MS
from net.raft.progress import SNAPSHOT_AGAIN_MS
from net.raft.replicator import Change, ChangeKind, Entry
from net.raft.roles.follower import CONTRADICTED_ELECTIONS
from sim.fuzzers.consensus.raft_handover import Course, Handover
from sim.fuzzers.consensus.raft_script import PEERS, TERM, TIMING, Scripted
from sim.fuzzers.fuzzer import Actions, Fuzzer, same

_FOUNDER: Final = framed(Change(ChangeKind.ADD_VOTER, 2), b"")


class ScenesFuzzer(Fuzzer):
    """Short scripts, in which members, terms and times vary."""

    STEPS = 25

    def actions(self) -> Actions:
        return {
            self._grant_late: 1, self._fall_behind: 2, self._read: 1, self._remove: 2,
            self._hand_over: 2, self._contradict: 2, self._join: 1, self._refuse_term: 1,
            self._hand_over_under_load: 2,
        }  # fmt: skip

    def finish(self) -> None:
        self._grant_late()
        self._hand_over_under_load()

    def _leader(self) -> tuple[Scripted, int, int]:
        """Return a leader that has committed index 2, and its followers in any order."""
        one, other = self.chance.sample(PEERS, 2)
        return Scripted(self).elected(), one, other

    def _grant_late(self) -> None:
        """A PreVote that is granted once its term has begun starts no campaign."""
        member = Scripted(self)
        member.campaign()
        member.hear(3, wire.HigherTerm(TERM))
        member.hear(2, wire.PreVoteResponse(TERM))
        same("term and messages", (member.engine.role.term, *member.sent), (TERM,))

    def _fall_behind(self) -> None:
        """A follower gets a snapshot if it asks, or if the log is cut past it; then entries."""
        member, late, _ = self._leader()
        if asks := self.odds(0.5):
            outs = member.hear(late, wire.NeedSnapshot(TERM - 1, 1))
            same("snapshots for an old term", outs[0].send_snapshot, [])
            outs = member.hear(late, wire.NeedSnapshot(TERM, 1))
        else:
            member.step(raft.LinkDown(late), raft.Propose(1, b"pack"))
            member.acknowledge()
            outs = member.step(raft.SnapshotTaken(3, 0))
            same("snapshots without a link", outs[0].send_snapshot, [])
            outs = member.step(raft.LinkUp(late))
        due = [(late, 1 if asks else 3)]
        same("snapshots", outs[0].send_snapshot, due)
        member.step(raft.SnapshotSent(late, succeeded := self.odds(0.5)))
        member.now_ms += SNAPSHOT_AGAIN_MS * (10 if succeeded else 1) - 1
        same("snapshots before it is time", member.step()[0].send_snapshot, [])
        member.now_ms += 1
        same("snapshots when it is time", member.step()[0].send_snapshot, due)
        member.now_ms += TIMING.heartbeat_ms
        member.step()
        same("heartbeats", member.receivers(wire.AppendEntries), [*PEERS])
        member.acknowledge()
        member.step(raft.Propose(2, b"pack"))
        same("who gets the next entry", member.receivers(wire.AppendEntries), [*PEERS])

    def _read(self) -> None:
        """A follower's read is confirmed, behind the commit index that it has to wait for."""
        member, asker, _ = self._leader()
        member.hear(asker, wire.ReadIndexRequest(TERM - 1, 7))
        same("answer to an old term", member.sent, [(asker, wire.ReadIndexResponse(TERM, 7, 0))])
        member.step(raft.Propose(1, b"pack"))
        member.acknowledge()
        member.hear(asker, wire.ReadIndexRequest(TERM, 8))  # With the leader it is a majority.
        found = [(peer, getattr(each, "commit", each)) for peer, each in member.sent]
        same("commit and answer", found, [(asker, 3), (asker, wire.ReadIndexResponse(TERM, 8, 3))])

    def _remove(self) -> None:
        """A forwarded change is taken if it is alone; a removed member hears only of that."""
        member, asker, leaving = self._leader()

        def index_of(token: int, change: Change) -> object:
            member.hear(asker, wire.ForwardedProposal(TERM, token, framed(change, b"pack")))
            return getattr(member.sent[0][1], "at", None)

        learner = Change(ChangeKind.ADD_LEARNER, 4)
        own = Change(self.pick(ChangeKind.DEMOTE, ChangeKind.REPLACE), 1)
        same("index of a change of the leader", index_of(1, own), 0)
        same("index of a removal", index_of(2, Change(ChangeKind.REMOVE, leaving)), 3)
        entries = member.sent
        same("index of a second change", index_of(3, learner), 0)
        member.sent = entries
        member.acknowledge()
        for due in (PEERS, (asker,)):
            member.now_ms += TIMING.heartbeat_ms
            member.step()
            same("heartbeats", member.receivers(wire.AppendEntries), [*due])
            member.acknowledge()
        same("index of the next change", index_of(4, learner), 4)
        member.acknowledge()
        member.step(raft.LinkDown(asker))
        removal = Change(ChangeKind.REMOVE, 4)
        outs = member.step(raft.ChangeMember(5, b"pack", removal))
        same("refusals to remove a learner without a quorum", outs[0].resolved, [])

    def _hand_over(self) -> None:
        """Proposals wait for a transfer, and go to whoever leads after it."""
        member, target, other = self._leader()
        member.step(raft.Transfer(1, target), raft.Propose(2, b"pack"))
        same("messages", member.sent, [(target, wire.TimeoutNow(TERM))])
        same("a second transfer", member.step(raft.Transfer(3, other))[0].transferred, [(3, False)])
        for wait_ms, due in ((TIMING.heartbeat_ms - 1, []), (1, [target])):
            member.now_ms += wait_ms
            member.step()
            same("who is asked again", member.receivers(wire.TimeoutNow), due)
        if winner := self.pick(0, target, other):
            same("ended", member.hear(winner, wire.HigherTerm(TERM + 1))[0].transferred, [])
            outs = member.hear(winner, wire.AppendEntries(TERM + 1, 2, TERM, 2, 1, ()))
            same("who gets the proposal", member.receivers(wire.ForwardedProposal), [winner])
        else:
            member.now_ms += TIMING.election_ms - TIMING.heartbeat_ms - 1
            same("ended before its time", member.step()[0].transferred, [])
            member.now_ms += 1
            outs = member.step()
            written = [entry.payload for each in outs[0].persist for entry in each.append]
            same("its own log takes the proposal", written, [b"pack"])
        same("ended", outs[0].transferred, [(1, winner == target)])

    def _hand_over_under_load(self) -> None:
        """Proposals that are under way in a transfer are applied, or get one outcome."""
        Handover(self, self.pick(Course.UNDISTURBED, *Course)).play()

    def _contradict(self) -> None:
        """A leader whose log lacks a committed entry is not followed until it shows that entry."""
        member, own, later = Scripted(self), Entry(2, TERM, b"pack"), TERM + 1
        member.hear(2, wire.AppendEntries(TERM, 1, 1, 2, 1, [own]))
        wrong = self.pick(
            wire.AppendEntries(later, 2, later, 0, 1, ()),
            wire.AppendEntries(later, 1, 1, 0, 1, [Entry(2, later, b"pack")]),
        )
        beyond, engine = wire.AppendEntries(later, 9, later, 0, 1, ()), member.engine
        waits_ms = 0, CONTRADICTED_ELECTIONS * TIMING.election_ms - 1, 1
        for count, wait_ms in enumerate(waits_ms, 1):
            member.now_ms += wait_ms
            member.hear(3, self.pick(wrong, beyond) if wait_ms else wrong)
            found = engine.role.term, engine.refused_frames, engine.is_contradicted
            same("term, refusals, and whether it is sure", found, (TERM, count, count == 3))
            same("answers", member.receivers(wire.AppendEntriesResponse), [])
        sound = self.pick((1, 1, 0, 1, [own]), (2, TERM, 0, 1, list[Entry]()))
        for message in (wire.AppendEntries(later, *sound), beyond):
            member.hear(3, message)
            same("answers", member.receivers(wire.AppendEntriesResponse), [3])

    def _join(self) -> None:
        """An empty member takes only a log that begins with the founders, and else a snapshot."""
        member, payload = Scripted(self, is_empty=True), self.pick(_FOUNDER, b"pack")
        member.hear(2, wire.AppendEntries(TERM, 0, 0, 0, 7, [Entry(1, 1, payload)]))
        due: wire.Message = wire.NeedSnapshot(TERM, 7)
        if payload == _FOUNDER:
            due = wire.AppendEntriesResponse(TERM, 1, False, 7)
        same("its answer", member.sent, [(2, due)])

    def _refuse_term(self) -> None:
        """A term that a full disk refuses is tried alone at once, and then at intervals."""
        engine = Scripted(self).engine
        message = wire.AppendEntries(TERM, 1, 1, 1, 1, [Entry(2, TERM, b"pack")])
        (first,) = engine.step(0, [raft.Receive(2, wire.encode(message))]).persist
        writes = engine.step(0, [raft.PersistRefused(first.sequence, 1)]).persist
        found = [(each.hard_state, *each.append) for each in writes]
        same("writes after the first refusal", found, [(first.hard_state,)])
        out = engine.step(0, [raft.PersistRefused(writes[0].sequence, 1)])
        same("writes and deadline", (*out.persist, out.next_deadline_ms), (TERM_RETRY_MS,))
        found_ms = [ms for ms in (TERM_RETRY_MS - 1, TERM_RETRY_MS) if engine.step(ms, []).persist]
        same("times of writes", found_ms, [TERM_RETRY_MS])
