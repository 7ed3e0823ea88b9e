"""Helpers for these tests: objects, writers, and waits with a limit."""

import json
import threading
import time
from collections.abc import Callable
from contextlib import closing
from http import HTTPStatus
from http.client import HTTPException

from tests.kube.apiserver import HEADERS, ApiServer

PATIENCE_S = 60.0
PAUSE_S = 0.02
"""Between two writes of a writer, so that a member that starts gets a share of the CPU."""


def wait_for(what: Callable[[], bool], patience_s: float = PATIENCE_S) -> bool:
    """Wait for a condition; return whether it became true in time."""
    until = time.monotonic() + patience_s
    while time.monotonic() < until:
        if what():
            return True
        time.sleep(0.1)
    return False


def objects(namespace: str, kind: str, count: int) -> str:
    """Return many small objects as one manifest."""
    items = [
        {
            "apiVersion": "v1",
            "kind": kind,
            "metadata": {"name": f"n{number:03}", "namespace": namespace},
            "data": {"number": str(number)},
        }
        for number in range(count)
    ]
    return json.dumps({"apiVersion": "v1", "kind": "List", "items": items})


class Writer:
    """Creates objects until it is stopped; keeps the revision of each acknowledged one."""

    def __init__(self, server: ApiServer, name: str, namespace: str = "writes") -> None:
        self.acknowledged: dict[str, int] = {}
        self.times: list[float] = []
        """When each was acknowledged."""
        self._server = server
        self._name = name
        self._namespace = namespace
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._write)
        self._thread.start()

    def stop(self) -> None:
        """Stop after the object that is under way."""
        self._stopped.set()
        self._thread.join()

    def _write(self) -> None:
        path = f"/api/v1/namespaces/{self._namespace}/configmaps"
        number = 0
        with closing(self._server.connection()) as connection:
            while not self._stopped.wait(PAUSE_S):
                number += 1
                name = f"{self._name}-{number}"
                body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}}
                # After a refusal or without an answer the object need not exist.
                try:
                    connection.request("POST", path, json.dumps(body), HEADERS)
                    answer = connection.getresponse()
                    created = answer.read()
                except (HTTPException, OSError):
                    connection.close()
                    continue
                if answer.status == HTTPStatus.CREATED:
                    key = f"/registry/configmaps/{self._namespace}/{name}"
                    self.acknowledged[key] = int(json.loads(created)["metadata"]["resourceVersion"])
                    self.times.append(time.monotonic())
