"""Decides whether this member's disk keeps up, from the age of the writes that are not durable yet.

A member gives up leading only if a majority without it finished a late write long before. If it is
alone, or all disks are slow, no other member would do better. Its requests wait on, because their
clients may have no other member. After half the request timeout it *stands aside*, and fails them:
a client that has another member gets the other half for that one.

    from                     to           when
    any                      PAUSED       a write is late, and the others were much quicker with it
    PAUSED                   LEFT_BEHIND  that write is half as old as a request may become
    LEFT_BEHIND              RECOVERING   that no longer holds
    PAUSED                   SLOW         that no longer holds; for one election timeout
    RECOVERING               LEFT_BEHIND  in place of PAUSED
    RECOVERING, for one      SLOW         a write is late: older than an election timeout
      election timeout,      HUNG         a write is older than a request may become
      or any other           KEEPS_UP     no write was late for as long as the last one took

The driver calls `look` at each tick, so this adds no cost to a write.
"""

from collections import deque

from attrs import define

from core.model.settings import NodeConfig
from net.event_loop.pending_syncs import PendingSyncs
from net.raft.replicator import DiskState, Replicator

ALONE_ELECTION_MS = 1_000
ALONE_REQUEST_MS = 7_000
"""A member without peers has neither timeout; it judges its disk by their defaults."""
SLOWER_TIMES = 3
"""How many times longer than the others this member must take. On equal disks a write takes one to
two syncs, as it may have to wait for the one under way."""
TICKS_MIN = 4
"""A write is late only after so many ticks: a paused process must not look like a slow disk."""
WRITES_MAX = 256
"""Limit of the open writes whose age is tracked."""


@define
class _Write:
    """The batch that was the newest at one tick."""

    batch: int
    index: int
    """The last index of the log then."""
    seen_ms: int
    others_ms: int | None = None
    """How long it took until a majority without this member had it; None while none has."""


class DiskDelay:
    """The state of the journal's disk. Owned by the driver."""

    __slots__ = (
        "_behind_ms", "_clock_ms", "_election_ms", "_last_tick_ms", "_request_ms", "_slow_until_ms",
        "_syncs", "_writes", "state",
    )  # fmt: skip

    def __init__(self, syncs: PendingSyncs, config: NodeConfig) -> None:
        self.state = DiskState.KEEPS_UP
        self._syncs = syncs
        self._election_ms = config.election_timeout_ms or ALONE_ELECTION_MS
        self._request_ms = config.request_timeout_ms or ALONE_REQUEST_MS
        self._writes: deque[_Write] = deque()
        self._last_tick_ms = 0
        self._clock_ms = 0
        """A clock that stops while the process is paused. All other times here are on it."""
        self._behind_ms = -self._election_ms
        """When the state was last `LEFT_BEHIND`."""
        self._slow_until_ms = 0

    @property
    def waited_ms(self) -> int:
        """Age of the oldest write that was not durable at the last look; 0 without one."""
        return self._clock_ms - self._writes[0].seen_ms if self._writes else 0

    @property
    def is_quiet(self) -> bool:
        """Whether the state cannot change before the next write."""
        return not self._syncs.waiting and self.state is DiskState.KEEPS_UP

    def look(self, now_ms: int, engine: Replicator, last_index: int) -> DiskState:
        """Update the state, and return it. `last_index` is the journal's last index."""
        self._clock_ms += min(now_ms - self._last_tick_ms, self._election_ms // TICKS_MIN)
        self._last_tick_ms = now_ms
        self._follow_writes(engine, last_index)
        self.state = self._next_state()
        return self.state

    def _follow_writes(self, engine: Replicator, last_index: int) -> None:
        writes, waiting = self._writes, self._syncs.waiting
        while writes and (not waiting or writes[0].batch < waiting[0][0]):
            writes.popleft()
        if writes and (held := engine.held_by_others) > engine.durable_index:
            for write in writes:
                if write.others_ms is None and write.index <= held:
                    write.others_ms = self._clock_ms - write.seen_ms
        newest = self._syncs.appended
        if waiting and len(writes) < WRITES_MAX and not (writes and writes[-1].batch == newest):
            writes.append(_Write(newest, last_index, self._clock_ms))

    def _next_state(self) -> DiskState:
        clock_ms, waited_ms = self._clock_ms, self.waited_ms
        if waited_ms >= self._election_ms:
            if self._is_left_behind():
                if 2 * waited_ms < self._request_ms and not self.state.stands_aside:
                    self._slow_until_ms = max(self._slow_until_ms, clock_ms + self._election_ms)
                    return DiskState.PAUSED
                self._behind_ms = clock_ms
                return DiskState.LEFT_BEHIND
            # A candidate on an equally slow disk needs this long for its votes: do not disturb it.
            grace_ms = min(waited_ms, self._request_ms)
            self._slow_until_ms = max(self._slow_until_ms, clock_ms + grace_ms)
        if clock_ms - self._behind_ms < self._election_ms:
            return DiskState.RECOVERING
        if waited_ms >= self._request_ms:
            return DiskState.HUNG
        return DiskState.SLOW if clock_ms < self._slow_until_ms else DiskState.KEEPS_UP

    def _is_left_behind(self) -> bool:
        """Whether the others were done `SLOWER_TIMES` as fast, or one request timeout earlier."""
        others_ms = self._writes[0].others_ms
        if others_ms is None:
            return False
        return self.waited_ms >= min(SLOWER_TIMES * others_ms, others_ms + self._request_ms)
