"""The links port: carries messages between members and reports their connections.

`net.peers.mesh` implements it in production; the simulator has its own over its network. A link is
one connection of two members: in order, lossless until it breaks, known to both ends. No message
of an earlier link arrives on a later one. A message without a link is lost.
"""

from collections.abc import Callable
from typing import Protocol, runtime_checkable

from net.transport.application import Codec
from net.transport.listen import PeerInfo


class Arrivals(Protocol):
    """Receives the events of the links."""

    def link_up(self, peer: int) -> None:
        """A link was established."""
        ...

    def link_down(self, peer: int) -> None:
        """A link was lost."""
        ...

    def arrived(self, peer: int, channel: int, body: bytes) -> None:
        """A message arrived."""
        ...

    def measured(self, peer: int, round_trip_us: int) -> None:
        """A round trip to a peer took so long."""
        ...

    def unreached(self, peer: int) -> None:
        """An attempt to establish a link failed: messages to the peer cannot be sent."""
        ...

    def removed(self, by: int) -> None:
        """A peer reported that this member was removed from the cluster."""
        ...


@runtime_checkable
class Timeouts(Protocol):
    """`Arrivals` that tell a link that timed out from one that broke. Others get `link_down`."""

    def link_timed_out(self, peer: int) -> None:
        """A link was lost because one of its ends was silent; in place of `link_down`."""
        ...


class Links(Protocol):
    """The links of one member, from its start to its stop."""

    def open(self, arrivals: Arrivals, wake: Callable[[], None], dirty: list[Codec]) -> None:
        """Start. `wake` makes the reactor take a turn; codecs with output are added to `dirty`."""
        ...

    def tick(self, now_ms: int) -> int | None:
        """Do what is due; return the time of the next call in ms, None for never."""
        ...

    def send(self, peer: int, channel: int, body: bytes) -> bool:
        """Send a message; return False if it is already lost."""
        ...

    def end(self, peer: int, reason: str) -> None:
        """Close a link on which malformed bytes arrived."""
        ...

    def accepted(self, info: PeerInfo, now_ms: int) -> Codec:
        """Return the codec of an incoming connection."""
        ...

    def close(self) -> None:
        """Close all links."""
        ...
