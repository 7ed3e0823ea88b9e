"""Counts keys, versions, bytes and writes by resource and by limited prefix, off the write path.

A cursor follows the change log in slices. It begins at the compact revision, and so finds all old
versions. The keys that were live before it began are found by a scan in key order; until that ends,
a change adjusts the live counts only if the scan has passed its key.

Nothing here is replicated or hashed. INV-COUNTS-EXACT.
"""

from bisect import bisect_right
from collections.abc import Sequence
from itertools import groupby
from operator import attrgetter

from core.model.limits import KEY_COST_BYTES, VERSION_COST_BYTES
from core.model.records import Version
from core.mvcc.index import KeyIndex
from core.mvcc.state import NOT_COMPACTED, State
from core.mvcc.superseded import framed_size
from core.quotas.accounts import Accounts, Cell
from core.quotas.limits import UNLIMITED_BYTES
from core.quotas.usual_counts import count_puts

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
        self._room_bytes = UNLIMITED_BYTES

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

    def step(self) -> int:
        """Do one slice; return the least room that an account had after a change in it."""
        state, self._room_bytes = self._state, UNLIMITED_BYTES
        if not self.is_current:
            self._follow()
        if self.is_current and self._scan_from is not None:
            self._scan(self._scan_from)
        is_done = self.is_current and self.is_complete
        self.due_at = state.change_count + WAITING_CHANGES if is_done else 0
        if self._compact_revision < state.compact_revision < self._revision:
            self._compact(state.compact_revision)
        return self._room_bytes

    def _follow(self) -> None:
        log, cells, is_complete = self._state.changes, self.accounts.by_directory, self.is_complete
        first, left, at = max(self._revision, log.first), SLICE_CHANGES, 0
        entries, superseded = log.entries_from(first, left)
        while at < len(entries):
            if is_complete:
                at, room_bytes = count_puts(entries, superseded, at, cells)
                self._room_bytes = min(self._room_bytes, room_bytes)
            entry = entries[at] if at < len(entries) else None
            if isinstance(entry, Version):
                self.take(entry)
            elif entry and (left := self._take_part(entry, left)) < 0:
                return
            at += 1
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
        cell.wrote(size)
        if self._scan_from is None or change.key < self._scan_from:
            keys = -1 if change.is_tombstone else int(change.version == 1)
            grown_bytes = keys * (len(change.key) + KEY_COST_BYTES) - replaced_bytes
            self._grow(cell, keys, grown_bytes if change.is_tombstone else grown_bytes + size)

    def _scan(self, start: bytes) -> None:
        index, cell_of = self._state.index, self.accounts.cell_of
        versions = index.versions_from(start, SLICE_KEYS + 1)
        has_more = len(versions) > SLICE_KEYS
        del versions[SLICE_KEYS:]
        for cell, group in groupby(versions, lambda version: cell_of(version.key)):
            sizes = [len(version.key) + len(version.framed) for version in group]
            self._grow(cell, len(sizes), sum(sizes) + len(sizes) * _KEY_AND_VERSION_BYTES)
        self._scan_from = versions[-1].key + b"\0" if has_more else None

    def _grow(self, cell: Cell, keys: int, grown_bytes: int) -> None:
        self._room_bytes = min(self._room_bytes, cell.grow(keys, grown_bytes))

    def _compact(self, revision: int) -> None:
        self._compact_revision = revision
        for cell in self.accounts.cells.values():
            cell.replaced.compact(revision)
            cell.buried.compact(revision)


def _is_replaced_at_once(index: KeyIndex, tombstone: Version) -> bool:
    """Whether the command that deleted a key put it again: see `core.mvcc.writes`."""
    older = index.history.get(tombstone.key, ())
    place = bisect_right(older, tombstone.number, key=_number)
    successor = older[place] if place < len(older) else index.live.get(tombstone.key)
    return successor is not None and successor.mod == tombstone.mod
