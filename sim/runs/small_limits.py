"""Lowers the sizes from which the product treats data as much, so that short runs get there."""

from collections.abc import Generator, Sequence
from contextlib import contextmanager
from functools import partial

from core.apply import packs
from core.apply.packs import COMMANDS_MIN
from core.cluster.incarnations import LIVES_MAX, kept_lives
from core.mvcc import superseded, writes
from net.event_loop import driver, store_buffer
from server.directory import incarnation
from sim.environment.swapping import swapped


@contextmanager
def small_limits(seed: int) -> Generator[None]:
    """Keep old versions of any size as deltas; delete keys in bulk; store a batch in parts.

    One seed of four keeps the product's limits. One of eight puts housekeeping off for 2 answers.
    """
    if seed % 4 == 3:
        yield
        return
    rule = superseded.Rule(
        recent_changes=seed % 4,
        waiting_changes=1,
        loaded_bytes=0,
        value_bytes_min=1,
        match_bytes=2,
        percent_max=400,
        skipped_slices=0,
    )
    with (
        swapped(superseded, "RULE", rule),
        swapped(writes, "BULK_KEYS_MIN", 2),
        swapped(store_buffer, "STAGED_ROWS", 2),
        swapped(driver, "ANSWERS_FIRST_MIN", 2 if seed % 8 == 6 else driver.ANSWERS_FIRST_MIN),
    ):
        yield


def lowered_limits(seed: int, slices: int, *, has_long_packs: bool) -> list[str]:
    """Say what `small_limits`, `sim.runs.slices` and `as_long_packs` change for a run."""
    lowered = {
        f"slices of {slices}": slices > 0,
        "deltas of every value": seed % 4 != 3,
        "bulk deletion and staged batches from 2 keys": seed % 4 != 3,
        "housekeeping after 2 answers": seed % 8 == 6,
        "every pack as a long one": has_long_packs,
    }
    return [words for words, is_so in lowered.items() if is_so]


@contextmanager
def few_lives(count: int) -> Generator[None]:
    """Let whole members name only so many of their starts; 0: as shipped."""
    with swapped(incarnation, "kept_lives", partial(kept_lives, count=count or LIVES_MAX)):
        yield


@contextmanager
def as_long_packs(is_so: bool) -> Generator[None]:
    """Admit even one command in the way of many: most simulated packs are short."""
    least = 1 if is_so else COMMANDS_MIN
    with swapped(packs, "COMMANDS_MIN", least), swapped(driver, "COMMANDS_MIN", least):
        yield


@contextmanager
def without_usual_puts() -> Generator[None]:
    """Let every put take the general way, through `core.apply.machine.apply` and a `Writer`."""

    def none(commands: Sequence[object]) -> list[None]:
        return [None] * len(commands)

    with swapped(packs, "usual_puts", none), swapped(packs, "usual_puts_of", none):
        yield
