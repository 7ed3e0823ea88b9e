"""Raft: engines keep its rules and act in time, however long messages and syncs wait.

Votes arrive terms later, disks fill amid truncations, and members change during elections. All
checks of `sim.fuzzers.raft_checks` apply. When the faults end, all members apply the same log, and
every proposal and read has had an outcome.
"""

from collections.abc import Sequence
from contextlib import suppress
from itertools import combinations, count
from typing import ClassVar, Final

from net.raft import messages, progress, replicator as raft
from net.raft.delegation import Make
from net.raft.election import Chance
from net.raft.replica import RaftConfig
from net.raft.replicator import Change, ChangeKind, RaftInput, RaftOutput
from sim.environment.swapping import swapped
from sim.fuzzers.fuzzer import Actions, Fuzzer, Setting, same
from sim.fuzzers.raft_checks import RaftChecks
from sim.fuzzers.raft_cluster import RaftCluster, founded
from sim.fuzzers.raft_conduct import MESSAGE_BYTES, TIMING, after_change

_SETTLE_ROUNDS: Final = 500


class RaftFuzzer(Fuzzer):
    """Up to five founders, and a machine that can be added."""

    STEPS = 800
    MAKE: ClassVar[Make | None] = None
    """What makes Raft's decisions, if not the engine itself."""

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self.cleanup.enter_context(swapped(progress, "WINDOW_BYTES", self.pick(100, 8 << 20)))
        size = self.pick(1, 1, 2, 3, 3, 3, 3, 4, 5)
        self._ids, self._tokens = range(1, size + 2), count(1)
        self._kept, self._message_bytes = self.pick(0, 3), self.pick(1, MESSAGE_BYTES)
        self._refusable = ("append", "hard_state") if self.odds(0.3) else ("append",)
        disks = founded(size, spares=1, earlier=[b""] * (size == 1 and self.odds(0.7)))
        self._checks = RaftChecks(disks)
        self._cluster = RaftCluster(
            disks, self._settings, self._trace, checks=self._checks, make=type(self).MAKE
        )
        self._stalled: dict[tuple[int, int], int] = {}
        """Until when a link carries nothing. That of a member to itself is its disk."""
        for number in self._ids:
            self._cluster.start(number)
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
            self._cluster.wait(TIMING.heartbeat_ms)
            for _ in range(6):
                self._flow()
            if not self._unsettled():
                self._contradict()
                return
        raise AssertionError(f"without faults: {self._unsettled()}")

    def _unsettled(self) -> str:
        leader = self._cluster.members[self._cluster.leader]
        if not leader.engine.role.is_leader:
            return "no leader is elected"
        for number in leader.engine.members:
            life = self._checks.lives[number]
            if life.member.applied != leader.written.last_index or life.member.outbox:
                return f"member {number} does not catch up"
            if life.open:
                return f"member {number} reports no outcome of {sorted(life.open)}"
        return ""

    def _contradict(self) -> None:
        """A quorum that lost committed entries gets none replaced, and the member reports it."""
        cluster = self._cluster
        engine, index = self._checks.checker.engines[cluster.leader], len(cluster.log)
        term = engine.role.term + 1
        data = messages.encode(messages.AppendEntries(term, index, term, index, 1, ()))
        for elections in range(4):
            assert not engine.is_contradicted, "it gives up its log early"
            engine.step(cluster.now_ms + elections * TIMING.election_ms, [raft.Receive(9, data)])
        assert engine.is_contradicted or engine.role.term >= term, "it ignores another history"

    def _settings(self, number: int) -> tuple[RaftConfig, Chance]:
        config = RaftConfig(number, TIMING, self._kept, message_bytes=self._message_bytes)
        return config, self.chance

    def _trace(self, number: int, inputs: Sequence[RaftInput], out: RaftOutput) -> None:
        heard = [(e.peer, messages.decode(e.data)) for e in inputs if type(e) is raft.Receive]
        self.note(self._cluster.now_ms, "member", number, *(heard or inputs))
        sent = [(peer, messages.decode(data)) for peer, data, _ in out.send]
        self.note("->", out.role or "", *out.persist, *sent, *out.resolved, *out.send_snapshot)

    def _any_member(self) -> int:
        return self._cluster.leader if self.odds(0.4) else self.pick(*self._ids)

    # Time.

    def _flow(self) -> None:
        cluster = self._cluster
        for number, member in cluster.members.items():
            waiting = len(member.unsynced)
            if waiting and self._moves(number, number):
                cluster.sync(number, self.pick(1, waiting, waiting))
        for (sender, number), queue in cluster.links.items():
            if queue and self._moves(sender, number):
                arriving = self.pick(1, len(queue), len(queue))
                cluster.deliver(sender, number, arriving, together=self.odds(0.6))

    def _moves(self, sender: int, number: int) -> bool:
        return self._stalled.get((sender, number), 0) <= self._cluster.now_ms and self.odds(0.9)

    def _wait(self) -> None:
        self._cluster.wait(self.pick(50, 100, 100))

    # Requests.

    def _propose(self) -> None:
        number, token = self._any_member(), next(self._tokens)
        self._cluster.step(number, raft.Propose(token, b"%d" % token + b" " * self.pick(0, 100)))

    def _read(self) -> None:
        self._cluster.step(self._any_member(), raft.ReadIndex(next(self._tokens)))

    def _transfer(self) -> None:
        transfer = raft.Transfer(next(self._tokens), self.pick(*self._ids))
        self._cluster.step(self._cluster.leader, transfer)

    def _change(self) -> None:
        life, target = self._checks.lives[number := self._cluster.leader], self.pick(*self._ids)
        member, engine = life.member, life.member.engine
        growing = ChangeKind.PROMOTE if target in engine.members else ChangeKind.ADD_LEARNER
        change = Change(self.pick(growing, self.pick(*ChangeKind)), target)
        after = after_change(engine.members, change)
        if after and after.get(target) and engine.match_of(target) < max(1, member.applied):
            return  # The core gives a vote only to a member that has the log.
        is_quiet = member.applied == member.written.last_index and not life.conduct.is_held
        is_free = engine.role.is_leader and is_quiet and not life.conduct.transfer
        is_safe = target != number and {number, *life.conduct.linked} >= engine.members.keys()
        token = next(self._tokens)
        out = self._cluster.step(number, raft.ChangeMember(token, b"%d" % token, change))
        if after is None or (is_free and is_safe):
            same("it is refused", (token, True) in out.resolved, after is None)

    def _cut_log(self) -> None:
        member = self._cluster.members[self._any_member()]
        due = max(member.written.base_index, member.applied - self._kept)
        if self._cluster.checkpoint(member.number) and not member.refuses:
            assert member.written.base_index == due, f"its log must begin at {due}"

    # Faults.

    def _stall(self) -> None:
        ends = self._any_member(), self._any_member()
        self._stalled[ends] = self._cluster.now_ms + self.pick(100, 400, 800, 2_000)

    def _isolate(self) -> None:
        number, until_ms = self._any_member(), self._cluster.now_ms + self.pick(600, 1_000, 2_000)
        for peer in self._ids:
            self._stalled[peer, number] = until_ms
            if self.odds(0.8):
                self._stalled[number, peer] = until_ms + self.pick(0, 500)
        del self._stalled[number, number]

    def _connect(self) -> None:
        for one, other in combinations(self._ids, 2):
            self._cluster.connect(one, other)

    def _disconnect(self) -> None:
        self._cluster.disconnect(self._any_member(), self._any_member())

    def _crash(self) -> None:
        member = self._cluster.members[number := self._any_member()]
        for peer in self._ids:
            self._cluster.disconnect(number, peer)
        self.note("member", number, "crashes")
        member.sync(self.chance.randint(0, len(member.unsynced)))
        self._cluster.start(number)

    def _fill_disk(self) -> None:
        member = self._cluster.members[self._any_member()]
        member.refuses = self.pick(("append",), self._refusable)
        if self.odds(0.3):  # The store notices it first.
            self._cluster.step(member.number, raft.DiskRoom(writes=False))

    def _free_disks(self) -> None:
        for number, member in self._cluster.members.items():
            if "hard_state" in member.refuses:
                # A member that cannot write its term sends nothing. The core's timeout ends these.
                for life in self._checks.lives.values():
                    life.open.clear()
            if member.refuses:
                member.refuses = ()
                self._cluster.step(number, raft.DiskRoom(writes=True, is_free=True))

    def _garble(self) -> None:
        """A damaged message is refused, or is exactly another message."""
        for data in (each for queue in self._cluster.links.values() for each in queue):
            if isinstance(data, bytes):
                with suppress(messages.WireError):
                    damaged = self.damaged(data)
                    same("a damaged message", messages.encode(messages.decode(damaged)), damaged)
