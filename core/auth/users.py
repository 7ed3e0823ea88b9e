"""Users, roles and the auth revision: values, their stored rows, and their part of the state hash.

A row's body is text, so that an operator can read it with SQL. One line for each part: the word
that says what it is, then names and keys, with bytes other than printable ASCII as %XX. Reading
returns exactly what was written or raises BrokenAuthError. A cluster that never used auth has no
rows, and its hash gets nothing added: INV-AUTH-ABSENT.
"""

from collections.abc import Iterable, Sequence
from hashlib import sha1
from itertools import pairwise
from typing import NamedTuple, TypeAlias

from attrs import define, field

from core.auth.commands import PermissionKind
from core.auth.rights import Permission, Rights, rights_of

ROOT = "root"
"""The user that auth cannot be enabled without, and the role that may do everything."""
FIRST_REVISION = 1

Row: TypeAlias = tuple[str, str, bytes]
"""(kind, name, body); the kinds are the three below."""
_USER, _ROLE, _SETTINGS = "user", "role", "auth"
_HASH_BITS = 64


class BrokenAuthError(Exception):
    """The rows are not those of users and roles."""


class User(NamedTuple):
    """One user; `roles` ascend. The hash is bcrypt's, and empty if no password can match."""

    name: str
    password_hash: bytes = b""
    has_no_password: bool = False
    roles: tuple[str, ...] = ()

    @property
    def is_root(self) -> bool:
        """Whether the user may do everything."""
        return ROOT in self.roles


class Role(NamedTuple):
    """One role; `permissions` ascend by key."""

    name: str
    permissions: tuple[Permission, ...] = ()


class RoleText(NamedTuple):
    """A role with the body of its row, so that a change need not write all lines anew."""

    role: Role
    lines: tuple[bytes, ...]
    """One for each permission."""
    body: bytes
    is_sorted: bool
    """Whether the permissions ascend by key. Those of a restored snapshot may not."""

    @classmethod
    def of(cls, role: Role) -> "RoleText":
        """Return a role with all lines of its row."""
        lines = tuple(map(_line, role.permissions))
        is_sorted = all(one.key <= other.key for one, other in pairwise(role.permissions))
        return cls(role, lines, b"\n".join(lines), is_sorted)

    @property
    def row(self) -> Row:
        """The role's row."""
        return _ROLE, self.role.name, self.body

    def spliced(self, begin: int, end: int, new: tuple[Permission, ...]) -> "RoleText":
        """Return the role with `new` in place of the permissions at [begin, end), in order."""
        name, known = self.role
        lines = self.lines[:begin] + tuple(map(_line, new)) + self.lines[end:]
        role = Role(name, known[:begin] + new + known[end:])
        return RoleText(role, lines, b"\n".join(lines), self.is_sorted)


@define
class Auth:
    """Who may do what. `revision` increases with every change of users and roles."""

    enabled: bool = False
    revision: int = FIRST_REVISION
    users: dict[str, User] = field(factory=dict[str, User])
    roles: dict[str, Role] = field(factory=dict[str, Role])
    _rights: dict[str, Rights] = field(factory=dict[str, Rights], eq=False, repr=False)
    """Cache of each user's merged permissions. A change of users or roles clears it."""
    _texts: dict[str, RoleText] = field(
        factory=dict[str, RoleText], init=False, eq=False, repr=False
    )
    """Cache of the rows of the roles that were changed since this member started."""

    @property
    def is_used(self) -> bool:
        """Whether there is anything to store."""
        return self.enabled or self.revision != FIRST_REVISION

    def rights(self, user: User) -> Rights:
        """Return what a user may read and write."""
        found = self._rights.get(user.name)
        if found is None:
            roles = (self.roles.get(name) for name in user.roles)
            granted = [each for role in roles if role is not None for each in role.permissions]
            found = self._rights[user.name] = rights_of(granted)
        return found

    def text_of(self, role: Role) -> RoleText:
        """Return a role with its row."""
        found = self._texts.get(role.name)
        if found is None or found.role is not role:
            found = self._texts[role.name] = RoleText.of(role)
        return found

    def put_role(self, text: RoleText) -> None:
        """Add a role, or replace it."""
        self.roles[text.role.name] = text.role
        self._texts[text.role.name] = text

    def drop_role(self, name: str) -> None:
        """Delete a role."""
        del self.roles[name]
        self._texts.pop(name, None)

    def changed(self) -> None:
        """Begin the next auth revision."""
        self.revision += 1
        self._rights.clear()


def settings_row(auth: Auth) -> Row:
    """Return the row with the revision, and whether requests are checked."""
    state = "enabled" if auth.enabled else "disabled"
    return _SETTINGS, "", f"{state}\nrevision {auth.revision}".encode()


def user_row(user: User) -> Row:
    """Return a user's row."""
    lines = [b"no-password"] if user.has_no_password else []
    if user.password_hash:
        lines.append(b"password " + escaped(user.password_hash))
    lines += (b"role " + escaped(role.encode()) for role in user.roles)
    return _USER, user.name, b"\n".join(lines)


def role_row(role: Role) -> Row:
    """Return a role's row."""
    return RoleText.of(role).row


def rows(auth: Auth) -> Sequence[Row]:
    """Return all rows, ascending; none if auth was never used."""
    if not auth.is_used:
        return ()
    users, roles = map(user_row, auth.users.values()), map(role_row, auth.roles.values())
    return sorted((settings_row(auth), *users, *roles))


def from_rows(table: Iterable[Row]) -> Auth:
    """Return users and roles; raises BrokenAuthError."""
    auth = Auth()
    for row in table:
        kind, name, body = row
        lines = [line.split(b" ") for line in body.split(b"\n")] if body else []
        try:
            if kind == _USER:
                auth.users[name] = _user(name, lines)
                again = user_row(auth.users[name])
            elif kind == _ROLE:
                auth.roles[name] = Role(name, tuple(map(_permission, lines)))
                again = role_row(auth.roles[name])
            else:
                (state,), (_, revision) = lines
                auth.enabled, auth.revision = state == b"enabled", int(revision)
                again = settings_row(auth)
        except ValueError as error:
            raise BrokenAuthError(f"{kind} {name}: {error}") from error
        if again != row:
            raise BrokenAuthError(f"{kind} {name} is of no form that this build knows")
    return auth


def row_hash(row: Row) -> int:
    """Return a row's part of the live hash."""
    kind, name, body = row
    data = b"\0".join((kind.encode(), escaped(name.encode()), body))
    return int.from_bytes(sha1(data, usedforsecurity=False).digest()[: _HASH_BITS // 8], "big")


def _user(name: str, lines: Iterable[list[bytes]]) -> User:
    password_hash, has_no_password, roles = b"", False, list[str]()
    for line in lines:
        match line:
            case [b"no-password"]:
                has_no_password = True
            case [b"password", text]:
                password_hash = unescaped(text)
            case [b"role", text]:
                roles.append(unescaped(text).decode())
            case _:
                raise ValueError(f"no line of a user: {line}")
    return User(name, password_hash, has_no_password, tuple(roles))


def _permission(words: list[bytes]) -> Permission:
    if len(words) == 2:
        words = [*words, b""]
    word, key, range_end = words
    kind = _KINDS[word] if word in _KINDS else int(word)
    return Permission(kind, unescaped(key), unescaped(range_end))


def _line(permission: Permission) -> bytes:
    kind, key, range_end = permission
    return b" ".join((_word(kind), escaped(key), escaped(range_end))).rstrip(b" ")


def _word(kind: int) -> bytes:
    """Return the name of a permission's kind.

    A number that etcd does not know is stored, and allows nothing.
    """
    try:
        return PermissionKind(kind).name.lower().encode()
    except ValueError:
        return str(kind).encode()


def escaped(data: bytes) -> bytes:
    """Return bytes as one word: all but printable ASCII as %XX."""
    if not data.translate(None, _PLAIN):
        return data
    return data.decode("latin-1").translate(_ESCAPES).encode()


def escaped_size(data: bytes) -> int:
    """Return the length of what `escaped` returns."""
    return len(data) + 2 * len(data.translate(None, _PLAIN))


def unescaped(text: bytes) -> bytes:
    """Return what `escaped` was given. Raises ValueError."""
    first, *others = text.split(b"%")
    return first + b"".join(bytes.fromhex(part[:2].decode()) + part[2:] for part in others)


_PLAIN = bytes(byte for byte in range(0x21, 0x7F) if byte != 0x25)
_ESCAPES = tuple(chr(byte) if byte in _PLAIN else f"%{byte:02X}" for byte in range(256))
_KINDS = {_word(kind): kind.value for kind in PermissionKind}
