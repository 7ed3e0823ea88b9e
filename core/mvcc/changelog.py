"""The change log: every change from the compact revision to the head, by revision.

An entry is one `Version`, or a tuple of them if a revision changed several keys. Entries lie in
chunks of 1024 revisions: reading a revision takes two look-ups, and dropping a prefix frees whole
chunks. Each entry also records the bytes that a compaction at or after its revision frees, so the
account of resident bytes after a compaction is a sum of chunk totals. INV-REV-DENSE.
"""

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Sequence
from operator import attrgetter

from core.model.limits import CHANGE_CHUNK_REVISIONS
from core.model.records import Version

Entry = Version | tuple[Version, ...] | list[Version]
"""A tuple becomes a list when one of its changes is exchanged or dropped."""

_number = attrgetter("number")
_SHIFT = CHANGE_CHUNK_REVISIONS.bit_length() - 1
_MASK = CHANGE_CHUNK_REVISIONS - 1


class _Chunk:
    """1024 revisions: their entries, and the bytes that each one frees."""

    __slots__ = ("buried", "buried_total", "entries", "superseded", "superseded_total")

    def __init__(self, offset: int) -> None:
        self.entries: list[Entry | None] = [None] * offset
        self.superseded = array("q", bytes(8 * offset))
        self.buried = array("q", bytes(8 * offset))
        self.superseded_total = 0
        self.buried_total = 0


class ChangeLog:
    """Changes by revision. Appended at the head, dropped at the tail."""

    __slots__ = ("_chunks", "_newest", "first", "last")

    def __init__(self) -> None:
        self._chunks: dict[int, _Chunk] = {}
        self._newest: _Chunk | None = None
        self.first = 2
        """The oldest revision that may have an entry."""
        self.last = 1
        """The newest revision appended; `first` - 1 when there is none."""

    def restart_at(self, revision: int) -> None:
        """Set the revision of an empty log's next entry; for loading a store."""
        assert not self._chunks, "INV-REV-DENSE"
        self.first = revision
        self.last = revision - 1

    def append(self, entry: Entry, superseded: int, buried: int) -> None:
        """Add the next revision's changes.

        `superseded`: size in bytes of the versions that they replace, freed once the compact
        revision reaches this one. `buried`: size of their tombstones, freed once it is later.
        """
        revision = self.last + 1
        chunk = self._newest
        if chunk is None or not revision & _MASK:
            chunk = self._newest = self._chunks[revision >> _SHIFT] = _Chunk(revision & _MASK)
        chunk.entries.append(entry)
        chunk.superseded.append(superseded)
        chunk.buried.append(buried)
        chunk.superseded_total += superseded
        chunk.buried_total += buried
        self.last = revision

    def extend(self, changes: Sequence[Version], superseded: list[int] | None = None) -> None:
        """Add revisions with one put each. `superseded`: as for `append`; None if all are 0."""
        if len(changes) == 1:  # A lone write (hot path): a third of the cost of the slices below.
            self.append(changes[0], superseded[0] if superseded else 0, 0)
            return
        done = 0
        while done < len(changes):
            revision = self.last + 1
            offset = revision & _MASK
            chunk = self._newest
            if chunk is None or not offset:
                chunk = self._newest = self._chunks[revision >> _SHIFT] = _Chunk(offset)
            part = changes[done : done + CHANGE_CHUNK_REVISIONS - offset]
            nothing = bytes(8 * len(part))
            chunk.entries += part
            if superseded is None:
                chunk.superseded.frombytes(nothing)
            else:
                sizes = superseded[done : done + len(part)]
                chunk.superseded.fromlist(sizes)
                chunk.superseded_total += sum(sizes)
            chunk.buried.frombytes(nothing)
            done += len(part)
            self.last += len(part)

    def at(self, revision: int) -> tuple[Version, ...]:
        """Return one revision's changes in order; empty if it is not in the log."""
        return tuple(self._entry(revision))

    def _entry(self, revision: int) -> Sequence[Version]:
        chunk = self._chunks.get(revision >> _SHIFT)
        if chunk is None:
            return ()
        offset = revision & _MASK
        entry = chunk.entries[offset] if offset < len(chunk.entries) else None
        if entry is None:
            return ()
        return (entry,) if isinstance(entry, Version) else entry

    def between(self, low: int, high: int) -> Iterator[Version]:
        """Yield the changes of revisions low..high inclusive, in order."""
        for revision in range(max(low, self.first), min(high, self.last) + 1):
            entry = self._chunks[revision >> _SHIFT].entries[revision & _MASK]
            if entry is None:
                continue
            if isinstance(entry, Version):
                yield entry
            else:
                yield from entry

    def after(self, revision: int, number: int, count: int) -> list[Version]:
        """Return the first `count` changes beyond the number `number`, from `revision` on.

        They may begin and end within a revision. Cost O(count + log revisions).
        """
        revision = self._reaching(max(revision, self.first), number + 1)
        first = self._entry(revision)
        begin = bisect_right(first, number, key=_number)
        found = list(first[begin : begin + count])
        revision += 1
        while len(found) < count and revision <= self.last:
            offset = revision & _MASK
            entries = self._chunks[revision >> _SHIFT].entries[offset : offset + count - len(found)]
            revision += len(entries)
            for entry in entries:
                if isinstance(entry, Version):
                    found.append(entry)
                elif entry and len(found) < count:
                    found += entry[: count - len(found)]
        return found[:count]

    def entries_from(self, revision: int, count: int) -> tuple[list[Entry | None], "array[int]"]:
        """Return up to `count` entries from a revision of the log on, and their `superseded`."""
        entries: list[Entry | None] = []
        superseded = array("q")
        while len(entries) < count and (at := revision + len(entries)) <= self.last:
            chunk, begin = self._chunks[at >> _SHIFT], at & _MASK
            end = begin + count - len(entries)
            entries += chunk.entries[begin:end]
            superseded += chunk.superseded[begin:end]
        return entries, superseded

    def count_from(self, revision: int) -> int:
        """Return the number of changes from an uncompacted revision to the head. O(1)."""
        first, last = self._entry(max(revision, self.first)), self._entry(self.last)
        return last[-1].number - first[0].number + 1 if first and last else 0

    def slice_end(self, low: int, count: int) -> int:
        """Return the revision with the `count`th change from revision `low` on, or the head."""
        low = max(low, self.first)
        first = self._entry(low)
        return min(self._reaching(low, first[0].number + count - 1) if first else low, self.last)

    def _reaching(self, low: int, number: int) -> int:
        """Return the first revision from `low` on with this change or a later one."""

        def last_number(revision: int) -> int:
            entry = self._entry(revision)
            return entry[-1].number if entry else 0

        for near in (low, low + 1):  # A cursor goes on where it was.
            if near <= self.last and last_number(near) >= number:
                return near
        return low + bisect_left(range(low, self.last + 1), number, key=last_number)

    def exchange(self, version: Version) -> None:
        """Replace a change by an equal version, such as its delta, if the log still has it."""
        revision = version.mod
        if revision < self.first:
            return
        entries = self._chunks[revision >> _SHIFT].entries
        if isinstance(entries[revision & _MASK], Version):
            entries[revision & _MASK] = version
            return
        changes = self._as_list(revision)
        place = bisect_left(changes, version.number, key=_number)
        if place < len(changes) and changes[place].number == version.number:
            changes[place] = version

    def forget_through(self, change: Version) -> None:
        """Drop a change and all before it, also within its revision."""
        changes = self._as_list(change.mod)
        del changes[: bisect_right(changes, change.number, key=_number)]
        self.forget_before(change.mod if changes else change.mod + 1)

    def _as_list(self, revision: int) -> list[Version]:
        entries = self._chunks[revision >> _SHIFT].entries
        entry = entries[revision & _MASK]
        if not isinstance(entry, list):
            entry = entries[revision & _MASK] = list(self._entry(revision))
        return entry

    def replace(self, revision: int, entry: tuple[Version, ...]) -> None:
        """Replace the changes of a revision by those that a compaction at it keeps."""
        chunk = self._chunks[revision >> _SHIFT]
        chunk.entries[revision & _MASK] = entry

    def freed_bytes(self, compact_from: int, compact_to: int) -> int:
        """Return the bytes that a move of the compact revision frees.

        That is the sum of `superseded` over (from, to], and of `buried` over [from, to). Cost
        O(revisions / 1024 + 1024).
        """
        return self._sum(compact_from + 1, compact_to + 1, buried=False) + self._sum(
            compact_from, compact_to, buried=True
        )

    def forget_before(self, revision: int) -> None:
        """Drop the entries below `revision`; whole chunks are freed."""
        low = self.first
        for number in range(low >> _SHIFT, revision >> _SHIFT):
            gone = self._chunks.pop(number, None)
            if gone is self._newest:
                self._newest = None
        chunk = self._chunks.get(revision >> _SHIFT)
        if chunk is not None:
            begin = max(low, (revision >> _SHIFT) << _SHIFT)
            chunk.entries[begin & _MASK : revision & _MASK] = [None] * (revision - begin)
        self.first = max(self.first, revision)

    def _sum(self, begin: int, end: int, *, buried: bool) -> int:
        begin = max(begin, self.first)
        end = min(end, self.last + 1)
        total = 0
        while begin < end:
            number = begin >> _SHIFT
            chunk = self._chunks[number]
            chunk_end = min(end, (number + 1) << _SHIFT)
            whole = not begin & _MASK and chunk_end == (number + 1) << _SHIFT
            if whole:
                total += chunk.buried_total if buried else chunk.superseded_total
            else:
                part = chunk.buried if buried else chunk.superseded
                stop = (begin & _MASK) + (chunk_end - begin)
                total += sum(part[begin & _MASK : stop])
            begin = chunk_end
        return total
