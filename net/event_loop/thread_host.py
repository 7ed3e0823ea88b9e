"""The host of a member loop in a process with helper threads and a reactor."""

from collections.abc import Callable
from contextlib import ExitStack
from typing import Protocol

from net.event_loop.driver import Driver
from net.event_loop.driver_io import Job
from net.faultpoint import faultpoint
from net.transport.syncer import HelperJobs, HelperSync


class Helpers(Protocol):
    """Creates the helpers that sync the journal and run slow jobs: threads, or simulated ones.

    `wake` may be called from any thread; it makes the reactor run a turn.
    """

    def __call__(
        self, sync: Callable[[], object], wake: Callable[[], None]
    ) -> tuple[HelperSync, HelperJobs]: ...


class ThreadHost:
    """Implements `net.event_loop.ports.Host`. Creating it starts the threads."""

    def __init__(
        self,
        driver: Driver,
        *,
        helpers: Helpers,
        password_helper: Callable[[Callable[[], None]], HelperJobs],
        now_us: Callable[[], int],
        wake: Callable[[], None],
        flush: Callable[[], None],
    ) -> None:
        """`wake` makes the reactor run a turn; `flush` makes it send the output of all codecs."""
        self.now_us = now_us
        self.flush = flush
        self._driver = driver
        self._wake = wake
        self._password_helper = password_helper
        self._password_jobs: HelperJobs | None = None
        """Started with the first password, so that no other job waits for bcrypt."""
        self._syncer, self._jobs = helpers(self._sync_journal, wake)

    def sync_inline(self, batch: int) -> bool:
        """Sync in this thread, if the sync thread is idle and recent syncs were quick."""
        if not self._syncer.here(batch):
            return False
        self._syncer.reached()  # The loop learns it now, and must not be told again.
        return True

    def start_sync(self, batch: int) -> None:
        """Have the sync thread make the journal durable."""
        self._syncer.request(batch)

    def start_job(self, job: Job, done: Callable[[object], None]) -> None:
        """Queue a job for its thread."""
        helper = self._jobs
        if job.kind == "password":
            helper = self._password_jobs = self._password_jobs or self._password_helper(self._wake)
        helper.submit(job.run, lambda result: done(result.unwrap()))

    def collect(self) -> int | None:
        """Pass the results of finished jobs on; return the batch that became durable, if any."""
        batch = self._syncer.reached()
        self._jobs.deliver()
        if self._password_jobs is not None:
            self._password_jobs.deliver()
        return batch

    def close(self) -> None:
        """Stop the threads, once they have done what they were given."""
        with ExitStack() as ends:
            for helper in (self._password_jobs, self._jobs, self._syncer):
                if helper is not None:
                    ends.callback(helper.close)

    def _sync_journal(self) -> None:
        began_us = self.now_us()
        faultpoint("sync.before")
        self._driver.journal.sync()
        faultpoint("sync.after")
        self._driver.metrics.wal_fsync_us.observe(self.now_us() - began_us)
