"""Limits and automatic compaction beside a member of release 0.1.1, which knows neither."""

from pathlib import Path

import pytest

from tests.released.checkout import AbsentError, lay_out
from tests.support.clusters import Cluster, running
from tests.support.command import trine
from tests.support.quotas import put, puts, refusal

pytestmark = pytest.mark.full


def test_an_older_member_enforces_no_limit_and_keeps_the_same_data(
    etcdctl: Path, tmp_path: Path
) -> None:
    own_flags = (["--quota-auto-compaction"], [], [])
    cluster = Cluster.of(tmp_path, etcdctl, 3, "--quota-backend-bytes=1000000", own_flags=own_flags)
    new, old, other = cluster.members
    try:
        old.checkout = other.checkout = lay_out(tmp_path / "previous", "0.1.1")
    except AbsentError as error:
        pytest.skip(str(error))
    with running(cluster):
        cluster.wait_whole()
        cluster.ctl(cluster.leader(), "move-leader", f"{cluster.status(new)['id']:x}")
        assert trine("quota", "set", "/a/", "1KiB", f"--endpoints={new.endpoint}").code == 0
        outcomes = [put(old, "/a/1", 1_000), put(new, "/a/1"), put(old, "/a/2"), put(new, "/a/3")]
        assert outcomes == ["", "", "", refusal("/a/", "1 KiB")]
        assert puts(old, [(b"hot", bytes(20_000))] * 150) == {"": 150}
        assert (len(cluster.hashes()), cluster.ctl(old, "alarm", "list")) == (1, "")
