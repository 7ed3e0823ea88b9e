"""Each episode of a late disk is logged with its beginning and its end, however it flaps."""

import json

from net.observe.telemetry import Logger, Sink
from net.raft.replicator import DiskState
from server.directory.disk_reports import DiskReports


def test_an_episode_is_logged_once() -> None:
    lines: list[str] = []
    reports = DiskReports(Logger(Sink(lines.append, lambda: 0)), "/journal")
    flapping = [DiskState.LEFT_BEHIND, DiskState.RECOVERING] * 3
    for state in (DiskState.SLOW, DiskState.KEEPS_UP, *flapping, DiskState.KEEPS_UP):
        reports.changed(state, 1_000)
    assert [json.loads(line)["level"] for line in lines] == ["warn", "error", "info"]
