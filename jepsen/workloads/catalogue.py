"""All workloads for real processes, by name: the simulator's and those of this package."""

from collections.abc import Mapping
from typing import Final

from jepsen.workloads.lock import FENCED, LOCK
from sim.plans.plan import Item
from sim.workloads import bulk, catalogue, own
from sim.workloads.clients import Memory, Performance
from sim.workloads.draw import Workload

EXPECTED_TO_FAIL: Final = frozenset({LOCK.name})
"""Workloads that fail on every correct store; "all" leaves them out."""
WORKLOADS: Final[Mapping[str, Workload]] = {
    # Answers of some thousand keys would fill the histories of real processes.
    **{name: each for name, each in catalogue.WORKLOADS.items() if name != bulk.WORKLOAD.name},
    LOCK.name: LOCK,
    FENCED.name: FENCED,
}
_INTENTS: Final = {
    intent.name: intent for workload in (LOCK, FENCED) for intent in workload.intents
}


def perform(item: Item, memory: Memory) -> Performance:
    """Return the performance of a client's or watcher's item.

    Raises an error for an unknown name.
    """
    intent = _INTENTS.get(item.do)
    return catalogue.perform(item, memory) if intent is None else intent.perform(item, memory)


def named(names: str) -> list[Workload]:
    """Parse the option --workload: names joined by "," or "+", "all", or a user's file.

    Raises ValueError for an unknown name.
    """
    if own.is_file(names):
        return [own.workload_of(names)]
    if names == "all":
        return [each for each in WORKLOADS.values() if each.name not in EXPECTED_TO_FAIL]
    wanted = names.replace("+", ",").split(",")
    for name in wanted:
        if name not in WORKLOADS:
            raise ValueError(f"no workload is called {name!r}: there are {', '.join(WORKLOADS)}")
    return [WORKLOADS[name] for name in dict.fromkeys(wanted)]
