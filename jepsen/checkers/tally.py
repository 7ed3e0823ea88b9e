"""Counts what each check could judge, so that a row without evidence does not look passed."""

from collections import Counter
from collections.abc import Mapping
from typing import Final

from attrs import asdict, field, frozen

from jepsen.checkers.owners import CLUSTER, Owners, owner_of_key
from jepsen.checkers.witnesses import has_written
from sim.check.verdict import OWN
from sim.histories.history import Call, History
from sim.histories.ops import (
    Admin,
    AdminDone,
    Compact,
    CompactDone,
    Failed,
    Grant,
    Json,
    KeepAlive,
    Leases,
    Range,
    Revoke,
    TimeToLive,
    Unknown,
)
from sim.workloads.append import WORKLOAD as APPEND
from sim.workloads.own import is_file

UNITS: Final[Mapping[str, str]] = {
    "linear": "operations",
    "serializable": "stale reads",
    "watch": "events told",
    "lease": "answers and ends",
    "compaction": "compactions",
    "convergence": "hashes and revisions",
    "durability": "writes",
    "liveness": "operations after healing",
    "order": "versions",
    "lock": "versions",
}
EXPECTED_CHECKS: Final[Mapping[str, tuple[str, ...]]] = {
    "register": ("linear", "durability"),
    "kv": ("linear", "serializable", "durability"),
    "append": ("linear", "order", "durability"),
    "set": ("linear", "durability"),
    "txn": ("linear", "durability"),
    "lease": ("linear", "lease"),
    "compaction": ("linear", "compaction"),
    "watch": ("linear", "watch"),
    "kube": ("linear", "watch", "lease"),
    "admin": ("linear", "durability"),
    "lock": ("linear", "lock"),
    "fenced": ("linear", "lock"),
    CLUSTER: ("convergence", "watch"),
}
"""The checks that each workload is meant for.

They are listed even if there was nothing to judge.
"""


@frozen
class Tally:
    """Counts of what a run did."""

    calls: int
    ok: int
    unknown: int
    refused: int
    writes: int
    """Acknowledged writes."""
    watchers: int
    messages: int
    faults: int
    members: int
    """Members whose witnesses received anything."""
    revisions: int
    """Revisions that any witness received."""
    duration_us: int
    judged: Mapping[tuple[str, str], tuple[int, str]] = field(
        factory=dict[tuple[str, str], tuple[int, str]]
    )
    """How much there was to judge, and its unit, by workload and check."""

    def as_json(self) -> dict[str, Json]:
        """Return the counts by name."""
        numbers = asdict(self, filter=lambda attribute, _: attribute.name != "judged")
        return {name: int(value) for name, value in numbers.items()}


def tally_of(
    history: History,
    owners: Owners,
    *,
    workloads: tuple[str, ...],
    members: int,
    revisions: int,
    versions: Mapping[str, int],
    ends: Mapping[str, int],
) -> Tally:
    """Count a run. `versions` (of lists) and `ends` (of leases) are given by workload."""
    judged: Counter[tuple[str, str]] = Counter()
    for call in history.calls:
        owner = owners.of_call(call.op)
        judged.update((owner, check) for check in checks_of(call))
        if call.invoked_us >= history.healed_us:
            judged[owner, "liveness"] += 1
    for watcher in history.watchers:
        for seen in watcher.seen:
            if not seen.events:
                judged[CLUSTER, "watch"] += 1
            for event in seen.events:
                judged[owner_of_key(event.kv.key), "watch"] += 1
    judged[CLUSTER, "convergence"] += revisions
    for workload, count in versions.items():
        judged[workload, "order" if workload == APPEND.name else "lock"] += count
    for workload, count in ends.items():
        judged[workload, "lease"] += count
    for workload in filter(is_file, workloads):
        judged[workload, OWN] = len(history.calls)
    for workload in (*workloads, CLUSTER):
        for check in EXPECTED_CHECKS.get(workload, ()):
            judged[workload, check] += 0
    return Tally(
        calls=len(history.calls),
        ok=sum(not isinstance(call.result, Failed | Unknown) for call in history.calls),
        unknown=sum(isinstance(call.result, Unknown) for call in history.calls),
        refused=sum(isinstance(call.result, Failed) for call in history.calls),
        writes=sum(has_written(call) for call in history.calls),
        watchers=len(history.watchers),
        messages=sum(len(watcher.seen) for watcher in history.watchers),
        faults=sum(fault.on for fault in history.faults),
        members=members,
        revisions=revisions,
        duration_us=history.ended_us,
        judged={place: (count, unit(*place)) for place, count in judged.items()},
    )


def unit(workload: str, check: str) -> str:
    """Return the unit of a count. For the cluster, "watch" counts messages without events."""
    if (workload, check) == (CLUSTER, "watch"):
        return "other watch messages"
    return "calls" if check == OWN else UNITS[check]


def checks_of(call: Call) -> list[str]:
    """Return the checks for which a call is evidence."""
    if isinstance(call.result, Failed | Unknown):
        return []
    match call.op:
        case Range(serializable=True):
            return ["serializable"]
        case Grant() | Revoke() | KeepAlive() | TimeToLive() | Leases():
            return ["lease"]
        case Compact():
            return ["compaction"] if isinstance(call.result, CompactDone) else []
        case Admin(what):
            is_hash = what == "hash" and isinstance(call.result, AdminDone)
            return ["convergence"] if is_hash else []
        case _:
            return ["linear", "durability"] if has_written(call) else ["linear"]
