"""One kube-apiserver on two clusters, as SIZING splits them: Events and Leases have their own."""

import pytest

from tests.kube.conftest import Start
from tests.kube.store import contents
from tests.kube.world import wait_for
from tests.support.members import running, trine

pytestmark = pytest.mark.peer

EVENT = """{"apiVersion": "v1", "kind": "Event", "metadata": {"name": "%s"},
    "involvedObject": {"namespace": "default"}}"""
COMPACTED = "etcd_debugging_mvcc_compact_revision"


def test_each_store_has_its_resources_and_outlives_the_other(start_world: Start, tmp_path) -> None:
    with running(trine(tmp_path / "events")) as second:
        overrides = f"/events#{second.url},coordination.k8s.io/leases#{second.url}"
        world = start_world(
            f"--etcd-servers-overrides={overrides}", "--etcd-compaction-interval=2s"
        )
        k = world.kubectl
        k("create", "-f", "-", stdin=EVENT % "before")
        k("create", "configmap", "before")
        assert wait_for(lambda: bool(contents(second, "/registry/leases/")))
        assert {key.split("/")[2] for key in contents(second)} == {"events", "leases"}
        assert not {key.split("/")[2] for key in contents(world.store)} & {"events", "leases"}
        assert wait_for(lambda: all(e.metrics()[COMPACTED] > 1 for e in (world.store, second)))

        second.kill()
        k("create", "configmap", "meanwhile")
        second.start()
        k("create", "-f", "-", stdin=EVENT % "after")
        assert {"event/after", "event/before"} <= set(k("get", "events", "-o", "name").split())
