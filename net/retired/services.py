"""Methods that the classes of `net.etcd` had in earlier releases."""

from net.etcd.calls import Call
from net.etcd.cluster import Cluster
from net.pb.rpcs import RPCS


def begin_cluster(self: Cluster, name: str, call: Call, message: bytes) -> None:
    """`Cluster.begin`: start one request of the service, by its bare name."""
    rpc = RPCS.get(f"/etcdserverpb.Cluster/{name}")
    assert rpc is not None, f"INV-METHOD-KNOWN: {name}"
    getattr(self, rpc.answered_by.removeprefix("cluster."))(call, message)
