"""Planted bugs in what a member does when its store rots, or when it stops with the others."""

from collections.abc import Generator

from core.cluster import pending_change
from net.store.errors import StoreError
from net.store.store import Store
from sim.environment.swapping import swapped
from sim.planted.bug import Catalogue, drawn

ROTTING = Catalogue()


@ROTTING.bug("invariant", budget=2, tier=2, scenario="rot", directed=drawn("rot", 0, tier=2))
def damage_ends_the_member() -> Generator[None]:
    """A member that finds damage in its store while it runs ends, and cannot start again."""

    def condemn(_store: Store, damage: str) -> None:
        raise StoreError(damage)

    with swapped(Store, "condemn", condemn):
        yield


@ROTTING.bug(
    "liveness",
    klass="liveness/INV-VOTERS-KEPT",
    budget=3,
    tier=2,
    scenario="all_stop",
    directed=drawn("all_stop", 1, tier=2),
)
def voters_leave_before_their_successors() -> Generator[None]:
    """A voter that stops becomes a spare at once, before another member has got a vote."""

    def before_leaving(_view: object, _leaving: int, _voters_wanted: int) -> None:
        return None

    with swapped(pending_change, "before_leaving", before_leaving):
        yield
