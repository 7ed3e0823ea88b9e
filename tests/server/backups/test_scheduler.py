"""Real members with a schedule."""

import os
from urllib.request import urlopen

import pytest

from server.destinations.catalogue import parse_name
from tests.released.checkout import AbsentError, lay_out
from tests.support import clusters
from tests.support.clusters import Cluster
from tests.support.members import running, trine
from tests.support.waiting import until

pytestmark = pytest.mark.full

YEARLY = "--backup-schedule=@yearly"
LAST = "trine_backup_last_success_timestamp_seconds"
FAILURES, INTERVAL = "trine_backup_failures_total", "trine_backup_interval_seconds"
FINISHED = "finished and verified backup"
REPLACED = "the store was replaced during a backup; starting it again"
FAILED = "backup failed; this member or another tries again"


def test_a_backup_that_fails_on_one_member_is_taken_by_another_and_known_to_all(tmp_path, etcdctl):
    (tmp_path / "file").touch()
    cluster = Cluster.of(tmp_path, etcdctl, 3)
    broken, unscheduled, good = cluster.members
    try:
        broken.start(YEARLY, f"--backup-dir={tmp_path}/file/below", wait=False)
        unscheduled.start(wait=False)
        good.start()
        until(lambda: bool(broken.log_lines(FAILED)), "no backup fails")
        cluster.ctl(good, "put", "key", "value")
        good.stop()
        good.start(YEARLY, f"--backup-dir={tmp_path}/backups")
        until(lambda: all(one.metrics()[LAST] for one in cluster.members), "no backup is known")
        seen = [one.metrics() for one in cluster.members]
    finally:
        cluster.kill()
    (taken,) = map(parse_name, os.listdir(tmp_path / "backups"))
    assert taken.revision == 2
    assert [(each[LAST], each[FAILURES] > 0, each[INTERVAL] / 86_400) for each in seen] == [
        (taken.taken_s, True, 366), (taken.taken_s, False, 0), (taken.taken_s, False, 366),
    ]  # fmt: skip
    assert broken.log_lines(FAILED)[0]["reason"] == f"{tmp_path}/file/below: Not a directory"
    assert not (good.directory / "backup.tmp").exists()


def test_a_backup_that_takes_too_long_is_ended_and_made_up_for_after_a_restart(tmp_path):
    flags = (YEARLY, f"--backup-dir={tmp_path}/backups", "--backup-timeout=1ms")
    with running(trine(tmp_path / "d", *flags)) as member:
        until(lambda: bool(member.log_lines(FAILED)), "no backup fails")
        assert "longer than --backup-timeout" in member.log_lines(FAILED)[0]["reason"]
        assert (member.metrics()[LAST], member.stop()) == (0, 0)
        member.start("--backup-timeout=1h")
        until(lambda: bool(member.log_lines(FINISHED)), "no backup is taken")
    assert os.listdir(tmp_path / "backups") == [member.log_lines(FINISHED)[0]["name"]]


def test_a_defragmentation_under_a_backup_is_no_failure(tmp_path):
    with running(trine(tmp_path / "d", YEARLY, f"--backup-dir={tmp_path}/backups")) as member:

        def defragment():
            with urlopen(f"{member.url}/v3/maintenance/defragment", b"{}") as answer:
                answer.read()
            return any(map(member.log_lines, (REPLACED, FAILED, FINISHED)))

        until(defragment, "no backup ends")
        until(lambda: bool(member.log_lines(FINISHED)), "no backup is taken")
        assert member.metrics()[FAILURES] == 0


@pytest.mark.slow
def test_a_member_that_is_killed_during_a_backup_leaves_no_gap(tmp_path, etcdctl):
    cluster = Cluster.of(tmp_path, etcdctl, 3, YEARLY, f"--backup-dir={tmp_path}/backups")

    def having(line):
        return [one for one in cluster.members if one.log_lines(line)]

    try:
        for member in cluster.members:
            member.start(wait=False)
        until(lambda: bool(having("starting backup")), "no backup begins")
        (first,) = having("starting backup")
        first.kill()
        until(lambda: bool(having(FINISHED)), "no member takes over")
        (second,) = having(FINISHED)
        assert (second is first, len(having("starting backup"))) == (False, 2)
    finally:
        cluster.kill()


@pytest.mark.slow
def test_beside_a_member_of_the_first_release_the_leader_takes_backups(tmp_path, etcdctl):
    flags = (YEARLY, f"--backup-dir={tmp_path}/backups")
    cluster = Cluster.of(tmp_path, etcdctl, 2, own_flags=[flags, ()])
    new, old = cluster.members
    try:
        old.checkout = lay_out(tmp_path / "released")
    except AbsentError as absent:
        pytest.skip(str(absent))
    with clusters.running(cluster):
        cluster.ctl(cluster.leader(), "move-leader", f"{cluster.status(new)['id']:x}")
        until(lambda: new.metrics()[LAST] > 0, "no backup is taken")
        assert cluster.ctl(old, "put", "key", "value") == "OK\n"
