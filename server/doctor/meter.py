"""Puts the figures of `trine top` together: counts, rates, watchers of all members, writers.

Rule: it works only when asked, in slices. Callers that wait together share one result.
"""

from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from heapq import nlargest
from typing import Final, Generic, TypeVar

import trio

from core.model.limits import VERSION_COST_BYTES
from core.model.records import Version
from core.mvcc.superseded import framed_size
from core.node import Node
from core.quotas.report import Count, LimitUse
from core.quotas.resources import resource_of
from net.store.escaping import printable_bytes
from server.doctor.activity import ORDERS, Activity, Limit, Rewritten, Row
from server.doctor.watchers import Watchers, count_watchers, digest_of
from server.doctor.writers import find_writers, most_rewritten, sample_changes
from server.management.readings import Reading, Readings, fullest

ROWS_PER_ORDER: Final = 100
LIMITS_MAX: Final = 100
SLICE_ROWS: Final = 250
REWRITES_PER_S_MIN: Final = 10
"""Kubernetes' busiest keys, the leases of leaders, are written every 2 s."""
REWRITES_SEEN_MIN: Final = 10
REWRITTEN_MAX: Final = 3
PAUSE_S: Final = 0.25
"""Between two rounds, however many clients ask."""

_RESULT = TypeVar("_RESULT")


class Meter:
    """The activity of one member."""

    def __init__(
        self,
        node: Node,
        readings: Readings,
        name: str,
        ask_others: Callable[[], Awaitable[Sequence[Watchers | None]]],
    ) -> None:
        """`ask_others` returns the watchers of each other member, or None for no answer."""
        self._node = node
        self._readings = readings
        self._name = name
        self._ask_others = ask_others
        self.activity = _Shared(self._measure)
        self.watchers = _Shared(lambda: count_watchers(node.hub))

    async def _measure(self) -> Activity:
        everywhere = [await self.watchers(), *await self._ask_others()]
        told = [each for each in everywhere if each is not None]
        now = await self._readings.now()
        before, used_bytes = self._readings.before(now), self._node.state.resident_bytes
        rows = await _rows(before, now, told)
        others = _row(now.report.others, before.report.others)
        total = _sum([*rows.values(), others])._replace(watchers=sum(each.total for each in told))
        leading = await _leading(rows)
        samples = await sample_changes(self._node, before.revision, now.revision)
        busy = sorted(leading & samples.keys(), key=lambda prefix: -rows[prefix].writes)
        window_s = max(1.0, now.at_s - before.at_s)
        hot = self._hot_keys(now, (now.revision - before.revision) / window_s, samples)
        lists = [*(changes for _, changes in hot), *map(samples.__getitem__, busy)]
        names = await find_writers(self._node, lists, before.revision)
        writers = dict(zip(busy, names[len(hot) :], strict=True))
        return Activity(
            member=self._name,
            revision=now.revision,
            quota_bytes=self._node.config.quota_bytes,
            used_bytes=used_bytes,
            window_ms=round(window_s * 1000),
            total=total,
            rows=tuple(_named(each, rows[each], writers.get(each, ())) for each in sorted(leading)),
            resources=len(rows),
            limits=tuple(map(_limit, fullest(now.report, LIMITS_MAX))),
            rewritten=tuple(
                key._replace(writer=by[0] if by else "")
                for (key, _), by in zip(hot, names, strict=False)
            ),
            is_complete=now.report.is_complete,
            members=len(everywhere),
            members_asked=len(told),
        )

    def _hot_keys(
        self, now: Reading, revisions_per_s: float, samples: Mapping[bytes, Sequence[Version]]
    ) -> list[tuple[Rewritten, list[Version]]]:
        """Return the keys that are rewritten fast, with their changes; the most bytes first."""
        found: list[tuple[Rewritten, list[Version]]] = []
        sampled = len({change.mod for changes in samples.values() for change in changes})
        for prefix, changes in samples.items():
            if len(changes) < REWRITES_SEEN_MIN:
                continue
            own = most_rewritten(changes)
            steady = self._readings.steady_writes_per_s(prefix, now)
            rate = min(steady, revisions_per_s * len(own) / sampled)
            if rate >= REWRITES_PER_S_MIN and len(own) >= REWRITES_SEEN_MIN:
                bytes_per_s = round(rate * (framed_size(own[0]) + VERSION_COST_BYTES))
                found.append((Rewritten(printable_bytes(prefix), round(rate), bytes_per_s), own))
        return nlargest(REWRITTEN_MAX, found, key=lambda each: each[0].bytes_per_s)


class _Shared(Generic[_RESULT]):
    """Work whose result is never older than the question, and which does not run without pause."""

    def __init__(self, work: Callable[[], Awaitable[_RESULT]]) -> None:
        self._work = work
        self._lock = trio.Lock()
        self._rounds = 0
        self._last: tuple[int, _RESULT] | None = None
        self._rests_until_s = 0.0

    async def __call__(self) -> _RESULT:
        begun = self._rounds
        async with self._lock:
            if self._last is None or self._last[0] <= begun:
                await trio.sleep_until(self._rests_until_s)
                self._rounds += 1
                self._last = self._rounds, await self._work()
                self._rests_until_s = trio.current_time() + PAUSE_S
            return self._last[1]


async def _rows(before: Reading, now: Reading, told: Iterable[Watchers]) -> dict[bytes, Row]:
    """Return the resources that have keys, versions or recent writes, without their names."""
    watchers = Counter[str]()
    for member in told:
        watchers.update(dict(member.resources))
    limits = {each.prefix: each.limit_bytes for each in now.report.limits}
    rows: dict[bytes, Row] = {}
    for place, (prefix, count) in enumerate(now.report.resources.items()):
        if not place % SLICE_ROWS:
            await trio.lowlevel.checkpoint()
        row = _row(count, before.of(prefix))
        if row.size_bytes or row.writes:
            watching = watchers[digest_of(prefix)]
            rows[prefix] = row._replace(watchers=watching, limit_bytes=limits.get(prefix, 0))
    return rows


def _row(now: Count, before: Count) -> Row:
    return Row(
        keys=now.keys,
        live_bytes=now.live_bytes,
        old_versions=now.old_versions,
        old_bytes=now.old_bytes,
        writes=max(0, now.writes - before.writes),
        written_bytes=max(0, now.written_bytes - before.written_bytes),
    )


def _sum(rows: Sequence[Row]) -> Row:
    return Row(
        keys=sum(each.keys for each in rows),
        live_bytes=sum(each.live_bytes for each in rows),
        old_versions=sum(each.old_versions for each in rows),
        old_bytes=sum(each.old_bytes for each in rows),
        writes=sum(each.writes for each in rows),
        written_bytes=sum(each.written_bytes for each in rows),
    )


async def _leading(rows: Mapping[bytes, Row]) -> set[bytes]:
    found = set[bytes]()
    for measure in ORDERS.values():
        await trio.lowlevel.checkpoint()
        most = nlargest(ROWS_PER_ORDER, rows.items(), key=lambda each: measure(each[1]))
        found.update(prefix for prefix, _ in most)
    return found


def _named(prefix: bytes, row: Row, writers: tuple[str, ...]) -> Row:
    _, root, name = resource_of(prefix)
    text = printable_bytes
    return row._replace(prefix=text(prefix), name=name, root=text(root), writers=writers)


def _limit(use: LimitUse) -> Limit:
    return Limit(
        printable_bytes(use.prefix),
        use.count.live_bytes,
        use.limit_bytes,
        use.refused,
        use.is_lowered,
    )
