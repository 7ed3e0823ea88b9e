"""The order in which deleted objects come back.

Owners come before what they own, or the garbage collector deletes that again. Data comes before the
workloads that use it: a StatefulSet that finds no claim makes an empty one. What an object owns
follows it at once, before its controller makes that anew. Encrypted objects come late, since their
owners cannot be read, and webhooks last. Rule: pure.
"""

import heapq
from collections.abc import Sequence
from typing import Final

from server.history.deletions import Deleted
from server.history.names import DEFINITIONS, NAMESPACES, Layout, Name
from server.history.webhooks import CALLERS
from server.objects.envelope import encryption_of
from server.objects.metadata import metadata_of

_RANKS: Final = (
    (NAMESPACES,),
    (DEFINITIONS,),
    ("persistentvolumes",),
    ("persistentvolumeclaims", "secrets", "configmaps", "serviceaccounts", "networkpolicies"),
)
WORKLOADS: Final = (
    "cronjobs", "daemonsets", "deployments", "jobs", "pods", "replicasets",
    "replicationcontrollers", "statefulsets",
)  # fmt: skip
_OWNED, _OTHER, _WORKLOAD, _CUSTOM, _ENCRYPTED, _CALLER = range(len(_RANKS), len(_RANKS) + 6)


def ordered(deleted: Sequence[Deleted], layout: Layout) -> list[Deleted]:
    """Return the same objects, each after its namespace, its definition and its owners."""
    values = [each.value for each in deleted]
    names = [layout.name_of(each.key) for each in deleted]
    heads = [name and metadata_of(value) for name, value in zip(names, values, strict=True)]
    by_uid = {head.uid: place for place, head in enumerate(heads) if head and head.uid}
    by_name = {name: place for place, name in enumerate(names)}
    waits_for: list[set[int]] = []
    followers: dict[int, list[int]] = {}
    ranks: list[tuple[int, int]] = []
    for place, (name, head) in enumerate(zip(names, heads, strict=True)):
        owners = {by_uid[each.uid] for each in (head.owners if head else ()) if each.uid in by_uid}
        containers = {by_name[one] for one in (name.containers if name else ()) if one in by_name}
        waits_for.append((owners | containers) - {place})
        for earlier in waits_for[place]:
            followers.setdefault(earlier, []).append(place)
        rank = _rank(name, values[place])
        ranks.append((min(rank, _OWNED) if owners and rank != _CALLER else rank, place))
    ready = sorted(ranks[place] for place, earlier in enumerate(waits_for) if not earlier)
    done: dict[int, None] = {}
    while ready:
        _, place = heapq.heappop(ready)
        done[place] = None
        for follower in followers.get(place, ()):
            waits_for[follower].remove(place)
            if not waits_for[follower]:
                heapq.heappush(ready, ranks[follower])
    in_cycles = [place for _, place in sorted(ranks) if place not in done]
    return [deleted[place] for place in (*done, *in_cycles)]


def _rank(name: Name | None, value: bytes) -> int:
    if name is None:
        return _OTHER
    if name.resource in CALLERS:
        return _CALLER
    if name.resource not in (NAMESPACES, DEFINITIONS) and encryption_of(value) is not None:
        return _ENCRYPTED
    usual = _CUSTOM if name.is_custom else _WORKLOAD if name.resource in WORKLOADS else _OTHER
    return next(
        (rank for rank, resources in enumerate(_RANKS) if name.resource in resources), usual
    )
