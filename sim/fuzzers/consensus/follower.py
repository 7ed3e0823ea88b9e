"""A follower: its disk holds what it acknowledges, and it applies only what leaders committed.

The leaders are the fuzzer. They follow each other within a step, and overwrite all that is not
committed. Their messages overlap and repeat, and meet a full disk, open syncs and snapshots.
"""

from typing import Final

from net.raft import messages, replicator as raft
from net.raft.changes import framed
from net.raft.engine import RaftEngine
from net.raft.replica import RaftConfig
from net.raft.replicator import Change, ChangeKind, Entry, RaftInput
from sim.audit.durability import DiskRules, Platter
from sim.fuzzers.consensus.raft_conduct import Conduct, after_change, snapshot_of
from sim.fuzzers.consensus.raft_member import RaftDisk, RaftMember, Snapshot
from sim.fuzzers.fuzzer import Actions, Fuzzer, Setting, broken, same
from sim.tier_1.models import LogImage

_ME: Final = 1


class FollowerFuzzer(Fuzzer):
    """One engine beside the log of its newest leader."""

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._log = [
            Entry(at, 1, framed(Change(ChangeKind.ADD_VOTER, at), b"")) for at in (1, 2, 3)
        ]
        self._term, self._commit, self._acknowledged = 2, 3, 0
        self._disk = RaftDisk(LogImage(entries=list(self._log)))
        self._inbox: list[RaftInput] = []
        self._start()

    def actions(self) -> Actions:
        return {
            self._append: 12, self._elect: 6, self._send: 25, self._step: 15, self._sync: 8,
            self._advance: 2, self._fill_disk: 5, self._snapshot: 2, self._cut_log: 2,
            self._crash: 1, self.finish: 1,
        }  # fmt: skip

    def finish(self) -> None:
        if self._member.refuses:
            self._fill_disk()
        self._append()
        for _ in range(3):
            self._step(self._message(0, len(self._log)))
            self._step(*self._member.sync(len(self._member.unsynced)))
        log = self._disk.log
        same("its log", log.entries, self._log[log.base_index :])
        found = self._acknowledged, self._member.applied
        same("acknowledged and applied", found, (len(self._log), self._commit))

    def _start(self) -> None:
        disk, log = self._disk, self._disk.log
        config, base = RaftConfig(_ME, kept_entries=0), (log.base_index, log.base_term)
        engine = RaftEngine(
            config, disk.bounds(), base=base, entries=log.entries, chance=self.chance
        )
        self._member = RaftMember(_ME, disk, engine)
        self._rules = DiskRules(_ME, engine, log.entries, Platter(disk.holds, disk.ballot), broken)
        self._conduct = Conduct(self._member, 0)

    def _step(self, *given: RaftInput, staged: Snapshot | None = None) -> None:
        inputs, self._inbox, member = [*given, *self._inbox], [], self._member
        out = member.engine.step(0, inputs)
        self.note("step", *given, "->", *out.persist, out.install or "")
        self._rules.step(out)
        for entry in out.apply:
            assert entry in self._log[: self._commit], f"INV-LOG-MATCHES: it applies {entry}"
        refused = member.carry_out(out, staged)
        for peer, data, _ in member.leaving():
            self.note("->", answer := messages.decode(data))
            if isinstance(answer, messages.AppendEntriesResponse):
                self._rules.sent(peer, answer)
                if answer.term == self._term and not answer.rejected:
                    self._acknowledged = max(self._acknowledged, answer.match_index)
        for entry in self._log[: self._acknowledged][-3:]:
            assert self._disk.holds(entry), f"INV-DURABLE-ON-DISK: it lacks {entry}"
        same("refused messages", member.engine.refused_frames, 0)
        term, leader, _ = member.engine.role
        assert leader in (0, 2 + term % 2), f"it takes {leader} for the leader of term {term}"
        if refused:
            self._step(*refused)
        elif not member.refuses:
            self._conduct.check_configuration()

    # Leaders.

    def _append(self) -> None:
        change, payload = Change(self.pick(*ChangeKind), 4), b""
        if self.odds(0.6) and after_change(snapshot_of(self._log).members, change):
            payload = framed(change, b"")
        self._log.append(Entry(len(self._log) + 1, self._term, payload))

    def _elect(self) -> None:
        del self._log[self.chance.randint(self._commit, len(self._log)) :]
        self._term, self._acknowledged = self._term + 1, 0
        self._append()

    def _advance(self) -> None:
        self._commit = self.chance.randint(self._commit, len(self._log))

    def _message(self, previous: int, last: int) -> raft.Receive:
        term, entries = previous and self._log[previous - 1].term, self._log[previous:last]
        self.note(
            message := messages.AppendEntries(self._term, previous, term, self._commit, 1, entries)
        )
        return raft.Receive(2 + self._term % 2, messages.encode(message))

    def _send(self) -> None:
        known = self.pick(self._member.applied, self.chance.randint(self._commit, len(self._log)))
        previous = max(0, known - self.pick(0, 0, 2))
        self._inbox.append(self._message(previous, previous + self.pick(0, 1, 3, 99, 99)))

    def _snapshot(self) -> None:
        self._step()
        if not self._member.refuses:
            self._advance()
            staged = snapshot_of(self._log[: self._commit])
            self._step(raft.SnapshotReceived(2, staged.at, staged.term), staged=staged)

    # The disk.

    def _sync(self) -> None:
        self._step(*self._member.sync(self.chance.randint(0, len(self._member.unsynced))))

    def _fill_disk(self) -> None:
        member = self._member
        member.refuses = () if member.refuses else self.pick(("append",), ("append", "hard_state"))
        if not member.refuses:
            self._step(raft.DiskRoom(writes=True, is_free=True))

    def _cut_log(self) -> None:
        member = self._member
        if member.applied <= member.engine.durable_index and not member.installing:
            self._disk.store = snapshot_of(self._log[: member.applied])
            self._step(raft.SnapshotTaken(member.applied, 0))

    def _crash(self) -> None:
        self.note("crash")
        self._member.sync(self.chance.randint(0, len(self._member.unsynced)))
        self._start()
