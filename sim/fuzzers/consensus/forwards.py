"""Forwarding: a follower's request has one outcome, and a leader appends it at most once.

One engine follows and one leads; the fuzzer is their peers. No heartbeat falls due in a run.
"""

from itertools import count

from net.raft import messages as wire, replicator as raft
from net.raft.replicator import Entry, RaftOutput
from net.raft.roles import leader
from net.raft.roles.leader import COMMIT_MS
from sim.fuzzers.consensus.raft_script import PEERS, TERM, Scripted
from sim.fuzzers.fuzzer import Actions, Setting, same
from sim.fuzzers.state_fuzzer import StateFuzzer


class ForwardsFuzzer(StateFuzzer):
    """Requests whose answers repeat, come late or never."""

    STEPS = 80

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._remembered = self.limit(leader, "FORWARDED_MAX", 2, 100)
        self._tokens = count(1)
        self._follower, self._leader = Scripted(self), Scripted(self).elected()
        self._term, self._applied = TERM, 1
        self._open: dict[int, int] = {}
        """The follower's proposals, each with the index that it was told; else 0."""
        self._reads: list[int] = []
        self._follower.hear(2, wire.AppendEntries(TERM, 1, 1, 1, 1, ()))
        self._last_term = 1
        self._appended: dict[tuple[int, int], int] = {}
        """The index that the leader gave to a proposal, by sender and token."""

    def actions(self) -> Actions:
        return {
            self._propose: 4, self._answer: 5, self._commit: 5, self._read: 2, self._confirm: 2,
            self._relink: 1, self._elect: 0.5, self._forward: 6,
        }  # fmt: skip

    def finish(self) -> None:
        self._elect()
        self._leader.step(raft.Transfer(1, 3))
        self._leader.hear(2, wire.ForwardedProposal(TERM, 99, b"pack"))
        refusal = 2, wire.ForwardedProposalResponse(TERM, 99, 0)
        assert refusal in self._leader.sent, "it takes a proposal while it hands over"

    # The follower.

    def _require(self, outs: list[RaftOutput], **due: object) -> None:
        for name in ("resolved", "read_ready", "read_lost"):
            same(
                name, sorted(each for out in outs for each in getattr(out, name)), due.get(name, [])
            )

    def _propose(self) -> None:
        self._require(self._follower.step(raft.Propose(token := next(self._tokens), b"pack")))
        same("sent", self._follower.sent, [(2, wire.ForwardedProposal(self._term, token, b"pack"))])
        self._open[token] = 0

    def _answer(self) -> None:
        token = self.pick(999, *self._open, *list(self._open)[-1:] * 4)
        free = max([self._applied, *self._open.values()]) + 1
        at = self.pick(0, self._applied, free, free, free)
        outs = self._follower.hear(2, wire.ForwardedProposalResponse(self._term, token, at))
        is_first = self._open.get(token) == 0
        self._require(outs, resolved=[(token, True)] * (is_first and not at))
        if is_first:
            self._open[token] = at
            if at <= self._applied:
                del self._open[token]

    def _commit(self) -> None:
        head = self._term, self._applied, self._last_term, self._applied + 1, 1
        entry = Entry(self._applied + 1, self._term, b"pack")
        self._require(self._follower.hear(2, wire.AppendEntries(*head, [entry])))
        self._applied, self._last_term = entry.index, entry.term
        self._open = {token: at for token, at in self._open.items() if at != entry.index}

    def _read(self) -> None:
        self._require(self._follower.step(raft.ReadIndex(token := next(self._tokens))))
        same("sent", self._follower.sent, [(2, wire.ReadIndexRequest(self._term, token))])
        self._reads.append(token)

    def _confirm(self) -> None:
        token, at, is_old = self.pick(999, *self._reads), self.pick(0, 7, 7), self.odds(0.2)
        outs = self._follower.hear(2, wire.ReadIndexResponse(self._term - is_old, token, at))
        if token not in self._reads:
            self._require(outs)
        elif at and not is_old:
            self._require(outs, read_ready=[(token, at)])
        else:
            self._require(outs, read_lost=[token])
        self._reads = [each for each in self._reads if each != token]

    def _relink(self) -> None:
        member, peer = self._follower, self.pick(2, 2, 3)
        unknown = [(token, False) for token in self._open if peer == 2]
        self._require(member.step(raft.LinkDown(peer)), resolved=unknown)
        if peer == 2:
            self._open.clear()
            outs = member.step(raft.Propose(998, b"pack"), raft.ReadIndex(998))
            self._require(outs, resolved=[(998, True)], read_lost=[998])
        self._require(member.step(raft.LinkUp(peer)))
        again = [(2, wire.ReadIndexRequest(self._term, each)) for each in self._reads if peer == 2]
        same("reads that it asks again", member.sent, again)

    def _elect(self) -> None:
        self._term += 1
        beat = wire.AppendEntries(self._term, self._applied, self._last_term, self._applied, 1, ())
        unknown = [(token, False) for token in self._open]
        self._require(self._follower.hear(2, beat), resolved=unknown, read_lost=self._reads)
        self._open, self._reads = {}, []

    # The leader.

    def _forward(self) -> None:
        member, asked = self._leader, (self.pick(*PEERS), self.chance.randint(1, 6))
        term = TERM + self.pick(0, 0, 0, 0, -1, 1)
        payload, index = self.pick(b"pack", b"pack", b"pack", b"?"), member.engine.commit_index + 1
        member.now_ms += 2 * COMMIT_MS
        if follows_commit := self.odds(0.6):
            member.step(raft.Propose(next(self._tokens), b"pack"))
            member.acknowledge()
            same("who is told of a lone commit", self._told(index), [*PEERS])
            member.now_ms, index = member.now_ms + self.pick(0, COMMIT_MS), index + 1
        member.hear(asked[0], wire.ForwardedProposal(term, asked[1], payload))
        is_new = asked not in self._appended and term == TERM and payload == b"pack"
        if is_new:
            self._appended = dict([*self._appended.items(), (asked, index)][-self._remembered :])
        answer = wire.ForwardedProposalResponse(TERM, asked[1], self._appended.get(asked, 0))
        same("the answer", member.sent[0], (asked[0], answer))
        same("messages with the entry", len(member.sent) - 1, 2 * is_new)
        if is_new:
            self._require_told(asked[0], index, is_held=follows_commit)

    def _require_told(self, asker: int, index: int, *, is_held: bool) -> None:
        """Under load only the member whose client waits is told of a commit at once."""
        member, others = self._leader, [each for each in PEERS if each != asker]
        soon_ms = member.acknowledge()[-1].soon_ms
        same("who is told at once", self._told(index), [asker] if is_held else [*PEERS])
        if is_held:
            same("when the others are due", soon_ms, member.now_ms + COMMIT_MS)
            for wait_ms, due in ((COMMIT_MS - 1, list[int]()), (1, others)):
                member.now_ms += wait_ms
                member.step()
                same("who is told then", self._told(index), due)

    def _told(self, commit: int) -> list[int]:
        sent = self._leader.sent
        return sorted(peer for peer, each in sent if getattr(each, "commit", 0) == commit)
