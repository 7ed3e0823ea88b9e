"""k8s-dqlite's --low-available-storage-action, on three real members."""

import time
from pathlib import Path

import pytest

from tests.server.configuration.test_dqlite_cluster import nodes
from tests.support import waiting
from tests.support.clusters import Cluster, running
from tests.support.examined import doctor

LOW = (
    "--watch-storage-available-size-interval=200ms",
    "--watch-storage-available-size-min-bytes=4611686018427387904",
)
"""More than any disk has."""


@pytest.mark.parametrize("action", ["none", "handover", "terminate"])
def test_a_member_whose_storage_is_low_does_what_it_was_told(
    action: str, etcdctl: Path, tmp_path: Path
) -> None:
    low = ("--low-available-storage-action=" + action, *LOW)
    cluster = Cluster.of(tmp_path, etcdctl, 3)
    with running(cluster):
        leader = cluster.leader()
        leader.stop()
        others = cluster.followers()
        first = cluster.leader()
        leader.start(*low)
        cluster.ctl(first, "put", "k", "v")
        if action == "terminate":
            assert leader.wait_ended() == 0
            assert len(leader.log_lines("stopped")) == 2
            return
        cluster.wait_equal()
        # The member gets the leadership back, and keeps it or hands it over again.
        target = f"{cluster.status(leader)['id']:x}"
        cluster.ctl(first, "move-leader", target)
        until = time.monotonic() + (60 if action == "handover" else 2)
        while cluster.leader() is leader and time.monotonic() < until:
            time.sleep(0.05)
        assert (cluster.leader() is leader) == (action == "none")
        cluster.ctl(others[0], "put", "k", "w")
        assert leader.is_running()
        warning = "low disk space on this member: free some"
        waiting.until(lambda: bool(leader.log_lines(warning)), "the shortage is not logged")
        assert [each["action"] for each in leader.log_lines(warning)] == [action]


@pytest.mark.slow
def test_handover_gives_the_vote_to_a_stand_by(tmp_path: Path) -> None:
    with nodes(tmp_path, 4) as four:
        low, other, *_ = four

        def votes() -> tuple[int, bool]:
            roles = other.cluster()
            return list(roles.values()).count(0), roles.get(low.address) == 0

        waiting.until(lambda: votes() == (3, True), "the first member does not vote")
        low.member.kill()
        low.member.start("--low-available-storage-action=handover", *LOW)
        waiting.until(lambda: votes() == (3, False), "it keeps its vote")
        waiting.until(
            lambda: all(each["vitals"] for each in doctor(low.member.endpoint)["facts"]["members"]),
            "a member does not answer",
        )
