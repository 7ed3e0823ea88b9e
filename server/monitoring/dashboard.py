"""The Grafana dashboard: its panels as a table, and Grafana's JSON model of them.

In a query `@` stands for the selector of the chosen job, and `[]` for Grafana's rate interval.
"""

from collections.abc import Iterator
from typing import Final, NamedTuple

Json = dict[str, object]

_SOURCE: Final = {"type": "prometheus", "uid": "${datasource}"}
_GRID_COLUMNS: Final = 24
_PLOTS_PER_ROW: Final = 3
_STAT_HEIGHT: Final = 4
_PLOT_HEIGHT: Final = 8


class _Stat(NamedTuple):
    title: str
    unit: str
    query: str
    colours: tuple[tuple[float | None, str], ...] = ((None, "text"),)
    """Each colour with the value from which it holds."""


class _Plot(NamedTuple):
    title: str
    unit: str
    query: str
    legend: str = "{{instance}}"


def _p99(histogram: str, by: str = "instance") -> str:
    return f"histogram_quantile(0.99, sum by (le, {by}) (rate({histogram}_bucket@[])))"


_QUOTA: Final = "etcd_mvcc_db_total_size_in_use_in_bytes@ / etcd_server_quota_backend_bytes@"
_ZERO_IS_GOOD: Final = ((None, "green"), (1, "red"))

_STATS: Final = (
    _Stat("Leaders", "none", "sum(etcd_server_is_leader@)", ((None, "red"), (1, "green"))),
    _Stat("Members down", "none",
          "min(trine_members_unreachable@) > sum(1 - up@) or sum(1 - up@)", _ZERO_IS_GOOD),
    _Stat("Alarms", "none", "max(etcd_debugging_server_alarms@) or vector(0)", _ZERO_IS_GOOD),
    _Stat("Quota used", "percentunit", f"max({_QUOTA})",
          ((None, "green"), (0.8, "orange"), (0.95, "red"))),
    _Stat("Age of the last backup", "s",
          "time() - max(trine_backup_last_success_timestamp_seconds@ > 0)"),
    _Stat("First certificate expires in", "s",
          "min(trine_certificate_expiry_timestamp_seconds@ > 0) - time()",
          ((None, "red"), (86_400, "orange"), (30 * 86_400, "green"))),
)  # fmt: skip

_SECTIONS: Final = {
    "Requests": (
        _Plot("Requests", "reqps", "sum by (grpc_method) (rate(grpc_server_started_total@[])) > 0",
              "{{grpc_method}}"),
        _Plot("Answers by status", "reqps",
              "sum by (grpc_code) (rate(grpc_server_handled_total@[])) > 0", "{{grpc_code}}"),
        _Plot("Request duration, p99", "s", _p99("etcd_server_request_duration_seconds", "type"),
              "{{type}}"),
        _Plot("Slow requests", "reqps", "rate(trine_slow_requests_total@[])"),
        _Plot("Watchers", "short", "etcd_debugging_mvcc_watcher_total@"),
        _Plot("Watchers that are behind", "short", "etcd_debugging_mvcc_slow_watcher_total@"),
    ),
    "Data": (
        _Plot("Quota used", "percentunit", _QUOTA),
        _Plot("History that a compaction would free", "bytes", "trine_history_bytes@"),
        _Plot("Compaction lag, in revisions", "short", "trine_uncompacted_revisions@"),
    ),
    "Resources": (
        _Plot("Largest resources, with history", "bytes",
              "topk(10, max by (prefix) (trine_resource_bytes@ + trine_resource_history_bytes@))",
              "{{prefix}}"),
        _Plot("Writes by resource", "wps",
              "topk(10, max by (prefix) (rate(trine_resource_writes_total@[])))", "{{prefix}}"),
        _Plot("Limits used", "percentunit",
              "max by (prefix) (trine_limit_used_bytes@ / trine_limit_bytes@)", "{{prefix}}"),
    ),
    "Raft": (
        _Plot("Leader changes in 15 minutes", "short",
              "increase(etcd_server_leader_changes_seen_total@[15m])"),
        _Plot("Proposals that wait", "short", "etcd_server_proposals_pending@"),
        _Plot("Round trip to other members, p99", "s",
              _p99("etcd_network_peer_round_trip_time_seconds")),
    ),
    "Machines": (
        _Plot("Journal sync, p99", "s", _p99("etcd_disk_wal_fsync_duration_seconds")),
        _Plot("Free disk space", "bytes", "trine_disk_available_bytes@"),
        _Plot("Turn of the event loop, p99", "s", _p99("trine_turn_duration_seconds")),
        _Plot("CPU, of one core", "percentunit", "rate(process_cpu_seconds_total@[])"),
        _Plot("Memory of the process", "bytes", "process_resident_memory_bytes@"),
        _Plot("Memory limit used", "percentunit",
              "trine_memory_used_bytes@ / trine_memory_limit_bytes@"),
    ),
}  # fmt: skip


def grafana_dashboard() -> Json:
    """Return the dashboard. The viewer chooses data source and job at its top."""
    source: Json = {"name": "datasource", "type": "datasource", "query": "prometheus"}
    job: Json = {
        "name": "job",
        "label": "cluster",
        "type": "query",
        "datasource": _SOURCE,
        "query": "label_values(trine_version, job)",
        "refresh": 2,
    }
    return {
        "uid": "trine",
        "title": "Trine",
        "schemaVersion": 39,
        "graphTooltip": 1,
        "refresh": "30s",
        "time": {"from": "now-6h", "to": "now"},
        "templating": {"list": [source, job]},
        "panels": [{"id": number, **panel} for number, panel in enumerate(_panels(), start=1)],
    }


def _panels() -> Iterator[Json]:
    width = _GRID_COLUMNS // len(_STATS)
    for column, stat in enumerate(_STATS):
        yield _stat(stat) | _place(column * width, 0, width, _STAT_HEIGHT)
    top, width = _STAT_HEIGHT, _GRID_COLUMNS // _PLOTS_PER_ROW
    for title, plots in _SECTIONS.items():
        yield {"type": "row", "title": title, **_place(0, top, _GRID_COLUMNS, 1)}
        top += 1
        for first in range(0, len(plots), _PLOTS_PER_ROW):
            for column, plot in enumerate(plots[first : first + _PLOTS_PER_ROW]):
                yield _plot(plot) | _place(column * width, top, width, _PLOT_HEIGHT)
            top += _PLOT_HEIGHT


def _stat(stat: _Stat) -> Json:
    steps = [{"value": value, "color": colour} for value, colour in stat.colours]
    thresholds: Json = {"mode": "absolute", "steps": steps}
    return {
        "type": "stat",
        "title": stat.title,
        "datasource": _SOURCE,
        "targets": [{"refId": "A", "expr": _expression(stat.query), "instant": True}],
        "fieldConfig": {"defaults": {"unit": stat.unit, "thresholds": thresholds}, "overrides": ()},
    }


def _plot(plot: _Plot) -> Json:
    return {
        "type": "timeseries",
        "title": plot.title,
        "datasource": _SOURCE,
        "targets": [{"refId": "A", "expr": _expression(plot.query), "legendFormat": plot.legend}],
        "fieldConfig": {"defaults": {"unit": plot.unit, "min": 0}, "overrides": ()},
    }


def _expression(query: str) -> str:
    return query.replace("@", '{job="$job"}').replace("[]", "[$__rate_interval]")


def _place(left: int, top: int, width: int, height: int) -> Json:
    return {"gridPos": {"x": left, "y": top, "w": width, "h": height}}
