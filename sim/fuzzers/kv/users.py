"""Users: roles, permissions and tokens permit exactly what they permit in etcd.

The model keeps plain tables, and decides rights key by key.
"""

from collections.abc import Iterator
from typing import Final

from attrs import define, evolve, field

from core.auth import commands as auth, permissions as checks
from core.auth.permissions import Identity
from core.events import inputs
from core.events.watch_types import WatchCreate, WatchStream
from core.model import errors, operations as ops
from core.model.answers import Answer, TokenAnswer
from core.model.errors import Failure
from sim.environment.swapping import swapped
from sim.etcd_oracle.history import is_in
from sim.fuzzers.core_fuzzer import CONFIG, CoreFuzzer, answers_in
from sim.fuzzers.fuzzer import Actions, Setting, same

_ROOT: Final = "root"
_USERS: Final = (_ROOT, "staff", "b %\n")
_ROLES: Final = (_ROOT, "staff", "gäst")
"""Two of them are also names of users."""
_KEYS: Final = (b"a", b"a\0", b"b %", b"c")
_PLACES: Final = (*_KEYS, *(key + b"\0" for key in _KEYS))
"""One key of every range that a permission can cover or leave out."""
_TTL_MS: Final = 2_000
_READ, _WRITE = auth.PermissionKind.READ, auth.PermissionKind.WRITE
_REFUSALS: Final = (
    errors.PERMISSION_REFUSED, errors.AUTH_OLD_REVISION, errors.USER_EMPTY, errors.USER_NOT_FOUND,
)  # fmt: skip


@define
class _User:
    password: bytes | None
    roles: set[str] = field(factory=set[str])


class UsersFuzzer(CoreFuzzer):
    """The core's auth beside its model."""

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting, evolve(CONFIG, token_ttl_s=_TTL_MS // 1000))
        self.cleanup.enter_context(swapped(checks, "REMEMBERED_KEYS_MIN", self._run_seed % 3))
        self._is_enabled, self._revision = False, 1
        self._users: dict[str, _User] = {}
        self._roles: dict[str, dict[tuple[bytes, bytes], int]] = {}
        self._tokens: dict[str, tuple[str, bytes | None, int]] = {}
        """User, password and end of each token."""
        self.step(inputs.Elected(self.term))
        for user, role in zip(_USERS, _ROLES, strict=True):
            self._change(auth.AuthEnable())
            self._change(auth.UserAdd(user, b"first"))
            self._change(auth.AuthEnable())
            self._change(auth.RoleAdd(role))
            self._change(auth.UserGrantRole(user, role))

    def actions(self) -> Actions:
        return {
            self._add: 12, self._remove: 3, self._permit: 10, self._use: 40, self._show: 8,
            self._log_in: 5, self._present: 8, self._wait: 4, self._toggle: 1, self.finish: 0.5,
        }  # fmt: skip

    def finish(self) -> None:
        self.step(inputs.Deposed(self.term))
        self.install()
        self.step(inputs.Elected(self.term))

    def _name(self, names: tuple[str, ...]) -> str:
        return "" if self.odds(0.04) else self.pick(*names)

    def _span(self) -> tuple[bytes, bytes]:
        key = self.pick(*_KEYS)
        end = self.pick(b"\0", *(each for each in _KEYS if each > key))
        return key, end if self.flag("range", 0.5) else b""

    # Changes.

    def _add(self) -> None:
        user, role, password = self._name(_USERS), self._name(_ROLES), b"%d" % next(self.tokens)
        changes: tuple[auth.AuthChange, ...] = (
            auth.AuthEnable(), auth.UserAdd(user, password), auth.UserAdd(user, b"", True),
            auth.RoleAdd(role), auth.UserGrantRole(_ROOT if role == _ROOT else user, role),
        )  # fmt: skip
        self._change(self.pick(*changes))

    def _remove(self) -> None:
        user, role = self._name(_USERS), self._name(_ROLES)
        changes: tuple[auth.AuthChange, ...] = (
            auth.AuthDisable(), auth.UserDelete(user), auth.RoleDelete(role),
            auth.UserRevokeRole(user, role),
            auth.UserChangePassword(user, b"%d" % next(self.tokens)),
        )  # fmt: skip
        self._change(self.pick(*changes))

    def _toggle(self) -> None:
        self._change(auth.AuthDisable())
        self._change(auth.AuthEnable())

    def _permit(self) -> None:
        role = self._name(_ROLES)
        kind = auth.NOT_GIVEN if self.odds(0.03) else self.vary("kind", 0, 1, 2)
        span = self.pick((b"", b""), (b"c", b"c"), (b"c", b"a")) if self.odds(0.1) else self._span()
        grant = auth.RoleGrantPermission(role, kind, *span)
        self._change(grant if self.odds(0.5) else auth.RoleRevokePermission(role, *span))

    def _change(self, command: auth.AuthChange) -> None:
        who = _ROOT if self.odds(0.95) else self._name(_USERS)
        (answer,) = self.apply(ops.AuthenticatedCommand(who, self._revision, command))
        if who != _ROOT and self._is_enabled:
            assert answer in _REFUSALS, f"{who} changes users or roles"
            return
        refusal = next((failure for is_so, failure in self._obstacles(command) if is_so), None)
        same("answer", answer, refusal or (self.state.revision,))
        if refusal is None:
            self._revision += self._enter(command)
        same("status", self._answer(who, auth.AuthStatus())[1:], (self._is_enabled, self._revision))

    def _obstacles(self, command: auth.AuthChange) -> Iterator[tuple[bool, Failure]]:
        """Yield etcd's checks in its order."""
        users, roles = self._users, self._roles
        name, role = getattr(command, "name", _ROOT), getattr(command, "role", _ROOT)
        if isinstance(command, auth.UserDelete | auth.RoleDelete | auth.UserRevokeRole):
            yield self._is_enabled and name == role == _ROOT, errors.INVALID_AUTH_MANAGEMENT
        match command:
            case auth.AuthEnable():
                yield name not in users, errors.ROOT_USER_NOT_FOUND
                yield role not in users[name].roles, errors.ROOT_ROLE_NOT_FOUND
            case auth.AuthDisable():
                pass
            case auth.UserAdd():
                yield from ((not name, errors.USER_EMPTY), (name in users, errors.USER_EXISTS))
            case auth.RoleAdd():
                yield from ((not name, errors.ROLE_EMPTY), (name in roles, errors.ROLE_EXISTS))
            case auth.RoleGrantPermission(_, kind, key, end):
                yield kind == auth.NOT_GIVEN, errors.PERMISSION_NOT_GIVEN
                yield not key or not is_in(key, key, end), errors.INVALID_AUTH_MANAGEMENT
                yield name not in roles, errors.ROLE_NOT_FOUND
            case auth.RoleDelete():
                yield name not in roles, errors.ROLE_NOT_FOUND
            case auth.RoleRevokePermission(_, key, end):
                yield name not in roles, errors.ROLE_NOT_FOUND
                yield (key, end) not in roles[name], errors.PERMISSION_NOT_GRANTED
            case auth.UserRevokeRole():
                yield name not in users, errors.USER_NOT_FOUND
                yield role not in users[name].roles, errors.ROLE_NOT_GRANTED
            case _:
                yield name not in users, errors.USER_NOT_FOUND
                yield role not in (_ROOT, *roles), errors.ROLE_NOT_FOUND

    def _enter(self, command: auth.AuthChange) -> bool:
        """Change the model, and return whether etcd raises its auth revision."""
        users, roles, counts = self._users, self._roles, True
        match command:
            case auth.AuthEnable():
                counts, self._is_enabled = False, True
            case auth.AuthDisable():
                counts, self._is_enabled = self._is_enabled, False
                self._tokens = dict.fromkeys(self._tokens, ("", None, 0))
            case auth.UserAdd(name, password):
                users[name] = _User(password or None)
            case auth.UserDelete(name):
                del users[name]
            case auth.UserChangePassword(name, password):
                users[name].password = users[name].password and password
            case auth.UserGrantRole(name, role):
                counts = role not in users[name].roles
                users[name].roles.add(role)
            case auth.UserRevokeRole(name, role):
                users[name].roles.remove(role)
            case auth.RoleAdd(name):
                roles[name] = {}
            case auth.RoleDelete(name):
                del roles[name]
                for user in users.values():
                    user.roles.discard(name)
            case auth.RoleGrantPermission(name, kind, key, end):
                roles[name][key, end] = kind
            case auth.RoleRevokePermission(name, key, end):
                del roles[name][key, end]
        return counts

    def _show(self) -> None:
        who, user, role = self.pick(_ROOT, *_USERS), self.pick(*_USERS), self.pick(*_ROLES[1:])
        held = {name: tuple(sorted(each.roles)) for name, each in self._users.items()}
        granted = [(kind, *span) for span, kind in self._roles.get(role, {}).items()]
        permissions = tuple(sorted(granted, key=lambda each: each[1]))
        cases: list[tuple[auth.AuthQuery, bool, object]] = [
            (auth.UserList(), False, sorted(held)),
            (auth.RoleList(), False, sorted(self._roles)),
            (auth.UserGet(user), who == user, held.get(user)),
            (auth.RoleGet(role), role in held.get(who, ()), role in self._roles and permissions),
        ]
        rights = (self._may(user, kind, key, b"") for kind in (_READ, _WRITE) for key in _PLACES)
        may_use = _ROOT in held.get(user, ()) or any(rights)
        refusal = checks.keyless_refusal(self.state.auth, Identity(user, self._revision))
        same(f"{user} may use some key", refusal is None, may_use)
        for query, is_own, due in cases:
            answer = self._answer(who, query)
            if self._is_enabled and who != _ROOT and not is_own:
                assert answer in _REFUSALS, f"{who} reads what is another's"
            elif due in (None, False):
                assert answer in (errors.USER_NOT_FOUND, errors.ROLE_NOT_FOUND), "it is unknown"
            else:
                same("answer", answer, (self.state.revision, due))

    def _answer(self, who: str, query: ops.PlainQuery) -> Answer:
        effects = self.ask(0, ops.AuthenticatedQuery(who, self._revision, query))
        answers = answers_in(effects)
        while not answers and self.node.has_work():
            answers = answers_in(self.work())
        self.settle()
        return answers[0]

    # Requests.

    def _operation(self, depth: int = 0) -> ops.Operation:
        if depth < 2 and self.flag("txn", 0.15):
            compares = (ops.Compare(0, 0, *self._span(), 0),) * self.pick(0, 1)
            success, failure = self._operation(depth + 1), self._operation(depth + 1)
            return ops.Txn(compares, (success,), (failure,) * self.pick(0, 1))
        if self.odds(0.5):
            lease, keeps_lease = int(self.flag("lease", 0.65)), self.flag("ignore_lease", 0.05)
            return ops.Put(
                self.pick(*_KEYS), b"", lease * (not keeps_lease), self.flag("prev_kv", 0.3),
                self.flag("ignore_value", 0.05), keeps_lease,
            )  # fmt: skip
        span = self._span()
        if self.odds(0.5):
            keys_only, count_only = self.flag("keys_only", 0.1), self.flag("count_only", 0.1)
            return ops.Range(*span, keys_only=keys_only, count_only=count_only)
        return ops.DeleteRange(*span, self.flag("prev_kv", 0.3))

    def _use(self) -> None:
        if not self.state.leases:
            self.apply(ops.LeaseGrant(1, 9_999))
        others: tuple[ops.PlainQuery | ops.LeaseRevoke | ops.Compact, ...] = (
            ops.LeaseRevoke(1), ops.LeaseKeepAlive(1), ops.LeaseTimeToLive(1, self.odds(0.7)),
            ops.LeaseLeases(), ops.RangeStream(ops.Range(*self._span())), ops.Compact(1),
        )  # fmt: skip
        who = self._name(_USERS)
        request = self.pick(*others) if self.flag("lease request", 0.25) else self._operation()
        needs = list(self._needs(request))
        may = who == _ROOT or all(self._may(who, *each) for each in needs)
        if isinstance(request, ops.Put | ops.DeleteRange | ops.Txn):
            is_old = self.flag("old auth revision", 0.1)
            may = may and not is_old
            (answer,) = self.apply(ops.AuthenticatedCommand(who, self._revision - is_old, request))
        elif isinstance(request, ops.LeaseRevoke | ops.Compact):
            may = who == _ROOT or (may and isinstance(request, ops.LeaseRevoke))
            (answer,) = self.apply(ops.AuthenticatedCommand(who, self._revision, request))
        else:
            may, answer = may and bool(who), self._answer(who, request)
        same(f"{who} is refused", answer in _REFUSALS, self._is_enabled and not may)
        if isinstance(request, ops.Range):
            stream, want = WatchStream(), WatchCreate(*request[:2], self.pick(0, 1 << 40))
            self.step(inputs.WatchCreateReceived(stream, want, Identity(who, self._revision)))
            same(f"{who} watches", bool(stream.watchers), may or not self._is_enabled)
            self.step(inputs.WatchClosed(stream))

    def _needs(self, request: object) -> Iterator[tuple[int, bytes, bytes]]:
        attached = self.state.leases[1].keys
        match request:
            case ops.Range(key, end) | ops.Compare(_, _, key, end):
                yield _READ, key, end
            case ops.RangeStream(query):
                yield from self._needs(query)
            case ops.Put(key, _, lease, prev_kv):
                yield from self._needs(ops.DeleteRange(key, b"", prev_kv))
                yield from ((_WRITE, each, b"") for each in attached if lease)
            case ops.DeleteRange(key, end, prev_kv):
                yield from ((kind, key, end) for kind in (_WRITE, _READ)[: 1 + prev_kv])
            case ops.Txn(compares, success, failure):
                for part in (*compares, *success, *failure):
                    yield from self._needs(part)
            case ops.LeaseRevoke() | ops.LeaseKeepAlive():
                yield from ((_WRITE, each, b"") for each in attached)
            case ops.LeaseTimeToLive(_, True) | ops.LeaseLeases():
                yield from ((_READ, each, b"") for each in attached)
            case _:
                pass

    def _may(self, who: str, kind: int, key: bytes, end: bytes) -> bool:
        spans = [
            span
            for role in (self._users[who].roles if who in self._users else ())
            for span, granted in self._roles[role].items()
            if granted in (kind, auth.PermissionKind.READWRITE)
        ]
        places = (each for each in _PLACES if is_in(each, key, end))
        return all(any(is_in(each, *span) for span in spans) for each in places)

    # Tokens.

    def _log_in(self) -> None:
        who, is_old = self._name(_USERS), self.odds(0.1)
        (answer,) = self.apply(auth.Authenticate(who, "secret", self._revision - is_old))
        password = self._users.get(who, _User(None)).password
        may = self._is_enabled and not is_old and password is not None
        same(f"{who} gets a token", isinstance(answer, TokenAnswer), may)
        if isinstance(answer, TokenAnswer):
            self._tokens[answer.token] = who, password, self.now_ms + _TTL_MS
            current = sum(ends_ms > self.now_ms for _, _, ends_ms in self._tokens.values())
            assert len(self.node.tokens) <= current, "tokens that have ended stay in memory"

    def _present(self) -> None:
        token = self.pick("unknown", *list(self._tokens)[-4:])
        who, password, ends_ms = self._tokens.pop(token, ("", None, 0))
        is_valid = ends_ms > self.now_ms and self._users.get(who, _User(None)).password == password
        found = self.node.tokens.user_of(self.state.auth, token, self.now_ms)
        same(f"user of {token}", found, who if is_valid else None)
        if is_valid:
            self._tokens[token] = who, password, self.now_ms + _TTL_MS

    def _wait(self) -> None:
        self.tick(self.pick(500, 1_000))
