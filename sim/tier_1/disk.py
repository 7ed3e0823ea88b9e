"""A machine's disk in tier 1: its journal and stores between two lives, and its faults.

A start reads what recovery would read: the store that the journal names, and the log after it. The
faults of syncs and of disk space are set here; `sim.tier_1.host` applies them.
"""

from collections.abc import Sequence
from random import Random
from typing import cast

from attrs import define, field, frozen

from core.model.ids import Index, MemberId, Term
from core.mvcc.state import State
from net.event_loop.founding import FIRST_TERM
from net.journal import HardState
from net.raft import replicator as raft
from net.raft.replicator import Entry
from net.store.store import Store
from sim.environment.platter import Survival
from sim.tier_1.models import JournalModel, LogImage, Rows, StoreModel
from sim.tier_1.papers import Papers
from sim.tier_1.ports import Installer


@frozen
class Copied:
    """A copy of a machine's data directory."""

    log: LogImage
    generations: dict[int, Rows]
    papers: Papers


@define(eq=False)
class MachineDisk:
    """The disk of one machine. `journal` and `store` are those of the current or last life."""

    log: LogImage = field(factory=LogImage)
    generations: dict[int, Rows] = field(factory=lambda: {1: Rows()})
    papers: Papers = field(factory=Papers, kw_only=True)
    sync_us: int = 0
    """Additional time that each disk operation takes."""
    job_us: int = field(default=0, kw_only=True)
    """Additional time that each job of a helper thread takes."""
    next_error: str = ""
    """The kind of disk operation that fails next."""
    is_full: bool = False
    is_lying: bool = False
    is_hanging: bool = field(default=False, kw_only=True)
    """Whether no sync and no job ends."""
    journal: JournalModel = field(init=False)
    store: StoreModel = field(init=False)

    def found(self, payloads: Sequence[bytes]) -> None:
        """Write the first log entries of a new cluster. All founders get the same ones."""
        for index, payload in enumerate(payloads, start=1):
            self.log.entries.append(Entry(index, FIRST_TERM, payload))
        self.log.hard = HardState(Term(FIRST_TERM), MemberId(0), Index(0))

    def wipe(self) -> None:
        """Delete all data."""
        self.log = LogImage()
        self.generations = {1: Rows()}
        self.papers = Papers()

    def copied(self) -> "Copied":
        """Return a copy of the data directory as it is now."""
        rows = {number: each.copy() for number, each in self.generations.items()}
        rows[self.store.generation] = self.store.snapshot()
        return Copied(self.journal.image(), rows, self.papers.copied())

    def put_back(self, copy: "Copied") -> None:
        """Replace all data by a copy."""
        self.log = copy.log
        self.generations = copy.generations
        self.papers = copy.papers

    def open(self) -> Rows:
        """Begin a life. Removes generations that nothing refers to, and returns the valid one."""
        log = self.log
        generation = 1 if log.switch is None else log.switch.generation
        rows = self.generations[generation]
        self.generations = {generation: rows}
        assert log.base_index <= rows.index <= log.last_index, "INV-LOG-COVERS-STATE"
        self.journal = JournalModel(log)
        self.journal.is_full = self.is_full
        self.store = StoreModel(rows, generation)
        return rows

    def bounds(self) -> raft.LogBounds:
        """Return the state of the log for a restarted engine."""
        log, hard = self.log, self.log.hard
        remembered = raft.HardState(0, 0, 0)
        if hard is not None:
            remembered = raft.HardState(hard.term, hard.vote, hard.commit)
        last_term = log.term_at(log.last_index) or 0
        rows = self.store.durable
        return raft.LogBounds(remembered, log.last_index, last_term, rows.index, rows.configuration)

    def holds(self, index: int, term: int) -> bool:
        """Whether an entry is durable: in the log, or in the state before the log's first entry."""
        log = self.log
        return index < log.base_index or (index <= log.last_index and log.term_at(index) == term)

    def ballot(self) -> tuple[int, int]:
        """Return the term and vote that are durable."""
        hard = self.log.hard
        return (0, 0) if hard is None else (hard.term, hard.vote)

    def fill(self, *, full: bool) -> None:
        """Fill the disk, or free it again."""
        self.is_full = full
        if hasattr(self, "journal"):
            self.journal.is_full = full

    def crash(self, survival: Survival, chance: Random) -> None:
        """End the life. Some of the unsynced writes may have become durable."""
        self.store.crash(survival, chance)
        self.journal.crash(survival, chance)

    def stage(self, rows: Rows) -> int:
        """Write a received snapshot durably, as a generation that nothing refers to yet."""
        generation = max(self.generations) + 1
        self.generations[generation] = rows
        return generation

    def take_over(self, generation: int) -> tuple[Store, State, list[int]]:
        """Switch to another generation, and return its store and state.

        Only the old one is deleted: the engine has not decided about other received ones, and
        they may reach it in any order.
        """
        self.store.is_closed = True
        self.store.batches.clear()
        rows = self.generations[generation]
        del self.generations[self.store.generation]
        self.store = StoreModel(rows, generation)
        state, dead = rows.state()
        return cast(Store, self.store), state, dead  # It has the methods that the driver uses.


@frozen
class StagedRows:
    """A received snapshot that the engine has not accepted yet."""

    disk: MachineDisk
    rows: Rows
    generation: int
    installer: Installer

    @property
    def index(self) -> int:
        return self.rows.index

    @property
    def term(self) -> int:
        return self.rows.term

    def discard(self) -> None:
        """Delete the snapshot."""
        self.disk.generations.pop(self.generation, None)

    def take_over(self, old: Store) -> tuple[Store, State, list[int]]:
        """Install the snapshot in place of the old store."""
        self.installer.installed(self.rows)
        return self.disk.take_over(self.generation)
