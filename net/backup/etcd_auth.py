"""Users and roles: etcd's buckets auth, authUsers and authRoles, and Trine's rows of them."""

from collections.abc import Mapping, Sequence
from typing import Final

from core.auth.rights import Permission
from core.auth.users import (
    FIRST_REVISION,
    ROOT,
    Auth,
    BrokenAuthError,
    Role,
    Row,
    User,
    from_rows,
    rows,
)
from core.management.database import without_management
from net.backup.bbolt import Pair
from net.backup.source import COUNTER_MAX
from net.pb import storage_pb2

_ENABLED, _REVISION = b"authEnabled", b"authRevision"
_IS_ENABLED: Final = b"\x01"


def buckets(table: Sequence[Row]) -> dict[bytes, list[Pair]]:
    """Return the pairs of the three buckets. Raises BrokenAuthError."""
    auth = from_rows(without_management(table))
    state = [(_REVISION, auth.revision.to_bytes(8, "big"))]
    if auth.is_used:
        state.insert(0, (_ENABLED, _IS_ENABLED if auth.enabled else b"\x00"))
    return {
        b"auth": state,
        b"authRoles": sorted(map(_role_pair, auth.roles.values())),
        b"authUsers": sorted(map(_user_pair, auth.users.values())),
    }


def is_enabled(state: Mapping[bytes, bytes]) -> bool:
    """Whether the pairs of auth say that users are checked."""
    return state.get(_ENABLED) == _IS_ENABLED


def table_of(
    state: Mapping[bytes, bytes], roles: Sequence[bytes], users: Sequence[bytes]
) -> Sequence[Row]:
    """Return Trine's rows of the pairs of auth and the values of the others.

    Raises BrokenAuthError, DecodeError and UnicodeDecodeError.
    """
    revision = int.from_bytes(state.get(_REVISION, b""), "big")
    if revision > COUNTER_MAX:
        raise BrokenAuthError("the auth revision is too large")
    auth = Auth(is_enabled(state), max(revision, FIRST_REVISION))
    for role in map(storage_pb2.Role.FromString, roles):
        name = role.name.decode()
        permissions = (Permission(p.permType, p.key, p.range_end) for p in role.keyPermission)
        auth.roles[name] = Role(name, tuple(permissions))
    for user in map(storage_pb2.User.FromString, users):
        name = user.name.decode()
        no_password = user.options.no_password
        auth.users[name] = User(name, user.password, no_password, tuple(user.roles))
    if auth.enabled and not (ROOT in auth.users and auth.users[ROOT].is_root):
        raise BrokenAuthError("auth is enabled, but no user root has the role root")
    table = rows(auth)
    from_rows(table)  # A member must be able to load them.
    return table


def _role_pair(role: Role) -> Pair:
    name = role.name.encode()
    permissions = [
        storage_pb2.Permission(permType=each.kind, key=each.key, range_end=each.range_end)
        for each in role.permissions
    ]
    message = storage_pb2.Role(name=name, keyPermission=permissions)
    return name, message.SerializeToString()


def _user_pair(user: User) -> Pair:
    name = user.name.encode()
    options = storage_pb2.UserAddOptions(no_password=user.has_no_password)
    message = storage_pb2.User(
        name=name, password=user.password_hash, roles=user.roles, options=options
    )
    return name, message.SerializeToString()
