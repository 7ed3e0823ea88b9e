"""What a control plane without nodes lacks: a service manager, an operator, and ready Pods."""

import json
import os
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from tests.kube.apiserver import HEADERS

OPERATED = "example.com/operated"
"""The label of the namespaces in which they work."""


def owned_by(owner, name, api_version, kind):
    reference = {key: owner[key] for key in ("apiVersion", "kind")}
    reference |= {key: owner["metadata"][key] for key in ("name", "uid")}
    metadata = {"name": name, "ownerReferences": [{**reference, "controller": True}]}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata}


class Neighbours:
    """Starts kube-controller-manager whenever it has ended, and reconciles like an operator.

    A Database gets a Shard, and that a Secret with a random password if it has none.
    """

    def __init__(self, server, command, log):
        self._server = server
        self._start = lambda: subprocess.Popen(command, stdout=log, stderr=log)
        self._stopping = threading.Event()
        self._pool = ThreadPoolExecutor(1)

    def __enter__(self):
        self._controllers = self._start()
        self._work = self._pool.submit(self._run)

    def __exit__(self, *_):
        self._stopping.set()
        self._pool.shutdown()
        self._controllers.kill()
        self._controllers.wait()
        self._work.result()

    def _run(self):
        with closing(self._server.connection()) as self._connection:
            while not self._stopping.wait(0.5):
                if self._controllers.poll() is not None:
                    self._controllers = self._start()
                for each in self._items(f"/api/v1/namespaces?labelSelector={OPERATED}"):
                    self._reconcile(each["metadata"]["name"])

    def _reconcile(self, shop):
        api = f"{shop}.example.com/v1"
        core, custom = f"/api/v1/namespaces/{shop}", f"/apis/{api}/namespaces/{shop}"
        for database in self._items(f"{custom}/databases"):
            shard = self._call("GET", f"{custom}/shards/first")
            if not shard:
                self._call("POST", f"{custom}/shards", owned_by(database, "first", api, "Shard"))
            elif not self._call("GET", f"{core}/secrets/password"):
                secret = owned_by(shard, "password", "v1", "Secret")
                self._call(
                    "POST", f"{core}/secrets", {**secret, "stringData": {"is": os.urandom(8).hex()}}
                )
        for pod in self._items(f"{core}/pods?fieldSelector=status.phase=Pending"):
            # Nothing dials this address, which is reserved for documents.
            pod["status"] |= {"phase": "Running", "podIP": "192.0.2.7"}
            pod["status"]["conditions"] = [{"type": "Ready", "status": "True"}]
            self._call("PUT", f"{core}/pods/{pod['metadata']['name']}/status", pod)

    def _items(self, path):
        return self._call("GET", path).get("items", ())

    def _call(self, method, path, body=None):
        """Return the answer; nothing for a refusal, after which the next round tries again."""
        self._connection.request(method, path, body and json.dumps(body), HEADERS)
        answer = self._connection.getresponse()
        text = answer.read()
        return json.loads(text) if answer.status < 300 else {}
