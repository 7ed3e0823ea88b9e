"""The other members, for the loop (`net.event_loop.ports.ConnectedPeers`), over any links.

Production and the simulator run this same object; only the links differ. Messages are checked here
before the driver gets them: a malformed one closes the link and changes nothing.
"""

from collections.abc import Callable, Sequence

from attrs import define, field

from core.model.codec import CodecError
from core.model.tuples import new
from net.event_loop.driver_io import (
    LEADER_ANSWER,
    LEADER_REQUEST,
    RAFT,
    DriverInput,
    Job,
    PeerDown,
    PeerMessage,
    PeerUp,
)
from net.event_loop.leader_request_codec import decode_answer, decode_request
from net.observe.metrics import Metrics
from net.observe.telemetry import Logger
from net.peers.frames import FrameError
from net.peers.hello import SNAPSHOT
from net.peers.limits import STRANGER_LOG_MS
from net.peers.links import Links
from net.peers.snapshots import Snapshots
from net.transport.application import Codec
from net.transport.listen import PeerInfo


@define(eq=False, repr=False)
class MemberPeers:
    """The other members, from start to stop. Its `snapshots` must pass their inputs to `give`."""

    links: Links
    metrics: Metrics
    log: Logger
    when_contradicted: Callable[[], None] = lambda: None
    """Called when a quorum has committed something else than this member."""
    _inputs: list[DriverInput] = field(factory=list[DriverInput], kw_only=True, alias="inputs")
    """Inputs for the driver, in order. The greeter appends to this list too."""
    snapshots: Snapshots = field(init=False)
    _due_ms: int | None = field(default=None, init=False)
    _is_closed: bool = field(default=False, init=False)

    @property
    def jobs(self) -> list[tuple[Job, Callable[[object], None]]]:
        """Blocking work for the helper thread, each with the function that takes its result."""
        return self.snapshots.jobs

    @property
    def due_ms(self) -> int | None:
        """When to call `take` again, in ms; None for never."""
        return self._due_ms

    def start(self, wake: Callable[[], None], dirty: list[Codec]) -> None:
        """Open the links."""
        self.links.open(self, wake, dirty)

    def accepted(self, info: PeerInfo, now_ms: int) -> Codec:
        """Return the codec of an incoming connection."""
        return self.links.accepted(info, now_ms)

    def take(self, now_ms: int) -> Sequence[DriverInput]:
        """Run links and snapshots; return the inputs for the driver."""
        due_ms, links_ms = self.snapshots.tick(now_ms), self.links.tick(now_ms)
        if due_ms is None or (links_ms is not None and links_ms < due_ms):
            due_ms = links_ms
        self._due_ms = due_ms
        if self.snapshots.driver.engine.refused_frames != self.metrics.peer_frames_refused_total:
            self._log_refused_messages()
        taken = self._inputs[:]
        self._inputs.clear()
        return taken

    def send(self, messages: Sequence[PeerMessage]) -> None:
        """Send messages; those without a link are lost and counted."""
        send = self.links.send
        for peer, channel, data in messages:
            counts = self.metrics.peer(peer)
            if send(peer, channel, data):
                counts.sent_bytes_total += len(data)
            else:
                counts.sent_failures_total += 1

    def send_snapshots(self, wanted: Sequence[tuple[int, int]]) -> None:
        """Send snapshots to members, each as (peer, index): the state at `index` or later."""
        for peer, index in wanted:
            self.snapshots.send(peer, index)

    def close(self) -> None:
        """Close links and snapshots; harmless twice."""
        if not self._is_closed:
            self._is_closed = True
            self.links.close()
            self.snapshots.close()

    def give(self, given: DriverInput) -> None:
        """Pass an input to the driver in the next turn."""
        self._inputs.append(given)

    # Events of the links.

    def link_up(self, peer: int) -> None:
        """Tell the driver that a link was established."""
        self.metrics.peer(peer).is_active = 1
        self._inputs.append(PeerUp(peer))

    def link_down(self, peer: int) -> None:
        """Tell driver and snapshots that a link was lost."""
        self._lose_link(PeerDown(peer))

    def link_timed_out(self, peer: int) -> None:
        """Tell driver and snapshots that a link was lost to silence."""
        self._lose_link(PeerDown(peer, has_timed_out=True))

    def _lose_link(self, down: PeerDown) -> None:
        counts = self.metrics.peer(down.peer)
        counts.is_active = 0
        counts.disconnected_total += 1
        self._inputs.append(down)
        self.snapshots.link_down(down.peer)

    def arrived(self, peer: int, channel: int, body: bytes) -> None:
        """Check a message and pass it on; a malformed one closes the link."""
        self.metrics.peer(peer).received_bytes_total += len(body)
        if channel == RAFT:  # The engine checks its own.
            self._inputs.append(new(PeerMessage, (peer, channel, body)))
            return
        try:
            if channel == SNAPSHOT:
                self.snapshots.arrived(peer, body)
                return
            if channel == LEADER_REQUEST:
                decode_request(body)
            else:
                assert channel == LEADER_ANSWER, "INV-PEER-CHANNEL"
                decode_answer(body)
        except (CodecError, FrameError) as error:
            self.log.warn_every(
                STRANGER_LOG_MS,
                "invalid message from a member; closing the connection",
                member=f"{peer:x}",
                error=str(error),
            )
            self.metrics.peer(peer).received_failures_total += 1
            self.links.end(peer, str(error))
            return
        self._inputs.append(PeerMessage(peer, channel, body))

    def _log_refused_messages(self) -> None:
        """Log that the engine rejected messages; if they show another history, greet anew."""
        engine = self.snapshots.driver.engine
        refused = engine.refused_frames
        self.metrics.peer_frames_refused_total = refused
        self.log.warn_every(
            STRANGER_LOG_MS, "ignored an invalid Raft message", refused_so_far=refused
        )
        if engine.is_contradicted:
            self.when_contradicted()
        elif engine.rival:
            self.links.end(engine.rival, "it leads in a term that has another leader")

    def measured(self, peer: int, round_trip_us: int) -> None:
        """Record a round-trip time."""
        self.metrics.peer(peer).round_trip_us.observe(round_trip_us)

    def unreached(self, peer: int) -> None:
        """Count a failed attempt to establish a link."""
        self.metrics.peer(peer).sent_failures_total += 1

    def removed(self, by: int) -> None:
        """Stop serving: this member was removed from the cluster."""
        self.snapshots.maintenance.removed()
