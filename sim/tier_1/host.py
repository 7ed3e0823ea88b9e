"""What the shipped member loop runs on in tier 1: the host, and the way of its output.

Syncs and jobs take simulated time, and complete as a whole. Coins decide whether a lone batch is
synced inline, and whether output leaves in the middle of a turn or at its end.
"""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Protocol

from net.event_loop.driver_io import DriverInput, Io, Job, PeerMessage
from net.event_loop.inbox import JobRequest
from net.event_loop.timers import NEVER_MS
from net.faultpoint import faultpoint
from sim.tier_1.disk import MachineDisk
from sim.tier_1.models import DiskError


class Machine(Protocol):
    """The machine of a life. Nothing that is scheduled on it runs after that life."""

    disk: MachineDisk

    def toss(self) -> bool:
        """Toss the coin for an inline sync or for early output."""
        ...

    def after_sync(self, call: Callable[[], None]) -> None:
        """Run code of the member once the time of a sync has passed."""
        ...

    def after_half_a_job(self, call: Callable[[], None]) -> None:
        """Run code of the member once half the time of a job has passed."""
        ...

    def rouse(self) -> None:
        """Have the member take a turn soon."""
        ...

    def carry_out(self, io: Io) -> None:
        """Let answers, watch events, ends of streams and messages leave the machine."""
        ...

    def send_snapshot(self, peer: int, index: int) -> None:
        """Copy the store, and send it to a peer."""
        ...


class Output:
    """Implements `Clients` and `Peers` of `net.event_loop.ports`, as the buffers of sockets do.

    Their input reaches the inbox before a turn. Their output is lost if the life ends before it
    has left.
    """

    due_ms = None

    def __init__(self, machine: Machine) -> None:
        self.jobs: list[JobRequest] = []
        self._machine = machine
        self._unsent = Io()

    def begin_turn(self, now_ms: int) -> None:
        """Do nothing: no input is due by time alone."""

    def take(self, now_ms: int) -> Sequence[DriverInput]:
        """Return nothing: messages of peers are in the inbox."""
        return ()

    def deliver(self, io: Io, took_us: int) -> None:
        """Buffer answers and watch events."""
        self._unsent.replies += io.replies
        self._unsent.notices += io.notices

    def send(self, messages: Sequence[PeerMessage]) -> None:
        """Buffer messages."""
        self._unsent.sends += messages

    def flush(self) -> None:
        """Let the buffered output leave."""
        unsent = self._unsent
        if unsent.replies or unsent.notices or unsent.sends or unsent.ended:
            self._unsent = Io()
            self._machine.carry_out(unsent)

    def end_turn(self, io: Io, now_ms: int) -> int:
        """Let all output of the turn leave."""
        self._unsent.ended = io.ended
        self.flush()
        return NEVER_MS

    def send_snapshots(self, wanted: Sequence[tuple[int, int]]) -> None:
        """Send each (peer, index) a snapshot."""
        for peer, index in wanted:
            self._machine.send_snapshot(peer, index)

    def close(self) -> None:
        """Do nothing: tier 1 has no orderly shutdown."""


class ModelHost:
    """Implements `net.event_loop.ports.Host` on the models of journal and store."""

    def __init__(self, machine: Machine, output: Output) -> None:
        self._machine = machine
        self._disk = machine.disk
        self._output = output
        self._durable: int | None = None
        self._results: list[Callable[[], None]] = []

    def now_us(self) -> int:
        """Always 0: a turn takes no time."""
        return 0

    def sync_inline(self, batch: int) -> bool:
        """Sync at once by the coin, unless the disk is slow or hangs."""
        if self._disk.sync_us or self._disk.is_hanging or not self._machine.toss():
            return False
        faultpoint("sync.before")
        self._sync(self._disk.journal.sync_began())
        faultpoint("sync.after")
        return True

    def start_sync(self, batch: int) -> None:
        """Make what is written by now durable, after the time of a sync."""
        upto = self._disk.journal.sync_began()

        def done() -> None:
            self._sync(upto)
            self._durable = batch
            self._machine.rouse()

        self._machine.after_sync(done)

    def start_job(self, job: Job, done: Callable[[object], None]) -> None:
        """Do a job beside the turns: its work at one moment, its end at another."""

        def end(result: object) -> None:
            self._results.append(partial(done, result))
            self._machine.rouse()

        later = self._machine.after_half_a_job
        later(lambda: later(partial(end, job.run())))

    def collect(self) -> int | None:
        """Deliver the results of jobs; return the batch that became durable."""
        while self._results:
            self._results.pop(0)()
        batch, self._durable = self._durable, None
        return batch

    def flush(self) -> None:
        """Let the output leave now by the coin; else it leaves at the end of the turn."""
        if self._machine.toss():
            self._output.flush()

    def close(self) -> None:
        """Do nothing: tier 1 has no orderly shutdown."""

    def _sync(self, upto: int) -> None:
        if self._disk.next_error in ("sync", "write"):
            raise DiskError(f"EIO: {self._disk.next_error}")
        if not self._disk.is_lying:
            self._disk.journal.synced(upto)
