"""One member's Raft log in memory: the entries after a base index, and how far they are durable.

Changes gather until `take` returns them as one persist; the persist's sequence then tells which
entries are durable. A truncated entry is no longer durable.
"""

from collections import deque
from collections.abc import Iterable, Sequence

from net.raft.replicator import Entry

COUNT_MAX = 1 << 12
"""Most entries that `count_within` looks at."""


class RaftLog:
    """The entries from `base_index` + 1 on. Each method costs O(1) unless it says otherwise."""

    __slots__ = (
        "_entries", "_fresh", "_truncated", "_unsynced", "base_index", "base_term", "durable",
        "last_index", "size_bytes",
    )  # fmt: skip

    def __init__(self, base: tuple[int, int], entries: Iterable[Entry]) -> None:
        self.base_index, self.base_term = base
        self._entries = list(entries)
        self.last_index = self.base_index + len(self._entries)
        """Index of the newest entry; the base index of an empty log."""
        self._unsynced: deque[tuple[int, int, int | None]] = deque()
        """(sequence, last index that it makes durable, index that it truncates from)."""
        self._fresh: list[Entry] = []
        """Entries that are in no persist yet."""
        self._truncated: int | None = None
        """Index from which the next persist must truncate the journal; None if it need not."""
        self.durable = self.last_index
        """Index of the newest entry that is durable."""
        self.size_bytes = sum(len(entry.payload) for entry in self._entries)

    @property
    def last_term(self) -> int:
        """Term of the newest entry; the base term of an empty log."""
        return self._entries[-1].term if self._entries else self.base_term

    @property
    def last(self) -> tuple[int, int]:
        """Index and term of the newest entry; the base's of an empty log."""
        entries = self._entries
        if entries:
            newest = entries[-1]
            return newest.index, newest.term
        return self.base_index, self.base_term

    def __len__(self) -> int:
        """Return the number of entries."""
        return len(self._entries)

    def entry_at(self, index: int) -> Entry | None:
        """Return the entry at an index; None if the log was cut after it or ends before it."""
        if self.base_index < index <= self.last_index:
            return self._entries[index - self.base_index - 1]
        return None

    def between(self, first: int, last: int) -> list[Entry]:
        """Return the entries from `first` to `last`, both included. The log must hold them all."""
        base = self.base_index
        return self._entries[first - base - 1 : last - base]

    def nth(self, position: int) -> Entry:
        """Return the entry at a position after the base, counted from 0."""
        return self._entries[position]

    def term_at(self, index: int) -> int:
        """Return the term at an index, the base included; 0 if the log does not hold it."""
        position = index - self.base_index - 1
        if position < 0:
            return self.base_term if position == -1 else 0
        return self._entries[position].term if position < len(self._entries) else 0

    def matches(self, index: int, term: int) -> bool:
        """Whether the log reaches an index and has no other term there (AppendEntries' check)."""
        if index > self.last_index:
            return False
        return index < self.base_index or self.term_at(index) == term

    def fresh_of(self, entries: Sequence[Entry]) -> Sequence[Entry]:
        """Return the tail of `entries` that the log lacks; `entries` have consecutive indexes.

        Entries that the log has must not truncate it: the message may be an old one. Cost
        O(entries that the log has).
        """
        held = 0
        for entry in entries:
            if entry.index > self.base_index and self.term_at(entry.index) != entry.term:
                break
            held += 1
        return entries[held:] if held else entries

    def count_within(self, first: int, size_bytes: int) -> int:
        """Return how many entries from `first` on fit into `size_bytes` together; at least one."""
        if first == self.last_index:
            return 1
        position = first - self.base_index - 1
        count = 1
        size = len(self._entries[position].payload)
        for entry in self._entries[position + 1 : position + COUNT_MAX]:
            size += len(entry.payload)
            if size > size_bytes:
                break
            count += 1
        return count

    def base_within(self, size_bytes: int) -> int:
        """Return where to cut the log so that the rest fits a size. Cost O(entries before that)."""
        index, excess_bytes = self.base_index, self.size_bytes - size_bytes
        for entry in self._entries:
            if excess_bytes <= 0:
                break
            index, excess_bytes = entry.index, excess_bytes - len(entry.payload)
        return index

    def retreat(self, index: int, term: int) -> int:
        """Return the newest index up to `index` whose term is at most `term`.

        A log with `term` at `index` may match this one there, but at no later index. Cost
        O(entries skipped).
        """
        index = min(index, self.last_index)
        while index > self.base_index and self.term_at(index) > term:
            index -= 1
        return index

    # Changes.

    def append(self, entry: Entry) -> None:
        """Append an entry; its index must be the next one."""
        self.last_index += 1
        assert entry.index == self.last_index, "INV-LOG-DENSE"
        self._entries.append(entry)
        self._fresh.append(entry)
        self.size_bytes += len(entry.payload)

    def truncate_from(self, index: int) -> None:
        """Remove the entries from an index on. Cost O(entries removed)."""
        position = index - self.base_index - 1
        self.size_bytes -= sum(len(entry.payload) for entry in self._entries[position:])
        del self._entries[position:]
        self.last_index = self.base_index + len(self._entries)
        self.durable = min(self.durable, index - 1)
        self._unsynced = deque(
            (each, min(upto, index - 1), truncated) for each, upto, truncated in self._unsynced
        )
        first_fresh = self._fresh[0].index if self._fresh else index + 1
        if index >= first_fresh:
            del self._fresh[index - first_fresh :]
        else:
            self._fresh.clear()
            self._truncated = index if self._truncated is None else min(self._truncated, index)

    def take(self, sequence: int) -> tuple[int | None, list[Entry]]:
        """Return the changes since the last call: (truncate from, entries to append).

        They are durable once `sequence` is.
        """
        taken = self._truncated, self._fresh
        self._truncated, self._fresh = None, []
        self._unsynced.append((sequence, self.last_index, taken[0]))
        return taken

    @property
    def has_changed(self) -> bool:
        """Whether there are entries to persist.

        A truncation is persisted with the entries that replace it.
        """
        return bool(self._fresh)

    def gate_of(self, index: int) -> int:
        """Return the sequence that makes an entry durable; 0 if it is. Call `take` before."""
        if index <= self.durable:
            return 0
        for sequence, upto, _ in self._unsynced:
            if upto >= index:
                return sequence
        return 0

    def persisted(self, sequence: int) -> None:
        """Note that every persist up to this sequence is durable."""
        while self._unsynced and self._unsynced[0][0] <= sequence:
            self.durable = max(self.durable, self._unsynced.popleft()[1])

    def withdraw(self, sequence: int) -> int:
        """Remove the entries of the persists from `sequence` on; return the last index kept.

        The next persist truncates them on disk as well, if they replaced other entries.
        """
        keep = self._take_back(sequence)
        position = keep - self.base_index
        self.size_bytes -= sum(len(entry.payload) for entry in self._entries[position:])
        del self._entries[position:]
        self.last_index = self.base_index + len(self._entries)
        self._fresh.clear()
        return keep

    def hold(self, sequence: int) -> int:
        """Put the entries of the persists from `sequence` on back for the next `take`.

        Return their size in bytes.
        """
        self._fresh = self._entries[self._take_back(sequence) - self.base_index :]
        return sum(len(entry.payload) for entry in self._fresh)

    def _take_back(self, sequence: int) -> int:
        """Forget the persists from `sequence` on, but not their truncations.

        Return the last index that the earlier persists write.
        """
        truncated = [] if self._truncated is None else [self._truncated]
        while self._unsynced and self._unsynced[-1][0] >= sequence:
            _, _, where = self._unsynced.pop()
            truncated += [] if where is None else [where]
        self._truncated = min(truncated, default=None)
        return max([self.durable, *(upto for _, upto, _ in self._unsynced)])

    def cut(self, index: int) -> bool:
        """Drop the entries up to an index; return whether there were any. Cost O(entries)."""
        count = index - self.base_index
        if count <= 0:
            return False
        self.base_term = self.term_at(index)
        self.base_index = index
        self.size_bytes -= sum(len(entry.payload) for entry in self._entries[:count])
        del self._entries[:count]
        self.last_index = index + len(self._entries)
        return True

    def restart(self, index: int, term: int) -> None:
        """Empty the log; it continues after this index (a snapshot's)."""
        self._entries.clear()
        self._unsynced.clear()
        self._fresh.clear()
        self._truncated = None
        self.base_index, self.base_term = index, term
        self.durable = self.last_index = index
        self.size_bytes = 0
