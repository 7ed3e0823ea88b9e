"""The seeds that the simulator runs within a CPU time, and those that a change can affect."""

from collections.abc import Iterable, Mapping, Sequence
from math import log2
from typing import Final, NamedTuple

from tests.mutation.rules import Change

FILES: Final = ("net/journal", "net/store", "server/process")
"""What runs in whole members only, on simulated files."""
_OF_FILES: Final = {"2": 1.0}
_OF_DECISIONS: Final = {"1": 0.8, "2": 0.2}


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


def shares_of(changes: Iterable[Change]) -> dict[str, float]:
    """Return the share of a batch's CPU time that changes need of each tier."""
    shares: dict[str, float] = {}
    for change in changes:
        for kind, share in (_OF_FILES if change.path.startswith(FILES) else _OF_DECISIONS).items():
            shares[kind] = max(share, shares.get(kind, 0))
    return shares


def reach_of(change: Change, surveys: Mapping[str, Sequence[Surveyed]], cpu_s: float) -> Reach:
    """Return the runs of a batch of `cpu_s` that come to a change."""
    odds: dict[str, float] = {}
    is_imported = False
    for kind, share in shares_of([change]).items():
        imported, *runs = surveys[kind]
        is_imported = change.name in imported.hits
        left_s = share * cpu_s
        for each in runs:
            hits = each.hits.get(change.name, 0) + is_imported
            if hits and left_s > 0:
                # A run that comes to many places has many kinds of faults and requests.
                odds[each.run] = log2(1 + hits) * len(each.hits) ** 2 / (each.cpu_s + 0.3)
            left_s -= each.cpu_s
    return Reach(tuple(sorted(odds, key=lambda run: -odds[run])), is_imported)
