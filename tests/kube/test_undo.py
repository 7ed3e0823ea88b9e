"""`trine undo`, `revert` and `history` under kube-apiserver, kube-controller-manager and Helm."""

import json
import os
import re
import subprocess
import tempfile
import time
from base64 import b64encode
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from functools import partial
from http import HTTPStatus
from pathlib import Path

import pytest
from attrs import frozen

from server.cli.backup_options import open_archive
from server.history.collector import HOLDER
from server.history.resources import BUILT_IN
from tests.kube.apiserver import HEADERS, ApiServer, Kubectl
from tests.kube.stand_ins import OPERATED, Neighbours, owned_by
from tests.kube.store import contents
from tests.kube.world import wait_for
from tests.support.clusters import Cluster
from tests.support.command import trine
from tests.support.programs import HELM, KUBE_CONTROLLER_MANAGER

pytestmark = pytest.mark.peer

PATIENCE_S = 240
CHART = Path(__file__).with_name("chart")
WAYS = "namespace", "helm", "crd"
CORE = "services", "persistentvolumeclaims", "secrets", "configmaps", "serviceaccounts"
DEFINED = "apiextensions.k8s.io/customresourcedefinitions"


@frozen
class World:
    """Three members with an archive, the control plane, and kubectl."""

    cluster: Cluster
    server: ApiServer
    kubectl: Kubectl
    backups: Path

    def trine(self, *words):
        endpoints = ",".join(each.endpoint for each in self.cluster.members)
        told = trine(*words, f"--endpoints={endpoints}", "--command-timeout=60s")
        assert told.code == 0, told.out + told.err
        return told.out

    def create(self, path, body):
        return json.loads(self.server.call("POST", path, body))

    def get(self, path):
        return json.loads(self.server.get(path, PATIENCE_S))

    def helm(self, *words):
        environment = {"HOME": str(self.backups.parent), "KUBECONFIG": str(self.server.kubeconfig)}
        done = subprocess.run(
            [HELM.path(), *words],
            env=environment,
            capture_output=True,
            text=True,
            timeout=PATIENCE_S,
        )
        assert done.returncode == 0, done.stderr

    def revision(self):
        return self.cluster.status(self.cluster.leader())["revision"]

    def has(self, path):
        time.sleep(0.3)  # Tests poll this, and each call makes a connection.
        return f"/registry/{path}" in contents(self.cluster.members[0], f"/registry/{path}")


def definition(plural, group="example.com"):
    schema = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}
    names = {"plural": plural, "kind": plural[:-1].title()}
    spec = {"group": group, "scope": "Namespaced", "names": names, "versions": [version]}
    return json.dumps({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.{group}"}, "spec": spec,
    })  # fmt: skip


@pytest.fixture(scope="module")
def world(binaries, etcdctl, tmp_path_factory):
    directory = tmp_path_factory.mktemp("kube")
    backups, keys = directory / "backups", directory / "encryption.json"
    provider = {"aescbc": {"keys": [{"name": "one", "secret": b64encode(bytes(32)).decode()}]}}
    keys.write_text(json.dumps({
        "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
        "resources": [{"resources": ["secrets"], "providers": [provider]}],
    }))  # fmt: skip
    archive = f"--backup-dir={backups}", "--backup-schedule=@yearly", "--backup-changes=2s"
    patient = "--election-timeout=5000"  # The machine may be busy.
    cluster = Cluster.of(directory, etcdctl, 3, *archive, patient)
    urls = ",".join(member.url for member in cluster.members)
    # With this routing kube-apiserver never dials a cluster IP.
    flags = f"--encryption-provider-config={keys}", "--enable-aggregator-routing"
    server = ApiServer(binaries[0], directory / "api", urls, *flags)
    kubectl = Kubectl(binaries[1], server, directory)
    command = [
        KUBE_CONTROLLER_MANAGER.path(), f"--kubeconfig={server.kubeconfig}", "--secure-port=0",
        "--leader-elect-lease-duration=7s", "--leader-elect-renew-deadline=5s",
        "--leader-elect-retry-period=1s", "--kube-api-qps=500", "--kube-api-burst=500",
        f"--service-account-private-key-file={directory / 'api/sa.key'}",
        f"--flex-volume-plugin-dir={directory / 'plugins'}",
    ]  # fmt: skip
    with ExitStack() as stack:
        stack.callback(cluster.kill)
        stack.callback(server.kill)
        cluster.start()
        server.start(patience_s=PATIENCE_S)
        kubectl("create", "--validate=false", "-f", "-", stdin=definition("widgets"))
        kubectl("wait", "--for=condition=Established", "crd/widgets.example.com")
        kubectl("create", "secret", "generic", "shows-the-key")
        log = stack.enter_context((directory / "controllers.log").open("wb"))
        stack.enter_context(Neighbours(server, command, log))
        yield World(cluster, server, kubectl, backups)


def install(world, shop):
    """Install the chart in a namespace of its own, with definitions of its own."""
    group = f"{shop}.example.com"
    for plural in ("databases", "shards"):
        world.create(
            "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
            json.loads(definition(plural, group)),
        )
    world.create("/api/v1/namespaces", {"metadata": {"name": shop, "labels": {OPERATED: ""}}})
    volume = {
        "capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "storageClassName": shop,
        "persistentVolumeReclaimPolicy": "Retain", "hostPath": {"path": f"/srv/{shop}"},
    }  # fmt: skip
    world.create("/api/v1/persistentvolumes", {"metadata": {"name": shop}, "spec": volume})
    assert wait_for(lambda: world.has(f"serviceaccounts/{shop}/default"), PATIENCE_S)
    account = f"/api/v1/namespaces/{shop}/serviceaccounts/default"
    world.server.call(
        "PUT", account, {**world.get(account), "imagePullSecrets": [{"name": "login"}]}
    )
    world.helm("install", "shop", CHART, "-n", shop, "--disable-openapi-validation")
    assert wait_for(lambda: is_running(world, shop), PATIENCE_S)
    return view(world, shop)


def is_running(world, shop):
    made = "secrets/{}/password", "configmaps/{}/kube-root-ca.crt", "pods/{}/db-0"
    if not all(world.has(each.format(shop)) for each in made):
        return False
    claim = world.get(f"/api/v1/namespaces/{shop}/persistentvolumeclaims/data-db-0")
    return (
        len(world.get(f"/api/v1/namespaces/{shop}/pods")["items"]) == 2
        and "ownerReferences" in claim["metadata"]
        and claim["status"]["phase"] == "Bound"
        and world.get(f"/api/v1/persistentvolumes/{shop}")["status"]["phase"] == "Bound"
    )


def view(world, shop):
    """Return UID, labels and content of each object, as kube-apiserver serves them."""
    lists = {
        "api/v1": CORE,
        "apis/apps/v1": ("deployments", "replicasets", "statefulsets"),
        f"apis/{shop}.example.com/v1": ("databases", "shards"),
    }
    found = {
        f"{plural}/{each['metadata']['name']}": each
        for api, plurals in lists.items()
        for plural in plurals
        for each in world.get(f"/{api}/namespaces/{shop}/{plural}")["items"]
    }
    found["namespace"] = world.get(f"/api/v1/namespaces/{shop}")
    found["webhook"] = world.get(
        f"/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/{shop}"
    )
    kept = "uid", "labels", "deletionTimestamp", "ownerReferences"
    return {
        name: {**each, "status": None, "metadata": list(map(each["metadata"].get, kept))}
        for name, each in found.items()
    }


def delete(world, shop, way):
    """Delete the application; return the words that name it for an undo."""
    since, gone = f"--since-revision={world.revision()}", [f"secrets/{shop}/password"]
    if way == "namespace":
        world.server.call("DELETE", f"/api/v1/namespaces/{shop}")
        words, gone = [f"ns/{shop}"], [f"namespaces/{shop}"]
    elif way == "crd":
        names = [f"{plural}.{shop}.example.com" for plural in ("databases", "shards")]
        # The collector deletes nothing whose owner's kind is gone, so it must be done by then.
        world.kubectl("delete", "crd", names[0], "--wait=false")
        wait_for(lambda: not world.has(gone[0]), 10)
        world.kubectl("delete", "crd", names[1], "--wait=false")
        words, gone = ["crd", since], [f"{DEFINED}/{each}" for each in names]
    else:
        world.helm("uninstall", "shop", "-n", shop)
        words = ["--release=shop", "-n", shop, since]
        gone.append(f"persistentvolumeclaims/{shop}/data-db-0")
    assert wait_for(lambda: not any(map(world.has, gone)), PATIENCE_S)
    return words


def undo(world, *words, after_s=0):
    told = world.trine(
        "undo", *words, "--yes", "--restart-controllers", f"--check-after={after_s}s"
    )
    print(f"\n{told}")


def require_back(world, shop, before):
    assert wait_for(lambda: is_running(world, shop), PATIENCE_S)
    assert view(world, shop) == before
    address = before["services/web"]["spec"]["clusterIP"]
    assert wait_for(lambda: world.has(f"ipaddresses/{address}"), PATIENCE_S)


def upgrade(world, shop):
    world.helm(
        "upgrade", "shop", CHART, "-n", shop, "--set=colour=red", "--disable-openapi-validation"
    )
    assert world.get(f"/api/v1/namespaces/{shop}/configmaps/settings")["data"] == {"colour": "red"}


def test_an_application_comes_back_from_each_way_to_delete_it(world):
    before = install(world, "shop")
    assert len(before) == 16
    for way in WAYS:
        undo(world, *delete(world, "shop", way), after_s=1)
        require_back(world, "shop", before)
    upgrade(world, "shop")


@pytest.mark.slow
def test_applications_stay_for_two_minutes_after_five_rounds_of_each_way(world):
    ways = [(f"{way}-{number}", way) for number in range(5) for way in WAYS]
    shops = {(shop, way): install(world, shop) for shop, way in ways}
    # All go before the first undo: a later restart would hide what a collector does in between.
    named = [[*delete(world, *each), f"--until-revision={world.revision()}"] for each in shops]
    for words in named:
        undo(world, *words, after_s=120 if words is named[-1] else 0)
    for (shop, _), before in shops.items():
        require_back(world, shop, before)
        upgrade(world, shop)


@pytest.mark.slow
def test_the_deletion_of_a_namespace_that_a_finalizer_holds_is_cancelled(world):
    install(world, "held")
    held = {"metadata": {"name": "held", "finalizers": ["example.com/never"]}}
    world.create("/api/v1/namespaces/held/configmaps", held)
    before = view(world, "held")
    world.server.call("DELETE", "/api/v1/namespaces/held")
    assert wait_for(
        lambda: "conditions" in world.get("/api/v1/namespaces/held")["status"], PATIENCE_S
    )
    assert wait_for(lambda: not world.has("persistentvolumeclaims/held/data-db-0"), PATIENCE_S)
    undo(world, "ns/held", after_s=15)
    require_back(world, "held", before)


@pytest.mark.slow
def test_a_volume_outlives_a_claim_that_goes_while_undo_waits_for_the_lease(world):
    core, volume = "/api/v1/namespaces/racing", "/api/v1/persistentvolumes/racing"
    claim = f"{core}/persistentvolumeclaims/data"
    lease = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager"
    size, shared = {"storage": "1Gi"}, {"accessModes": ["ReadWriteOnce"], "storageClassName": "r"}
    # Kubernetes deletes the data of a hostPath only below /tmp.
    with tempfile.TemporaryDirectory(dir="/tmp") as data, ThreadPoolExecutor(1) as pool:
        world.create("/api/v1/namespaces", {"metadata": {"name": "racing"}})
        world.create(f"{core}/configmaps", {"metadata": {"name": "gone"}})
        spec = {**shared, "capacity": size, "hostPath": {"path": data}}
        spec["persistentVolumeReclaimPolicy"] = "Delete"
        world.create("/api/v1/persistentvolumes", {"metadata": {"name": "racing"}, "spec": spec})
        world.create(f"{core}/persistentvolumeclaims", {
            "metadata": {"name": "data", "finalizers": ["example.com/in-use"]},
            "spec": {**shared, "resources": {"requests": size}},
        })  # fmt: skip
        assert wait_for(lambda: world.get(claim)["status"]["phase"] == "Bound", PATIENCE_S)
        before = world.get(volume)["spec"]
        world.server.call("DELETE", core)
        assert wait_for(lambda: "conditions" in world.get(core)["status"], PATIENCE_S)
        undone = pool.submit(undo, world, "ns/racing")
        assert wait_for(lambda: world.get(lease)["spec"]["holderIdentity"] == HOLDER, PATIENCE_S)
        held = world.get(claim)
        held["metadata"]["finalizers"] = []
        world.server.call("PUT", claim, held)
        assert not world.has("persistentvolumeclaims/racing/data")
        undone.result()
        after = world.get(volume)
        assert (after["spec"], after["status"]["phase"]) == (before, "Bound")
        assert world.get(claim)["metadata"]["uid"] == before["claimRef"]["uid"]
        assert Path(data).exists()


def test_a_bad_apply_is_reverted_after_a_compaction(world):
    def apply(text):
        labels = {"app": "web"}
        pod = {
            "metadata": {"labels": labels},
            "spec": {"containers": [{"name": "c", "image": text}]},
        }
        spec = {"selector": {"matchLabels": labels}, "template": pod}
        items = [
            {"apiVersion": "apps/v1", "kind": "Deployment", "spec": spec},
            {"apiVersion": "v1", "kind": "ConfigMap", "data": {"is": text}},
            {"apiVersion": "v1", "kind": "Secret", "stringData": {"is": text}},
        ]
        manifests = "".join(json.dumps({**each, "metadata": {"name": "web"}}) for each in items)
        world.kubectl("apply", "--validate=false", "-n", "applied", "-f", "-", stdin=manifests)

    def state(rollout):
        def is_observed():
            found = world.get(web)
            return (
                found["metadata"]["annotations"].get("deployment.kubernetes.io/revision") == rollout
                and found["status"].get("observedGeneration") == found["metadata"]["generation"]
            )

        assert wait_for(is_observed, PATIENCE_S)
        paths = (f"/api/v1/namespaces/applied/{each}/web" for each in ("configmaps", "secrets"))
        return world.get(web)["spec"], *(world.get(each)["data"] for each in paths)

    web = "/apis/apps/v1/namespaces/applied/deployments/web"
    world.create("/api/v1/namespaces", {"metadata": {"name": "applied"}})
    apply("good")
    good, revision = state("1"), world.revision()
    apply("bad")
    assert state("2") != good
    told = world.trine("diff", "deploy/web", "-n", "applied", f"--since-revision={revision}")
    assert ("by kubectl-client-side-apply\n" in told, "status." in told) == (True, False)
    compact(world)
    print(
        world.trine(
            "revert", "-n", "applied", f"--to-revision={revision}", "-y", "--check-after=1s"
        )
    )
    assert state("3") == good
    assert world.get(web)["metadata"]["generation"] == 3


def compact(world):
    revision = world.revision()

    def is_archived():
        stretches = open_archive({"backup_dir": str(world.backups)}).stretches()
        return any(each.last >= revision for each in stretches)

    assert wait_for(is_archived, PATIENCE_S)
    world.cluster.ctl(world.cluster.leader(), "compact", str(revision))


def test_history_names_the_writer_and_the_field_of_a_patch(world):
    widget = {"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "patched"}}
    world.create("/apis/example.com/v1/namespaces/default/widgets", {**widget, "data": {"a": "b"}})
    world.kubectl("create", "configmap", "patched", "--from-literal=a=b")
    for name in ("widget/patched", "cm/patched"):
        world.kubectl("patch", name, "--type=merge", "-p", '{"data": {"a": "c"}}')
        told = world.trine("history", name)
        assert re.search(r'changed  \S+/patched  by kubectl-patch\n    data.a: "b" -> "c"\n$', told)


def test_the_table_of_resources_is_that_of_kubectl(world):
    listed = json.loads(world.kubectl("api-resources", "--verbs=watch", "-o", "json"))["resources"]
    served = {
        (
            each.get("group", ""),
            each["kind"],
            each["name"],
            each["namespaced"],
            *each.get("shortNames", ()),
        )
        for each in listed
        if not each.get("group", "").endswith("example.com")
    }
    known = {(*each[:3], each.is_namespaced, *each.other_names) for each in BUILT_IN}
    assert len(served) > 50
    assert served - known == set()


@pytest.mark.slow
def test_it_comes_back_after_a_compaction_and_a_restart_of_all_members(world):
    cluster = world.cluster
    before = install(world, "archived")
    delete(world, "archived", "namespace")
    compact(world)
    cluster.kill()
    cluster.start()
    undo(world, "ns/archived", "--since=1h", after_s=40)
    require_back(world, "archived", before)


def is_created(connection, path, body):
    """A write may time out on a busy machine, and have been applied or not."""
    connection.request("POST", path, json.dumps(body), HEADERS)
    answer = connection.getresponse()
    answer.read()
    return answer.status in (HTTPStatus.CREATED, HTTPStatus.CONFLICT)


@pytest.mark.slow
def test_a_definition_comes_back_with_a_thousand_objects(world):
    path = "/apis/example.com/v1/namespaces/default/gadgets"
    world.kubectl("create", "--validate=false", "-f", "-", stdin=definition("gadgets"))
    world.kubectl("wait", "--for=condition=Established", "crd/gadgets.example.com")
    with closing(world.server.connection()) as connection:
        for number in range(1000):
            body = {"apiVersion": "example.com/v1", "kind": "Gadget", "spec": {"number": number}}
            body["metadata"] = {"name": f"g{number}"}
            assert wait_for(partial(is_created, connection, path, body), PATIENCE_S)
    gadget = json.loads(world.server.get(f"{path}/g0"))
    maps = "/api/v1/namespaces/default/configmaps"
    world.create(maps, owned_by(gadget, "of-gadget", "v1", "ConfigMap"))

    def uids():
        items = json.loads(world.server.get(path, PATIENCE_S))["items"]
        items.append(json.loads(world.server.get(f"{maps}/of-gadget")))
        return {each["metadata"]["name"]: each["metadata"]["uid"] for each in items}

    before = uids()
    world.kubectl("delete", "crd/gadgets.example.com", "--wait=false")
    stored = "apiextensions.k8s.io/customresourcedefinitions/gadgets.example.com"
    assert wait_for(lambda: not world.has(stored), PATIENCE_S)
    began_s, cpu_s = time.monotonic(), sum(os.times()[:2])
    told = world.trine(
        "undo", "crd/gadgets.example.com", "--yes", "--restart-controllers", "--check-after=40s"
    )
    print(f"\n{time.monotonic() - began_s - 40:.1f} s, {sum(os.times()[:2]) - cpu_s:.1f} s of CPU")
    print(*told.splitlines()[-3:], sep="\n")
    assert (len(before), uids()) == (1001, before)
