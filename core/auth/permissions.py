"""Whether a user may have a request carried out: the checks of etcd, in etcd's order.

Each request is checked against the state that it reads or changes: a command when it is applied, so
in the order of the log; a query when it is answered. A request that was admitted under an older
auth revision is refused, and its client repeats it: INV-AUTH-IN-ORDER. Pure. Source: etcd
server/etcdserver/apply/auth.go and v3_server.go (behaviour, not code).
"""

from collections.abc import Iterable, Sequence
from itertools import islice
from operator import itemgetter
from typing import NamedTuple, cast

from core.auth.commands import (
    AuthDisable,
    AuthEnable,
    RoleAdd,
    RoleDelete,
    RoleGet,
    RoleGrantPermission,
    RoleList,
    RoleRevokePermission,
    RootBarrier,
    UserAdd,
    UserChangePassword,
    UserDelete,
    UserGet,
    UserGrantRole,
    UserList,
    UserRevokeRole,
)
from core.auth.rights import Spans
from core.auth.users import ROOT, Auth
from core.model.errors import (
    AUTH_OLD_REVISION,
    INVALID_ARGUMENT,
    PERMISSION_DENIED,
    PERMISSION_REFUSED,
    UNAUTHENTICATED,
    USER_EMPTY,
    USER_NOT_FOUND,
    Failure,
)
from core.model.operations import (
    AlarmList,
    AlarmSet,
    AuthenticatedCommand,
    AuthenticatedQuery,
    BatchDryRun,
    Command,
    Compact,
    DeleteRange,
    HashKv,
    LeaseGrant,
    LeaseKeepAlive,
    LeaseLeases,
    LeaseRevoke,
    LeaseTimeToLive,
    Operation,
    Put,
    Query,
    Range,
    RangeStream,
    Txn,
    WriteBatch,
)
from core.model.tuples import new
from core.mvcc.state import Lease, LeaseChecks, State
from core.mvcc.writes import UsualPut


class Identity(NamedTuple):
    """A user's name, and the auth revision at which it was known. Without a name: anonymous."""

    name: str = ""
    auth_revision: int = 0


ANONYMOUS = Identity()

_CODE_NAMES = {
    INVALID_ARGUMENT: "InvalidArgument",
    PERMISSION_DENIED: "PermissionDenied",
    UNAUTHENTICATED: "Unauthenticated",
}
_OF_ROOT = frozenset(
    (
        AuthEnable, AuthDisable, UserAdd, UserDelete, UserChangePassword, UserGrantRole,
        UserRevokeRole, UserList, RoleAdd, RoleDelete, RoleGrantPermission, RoleRevokePermission,
        RoleList, HashKv, RootBarrier, WriteBatch, BatchDryRun,
    )
)  # fmt: skip
_OF_USERS = frozenset((LeaseGrant, AlarmList))
_BY_MEMBERS = frozenset((Compact, AlarmSet, LeaseGrant))
"""Commands that members propose themselves, or that etcd checks only when they arrive."""
_AUTHENTICATED = (AuthenticatedCommand, AuthenticatedQuery)
_OPERATIONS = (Put, Txn, Range, DeleteRange)
_ONLY_AUTHENTICATED = frozenset((AuthenticatedCommand,))
_ONLY_SIGNED_QUERIES, _ONLY_RANGES = frozenset((AuthenticatedQuery,)), frozenset((Range,))
_user, _key, _range_end, _inner = itemgetter(0, 1), itemgetter(0), itemgetter(1), itemgetter(2)
_NOTHING = Spans(())
REMEMBERED_KEYS_MIN = 4
"""The checks of a lease with fewer keys are not remembered."""


def refusal(state: State, request: Command | Query) -> Failure | None:
    """Return why a request is refused while auth is enabled; None if it is permitted."""
    if isinstance(request, _AUTHENTICATED):
        name, auth_revision, inner = request
        if isinstance(inner, _OPERATIONS):
            return _operation_refusal(state, new(Identity, (name, auth_revision)), inner)
        if type(inner) in (Compact, AlarmSet):
            return root_refusal(state.auth, name)
        return _refusal(state, Identity(name, auth_revision), inner)
    return None if type(request) in _BY_MEMBERS else _refusal(state, ANONYMOUS, request)


def permits_all(state: State, commands: Sequence[Command], puts: Sequence[UsualPut | None]) -> bool:
    """Whether `refusal` refuses none of these usual puts, in any order; False if that is not sure.

    It is sure if each of their users may read and write the whole span of their keys, and the keys
    of their leases: a few checks in place of several for each put (hot path).
    """
    if None in puts or not _ONLY_AUTHENTICATED.issuperset(map(type, commands)):
        return False
    keys, _, lease_ids, _ = zip(*puts, strict=True)
    auth, low, end = state.auth, min(keys), max(keys) + b"\0"
    leases = [lease for each in set(lease_ids) for lease in _leases(state, each)]
    return not any(
        _key_refusal(auth, who, low, end, writes=True)
        or _key_refusal(auth, who, low, end)
        or _lease_refusal(auth, who, leases, writes=True)
        for who in map(Identity._make, dict.fromkeys(map(_user, commands)))
    )


def permitted_gets(state: State, queries: Sequence[Query]) -> list[Range] | None:
    """Return reads of single keys without their users, if `refusal` surely refuses none; else None.

    As in `permits_all`, it is sure if each user may read the whole span of the keys (hot path).
    """
    if not queries or not _ONLY_SIGNED_QUERIES.issuperset(map(type, queries)):
        return None
    signed = cast("Sequence[AuthenticatedQuery]", queries)
    gets = [*map(_inner, signed)]
    if not _ONLY_RANGES.issuperset(map(type, gets)) or any(map(_range_end, gets)):
        return None
    keys: list[bytes] = [*map(_key, gets)]
    low, end = min(keys), max(keys) + b"\0"
    users = map(Identity._make, dict.fromkeys(map(_user, signed)))
    return None if any(_key_refusal(state.auth, who, low, end) for who in users) else gets


def root_refusal(auth: Auth, name: str) -> Failure | None:
    """Return the error for a user without the role root; None for a user with it."""
    if not name:
        return USER_EMPTY
    user = auth.users.get(name)
    if user is None:
        return USER_NOT_FOUND
    return None if user.is_root else PERMISSION_REFUSED


def keyless_refusal(auth: Auth, who: Identity) -> Failure | None:
    """Return the error for a user that may use no key at all; None for any other."""
    user = auth.users.get(who.name)
    if user is not None and (user.is_root or any(auth.rights(user))):
        return None
    return _key_refusal(auth, who, b"\0")


def watch_refusal(
    state: State, who: Identity | Failure, key: bytes, range_end: bytes
) -> str | None:
    """Return why these keys may not be watched, in the words of etcd's client; None if they may."""
    refused = who if isinstance(who, Failure) else None
    if isinstance(who, Identity):
        refused = _key_refusal(state.auth, who, key or b"\0", range_end)
    if refused is None:
        return None
    return f"rpc error: code = {_CODE_NAMES[refused.code]} desc = {refused.text}"


def _refusal(state: State, who: Identity, request: Command | Query) -> Failure | None:
    auth = state.auth
    if type(request) in _OF_ROOT:
        return root_refusal(auth, who.name)
    if type(request) in _OF_USERS:
        return None if who.name else USER_EMPTY
    match request:
        case Range() | Put() | DeleteRange() | Txn():
            return _operation_refusal(state, who, request)
        case RangeStream(query):
            return _operation_refusal(state, who, query)
        case LeaseRevoke(lease_id):
            return _lease_refusal(auth, who, _leases(state, lease_id), writes=True)
        case LeaseKeepAlive(lease_id):
            if not who.name:
                return USER_EMPTY
            return _lease_refusal(auth, who, _leases(state, lease_id), writes=True)
        case LeaseTimeToLive(lease_id, keys):
            if not who.name:
                return USER_EMPTY
            found = _leases(state, lease_id) if keys else ()
            return _lease_refusal(auth, who, found, writes=False)
        case LeaseLeases():
            if not who.name:
                return USER_EMPTY
            return _lease_refusal(auth, who, state.leases.values(), writes=False)
        case UserGet(name):
            return None if name == who.name else root_refusal(auth, who.name)
        case RoleGet(name):
            user = auth.users.get(who.name)
            has_role = user is not None and name in user.roles
            return None if has_role else root_refusal(auth, who.name)
        case _:
            return None


def _operation_refusal(state: State, who: Identity, op: Operation) -> Failure | None:
    auth = state.auth
    # A class pattern costs several times as much (hot path).
    if isinstance(op, Put):
        key = op.key
        return (
            _key_refusal(auth, who, key, writes=True)
            # A user that may not write all keys of a lease cannot revoke it. So it may not attach
            # a key either.
            or (
                _lease_refusal(auth, who, _leases(state, op.lease), writes=True)
                if op.lease
                else None
            )
            or (_key_refusal(auth, who, key) if op.prev_kv else None)
        )
    if isinstance(op, Range):
        return _key_refusal(auth, who, op.key, op.range_end)
    if isinstance(op, DeleteRange):
        return _key_refusal(auth, who, op.key, op.range_end, writes=True) or (
            _key_refusal(auth, who, op.key, op.range_end) if op.prev_kv else None
        )
    return _txn_refusal(state, who, op)


def _txn_refusal(state: State, who: Identity, txn: Txn) -> Failure | None:
    auth = state.auth
    user = auth.users.get(who.name) if who.auth_revision >= auth.revision else None
    if user is not None and ROOT in user.roles:
        return None
    # The user is looked up once for all reads that it may make (hot path).
    may_read = (_NOTHING if user is None else auth.rights(user).readable).cover
    for compare in txn.compares:
        if not may_read(compare.key, compare.range_end):
            return _key_refusal(auth, who, compare.key, compare.range_end)
    for op in txn.success + txn.failure:
        if (type(op) is not Range or not may_read(op.key, op.range_end)) and (
            refused := _operation_refusal(state, who, op)
        ):
            return refused
    return None


def _leases(state: State, lease_id: int) -> Iterable[Lease]:
    lease = state.leases.get(lease_id)
    return () if lease is None else (lease,)


def _lease_refusal(
    auth: Auth, who: Identity, leases: Iterable[Lease], *, writes: bool
) -> Failure | None:
    """Check the keys attached to leases; root passes, also with an old revision."""
    if root_refusal(auth, who.name) is None:
        return None
    for lease in leases:
        # All keys give the same reason, so any one that is refused will do.
        for key in _unchecked_keys(auth, who, lease, writes=writes):
            if refused := _key_refusal(auth, who, key, writes=writes):
                return refused
    return None


def _unchecked_keys(auth: Auth, who: Identity, lease: Lease, *, writes: bool) -> Iterable[bytes]:
    """Return the keys of a lease that still need a check for this user.

    Each key is checked once for a user and an auth revision, not once for each put.
    """
    if len(lease.keys) < REMEMBERED_KEYS_MIN or who.auth_revision < auth.revision:
        return lease.keys
    checks, asker = lease.checks, (who.name, writes)
    if checks is None or checks.auth_revision != auth.revision:
        checks = lease.checks = LeaseChecks(auth.revision)
    if (failed := checks.failed.get(asker)) is not None and failed in lease.keys:
        return (failed,)
    passed = checks.passed.get(asker)
    fresh = None if passed is None else lease.attached_count - passed
    for key in islice(reversed(lease.keys), fresh):
        if _key_refusal(auth, who, key, writes=writes):
            checks.failed[asker] = key
            return (key,)
    checks.passed[asker] = lease.attached_count
    return ()


def _key_refusal(
    auth: Auth, who: Identity, key: bytes, range_end: bytes = b"", *, writes: bool = False
) -> Failure | None:
    if not who.auth_revision:
        return USER_EMPTY
    if who.auth_revision < auth.revision:
        return AUTH_OLD_REVISION
    user = auth.users.get(who.name)
    if user is None:
        return PERMISSION_REFUSED
    if ROOT in user.roles:
        return None
    rights = auth.rights(user)
    spans = rights.writable if writes else rights.readable
    return None if spans.cover(key, range_end) else PERMISSION_REFUSED
