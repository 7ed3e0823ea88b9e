"""Counts keys, versions, bytes and writes by resource and by limited prefix, off the write path.

A cursor follows the change log in slices. It begins at the compact revision, and so finds all old
versions. The keys that were live before it began are found by a scan in key order; until that ends,
a change adjusts the live counts only if the scan has passed its key.

Nothing here is replicated or hashed. INV-COUNTS-EXACT.
"""

from bisect import bisect_right
from collections.abc import Collection, Sequence
from operator import attrgetter

from core.model.limits import KEY_COST_BYTES, VERSION_COST_BYTES
from core.model.records import Version
from core.mvcc.index import KeyIndex
from core.mvcc.state import NOT_COMPACTED, State
from core.mvcc.superseded import framed_size
from core.quotas.accounts import Account, Accounts, Cell

WAITING_CHANGES = 512
"""A slice is due once so many changes wait: before their versions become deltas."""
SLICE_CHANGES = 1024
"""Revisions of a slice, and changes of those of its revisions that have several."""
SLICE_KEYS = 2048

_KEY_AND_VERSION_BYTES = KEY_COST_BYTES + VERSION_COST_BYTES
_number = attrgetter("number")


class Counts:
    """The counts of one state. Its old versions must not be freed while `needs_compacted`."""

    def __init__(self, state: State, accounts: Accounts) -> None:
        self.accounts = accounts
        self.due_at = 0
        """`step` has work once the state's `change_count` reaches this number."""
        self.began_at = state.change_count
        self._state = state
        self._revision = max(state.compact_revision, state.changes.first)
        """The next revision to follow."""
        self._offset = 0
        """How many of its changes were followed."""
        self._scan_from: bytes | None = b""
        self._compact_revision = NOT_COMPACTED
        self._grown: set[Cell] = set()

    @property
    def is_complete(self) -> bool:
        """Whether the scan has ended, so that all keys are counted."""
        return self._scan_from is None

    @property
    def is_current(self) -> bool:
        """Whether the cursor has followed all changes."""
        return self._revision > self._state.revision

    @property
    def needs_compacted(self) -> bool:
        """Whether the newest compaction is not followed yet: the cursor reads what it frees."""
        return self._compact_revision < self._state.compact_revision

    def step(self) -> Collection[Account]:
        """Do one slice; return the accounts whose live bytes may have changed."""
        state = self._state
        if not self.is_current:
            self._follow()
        if self.is_current and self._scan_from is not None:
            self._scan(self._scan_from)
        is_done = self.is_current and self.is_complete
        self.due_at = state.change_count + WAITING_CHANGES if is_done else 0
        if self._compact_revision < state.compact_revision < self._revision:
            self._compact(state.compact_revision)
        return self._settle()

    def _follow(self) -> None:
        log, accounts = self._state.changes, self.accounts
        cached, grown, is_complete = accounts.by_directory.get, self._grown, self.is_complete
        first, left = max(self._revision, log.first), SLICE_CHANGES
        entries, superseded = log.entries_from(first, left)
        for entry, replaced_bytes in zip(entries, superseded, strict=True):
            if type(entry) is Version and is_complete and entry.version:
                # As `take` for a put that has a revision of its own, without a call (hot path).
                key = entry.key
                head, slash, _ = key.rpartition(b"/")
                cell = cached(head if slash else None) or accounts.cell_of(key)
                size = len(entry.framed) + VERSION_COST_BYTES
                cell.writes += 1
                cell.written_bytes += size
                if replaced_bytes:
                    old = cell.replaced
                    old.revisions.append(entry.mod)
                    old.sizes.append(replaced_bytes)
                    if size == replaced_bytes:
                        continue
                    cell.grown_bytes += size - replaced_bytes
                else:
                    cell.keys += 1
                    cell.grown_bytes += size + len(key) + KEY_COST_BYTES
                grown.add(cell)
            elif isinstance(entry, Version):
                self.take(entry)
            elif entry and (left := self._take_part(entry, left)) < 0:
                return
        self._revision = first + len(entries)

    def _take_part(self, changes: Sequence[Version], left: int) -> int:
        """Follow up to `left` more changes of one revision; return what is left of that number.

        It is negative if the cursor stays within the revision.
        """
        begin = self._offset
        for change in changes[begin : begin + left]:
            self.take(change)
        is_whole = begin + left >= len(changes)
        self._revision, self._offset = changes[0].mod, 0 if is_whole else begin + left
        return left - (len(changes) - begin)

    def take(self, change: Version) -> None:
        """Count the change at the cursor, of whatever kind."""
        index, cell = self._state.index, self.accounts.cell_of(change.key)
        size, replaced_bytes = framed_size(change) + VERSION_COST_BYTES, 0
        if change.version != 1 and (previous := index.before(change)) is not None:
            replaced_bytes = framed_size(previous) + VERSION_COST_BYTES
            cell.replaced.add(change.mod, replaced_bytes)
        if change.is_tombstone and _is_replaced_at_once(index, change):
            cell.replaced.add(change.mod, size)
        elif change.is_tombstone:
            cell.buried.add(change.mod + 1, size)
        if change.number <= self.began_at:
            return
        cell.writes += 1
        cell.written_bytes += size
        if self._scan_from is None or change.key < self._scan_from:
            keys = -1 if change.is_tombstone else int(change.version == 1)
            cell.keys += keys
            cell.grown_bytes += keys * (len(change.key) + KEY_COST_BYTES) - replaced_bytes
            cell.grown_bytes += 0 if change.is_tombstone else size
            self._grown.add(cell)

    def _scan(self, start: bytes) -> None:
        index, cell_of = self._state.index, self.accounts.cell_of
        low, high = index.positions(start, None)
        end = min(high, low + SLICE_KEYS)
        for version in index.versions_between(low, end):
            start = version.key
            cell = cell_of(start)
            cell.keys += 1
            cell.grown_bytes += len(start) + len(version.framed) + _KEY_AND_VERSION_BYTES
            self._grown.add(cell)
        self._scan_from = None if end == high else start + b"\0"

    def _compact(self, revision: int) -> None:
        self._compact_revision = revision
        for cell in self.accounts.cells.values():
            cell.replaced.compact(revision)
            cell.buried.compact(revision)

    def _settle(self) -> set[Account]:
        changed: set[Account] = set()
        for cell in self._grown:
            grown_bytes, cell.grown_bytes = cell.grown_bytes, 0
            cell.live_bytes += grown_bytes
            for account in cell.accounts:
                account.live_bytes += grown_bytes
            changed.update(cell.accounts)
        self._grown.clear()
        return changed


def _is_replaced_at_once(index: KeyIndex, tombstone: Version) -> bool:
    """Whether the command that deleted a key put it again: see `core.mvcc.writes`."""
    older = index.history.get(tombstone.key, ())
    place = bisect_right(older, tombstone.number, key=_number)
    successor = older[place] if place < len(older) else index.live.get(tombstone.key)
    return successor is not None and successor.mod == tombstone.mod
