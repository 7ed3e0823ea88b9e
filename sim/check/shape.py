"""Checks of a request alone, without state, and the classification of requests.

Error texts are exactly etcd's.
"""

from sim.histories.history import WatchSpec
from sim.histories.ops import Compare, Delete, Grant, Op, Put, Range, Revoke, Txn, TxnOp

EMPTY_KEY = "etcdserver: key is not provided"
TOO_MANY = "etcdserver: too many operations in txn request"
DUPLICATE = "etcdserver: duplicate key given in txn request"
VALUE_PROVIDED = "etcdserver: value is provided"
LEASE_PROVIDED = "etcdserver: lease is provided"
TTL_TOO_LARGE = "etcdserver: too large lease TTL"
COMPACTED = "etcdserver: mvcc: required revision has been compacted"
FUTURE = "etcdserver: mvcc: required revision is a future revision"
KEY_NOT_FOUND = "etcdserver: key not found"
LEASE_NOT_FOUND = "etcdserver: requested lease not found"
LEASE_EXISTS = "etcdserver: lease already exists"
NO_SPACE = "etcdserver: mvcc: database space exceeded"
AT_A_LIMIT = " has reached its limit of "
"""Part of Trine's error for a write below a full prefix."""
CORRUPT = "etcdserver: corrupt cluster"

PERMISSION_DENIED = "etcdserver: permission denied"
AUTH_OLD_REVISION = "etcdserver: revision of auth store is old"
USER_EMPTY = "etcdserver: user name is empty"

OF_THE_USER = frozenset((PERMISSION_DENIED, AUTH_OLD_REVISION, USER_EMPTY))
"""Errors that depend on the user's rights, or on when they changed."""

OF_THE_DATA = frozenset((COMPACTED, FUTURE, KEY_NOT_FOUND, LEASE_NOT_FOUND, LEASE_EXISTS))
"""Errors that depend on the data. Any other can occur at any time."""

OF_THE_SHAPE = frozenset(
    (EMPTY_KEY, TOO_MANY, DUPLICATE, VALUE_PROVIDED, LEASE_PROVIDED, TTL_TOO_LARGE)
)

TTL_S_MAX = 9_000_000_000
OPERATIONS_MAX = 128
REST = "\0"
"""The range end that selects all keys from the first on."""


def refused(op: Op) -> str:
    """Return the error that the request itself causes; "" if it is valid."""
    if isinstance(op, Put):
        return _refused_put(op)
    if isinstance(op, Delete | Range):
        return "" if op.key else EMPTY_KEY
    if isinstance(op, Txn):
        return _refused_txn(op)
    if isinstance(op, Grant) and op.ttl_s > TTL_S_MAX:
        return TTL_TOO_LARGE
    return ""


def is_serializable(op: Op) -> bool:
    """Whether a stale state may answer it: it contains only serializable reads."""
    if isinstance(op, Range):
        return op.serializable
    if isinstance(op, Txn):
        parts = (*op.then, *op.orelse)
        # etcd answers an empty transaction from local state too.
        return all(isinstance(each, Range) and each.serializable for each in parts)
    return False


def is_read(op: Op) -> bool:
    """Whether the operation can never make a revision."""
    if isinstance(op, Txn):
        return all(isinstance(each, Range) for each in (*op.then, *op.orelse))
    return not isinstance(op, Put | Delete | Revoke)


def hides_values(op: Op | TxnOp) -> bool:
    """Whether a read in it returns keys without their values."""
    if isinstance(op, Txn):
        return any(hides_values(each) for each in (*op.then, *op.orelse))
    return isinstance(op, Range) and op.keys_only


def covers(key: str, end: str, name: str) -> bool:
    """Whether a range contains a key."""
    if not end:
        return name == key
    return key <= name and (end == REST or name < end)


def wants(spec: WatchSpec, name: str, *, is_delete: bool) -> bool:
    """Whether a watcher must get changes of this kind and key."""
    if ("nodelete" if is_delete else "noput") in spec.filters:
        return False
    return covers(spec.key or "\0", spec.end, name)


def _refused_put(put: Put) -> str:
    key, value, lease, _, ignore_value, ignore_lease = put
    if not key:
        return EMPTY_KEY
    if ignore_value and value:
        return VALUE_PROVIDED
    return LEASE_PROVIDED if ignore_lease and lease else ""


def _refused_txn(txn: Txn, operations_max: int = OPERATIONS_MAX) -> str:
    compare, then, orelse = txn
    is_small = len(compare) < 2 and len(then) < 2 and len(orelse) < 2
    if is_small and all([_is_plain(each) for each in (*compare, *then, *orelse)]):
        return ""
    text = _misshapen(txn, operations_max)
    if text:
        return text
    is_twice = _written(txn.then) is None or _written(txn.orelse) is None
    return DUPLICATE if is_twice else ""


def _is_plain(part: Compare | TxnOp) -> bool:
    """Whether a part has a key, and nothing else that could be wrong."""
    kind = type(part)
    return bool(part[0]) and kind is not Txn and (kind is not Put or part[4:] == (False, False))


def _misshapen(txn: Txn, operations_max: int) -> str:
    widest = max(len(txn.compare), len(txn.then), len(txn.orelse))
    if widest > operations_max:
        return TOO_MANY
    if any(not each.key for each in txn.compare):
        return EMPTY_KEY
    for each in (*txn.then, *txn.orelse):
        inner = operations_max - widest
        text = _misshapen(each, inner) if isinstance(each, Txn) else refused(each)
        if text:
            return text
    return ""


Span = tuple[str, str]
Written = tuple[set[str], list[Span]]


def _written(branch: tuple[TxnOp, ...]) -> Written | None:
    """Return the keys put and the ranges deleted by a branch; None if a put conflicts with either.

    As in etcd, the two branches of a nested transaction cannot conflict. Deletions of a nested
    transaction conflict with puts of a later one, but not the other way round. A deletion to the
    end of the key space (end "\\0") conflicts with nothing.
    """
    deletes = [(each.key, each.end) for each in branch if isinstance(each, Delete)]
    puts: set[str] = set()
    for each in branch:
        if not isinstance(each, Txn):
            continue
        then, orelse = _written(each.then), _written(each.orelse)
        if then is None or orelse is None:
            return None
        inner = then[0] | orelse[0]
        if inner & puts or _is_hit(inner, deletes):
            return None
        puts |= inner
        deletes += then[1] + orelse[1]
    for each in branch:
        if isinstance(each, Put):
            if each.key in puts or _is_hit({each.key}, deletes):
                return None
            puts.add(each.key)
    return puts, deletes


def _is_hit(keys: set[str], spans: list[Span]) -> bool:
    return any(end != REST and covers(key, end, name) for key, end in spans for name in keys)
