"""A kube-apiserver that knows only a balancer keeps working while all members restart in turn."""

import time
from contextlib import ExitStack

import pytest

from tests.kube.apiserver import ApiServer, Kubectl
from tests.kube.test_three_members import World, load
from tests.support.balancers import BALANCERS, balancing
from tests.support.clusters import Cluster, running


@pytest.mark.slow
@pytest.mark.parametrize("balancer", BALANCERS)
def test_members_restart_behind_a_balancer(balancer, binaries, etcdctl, tmp_path):
    with ExitStack() as stack:
        cluster = stack.enter_context(running(Cluster.of(tmp_path, etcdctl, 3)))
        address = stack.enter_context(balancing(balancer, cluster.members, tmp_path))
        server = ApiServer(binaries[0], tmp_path / "api", f"http://{address}")
        stack.callback(server.kill)
        server.start()
        world = World(cluster, server, Kubectl(binaries[1], server, tmp_path), tmp_path)
        with load(world, "balanced") as under:
            for member in cluster.members:
                struck_s = time.monotonic()
                assert member.stop() == 0
                member.start()
                under.go_on(struck_s)
        assert not [each for each in cluster.members if "protocol error" in each.log_text()]
