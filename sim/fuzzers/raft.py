"""Raft: engines keep its rules and act in time, however long messages and syncs wait.

Votes arrive terms later, disks fill amid truncations, and members change during elections. All
rules of `sim.consensus` and `sim.audit` apply, and those of `sim.fuzzers.raft_conduct`. When the
faults end, all members apply the same log, and every proposal and read has had an outcome.
"""

from collections import deque
from collections.abc import Sequence
from contextlib import suppress
from itertools import combinations, count
from typing import Final

from attrs import define, field

from net.raft import messages, progress, replicator as raft
from net.raft.changes import framed, pack_of
from net.raft.engine import RaftEngine
from net.raft.replica import RaftConfig
from net.raft.replicator import Change, ChangeKind, Entry, RaftInput, RaftOutput
from sim.audit.durability import DiskRules, Platter
from sim.audit.quorums import QuorumRules
from sim.consensus.raft_checker import RaftChecker, Watched
from sim.environment.swapping import swapped
from sim.environment.world import World
from sim.fuzzers.fuzzer import Actions, Fuzzer, Setting, broken, same
from sim.fuzzers.raft_conduct import MESSAGE_BYTES, TIMING, Conduct, after_change, snapshot_of
from sim.fuzzers.raft_member import RaftDisk, RaftMember, Snapshot
from sim.tier_1.models import LogImage

_PROMISES: Final = (
    messages.AppendEntriesResponse, messages.RequestVote, messages.RequestVoteResponse,
)  # fmt: skip
_SETTLE_ROUNDS: Final = 500


@define
class _Life:
    member: RaftMember
    conduct: Conduct
    disk_rules: DiskRules
    quorums: QuorumRules
    open: set[int] = field(factory=set[int])
    """The tokens of proposals and reads without an outcome. A proposal's payload is its token."""


class RaftFuzzer(Fuzzer):
    """Up to five founders, and a machine that can be added."""

    STEPS = 800

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self.cleanup.enter_context(swapped(progress, "WINDOW_BYTES", self.pick(100, 8 << 20)))
        size = self.pick(1, 1, 2, 3, 3, 3, 3, 4, 5)
        self._ids = range(1, size + 2)
        self._now_ms, self._tokens = 1_000, count(1)
        self._kept, self._message_bytes = self.pick(0, 3), self.pick(1, MESSAGE_BYTES)
        self._refusable = ("append", "hard_state") if self.odds(0.3) else ("append",)
        # A member that served alone has entries before its founding, so others need a snapshot.
        first = [b""] * (size == 1 and self.odds(0.7))
        first += [framed(Change(ChangeKind.ADD_VOTER, each), b"") for each in self._ids[:-1]]
        founding = [Entry(at, 1, each) for at, each in enumerate(first, 1)]
        self._disks = {at: RaftDisk(LogImage(entries=founding * (at <= size))) for at in self._ids}
        self._truth = RaftChecker(World(0), lambda at, it: self._disks[at].holds(it), _ignore)
        self._lives: dict[int, _Life] = {}
        self._links: dict[tuple[int, int], deque[bytes | Snapshot]] = {}
        self._stalled: dict[tuple[int, int], int] = {}
        """Until when a link carries nothing. That of a member to itself is its disk."""
        self._resolved: set[raft.Outcome] = set()
        self._refused: set[int] = set()
        self._applied: dict[int, int] = {}
        for number in self._ids:
            self._start(number)
        self._connect()

    def actions(self) -> Actions:
        return {
            self._flow: 40, self._wait: 22, self._propose: 12, self._read: 4, self._change: 5,
            self._transfer: 2, self._stall: 4, self._isolate: 2.5, self._disconnect: 1,
            self._connect: 5, self._crash: 1, self._fill_disk: 2, self._free_disks: 2,
            self._cut_log: self.pick(0, 4, 4), self._garble: 0.5,
        }  # fmt: skip

    def finish(self) -> None:
        self.note("the faults end")
        self._stalled.clear()
        self._free_disks()
        self._connect()
        for _ in range(_SETTLE_ROUNDS):
            self._wait(TIMING.heartbeat_ms)
            for _ in range(6):
                self._flow()
            if not self._unsettled():
                self._contradict()
                return
        raise AssertionError(f"without faults: {self._unsettled()}")

    def _unsettled(self) -> str:
        leader = self._lives[self._leader()].member
        if not leader.engine.role.is_leader:
            return "no leader is elected"
        for number in leader.engine.members:
            life = self._lives[number]
            if life.member.applied != leader.written.last_index or life.member.outbox:
                return f"member {number} does not catch up"
            if life.open:
                return f"member {number} reports no outcome of {sorted(life.open)}"
        return ""

    def _contradict(self) -> None:
        """A quorum that lost committed entries gets none replaced, and the member reports it."""
        engine, index = self._truth.engines[self._leader()], len(self._truth.entries)
        term = engine.role.term + 1
        data = messages.encode(messages.AppendEntries(term, index, term, index, 1, ()))
        for elections in range(4):
            assert not engine.is_contradicted, "it gives up its log early"
            engine.step(self._now_ms + elections * TIMING.election_ms, [raft.Receive(9, data)])
        assert engine.is_contradicted or engine.role.term >= term, "it ignores another history"

    # Members.

    def _start(self, number: int) -> None:
        disk, before = self._disks[number], self._lives.get(number)
        log, bounds = disk.log, disk.bounds()
        config = RaftConfig(number, TIMING, self._kept, message_bytes=self._message_bytes)
        base = log.base_index, log.base_term
        engine = RaftEngine(config, bounds, base=base, entries=log.entries, chance=self.chance)
        member = RaftMember(number, disk, Watched(engine, number, self._truth))
        rules = DiskRules(number, engine, log.entries, Platter(disk.holds, disk.ballot), broken)
        if before is not None:
            rules.follow(before.disk_rules, bounds.hard_state, bounds.last_index)
        quorums = QuorumRules(number, engine, self._truth.entries, broken)
        self._lives[number] = _Life(member, Conduct(member, self._now_ms), rules, quorums)
        due_ms = self._step(number, raft.Tick()).next_deadline_ms or 0
        if [each for each, votes in engine.members.items() if votes] != [number]:
            assert due_ms > self._now_ms + TIMING.election_ms, "it campaigns as soon as it starts"

    def _step(self, number: int, *inputs: RaftInput, staged: Snapshot | None = None) -> RaftOutput:
        life = self._lives[number]
        member = life.member
        heard = [(e.peer, messages.decode(e.data)) for e in inputs if type(e) is raft.Receive]
        self.note(self._now_ms, "member", number, *(heard or inputs))
        out = member.engine.step(self._now_ms, inputs)
        sent = [(peer, messages.decode(data)) for peer, data, _ in out.send]
        self.note("->", out.role or "", *out.persist, *sent, *out.resolved, *out.send_snapshot)
        if (
            type(given := inputs[0]) is raft.ChangeMember
            and (given.token, True) not in out.resolved
        ):
            life.conduct.changed(given.change, member.written.last_index + 1)
        life.conduct.step(self._now_ms, inputs, out, heard, sent)
        life.disk_rules.step(out)
        same("refused messages", member.engine.refused_frames, 0)
        life.quorums.step(inputs, out)
        if out.role is not None and out.role.leader:
            same("leader", out.role.leader, self._truth.leaders.get(out.role.term))
        refused = member.carry_out(out, staged)
        self._note_outcomes(life, out)
        self._send(life)
        for peer, index in out.send_snapshot:
            assert member.applied >= index or index == 1, "it asks for a snapshot of the future"
            self._links.get((number, peer), deque()).append(self._snapshot(member.applied))
        if refused:
            self._step(number, *refused)
        elif out.persist or out.apply or type(given) is raft.SnapshotInstalled:
            life.conduct.check_configuration()
        return out

    def _note_outcomes(self, life: _Life, out: RaftOutput) -> None:
        life.open.difference_update(out.read_lost, dict(out.read_ready), dict(out.resolved))
        assert self._resolved.isdisjoint(out.resolved), "it reports an outcome again"
        self._resolved.update(out.resolved)
        self._refused.update(token for token, is_refused in out.resolved if is_refused)
        for entry in out.apply:
            if token := int(pack_of(entry.payload) or 0):
                same(f"index of {token}", self._applied.setdefault(token, entry.index), entry.index)
                life.open.discard(token)
        if out.apply or out.resolved:
            same("refused, and applied", sorted(self._refused & self._applied.keys()), [])

    def _send(self, life: _Life) -> None:
        for peer, data, _ in life.member.leaving():
            if messages.kind_of(data) != "AppendEntries":
                message = messages.decode(data)
                if isinstance(message, messages.Heartbeat):
                    life.quorums.round_sent = max(life.quorums.round_sent, message.round)
                elif isinstance(message, _PROMISES):
                    life.disk_rules.sent(peer, message)
            self._links.get((life.member.number, peer), deque()).append(data)

    def _snapshot(self, index: int) -> Snapshot:
        return snapshot_of(self._truth.entries[:index])

    def _leader(self) -> int:
        roles = {number: life.member.engine.role for number, life in self._lives.items()}
        return max(roles, key=lambda each: (roles[each].is_leader, roles[each].term))

    def _anybody(self) -> int:
        return self._leader() if self.odds(0.4) else self.pick(*self._ids)

    # Time.

    def _flow(self) -> None:
        for number, life in self._lives.items():
            waiting = len(life.member.unsynced)
            if waiting and self._moves(number, number):
                self._step(number, *life.member.sync(self.pick(1, waiting, waiting)))
        for (sender, number), queue in self._links.items():
            if queue and self._moves(sender, number):
                arrived = [queue.popleft() for _ in range(self.pick(1, len(queue), len(queue)))]
                self._deliver(sender, number, arrived)

    def _moves(self, sender: int, number: int) -> bool:
        return self._stalled.get((sender, number), 0) <= self._now_ms and self.odds(0.9)

    def _deliver(self, sender: int, number: int, arrived: Sequence[bytes | Snapshot]) -> None:
        received = [raft.Receive(sender, each) for each in arrived if isinstance(each, bytes)]
        if len(received) == len(arrived) and self.odds(0.6):
            self._step(number, *received)
            return
        for each in arrived:
            if isinstance(each, bytes):
                self._step(number, raft.Receive(sender, each))
                continue
            is_whole = bool(each.at) and not self._lives[number].member.refuses
            if is_whole:
                self._step(number, raft.SnapshotReceived(sender, *each[:2]), staged=each)
            self._step(sender, raft.SnapshotSent(number, is_whole))

    def _wait(self, ms: int = 0) -> None:
        self._now_ms += ms or self.pick(50, 100, 100)
        for number, life in self._lives.items():
            if life.member.due_ms is not None and life.member.due_ms <= self._now_ms:
                self._step(number, raft.Tick())

    # Requests.

    def _token(self, number: int) -> int:
        self._lives[number].open.add(token := next(self._tokens))
        return token

    def _propose(self) -> None:
        token = self._token(number := self._anybody())
        self._step(number, raft.Propose(token, b"%d" % token + b" " * self.pick(0, 100)))

    def _read(self) -> None:
        self._step(number := self._anybody(), raft.ReadIndex(self._token(number)))

    def _transfer(self) -> None:
        self._step(self._leader(), raft.Transfer(next(self._tokens), self.pick(*self._ids)))

    def _change(self) -> None:
        life, target = self._lives[number := self._leader()], self.pick(*self._ids)
        member, engine = life.member, life.member.engine
        growing = ChangeKind.PROMOTE if target in engine.members else ChangeKind.ADD_LEARNER
        change = Change(self.pick(growing, self.pick(*ChangeKind)), target)
        after = after_change(engine.members, change)
        if after and after.get(target) and engine.match_of(target) < max(1, member.applied):
            return  # The core gives a vote only to a member that has the log.
        is_quiet = member.applied == member.written.last_index and not life.conduct.is_held
        is_free = engine.role.is_leader and is_quiet and not life.conduct.transfer
        is_safe = target != number and {number, *life.conduct.linked} >= engine.members.keys()
        token = self._token(number)
        out = self._step(number, raft.ChangeMember(token, b"%d" % token, change))
        if after is None or (is_free and is_safe):
            same("it is refused", (token, True) in out.resolved, after is None)

    def _cut_log(self) -> None:
        member = self._lives[self._anybody()].member
        if member.applied <= member.engine.durable_index and not member.installing:
            member.disk.store = self._snapshot(member.applied)
            due = max(member.written.base_index, member.applied - self._kept)
            self._step(member.number, raft.SnapshotTaken(member.applied, 0))
            assert member.written.base_index == due or member.refuses, (
                f"its log must begin at {due}"
            )

    # Faults.

    def _stall(self) -> None:
        ends = self._anybody(), self._anybody()
        self._stalled[ends] = self._now_ms + self.pick(100, 400, 800, 2_000)

    def _isolate(self) -> None:
        number, until_ms = self._anybody(), self._now_ms + self.pick(600, 1_000, 2_000)
        for peer in self._ids:
            self._stalled[peer, number] = until_ms
            if self.odds(0.8):
                self._stalled[number, peer] = until_ms + self.pick(0, 500)
        del self._stalled[number, number]

    def _connect(self) -> None:
        for one, other in combinations(self._ids, 2):
            if (one, other) not in self._links:
                self._links[one, other], self._links[other, one] = deque(), deque()
                self._step(one, raft.LinkUp(other))
                self._step(other, raft.LinkUp(one))

    def _disconnect(self, one: int = 0, other: int = 0) -> None:
        one, other = one or self._anybody(), other or self._anybody()
        if (one, other) in self._links:
            del self._links[one, other], self._links[other, one]
            self._step(one, raft.LinkDown(other))
            self._step(other, raft.LinkDown(one))

    def _crash(self) -> None:
        member = self._lives[number := self._anybody()].member
        for peer in self._ids:
            self._disconnect(number, peer)
        self.note("member", number, "crashes")
        member.sync(self.chance.randint(0, len(member.unsynced)))
        self._start(number)

    def _fill_disk(self) -> None:
        member = self._lives[self._anybody()].member
        member.refuses = self.pick(("append",), self._refusable)
        if self.odds(0.3):  # The store notices it first.
            self._step(member.number, raft.DiskRoom(writes=False))

    def _free_disks(self) -> None:
        for number, life in self._lives.items():
            if "hard_state" in life.member.refuses:
                # A member that cannot write its term sends nothing. The core's timeout ends these.
                for each in self._lives.values():
                    each.open.clear()
            if life.member.refuses:
                life.member.refuses = ()
                self._step(number, raft.DiskRoom(writes=True, is_free=True))

    def _garble(self) -> None:
        """A damaged message is refused, or is exactly another message."""
        for data in (each for queue in self._links.values() for each in queue):
            if isinstance(data, bytes):
                with suppress(messages.WireError):
                    damaged = self.damaged(data)
                    same("a damaged message", messages.encode(messages.decode(damaged)), damaged)


def _ignore(_: Change) -> None:
    """A removed member runs on: it must not disturb the others."""
