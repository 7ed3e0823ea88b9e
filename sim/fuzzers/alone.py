"""A single member's engine: it applies exactly what is durable, and refuses what is not written.

It leads once its term is durable, and answers reads from then on.
"""

from itertools import count

from net.raft import replicator as raft
from net.raft.local import LocalEngine
from net.raft.replicator import Change, ChangeKind, RaftInput, RaftOutput
from sim.fuzzers.fuzzer import Actions, Fuzzer, Setting, same
from sim.fuzzers.raft_member import RaftDisk, RaftMember, Snapshot
from sim.tier_1.models import LogImage


class AloneFuzzer(Fuzzer):
    """The local engine on a disk that fills and loses power."""

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._disk, self._tokens = RaftDisk(LogImage()), count(1)
        self._start()

    def actions(self) -> Actions:
        return {
            self._propose: 10, self._read: 4, self._tick: 6, self._sync: 8, self._fill_disk: 3,
            self._cut_log: 2, self._administer: 2, self._start: 2,
        }  # fmt: skip

    def finish(self) -> None:
        self._member.refuses = ()
        self._tick()
        self._step(*self._member.sync(len(self._member.unsynced)))
        assert self._member.engine.role.is_leader, "it never leads"

    def _start(self) -> None:
        self.note("start")
        self._member = RaftMember(1, self._disk, LocalEngine(1, self._disk.bounds()))
        self._member.applied = self._disk.log.last_index  # A start replays the journal.
        self._term = self._disk.ballot()[0] + 1
        self._reads: list[int] = []

    def _step(self, *inputs: RaftInput) -> RaftOutput:
        member, engine, durable = self._member, self._member.engine, self._disk.log.last_index
        before = engine.role
        out = engine.step(0, inputs)
        self.note(*inputs, "->", out)
        refused = member.carry_out(out, None)
        leads = self._disk.ballot() == (self._term, 1)
        same("role", (engine.role, out.role or before), ((self._term, int(leads), leads),) * 2)
        same("indexes", {member.applied, engine.commit_index, engine.durable_index}, {durable})
        same("reads", list(out.read_ready), [(each, durable) for each in self._reads if leads])
        assert engine.needs_disk, "it waits for other members' disks"
        self._reads *= not leads
        return self._step(*refused) if refused else out

    def _propose(self) -> None:
        member, token = self._member, next(self._tokens)
        is_taken = member.engine.role.is_leader and not member.refuses
        out = self._step(raft.Propose(token, b"%d" % token))
        is_written = any(each.payload == b"%d" % token for each in member.written.entries)
        same("outcome", (is_written, out.resolved), (is_taken, [] if is_taken else [(token, True)]))

    def _read(self) -> None:
        self._reads.append(next(self._tokens))
        self._step(raft.ReadIndex(self._reads[-1]))

    def _tick(self) -> None:
        hard = self._member.written.hard
        out = self._step(raft.Tick())
        assert hard is None or hard.term < self._term or not out.persist, "an idle member writes"

    def _sync(self) -> None:
        self._step(*self._member.sync(self.chance.randint(0, len(self._member.unsynced))))

    def _fill_disk(self) -> None:
        self._member.refuses = () if self._member.refuses else ("append",)

    def _cut_log(self) -> None:
        self._disk.store = Snapshot(self._member.applied, 0, {})
        self._step(raft.SnapshotTaken(self._member.applied, 0))
        same("entries that the store has too", self._disk.log.entries, [])

    def _administer(self) -> None:
        target, change = self.pick(1, 2), Change(ChangeKind.ADD_VOTER, 2)
        out = self._step(raft.Transfer(1, target), raft.ChangeMember(2, b"", change))
        is_there = target == self._member.engine.role.leader
        same("outcomes", (out.transferred, out.resolved), ([(1, is_there)], [(2, True)]))
