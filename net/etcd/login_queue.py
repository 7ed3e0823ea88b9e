"""Lets logins through to the check of their password, and slows down guessing.

Attempts with one user name from one address form a series. After `FREE_FAILURES` wrong passwords in
a row its attempts are checked one at a time, each after a delay that doubles; a right password ends
the series. So a guess costs up to `DELAY_MS_MAX`, however many are sent at once, and clients on
other machines are not held up. A wrong password that is only repeated is no guess, and adds no
delay: workers with an old password share their address with those that have the new one. Time is
passed in.
"""

from collections import OrderedDict, deque
from collections.abc import Callable
from typing import NamedTuple

from attrs import define, field

AT_ONCE_MAX = 8
"""Attempts of one series that are checked at the same time, before one of them fails."""
WAITING_MAX = 100
"""Most attempts that wait in a series that is slowed down."""
BURST_MAX = 500
"""Most attempts that wait in any other series: after a restart all clients log in at once."""
ALL_WAITING_MAX = 1_000
"""Most attempts that wait in all series together."""
SERIES_MAX = 10_000
FREE_FAILURES = 3
WRONG_KEPT = 8
DELAY_MS_MIN = 250
DELAY_MS_MAX = 1_000
"""Less than etcdctl's dial timeout of 2 s, which includes the login."""


class Source(NamedTuple):
    """What the attempts of a series have in common."""

    address: str
    user: str


@define(eq=False, repr=False)
class _Series:
    failures: int = 0
    under_way: int = 0
    not_before_ms: int = 0
    wrong: tuple[int, ...] = ()
    """Fingerprints of its last wrong passwords."""
    is_starting: bool = False
    """Whether its attempts are being started. One of them may end at once."""
    waiting: deque[Callable[[], None]] = field(factory=deque[Callable[[], None]])


class LoginQueue:
    """The attempts to log in to one member."""

    def __init__(self) -> None:
        self._series: OrderedDict[Source, _Series] = OrderedDict()
        """In the order of their last attempts."""
        self.delayed: dict[Source, _Series] = {}
        """The series with waiting attempts."""
        self._waiting = 0

    def enter(self, source: Source, check: Callable[[], None], now_ms: int) -> bool:
        """Queue an attempt; `check` runs when it may start. False if the queue is full."""
        series = self._series.setdefault(source, _Series())
        self._series.move_to_end(source)
        is_full = self._waiting >= ALL_WAITING_MAX and not _may_start(series, now_ms)
        waiting_max = WAITING_MAX if series.failures >= FREE_FAILURES else BURST_MAX
        if is_full or len(series.waiting) >= waiting_max:
            return False
        series.waiting.append(check)
        self._waiting += 1
        self.delayed[source] = series
        self._start_waiting(source, series, now_ms)
        self._forget_oldest()
        return True

    def is_repeated(self, source: Source, fingerprint: int) -> bool:
        """Whether a slowed series has had this wrong password already.

        Ask only when its turn has come: else wrong passwords of others could be guessed at once.
        """
        series = self._series.get(source)
        is_slowed = series is not None and series.failures >= FREE_FAILURES
        return series is not None and is_slowed and fingerprint in series.wrong

    def checked(
        self, source: Source, *, is_right: bool | None, now_ms: int, fingerprint: int = 0
    ) -> int:
        """Note the result of a check; return how many have failed in a row.

        None: the attempt ended without a check.
        """
        series = self._series.setdefault(source, _Series())
        series.under_way = max(0, series.under_way - 1)
        if is_right:
            series.failures = series.not_before_ms = 0
        elif is_right is False:
            series.failures += 1
            if fingerprint not in series.wrong:
                series.wrong = (*series.wrong[1 - WRONG_KEPT :], fingerprint)
            if series.failures >= FREE_FAILURES:
                doublings = min(series.failures - FREE_FAILURES, 8)
                series.not_before_ms = now_ms + min(DELAY_MS_MIN << doublings, DELAY_MS_MAX)
        self._start_waiting(source, series, now_ms)
        if not (series.failures or series.under_way or series.waiting):
            self._series.pop(source, None)  # An attempt that ended at once may have done so.
        return series.failures

    def tick(self, now_ms: int) -> None:
        """Check the attempts whose delay is over."""
        for source, series in list(self.delayed.items()):
            self._start_waiting(source, series, now_ms)

    def next_due_ms(self) -> int | None:
        """Return when `tick` has something to do; None: not before a check has ended."""
        due = [each.not_before_ms for each in self.delayed.values() if not each.under_way]
        return min(due, default=None)

    def _start_waiting(self, source: Source, series: _Series, now_ms: int) -> None:
        if series.is_starting:
            return
        series.is_starting = True
        while series.waiting and _may_start(series, now_ms):
            series.under_way += 1
            self._waiting -= 1
            series.waiting.popleft()()
        series.is_starting = False
        if not series.waiting:
            self.delayed.pop(source, None)

    def _forget_oldest(self) -> None:
        while len(self._series) > SERIES_MAX:
            source, series = next(iter(self._series.items()))
            if series.waiting or series.under_way:
                return
            del self._series[source]


def _may_start(series: _Series, now_ms: int) -> bool:
    at_once = 1 if series.failures >= FREE_FAILURES else AT_ONCE_MAX
    return series.under_way < at_once and now_ms >= series.not_before_ms
