"""Methods that the classes of `net.etcd` had in earlier releases."""

from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

from net.etcd.auth import AuthService
from net.etcd.calls import Call
from net.etcd.cluster import Cluster
from net.etcd.maintenance import DoctorRequest
from net.pb.rpcs import RPCS, answerer


def begin_auth(self: AuthService, method: str, call: Call, message: bytes) -> None:
    """`AuthService.begin`: start one request of the service, by its gRPC path or its bare name."""
    path = f"/etcdserverpb.Auth/{method.rpartition('/')[2]}"
    assert path in RPCS, f"INV-METHOD-KNOWN: {method}"
    answerer(SimpleNamespace(auth=self), path)(call, message)


def begin_cluster(self: Cluster, name: str, call: Call, message: bytes) -> None:
    """`Cluster.begin`: start one request of the service, by its bare name."""
    rpc = RPCS.get(f"/etcdserverpb.Cluster/{name}")
    assert rpc is not None, f"INV-METHOD-KNOWN: {name}"
    getattr(self, rpc.answered_by.removeprefix("cluster."))(call, message)


def when_removed(self: Any, then: Callable[[], None]) -> None:
    """`Running.port.when_removed`: set the callback that ends this member after its removal."""
    self._maintenance.on_removed = then


def serve_doctor(self: Any, begin: Callable[[DoctorRequest], None]) -> None:
    """`Running.port.serve_doctor`: set what answers the service Doctor."""
    self._maintenance.doctor = begin
