"""Starts costly requests a few at a time, so that together they do not block the member's loop.

The limits of admission hold for one transaction. But a pack is applied in one turn, and so are the
reads of one ReadIndex round. Once the requests under way amount to `TURN_WORK_MAX`, further costly
ones wait in the order of their arrival, while all others pass.

A write needs several turns, and a long request in each would delay it several times. So after a
long request the queue pauses for a tick.
"""

from collections import deque
from collections.abc import Container, Iterator
from typing import Generic, NamedTuple, TypeVar

from core.events.effects import Reply
from core.events.inputs import CommandReceived, QueryReceived
from core.model.errors import TOO_MANY_REQUESTS
from core.model.limits import LONG_WORK_MIN, POSTPONED_BYTES_MAX, POSTPONED_MS_MAX, TURN_WORK_MAX
from core.model.operations import Put, Txn
from core.mvcc.weight import memory_bytes

R = TypeVar("R", CommandReceived, QueryReceived)

_PAUSE_TICKS = 2
"""Ticks of the pause. The first is already overdue when a long request ends."""


class _Postponed(NamedTuple, Generic[R]):
    request: R
    size_bytes: int
    since_ms: int


class Pacer(Generic[R]):
    """One queue of costly requests. Work is in the unit of `core.mvcc.weight.work_of`."""

    __slots__ = (
        "_is_releasing",
        "_pause_ticks",
        "_proposed_work",
        "_queued_bytes",
        "_waiting",
        "line",
        "proposed",
        "turn_work",
    )  # fmt: skip

    def __init__(self, waiting: Container[int] = ()) -> None:
        """`waiting`: the sequence numbers of this member's proposals without an outcome."""
        self.proposed: dict[int, int] = {}
        """The work of proposals by sequence number: all pending ones, and some that have ended."""
        self._waiting = waiting
        self._proposed_work = 0
        self.turn_work = 0
        """The work done without a proposal since the last release, or since a turn began."""
        self.line: deque[_Postponed[R]] = deque()
        self._queued_bytes = 0
        self._is_releasing = False
        self._pause_ticks = 0

    def is_due(self) -> bool:
        """Whether a waiting request may begin, or the queue exceeds its memory limit."""
        return bool(self.line) and (self._queued_bytes > POSTPONED_BYTES_MAX or self._has_room(0))

    def lets_in(self, request: R, content: Put | Txn, now_ms: int) -> bool:
        """Whether a request may begin now. If not, it waits for `release` or `refusals`."""
        if self._is_releasing or (not self.line and self._has_room(self.turn_work)):
            return True
        size_bytes = memory_bytes(content)
        self.line.append(_Postponed(request, size_bytes, now_ms))
        self._queued_bytes += size_bytes
        return False

    def count(self, work: int, sequence: int | None = None) -> None:
        """Count the work of a request that began. A proposal's counts until it has an outcome."""
        if sequence is None:
            self.turn_work += work
            self._pause_after(work)
        else:
            self._proposed_work += work - self.proposed.get(sequence, 0)
            self.proposed[sequence] = work

    def release(self) -> Iterator[R]:
        """Yield the requests that may begin in a new turn. The caller starts each in order."""
        self.turn_work, self._is_releasing = 0, True
        while self.line and self._has_room(self.turn_work):
            yield self._dequeued(self.line.popleft())
        self._is_releasing = False

    def needs_ticks(self) -> bool:
        """Whether the queue pauses, or may soon. An idle member must skip no tick then."""
        return bool(self._pause_ticks) or self._proposed_work >= LONG_WORK_MIN

    def tick(self) -> None:
        """Count one tick of the pause after a long request."""
        self._forget_ended()
        self._pause_ticks = max(0, self._pause_ticks - 1)

    def refusals(self, now_ms: int) -> Iterator[Reply]:
        """Refuse requests that have waited too long, and the newest beyond the memory limit."""
        line = self.line
        while line and now_ms - line[0].since_ms >= POSTPONED_MS_MAX:
            yield Reply(self._dequeued(line.popleft()).token, TOO_MANY_REQUESTS)
        while self._queued_bytes > POSTPONED_BYTES_MAX:
            yield Reply(self._dequeued(line.pop()).token, TOO_MANY_REQUESTS)

    def _dequeued(self, postponed: _Postponed[R]) -> R:
        self._queued_bytes -= postponed.size_bytes
        return postponed.request

    def _has_room(self, turn_work: int) -> bool:
        self._forget_ended()
        return not self._pause_ticks and max(turn_work, self._proposed_work) < TURN_WORK_MAX

    def _forget_ended(self) -> None:
        """Stop counting the proposals that have an outcome, once the sum reaches the limit."""
        if self._proposed_work >= TURN_WORK_MAX:
            for sequence in [each for each in self.proposed if each not in self._waiting]:
                self._proposed_work -= (work := self.proposed.pop(sequence))
                self._pause_after(work)

    def _pause_after(self, work: int) -> None:
        if work >= LONG_WORK_MIN:
            self._pause_ticks = _PAUSE_TICKS
