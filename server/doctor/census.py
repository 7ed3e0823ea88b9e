"""Runs the count of what fills the quota: only when asked, between turns, and not too often."""

import time
from collections.abc import Callable
from typing import Final

import attrs
import trio

from core.mvcc import usage as core_usage
from core.node import Node
from core.quotas.resources import namespace_prefix, resource_of
from net.store.escaping import printable_bytes
from net.transport.boundary import FAILED, NO_BOUNDARY, Boundary, Entrance
from server.doctor.facts import Prefix, Usage
from server.doctor.wording import percent

PATIENCE_S: Final = 2.0
REST_FACTOR: Final = 50
"""A count is used for this many times its duration: an open page takes 2 % of a core for it."""
CHANGE_PERCENT_MAX: Final = 10
"""A larger change of the data's size ends that rest."""


class Census:
    """The counts of one member."""

    def __init__(self, node: Node, nursery: trio.Nursery, boundary: Boundary = NO_BOUNDARY) -> None:
        """After a fault that `boundary` absorbs there is no usage, and the next call counts."""
        self._boundary = boundary
        self._node = node
        self._nursery = nursery
        self._usage: Usage | None = None
        self._counted: trio.Event | None = None
        """While a count runs: set at its end."""
        self._partial = core_usage.Usage()
        self._revisions = (0, 0)
        self._size_bytes = 0
        self._rests_until_s = 0.0
        self._counting_range = trio.Lock()

    async def usage(self) -> tuple[Usage | None, int]:
        """Return the usage and 100; or None and the percent done, if counting takes longer."""
        if self._counted is None and self._is_due():
            self._counted = trio.Event()
            self._nursery.start_soon(self._run, self._counted)
        if self._counted is not None:
            with trio.move_on_after(PATIENCE_S):
                await self._counted.wait()
        if self._usage is not None:
            return self._usage, 100
        return None, min(99, percent(self._partial.total.size_bytes, self._size_bytes))

    async def of_range(
        self,
        start: bytes,
        end: bytes | None,
        is_wanted: Callable[[], bool],
        group_of: Callable[[bytes], bytes] = core_usage.prefix_of,
    ) -> core_usage.Usage:
        """Count a range anew, one at a time; stop early once it is not wanted."""
        usage = core_usage.Usage()
        async with self._counting_range:
            for _ in core_usage.count_usage(self._node.state, usage, start, end, group_of=group_of):
                await trio.lowlevel.checkpoint()
                if not is_wanted():
                    break
        return usage

    async def of_namespaces(self, is_wanted: Callable[[], bool]) -> Usage:
        """Count all keys anew, by resource and namespace."""
        revision = self._node.state.revision
        return _told(revision, await self.of_range(b"", None, is_wanted, namespace_prefix))

    def _is_due(self) -> bool:
        state = self._node.state
        has_changed = self._revisions != (state.revision, state.compact_revision)
        return has_changed and (self._is_outdated() or trio.current_time() >= self._rests_until_s)

    def _is_outdated(self) -> bool:
        change_bytes = abs(self._node.state.resident_bytes - self._size_bytes)
        return change_bytes * 100 > self._size_bytes * CHANGE_PERCENT_MAX

    async def _run(self, counted: trio.Event) -> None:
        # Pages and calls share a count; the page is the entrance that is always open.
        if await self._boundary.wait(Entrance.HTTP, self._count()) is FAILED:
            self._usage, self._revisions, self._rests_until_s = None, (0, 0), 0.0
        self._counted = None
        counted.set()

    async def _count(self) -> None:
        # A count of long ago must not stand in for the new one; that of an open page may.
        if self._is_outdated() or trio.current_time() > self._rests_until_s + 5 * PATIENCE_S:
            self._usage = None
        state = self._node.state
        self._revisions = (state.revision, state.compact_revision)
        self._size_bytes = state.resident_bytes
        usage = self._partial = core_usage.Usage()
        took_s, began_s = 0.0, time.thread_time()
        for _ in core_usage.count_usage(state, usage, group_of=_resource_prefix):
            took_s += time.thread_time() - began_s
            await trio.lowlevel.checkpoint()
            began_s = time.thread_time()
        self._usage = _told(self._revisions[0], usage)
        self._rests_until_s = trio.current_time() + REST_FACTOR * took_s


def _told(revision: int, usage: core_usage.Usage) -> Usage:
    rows = sorted(usage.prefixes.items(), key=lambda row: -row[1].size_bytes)
    return Usage(revision, _prefix(b"", usage.total), tuple(_prefix(*row) for row in rows))


def _resource_prefix(key: bytes) -> bytes:
    return resource_of(key).prefix


def _prefix(name: bytes, count: core_usage.Count) -> Prefix:
    return Prefix(printable_bytes(name), **attrs.asdict(count))
