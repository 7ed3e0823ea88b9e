"""Users with few rights, whose permissions change while they read and write.

With the option `auth` these operations run beside those of the workload, whose clients are root.
The first client enables auth. After it took a right away, a client acts at once as a user who had
it, mostly at another member.

Checked by: auth.
"""

from typing import Final

from sim.histories.ops import (
    AdminDone,
    Auth,
    Compare,
    Delete,
    Failed,
    Put,
    Range,
    Txn,
    TxnOp,
)
from sim.plans.plan import Item
from sim.workloads import verbs
from sim.workloads.clients import Ask, Memory, Performance, Sleep
from sim.workloads.draw import Draw, Intent, between, flag, seldom, word

PREFIX: Final = "p/"
USERS: Final = ("ann", "ben")
ROLES: Final = ("staff", "guest")
_KEYS: Final = 4
_END: Final = verbs.prefix_end(PREFIX)
_SPANS: Final = ((0, 0), (1, 0), (2, 0), (0, 2), (1, 4), (2, 4))
"""The keys of permissions: from a key on, up to another; 0: that key alone."""
_ATTEMPTS: Final = 40
_AGAIN_MS: Final = 200

_FIRST: Final = (
    Auth("UserAdd", "root"),
    Auth("UserGrantRole", "root", "root"),
    *(Auth("RoleAdd", role=role) for role in ROLES),
    *(Auth("UserAdd", user) for user in USERS),
    *(Auth("UserGrantRole", user, role) for user, role in zip(USERS, ROLES, strict=True)),
    Auth("AuthEnable"),
)
"""Root needs its role before auth can be enabled."""


def _begin(memory: Memory, member: int) -> Performance:
    """Add users and roles, and enable auth, unless a client has begun with it."""
    if memory.common.has_users:
        return
    memory.common.has_users = True
    for op in _FIRST:
        for attempt in range(_ATTEMPTS):
            if memory.is_late:
                return
            result = yield Ask(op, (member + attempt) % memory.options.members)
            if isinstance(result, AdminDone):
                break
            if isinstance(result, Failed) and result.text.endswith("already exists"):
                break
            yield Sleep(_AGAIN_MS)


def _keys(item: Item) -> tuple[str, str]:
    first, end = _SPANS[verbs.integer(item, "span") % len(_SPANS)]
    return f"{PREFIX}{first}", f"{PREFIX}{end}" if end else ""


def _grant(item: Item, memory: Memory) -> Performance:
    """Give a role a permission, then use it at the next member, which may not know of it yet."""
    member = verbs.at(item, memory)
    yield from _begin(memory, member)
    key, end = _keys(item)
    role, kind = verbs.text(item, "role"), verbs.text(item, "kind")
    yield Ask(Auth("RoleGrantPermission", "", role, key, end, kind), member)
    op = Range(key) if kind == "read" else Delete(key)
    yield Ask(op, (member + 1) % memory.options.members, USERS[ROLES.index(role)])


def _revoke(item: Item, memory: Memory) -> Performance:
    """Take a permission from a role, then use it."""
    member = verbs.at(item, memory)
    yield from _begin(memory, member)
    key, end = _keys(item)
    role = verbs.text(item, "role")
    yield Ask(Auth("RoleRevokePermission", "", role, key, end), member)
    yield from _use(item, memory, USERS[ROLES.index(role)], key)


def _give_role(item: Item, memory: Memory) -> Performance:
    member = verbs.at(item, memory)
    yield from _begin(memory, member)
    yield Ask(Auth("UserGrantRole", verbs.text(item, "user"), verbs.text(item, "role")), member)


def _take_role(item: Item, memory: Memory) -> Performance:
    """Take a role from a user, who then acts as if it still had it."""
    member = verbs.at(item, memory)
    yield from _begin(memory, member)
    user = verbs.text(item, "user")
    yield Ask(Auth("UserRevokeRole", user, verbs.text(item, "role")), member)
    yield from _use(item, memory, user, _keys(item)[0])


def _use(item: Item, memory: Memory, user: str, key: str) -> Performance:
    """Read or write a key at the next member."""
    member = (verbs.at(item, memory) + 1) % memory.options.members
    op = Put(key, verbs.text(item, "value")) if verbs.flag(item, "writes") else Range(key)
    yield Ask(op, member, user)


def _act(item: Item, memory: Memory, op: TxnOp) -> Performance:
    member = verbs.at(item, memory)
    yield from _begin(memory, member)
    yield Ask(op, member, verbs.text(item, "user"))


def _get(item: Item, memory: Memory) -> Performance:
    key, end = _keys(item)
    yield from _act(item, memory, Range(key, end, serializable=verbs.flag(item, "serializable")))


def _put(item: Item, memory: Memory) -> Performance:
    key, _ = _keys(item)
    yield from _act(
        item, memory, Put(key, verbs.text(item, "value"), prev_kv=verbs.flag(item, "prev"))
    )


def _delete(item: Item, memory: Memory) -> Performance:
    yield from _act(item, memory, Delete(*_keys(item), prev_kv=verbs.flag(item, "prev")))


def _txn(item: Item, memory: Memory) -> Performance:
    """Read and write several keys, in either branch."""
    key, end = _keys(item)
    other = f"{PREFIX}{verbs.integer(item, 'other')}"
    reads: tuple[TxnOp, ...] = (Range(key, end), Range(other))
    writes: tuple[TxnOp, ...] = (Range(key), Put(other, verbs.text(item, "value")))
    first, second = (writes, reads) if verbs.flag(item, "writes") else (reads, writes)
    compare = (Compare(other, "version", ">", 0),) if verbs.flag(item, "prev") else ()
    yield from _act(item, memory, Txn(compare, first, second))


def _value(draw: Draw) -> str:
    """Return a value that no other operation writes."""
    return f"auth-{draw.n()}"


_SPAN: Final = between(0, len(_SPANS) - 1)
_ROLE, _USER = word(*ROLES), word(*USERS)
_KIND: Final = word("read", "write", "readwrite", "readwrite")
_USED: Final = {"writes": flag, "span": _SPAN, "value": _value}

INTENTS: Final = (
    Intent("auth.grant", 22, _grant, {"role": _ROLE, "span": _SPAN, "kind": _KIND}),
    Intent("auth.revoke", 16, _revoke, {"role": _ROLE, **_USED}),
    Intent("auth.give_role", 6, _give_role, {"user": _USER, "role": _ROLE}),
    Intent("auth.take_role", 4, _take_role, {"user": _USER, "role": _ROLE, **_USED}),
    Intent("auth.get", 16, _get, {"user": _USER, "span": _SPAN, "serializable": seldom}),
    Intent("auth.put", 12, _put, {"user": _USER, "span": _SPAN, "prev": seldom, "value": _value}),
    Intent("auth.delete", 6, _delete, {"user": _USER, "span": _SPAN, "prev": seldom}),
    Intent(
        "auth.txn",
        18,
        _txn,
        {"user": _USER, "other": between(0, _KEYS - 1), "prev": seldom, **_USED},
    ),
)
