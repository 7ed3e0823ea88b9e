"""A member as the reactor's application: its ports take connections, its loop takes the turns."""

from net.etcd.client_port import ClientPort
from net.event_loop.member_loop import MemberLoop
from net.event_loop.ports import ConnectedPeers
from net.transport.application import Codec
from net.transport.listen import PeerInfo, Role


class MemberApplication:
    """Implements `net.transport.application.Application`."""

    def __init__(self, loop: MemberLoop, port: ClientPort, peers: ConnectedPeers | None) -> None:
        self.turn = loop.turn
        self.dirty = port.dirty
        self.http1 = port.http1
        self.exchange = port.exchange
        self.loop = loop
        self.port = port
        self.peers = peers

    @property
    def is_full(self) -> bool:
        """Whether clients have sent enough requests for one turn."""
        return self.port.is_full

    def accepted(self, peer: PeerInfo, now_ms: int) -> Codec:
        """Return the codec of a new connection: HTTP/2, or the member protocol on a peer port."""
        if peer.role is not Role.PEER:
            return self.port.accepted(peer, now_ms)
        assert self.peers is not None, "INV-PORT-STARTED"
        return self.peers.accepted(peer, now_ms)

    def goes_on(self) -> bool:
        """Whether sending the turn's output has made room for a paused stream."""
        return bool(self.port.paused) and self.port.can_resume()
