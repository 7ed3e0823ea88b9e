"""A single member's engine: it applies exactly what is durable, and refuses what is not written.

Once the first entry of its term is durable it answers reads, and leads on even with a full disk.
"""

from itertools import count

from net.raft import replicator as raft
from net.raft.alone import engine_alone
from net.raft.replicator import RaftInput, RaftOutput
from sim.fuzzers.consensus.raft_member import RaftDisk, RaftMember, Snapshot
from sim.fuzzers.fuzzer import Actions, Fuzzer, Setting, same
from sim.tier_1.models import LogImage

TICK_MS = 3_000
"""More than the longest election timeout."""


class AloneFuzzer(Fuzzer):
    """The engine of a member without peers, on a disk that fills and loses power."""

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._disk, self._tokens = RaftDisk(LogImage()), count(1)
        self._now_ms = 0
        self._start()

    def actions(self) -> Actions:
        return {
            self._propose: 10, self._read: 4, self._tick: 6, self._sync: 8, self._fill_disk: 3,
            self._cut_log: 2, self._transfer: 2, self._start: 2,
        }  # fmt: skip

    def finish(self) -> None:
        self._member.refuses = ()
        for _ in range(2):  # A term that the full disk refused is written before the next one.
            self._tick()
            self._step(*self._member.sync(len(self._member.unsynced)))
        assert self._is_established, "it never leads"

    def _start(self) -> None:
        self.note("start")
        log = self._disk.log
        base = (log.base_index, log.base_term)
        engine = engine_alone(1, self._disk.bounds(), base=base, entries=log.entries)
        self._member = RaftMember(1, self._disk, engine)
        self._member.applied = log.last_index  # A start applies the whole journal.
        self._old_term = self._disk.ballot()[0]
        self._reads: list[int] = []

    @property
    def _is_established(self) -> bool:
        """Whether an entry of this life is durable."""
        log = self._disk.log
        return (log.term_at(log.last_index) or 0) > self._old_term

    def _step(self, *inputs: RaftInput) -> RaftOutput:
        member, engine, durable = self._member, self._member.engine, self._disk.log.last_index
        before = engine.role
        out = engine.step(self._now_ms, inputs)
        self.note(*inputs, "->", out)
        refused = member.carry_out(out, None)
        same("reported role", out.role or before, engine.role)
        same("indexes", {member.applied, engine.commit_index, engine.durable_index}, {durable})
        if self._is_established:
            same("role", engine.role, (self._disk.ballot()[0], 1, True))
            same("reads", list(out.read_ready), [(each, durable) for each in self._reads])
            self._reads = []
        else:
            same("reads before its term is durable", list(out.read_ready), [])
            self._reads = [each for each in self._reads if each not in out.read_lost]
        assert engine.needs_disk, "it waits for other members' disks"
        if refused:
            out = out._replace(resolved=[*out.resolved, *self._step(*refused).resolved])
        return out

    def _propose(self) -> None:
        member, token = self._member, next(self._tokens)
        is_taken = member.engine.role.is_leader and not member.refuses
        out = self._step(raft.Propose(token, b"%d" % token))
        is_written = any(each.payload == b"%d" % token for each in member.written.entries)
        outcomes = [each for each in out.resolved if each.token == token]
        same("outcome", (is_written, outcomes), (is_taken, [] if is_taken else [(token, True)]))

    def _read(self) -> None:
        self._reads.append(next(self._tokens))
        self._step(raft.ReadIndex(self._reads[-1]))

    def _tick(self) -> None:
        self._now_ms += TICK_MS
        was_established = self._is_established
        out = self._step(raft.Tick())
        assert not (was_established and any(each.append for each in out.persist)), "it is not idle"

    def _sync(self) -> None:
        self._step(*self._member.sync(self.chance.randint(0, len(self._member.unsynced))))

    def _fill_disk(self) -> None:
        self._member.refuses = () if self._member.refuses else ("append",)

    def _cut_log(self) -> None:
        self._disk.store = Snapshot(self._member.applied, 0, {})
        self._step(raft.SnapshotTaken(self._member.applied, 0))
        same("entries that the store has too", self._disk.log.entries, [])

    def _transfer(self) -> None:
        target, leader = self.pick(1, 2), self._member.engine.role.leader
        same("outcome", self._step(raft.Transfer(1, target)).transferred, [(1, target == leader)])
