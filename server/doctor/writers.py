"""Samples recent changes, for the clients that made them and for keys that are rewritten fast.

Rule: it never stalls the member. It reads a bounded number of changes, gives each value a bounded
number of steps, and rests between values. Of a value only the name of a manager gets out.
"""

import time
from collections import Counter
from collections.abc import Sequence
from itertools import islice
from random import Random
from typing import Final

import trio

from core.model.records import Version
from core.mvcc.state import State
from core.node import Node
from core.quotas.resources import resource_of
from server.objects.metadata import writer_of

REVISIONS_MAX: Final = 1_000
CHANGES_PER_REVISION_MAX: Final = 4
SLICE_REVISIONS: Final = 100
VALUES_PER_RESOURCE: Final = 8
NODES_MAX: Final = 5_000
"""Of one value: that is 640 KB of JSON at most, or 20,000 of its elements."""
READING_S_MAX: Final = 0.05
"""CPU time after which no further value is begun."""
REST_FACTOR: Final = 4
NAME_CHARACTERS_MAX: Final = 128
"""kube-apiserver's own limit."""


async def sample_changes(node: Node, after: int, last: int) -> dict[bytes, list[Version]]:
    """Return changes of the uncompacted revisions in (after, last], by resource, shuffled."""
    revisions = range(max(after, node.state.compact_revision) + 1, last + 1)
    # By chance, not by a stride, which would miss a client that takes turns with another.
    chosen = Random(last).sample(revisions, min(len(revisions), REVISIONS_MAX))
    found: dict[bytes, list[Version]] = {}
    for place, revision in enumerate(chosen):
        if not place % SLICE_REVISIONS:
            await trio.lowlevel.checkpoint()
        # A snapshot may have replaced the state meanwhile.
        for change in islice(
            node.state.changes.between(revision, revision), CHANGES_PER_REVISION_MAX
        ):
            found.setdefault(resource_of(change.key).prefix, []).append(change)
    return found


async def find_writers(
    node: Node, samples: Sequence[Sequence[Version]], after: int
) -> list[tuple[str, ...]]:
    """Return the managers of each list of changes, the most frequent first.

    The lists take turns, the first one first, until the time is used up.
    """
    found = [Counter[str]() for _ in samples]
    turns = (
        (names, changes[turn])
        for turn in range(VALUES_PER_RESOURCE)
        for names, changes in zip(found, samples, strict=True)
        if turn < len(changes)
    )
    left_s = READING_S_MAX
    for names, change in turns:
        began_s = time.thread_time()
        if (name := _writer(node.state, change, after)) is not None:
            names[name[:NAME_CHARACTERS_MAX]] += 1
        took_s = time.thread_time() - began_s
        await trio.sleep(REST_FACTOR * took_s if took_s > 0.0005 else 0)
        if (left_s := left_s - took_s) <= 0:
            break
    return [tuple(name for name, _ in names.most_common()) for names in found]


def most_rewritten(changes: Sequence[Version]) -> list[Version]:
    """Return the updates of the key that has the most."""
    counts = Counter(each.key for each in changes if each.version > 1)
    keys = [key for key, _ in counts.most_common(1)]
    return [each for each in changes if each.version > 1 and each.key in keys]


def _writer(state: State, change: Version, after: int) -> str | None:
    if change.is_tombstone or change.mod <= state.compact_revision:
        return None
    value = change.value
    if change.version == 1:
        return writer_of(value, None, nodes_max=NODES_MAX)
    previous = state.index.before(change)
    if previous is not None and (name := writer_of(value, previous.value, nodes_max=NODES_MAX)):
        return name
    # An object may be too large to compare. Since the window began, its writer's time has changed.
    older = state.index.at(change.key, max(after, state.compact_revision))
    if older is None or previous is None or older.mod == previous.mod:
        return None
    return writer_of(value, older.value, nodes_max=NODES_MAX)
