"""Linearizable reads (ReadIndex): gathered, sent in a common round, then waiting for the log.

    gathered      until the turn's end: all reads of a turn share one round
    under way     until the round's index is known: a quorum confirmed the leader after each
                  of the reads had arrived. Without a leader the round is not sent yet
    waiting       until that index is applied here

The request timeout ends a read in either of the last two.

INV-READ-FRESH: a read is answered at an index that was committed when it arrived, or later.
"""

from collections import deque
from collections.abc import Iterator, Sequence
from typing import overload

from core.events.inputs import QueryReceived


class PendingReads:
    """The pending linearizable reads of one member."""

    __slots__ = ("_gathered", "_under_way", "_unsent", "late_count", "newest", "waiting")

    def __init__(self, first: int) -> None:
        """Number the rounds from `first` + 1.

        The shell draws `first` at each start, so no number repeats: a leader may still answer a
        request from before a crash, whose index is too old for the reads of today.
        """
        self.newest = first
        """Number of the last round begun."""
        self.late_count = 0
        """How many rounds timed out without a confirmation."""
        self._gathered: list[QueryReceived] = []
        self._under_way: dict[int, list[QueryReceived]] = {}
        self._unsent: list[int] = []
        """Rounds that wait for a leader."""
        self.waiting: deque[tuple[int, list[QueryReceived], int]] = deque()
        """Reads whose index is not applied yet, with that index and the number of their round."""

    def gather(self, asked: QueryReceived) -> None:
        """Add a read to the next round."""
        self._gathered.append(asked)

    def has_new(self) -> bool:
        """Whether `begin` has a round to begin or to send."""
        return bool(self._gathered or self._unsent)

    @overload
    def begin(self, *, has_leader: bool) -> Sequence[int]: ...

    @overload
    def begin(self) -> int: ...

    def begin(self, *, has_leader: bool | None = None) -> Sequence[int] | int:
        """Begin a round with the gathered reads; return the numbers of the rounds to send now.

        Without `has_leader`, as in release 0.1.0: return the new round's number, or 0 if no read
        was gathered. The caller sends that round.
        """
        if has_leader is None:
            if not self._gathered:
                return 0
            self.begin(has_leader=False)
            return self._unsent.pop()
        if self._gathered:
            self.newest += 1
            self._under_way[self.newest] = self._gathered
            self._unsent.append(self.newest)
            self._gathered = []
        if not self._unsent or not has_leader:
            return ()
        unsent, self._unsent = self._unsent, []
        return unsent

    def ready(self, number: int, index: int, applied_index: int) -> list[QueryReceived]:
        """Handle a round's index: return the reads if it is applied, else keep them until it is."""
        reads = self._under_way.pop(number, [])
        if index <= applied_index:
            return reads
        self.waiting.append((index, reads, number))
        return []

    def applied(self, applied_index: int) -> Iterator[list[QueryReceived]]:
        """Yield the reads that can be answered once `applied_index` is applied."""
        waiting = self.waiting
        while waiting and waiting[0][0] <= applied_index:
            yield waiting.popleft()[1]

    def lose(self, number: int) -> list[QueryReceived]:
        """Remove a round and return its reads."""
        return self._under_way.pop(number, [])

    def lose_to(self, number: int) -> Iterator[QueryReceived]:
        """Remove all rounds up to a number and yield their reads: they timed out."""
        for each in [each for each in self._under_way if each <= number]:
            self.late_count += 1
            yield from self._under_way.pop(each)
        if late := [reads for _, reads, each in self.waiting if each <= number]:
            self.waiting = deque(each for each in self.waiting if each[2] > number)
            for reads in late:
                yield from reads

    def lose_all(self) -> Iterator[QueryReceived]:
        """Remove and yield all reads."""
        gathered, self._gathered = self._gathered, []
        under_way, self._under_way = self._under_way, {}
        waiting, self.waiting = self.waiting, deque()
        self._unsent = []
        for reads in (*(each[1] for each in waiting), *under_way.values(), gathered):
            yield from reads
