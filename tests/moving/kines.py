"""Real processes of kine and k8s-dqlite, and a client that writes to them as kube-apiserver does.

`.ci/peers kine` provides kine, and TRINE_K8S_DQLITE=PATH names k8s-dqlite; else a test is skipped.
"""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from shutil import copyfile
from threading import Event, Thread

import pytest

from jepsen.environment.ports import free_ports
from jepsen.nemesis.admin_requests import wait_until
from net.pb import rpc_pb2 as pb
from server.client.calls import Access, CallError, call, connected
from server.client.k8s_dqlite import own_node
from tests.support.members import READY_S, Member
from tests.support.programs import KINE

Listed = dict[bytes, tuple[bytes, int, int, int]]
"""By key: value, create revision, mod revision, lease."""


class Kine(Member):
    """A server without etcd's HTTP routes."""

    def wait_ready(self, patience_s: float = READY_S) -> None:
        if not wait_until(lambda: answers(access_to(self.url)), patience_s):
            self.kill()
            pytest.fail(f"{self.name} is not ready:\n{self.log_text()[-3000:]}")


def kine(directory: Path, *flags: str, url: str = "") -> Member:
    """A kine on state.db in a new directory; not started yet."""
    directory.mkdir(parents=True)
    url = url or f"http://127.0.0.1:{free_ports(1)[0]}"
    command = [
        str(KINE.path()),
        f"--listen-address={url.removeprefix('http://')}",
        f"--endpoint=sqlite://{directory}/state.db?_journal=WAL&_busy_timeout=30000&_txlock=immediate",
        "--metrics-bind-address=0",
    ]
    return Kine("kine", [*command, *flags], directory, url)


def k8s_dqlite(directory: Path, *, joins: Member | None = None, url: str = "") -> Member:
    """A node with TLS in a new directory; not started yet."""
    program = _program("TRINE_K8S_DQLITE")
    directory.mkdir(parents=True)
    client, peer = free_ports(2)
    init = f"Address: 127.0.0.1:{peer}\n"
    if joins is None:
        make = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=k8s -keyout cluster.key"
        make += " -out cluster.crt -addext subjectAltName=DNS:k8s"
        subprocess.run(make.split(), cwd=directory, check=True, capture_output=True)
    else:
        init += f"Cluster:\n- {own_node(str(joins.directory))[1]}\n"
        for name in ("cluster.crt", "cluster.key"):
            copyfile(joins.directory / name, directory / name)
    (directory / "init.yaml").write_text(init)
    url = url or f"http://127.0.0.1:{client}"
    flags = [f"--storage-dir={directory}", f"--listen={url.replace('http:', 'tcp:')}"]
    # All first nodes have the same id, and without this name the same abstract socket.
    command = ["env", f"SNAP_INSTANCE_NAME={peer}", program, *flags]
    return Kine("k8s-dqlite", command, directory, url)


def _program(variable: str) -> str:
    if variable not in os.environ:
        pytest.skip(f"give the program: {variable}=PATH")
    return os.environ[variable]


def access_to(url: str) -> Access:
    return Access((url,), None, None, None, READY_S)


def answers(access: Access) -> bool:
    try:
        listed(access)
    except CallError:
        return False
    return True


def listed(access: Access, revision: int = 0) -> Listed:
    """Return all below /registry/."""
    request = pb.RangeRequest(key=b"/registry/", range_end=b"/registry0", revision=revision)
    encoded, decode = request.SerializeToString(), pb.RangeResponse.FromString
    kvs = call(access, access.endpoints[0], "KV/Range", encoded, decode).kvs
    return {kv.key: (kv.value, kv.create_revision, kv.mod_revision, kv.lease) for kv in kvs}


@contextmanager
def creating(access: Access, prefix: bytes = b"live") -> Iterator[Listed]:
    """Create keys, also through failures; yield those that were acknowledged so far."""
    acknowledged: Listed = {}
    is_over = Event()

    def create() -> None:
        with connected(access, access.endpoints[0]) as server:
            for number in count():
                if is_over.wait(0.002):
                    return
                key, value = b"/registry/%s/%d" % (prefix, number), b"%d" % number
                request = pb.TxnRequest(
                    compare=[pb.Compare(target=pb.Compare.MOD, key=key, mod_revision=0)],
                    success=[pb.RequestOp(request_put=pb.PutRequest(key=key, value=value))],
                ).SerializeToString()
                try:
                    answer = server.ask("KV/Txn", request, pb.TxnResponse.FromString)
                except CallError:
                    is_over.wait(0.05)  # The source is fenced: the key need not exist.
                    continue
                if answer.succeeded:
                    acknowledged[key] = value, answer.header.revision, answer.header.revision, 0

    thread = Thread(target=create)
    thread.start()
    try:
        yield acknowledged
    finally:
        is_over.set()
        thread.join()


def flows(acknowledged: Listed, more: int = 30) -> bool:
    """Wait for further acknowledged writes."""
    wanted = len(acknowledged) + more
    return wait_until(lambda: len(acknowledged) >= wanted, 5 * READY_S)
