"""Applies the commands of the Auth service, or returns why not.

Pure, and equal on all members. Source: etcd server/auth/store.go (behaviour, not code), with one
difference: a permission that a role has already is replaced wherever it stands. etcd adds a second
one if another with the same key comes first, and the role then keeps what it should have lost.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from operator import attrgetter
from typing import NamedTuple

from core.auth.commands import (
    NOT_GIVEN,
    AuthChange,
    AuthDisable,
    AuthEnable,
    RoleAdd,
    RoleDelete,
    RoleGrantPermission,
    RoleRevokePermission,
    UserAdd,
    UserChangePassword,
    UserDelete,
    UserGrantRole,
    UserRevokeRole,
)
from core.auth.rights import Permission, is_valid_range
from core.auth.users import ROOT, Auth, Role, RoleText, Row, User, settings_row, user_row
from core.model.errors import (
    INVALID_AUTH_MANAGEMENT,
    PERMISSION_NOT_GIVEN,
    PERMISSION_NOT_GRANTED,
    ROLE_EMPTY,
    ROLE_EXISTS,
    ROLE_NOT_FOUND,
    ROLE_NOT_GRANTED,
    ROOT_ROLE_NOT_FOUND,
    ROOT_USER_NOT_FOUND,
    USER_EMPTY,
    USER_EXISTS,
    USER_NOT_FOUND,
    Failure,
)

_key = attrgetter("key")


class Changed(NamedTuple):
    """The rows that a command wrote, and those that it replaced or deleted."""

    new: Sequence[Row] = ()
    old: Sequence[Row] = ()


def change(auth: Auth, command: AuthChange) -> Changed | Failure:
    """Apply a command."""
    before = settings_row(auth) if auth.is_used else None
    done = _change(auth, command)
    if isinstance(done, Failure):
        return done
    after = settings_row(auth)
    if not auth.is_used or after == before:
        return done
    return Changed((*done.new, after), done.old if before is None else (*done.old, before))


def first_change(command: AuthChange) -> Changed | Failure | None:
    """Return the result of a command in a cluster that never used auth; None if it is a no-op.

    Such a command need not enter the log.
    """
    done = change(Auth(), command)
    return done if isinstance(done, Failure) or done.new else None


def _change(auth: Auth, command: AuthChange) -> Changed | Failure:
    match command:
        case AuthEnable():
            return _enable(auth)
        case AuthDisable():
            if auth.enabled:
                auth.enabled = False
                auth.changed()
            return Changed()
        case UserAdd(name, password_hash, has_no_password):
            if not name:
                return USER_EMPTY
            if name in auth.users:
                return USER_EXISTS
            return _put_user(auth, User(name, password_hash, has_no_password))
        case UserDelete() | UserChangePassword() | UserGrantRole() | UserRevokeRole():
            return _change_user(auth, command)
        case RoleAdd(name):
            if not name:
                return ROLE_EMPTY
            if name in auth.roles:
                return ROLE_EXISTS
            return _put_role(auth, RoleText.of(Role(name)))
        case RoleDelete(name):
            return _delete_role(auth, name)
        case RoleGrantPermission():
            return _grant(auth, command)
        case RoleRevokePermission():
            return _revoke(auth, command)


def _enable(auth: Auth) -> Changed | Failure:
    if auth.enabled:
        return Changed()
    root = auth.users.get(ROOT)
    if root is None:
        return ROOT_USER_NOT_FOUND
    if not root.is_root:
        return ROOT_ROLE_NOT_FOUND
    auth.enabled = True
    return Changed()


def _change_user(
    auth: Auth, command: UserDelete | UserChangePassword | UserGrantRole | UserRevokeRole
) -> Changed | Failure:
    name = command.name
    keeps_root = auth.enabled and name == ROOT
    if keeps_root and (
        isinstance(command, UserDelete)
        or (isinstance(command, UserRevokeRole) and command.role == ROOT)
    ):
        return INVALID_AUTH_MANAGEMENT
    user = auth.users.get(name)
    if user is None:
        return USER_NOT_FOUND
    match command:
        case UserDelete():
            del auth.users[name]
            auth.changed()
            return Changed((), (user_row(user),))
        case UserChangePassword(_, password_hash):
            kept = b"" if user.has_no_password else password_hash
            return _put_user(auth, user._replace(password_hash=kept))
        case UserGrantRole(_, role):
            if role != ROOT and role not in auth.roles:
                return ROLE_NOT_FOUND
            if role in user.roles:
                return Changed()
            return _put_user(auth, user._replace(roles=tuple(sorted((*user.roles, role)))))
        case UserRevokeRole(_, role):
            if role not in user.roles:
                return ROLE_NOT_GRANTED
            return _put_user(auth, _without(user, role))


def _delete_role(auth: Auth, name: str) -> Changed | Failure:
    if auth.enabled and name == ROOT:
        return INVALID_AUTH_MANAGEMENT
    role = auth.roles.get(name)
    if role is None:
        return ROLE_NOT_FOUND
    row = auth.text_of(role).row
    auth.drop_role(name)
    auth.changed()
    had = [user for user in auth.users.values() if name in user.roles]
    left = [_without(user, name) for user in had]
    auth.users.update((user.name, user) for user in left)
    return Changed(tuple(map(user_row, left)), (row, *map(user_row, had)))


def _grant(auth: Auth, command: RoleGrantPermission) -> Changed | Failure:
    name, kind, key, range_end = command
    permission = Permission(kind, key, range_end)
    if permission.kind == NOT_GIVEN:
        return PERMISSION_NOT_GIVEN
    if not is_valid_range(permission.key, permission.range_end):
        return INVALID_AUTH_MANAGEMENT
    role = auth.roles.get(name)
    if role is None:
        return ROLE_NOT_FOUND
    text, known = auth.text_of(role), role.permissions
    if places := _places(text, key, range_end):
        return _put_role(auth, text.spliced(places[0], places[0] + 1, (permission,)))
    if not text.is_sorted:
        whole = tuple(sorted((*known, permission), key=_key))
        return _put_role(auth, RoleText.of(Role(name, whole)))
    at = bisect_right(known, key, key=_key)
    return _put_role(auth, text.spliced(at, at, (permission,)))


def _revoke(auth: Auth, command: RoleRevokePermission) -> Changed | Failure:
    name, key, range_end = command
    role = auth.roles.get(name)
    if role is None:
        return ROLE_NOT_FOUND
    text = auth.text_of(role)
    places = _places(text, key, range_end)
    if not places:
        return PERMISSION_NOT_GRANTED
    for at in reversed(places):
        text = text.spliced(at, at + 1, ())
    return _put_role(auth, text)


def _places(text: RoleText, key: bytes, range_end: bytes) -> list[int]:
    """Return the positions of a role's permissions for exactly this key range."""
    known = text.role.permissions
    places = range(len(known))
    if text.is_sorted:
        places = range(bisect_left(known, key, key=_key), bisect_right(known, key, key=_key))
    return [at for at in places if known[at][1:] == (key, range_end)]


def _without(user: User, role: str) -> User:
    return user._replace(roles=tuple(each for each in user.roles if each != role))


def _put_user(auth: Auth, user: User) -> Changed:
    before = auth.users.get(user.name)
    auth.users[user.name] = user
    auth.changed()
    return Changed((user_row(user),), () if before is None else (user_row(before),))


def _put_role(auth: Auth, text: RoleText) -> Changed:
    before = auth.roles.get(text.role.name)
    old = () if before is None else (auth.text_of(before).row,)
    auth.put_role(text)
    auth.changed()
    return Changed((text.row,), old)
