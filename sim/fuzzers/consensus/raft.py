"""Raft: engines keep its rules and act in time, however long messages and syncs wait.

Votes arrive terms later, disks fill amid truncations, and members change during elections. In
one run of three, open links also lose, double and reorder messages. All checks of
`raft_checks` apply. When the faults end, all members apply the same log, and every
proposal and read has had an outcome.
"""

from collections import deque
from collections.abc import Sequence
from contextlib import suppress
from itertools import combinations, count
from typing import ClassVar, Final

from net.raft import messages, progress, replicator as raft
from net.raft.delegation import Make
from net.raft.election import Chance
from net.raft.replica import RaftConfig
from net.raft.replicator import Change, ChangeKind, DiskState, RaftInput, RaftOutput
from sim.environment.swapping import swapped
from sim.fuzzers.consensus.raft_checks import RaftChecks, is_pack
from sim.fuzzers.consensus.raft_cluster import RaftCluster, founded
from sim.fuzzers.consensus.raft_conduct import MESSAGE_BYTES, TIMING, after_change
from sim.fuzzers.consensus.raft_forgeries import check_forgeries
from sim.fuzzers.consensus.raft_member import RaftMember, Snapshot
from sim.fuzzers.consensus.raft_memory import check_memory
from sim.fuzzers.fuzzer import Actions, Fuzzer, Setting, same

_SETTLE_ROUNDS: Final = 500


class RaftFuzzer(Fuzzer):
    """Up to five founders, and a machine that can be added."""

    STEPS = 800
    MAKE: ClassVar[Make | None] = None
    """What makes Raft's decisions, if not the engine itself."""

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self.cleanup.enter_context(swapped(progress, "WINDOW_BYTES", self.pick(100, 8 << 20)))
        self.cleanup.enter_context(swapped(progress, "WINDOW_MESSAGES", self.pick(2, 64, 64)))
        size = self.pick(1, 1, 2, 3, 3, 3, 3, 4, 5)
        self._ids, self._tokens = range(1, size + 2), count(1)
        self._kept, self._message_bytes = self.pick(0, 3), self.pick(1, MESSAGE_BYTES)
        self._kept_bytes, self._keeps_backlog = self.pick(150, 64 << 20), self.odds(0.5)
        self._holds: dict[int, dict[int, int]] = {}
        """For each leader: the index of the last snapshot that it asked for, by receiver."""
        self._refusable = ("append", "hard_state") if self.odds(0.3) else ("append",)
        disks = founded(size, spares=1, earlier=[b""] * (size == 1 and self.odds(0.7)))
        self._checks = RaftChecks(disks, is_own=type(self).MAKE is None)
        self._cluster = RaftCluster(
            disks, self._settings, self._trace, checks=self._checks, make=type(self).MAKE,
            keeps_backlog=self._keeps_backlog,
        )  # fmt: skip
        self._stalled: dict[tuple[int, int], int] = {}
        """Until when a link carries nothing. That of a member to itself is its disk."""
        self._disorder = self.pick(0, 0, self.pick(0.03, 0.2))
        """The odds that a link loses, delays or doubles a message when it delivers."""
        self._late: list[tuple[int, deque[bytes | Snapshot], bytes]] = []
        """Delayed messages: when each goes on, and its link."""
        for number in self._ids:
            self._cluster.start(number)
        self._connect()

    def actions(self) -> Actions:
        return {
            self._flow: 40, self._wait: 22, self._propose: 12, self._read: 4, self._change: 5,
            self._transfer: 2, self._stall: 4, self._isolate: 2.5, self._disconnect: 1,
            self._connect: 5, self._crash: 1, self._fill_disk: 2, self._free_disks: 2,
            self._cut_log: self.pick(0, 4, 4), self._garble: 0.5,
            self._delay_disk: self.pick(0, 0, 4), self._withhold: self.pick(0, 0, 1),
        }  # fmt: skip

    def finish(self) -> None:
        self.note("the faults end")
        self._stalled.clear()
        self._disorder = 0
        self._free_disks()
        self._connect()
        for number in self._ids:
            self._cluster.step(number, DiskState.KEEPS_UP)
            self._cluster.step(number, raft.Withhold(is_withheld=False))
        for _ in range(_SETTLE_ROUNDS):
            self._cluster.wait(TIMING.heartbeat_ms)
            for _ in range(6):
                self._flow()
            if not self._unsettled():
                self._check_extremes()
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

    def _check_extremes(self) -> None:
        """Give each member of the settled cluster forged messages, or more than memory holds."""
        cluster, engines = self._cluster, self._checks.checker.engines
        for number in engines[cluster.leader].members:
            engine = engines[number]
            if not engine.role.leader:
                continue
            is_idle = self._checks.lives[number].conduct.transfer is None
            if is_idle and self.odds(0.5):
                check_memory(engine, cluster.now_ms, hangs=self.odds(0.5))
            else:
                check_forgeries(cluster, number, engine)

    def _settings(self, number: int) -> tuple[RaftConfig, Chance]:
        limits = self._kept, self._kept_bytes, self._message_bytes
        return RaftConfig(number, TIMING, *limits, is_pack=is_pack), self.chance

    def _trace(self, number: int, inputs: Sequence[RaftInput], out: RaftOutput) -> None:
        heard = [(e.peer, messages.decode(e.data)) for e in inputs if type(e) is raft.Receive]
        self.note(self._cluster.now_ms, "member", number, *(heard or inputs))
        sent = [(peer, messages.decode(data)) for peer, data, _ in out.send]
        self.note("->", out.role or "", *out.persist, *sent, *out.resolved, *out.send_snapshot)
        if out.role or type(inputs[0]) is raft.PersistRefused:
            self._holds[number] = {}
        if self._keeps_backlog and out.send_snapshot:
            self._holds[number].update(out.send_snapshot)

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
            if queue and self._disorder and self.odds(self._disorder):
                self._disturb((sender, number), queue)
            if queue and self._moves(sender, number):
                arriving = self.pick(1, len(queue), len(queue))
                cluster.deliver(sender, number, arriving, together=self.odds(0.6))
        self._release_late()

    def _moves(self, sender: int, number: int) -> bool:
        return self._stalled.get((sender, number), 0) <= self._cluster.now_ms and self.odds(0.9)

    def _wait(self) -> None:
        self._cluster.wait(self.pick(self.pick(1, 2, 5, 50), 50, 100, 100, 100))

    # Requests.

    def _propose(self) -> None:
        number, token = self._any_member(), next(self._tokens)
        life, payload = self._checks.lives[number], b"%d" % token + b" " * self.pick(0, 100)
        if self.odds(0.05) and not (life.role.is_leader or life.conduct.transfer):
            payload = b"!" + payload
        self._cluster.step(number, raft.Propose(token, payload))

    def _read(self) -> None:
        number = self._any_member()
        for _ in range(self.pick(1, 1, 2)):
            self._cluster.step(number, raft.ReadIndex(next(self._tokens)))

    def _transfer(self) -> None:
        transfer = raft.Transfer(next(self._tokens), self.pick(*self._ids))
        self._cluster.step(self._cluster.leader, transfer)

    def _change(self) -> None:
        life, target = self._checks.lives[number := self._cluster.leader], self.pick(*self._ids)
        member, engine = life.member, life.member.engine
        if self.odds(0.2):
            self._cluster.disconnect(number, self.pick(*self._ids))
        growing = ChangeKind.PROMOTE if target in engine.members else ChangeKind.ADD_LEARNER
        change = Change(self.pick(growing, self.pick(*ChangeKind)), target)
        after = after_change(engine.members, change)
        if after and after.get(target) and engine.match_of(target) < max(1, member.applied):
            return  # The core gives a vote only to a member that has the log.
        is_quiet = member.applied == member.written.last_index and not life.conduct.is_held
        is_free = engine.role.is_leader and is_quiet and not life.conduct.transfer
        voters = [each for each, votes in (after or {}).items() if votes]
        loses_voter = engine.members.get(target) and target not in voters
        reached = [each for each in voters if each == number or each in life.conduct.linked]
        is_allowed = after is not None and (not loses_voter or 2 * len(reached) > len(voters))
        is_allowed &= target != number or change.kind is ChangeKind.REMOVE
        token = next(self._tokens)
        out = self._cluster.step(number, raft.ChangeMember(token, b"%d" % token, change))
        if is_free or not is_allowed:
            same("it is refused", (token, True) in out.resolved, not is_allowed)

    def _cut_log(self) -> None:
        member = self._cluster.members[self._any_member()]
        number, log, stored = member.number, member.written, member.disk.store.at
        before, due = log.base_index, self._due_base(member)
        holds, match_of = self._holds.get(number, {}), member.engine.match_of
        if not self._cluster.checkpoint(number) or member.refuses:
            return
        if all(match_of(peer) >= member.applied for peer in holds):
            assert log.base_index >= due, f"its log must begin at {due}"
        # A start, or a write that a full disk refused, may have cut it as far as the last store.
        assert log.base_index <= max(due, stored), f"its log must begin at {due}"
        for peer, index in holds.items():
            in_transfer = self._cluster.links.get((number, peer), ())
            if any(type(each) is Snapshot for each in in_transfer) and match_of(peer) < before:
                assert log.base_index <= max(before, index), f"it drops what {peer} needs next"

    def _due_base(self, member: RaftMember) -> int:
        """Return where a checkpoint cuts a log that keeps no backlog."""
        log, size_bytes = member.written, 0
        due = max(log.base_index, member.applied - self._kept)
        for entry in reversed(log.entries):
            size_bytes += len(entry.payload)
            if size_bytes > self._kept_bytes:
                return max(due, min(entry.index, member.applied))
        return due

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

    def _disturb(self, ends: tuple[int, int], queue: deque[bytes | Snapshot]) -> None:
        """Lose a message of an open link, or deliver it or a copy of it behind later ones."""
        at = self.chance.randrange(len(queue))
        if not isinstance(data := queue[at], bytes):
            return
        message, fate = messages.decode(data), self.pick("loses", "delays", "doubles")
        self.note("link", ends, fate, message)
        if fate == "doubles":
            self._checks.doubled(message)
        else:
            del queue[at]
        if fate == "loses":
            self._checks.lost(message)
        else:
            self._late.append((self._cluster.now_ms + self.pick(0, 100, 1_000), queue, data))

    def _release_late(self) -> None:
        """Put delayed messages back on their link. One that has closed delivers none."""
        late, self._late = self._late, []
        for due_ms, queue, data in late:
            if due_ms <= self._cluster.now_ms:
                queue.append(data)
            else:
                self._late.append((due_ms, queue, data))

    def _withhold(self) -> None:
        self._cluster.step(self._any_member(), raft.Withhold(self.odds(0.3)))

    def _delay_disk(self) -> None:
        """A disk hangs for a few ticks, and the driver reports that at each of them."""
        cluster, number = self._cluster, self._any_member()
        self._stalled[number, number] = cluster.now_ms + self.pick(0, 100, 400)
        state = self.pick(DiskState.LEFT_BEHIND, self.pick(*DiskState))
        for _ in range(self.pick(1, 5)):
            cluster.step(number, state)
            self._flow()
            self._flow()
        if self.odds(0.8):
            cluster.step(number, DiskState.KEEPS_UP)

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
