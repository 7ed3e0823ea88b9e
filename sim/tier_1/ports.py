"""Interfaces between the parts of tier 1."""

from collections.abc import Callable, Sequence
from typing import Protocol

from core.events.effects import Effect
from core.events.inputs import Committed, Input
from core.events.watch_types import WatchStream
from core.model.codec import ProposalId
from core.mvcc.state import State
from net.etcd.calls import Call
from net.event_loop.driver import Driver
from sim.audit.members import Audit
from sim.environment.wires import Wires
from sim.environment.world import World
from sim.histories.history import WatchSpec
from sim.histories.ops import Op
from sim.tier_1.models import Rows


class Reached(Protocol):
    """A member, as the client's side of a connection uses it."""

    world: World
    life: int
    is_up: bool

    def give(self, given: Input) -> None:
        """Process an input in the next turn."""
        ...

    def add_watch(self, stream: WatchStream, spec: WatchSpec) -> None:
        """Process a request for a watch, unless its stream has ended."""
        ...

    def back(self, call: Callable[[], None]) -> None:
        """Call a function for the client after a delay, unless clients are cut off."""
        ...

    def client_delay_us(self) -> int:
        """Return a random delay between client and member."""
        ...


class Installer(Protocol):
    """Receives a notification when a snapshot was installed."""

    def installed(self, rows: Rows) -> None:
        """A received snapshot has replaced the member's state."""
        ...


class Surroundings(Protocol):
    """The cluster, as its members use it. Members are identified by number."""

    audit: Audit
    wires: Wires
    parcels: list[Rows | None]
    """The snapshots that were sent over connections, until they arrive. A message names one by its
    place."""

    def entered(self, number: int) -> None:
        """Code of this member runs from now on, and can be ended at faultpoints; -1: of none."""
        ...

    def began(self, number: int, driver: Driver) -> None:
        """The member has started, and takes its first turn next."""
        ...

    def offered(self, call: int, op: Op, proposal: ProposalId) -> None:
        """A client's command was proposed."""
        ...

    def applied(
        self, number: int, given: Committed, effects: Sequence[Effect], state: State
    ) -> None:
        """A pack was applied."""
        ...

    def failed(self, number: int, why: str) -> None:
        """The member must end because its disk failed."""
        ...


class NoAdministration:
    """Replaces the administrative services. In tier 1 the cluster answers their requests itself."""

    def begin(self, method: str, call: Call, message: bytes) -> None:
        """Never called."""
        raise AssertionError(f"tier 1 has no {method}")

    def ended(self, call: Call) -> None:
        """Does nothing, because no call was begun."""
