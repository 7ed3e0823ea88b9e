"""The protocols of the member loop: its host, its clients and its peers.

`Host` is the machine: clock, sync, send and jobs. Production and tier 2 of the simulator use
`net.event_loop.thread_host`; tier 1 and the tests have hosts without threads.
"""

from collections.abc import Callable, Sequence
from typing import Protocol

from net.event_loop.driver_io import DriverInput, Io, Job, PeerMessage
from net.transport.application import Codec
from net.transport.listen import PeerInfo


class Host(Protocol):
    """The machine below a member. The loop calls every method in its own thread."""

    def now_us(self) -> int:
        """Return a monotonic time, for measurements only."""
        ...

    def sync_inline(self, batch: int) -> bool:
        """Make the journal durable up to `batch` before returning, if the disk is quick.

        False means that nothing was done. `collect` does not report such a batch.
        """
        ...

    def start_sync(self, batch: int) -> None:
        """Begin to make the journal durable up to `batch`; a turn follows its end."""
        ...

    def start_job(self, job: Job, done: Callable[[object], None]) -> None:
        """Begin a blocking job; a turn follows its end."""
        ...

    def collect(self) -> int | None:
        """Pass the results of finished jobs to their `done`; return a batch that became durable.

        Raises the error of a failed sync or job, which ends the member.
        """
        ...

    def flush(self) -> None:
        """Send what was encoded for clients and peers now, instead of after the turn."""
        ...

    def close(self) -> None:
        """Finish the syncs and jobs that were begun, and stop."""
        ...


class Clients(Protocol):
    """The side that puts requests into the loop's inbox, and gets their answers."""

    def begin_turn(self, now_ms: int) -> None:
        """Add the inputs of expired timers to the inbox, which the loop empties next."""
        ...

    def deliver(self, io: Io, took_us: int) -> None:
        """Take `io.replies` and `io.notices`, which the loop then drops; may be called repeatedly.

        The turn has taken `took_us` so far.
        """
        ...

    def end_turn(self, io: Io, now_ms: int) -> int:
        """Act on the rest of `io`; return when this side needs a turn, or `NEVER_MS`."""
        ...

    def close(self) -> None:
        """Release the resources of open requests. All jobs have ended before this call."""
        ...


class Peers(Protocol):
    """The other members of the cluster, and the transport of messages and snapshots to them."""

    @property
    def jobs(self) -> list[tuple[Job, Callable[[object], None]]]:
        """Jobs for the loop to start and to clear, each with a callback for its result."""
        ...

    @property
    def due_ms(self) -> int | None:
        """When `take` must be called even if no message arrives; None for never."""
        ...

    def take(self, now_ms: int) -> Sequence[DriverInput]:
        """Handle deadlines; return the messages received since the last call, in order."""
        ...

    def send(self, messages: Sequence[PeerMessage]) -> None:
        """Send messages in order. Messages to members without a connection are dropped."""
        ...

    def send_snapshots(self, wanted: Sequence[tuple[int, int]]) -> None:
        """Send each (peer, index) a snapshot at that log index or a later one."""
        ...

    def close(self) -> None:
        """Close all connections."""
        ...


class ConnectedPeers(Peers, Protocol):
    """Peers whose connections the reactor serves."""

    def start(self, wake: Callable[[], None], dirty: list[Codec]) -> None:
        """Start; `wake` makes the reactor run a turn, `dirty` collects codecs with output."""
        ...

    def accepted(self, info: PeerInfo, now_ms: int) -> Codec:
        """Return the codec of a connection to the peer port. Its first frames name the member."""
        ...
