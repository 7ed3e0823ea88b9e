"""In-memory models of journal and store for tier 1, with the methods that the driver uses.

They guarantee the same durability as the real ones, and no more. After a crash unsynced batches of
the journal may be lost from some batch on, each as a whole. The store may lose its newest
transactions, but never an earlier one without the later ones. A new life reads what is durable.
"""

from collections.abc import Sequence
from random import Random

from attrs import define, field

from core.model.ids import Index, Term
from core.model.members import configuration, from_rows
from core.mvcc.loading import Facts, Row, load
from core.mvcc.state import NOT_COMPACTED, State
from net.disk import DiskFull
from net.journal import (
    HARD_STATE,
    PACK,
    SNAPSHOT_MARK,
    STORE_SWITCH,
    Frame,
    HardState,
    SnapshotMark,
    StoreSwitch,
)
from net.raft.replicator import Configuration, Entry
from net.store.batch import AuthRow, Batch
from sim.environment.platter import Survival

RESERVE_BATCHES = 20
"""Number of batches that fit into the reserve when the disk is full."""
LOADED_ROWS = 512
"""Number of rows that a start reads at a time."""


class EndedError(OSError):
    """The running member was ended at a faultpoint. The rest of its turn is skipped."""


class DiskError(OSError):
    """The disk failed, so the member must end."""


@define
class LogImage:
    """The content of a journal: packs after a base index, and the newest frame of other kinds."""

    base_index: int = 0
    base_term: int = 0
    entries: list[Entry] = field(factory=list[Entry])
    hard: HardState | None = None
    switch: StoreSwitch | None = None

    @property
    def last_index(self) -> int:
        """Index of the newest pack; the base index if there is none."""
        return self.base_index + len(self.entries)

    def take(self, frame: Frame) -> None:
        """Apply one frame."""
        if frame.type == PACK:
            assert frame.index == self.last_index + 1, "INV-JOURNAL-CONTIGUOUS"
            self.entries.append(Entry(frame.index, frame.term, frame.payload))
        elif frame.type == HARD_STATE:
            self.hard = HardState.of(frame)
        elif frame.type == STORE_SWITCH:
            self.switch = StoreSwitch.of(frame)
        elif frame.type == SNAPSHOT_MARK:
            mark = SnapshotMark.of(frame)
            if mark.index > self.last_index or self.term_at(mark.index) not in (None, mark.term):
                self.entries.clear()
                self.base_index, self.base_term = mark.index, mark.term

    def term_at(self, index: int) -> int | None:
        """Return the term of a pack; None before the base."""
        if index == self.base_index:
            return self.base_term
        if index < self.base_index:
            return None
        return self.entries[index - self.base_index - 1].term

    def truncate_from(self, index: int) -> None:
        """Remove the packs from an index on."""
        del self.entries[max(0, index - self.base_index - 1) :]

    def drop_to(self, index: int) -> None:
        """Remove the packs up to an index."""
        count = min(index, self.last_index) - self.base_index
        if count > 0:
            self.base_term = self.entries[count - 1].term
            self.base_index += count
            del self.entries[:count]


@define
class _Batch:
    """The frames of one batch, and the truncation that precedes them."""

    truncate_from: int | None
    frames: Sequence[Frame]

    def enter(self, image: LogImage) -> None:
        if self.truncate_from is not None:
            image.truncate_from(self.truncate_from)
        for frame in self.frames:
            image.take(frame)


class JournalModel:
    """One life of a journal. The `LogImage` persists between lives."""

    def __init__(self, durable: LogImage) -> None:
        self.durable = durable
        self.is_full = False
        self._reserve = 0
        self._unsynced: list[_Batch] = []
        self._appended = 0
        self._synced = 0
        self._truncated: int | None = None
        self._last_index = durable.last_index

    wants_preparation = False

    @property
    def first_index(self) -> int:
        """Index of the oldest pack that is kept."""
        return self.durable.base_index + 1

    @property
    def last_index(self) -> int:
        """Index of the newest pack, durable or not."""
        return self._last_index

    def append(self, frames: Sequence[Frame]) -> None:
        """Append a batch. Raises DiskFull if neither the disk nor the reserve has space."""
        if self.is_full and any(frame.type == PACK for frame in frames):
            if not self._reserve:
                raise DiskFull("journal")
            self._reserve -= 1
        batch = _Batch(self._truncated, frames)
        self._truncated = None
        self._unsynced.append(batch)
        self._appended += 1
        for frame in frames:
            if frame.type == PACK:
                assert frame.index == self._last_index + 1, "INV-JOURNAL-CONTIGUOUS"
                self._last_index = frame.index
            elif frame.type == SNAPSHOT_MARK:
                self._last_index = frame.index

    def sync_began(self) -> int:
        """Return the position up to which a sync that begins now makes batches durable."""
        return self._appended

    def synced(self, upto: int) -> None:
        """Complete a sync that began at `upto`."""
        count = upto - self._synced
        for batch in self._unsynced[:count]:
            batch.enter(self.durable)
        del self._unsynced[:count]
        self._synced = max(self._synced, upto)

    def sync(self) -> None:
        """Make all batches durable at once."""
        self.synced(self._appended)

    def truncate_from(self, index: int) -> None:
        """Remove the packs from an index on. This becomes durable with the next batch."""
        if index <= self._last_index:
            self._last_index = index - 1
            self._truncated = index

    def drop_to(self, index: int) -> None:
        """Remove the packs up to an index, which the store has durably."""
        self.durable.drop_to(index)

    def term_at(self, index: Index) -> Term:
        """Return the term of a durable pack, or of the one before the first."""
        term = self.durable.term_at(index)
        assert term is not None, "INV-JOURNAL-CONTIGUOUS"
        return Term(term)

    def read_some(
        self, first: Index, last: Index, size_bytes: int
    ) -> Sequence[tuple[Index, Term, bytes]]:
        """Return the first durable pack from `first` to `last`, and as many more as fit."""
        base = self.durable.base_index
        assert base < first <= last <= self.durable.last_index, "INV-JOURNAL-CONTIGUOUS"
        found: list[tuple[Index, Term, bytes]] = []
        for entry in self.durable.entries[first - base - 1 : last - base]:
            size_bytes -= len(entry.payload)
            if size_bytes < 0 and found:
                break
            found.append((Index(entry.index), Term(entry.term), entry.payload))
        return found

    def read(self, first: Index, last: Index) -> Sequence[tuple[Index, Term, bytes]]:
        """Return the written packs from `first` to `last`, at least one."""
        written = self.image()
        base = written.base_index
        assert base < first <= last <= written.last_index, "INV-JOURNAL-CONTIGUOUS"
        entries = written.entries[first - base - 1 : last - base]
        return [(Index(each.index), Term(each.term), each.payload) for each in entries]

    def seal(self) -> None:
        """Do nothing: a seal only helps to find damage, which this model does not have."""

    def may_grow(self) -> bool:
        """Whether the disk has room."""
        return not self.is_full

    def give_up_reserve(self) -> None:
        """Free space for a few more batches."""
        self._reserve = RESERVE_BATCHES

    def spare_room(self, sparing: bool) -> None:
        """Does nothing: the model has no spare segments."""

    def prepare_next(self) -> bool:
        """Does nothing: the model has no spare segments."""
        return False

    def image(self) -> LogImage:
        """Return a copy of everything written, durable or not, like a copy of the files."""
        durable = self.durable
        found = LogImage(
            durable.base_index,
            durable.base_term,
            list(durable.entries),
            durable.hard,
            durable.switch,
        )
        for batch in self._unsynced:
            batch.enter(found)
        return found

    def crash(self, survival: Survival, chance: Random) -> None:
        """End this life. Some unsynced batches may have become durable."""
        keep = _survivors(len(self._unsynced), survival, chance)
        for batch in self._unsynced[:keep]:
            batch.enter(self.durable)
        self._unsynced.clear()


@define
class Rows:
    """The content of a store at one applied index."""

    index: int = 0
    term: int = 0
    revision: int = 1
    compact_revision: int = NOT_COMPACTED
    last_number: int = 0
    chain_hash: int = 0
    changes: dict[int, Row] = field(factory=dict[int, Row])
    leases: dict[int, tuple[int, int]] = field(factory=dict[int, tuple[int, int]])
    alarms: tuple[tuple[int, int], ...] = ()
    members: tuple[tuple[int, bytes], ...] = ()
    auth: dict[tuple[str, str], AuthRow] = field(factory=dict[tuple[str, str], AuthRow])

    def take(self, batch: Batch) -> None:
        """Apply one transaction."""
        assert batch.index >= self.index, "INV-STORE-FORWARD"
        self.index, self.term = batch.index, batch.term
        self.revision, self.compact_revision = batch.revision, batch.compact_revision
        for row in batch.changes:
            self.changes[row[0]] = row
            self.last_number = row[0]
        for number in batch.dead:
            self.changes.pop(number, None)
        for lease_id, ttl_s, granted in batch.leases_put:
            self.leases[lease_id] = (ttl_s, granted)
        for lease_id in batch.leases_gone:
            self.leases.pop(lease_id, None)
        if batch.alarms is not None:
            self.alarms = tuple(batch.alarms)
        if batch.members is not None:
            self.members = tuple(batch.members)
        for name in batch.auth_gone:
            self.auth.pop(name, None)
        self.auth.update((row[:2], row) for row in batch.auth_put)
        if batch.chain_hash is not None:
            self.chain_hash = int.from_bytes(batch.chain_hash, "big")

    def copy(self) -> "Rows":
        """Return an independent copy."""
        return Rows(
            self.index,
            self.term,
            self.revision,
            self.compact_revision,
            self.last_number,
            self.chain_hash,
            dict(self.changes),
            dict(self.leases),
            self.alarms,
            self.members,
            dict(self.auth),
        )

    def state(self) -> tuple[State, list[int]]:
        """Load the state as a start does. Also returns the numbers of rows that can be deleted."""
        rows = self.ordered()
        chunks = (rows[at : at + LOADED_ROWS] for at in range(0, len(rows), LOADED_ROWS))
        return load(self.facts(), chunks)

    def ordered(self) -> list[Row]:
        """Return the changes in order of their numbers."""
        return [self.changes[number] for number in sorted(self.changes)]

    def facts(self) -> Facts:
        """Return all other tables."""
        return Facts(
            self.index,
            self.term,
            self.revision,
            self.compact_revision,
            self.last_number,
            self.chain_hash,
            [(lease, *found) for lease, found in sorted(self.leases.items())],
            list(self.alarms),
            self.members,
            sorted(self.auth.values()),
        )

    @property
    def configuration(self) -> Configuration:
        """The cluster's configuration, as an engine uses it."""
        return configuration(from_rows(self.members)[0])

    @property
    def size_bytes(self) -> int:
        """Approximate size of a copy."""
        values = sum(len(row[9] or b"") for row in self.changes.values())
        return 200 + 100 * len(self.changes) + 40 * len(self.leases) + values


class StoreModel:
    """One life of a store.

    `Rows` persists between lives; `generation` is its number in the journal.
    """

    commits_us = ()
    """No commit takes time."""

    def __init__(self, durable: Rows, generation: int) -> None:
        self.durable = durable
        self.generation = generation
        self.batches: list[Batch] = []
        """Committed transactions that are not durable yet."""
        self.applied = (durable.index, durable.term)
        self.is_closed = False

    def write(self, batch: Batch) -> None:
        """Commit one transaction."""
        assert not self.is_closed, "a write to a closed store"
        self.batches.append(batch)
        self.applied = (batch.index, batch.term)

    def stage(self, batch: Batch, count: int) -> bool:
        """Always False: this model takes a batch of any size at once."""
        return False

    def size_bytes(self) -> int:
        """Return the approximate size of a snapshot."""
        return self.durable.size_bytes

    def has_long_wal(self) -> bool:
        """Return False: the model's WAL has no file."""
        return False

    def unmoved_bytes(self) -> int:
        """Return the number of packs that are not durable yet.

        This model counts packs instead of bytes.
        """
        return self.applied[0] - self.durable.index

    def wal_used_bytes(self) -> int:
        """Always 0: this model has no WAL."""
        return 0

    def checkpoint(self) -> int:
        """Make everything durable. Returns the applied index."""
        for batch in self.batches:
            self.durable.take(batch)
        self.batches.clear()
        return self.durable.index

    durable_applied = checkpoint

    def snapshot(self) -> Rows:
        """Return a copy of everything committed."""
        rows = self.durable.copy()
        for batch in self.batches:
            rows.take(batch)
        return rows

    def crash(self, survival: Survival, chance: Random) -> None:
        """End this life. The newest transactions may be lost."""
        keep = _survivors(len(self.batches), survival, chance)
        for batch in self.batches[:keep]:
            self.durable.take(batch)
        self.batches.clear()
        self.is_closed = True


def _survivors(count: int, survival: Survival, chance: Random) -> int:
    """Return how many unsynced writes survive, counted from the oldest."""
    if survival == "none":
        return 0
    return count if survival == "all" else chance.randrange(count + 1)
