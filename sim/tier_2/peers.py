"""What a run can ask of a member's peers, and the links of members without a mesh.

Members with a Raft engine have the shipped `net.peers.mesh` in place of `SimLinks`. Members
identify each other by id; the network uses numbers from 0.
"""

from collections.abc import Callable
from typing import cast

from core.mvcc.state import State
from net.disk import Disk
from net.etcd.maintenance import Maintenance
from net.event_loop.driver_io import RAFT, Job, JobDone, LeadershipTo, PeerMessage
from net.observe.telemetry import Logger
from net.peers.hello import SNAPSHOT as SNAPSHOT_CHANNEL
from net.peers.links import Arrivals
from net.peers.peers import MemberPeers
from net.peers.snapshots import Snapshots
from net.peers.staging import Stager
from net.transport.application import Codec
from net.transport.listen import PeerInfo
from server.directory.opening import Opened, load_received
from sim.consensus.engines import kind_without_mesh
from sim.environment.network import Network
from sim.environment.wires import STREAM
from sim.environment.world import INSTALL, SNAPSHOT, World

CHANNELS = ("", "question", "answer")


class Levers:
    """Lets faults act on a running member, and notes its snapshots in the trace."""

    def __init__(
        self, number: int, world: World, peers: MemberPeers, wake: Callable[[], None]
    ) -> None:
        self.peers = peers
        self._number = number
        self._world = world
        self._wake = wake
        peers.snapshots.on_sent = self._note_sent
        peers.snapshots.on_installed = self._note_installed

    def nudge(self) -> None:
        """Make the engine take a step without an input."""
        self.peers.give(PeerMessage(self._number + 1, RAFT, b""))
        self._wake()

    def transfer(self, member_id: int) -> None:
        """Transfer leadership to another member, if this one leads."""
        self.peers.give(LeadershipTo(0, member_id))
        self._wake()

    def cut_log(self) -> None:
        """Make the store durable and truncate the log up to it."""
        # The store may fail, so it is written within a turn: there the result of a job arrives.
        self.peers.jobs.append((Job("checkpoint", bool), self._checkpoint))
        self._wake()

    def _checkpoint(self, _: object) -> None:
        peers, driver = self.peers, self.peers.snapshots.driver
        driver.flush_now(driver.node.now_ms)

        def moved(result: object) -> None:
            peers.give(JobDone("checkpoint", result))

        peers.jobs.append((Job("checkpoint", driver.store.checkpoint), moved))

    def _note_sent(self, peer: int, index: int) -> None:
        self._world.note(SNAPSHOT, self._number, peer - 1, index)

    def _note_installed(self, state: State) -> None:
        self._world.note(INSTALL, self._number, state.applied_index, state.revision)


class SimLinks:
    """The `net.peers.links.Links` of one life without a mesh: up once the network connects.

    Its members have no identities, so `greetings` of release 0.1.1 is not used.
    """

    def __init__(
        self,
        number: int,
        network: Network,
        kind: Callable[[bytes], str] = kind_without_mesh,
        greetings: object = None,
    ) -> None:
        self._number = number
        self._network = network
        self._kind = kind
        self._arrivals: Arrivals
        self._wake: Callable[[], None]
        self._is_closed = False

    def open(self, arrivals: Arrivals, wake: Callable[[], None], dirty: list[Codec]) -> None:
        """Attach to the network. `arrivals` gets links and messages."""
        self._arrivals = arrivals
        self._wake = wake
        self._network.attach(self._number, self)

    def tick(self, now_ms: int) -> int | None:
        """Return None: nothing is ever due."""
        return None

    def send(self, peer: int, channel: int, body: bytes) -> bool:
        """Send a message. Returns False if there is no link."""
        if self._is_closed:
            return False
        if channel == SNAPSHOT_CHANNEL:
            what = STREAM[body[0]]
        else:
            what = CHANNELS[channel] or self._kind(body)
            self._network.leaving(self._number, peer, what, body)
        self._network.send(self._number, peer - 1, (channel, body), size=len(body), what=what)
        return True

    def end(self, peer: int, reason: str) -> None:
        """Break the connection to a peer."""
        self._network.reset(self._number, peer - 1)

    def accepted(self, info: PeerInfo, now_ms: int) -> Codec:
        """Never called: the network connects members by itself."""
        raise AssertionError("the simulated network has no listening sockets")

    def close(self) -> None:
        """Detach from the network."""
        self._is_closed = True
        self._network.detach(self._number)

    # The network's port.

    def link_up(self, peer: int) -> None:
        """Process a new connection."""
        self._arrivals.link_up(peer + 1)
        self._wake()

    def link_down(self, peer: int) -> None:
        """Process the end of a connection."""
        self._arrivals.link_down(peer + 1)
        self._wake()

    def arrived(self, peer: int, data: object) -> None:
        """Process a message."""
        channel, body = cast(tuple[int, bytes], data)
        self._arrivals.arrived(peer + 1, channel, body)
        self._wake()


class SimPeers(MemberPeers):
    """The `net.event_loop.ports.ConnectedPeers` of one life without a mesh."""

    def __init__(
        self,
        number: int,
        network: Network,
        opened: Opened,
        maintenance: Maintenance,
        log: Logger,
        *,
        disk: Disk,
        directory: str,
        vfs: str | None,
        kind: Callable[[bytes], str] = kind_without_mesh,
        greetings: object = None,
    ) -> None:
        super().__init__(SimLinks(number, network, kind, greetings), opened.driver.metrics, log)
        self._number = number
        self._network = network
        self._wake: Callable[[], None]
        ids = opened.identity
        stager = Stager(disk, directory, vfs, ids.cluster_id, ids.member_id, load_received)
        self.snapshots = Snapshots(self.links, opened.driver, maintenance, stager, log, self.give)
        self.levers = Levers(number, network.world, self, lambda: self._wake())

    def start(self, wake: Callable[[], None], dirty: list[Codec]) -> None:
        """Begin to connect to other members. `wake` makes the reactor take a turn."""
        self._wake = wake
        super().start(wake, dirty)

    def attach(self) -> None:
        """Attach to the network again, after another machine had taken this one's place."""
        self._network.attach(self._number, cast(SimLinks, self.links))
        self._wake()

    def detach(self) -> None:
        """Detach from the network, because another machine takes this one's place."""
        self._network.detach(self._number)
        for peer in range(self._network.size):
            if peer != self._number:
                cast(SimLinks, self.links).link_down(peer)

    def nudge(self) -> None:
        """Make the engine take a step without an input."""
        self.levers.nudge()

    def transfer(self, member_id: int) -> None:
        """Transfer leadership to another member, if this one leads."""
        self.levers.transfer(member_id)

    def cut_log(self) -> None:
        """Make the store durable and truncate the log up to it."""
        self.levers.cut_log()
