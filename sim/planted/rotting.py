"""Planted bugs in what a member does when its files rot, or when it stops with the others."""

from collections.abc import Generator

from core.cluster import pending_change
from net.journal import JournalDamaged, scan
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
    "raft-safety",
    budget=4,
    tier=2,
    scenario="last_writes",
    directed=drawn("last_writes", 0, tier=2),
)
def damage_is_taken_for_a_tear() -> Generator[None]:
    """A start cuts off a damaged newest batch, and the member votes as if it never had it."""

    def judge_tail(_result: scan.Survey, _evidence: object) -> None:
        return None

    with swapped(scan, "judge_tail", judge_tail):
        yield


@ROTTING.bug(
    "liveness",
    klass="liveness/stalled",
    budget=3,
    tier=2,
    scenario="last_writes",
    directed=drawn("last_writes", 4, tier=2),
)
def tear_is_taken_for_damage() -> Generator[None]:
    """A start takes a torn batch for damage, so a power loss costs the member its vote."""

    def judge_tail(result: scan.Survey, _evidence: object) -> JournalDamaged | None:
        return JournalDamaged(result.directory, 0, "a bad batch") if result.torn_bytes else None

    with swapped(scan, "judge_tail", judge_tail):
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
