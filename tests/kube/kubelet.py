"""A stand-in for scheduler, kubelet and DNS: it runs the commands and probes of pods.

Each pod has a network namespace, and a new address on the bridge of `own_network`. Its container
has a read-only root with this checkout in place of the image, its volumes, and its user.
"""

import ctypes
import json
import os
import re
import shlex
import socket
import subprocess
import sys
import threading
import time
from base64 import b64decode
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from http.client import HTTPConnection, HTTPException
from itertools import count
from urllib.error import HTTPError

from tests.support.charts import TOP

NODE = "10.99.0.1"
_CLONE_NEWNET = 0x40000000
_IMAGE = dict.fromkeys(("/usr", "/bin", "/lib", "/lib64", "/dev", "/proc", str(TOP), sys.prefix))


def _run(script):
    subprocess.run(["sh", "-ec", script], check=True)


@contextmanager
def own_network():
    """Move this thread, and all that it starts, into a network without a way out."""
    libc = ctypes.CDLL(None)
    with open("/proc/thread-self/ns/net") as before:
        assert libc.unshare(_CLONE_NEWNET) == 0, "this needs root"
        try:
            _run("ip link set lo up; ip link add name pods type bridge; ip link set pods up")
            _run(f"ip link set pods address 02:00:00:00:00:01; ip addr add {NODE}/24 dev pods")
            yield
        finally:
            assert libc.setns(before.fileno(), _CLONE_NEWNET) == 0


class Kubelet:
    """Runs the pods of a namespace, each in a thread."""

    def __init__(self, server, namespace, directory):
        self.addresses = {}
        """Of the pods that run, by host name."""
        self.starts = []
        """The pod's name for each start of a container."""
        self._server, self._directory = server, directory
        self._api = f"/api/v1/namespaces/{namespace}"
        self._pods, self._numbers = {}, count(2)
        self._stopping, self._naming = threading.Event(), threading.Lock()
        self._pool = ThreadPoolExecutor(32)
        directory.mkdir()
        (directory / "hosts").touch()

    def __enter__(self):
        self._work = [self._pool.submit(self._watch)]
        return self

    def __exit__(self, *_):
        self._stopping.set()
        self._pool.shutdown()
        for each in self._work:
            each.result()

    def _get(self, path):
        return json.loads(self._server.get(f"{self._api}/{path}", 60))

    def _watch(self):
        known = set()
        while not self._stopping.wait(0.5):
            self._pods = {each["metadata"]["uid"]: each for each in self._get("pods")["items"]}
            for uid, pod in self._pods.items():
                if uid not in known and (volumes := self._volumes(pod)) is not None:
                    known.add(uid)
                    self._work.append(self._pool.submit(self._run_pod, pod, volumes))

    def _volumes(self, pod):
        """Return the directory of each volume; None while a claim is missing or being deleted."""
        found = {}
        for volume in pod["spec"]["volumes"]:
            path = self._directory / f"{pod['metadata']['uid']}-{volume['name']}"
            if claim := volume.get("persistentVolumeClaim"):
                claims = (each["metadata"] for each in self._get("persistentvolumeclaims")["items"])
                live = {e["name"]: e["uid"] for e in claims if "deletionTimestamp" not in e}
                if claim["claimName"] not in live:
                    return None
                path = self._directory / live[claim["claimName"]]
            path.mkdir(exist_ok=True)
            os.chown(path, 0, pod["spec"]["securityContext"]["fsGroup"])
            path.chmod(0o2770)
            if secret := volume.get("secret"):
                for key, value in self._get(f"secrets/{secret['secretName']}")["data"].items():
                    (path / key).write_bytes(b64decode(value))
            found[volume["name"]] = path
        return found

    def _run_pod(self, pod, volumes):
        name, spec, number = pod["metadata"]["name"], pod["spec"], next(self._numbers)
        address, path = f"10.99.0.{number}", f"{self._api}/pods/{name}"
        host = f"{name}.{spec.get('subdomain')}.{pod['metadata']['namespace']}.svc.cluster.local"
        binding = {"metadata": {"name": name}, "target": {"kind": "Node", "name": "node"}}
        self._server.call("POST", f"{path}/binding", binding)
        sandbox = ["unshare", "-n", "sh", "-c", "echo; exec cat"]
        with subprocess.Popen(sandbox, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
            holder.stdout.readline()
            inside = f"nsenter -t {holder.pid} -n"
            _run(
                f"ip link add name pod{number} type veth peer name eth0 netns {holder.pid};"
                f"ip link set pod{number} master pods up; {inside} ip link set lo up;"
                f"{inside} ip addr add {address}/24 dev eth0; {inside} ip link set eth0 up"
            )
            self._name(host, address)
            command = [*inside.split(), "unshare", "-m", "sh", "-ec", self._script(pod, volumes)]
            phase = self._run_container(pod, command, address)
            self._name(host, None)
        self._report(pod, phase, address, is_ready=False)
        while not self._is_ending(pod):
            time.sleep(0.5)
        now = {"gracePeriodSeconds": 0, "preconditions": {"uid": pod["metadata"]["uid"]}}
        with suppress(HTTPError):  # A pod that has ended may be gone already.
            self._server.call("DELETE", path, now)

    def _is_ending(self, pod):
        now = self._pods.get(pod["metadata"]["uid"])
        return self._stopping.is_set() or now is None or "deletionTimestamp" in now["metadata"]

    def _run_container(self, pod, command, address):
        """Start it again whenever it ends, if the pod says so; return the last phase."""
        name, spec = pod["metadata"]["name"], pod["spec"]
        while True:
            self.starts.append(name)
            with (self._directory / f"{name}.log").open("ab") as log:
                process = subprocess.Popen(command, stdout=log, stderr=log)
            try:
                self._probe(pod, process, address)
                process.terminate()
                process.wait(spec["terminationGracePeriodSeconds"])
            finally:
                process.kill()
                process.wait()
            if spec["restartPolicy"] == "Always" and not self._is_ending(pod):
                self._stopping.wait(5)
            if spec["restartPolicy"] == "Never" or self._is_ending(pod):
                return "Failed" if process.returncode else "Succeeded"

    def _probe(self, pod, process, address):
        """Return once the container has ended, or must end."""
        (container,) = pod["spec"]["containers"]
        ports = {each["name"]: each["containerPort"] for each in container.get("ports", ())}
        due_s, failures, has_started = {}, {}, False
        self._report(pod, "Running", address, is_ready=(is_ready := False))
        while process.poll() is None and not self._is_ending(pod):
            time.sleep(0.2)
            for kind in ("livenessProbe", "readinessProbe") if has_started else ("startupProbe",):
                if not (probe := container.get(kind)) or time.monotonic() < due_s.get(kind, 0):
                    continue
                due_s[kind] = time.monotonic() + probe["periodSeconds"]
                passes = _passes(probe, address, ports)
                failures[kind] = 0 if passes else failures.get(kind, 0) + 1
                has_started |= passes
                has_failed = failures[kind] >= probe["failureThreshold"]
                if has_failed and kind != "readinessProbe":
                    return
                if kind == "readinessProbe" and (has_failed if is_ready else passes):
                    self._report(pod, "Running", address, is_ready=(is_ready := passes))

    def _report(self, pod, phase, address, *, is_ready):
        since = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        ready = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": since}
        status = {"phase": phase, "podIP": address, "conditions": [ready]}
        path = f"pods/{pod['metadata']['name']}"
        while True:
            try:
                now = self._get(path)
                if now["metadata"]["uid"] == pod["metadata"]["uid"]:
                    now["status"] |= status
                    self._server.call("PUT", f"{self._api}/{path}/status", now)
            except HTTPError as refusal:
                if refusal.code == 409:
                    continue
                if refusal.code != 404:
                    raise
            return

    def _name(self, host, address):
        with self._naming, (self._directory / "hosts").open("r+") as file:
            self.addresses = {k: v for k, v in {**self.addresses, host: address}.items() if v}
            # In place and of one size, since running containers have this file mounted.
            file.write("".join(f"{v} {k}\n" for k, v in self.addresses.items()).ljust(4000))

    def _environment(self, pod, container):
        found = {"PATH": f"{sys.prefix}/bin:/usr/bin:/bin"}
        for source in container.get("envFrom", ()):
            found |= self._get(f"configmaps/{source['configMapRef']['name']}")["data"]
        for each in container["env"]:
            assert "value" in each or each["valueFrom"]["fieldRef"]["fieldPath"] == "metadata.name"
            found[each["name"]] = each.get("value", pod["metadata"]["name"])
        return found

    def _script(self, pod, volumes):
        (container,) = pod["spec"]["containers"]
        environment, user = self._environment(pod, container), pod["spec"]["securityContext"]
        words = [*container.get("command", ["trine"]), *container.get("args", ())]
        words = [re.sub(r"\$\((\w+)\)", lambda m: environment.get(m[1], m[0]), e) for e in words]
        mounts = [(each, each) for each in _IMAGE if os.path.exists(each)]
        mounts += [(volumes[each["name"]], each["mountPath"]) for each in container["volumeMounts"]]
        root = self._directory / "root"
        binds = "".join(
            f"mkdir -p .{target}; mount -n --rbind {source} .{target};"
            for source, target in sorted(mounts, key=lambda each: each[1])
        )
        return (
            f"mkdir -p {root}; mount -nt tmpfs -o mode=755 root {root}; cd {root}; {binds}"
            f"touch etc/hosts; mount -n --bind {self._directory}/hosts etc/hosts;"
            "echo 'hosts: files' >etc/nsswitch.conf; mount -no remount,bind,ro .;"
            f"exec chroot --userspec={user['runAsUser']}:{user['runAsGroup']} . /usr/bin/env -i "
            + shlex.join([*(f"{k}={v}" for k, v in environment.items()), *words])
        )


def _passes(probe, address, ports):
    asked, timeout_s = probe.get("httpGet") or probe["tcpSocket"], probe["timeoutSeconds"]
    connection = HTTPConnection(address, ports[asked["port"]], timeout=timeout_s)
    try:
        if "path" not in asked:
            socket.create_connection((address, connection.port), timeout_s).close()
            return True
        connection.request("GET", asked["path"])
        return connection.getresponse().status < 400
    except (OSError, HTTPException):
        return False
    finally:
        connection.close()
