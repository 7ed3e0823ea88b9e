"""The loop of a member: production, both tiers of the simulator and the tests run this one.

The driver decides, and the loop carries its decisions to the host, the clients and the peers. A
turn has this order:

    1. Collect finished syncs and jobs, the inbox, and the messages of peers.
    2. The driver proposes, appends to the journal, and applies.
    3. Sync the journal: in the background, or inline for a lone batch, which is then applied.
       A follower applies older entries only now: its leader waits for that sync.
    4. Send messages and answers, so that others work during step 5.
    5. The driver does its housekeeping: the store, and a slice of long work.
    6. Send what that produced, and start jobs.
"""

from collections.abc import Callable
from contextlib import ExitStack
from functools import partial

from net.disk import DiskFull
from net.event_loop.driver import Driver
from net.event_loop.driver_io import DriverInput, Io, Job, JobDone, PeerMessage, Synced
from net.event_loop.inbox import Inbox, JobRequest
from net.event_loop.metric_updates import MetricUpdates, OnLeader
from net.event_loop.ports import Clients, Host, Peers
from net.faultpoint import faultpoint
from net.store.errors import StoreClosed, StoreDamaged


class MemberLoop:
    """Runs the turns of one member, from its start to its stop. `peers` is None if it is alone."""

    def __init__(
        self,
        driver: Driver,
        host: Host,
        inbox: Inbox,
        clients: Clients,
        peers: Peers | None = None,
        on_leader: OnLeader | None = None,
        on_news: Callable[[], None] = lambda: None,
    ) -> None:
        """`on_news` is called after each turn with a tick, a new role or a change of members."""
        self.driver = driver
        self.inbox = inbox
        self._host = host
        self._clients = clients
        self._peers = peers
        self._on_news = on_news
        self._metric_updates = MetricUpdates(driver, driver.metrics, on_leader)
        self._synced_batch: int | None = None
        """A batch that was synced inline, and that the driver learns of in the next turn."""
        self._began_us = 0

    def turn(self, now_ms: int) -> int:
        """Process everything that waits; return when the next turn is due without new input.

        An exception from it ends the member.
        """
        driver, host, peers, waiting = self.driver, self._host, self._peers, self.inbox.inputs
        self._clients.begin_turn(now_ms)
        batch, self._synced_batch = host.collect() or self._synced_batch, None
        inputs: list[DriverInput] = [*waiting] if batch is None else [Synced(batch), *waiting]
        waiting.clear()
        if peers is not None:
            inputs += peers.take(now_ms)
        self._began_us = host.now_us()
        io = driver.begin_turn(now_ms, inputs)
        if io.sync:
            self._sync(io, now_ms)
        if driver.unapplied:
            driver.apply_rest(now_ms)
        if io.sends or io.replies or io.notices:
            self._send(io)
            host.flush()
        driver.end_turn(now_ms)
        driver.metrics.turn_us.observe(host.now_us() - self._began_us)
        if io.sends or io.replies or io.notices:
            self._send(io)
        due_ms = self._clients.end_turn(io, now_ms)
        if io.has_news or driver.buffer.put_count or driver.buffer.delete_count:
            self._metric_updates.turn()
            if io.has_news:
                self._on_news()
        for job in io.jobs:
            self._start_job(job, partial(self._report_job, job.kind))
        if peers is not None:
            if io.snapshots:
                peers.send_snapshots(io.snapshots)
            if peers.jobs:
                self._start_jobs(peers.jobs)
            if (peers_ms := peers.due_ms) is not None and peers_ms < due_ms:
                due_ms = peers_ms
        if self.inbox.jobs:
            self._start_jobs(self.inbox.jobs)
        if io.busy or waiting:
            return now_ms
        return due_ms if due_ms < io.next_deadline_ms else io.next_deadline_ms

    def close(self) -> None:
        """Finish the syncs and jobs under way; then close what they use."""
        with ExitStack() as ends:
            for part in (self._peers, self._clients, self._host):  # Closed in reverse order.
                if part is not None:
                    ends.callback(part.close)

    def _sync(self, io: Io, now_ms: int) -> None:
        """Sync a lone batch inline if the host can; leave all else to a sync in the background.

        Two switches between threads and a second turn would cost as much as a small write.
        """
        host, batch = self._host, io.sync
        if not io.is_lone:
            host.start_sync(batch)
            return
        if io.sends or io.replies or io.notices:
            # Followers sync at the same time, and no read waits for this write.
            self._send(io)
            host.flush()
        if not host.sync_inline(batch):
            host.start_sync(batch)
        elif not io.is_awaited:
            # The leader must wait for a follower anyway, and handles both in that turn.
            self._synced_batch = batch
        else:
            if self._peers is not None and (acknowledgements := self.driver.release(batch)):
                self._send_messages(acknowledgements)
                host.flush()
            self.driver.continue_turn(now_ms, batch)
            if io.sync:
                host.start_sync(io.sync)

    def _send(self, io: Io) -> None:
        """Pass on the messages, answers and watch events that the turn has produced so far."""
        if io.sends:
            self._send_messages(io.sends)
            io.sends = []
        if io.replies or io.notices:
            self._clients.deliver(io, self._host.now_us() - self._began_us)
            io.replies, io.notices = [], []

    def _send_messages(self, messages: list[PeerMessage]) -> None:
        if self._peers is not None:
            faultpoint("send.before")
            self._peers.send(messages)
            faultpoint("send.after")

    def _start_jobs(self, waiting: list[JobRequest]) -> None:
        requests = waiting.copy()
        waiting.clear()
        for job, then in requests:
            self._start_job(job, then)

    def _start_job(self, job: Job, then: Callable[[object], None]) -> None:
        began_us = self._host.now_us()

        def done(result: object) -> None:
            took_us = self._host.now_us() - began_us
            # A job in steps returns False until its last one.
            self._metric_updates.job_took(job.kind, took_us, is_done=result is not False)
            then(result)

        self._host.start_job(Job(job.kind, partial(_run_job, job)), done)

    def _report_job(self, kind: str, result: object) -> None:
        self.inbox.inputs.append(JobDone(kind, result))


def _run_job(job: Job) -> object:
    """Run a job. An error that does not end the member is returned instead of raised."""
    try:
        faultpoint(f"{job.kind}.before")
        result = job.run()
        faultpoint(f"{job.kind}.after")
    except (DiskFull, StoreClosed, StoreDamaged) as error:
        return error
    return result
