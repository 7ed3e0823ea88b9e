"""What a cluster's faults do to its choice of a leader, whichever engine orders the log.

`sim.consensus.engines.elections_of` returns the one for a run. Members are named by id.
"""

from collections.abc import Callable
from typing import Protocol

from attrs import frozen

from sim.environment.network import Network


class Elections(Protocol):
    """The elections of one run."""

    def begin(self) -> None:
        """Begin, before the first member's turn."""
        ...

    def depose(self, ms: int) -> None:
        """Make the leader step down, and keep it from leading for `ms`."""
        ...

    def transfer(self, member: int) -> None:
        """Transfer leadership to a member."""
        ...

    def paused(self, member: int, *, on: bool) -> None:
        """Note that a member's process is stopped, or goes on."""
        ...

    def fell(self, member: int) -> None:
        """Note that a member has ended."""
        ...


@frozen
class OwnElections:
    """Engines elect their leader themselves, and learn of faults from the network alone."""

    network: Network
    leader: Callable[[], int | None]
    """Returns the number of the machine that leads."""
    hand_over: Callable[[int, int], None]
    """Asks the machine with a number to transfer leadership to the member with an id."""

    def begin(self) -> None:
        """Do nothing: the engines' timers run."""

    def depose(self, ms: int) -> None:
        """Cut the leader off from the others for `ms`."""
        if (leader := self.leader()) is not None:
            self.network.cut_off(leader, ms)

    def transfer(self, member: int) -> None:
        """Ask the leader, if there is one."""
        if (leader := self.leader()) is not None:
            self.hand_over(leader, member)

    def paused(self, member: int, *, on: bool) -> None:
        """Do nothing: the others miss its messages."""

    def fell(self, member: int) -> None:
        """Do nothing: its connections end."""
