"""Helm and kubectl take the chart through a cluster's life, under Kubernetes' own controllers."""

import json
import os
import ssl
import subprocess
import threading
import time
from base64 import b64decode, b64encode
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from http.client import HTTPException, HTTPSConnection
from itertools import count

import pytest

from tests.kube.apiserver import ApiServer, Kubectl
from tests.kube.kubelet import NODE, Kubelet, own_network
from tests.kube.world import wait_for
from tests.support.buckets import CREDENTIALS, mock_s3
from tests.support.charts import build_chart, helm
from tests.support.members import trine
from tests.support.programs import KUBE_CONTROLLER_MANAGER

PATIENCE_S = 300
CONTROLLERS = "statefulset,job,garbagecollector,pvc-protection"


def coded(text):
    return b64encode(text.encode()).decode()


class Clients:
    """Write new keys through every pod, ready or not, and ask each for the first key."""

    def __init__(self, kubelet, kubectl, directory):
        self.acknowledged, self.served_empty = [], []
        self.is_over = threading.Event()
        self._kubelet = kubelet
        secret = json.loads(kubectl("get", "secret", "trine-client", "-o", "json"))
        for name, content in secret["data"].items():
            (directory / name).write_bytes(b64decode(content))
        self._tls = ssl.create_default_context(cafile=directory / "ca.crt")
        self._tls.load_cert_chain(directory / "tls.crt", directory / "tls.key")
        self._tls.check_hostname = False  # Only pods resolve names; the chart's Jobs check them.

    def members(self):
        found = sorted(self._kubelet.addresses.items())
        return [address for host, address in found if ".trine-peers." in host]

    def ask(self, address, path, timeout_s=2, **fields):
        """Return the answer; None for a refusal, or without an answer."""
        with closing(HTTPSConnection(address, 2379, timeout=timeout_s, context=self._tls)) as line:
            try:
                line.request("POST", f"/v3/{path}", json.dumps(fields))
                answer = line.getresponse()
                return json.load(answer) if answer.status == 200 else None
            except (OSError, HTTPException):
                return None

    def write(self):
        numbers = count()
        while not self.is_over.wait(0.2):
            for address in self.members():
                if self.ask(address, "kv/put", key=(key := coded(f"k{next(numbers)}"))):
                    self.acknowledged.append(key)
                first = self.ask(address, "kv/range", key=coded("first"), serializable=True)
                if first is not None and "kvs" not in first:
                    self.served_empty.append(address)

    def require(self, size, keys):
        """Each pod lists `size` started members, and has these keys."""
        assert len(self.members()) == size
        for address in self.members():
            listed = self.ask(address, "cluster/member/list", 30, linearizable=True)["members"]
            assert sorted(each["name"] for each in listed) == [f"trine-{n}" for n in range(size)]
            found = self.ask(address, "kv/range", 30, key=coded("k"), range_end=coded("l"))
            assert set(keys) - {each["key"] for each in found["kvs"]} == set()
        assert self.served_empty == []
        return int(found["header"]["revision"])


@pytest.fixture
def cluster(binaries, tmp_path):
    """kube-apiserver, its controllers, a node and a bucket; pods must be of the restricted kind."""
    if os.geteuid():
        pytest.skip("pods need namespaces, and those root")
    with ExitStack() as stack:
        stack.enter_context(own_network())
        endpoint = stack.enter_context(mock_s3(host=NODE))
        store = trine(tmp_path / "store")
        stack.callback(store.kill)
        store.start()
        server = ApiServer(binaries[0], tmp_path / "api", store.url)
        stack.callback(server.kill)
        server.start(patience_s=PATIENCE_S)
        command = [
            KUBE_CONTROLLER_MANAGER.path(), f"--kubeconfig={server.kubeconfig}", "--secure-port=0",
            "--leader-elect=false", f"--controllers={CONTROLLERS}",
        ]  # fmt: skip
        log = stack.enter_context((tmp_path / "controllers.log").open("wb"))
        stack.callback(stack.enter_context(subprocess.Popen(command, stderr=log)).kill)
        kubectl = Kubectl(binaries[1], server, tmp_path)
        kubectl("label", "namespace", "default", "pod-security.kubernetes.io/enforce=restricted")
        kubectl("create", "secret", "generic", "s3", f"--from-literal=credentials={CREDENTIALS}")
        kubelet = stack.enter_context(Kubelet(server, "default", tmp_path / "node"))
        yield server, kubectl, kubelet, endpoint


@pytest.mark.slow
def test_a_cluster_grows_shrinks_loses_a_volume_rolls_and_is_restored(cluster, tmp_path):
    server, kubectl, kubelet, endpoint = cluster
    chart, began_s = build_chart(tmp_path), time.monotonic()

    def upgrade(values, refusal=""):
        flags = ("--install", "--reuse-values", "--wait", f"--timeout={PATIENCE_S}s")
        done = helm(tmp_path, server.kubeconfig, "upgrade", "trine", chart, *flags, "--set", values)
        assert (bool(done.returncode), refusal in done.stderr) == (bool(refusal), True), done.stderr
        print(f"{time.monotonic() - began_s:4.0f} s: {values} {refusal}", flush=True)

    def settled(size):
        ready = lambda: kubectl.field(".status.readyReplicas", "sts/trine") == str(size)  # noqa: E731
        assert wait_for(lambda: len(clients.members()) == size and ready(), PATIENCE_S)
        before = len(clients.acknowledged)
        assert wait_for(lambda: len(clients.acknowledged) > before + size)
        return clients.require(size, list(clients.acknowledged))

    upgrade(
        f"replicas=1,backup.url=s3://bucket/a,backup.endpoint={endpoint},backup.region=us-east-1,"
        "backup.credentialsSecret=s3,backup.changes=2s"
    )
    clients = Clients(kubelet, kubectl, tmp_path)
    assert clients.ask(clients.members()[0], "kv/put", 30, key=coded("first"))
    with ThreadPoolExecutor(1) as pool:
        writing = pool.submit(clients.write)
        try:
            for size in (3, 5, 3):
                upgrade(f"replicas={size}")
                settled(size)
            assert kubelet.starts.count("trine-0") == 1
            archived = list(clients.acknowledged)
            upgrade("replicas=5", "delete pvc data-trine-3")

            kubectl("delete", "pvc", "data-trine-0", "--wait=false")
            kubectl("delete", "pod", "trine-0")
            assert wait_for(lambda: kubelet.starts.count("trine-0") > 1)
            settled(3)

            before = set(clients.members())
            upgrade("podAnnotations.rolled=once")
            revision = settled(3)
            assert before & set(clients.members()) == set()
            print(f"{len(clients.acknowledged)} puts were acknowledged, and none is lost")

            upgrade("restore=latest", "a restore needs all members stopped")
            upgrade("stopped=true")
            assert wait_for(lambda: kubectl.field(".status.replicas", "sts/trine") == "0")
            upgrade("stopped=false,restore=latest")
            assert clients.require(3, archived) > revision + 1_000_000

            # The pods that are new now have the setting `restore`, and must join all the same.
            clients.acknowledged[:] = archived
            kubectl("delete", "pvc", "data-trine-3", "data-trine-4")
            for size in (5, 1):
                upgrade(f"replicas={size}")
                settled(size)

            # The planted fault for `served_empty`: nothing gives a single member its data back.
            upgrade("restore=,backup.url=")
            settled(1)
            kubectl("delete", "pvc", "data-trine-0", "--wait=false")
            kubectl("delete", "pod", "trine-0")
            assert wait_for(lambda: clients.served_empty, PATIENCE_S)
        finally:
            clients.is_over.set()
        writing.result()
