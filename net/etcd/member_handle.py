"""Lets the tasks of a member's process make requests to that member, without a connection.

Every request takes effect in the member's next turn, and every callback runs in a turn.
"""

from collections.abc import Callable

from core.events.inputs import CommandReceived, Input, QueryReceived
from core.model.errors import Failure
from core.model.operations import Barrier, Command
from net.etcd.calls import Call, InternalCall
from net.etcd.maintenance import Maintenance
from net.etcd.services import Services
from net.event_loop.driver_io import Job
from net.observe.metrics import Metrics


class MemberHandle:
    """Requests of the member itself: probes, compactions, jobs, and the steps of a shutdown."""

    def __init__(
        self,
        services: Services,
        maintenance: Maintenance,
        metrics: Metrics,
        wake: Callable[[], None],
    ) -> None:
        """`wake` makes the reactor run a turn."""
        self.boundary = services.boundary
        self.barriers: list[tuple[InternalCall, int]] = []
        """The reads of `ask_barrier` that may still be open, each with its deadline."""
        self._services = services
        self._maintenance = maintenance
        self._metrics = metrics
        self.wake = wake

    def ask(self, method: str, call: Call, message: bytes) -> None:
        """Handle a Cluster or Maintenance request that did not arrive through gRPC."""
        self._maintenance.begin(method, call, message)

    def offer(self, command: Command, then: Callable[[bool], None]) -> None:
        """Propose a command of the member itself; `then` gets whether it was applied."""
        self.give(CommandReceived(InternalCall(then), command, 0))

    def give(self, given: Input) -> None:
        """Pass a request of the member itself to the next turn; its token is a `Call`."""
        self._services.inputs.append(given)

    def ask_barrier(self, then: Callable[[bool], None], deadline_ms: int) -> None:
        """Make a linearizable read; `then` gets whether it succeeded before the deadline."""
        if self._services.gate.refusal is not None or self._services.gate.awaits_revision:
            then(False)
            return
        barrier = InternalCall(then)
        self.barriers.append((barrier, deadline_ms))
        self.give(QueryReceived(barrier, Barrier()))

    def expire_barriers(self, now_ms: int) -> None:
        """Fail the reads of `ask_barrier` whose deadline has passed."""
        barriers, self.barriers = self.barriers, []
        for barrier, deadline_ms in barriers:
            if barrier.over:
                continue
            if now_ms >= deadline_ms:
                barrier.expire()
            else:
                self.barriers.append((barrier, deadline_ms))

    def in_thread(self, work: Callable[[], object], then: Callable[[object], None]) -> None:
        """Run `work` in the helper thread; `then` gets its result in a later turn."""
        self._maintenance.submit(Job("convert", work), then)

    def measure(self) -> None:
        """Update the gauges of the maintenance under way. Call it before a scrape."""
        self._metrics.defrag_inflight = int(self._maintenance.is_defragmenting)
        self._metrics.snapshot_apply_in_progress = int(self._maintenance.is_receiving)

    def refuse_clients(self, refusal: Failure | None) -> None:
        """End all streams, and fail requests and probes; None: serve again."""
        self._services.refuse_clients(refusal)

    def let_another_lead(self, then: Callable[[bool], None]) -> bool:
        """Transfer leadership and stay a member; false if this member does not lead or is alone.

        `then` gets whether it succeeded.
        """
        began = self._maintenance.leadership.let_another_lead(then)
        self.wake()
        return began

    def hand_over(self, then: Callable[[], None]) -> None:
        """Transfer leadership if possible, then call `then` to continue the shutdown."""
        self._maintenance.leadership.hand_over(then)
        self.wake()

    def leave(self) -> None:
        """End watches, lease keepalives and other endless streams. Send GOAWAY first."""
        self._services.leave()
        self.wake()

    def repair_store(self) -> None:
        """Replace a damaged store at once. Call it after the loop is closed, before the files."""
        self._maintenance.repair_store()

    @property
    def is_removed(self) -> bool:
        """Whether the member stops because its cluster has removed it."""
        return self._maintenance.is_removed

    def removed(self) -> None:
        """Stop the member, because another one has said that it was removed."""
        self._maintenance.removed()
