"""Writes everything that a member can store, so that its data has one of each.

Each command is acknowledged, and all are the same at every run. There are two halves, so that one
can be in the store and the other only in the journal.
"""

from collections.abc import Sequence

from jepsen.nemesis.admin_requests import ask
from net.pb import auth_pb2, rpc_pb2 as pb
from tests.released.observing import ALICE, ROOT

KV, LEASE = "/etcdserverpb.KV/", "/etcdserverpb.Lease/"
KEPT, REVOKED, EMPTY = 0x7A11, 0x7A12, 0x7A13
TTL_S = 9_000_000
"""Longer than any test takes."""
BINARY = (b"\x00", b"\x00\xff\x00", b"\xff\xff", b"a\nb", "schl\u00fcssel/\u6f22".encode())


class Writer:
    """Writes through one member."""

    def __init__(self, endpoint: str) -> None:
        self._endpoint = endpoint

    def first(self, long_bytes: int = 128 << 10) -> None:
        """Write keys of many versions, deletions, leases, transactions, and a compaction."""
        for number in range(12):
            self.put(b"many/%d" % (number % 4), b"version %d" % number)
        for key in BINARY:
            self.put(key, key * 2)
        self.put(b"empty", b"")
        self.put(b"long", b"0123456789abcdef" * (long_bytes // 16))
        self.leases()
        self.delete(b"many/1")
        self.compact(self.put(b"compacted", b"here"))
        self.put(b"many/1", b"back")
        self.transaction(b"txn/1")
        self.delete(b"many/2", b"many/4")

    def second(self) -> None:
        """Write the same kinds of commands again, after the first half."""
        self.put(b"many/1", b"after")
        self.compact(self.put(b"compacted", b"again"))
        self.put(BINARY[1], b"\x00" * 9)
        self.grant(EMPTY + 1)
        self.put(b"leased/late", b"late", lease=EMPTY + 1)
        self.transaction(b"txn/2")
        self.delete(b"\xff\xff")
        self.revoke(EMPTY)
        self.delete(b"txn/1")
        self.put(b"last", b"acknowledged")

    def users(self) -> None:
        """Add, change and delete users and roles, then enable auth."""
        for name, password in (ROOT, ("alice", "her first"), ("gone", "his")):
            self._auth("UserAdd", name=name, password=password)
        self._auth("UserAdd", name="certified", options={"no_password": True})
        for role in ("root", "reader", "gone"):
            self._auth("RoleAdd", name=role)
        for kind, key, end in (("READ", b"many/", b"many0"), ("READWRITE", b"\xff", b"")):
            permission = {"permType": kind, "key": key, "range_end": end}
            self._auth("RoleGrantPermission", name="reader", perm=permission)
        for user, role in (("root", "root"), ("alice", "reader"), ("alice", "gone")):
            self._auth("UserGrantRole", user=user, role=role)
        self._auth("UserChangePassword", name="alice", password=ALICE[1])
        self._auth("UserDelete", name="gone")
        self._auth("RoleDelete", role="gone")
        path = "/etcdserverpb.Auth/AuthEnable"
        ask(self._endpoint, path, auth_pb2.AuthRequest(), auth_pb2.AuthResponse)

    def _auth(self, method: str, **fields: object) -> None:
        request = getattr(auth_pb2, f"Auth{method}Request")(**fields)
        ask(self._endpoint, f"/etcdserverpb.Auth/{method}", request, auth_pb2.AuthResponse)

    def leases(self) -> None:
        """Grant one lease with keys, one that is revoked with its key, and one without keys."""
        for lease in (KEPT, REVOKED, EMPTY):
            self.grant(lease)
        self.put(b"leased/1", b"one", lease=KEPT)
        self.put(b"leased/2", b"two", lease=KEPT)
        self.put(b"leased/gone", b"gone", lease=REVOKED)
        self.revoke(REVOKED)

    def put(self, key: bytes, value: bytes, lease: int = 0) -> int:
        """Put, and return the revision."""
        request = pb.PutRequest(key=key, value=value, lease=lease)
        return ask(self._endpoint, f"{KV}Put", request, pb.PutResponse).header.revision

    def delete(self, key: bytes, end: bytes = b"") -> None:
        """Delete one key, or a range from it on."""
        request = pb.DeleteRangeRequest(key=key, range_end=end)
        told = ask(self._endpoint, f"{KV}DeleteRange", request, pb.DeleteRangeResponse)
        assert told.deleted, f"{key!r} was not there"

    def compact(self, revision: int) -> None:
        """Compact up to a revision."""
        request = pb.CompactionRequest(revision=revision)
        ask(self._endpoint, f"{KV}Compact", request, pb.CompactionResponse)

    def grant(self, lease: int) -> None:
        """Grant a lease with this id."""
        request = pb.LeaseGrantRequest(ID=lease, TTL=TTL_S)
        ask(self._endpoint, f"{LEASE}LeaseGrant", request, pb.LeaseGrantResponse)

    def revoke(self, lease: int) -> None:
        """Revoke a lease."""
        request = pb.LeaseRevokeRequest(ID=lease)
        ask(self._endpoint, f"{LEASE}LeaseRevoke", request, pb.LeaseRevokeResponse)

    def transaction(self, key: bytes) -> None:
        """Write two puts and a deletion at one revision, under a compare that holds."""
        absent = pb.Compare(key=key, target=pb.Compare.VERSION, result=pb.Compare.EQUAL, version=0)
        request = pb.TxnRequest(compare=[absent], success=self._parts(key))
        told = ask(self._endpoint, f"{KV}Txn", request, pb.TxnResponse)
        assert told.succeeded, f"{key!r} was there"

    def _parts(self, key: bytes) -> Sequence[pb.RequestOp]:
        put, gone = pb.PutRequest(key=key, value=b"txn"), pb.DeleteRangeRequest(key=b"many/3")
        other = pb.PutRequest(key=key + b"/beside", value=b"txn", lease=KEPT)
        return (
            pb.RequestOp(request_put=put),
            pb.RequestOp(request_put=other),
            pb.RequestOp(request_delete_range=gone),
        )
