"""A resource that grows without end stops neither a control plane nor another tenant.

With --slow the same loop also runs on etcd; `-s` prints what happens there.
"""

import json
import subprocess
import time
import urllib.error
from collections.abc import Iterator
from contextlib import ExitStack
from itertools import count
from pathlib import Path

import pytest

from tests.kube.apiserver import ApiServer, Kubectl
from tests.kube.test_move import ended
from tests.kube.world import wait_for
from tests.support import members
from tests.support.clusters import Cluster
from tests.support.command import trine
from tests.support.quotas import refusal

pytestmark = pytest.mark.peer

PATIENCE_S = 300.0
QUOTA = f"--quota-backend-bytes={8 << 20}"
PACKAGED = ("--quota-each-resource=40%", "--quota-auto-compaction", "--quota-auto-disarm")
CRD = str(Path(__file__).with_name("crontab.yaml"))
CRONTABS = "/apis/stable.example.com/v1/namespaces/default/crontabs"
CONFIGMAPS = "/api/v1/namespaces/default/configmaps"
LEASE = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager"
_NUMBERS = count()


def crontab(size_bytes: int = 100_000, **metadata: object) -> dict[str, object]:
    return {
        "apiVersion": "stable.example.com/v1",
        "kind": "CronTab",
        "metadata": {"name": f"n{next(_NUMBERS)}", **metadata},
        "spec": {"cronSpec": "x" * size_bytes},
    }


def configmap(size_bytes: int = 0) -> dict[str, object]:
    metadata = {"name": f"n{next(_NUMBERS)}"}
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": metadata,
        "data": {"x": "x" * size_bytes},
    }


def create(server: ApiServer, path: str, body: object) -> str:
    """Create an object; return the error, or "" if it succeeded."""
    try:
        server.call("POST", path, body)
    except urllib.error.HTTPError as error:
        with error:
            return error.read().decode()
    return ""


def errors(server: ApiServer, path: str, make) -> Iterator[str]:
    """Create objects without end, and yield the errors. A thousand fill any quota here."""
    return filter(None, (create(server, path, make()) for _ in range(1_000)))


class ControlPlane:
    """kube-apiserver, and a kube-controller-manager that has its lease."""

    def __init__(self, stack: ExitStack, binaries, at: Path, url: str, *flags: str) -> None:
        self.server = ApiServer(binaries[0], at / "api", url)
        stack.callback(self.server.kill)
        self.server.start(patience_s=PATIENCE_S)
        self.kubectl = Kubectl(binaries[1], self.server, at)
        command = [
            Path(binaries[0]).with_name("kube-controller-manager"),
            f"--kubeconfig={self.server.kubeconfig}",
            "--controllers=namespace-controller",
            "--secure-port=0",
            *flags,
        ]
        with (at / "controllers.log").open("wb") as log:
            self.manager = stack.enter_context(
                ended(subprocess.Popen(command, stdout=log, stderr=log))
            )
        self.define()
        assert wait_for(lambda: bool(self.lease()), PATIENCE_S)

    def define(self) -> None:
        self.kubectl("create", "-f", CRD)
        assert wait_for(lambda: not create(self.server, CRONTABS, crontab(0)), PATIENCE_S)

    def lease(self) -> dict[str, object]:
        try:
            return json.loads(self.server.get(LEASE, PATIENCE_S))["spec"]
        except urllib.error.HTTPError as error:
            error.close()
            return {}

    def await_renewal(self) -> dict[str, object]:
        before = self.lease()["renewTime"]
        assert wait_for(lambda: self.lease()["renewTime"] != before, PATIENCE_S)
        return self.lease()


def test_custom_resources_without_end_are_refused_and_all_else_goes_on(binaries, tmp_path) -> None:
    with ExitStack() as stack:
        store = stack.enter_context(
            members.running(members.trine(tmp_path / "m", QUOTA, *PACKAGED))
        )
        # Longer than its 10 s, so that a loaded machine does not cost the lease.
        patient = "--leader-elect-renew-deadline=100s", "--leader-elect-lease-duration=120s"
        plane = ControlPlane(stack, binaries, tmp_path, store.url, *patient)
        server, kubectl, first = plane.server, plane.kubectl, plane.lease()
        assert not create(server, CRONTABS, crontab(name="held", finalizers=["example.com/hold"]))
        full = refusal("/registry/stable.example.com/crontabs/", "3.2 MiB")
        runaway = errors(server, CRONTABS, crontab)
        assert all(full in next(runaway) for _ in range(10))
        told = kubectl("create", "-f", "-", stdin=json.dumps(crontab(0)), succeeds=False)
        print(f"\n{told}")
        assert full in told

        plane.await_renewal()
        kubectl("create", "namespace", "other")
        kubectl("create", "configmap", "settings", "-n", "other")
        kubectl("delete", "namespace", "other", "--wait=false")
        kubectl("delete", "crontab", "held", "--wait=false")
        kubectl("patch", "crontab", "held", "--type=merge", '-p={"metadata":{"finalizers":null}}')
        kubectl("delete", "crd", "crontabs.stable.example.com")
        plane.define()
        assert not create(server, CRONTABS, crontab())

        last = plane.await_renewal()
        assert (plane.manager.poll(), last["acquireTime"]) == (None, first["acquireTime"])
        assert json.loads(store.get("/health"))["health"] == "true"
        assert "database space exceeded" not in server.log_text()


@pytest.mark.slow
def test_on_etcd_they_make_the_cluster_read_only(binaries, etcd_binary, tmp_path) -> None:
    with ExitStack() as stack:
        store = stack.enter_context(
            members.running(members.etcd(etcd_binary, tmp_path / "e", QUOTA))
        )
        plane = ControlPlane(stack, binaries, tmp_path, store.url)
        assert "database space exceeded" in next(errors(plane.server, CRONTABS, crontab))
        full_s = time.monotonic()
        code = plane.manager.wait(PATIENCE_S)
        print(f"\nkube-controller-manager ends with {code} after {time.monotonic() - full_s:.0f} s")
        for words in (("create", "namespace", "other"), ("delete", "-f", CRD)):
            print(words, told := plane.kubectl(*words, succeeds=False))
            assert "database space exceeded" in told


def test_a_tenant_at_its_limit_disturbs_no_other_across_a_change_of_leader(
    binaries, etcdctl, tmp_path
) -> None:
    cluster = Cluster.of(tmp_path, etcdctl, 3)
    urls = ",".join(member.url for member in cluster.members)
    with ExitStack() as stack:
        stack.callback(cluster.kill)
        cluster.start()
        noisy, quiet = (
            ApiServer(binaries[0], tmp_path / name, urls, f"--etcd-prefix=/tenants/{name}")
            for name in ("noisy", "quiet")
        )
        for server in (noisy, quiet):
            stack.callback(server.kill)
            server.start(patience_s=PATIENCE_S)
        follower = f"--endpoints={cluster.followers()[0].endpoint}"
        for name in ("noisy", "quiet"):
            assert trine("quota", "set", f"/tenants/{name}/", "2MiB", follower).code == 0
        full = refusal("/tenants/noisy/", "2 MiB")
        runaway = errors(noisy, CONFIGMAPS, lambda: configmap(100_000))

        def only_one_is_refused() -> None:
            # kube-apiserver takes the members in turn, so each of them judges some of these.
            for _ in range(9):
                assert (full in next(runaway), create(quiet, CONFIGMAPS, configmap())) == (True, "")

        only_one_is_refused()
        leader, successor = cluster.leader(), cluster.followers()[0]
        cluster.ctl(leader, "move-leader", f"{cluster.status(successor)['id']:x}")
        only_one_is_refused()
        cluster.leader().kill()
        cluster.leader()
        only_one_is_refused()
        namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "new"}}
        assert create(noisy, "/api/v1/namespaces", namespace) == ""
        assert "has reached its limit" not in quiet.log_text()
        assert cluster.ctl(cluster.leader(), "alarm", "list") == ""
        noisy.call("DELETE", CONFIGMAPS)
        assert create(noisy, CONFIGMAPS, configmap()) == ""
