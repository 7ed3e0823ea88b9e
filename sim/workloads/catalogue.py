"""All workloads by name, and the functions that perform the items of a plan.

Every operation that a client's or watcher's item can name is listed here.
`sim.workloads.clients.Clients` and the threads of the harness over real processes get `perform`.
"""

from collections.abc import Mapping
from typing import Final

from sim.plans.plan import Item
from sim.workloads import (
    admin,
    append,
    auth,
    bulk,
    compaction,
    edges,
    kube,
    kv,
    lease,
    own,
    register,
    regrant,
    script,
    sets,
    steady,
    streams,
    txn,
    watch,
)
from sim.workloads.clients import Memory, Performance
from sim.workloads.draw import Intent, Workload

WORKLOADS: Final[Mapping[str, Workload]] = {
    module.WORKLOAD.name: module.WORKLOAD
    for module in (kube, register, kv, append, sets, txn, lease, compaction, watch, admin, bulk)
}

EXTRA_INTENTS: Final = (*streams.intents(watch.PREFIX), *regrant.INTENTS, *edges.INTENTS)
"""What clients do beside any workload: `sim.generation.extras`."""

CLIENT_INTENTS: Final[Mapping[str, Intent]] = {
    intent.name: intent
    for intent in (
        *(intent for workload in WORKLOADS.values() for intent in workload.intents),
        *admin.FROM_FAULTS,
        *auth.INTENTS,
        *EXTRA_INTENTS,
        *script.CLIENTS,
        *steady.INTENTS,
        own.INTENT,
    )
}

WATCHER_INTENTS: Final[Mapping[str, Intent]] = {
    intent.name: intent
    for intent in (
        *watch.watchers(watch.PREFIX),
        *(intent for workload in WORKLOADS.values() for intent in workload.watchers),
        *script.WATCHERS,
    )
}


def perform(item: Item, memory: Memory) -> Performance:
    """Return the generator that performs a client's or watcher's item."""
    intent = CLIENT_INTENTS.get(item.do) or WATCHER_INTENTS.get(item.do)
    assert intent is not None, f"unknown operation {item.do}"
    return intent.perform(item, memory)


def named(workload: str) -> list[Workload]:
    """Return the workloads of an option's value, such as "register+lease" or a user's file.

    Raises ValueError for an unknown name.
    """
    if own.is_file(workload):
        return [own.workload_of(workload)]
    names = workload.split("+")
    if odd := [name for name in names if name not in WORKLOADS]:
        raise ValueError(f"unknown workload {odd[0]!r}; known: {', '.join(sorted(WORKLOADS))}")
    return [WORKLOADS[name] for name in names]
