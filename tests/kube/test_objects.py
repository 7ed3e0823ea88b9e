"""What a real kube-apiserver stores is read as kubectl shows it, and `trine top` names who writes.

`--rewrite` renews the corpus of tests/server/objects.
"""

import json
import re
import threading
import time
from base64 import b64encode
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest
import yaml

from server.objects.envelope import Encoding, Encryption, encoding_of, encryption_of
from server.objects.metadata import writer_of
from server.objects.trees import tree_of
from tests.kube.apiserver import HEADERS
from tests.kube.store import contents
from tests.kube.world import wait_for
from tests.support.kv_commands import call
from tests.support.stored_objects import CORPUS

pytestmark = pytest.mark.peer

WIDGETS = "/apis/example.com/v1/namespaces/shop/widgets"
WIDGET = {
    "apiVersion": "example.com/v1",
    "kind": "Widget",
    "metadata": {"name": "w"},
    "spec": {"count": -1, "ratio": 0.5, "large": 1 << 40, "parts": ["é", True, None, {}]},
}
KEY_NAME = "aescbckey-2026-01-02T03:04:05Z"
NOT_SERVED = ("RangeAllocation", "CustomResourceDefinition", "APIService")
"""In the version in which they are stored."""


@pytest.fixture(scope="module")
def shop(start_world, tmp_path_factory):
    """Custom resources are CBOR here, and LimitRanges encrypted."""
    keys = {"aescbc": {"keys": [{"name": KEY_NAME, "secret": b64encode(bytes(32)).decode()}]}}
    file = tmp_path_factory.mktemp("keys") / "encryption.json"
    file.write_text(json.dumps({
        "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
        "resources": [{"resources": ["limitranges"], "providers": [keys]}],
    }))  # fmt: skip
    world = start_world(
        f"--encryption-provider-config={file}", "--feature-gates=CBORServingAndStorage=true"
    )
    world.kubectl("apply", "--validate=false", "-f", str(Path(__file__).with_name("objects.yaml")))
    assert wait_for(
        lambda: "widgets" in world.kubectl("get", "--raw", "/apis/example.com/v1", succeeds=False)
    )
    world.server.call("POST", f"{WIDGETS}?fieldManager=maker", WIDGET)
    world.kubectl("delete", "pod", "web-1", "-n", "shop", "--wait=false")
    return world


def test_every_object_is_read_as_kubectl_shows_it(shop, request):
    stored = contents(shop.store)
    trees = {key: tree_of(each.value) for key, each in stored.items()}
    (encrypted,) = (key for key, tree in trees.items() if tree is None)
    prefix = f"k8s:enc:aescbc:v1:{KEY_NAME}:".encode()
    assert encryption_of(stored[encrypted].value) == Encryption("aescbc", KEY_NAME, prefix)
    served = {
        key: tree
        for key, tree in trees.items()
        # These two are renewed every few seconds.
        if tree and tree["kind"] not in NOT_SERVED and "masterleases" not in key
        and not key.startswith("/registry/leases/kube-system/")
    }  # fmt: skip
    kinds = {(each["kind"], *each["apiVersion"].rpartition("/")[::-2]) for each in served.values()}
    listed = shop.kubectl(
        "get", ",".join(map(".".join, kinds)), "-A", "-o", "json", "--show-managed-fields"
    )
    shown = {each["metadata"]["uid"]: each for each in json.loads(listed)["items"]}
    wanted = {key: shown[tree["metadata"]["uid"]] for key, tree in served.items()}
    for key, each in wanted.items():
        # Controllers of kube-apiserver may have changed it since.
        if each["metadata"].pop("resourceVersion") == str(stored[key].revision):
            assert served[key] == each, key
        else:
            assert "/shop" not in key
    assert len(served) > 100
    assert {encoding_of(stored[key].value) for key in served} == {Encoding.PROTOBUF, Encoding.CBOR}
    print(f"\n{len(served)} objects of {len(kinds)} kinds")
    if request.config.getoption("--rewrite"):
        kept = [key for key in stored if "/shop" in key or key.endswith(("/one", "/v1.apps"))]
        CORPUS.write_text("".join(
            json.dumps([key, b64encode(stored[key].value).decode(), wanted.get(key)]) + "\n"
            for key in kept
        ))  # fmt: skip


def test_trine_get_prints_the_yaml_of_kubectl(shop):
    def both(key, *name):
        flags = f"--endpoints={shop.store.endpoint}", "-w", "yaml", "--print-value-only"
        ours = call("get", f"/registry/{key}", *flags, "--show-secrets").out.decode()
        theirs = shop.kubectl("get", *name, "-n", "shop", "-o", "yaml", "--show-managed-fields")
        return ours.removeprefix("---\n"), theirs

    ours, theirs = both("deployments/shop/web", "deployment", "web")
    assert ours == theirs
    for key in (
        "apiextensions.k8s.io/customresourcedefinitions/widgets.example.com",
        "apiregistration.k8s.io/apiservices/v1.apps",
    ):
        ours, theirs = both(key, *key.split("/")[1:])
        assert yaml.safe_load(ours) == yaml.safe_load(theirs)
    ours, theirs = both("secrets/shop/login", "secret", "login")
    assert yaml.safe_load(ours) == yaml.safe_load(theirs)


@pytest.mark.parametrize(
    ("key", "path"),
    [
        ("/registry/example.com/widgets/shop/w", f"{WIDGETS}/w"),
        ("/registry/configmaps/shop/settings", "/api/v1/namespaces/shop/configmaps/settings"),
    ],
)
def test_each_version_names_its_writer_also_within_one_second(shop, key, path):
    for turn, manager in enumerate("aababbcca"):
        before = contents(shop.store, key)[key].value
        changed = json.loads(shop.server.get(path))
        changed["metadata"].setdefault("labels", {})[manager] = str(turn)
        shop.server.call("PUT", f"{path}?fieldManager={manager}", changed)
        assert writer_of(contents(shop.store, key)[key].value, before) == manager


def test_trine_top_names_resource_and_writer_of_a_loop(shop):
    stopped = threading.Event()

    def update():
        widget, due_s = json.loads(shop.server.get(f"{WIDGETS}/w")), time.monotonic()
        with closing(shop.server.connection()) as link:
            while not stopped.wait(max(0, (due_s := due_s + 0.02) - time.monotonic())):
                widget["spec"]["count"] += 1
                link.request("PUT", f"{WIDGETS}/w?fieldManager=loop", json.dumps(widget), HEADERS)
                widget = json.load(link.getresponse())

    def first_row():
        return call("top", f"--endpoints={shop.store.endpoint}").out.decode().splitlines()[4]

    with ThreadPoolExecutor() as pool:
        began_s, loop = time.monotonic(), pool.submit(update)
        try:
            # Its one watcher is kube-apiserver's cache.
            assert wait_for(lambda: re.match(r"widgets\.example\.com .* 1 +loop", first_row()))
            print(f"\nnamed after {time.monotonic() - began_s:.1f} s")
        finally:
            stopped.set()
        loop.result()
