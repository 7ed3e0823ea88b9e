"""Lets costly requests into a member's turns a few at a time, so that their pauses do not add up.

The limits of admission hold for one transaction. But a pack is applied in one turn, and so are the
reads of one ReadIndex round. Once the requests under way amount to `TURN_WORK_MAX`, further costly
ones wait in the order of their arrival, while all others pass.

A write needs several turns, and would meet a long request in each. So the line rests after one.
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

_REST_TICKS = 2
"""The first tick is overdue after a long request, so the rest lasts from it to the second."""


class _Postponed(NamedTuple, Generic[R]):
    request: R
    size_bytes: int
    since_ms: int


class Pacer(Generic[R]):
    """One queue of costly requests. Work is in the unit of `core.mvcc.weight.work_of`."""

    __slots__ = (
        "_is_releasing", "_line_bytes", "_proposed_work", "_rest_ticks", "_waiting", "line",
        "proposed", "turn_work",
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
        self._line_bytes = 0
        self._is_releasing = False
        self._rest_ticks = 0

    def is_due(self) -> bool:
        """Whether a request that waits may begin, or takes too much memory."""
        return bool(self.line) and (self._line_bytes > POSTPONED_BYTES_MAX or self._has_room(0))

    def lets_in(self, request: R, content: Put | Txn, now_ms: int) -> bool:
        """Whether a request may begin now. If not, it waits for `release` or `refusals`."""
        if self._is_releasing or (not self.line and self._has_room(self.turn_work)):
            return True
        size_bytes = memory_bytes(content)
        self.line.append(_Postponed(request, size_bytes, now_ms))
        self._line_bytes += size_bytes
        return False

    def count(self, work: int, sequence: int | None = None) -> None:
        """Count the work of a request that has begun; of a proposal, until it has an outcome."""
        if sequence is None:
            self.turn_work += work
            self._rest_after(work)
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
        """Whether it rests, or may have to soon. An idle member must skip no tick then."""
        return bool(self._rest_ticks) or self._proposed_work >= LONG_WORK_MIN

    def tick(self) -> None:
        """Count one tick of the rest after a long request."""
        self._forget_ended()
        self._rest_ticks = max(0, self._rest_ticks - 1)

    def refusals(self, now_ms: int) -> Iterator[Reply]:
        """Answer the requests that have waited too long, and the newest beyond the memory."""
        line = self.line
        while line and now_ms - line[0].since_ms >= POSTPONED_MS_MAX:
            yield Reply(self._dequeued(line.popleft()).token, TOO_MANY_REQUESTS)
        while self._line_bytes > POSTPONED_BYTES_MAX:
            yield Reply(self._dequeued(line.pop()).token, TOO_MANY_REQUESTS)

    def _dequeued(self, postponed: _Postponed[R]) -> R:
        self._line_bytes -= postponed.size_bytes
        return postponed.request

    def _has_room(self, turn_work: int) -> bool:
        self._forget_ended()
        return not self._rest_ticks and max(turn_work, self._proposed_work) < TURN_WORK_MAX

    def _forget_ended(self) -> None:
        """Stop counting the proposals that have an outcome, once their work matters."""
        if self._proposed_work >= TURN_WORK_MAX:
            for sequence in [each for each in self.proposed if each not in self._waiting]:
                self._proposed_work -= (work := self.proposed.pop(sequence))
                self._rest_after(work)

    def _rest_after(self, work: int) -> None:
        if work >= LONG_WORK_MIN:
            self._rest_ticks = _REST_TICKS
