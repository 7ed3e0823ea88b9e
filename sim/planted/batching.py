"""Planted bugs of write batches."""

from collections.abc import Generator

from core.apply import batches, machine, packs
from core.apply.machine import Applied
from core.model.answers import BatchAnswer
from core.model.codec import LONG_ENTRY_KIND
from core.model.errors import Failure
from core.model.operations import WriteBatch
from core.model.records import Version
from core.mvcc.state import State
from core.requests import commands
from sim.environment.swapping import swapped
from sim.planted.bug import Catalogue
from sim.planted.parts import found_by

BATCHING = Catalogue()


@found_by("batches", BATCHING, seed=2, budget=5)
def batches_check_one_guard() -> Generator[None]:
    """A write batch is written if its first guard holds."""
    failed_guards = batches.failed_guards

    def first(state: State, batch: WriteBatch) -> tuple[int, ...]:
        return failed_guards(state, batch._replace(guards=batch.guards[:1]))

    with swapped(batches, "failed_guards", first):
        yield


@found_by("batches", BATCHING)
def batches_stop_half_way() -> Generator[None]:
    """A write batch that fails leaves the writes before the failing one."""

    def partly(
        state: State, batch: WriteBatch
    ) -> tuple[BatchAnswer | Failure, tuple[Version, ...]]:
        answer, changes = batches.apply_batch(state, batch)
        if isinstance(answer, Failure):
            _, changes = partly(state, batch._replace(writes=batch.writes[:-1]))
        return answer, changes

    with swapped(machine, "apply_batch", partly):
        yield


@found_by("batches", BATCHING)
def batches_are_stored_as_one_revision() -> Generator[None]:
    """The store numbers the rows of a write batch as if they shared a revision."""

    def whole(batch: Applied) -> list[Applied]:
        return [batch]

    with swapped(packs, "by_revision", whole):
        yield


@found_by("batches", BATCHING, budget=12)
def batches_reach_older_members() -> Generator[None]:
    """A member proposes a write batch that a member of 0.2.0 cannot read."""
    with swapped(commands, "BATCH_KIND", LONG_ENTRY_KIND):
        yield


@found_by("batches", BATCHING, budget=12)
def batches_share_the_same_room() -> Generator[None]:
    """Write batches of two members are both written, although each was admitted alone."""

    def never(_state: State, _batch: WriteBatch) -> bool:
        return False

    with swapped(batches, "is_overtaken", never):
        yield
