"""The dialler of releases 0.1.0 and 0.1.1, which got its `wake` after construction."""

from collections.abc import Callable

from attrs import define, field

from net.peers.dial import SocketDialler


@define(eq=False)
class ThreadDialler(SocketDialler):
    """Dials members over the operating system's sockets, and wakes its owner once it is started."""

    wake: Callable[[], None] = field(default=lambda: None, init=False)

    def start(self, wake: Callable[[], None]) -> None:
        """Set the function that wakes the owner."""
        self.wake = wake
