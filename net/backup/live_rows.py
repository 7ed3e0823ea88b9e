"""Chooses the rows that are left when a move drops history, as a compaction at the end would.

Rule: memory grows with the live keys and the newest revision, never with the rows that were seen.
The newest revision stays whole, deletions included, since a watch may begin at it.
"""

from collections.abc import Sequence
from itertools import chain

from net.store.batch import ChangeRow


class LiveRows:
    """The rows that are left of those seen so far."""

    def __init__(self) -> None:
        self._live: dict[bytes, int] = {}
        """The number of each live key's row."""
        self._revision = 0
        self._passing: list[int] = []
        """Deletions and replaced puts of the newest revision, which go when the next begins."""
        self._first = 0
        """The number of the newest revision's first row."""

    def add(self, rows: Sequence[ChangeRow]) -> tuple[list[ChangeRow], list[int]]:
        """Take the next rows. Return those that are left, and numbers of earlier ones that go."""
        gone: list[int] = []
        for number, revision, _, key, _, _, _, _, is_tombstone, _ in rows:
            if revision != self._revision:
                gone += self._passing
                self._revision, self._first, self._passing = revision, number, []
            if replaced := self._live.pop(key, 0):
                (gone if replaced < self._first else self._passing).append(replaced)
            if is_tombstone:
                self._passing.append(number)
            else:
                self._live[key] = number
        dropped = set(gone)
        left = [row for row in rows if row[0] not in dropped]
        return left, [number for number in gone if number < rows[0][0]]

    def numbers(self) -> set[int]:
        """Return the numbers of all rows that are left."""
        return set(chain(self._live.values(), self._passing))
