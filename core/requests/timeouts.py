"""Request timeouts, and the time without a leader, for a member of a cluster of several.

Times are milliseconds of the member's clock, passed in. Requests are numbered in order, so one
mark a tick gives the minimum age of all requests before it.
"""

from collections import deque
from typing import NamedTuple

NO_LEADER_ELECTIONS = 3
"""Election timeouts without a leader after which streams with `hasleader` end, as in etcd.

A member whose disk hangs waits as long: kube-apiserver lists everything again when its watches end.
"""


class TimedOut(NamedTuple):
    """The numbers of the newest proposal, ReadIndex round, and forwarded request (`question`)."""

    sequence: int
    round: int
    question: int


class RequestTimeouts:
    """Records when requests were made, and when the leader was lost. A limit of 0: none."""

    __slots__ = (
        "_aside_ms", "_election_ms", "_leaderless_ms", "_marked_ms", "_marks", "_request_ms",
    )  # fmt: skip

    def __init__(self, *, request_ms: int, election_ms: int) -> None:
        self._request_ms = request_ms
        self._election_ms = election_ms
        self._marks: deque[tuple[int, TimedOut]] = deque()
        self._leaderless_ms: int | None = 0
        self._aside_ms: int | None = None
        self._marked_ms = -1
        """Time of the last call of `mark`: what was due by then has been handled."""

    def mark(self, now_ms: int, asked: TimedOut) -> None:
        """Record the newest request numbers; call `overdue` and `is_leaderless` afterwards."""
        self._marked_ms = now_ms
        if self._request_ms and (not self._marks or self._marks[-1][1] != asked):
            self._marks.append((now_ms, asked))

    def overdue(self, now_ms: int) -> TimedOut | None:
        """Return the newest requests that have timed out since the last call; None without any."""
        found = None
        while self._marks and now_ms - self._marks[0][0] >= self._request_ms:
            found = self._marks.popleft()[1]
        return found

    def leader_known(self) -> None:
        """Record that there is a leader."""
        self._leaderless_ms = None

    def leader_lost(self, now_ms: int) -> None:
        """Record that there is no leader, as far as this member knows."""
        if self._leaderless_ms is None:
            self._leaderless_ms = now_ms

    def stands_aside(self, now_ms: int, *, is_aside: bool) -> None:
        """Record that the member begins or ceases to fail requests because its disk hangs."""
        self._aside_ms = now_ms if is_aside else None

    def is_leaderless(self, now_ms: int) -> bool:
        """Whether there was no leader for `NO_LEADER_ELECTIONS` election timeouts."""
        return self._has_lasted(self._leaderless_ms, now_ms)

    def ends_watches(self, now_ms: int) -> bool:
        """Whether watches with `hasleader` end: the leader was lost, or the disk hung, long ago."""
        return self.is_leaderless(now_ms) or self._has_lasted(self._aside_ms, now_ms)

    def _has_lasted(self, since_ms: int | None, now_ms: int) -> bool:
        limit_ms = self._election_ms * NO_LEADER_ELECTIONS
        return bool(limit_ms) and since_ms is not None and now_ms - since_ms >= limit_ms

    def wants_leader(self) -> bool:
        """Whether there is no leader, in a cluster that needs one."""
        return bool(self._election_ms) and self._leaderless_ms is not None

    def next_due_ms(self) -> int | None:
        """Return when `overdue` or `is_leaderless` changes by time alone, in ms; None: never."""
        due = self._marks[0][0] + self._request_ms if self._marks else None
        if self._leaderless_ms is not None and self._election_ms:
            ends = self._leaderless_ms + self._election_ms * NO_LEADER_ELECTIONS
            # Later this was handled already: a new stream that needs a leader is refused at once.
            if ends > self._marked_ms and (due is None or ends < due):
                due = ends
        return due
