"""The index of the journal: which packs it holds, and where.

12 bytes a pack in memory, no payloads, no I/O. Indexes are contiguous from `first_index` to
`last_index` (INV-JOURNAL-CONTIGUOUS); terms are stored as runs.
"""

from array import array
from bisect import bisect_right
from typing import NamedTuple

import attrs

from core.model.ids import Index, Term


@attrs.define
class Run:
    """The live packs of one segment: a contiguous range, or none (then `first` is undefined)."""

    segment: int
    first: int = 0
    highest: int = 0
    """Highest index ever written to the segment, truncated or not: limits when it may be
    dropped."""
    offsets: "array[int]" = attrs.Factory(lambda: array("Q"))
    seeds: "array[int]" = attrs.Factory(lambda: array("I"))


class Place(NamedTuple):
    segment: int
    offset: int
    seed: int


class Log:
    """The live packs. Of the pack before the first, `base`, only index and term are known."""

    __slots__ = ("_base", "_runs", "_term_starts", "_terms", "last_index")

    def __init__(self, base_index: Index, base_term: Term) -> None:
        self._base = base_index
        self.last_index = base_index
        self._runs: list[Run] = []
        self._term_starts: list[int] = [base_index]
        self._terms: list[Term] = [base_term]

    @property
    def first_index(self) -> Index:
        return Index(self._base + 1)

    def term_at(self, index: int) -> Term:
        """Return the term of a live pack, or of the one before the first."""
        assert self._base <= index <= self.last_index, "INV-JOURNAL-CONTIGUOUS"
        return self._terms[bisect_right(self._term_starts, index) - 1]

    def locate(self, index: int) -> Place:
        assert self._base < index <= self.last_index, "INV-JOURNAL-CONTIGUOUS"
        for run in reversed(self._runs):
            if run.offsets and run.first <= index:
                at = index - run.first
                return Place(run.segment, run.offsets[at], run.seeds[at])
        raise AssertionError("INV-JOURNAL-CONTIGUOUS")

    def begin_segment(self, number: int) -> None:
        """Make this the segment of all following packs."""
        assert not self._runs or number > self._runs[-1].segment, "INV-JOURNAL-GENERATION"
        self._runs.append(Run(number))

    def add(self, index: Index, term: Term, offset: int, seed: int) -> None:
        """Add a pack that was written to the newest segment."""
        assert index == self.last_index + 1, "INV-JOURNAL-CONTIGUOUS"
        run = self._runs[-1]
        if not run.offsets:
            run.first = index
        run.offsets.append(offset)
        run.seeds.append(seed)
        if index > run.highest:
            run.highest = index
        self.last_index = index
        if term != self._terms[-1]:
            self._terms.append(term)
            self._term_starts.append(index)

    def truncate_from(self, index: Index, *, term_before: Term) -> None:
        """Remove the packs from `index` on.

        Below the first one, the log is empty after `index` - 1.
        """
        if index <= self._base:
            self.restart(Index(index - 1), term_before)
            return
        if index > self.last_index:
            return
        for run in reversed(self._runs):
            if run.offsets and run.first < index:
                del run.offsets[index - run.first :]
                del run.seeds[index - run.first :]
                break
            del run.offsets[:]
            del run.seeds[:]
        while self._term_starts[-1] >= index:
            del self._term_starts[-1], self._terms[-1]
        self.last_index = Index(index - 1)

    def restarts(self, index: Index, term: Term) -> bool:
        """Return whether a snapshot mark at (index, term) restarts the log."""
        if index > self.last_index:
            return True
        return index >= self._base and self.term_at(index) != term

    def restart(self, index: Index, term: Term) -> None:
        """Remove all packs; the next one is `index` + 1."""
        for run in self._runs:
            del run.offsets[:]
            del run.seeds[:]
        self._base = self.last_index = index
        self._term_starts, self._terms = [index], [term]

    def droppable(self, index: Index) -> int | None:
        """Return the oldest segment if it is not the newest and has no pack above `index`."""
        if len(self._runs) < 2 or self._runs[0].highest > index:
            return None
        return self._runs[0].segment

    def drop_oldest(self) -> None:
        run = self._runs.pop(0)
        if not run.offsets:
            return
        last = run.first + len(run.offsets) - 1
        term = self.term_at(last)
        keep = bisect_right(self._term_starts, last)
        self._term_starts[:keep] = [last]
        self._terms[:keep] = [term]
        self._base = Index(last)
