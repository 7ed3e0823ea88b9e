"""Counts a member's watchers by resource, for itself and for the other members.

Rule: a resource is named by a hash of its prefix, since the peer port tells nothing of keys.
"""

from collections import Counter
from hashlib import blake2b
from typing import Final, NamedTuple

import trio

from core.quotas.resources import resource_of
from core.watch.hub import WatchHub

SLICE_WATCHERS: Final = 250
RESOURCES_MAX: Final = 2_000


class Watched(NamedTuple):
    """The watchers whose range begins in one resource."""

    digest: str
    watchers: int


class Watchers(NamedTuple):
    """What one member tells of its watchers."""

    total: int
    resources: tuple[Watched, ...]


def digest_of(prefix: bytes) -> str:
    """Return the name of a resource in `Watched`."""
    return blake2b(prefix, digest_size=8).hexdigest()


async def count_watchers(hub: WatchHub) -> Watchers:
    """Count in slices. Watchers may come and go meanwhile."""
    counts, total = Counter[bytes](), 0
    for stream in list(hub.streams):
        for watcher in list(stream.watchers.values()):
            counts[resource_of(watcher.group.key).prefix] += 1
            if not (total := total + 1) % SLICE_WATCHERS:
                await trio.lowlevel.checkpoint()
    most = counts.most_common(RESOURCES_MAX)
    return Watchers(total, tuple(Watched(digest_of(prefix), count) for prefix, count in most))
