"""Pacing: costly requests begin in order once there is room, and are refused at the limits."""

from itertools import count
from typing import Final

from core.events.inputs import CommandReceived
from core.model.errors import TOO_MANY_REQUESTS
from core.model.operations import Put
from core.mvcc.weight import memory_bytes
from core.requests import pacing
from core.requests.pacing import Pacer
from sim.fuzzers.fuzzer import Actions, Setting, same
from sim.fuzzers.state_fuzzer import StateFuzzer

_PUTS: Final = Put(b""), Put(b"", bytes(memory_bytes(Put(b""))))
"""The second takes twice the memory of the first."""


class PacingFuzzer(StateFuzzer):
    """One queue beside a list. All amounts are small, so that sums often equal a limit."""

    STEPS = 150

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._turn_max = self.limit(pacing, "TURN_WORK_MAX", 2, 4)
        self._long_min = self.limit(pacing, "LONG_WORK_MIN", 4, 6)
        self._bytes_max = self.limit(pacing, "POSTPONED_BYTES_MAX", 512, 1_024, 1 << 20)
        self._ms_max = self.limit(pacing, "POSTPONED_MS_MAX", 2, 6)
        self._waiting: set[int] = set()
        self._pacer = Pacer[CommandReceived](self._waiting)
        self._numbers = count(1)
        self._line: list[tuple[CommandReceived, int]] = []
        """Each request that waits, and since when."""
        self._proposed: dict[int, int] = {}
        self._turn_work = self._pause_ticks = self._now_ms = 0

    def actions(self) -> Actions:
        return {self._ask: 6, self._end: 3, self._release: 3, self._tick: 3, self._look: 4}

    def finish(self) -> None:
        self._now_ms += self._ms_max
        self._tick()

    def _ask(self) -> None:
        put = self.pick(*_PUTS)
        request = CommandReceived(next(self._numbers), put, memory_bytes(put))
        may_begin = not self._line and self._has_room(self._turn_work)
        same("it may begin", self._pacer.lets_in(request, put, self._now_ms), may_begin)
        if may_begin:
            self._begin()
        else:
            self._line.append((request, self._now_ms))

    def _begin(self) -> None:
        work = self.pick(1, 1, 2, 3, 4, 6)
        if self.odds(0.4):
            self.note("work without a proposal:", work)
            self._pacer.count(work)
            self._turn_work += work
            self._ended(work)
            return
        # The number of a refused proposal is used again.
        sequence = self.pick(0, next(self._numbers))
        self.note("proposal", sequence, "with work", work)
        self._waiting.add(sequence)
        self._pacer.count(work, sequence)
        self._proposed[sequence] = work

    def _end(self) -> None:
        self._waiting -= {each for each in sorted(self._waiting) if self.odds(0.6)}

    def _release(self) -> None:
        self._turn_work, released = 0, self._pacer.release()
        while self._line and self._has_room(self._turn_work):
            request, _ = self._line.pop(0)
            same("the next request", next(released, None), request)
            assert self._pacer.lets_in(request, _PUTS[0], 0), "a released request waits again"
            self._begin()
        same("requests without room", list(released), [])

    def _tick(self) -> None:
        self._now_ms += self.pick(0, 1, 1)
        self._pacer.tick()
        self._forget_ended()
        self._pause_ticks -= self._pause_ticks > 0
        late = [each for each in self._line if self._now_ms - each[1] >= self._ms_max]
        del self._line[: len(late)]
        while self._is_overfull():
            late.append(self._line.pop())
        due = [(request.token, TOO_MANY_REQUESTS) for request, _ in late]
        same("refusals", list(self._pacer.refusals(self._now_ms)), due)

    def _look(self) -> None:
        may_pause = sum(self._proposed.values()) >= self._long_min
        same("it needs ticks", self._pacer.needs_ticks(), self._pause_ticks > 0 or may_pause)
        is_due = bool(self._line) and (self._is_overfull() or self._has_room(0))
        same("a request is due", self._pacer.is_due(), is_due)

    def _is_overfull(self) -> bool:
        return sum(request.size_bytes for request, _ in self._line) > self._bytes_max

    def _has_room(self, turn_work: int) -> bool:
        self._forget_ended()
        works = turn_work, sum(self._proposed.values())
        return not self._pause_ticks and all(each < self._turn_max for each in works)

    def _forget_ended(self) -> None:
        if sum(self._proposed.values()) >= self._turn_max:
            for sequence in sorted(self._proposed.keys() - self._waiting):
                self._ended(self._proposed.pop(sequence))

    def _ended(self, work: int) -> None:
        if work >= self._long_min:
            self._pause_ticks = 2
