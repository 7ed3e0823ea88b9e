"""The families of /metrics that are labelled by resource or by limited prefix.

Rule: the number of series is bounded. /metrics knows no users, so while auth is enabled it has no
prefixes: only the fullest limit remains, without its name, for the alert. `--metrics-prefixes`
lifts that.
"""

from collections.abc import Callable, Iterator
from heapq import nlargest
from typing import Final

import attrs
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from core.node import Node
from core.quotas.report import Count, LimitUse, Report
from core.quotas.resources import resource_of
from net.store.escaping import printable_bytes
from server.management.readings import fullest

LARGEST: Final = 20
BUSIEST: Final = 10
"""By old versions: the writes since the last compaction."""
FULLEST: Final = 20
HIDDEN: Final = "(hidden)"

_BY_RESOURCE: Final = (
    ("trine_resource_keys", "Keys of a resource.", "keys"),
    ("trine_resource_bytes", "What those keys take of the quota.", "live_bytes"),
    ("trine_resource_old_versions", "Uncompacted old versions of a resource.", "old_versions"),
    ("trine_resource_history_bytes", "What those versions take of the quota.", "old_bytes"),
    ("trine_resource_writes_total", "Puts and deleted keys of a resource.", "writes"),
    ("trine_resource_written_bytes_total", "What those writes added.", "written_bytes"),
)


@attrs.frozen(eq=False)
class ResourceFamilies(Collector):
    """Reads the counts of a node at each scrape, unless they are so many that it would stall."""

    _node: Node
    _last_report: Callable[[], Report | None]
    """What it gives then; None on a platform without a monitor."""
    _shows_prefixes: bool = False
    """Whether prefixes are shown although auth is enabled."""

    def collect(self) -> Iterator[Metric]:
        """Yield the families; cost O(resources + limits)."""
        quotas, room = self._node.quotas, self._node.room
        report = (None if quotas.is_report_short else self._last_report()) or quotas.report()
        is_hidden = self._node.state.auth.enabled and not self._shows_prefixes
        yield from _resources({} if is_hidden else report.resources)
        yield from _limits(fullest(report, FULLEST), is_hidden=is_hidden)
        yield CounterMetricFamily(
            "trine_limit_refusals_total",
            "Writes that this member refused for the limit of a prefix.",
            quotas.refusals,
        )
        yield CounterMetricFamily(
            "trine_quota_compactions_total",
            "Compactions that this member asked for to stay within the quota.",
            room.compactions,
        )
        yield CounterMetricFamily(
            "trine_quota_disarms_total", "NOSPACE alarms that this member ended.", room.disarms
        )


def _resources(counts: dict[bytes, Count]) -> Iterator[Metric]:
    largest = nlargest(
        LARGEST, counts.items(), key=lambda row: row[1].live_bytes + row[1].old_bytes
    )
    busiest = nlargest(BUSIEST, counts.items(), key=lambda row: row[1].old_versions)
    # By label: two prefixes can have the same escaped form, and Prometheus refuses a repetition.
    shown = {
        (printable_bytes(prefix), resource_of(prefix).name): count
        for prefix, count in sorted({*largest, *busiest})
    }
    for name, help_, field in _BY_RESOURCE:
        kind = CounterMetricFamily if name.endswith("_total") else GaugeMetricFamily
        family = kind(name, help_, labels=("prefix", "resource"))
        for labels, count in shown.items():
            family.add_metric(labels, getattr(count, field))
        yield family


def _limits(uses: list[LimitUse], *, is_hidden: bool) -> Iterator[Metric]:
    # Of limits with one label the fullest remains.
    shown = {HIDDEN if is_hidden else printable_bytes(use.prefix): use for use in uses[::-1]}
    limit = GaugeMetricFamily("trine_limit_bytes", "The limit of a prefix.", labels=("prefix",))
    used = GaugeMetricFamily("trine_limit_used_bytes", "What counts for it.", labels=("prefix",))
    for prefix, use in sorted(shown.items()):
        limit.add_metric((prefix,), use.limit_bytes)
        used.add_metric((prefix,), use.count.live_bytes)
    yield from (limit, used)
