"""One row for each RPC that a member serves: its handler, who may call it, and how it is counted.

`net.etcd.services` and `net.etcd.maintenance` look up every handler when they are constructed.
"""

from collections.abc import Callable, Mapping
from enum import Enum, auto
from functools import partial
from operator import attrgetter
from typing import Final, NamedTuple

from net.http2.stream import Kind


class Caller(Enum):
    """Who may call a method while auth is enabled."""

    ANYONE = auto()
    """No user is needed, or the handler identifies the user itself."""
    PERMITTED = auto()
    """The core checks the user's permissions."""
    USER = auto()
    """Any user that is logged in."""
    ROOT = auto()
    """Root, by the users that this member knows."""
    CONFIRMED_ROOT = auto()
    """Root, confirmed by a linearizable read: another member may have revoked the role."""


class Rpc(NamedTuple):
    """What a member needs to know about one method."""

    handler: str
    """A function of `net.etcd.handlers`."""
    answered_by: str = ""
    """With the handler `administer`: a method of `Maintenance`, or of one of its parts."""
    kind: Kind = Kind.UNARY
    caller: Caller = Caller.PERMITTED
    metric: str | None = None
    """Its `type` label in etcd_server_request_duration_seconds; None if etcd does not time it."""
    proposes: bool = False
    """A request that its client abandons counts as a failed proposal."""
    on_learner: bool = False
    """A learner serves it, as in etcd; a range only if it is serializable."""
    is_diagnostic: bool = False
    """A member serves it even while it refuses clients."""
    is_endless: bool = False
    """It may stay open for any time, so a member that shuts down ends and refuses it."""


def _member(
    answered_by: str, caller: Caller, kind: Kind = Kind.UNARY, *, on_learner: bool = False
) -> Rpc:
    """Return the row of a method that the member answers without the core."""
    return Rpc("administer", answered_by, kind, caller, on_learner=on_learner)


def _diagnostic(answered_by: str, caller: Caller) -> Rpc:
    return Rpc("administer", answered_by, caller=caller, on_learner=True, is_diagnostic=True)


def _auth(method: str, metric: str, caller: Caller = Caller.PERMITTED) -> Rpc:
    """Return the row of a method of `net.etcd.auth.AuthService`."""
    return Rpc("administer", f"auth.{method}", caller=caller, metric=metric)


_SHARED: Final = ("auth.change", "serve_doctor")
"""The methods that answer several RPCs, and take the RPC's bare name first."""


def answerer(owner: object, path: str) -> Callable[..., None]:
    """Return the method of `owner` that the row of a path names; it takes call and message."""
    answered_by = RPCS[path].answered_by
    method: Callable[..., None] = attrgetter(answered_by)(owner)
    return partial(method, path.rpartition("/")[2]) if answered_by in _SHARED else method


_KV: Final = "/etcdserverpb.KV/"
_LEASE: Final = "/etcdserverpb.Lease/"
_MAINTENANCE: Final = "/etcdserverpb.Maintenance/"
_CLUSTER: Final = "/etcdserverpb.Cluster/"
_AUTH: Final = "/etcdserverpb.Auth/"
_ELECTION: Final = "/v3electionpb.Election/"
_HEALTH: Final = "/grpc.health.v1.Health/"
_CONCURRENCY: Final = Rpc("concur", caller=Caller.ANYONE, is_endless=True)
"""Each request that a lock or an election makes for its client is checked by itself."""

RPCS: Final[Mapping[str, Rpc]] = {
    _KV + "Range": Rpc("range_keys", metric="Range", on_learner=True),
    _KV + "RangeStream": Rpc("range_stream", kind=Kind.SERVER_STREAM, metric="Range"),
    _KV + "Put": Rpc("put", metric="Put", proposes=True),
    _KV + "DeleteRange": Rpc("delete_range", metric="DeleteRange", proposes=True),
    _KV + "Txn": Rpc("txn", metric="Txn", proposes=True),
    _KV + "Compact": Rpc("compact", metric="Compaction", proposes=True),
    "/etcdserverpb.Watch/Watch": Rpc("bidirectional", kind=Kind.BIDI, is_endless=True),
    _LEASE + "LeaseGrant": Rpc("lease_grant", metric="LeaseGrant", proposes=True),
    _LEASE + "LeaseRevoke": Rpc("lease_revoke", metric="LeaseRevoke", proposes=True),
    _LEASE + "LeaseKeepAlive": Rpc("bidirectional", kind=Kind.BIDI, is_endless=True),
    _LEASE + "LeaseTimeToLive": Rpc("lease_time_to_live"),
    _LEASE + "LeaseLeases": Rpc("lease_leases"),
    _MAINTENANCE + "Alarm": Rpc("alarm", metric="Alarm"),
    _MAINTENANCE + "Status": _diagnostic("status", Caller.USER),
    _MAINTENANCE + "Defragment": _member("defragment", Caller.ROOT),
    _MAINTENANCE + "Hash": _member("hash", Caller.ROOT),
    _MAINTENANCE + "HashKV": Rpc("hash_kv"),
    _MAINTENANCE + "Snapshot": _member(
        "snapshot", Caller.ROOT, Kind.SERVER_STREAM, on_learner=True
    ),
    _MAINTENANCE + "MoveLeader": _member("leadership.move_leader", Caller.ROOT),
    _MAINTENANCE + "Downgrade": _member("downgrade", Caller.ROOT),
    _CLUSTER + "MemberAdd": _member("cluster.member_add", Caller.CONFIRMED_ROOT),
    _CLUSTER + "MemberRemove": _member("cluster.member_remove", Caller.CONFIRMED_ROOT),
    _CLUSTER + "MemberUpdate": _member("cluster.member_update", Caller.CONFIRMED_ROOT),
    _CLUSTER + "MemberList": _member("cluster.member_list", Caller.USER),
    _CLUSTER + "MemberPromote": _member("cluster.member_promote", Caller.CONFIRMED_ROOT),
    _AUTH + "AuthEnable": _auth("change", "AuthEnable"),
    _AUTH + "AuthDisable": _auth("change", "AuthDisable"),
    _AUTH + "AuthStatus": _auth("status", "AuthStatus"),
    _AUTH + "Authenticate": _auth("authenticate", "Authenticate", Caller.ANYONE),
    _AUTH + "UserAdd": _auth("user_add", "AuthUserAdd"),
    _AUTH + "UserGet": _auth("user_get", "AuthUserGet"),
    _AUTH + "UserList": _auth("user_list", "AuthUserList"),
    _AUTH + "UserDelete": _auth("change", "AuthUserDelete"),
    _AUTH + "UserChangePassword": _auth("user_change_password", "AuthUserChangePassword"),
    _AUTH + "UserGrantRole": _auth("change", "AuthUserGrantRole"),
    _AUTH + "UserRevokeRole": _auth("change", "AuthUserRevokeRole"),
    _AUTH + "RoleAdd": _auth("change", "AuthRoleAdd"),
    _AUTH + "RoleGet": _auth("role_get", "AuthRoleGet"),
    _AUTH + "RoleList": _auth("role_list", "AuthRoleList"),
    _AUTH + "RoleDelete": _auth("change", "AuthRoleDelete"),
    _AUTH + "RoleGrantPermission": _auth("change", "AuthRoleGrantPermission"),
    _AUTH + "RoleRevokePermission": _auth("change", "AuthRoleRevokePermission"),
    "/trinepb.Doctor/Examine": _diagnostic("serve_doctor", Caller.ANYONE),
    "/trinepb.Doctor/CountHistory": _diagnostic("serve_doctor", Caller.ANYONE),
    "/trinepb.Doctor/Top": _diagnostic("serve_doctor", Caller.ANYONE),
    "/trinepb.History/Times": _diagnostic("serve_doctor", Caller.ROOT),
    "/trinepb.History/LogUndo": _diagnostic("serve_doctor", Caller.ROOT),
    "/trinepb.History/WriteBatch": Rpc(
        "bidirectional", kind=Kind.BIDI, caller=Caller.ROOT, proposes=True
    ),
    "/trinepb.Quota/ListLimits": _member("serve_doctor", Caller.ROOT),
    "/trinepb.Quota/SetLimit": _member("serve_doctor", Caller.CONFIRMED_ROOT),
    "/trinepb.Quota/RemoveLimit": _member("serve_doctor", Caller.CONFIRMED_ROOT),
    "/v3lockpb.Lock/Lock": _CONCURRENCY,
    "/v3lockpb.Lock/Unlock": _CONCURRENCY,
    _ELECTION + "Campaign": _CONCURRENCY,
    _ELECTION + "Proclaim": _CONCURRENCY,
    _ELECTION + "Leader": _CONCURRENCY,
    _ELECTION + "Observe": _CONCURRENCY._replace(kind=Kind.SERVER_STREAM),
    _ELECTION + "Resign": _CONCURRENCY,
    _HEALTH + "Check": _member("health.check", Caller.ANYONE),
    _HEALTH + "List": _member("health.list", Caller.ANYONE),
    _HEALTH + "Watch": Rpc(
        "administer", "health.check", Kind.SERVER_STREAM, Caller.ANYONE, is_endless=True
    ),
}
"""By gRPC path."""
