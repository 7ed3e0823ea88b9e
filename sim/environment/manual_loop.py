"""The shipped member loop without threads, sockets or a clock: its caller does the waiting.

No sync and no job ends before the caller says so, and each turn returns all of its output.
"""

from collections import deque
from collections.abc import Callable
from functools import partial

from core.events.effects import Notify, Reply
from net.etcd.maintenance import Maintenance
from net.event_loop.driver import Driver
from net.event_loop.driver_io import DriverInput, Io, Job
from net.event_loop.inbox import Inbox, JobRequest
from net.event_loop.member_loop import MemberLoop
from net.event_loop.ports import Peers
from net.event_loop.timers import NEVER_MS


class ManualHost:
    """Implements `net.event_loop.ports.Host`. `is_quick` decides each inline sync."""

    def __init__(self, driver: Driver, is_quick: Callable[[], bool] = bool) -> None:
        self.sync = 0
        """The batch whose sync has begun and not ended; 0 for none."""
        self.jobs: deque[JobRequest] = deque()
        """Jobs that have not run yet, in order."""
        self._driver = driver
        self._is_quick = is_quick
        self._durable: int | None = None
        self._results: deque[Callable[[], None]] = deque()

    @property
    def has_results(self) -> bool:
        """Whether a sync or a job has ended that the next turn will learn of."""
        return self._durable is not None or bool(self._results)

    def finish_sync(self) -> None:
        """End the sync under way, if there is one."""
        if self.sync:
            batch, self.sync = self.sync, 0
            self._driver.journal.sync()
            self._durable = batch

    def finish_job(self) -> None:
        """Run the oldest job."""
        job, done = self.jobs.popleft()
        self._results.append(partial(done, job.run()))

    def finish_all(self) -> None:
        """End the sync, and run all jobs."""
        self.finish_sync()
        while self.jobs:
            self.finish_job()

    def now_us(self) -> int:
        """Always 0: a turn takes no time."""
        return 0

    def sync_inline(self, batch: int) -> bool:
        """Sync now, if `is_quick` says so."""
        if not self._is_quick():
            return False
        self._driver.journal.sync()
        return True

    def start_sync(self, batch: int) -> None:
        """Keep the batch for `finish_sync`."""
        assert not self.sync, "two syncs at a time"
        self.sync = batch

    def start_job(self, job: Job, done: Callable[[object], None]) -> None:
        """Keep the job for `finish_job`."""
        self.jobs.append((job, done))

    def collect(self) -> int | None:
        """Deliver the results of jobs; return the batch that `finish_sync` made durable."""
        while self._results:
            self._results.popleft()()
        batch, self._durable = self._durable, None
        return batch

    def flush(self) -> None:
        """Do nothing: output reaches the caller with the end of the turn."""

    def close(self) -> None:
        """End the sync and run the jobs, as threads do before they stop."""
        self.finish_all()


class Recorder:
    """Implements `net.event_loop.ports.Clients`: keeps the output, and lets maintenance go on."""

    def __init__(self, maintenance: Maintenance | None) -> None:
        self.replies: list[Reply] = []
        self.notices: list[Notify] = []
        self.io = Io()
        """Of the last turn."""
        self._maintenance = maintenance

    def begin_turn(self, now_ms: int) -> None:
        """Forget the last turn's output."""
        self.replies, self.notices = [], []

    def deliver(self, io: Io, took_us: int) -> None:
        """Keep answers and watch events."""
        self.replies += io.replies
        self.notices += io.notices

    def end_turn(self, io: Io, now_ms: int) -> int:
        """Keep the rest of the output."""
        self.io = io
        if self._maintenance is not None:
            if io.has_news or io.transferred:
                self._maintenance.took_turn(io)
            self._maintenance.pump(now_ms)
        return NEVER_MS

    def close(self) -> None:
        """Close the maintenance."""
        if self._maintenance is not None:
            self._maintenance.close()


class ManualLoop:
    """A member loop on a `ManualHost`, with the inbox of `maintenance` if there is one."""

    def __init__(
        self,
        driver: Driver,
        *,
        maintenance: Maintenance | None = None,
        peers: Peers | None = None,
        inbox: Inbox | None = None,
        is_quick: Callable[[], bool] = bool,
    ) -> None:
        self.driver = driver
        self.host = ManualHost(driver, is_quick)
        self.inbox = (inbox or Inbox()) if maintenance is None else maintenance.inbox
        self.recorder = Recorder(maintenance)
        self._loop = MemberLoop(driver, self.host, self.inbox, self.recorder, peers)

    def turn(self, now_ms: int, *inputs: DriverInput) -> Io:
        """Take a turn; return its `Io`, with all answers and watch events in it."""
        self.inbox.inputs.extend(inputs)
        self._loop.turn(now_ms)
        io = self.recorder.io
        io.replies, io.notices = self.recorder.replies, self.recorder.notices
        return io

    def settle(self, now_ms: int, *inputs: DriverInput) -> list[Reply]:
        """Take turns, and end each sync and job, until none is left; return the answers."""
        io = self.turn(now_ms, *inputs)
        replies = io.replies
        while True:
            self.host.finish_all()
            if not (self.host.has_results or io.busy or self.inbox.inputs):
                return replies
            io = self.turn(now_ms)
            replies += io.replies

    def close(self) -> None:
        """End the sync and the jobs under way, and close maintenance and peers."""
        self._loop.close()
