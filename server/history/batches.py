"""Turns the steps of a plan into write batches: one, unless the plan is too large for that.

Rule: pure. A larger plan is cut only between families. A family is an owner with all that it owns,
or a namespace with what Kubernetes would make in it at once. The owners of encrypted objects cannot
be read, so those are one family with the custom objects and workloads of their namespace.
"""

from collections.abc import Sequence

from core.model import limits
from core.model.checks import part_bytes
from core.model.operations import Compare, DeleteRange, Put, WriteBatch
from server.history.names import DEFINITIONS, NAMESPACES, Layout
from server.history.ordering import WORKLOADS
from server.history.planning import Step
from server.objects.envelope import encryption_of
from server.objects.metadata import metadata_of


class TooLargeError(Exception):
    """A family does not fit into one batch; the text names it."""


def batch_of(steps: Sequence[Step]) -> WriteBatch:
    """Return the batch of some steps. Its guards see the state before all of its writes."""
    guards: dict[Compare, None] = {}
    writes: dict[bytes, Put | DeleteRange] = {}
    for step in steps:
        guards |= {guard: None for guard in step.guards if guard.key not in writes}
        key, _, _, lease, value, _ = step.change
        writes[key] = DeleteRange(key) if value is None else Put(key, value, lease)
    return WriteBatch(tuple(guards), tuple(writes.values()))


def split(steps: Sequence[Step], layout: Layout) -> list[list[Step]]:
    """Return the steps of each batch, in order. Raises TooLargeError."""
    if _share(steps) <= 1:
        return [list(steps)] if steps else []
    parts: list[list[int]] = [[]]
    used = 0.0
    for family in _families(steps, layout):
        if (share := _share([steps[place] for place in family])) > 1:
            label = layout.label_of(steps[family[0]].deleted.key)
            raise TooLargeError(
                f"{label} and {len(family) - 1:,} objects that belong with it do "
                "not fit into one step"
            )
        if used + share > 1:
            parts.append([])
            used = 0.0
        parts[-1] += family
        used += share
    return [[steps[place] for place in sorted(part)] for part in parts]


def _share(steps: Sequence[Step]) -> float:
    """Return how much of a batch some steps fill."""
    batch = batch_of(steps)
    size_bytes = sum(map(part_bytes, batch.guards)) + sum(map(part_bytes, batch.writes))
    return max(
        size_bytes / limits.BATCH_BYTES_MAX,
        len(batch.guards) / limits.BATCH_GUARDS_MAX,
        len(batch.writes) / limits.BATCH_WRITES_MAX,
    )


def _families(steps: Sequence[Step], layout: Layout) -> list[list[int]]:
    """Return the places of each family: containers first, and data before what uses it."""
    names = [layout.name_of(step.deleted.key) for step in steps]
    values = [step.deleted.value for step in steps]
    heads = list(map(metadata_of, values))
    uids = {head.uid for head in heads if head and head.uid}
    opaque = {n.namespace for n, v in zip(names, values, strict=True) if n and encryption_of(v)}
    active = {at for at, n in enumerate(names) if n and (n.is_custom or n.resource in WORKLOADS)}
    opaque &= {name.namespace for place, name in enumerate(names) if name and place in active}
    parents, first_with = list(range(len(steps))), dict[str, int]()

    def root(place: int) -> int:
        while parents[place] != place:
            parents[place] = parents[parents[place]]
            place = parents[place]
        return place

    for place, (name, head) in enumerate(zip(names, heads, strict=True)):
        ties = uids & {head.uid, *(each.uid for each in head.owners)} if head else set[str]()
        if name and (name.resource == NAMESPACES or name.is_in_every_namespace):
            ties.add(f"namespace {name.namespace or name.name}")
        if name and name.namespace in opaque and (place in active or head is None):
            ties.add(f"encrypted {name.namespace}")
        for tie in ties:
            parents[root(place)] = root(first_with.setdefault(tie, place))
    families: dict[int, list[int]] = {}
    for place in range(len(steps)):
        families.setdefault(root(place), []).append(place)
    containers = {at for at, n in enumerate(names) if n and n.resource in (NAMESPACES, DEFINITIONS)}

    def rank(family: list[int]) -> int:
        return min(containers.intersection(family), default=len(steps) + family[-1])

    return sorted(families.values(), key=rank)
