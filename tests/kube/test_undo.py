"""`trine undo` and `trine history` under kube-apiserver and kube-controller-manager."""

import json
import os
import re
import subprocess
import time
from base64 import b64encode
from contextlib import ExitStack, closing
from functools import partial
from http import HTTPStatus
from pathlib import Path

import pytest
from attrs import frozen

from server.cli.backup_options import open_archive
from server.history.resources import BUILT_IN
from tests.kube.apiserver import HEADERS, ApiServer, Kubectl
from tests.kube.store import contents
from tests.kube.world import wait_for
from tests.support.clusters import Cluster
from tests.support.command import trine
from tests.support.programs import KUBE_CONTROLLER_MANAGER

pytestmark = pytest.mark.peer

PATIENCE_S = 240
SHOP = Path(__file__).with_name("shop.yaml").read_text()
KINDS = "deploy,rs,svc,ep,pvc,secret,cm,sa,widgets"
OF_CONTROLLERS = {
    "ReplicaSet", "Endpoints/web", "ServiceAccount/default", "ConfigMap/kube-root-ca.crt",
}  # fmt: skip
"""What a controller may make anew before the undo comes to it."""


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

    def items(self, kinds, namespace):
        return json.loads(self.kubectl("get", kinds, "-n", namespace, "-o", "json"))["items"]

    def has(self, path):
        time.sleep(0.3)  # Tests poll this, and each call makes a connection.
        return f"/registry/{path}" in contents(self.cluster.members[0], f"/registry/{path}")


def definition(plural):
    schema = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}
    names = {"plural": plural, "kind": plural[:-1].title()}
    spec = {"group": "example.com", "scope": "Namespaced", "names": names, "versions": [version]}
    return json.dumps({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.example.com"}, "spec": spec,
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
    server = ApiServer(binaries[0], directory / "api", urls, f"--encryption-provider-config={keys}")
    kubectl = Kubectl(binaries[1], server, directory)
    command = [
        KUBE_CONTROLLER_MANAGER.path(), f"--kubeconfig={server.kubeconfig}", "--secure-port=0",
        "--leader-elect=false", "--kube-api-qps=500", "--kube-api-burst=500",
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
        controllers = stack.enter_context(subprocess.Popen(command, stdout=log, stderr=log))
        stack.callback(controllers.kill)
        yield World(cluster, server, kubectl, backups)


def owned_by(owner, name, api_version, kind):
    reference = {key: owner[key] for key in ("apiVersion", "kind")}
    reference |= {key: owner["metadata"][key] for key in ("name", "uid")}
    metadata = {"name": name, "ownerReferences": [{**reference, "controller": True}]}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata}


def open_shop(world, shop):
    """Fill a namespace: a ConfigMap owns a custom resource, which owns another ConfigMap."""
    world.kubectl("create", "--validate=false", "-f", "-", stdin=SHOP.replace("SHOP", shop))
    maps = f"/api/v1/namespaces/{shop}/configmaps"
    settings = json.loads(world.server.get(f"{maps}/settings"))
    body = owned_by(settings, "w", "example.com/v1", "Widget")
    widget = world.create(f"/apis/example.com/v1/namespaces/{shop}/widgets", body)
    world.create(maps, owned_by(widget, "of-widget", "v1", "ConfigMap"))
    assert wait_for(lambda: is_running(world, shop), PATIENCE_S)
    return view(world, shop)


def is_running(world, shop):
    def get(path):
        return json.loads(world.server.get(f"/api/v1/{path}"))

    made = (
        "serviceaccounts/{}/default",
        "configmaps/{}/kube-root-ca.crt",
        "services/endpoints/{}/web",
    )
    return (
        all(world.has(each.format(shop)) for each in made)
        and len(get(f"namespaces/{shop}/pods")["items"]) == 2
        and get(f"namespaces/{shop}/persistentvolumeclaims/data")["status"]["phase"] == "Bound"
        and get(f"persistentvolumes/{shop}")["status"]["phase"] == "Bound"
    )


def view(world, shop):
    """Return UID, spec and data of each object, as kube-apiserver serves them."""
    found = {}
    for each in [
        json.loads(world.server.get(f"/api/v1/namespaces/{shop}")),
        *world.items(KINDS, shop),
    ]:
        name = f"{each['kind']}/{each['metadata']['name']}"
        assert "deletionTimestamp" not in each["metadata"], name
        is_free = not OF_CONTROLLERS.isdisjoint((name, each["kind"]))
        found[name] = is_free or (each["metadata"]["uid"], each.get("spec"), each.get("data"))
    return found


def delete(world, shop):
    world.server.call("DELETE", f"/api/v1/namespaces/{shop}")
    assert wait_for(lambda: not world.has(f"namespaces/{shop}"), PATIENCE_S)


def require_back(world, shop, before):
    assert wait_for(lambda: is_running(world, shop), PATIENCE_S)
    assert view(world, shop) == before
    address = before["Service/web"][1]["clusterIP"]
    assert wait_for(lambda: world.has(f"ipaddresses/{address}"), PATIENCE_S)


@pytest.mark.parametrize(
    ("rounds", "after_s"), [(1, 3), pytest.param(10, 40, marks=pytest.mark.slow)]
)
def test_a_deleted_namespace_comes_back_and_stays(world, rounds, after_s):
    shops = {}
    for number in range(rounds):
        shop = f"shop-{rounds}-{number}"
        shops[shop] = open_shop(world, shop)
        delete(world, shop)
        since = ["--since=1h"] * (number % 2)
        check_s = after_s if number == rounds - 1 else 0
        told = world.trine("undo", f"ns/{shop}", *since, "--yes", f"--check-after={check_s}s")
        assert "  pods (2): their controllers make new ones\n" in told
    print(f"\n{told}")
    for shop, before in shops.items():
        assert len(before) == 12
        require_back(world, shop, before)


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
        if each.get("group") != "example.com"
    }
    known = {(*each[:3], each.is_namespaced, *each.other_names) for each in BUILT_IN}
    assert len(served) > 50
    assert served - known == set()


@pytest.mark.slow
def test_it_comes_back_after_a_compaction_and_a_restart_of_all_members(world):
    cluster = world.cluster
    before = open_shop(world, "archived")
    delete(world, "archived")
    revision = cluster.status(cluster.leader())["revision"]

    def is_archived():
        stretches = open_archive({"backup_dir": str(world.backups)}).stretches()
        return any(each.last >= revision for each in stretches)

    assert wait_for(is_archived, PATIENCE_S)
    cluster.ctl(cluster.leader(), "compact", str(revision))
    cluster.kill()
    cluster.start()
    print(world.trine("undo", "ns/archived", "--since=1h", "--yes", "--check-after=40s"))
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
    told = world.trine("undo", "crd/gadgets.example.com", "--yes", "--check-after=40s")
    print(f"\n{time.monotonic() - began_s - 40:.1f} s, {sum(os.times()[:2]) - cpu_s:.1f} s of CPU")
    print(*told.splitlines()[-3:], sep="\n")
    assert (len(before), uids()) == (1001, before)
