"""The numbers of the rows that one compaction made invisible: gathered, then taken in order.

Sorting half a million at once would block a turn for 0.1 s, so they are grouped by their high
bits, and `take` sorts one group at a time.
"""

from collections import defaultdict
from collections.abc import Iterable

_GROUP_SHIFT = 12


class DeadRows:
    """Row numbers. Add all of them before taking the first."""

    __slots__ = ("_groups", "_next", "_order")

    def __init__(self) -> None:
        self._groups = defaultdict[int, list[int]](list)
        self._order: list[int] = []
        self._next: list[int] = []

    def __bool__(self) -> bool:
        return bool(self._groups or self._next)

    def add(self, numbers: Iterable[int]) -> None:
        """Add numbers in any order."""
        groups = self._groups
        for number in numbers:
            groups[number >> _GROUP_SHIFT].append(number)

    def take(self, count: int) -> list[int]:
        """Remove and return the lowest `count` numbers, ascending."""
        self._order = self._order or sorted(self._groups, reverse=True)
        while self._order and len(self._next) < count:
            self._next += sorted(self._groups.pop(self._order.pop()))
        taken = self._next[:count]
        del self._next[:count]
        return taken
