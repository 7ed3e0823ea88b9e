"""A replaced data directory is reported, across restarts, until an operator acknowledges it."""

import shutil
from pathlib import Path
from urllib.request import urlopen

from tests.support.clusters import SERVING, Cluster, running
from tests.support.command import trine
from tests.support.members import Member
from tests.support.waiting import until


def named_directories(cluster: Cluster) -> int:
    with urlopen(f"http://127.0.0.1:{cluster.peer_ports[2]}/control/cluster", timeout=30) as page:
        return page.read().count(b'"incarnation"')


def restart(member: Member) -> None:
    served = len(member.log_lines(SERVING))
    member.start()
    until(lambda: len(member.log_lines(SERVING)) > served, "it does not come back")


def test_an_unmounted_volume_and_its_return_each_leave_a_trace(
    tmp_path: Path, etcdctl: Path
) -> None:
    timing = ("--election-timeout=250", "--heartbeat-interval=50")
    with running(Cluster.of(tmp_path, etcdctl, 3, *timing)) as cluster:
        first, _, third = cluster.members

        def gauges() -> list[float]:
            return [each.metrics()["trine_unacknowledged_repairs"] for each in cluster.members]

        until(lambda: bool(third.log_lines(SERVING)), "it is not ready")
        until(lambda: named_directories(cluster) == 3, "the log does not name all directories")
        assert gauges() == [0, 0, 0]
        third.stop()
        third.directory.rename(tmp_path / "volume")
        restart(third)
        third.kill()
        restart(third)
        assert gauges() == [0, 0, 1]
        assert "of m3 was replaced" in trine("doctor", f"--endpoints={first.endpoint}").out
        assert trine("acknowledge", str(tmp_path)).code == 1
        assert trine("acknowledge", str(third.directory)).code == 0
        assert gauges() == [0, 0, 0]

        third.stop()
        shutil.rmtree(third.directory)
        (tmp_path / "volume").rename(third.directory)
        restart(third)
        assert gauges() == [0, 0, 1]
