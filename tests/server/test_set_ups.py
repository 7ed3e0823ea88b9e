"""The two set-ups of CLUSTERS on real members: a small third member, and a standby elsewhere."""

import re
from pathlib import Path

from jepsen.environment.ports import free_ports
from tests.server.test_cluster import put_until_it_works
from tests.support.clusters import Cluster, running
from tests.support.command import trine
from tests.support.members import trine as member, trine_with_peers
from tests.support.waiting import until


def test_a_small_third_member_keeps_the_quorum_and_not_the_lead(
    tmp_path: Path, etcdctl: Path
) -> None:
    cluster = Cluster.of(tmp_path, etcdctl, 3, own_flags=[(), (), ("--avoid-leading",)])
    *large, small = cluster.members

    def has_a_large_leader() -> bool:
        return cluster.leader() in large

    with running(cluster):
        until(has_a_large_leader, "the small member leads")
        leader = cluster.leader()
        (other,) = (each for each in large if each is not leader)
        # Only the small member and the leader get this write, so only the small one is elected.
        other.kill()
        cluster.ctl(leader, "put", "k", "v")
        leader.kill()
        term = cluster.status(small)["term"]
        other.start()
        until(has_a_large_leader, "the small member goes on leading")
        assert cluster.status(small)["term"] >= term + 2
        put_until_it_works(cluster, "after", "loss")
        assert cluster.ctl(other, "get", "k", "--print-value-only") == "v\n"


def test_a_standby_goes_on_alone_after_the_first_site_is_lost(
    tmp_path: Path, etcdctl: Path
) -> None:
    first, url = trine_with_peers(tmp_path / "first"), f"http://127.0.0.1:{free_ports(1)[0]}"
    with running(Cluster(tmp_path, etcdctl, [first])) as cluster:
        added = trine(
            "member",
            "add",
            "standby",
            "--learner",
            f"--peer-urls={url}",
            f"--endpoints={first.url}",
        )
        (initial,) = re.findall('ETCD_INITIAL_CLUSTER="(.*)"', added.out)
        standby = member(
            tmp_path / "standby", "--name=standby", f"--listen-peer-urls={url}",
            f"--initial-advertise-peer-urls={url}", f"--initial-cluster={initial}",
            "--initial-cluster-state=existing",
        )  # fmt: skip
        cluster.members.append(standby)
        standby.start(wait=False)
        cluster.ctl(first, "put", "k", "v")
        until(lambda: standby.log_lines("ready to serve client requests"), "it does not serve")
        until(lambda: cluster.status(standby)["revision"] == 2, "the standby lacks the write")
        first.kill()
        standby.stop()
        assert trine("recover", str(standby.directory), "--yes").code == 0
        standby.start()
        assert cluster.ctl(standby, "get", "k", "--print-value-only") == "v\n"
        assert cluster.ctl(standby, "put", "k", "w") == "OK\n"
