"""Methods and attributes that `Driver` and its parts had in releases 0.1.0 and 0.1.1.

`core.old_paths` puts them into the classes. Trine itself uses `net.event_loop.member_loop`.
"""

from collections.abc import Callable, Sequence
from typing import Any

from attrs import evolve

from core.events.inputs import Committed
from core.model.answers import Answer
from net.event_loop.driver import Driver
from net.event_loop.driver_io import DriverInput, Io
from net.event_loop.metric_updates import count_sliced
from net.event_loop.pending_syncs import PendingSyncs
from net.raft.replicator import Persist, PersistRefused


def turn(self: Driver, now_ms: int, inputs: Sequence[DriverInput]) -> Io:
    """Take a whole turn, with the callbacks `sync_here` and `send_now`."""
    driver: Any = self
    io = self.begin_turn(now_ms, inputs)
    is_silent = not (io.sends or io.replies or io.notices)
    if io.is_lone and io.is_awaited and is_silent and driver.sync_here(io.sync):
        io.is_lone = io.is_awaited = False
        self.continue_turn(now_ms, io.sync)
    if (io.sends or io.replies or io.notices) and (io.is_lone or not io.sync):
        driver.send_now(io)
    self.end_turn(now_ms)
    return io


def replay(self: Any, committed: Committed) -> None:
    """Apply a pack that is durable from before the start."""
    self._io = Io()
    self._perform(self.node.step(committed), 0)
    if self.buffer.is_due(0):
        self.flush_now(0)


def append_batch(self: Any, persist: Persist, refused: int) -> bool:
    """Append one batch to the journal, or refuse it."""
    is_written: bool = self.writer.append_batch(persist, refused)
    if not is_written:
        self._raft_inputs.append(PersistRefused(persist.sequence))
        self._outbox.withdraw(persist.sequence)
    return is_written


def append_switch(self: Driver, generation: int, index: int, then: Callable[[], None]) -> bool:
    """Write the frame that makes another store generation the valid one; False: disk full."""
    return self.writer.append_switch(generation, index, then)


def answered(self: Any, answer: Answer, took_ms: int) -> None:
    """Of `MetricUpdates`: record the duration of a request that took several turns."""
    count_sliced(self._metrics, answer, took_ms)


def _set_full(self: Driver, is_full: bool) -> None:
    if is_full:
        self.space.started_on_reserve()
    else:
        self.space.freed()


def _set_clock(self: Any, clock_us: Callable[[], int]) -> None:
    self._clock_us = self.writer.clock_us = self._background.clock_us = clock_us


def _needs_thread(self: PendingSyncs) -> bool:
    return bool(self.waiting) and not self.is_syncing and not self.is_lone


def _hook(name: str) -> property:
    def change(self: Driver, hook: Any) -> None:
        self.space.hooks = evolve(self.space.hooks, **{name: hook})

    return property(lambda self: getattr(self.space.hooks, name), change)


def _callback(name: str, default: Callable[[object], object]) -> property:
    def current(self: Driver) -> object:
        return vars(self).get(name, default)

    def change(self: Driver, callback: object) -> None:
        vars(self)[name] = callback

    return property(current, change)


clock_us = property(lambda self: self.writer.clock_us, _set_clock)
disk_full = property(lambda self: self.space.is_full, _set_full)
is_reserve_gone = property(lambda self: self.space.is_reserve_gone)
needs_thread = property(_needs_thread)
on_disk_full = _hook("release_reserve")
on_standing_aside = _hook("report_unneeded")
send_now = _callback("send_now", lambda io: None)
sync_here = _callback("sync_here", lambda batch: False)
