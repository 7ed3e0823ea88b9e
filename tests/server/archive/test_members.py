"""Real members with an archive of changes."""

import json
import shutil
import time
from contextlib import closing
from datetime import UTC, datetime

import pytest

from net.backup.opening import open_source
from net.disk import RealDisk
from tests.support import command
from tests.support.clusters import Cluster, running as running_cluster
from tests.support.waiting import until

pytestmark = pytest.mark.full

FROM, END = "trine_archive_restorable_from_timestamp_seconds", "trine_archive_end_timestamp_seconds"
GAPS, IS_WRITER = "trine_archive_gaps_total", "trine_archive_is_writer"


def archiving(directory):
    return "--backup-schedule=@yearly", f"--backup-dir={directory}", "--backup-changes=1s"


def archived(member):
    """Wait until the archive can restore the present."""
    now = time.time()
    until(lambda: member.metrics()[FROM] > 0 and member.metrics()[END] > now, "nothing is archived")


def fetched(backups, path, *words):
    told = command.trine("backup", "fetch", f"--backup-dir={backups}", *words, str(path))
    assert told.code == 0, told.err
    with closing(open_source(str(path), RealDisk())) as source:
        last = {row[3]: row[9] for rows in source.rows() for row in rows}
        return {key: value for key, value in last.items() if value is not None}, source.facts()


def test_a_member_that_lost_its_disk_is_restored_to_the_moment_before_a_deletion(tmp_path, etcdctl):
    backups = tmp_path / "backups"
    with running_cluster(Cluster.of(tmp_path, etcdctl, 1, *archiving(backups))) as cluster:
        (member,) = cluster.members
        archived(member)
        lease = cluster.ctl(member, "lease", "grant", "600").split()[1]
        cluster.ctl(member, "put", "event", "seen", f"--lease={lease}")
        cluster.ctl(member, "user", "add", "anna", "--no-password")
        member.kill()
        member.start()
        cluster.ctl(member, "put", "key", "value")
        archived(member)
        before = datetime.now(UTC).isoformat()
        cluster.ctl(member, "del", "", "--prefix")
        cluster.ctl(member, "user", "delete", "anna")
        archived(member)
        assert member.metrics()[GAPS] == 0
    shutil.rmtree(member.directory)
    keys, facts = fetched(backups, tmp_path / "before.db", f"--at={before}")
    assert keys == {b"event": b"seen", b"key": b"value"}
    assert [each[:2] for each in facts.leases] == [(int(lease, 16), 600)]
    assert [name for kind, name, _ in facts.auth if kind == "user"] == ["anna"]
    keys, facts = fetched(backups, tmp_path / "last.db", "--at=latest")
    assert (keys, facts.revision, "anna" in str(facts.auth)) == ({}, 4, False)
    listed = command.trine("backup", "list", "--changes", "-w", "json", f"--backup-dir={backups}")
    assert [(e["restorable"], e["last_revision"]) for e in json.loads(listed.out)] == [(True, 4)]
    assert command.trine("backup", "verify", f"--backup-dir={backups}").code == 0
