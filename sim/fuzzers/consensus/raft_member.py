"""One life of a Raft engine, with what a driver does for it: journal, outbox and snapshots."""

from collections import deque
from collections.abc import Sequence
from typing import NamedTuple

from attrs import define, field

from core.model.ids import Index, MemberId, Term
from net.journal import PACK, Frame, HardState, SnapshotMark
from net.raft import replicator as raft
from net.raft.replicator import Configuration, Entry, RaftInput, RaftOutput, Replicator
from sim.fuzzers.fuzzer import same
from sim.tier_1.models import JournalModel, LogImage


class Snapshot(NamedTuple):
    """What Raft knows of a store."""

    at: int
    term: int
    members: Configuration


@define
class RaftDisk:
    """What a member keeps over a crash."""

    log: LogImage
    store: Snapshot = field(factory=lambda: Snapshot(0, 0, {}))

    def holds(self, entry: Entry) -> bool:
        """Whether an entry is durable."""
        log = self.log
        return entry.index <= log.last_index and log.term_at(entry.index) in (None, entry.term)

    def ballot(self) -> tuple[int, int]:
        """Return the durable term and vote."""
        hard = self.log.hard
        return (0, 0) if hard is None else (hard.term, hard.vote)

    def bounds(self) -> raft.LogBounds:
        """Return what a start finds."""
        last, store = self.log.last_index, self.store
        hard = raft.HardState(*self.ballot(), 0)
        return raft.LogBounds(hard, last, self.log.term_at(last) or 0, store.at, store.members)


class RaftMember:
    """Carries out an engine's output. Its caller decides when the disk syncs and messages leave."""

    def __init__(self, number: int, disk: RaftDisk, engine: Replicator) -> None:
        self.number, self.disk, self.engine = number, disk, engine
        self.journal = JournalModel(disk.log)
        self.written = self.journal.image()
        """The log with the writes that are not synced."""
        self.applied = disk.store.at
        self.due_ms: int | None = 0
        self.refuses: tuple[str, ...] = ()
        """The fields of a persist for which the disk has no room."""
        self.installing: Snapshot | None = None
        self.unsynced: deque[int] = deque()
        """The sequence of each batch; 0 for the mark of a snapshot."""
        self.outbox: list[tuple[int, bytes, int]] = []
        self._persisted = 0

    def carry_out(self, out: RaftOutput, staged: Snapshot | None) -> list[RaftInput]:
        """Write and queue the output of a step. Returns what the engine must be told at once."""
        refused: list[raft.PersistRefused] = []
        for persist in out.persist:
            self._cut(persist)
            if not persist.sequence:
                continue
            if refused or any(getattr(persist, name) for name in self.refuses):
                refused.append(raft.PersistRefused(persist.sequence, self.disk.store.at))
                continue
            frames = [Frame(PACK, Term(e.term), Index(e.index), e.payload) for e in persist.append]
            if persist.hard_state is not None:
                term, vote, commit = persist.hard_state
                frames.append(HardState(Term(term), MemberId(vote), Index(commit)).frame())
            self._append(persist.sequence, frames)
        self.outbox += (each for each in out.send if not refused or each[2] < refused[0].sequence)
        for entry in out.apply:
            self.applied += 1
            same("INV-APPLY-ONCE: index", entry.index, self.applied)
        if out.install is not None:
            assert staged is not None, "INV-SNAPSHOT-STAGED"
            self.installing = staged
            self._append(0, [SnapshotMark(Index(staged.at), Term(staged.term), b"").frame()])
        self.due_ms = out.next_deadline_ms
        return list(refused)

    def leaving(self) -> list[tuple[int, bytes, int]]:
        """Remove and return the messages whose writes are durable."""
        ready = [each for each in self.outbox if each[2] <= self._persisted]
        self.outbox = [each for each in self.outbox if each[2] > self._persisted]
        return ready

    def sync(self, count: int) -> list[RaftInput]:
        """Make the oldest batches durable. Returns what the engine must be told."""
        told: list[RaftInput] = []
        for _ in range(count):
            if sequence := self.unsynced.popleft():
                self._persisted = sequence
                told.append(raft.Persisted(sequence))
            elif (snapshot := self.installing) is not None:
                self.disk.store, self.applied, self.installing = snapshot, snapshot.at, None
                told.append(raft.SnapshotInstalled(snapshot.at, snapshot.members or None))
        self.journal.synced(self.journal.sync_began() - len(self.unsynced))
        return told

    def _cut(self, persist: raft.Persist) -> None:
        if persist.truncate_from is not None:
            self.journal.truncate_from(persist.truncate_from)
            self.written.truncate_from(persist.truncate_from)
        if persist.drop_to is not None:
            assert persist.drop_to <= self.disk.store.at, "INV-LOG-COVERS-STATE"
            self.journal.drop_to(persist.drop_to)
            self.written.drop_to(persist.drop_to)

    def _append(self, sequence: int, frames: Sequence[Frame]) -> None:
        self.journal.append(frames)
        self.unsynced.append(sequence)
        for frame in frames:
            self.written.take(frame)
