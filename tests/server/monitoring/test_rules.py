"""promtool evaluates every alert and every query of the dashboard on series of real members.

Three members are scraped while healthy, and then through trouble. A scrape stands for hours.
Trouble of a machine or of time, which a test cannot cause, changes recorded series. In each case
exactly the expected alerts must fire.
"""

import json
import re
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml

from server.client.calls import CallError
from tests.support.clusters import Cluster, running
from tests.support.command import trine
from tests.support.examined import overgrow
from tests.support.programs import PROMTOOL
from tests.support.sources import CHECKOUT
from tests.support.waiting import until

JOB = 'east "1"'
RULES = trine("monitoring", "rules", f"--job={JOB}").out
ALERTS = [rule["alert"] for group in yaml.safe_load(RULES)["groups"] for rule in group["rules"]]
DASHBOARD = trine("monitoring", "dashboard").out
STEPS = 70
"""Of two minutes each."""

Scrapes = list[dict[str, float]]
Changes = dict[str, str]
"""By a pattern of series: `first+step`, as promtool reads it."""

CALM: Changes = {
    "trine_clock_seconds": "0+120",
    "process_start_time_seconds": "0+0",
    "trine_disk_available_bytes": "1e10+0",
    "trine_memory_used_bytes": "89+0",
    "trine_memory_limit_bytes": "100+0",
    'grpc_server_started_total.*"Put"': "0+1000",
    'grpc_server_handled_total.*"OK".*"Put"': "0+1000",
}
"""promtool's time begins at 0, and the test machine's own state must not count."""
CERTIFICATE = "trine_certificate_expiry_timestamp_seconds"
HOURLY = {"trine_backup_interval_seconds": "3600+0"}
BUSY = {
    "trine_uncompacted_revisions": "200000+0",
    "etcd_debugging_mvcc_current_revision": "200000+40000",
}
CASES: list[tuple[str, str, Changes]] = [
    ("", "healthy", {}),
    ("", "healthy", {
        **HOURLY, **BUSY, "etcd_debugging_mvcc_compact_revision": "0+40000", CERTIFICATE: "3e6+0",
        "trine_backup_last_success": "1500+0", "trine_slow_requests_total": "0+9",
    }),
    ("", "healthy", {"trine_limit_used_bytes": "799+0"}),
    ("LimitNearlyReached", "healthy", {"trine_limit_used_bytes": "800+0"}),
    ("NotScraped", "nothing", {}),
    ("NoSpace QuotaNearlyFull CompactionLag", "overgrown", {}),
    ("", "mended", {}),
    ("Corrupt", "corrupt", {}),
    ("MemberDown", "one down", {}),
    ("MemberUnreachable", "one vanished", {}),
    ("MemberUnreachable", "healthy", {"trine_members_unreachable": "1+0"}),
    ("MemberDown NoQuorum", "two down", {}),
    ("MemberDown NoQuorum", "all down", {}),
    ("MixedVersions", "upgrading", {}),
    ("NoLeader", "healthy", {"etcd_server_has_leader": "0+0"}),
    ("LeaderChanges", "healthy", {"etcd_server_leader_changes_seen_total": "0+1"}),
    ("MemberBehind", "healthy", {"etcd_server_proposals_applied_total": "1+0"}),
    ("ClockSkew", "healthy", {"trine_clock_seconds": "-6+120"}),
    ("CertificateExpiring", "healthy", {CERTIFICATE: "2e6+0"}),
    ("CertificateLastDay", "healthy", {CERTIFICATE: "9e4+0"}),
    ("CompactionLag", "healthy", BUSY),
    ("BackupTooOld", "healthy", {**HOURLY, "trine_backup_last_success": "1+0"}),
    ("BackupMissing", "healthy", HOURLY),
    ("BackupFailing", "healthy", {"trine_backup_failures_total": "0+1"}),
    ("ArchiveBehind", "healthy", {"trine_archive_interval_seconds": "10+0"}),
    ("ArchiveGap", "healthy", {"trine_archive_gaps_total": "0+1"}),
    ("", "healthy", {"trine_archive_gaps_total": "1+0"}),
    ("EncryptionKeysUnreadable", "healthy", {"trine_encryption_reload_failures_total": "0+1"}),
    ("DiskFull", "healthy", {"trine_disk_full": "1+0"}),
    ("TwoHistories", "healthy", {"trine_members_with_another_history": "1+0"}),
    ("WritesLost", "healthy", {"trine_folders_with_lost_writes": "1+0"}),
    ("MemberRepaired", "healthy", {"trine_unacknowledged_repairs": "1+0"}),
    ("DirectoryRefused", "healthy", {"trine_directory_refused": "1+0"}),
    ("DiskStalled", "healthy", {"trine_disk_stalled": "1+0"}),
    ("StorageDamaged", "healthy", {"trine_storage_damaged": "1+0"}),
    ("StorageDamageFound", "healthy", {"trine_storage_damage_found_total": "0+1"}),
    ("DiskLow", "healthy", {"trine_disk_available_bytes": "2e8+0"}),
    ("DiskSlow", "healthy", {r'etcd_disk_wal_fsync_duration_seconds_bucket{le="[1-9+]': "99+9"}),
    ("MemoryNearLimit", "healthy", {"trine_memory_used_bytes": "90+0"}),
    ("OpenFilesNearLimit", "healthy", {"process_open_fds": "90+0", "process_max_fds": "100+0"}),
    ("RequestsSlow", "healthy", {"trine_slow_requests_total": "0+11"}),
    ("RequestsFailing", "healthy", {'grpc_server_handled_total.*"Unavailable".*"Put"': "0+60"}),
    ("InternalErrors", "healthy", {'trine_internal_errors_total.*"gateway"': "0+1"}),
    ("WatchersBehind", "healthy", {"etcd_debugging_mvcc_slow_watcher_total": "1+0"}),
]  # fmt: skip
"""The alerts that fire, a recording, and changes to the series of its first member."""


@pytest.fixture(scope="module")
def recorded(etcdctl: Path, tmp_path_factory: pytest.TempPathFactory) -> dict[str, Scrapes]:
    PROMTOOL.path()  # Without it, no member needs to start.
    quota = f"--quota-backend-bytes={16 << 20}"
    cluster = Cluster.of(
        tmp_path_factory.mktemp("recorded"), etcdctl, 3, quota, "--quota-prefix=/a/=1000"
    )
    first, second, third = cluster.members
    found: dict[str, Scrapes] = {"nothing": [], "all down": [{"up": 0}] * 3}

    def record(name: str) -> None:
        def is_settled() -> bool:
            up = [each.metrics() | {"up": 1} for each in cluster.members if each.is_running()]
            found[name] = up + [{"up": 0}] * (3 - len(up))
            indexes = {each[f"etcd_server_proposals_{kind}_total"] for each in up
                       for kind in ("applied", "committed")}  # fmt: skip
            leaders = sum(each["etcd_server_is_leader"] for each in up)
            knows = {each["etcd_server_has_leader"] for each in up}
            if {each["trine_members_unreachable"] for each in up} != {3 - len(up)}:
                return False
            return len(indexes) == 1 and knows == {leaders} == {int(len(up) > 1)}

        until(is_settled, name)

    with running(cluster):
        cluster.ctl(first, "put", "k", "v")
        record("healthy")
        with pytest.raises(CallError, match="database space exceeded"):
            overgrow(first.endpoint, 100_000)
        until(lambda: "NOSPACE" in cluster.ctl(first, "alarm", "list"), "no alarm")
        record("overgrown")
        assert trine("compact", f"--endpoints={first.endpoint}").code == 0
        cluster.ctl(first, "alarm", "disarm")
        record("mended")
        third.kill()
        record("one down")
        second.kill()
        record("two down")
    found["one vanished"] = found["one down"][:2]
    own, *others = found["healthy"]
    alarms = {n.replace("NOSPACE", "CORRUPT"): 1 for n in found["overgrown"][0] if "NOSPACE" in n}
    newer = {name.replace('{version="', '{version="9'): value for name, value in own.items()}
    return found | {"corrupt": [own | alarms, *others], "upgrading": [newer, *others]}


def series(scrapes: Scrapes, changes: Changes, queries: str) -> list[dict[str, str]]:
    """Return the recorded series that some queries read, as promtool's input."""
    rows, named = [], set(re.findall(r"(\w+){", queries))
    assert [each for each in changes if not any(re.match(each, name) for name in scrapes[0])] == []
    for number, scrape in enumerate(scrapes):
        own = CALM if number else CALM | changes
        for sample, value in scrape.items():
            name, _, labels = sample.rstrip("}").partition("{")
            if name not in named or (name.startswith("grpc") and '"Put"' not in labels):
                continue
            values = next((own[each] for each in own if re.match(each, sample)), f"{value}+0")
            target = f'job={json.dumps(JOB)},instance="m{number}"'
            rows.append({"series": f"{name}{{{target},{labels}}}", "values": f"{values}x{STEPS}"})
    return rows


def expects(query: str, *labels: str) -> dict[str, object]:
    samples = [{"labels": each, "value": 1} for each in labels]
    return {"expr": query, "eval_time": f"{2 * STEPS}m", "exp_samples": samples}


def evaluate(directory: Path, inputs: object, **checks: Any) -> None:
    test = {"interval": "2m", "input_series": inputs, **checks}
    whole = {"rule_files": ["rules.yml"], "evaluation_interval": "2m", "tests": [test]}
    (directory / "rules.yml").write_text(RULES)
    (directory / "test.yml").write_text(json.dumps(whole))
    words = [PROMTOOL.path(), "test", "rules", "test.yml"]
    done = subprocess.run(words, cwd=directory, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize(("alerts", "recording", "changes"), CASES)
def test_exactly_the_alerts_of_a_trouble_fire(
    recorded: dict[str, Scrapes], tmp_path: Path, alerts: str, recording: str, changes: Changes
) -> None:
    labels = [f'{{alertname="Trine{each}"}}' for each in alerts.split()]
    firing = expects('group by (alertname) (ALERTS{alertstate="firing"})', *labels)
    evaluate(tmp_path, series(recorded[recording], changes, RULES), promql_expr_test=[firing])


def test_every_panel_of_the_dashboard_has_data(
    recorded: dict[str, Scrapes], tmp_path: Path
) -> None:
    queries = [
        target["expr"].replace('"$job"', json.dumps(JOB)).replace("$__rate_interval", "5m")
        for panel in json.loads(DASHBOARD)["panels"]
        for target in panel.get("targets", ())
    ]
    changes = {CERTIFICATE: "1+0", "trine_backup_last_success": "1+0"}
    checks = [expects(f"group({each})", "{}") for each in queries]
    evaluate(tmp_path, series(recorded["overgrown"], changes, DASHBOARD), promql_expr_test=checks)


def test_every_alert_has_a_case_and_is_in_the_manual() -> None:
    assert {f"Trine{each}" for alerts, _, _ in CASES for each in alerts.split()} == set(ALERTS)
    manual = (CHECKOUT / "docs/MONITORING.md").read_text()
    assert set(re.findall(r"`(Trine[A-Z]\w+)`", manual)) == set(ALERTS)


@pytest.mark.parametrize("job", ["", "a\nb"])
def test_a_job_that_cannot_be_one_is_refused(job: str) -> None:
    assert trine("monitoring", "rules", f"--job={job}").code == 2
