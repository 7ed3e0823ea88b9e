"""The runs of a default batch within a CPU time, and those that a change can affect."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import count
from math import log2
from typing import NamedTuple

from sim.batches.rounds import PERCENT, round_of, runs_of
from sim.generation.variety import tier_of
from tests.mutation.rules import Change


class Surveyed(NamedTuple):
    """A run without any change. The run "" is the import of the simulator."""

    run: str
    cpu_s: float
    hits: Mapping[str, int]


class Reach(NamedTuple):
    """The runs that a change can affect, the most promising first."""

    runs: tuple[str, ...]
    is_imported: bool
    """Whether the changed code runs while modules are imported."""


def default_runs(start: int = 0) -> Iterator[str]:
    """Yield the runs of `trine sim run` in order: "FUZZER:SEED", or a cluster's "TIER:SEED"."""
    for seed in count(start):
        yield from (f"{name}:{own}" for name, own in runs_of(seed, round_of(seed, PERCENT)))
        yield f"{tier_of(seed, {})}:{seed}"


def reach_of(change: Change, survey: Sequence[Surveyed], cpu_s: float) -> Reach:
    """Return the runs that end within `cpu_s` of a batch, and come to a change."""
    imported, *runs = survey
    is_imported = change.name in imported.hits
    odds: dict[str, float] = {}
    for each in runs:
        cpu_s -= each.cpu_s
        hits = each.hits.get(change.name, 0) + is_imported
        if hits and cpu_s >= 0:
            odds[each.run] = log2(1 + hits) / (each.cpu_s + 0.05)
    return Reach(tuple(sorted(odds, key=lambda run: -odds[run])), is_imported)
