"""The commands and queries of etcd's Auth service, under the names of its methods.

Commands carry what the shell made beforehand: the bcrypt hash of a password, and the random part
of a token. No password enters the log.
"""

from enum import IntEnum
from typing import NamedTuple, TypeAlias

NOT_GIVEN = -1
"""The kind of a permission that the request lacks: refused when it is applied, as in etcd."""


class PermissionKind(IntEnum):
    """What a permission allows; numbers are etcd's."""

    READ = 0
    WRITE = 1
    READWRITE = 2


class AuthEnable(NamedTuple):
    """Check every request from now on; refused without a user root that has the role root."""


class AuthDisable(NamedTuple):
    """Check no request any more. Users and roles stay."""


class UserAdd(NamedTuple):
    """Add a user. One without a password logs in by a client certificate with its name."""

    name: str
    password_hash: bytes = b""
    has_no_password: bool = False


class UserDelete(NamedTuple):
    """Delete a user; its tokens end."""

    name: str


class UserChangePassword(NamedTuple):
    """Give a user another password; its tokens end."""

    name: str
    password_hash: bytes = b""


class UserGrantRole(NamedTuple):
    """Give a user a role."""

    name: str
    role: str


class UserRevokeRole(NamedTuple):
    """Take a role from a user."""

    name: str
    role: str


class RoleAdd(NamedTuple):
    """Add a role without permissions."""

    name: str


class RoleDelete(NamedTuple):
    """Delete a role, and take it from all users."""

    name: str


class RoleGrantPermission(NamedTuple):
    """Let a role read or write a key, or the keys of [key, range_end)."""

    name: str
    kind: int
    key: bytes
    range_end: bytes = b""


class RoleRevokePermission(NamedTuple):
    """Take from a role the permission for exactly this key and range_end."""

    name: str
    key: bytes
    range_end: bytes = b""


class Authenticate(NamedTuple):
    """Issue a token to a user whose password was checked at `auth_revision`.

    All members learn the token, which becomes `secret`, a dot, and the index of the log entry.
    """

    name: str
    secret: str
    auth_revision: int


AuthChange: TypeAlias = (
    AuthEnable
    | AuthDisable
    | UserAdd
    | UserDelete
    | UserChangePassword
    | UserGrantRole
    | UserRevokeRole
    | RoleAdd
    | RoleDelete
    | RoleGrantPermission
    | RoleRevokePermission
)
"""Commands that change users, roles or whether requests are checked: only root may send them."""


class AuthStatus(NamedTuple):
    """Return whether requests are checked, and the auth revision."""


class UserGet(NamedTuple):
    """Return the roles of a user."""

    name: str


class UserList(NamedTuple):
    """List the users."""


class RoleGet(NamedTuple):
    """Return the permissions of a role."""

    name: str


class RoleList(NamedTuple):
    """List the roles."""


class RootBarrier(NamedTuple):
    """A linearizable read without data, which fails unless the user has the role root."""


AuthQuery: TypeAlias = AuthStatus | UserGet | UserList | RoleGet | RoleList | RootBarrier
