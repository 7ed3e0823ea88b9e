"""Converts protobuf requests into core operations; `core.model.checks` validates them.

Callers handle protobuf's `DecodeError`: they answer as grpc-go does for a message that it cannot
unmarshal.
"""

from operator import attrgetter

from core.auth.commands import (
    NOT_GIVEN,
    AuthChange,
    AuthDisable,
    AuthEnable,
    RoleAdd,
    RoleDelete,
    RoleGrantPermission,
    RoleRevokePermission,
    UserDelete,
    UserGrantRole,
    UserRevokeRole,
)
from core.model.operations import (
    COMPARE_UNKNOWN,
    Compare,
    DeleteRange,
    Operation,
    Put,
    Range,
    Txn,
)
from core.model.tuples import new
from net.pb import auth_pb2, rpc_pb2 as pb

_RANGE_FIELDS = attrgetter(
    "key", "range_end", "limit", "revision", "sort_order", "sort_target", "serializable",
    "keys_only", "count_only", "min_mod_revision", "max_mod_revision", "min_create_revision",
    "max_create_revision",
)  # fmt: skip
"""In the order of `Range`."""


def range_query(message: pb.RangeRequest) -> Range:
    """Convert a range request."""
    return new(Range, _RANGE_FIELDS(message))


def put_command(message: pb.PutRequest) -> Put:
    """Convert a put request."""
    return Put(
        message.key,
        message.value,
        message.lease,
        message.prev_kv,
        message.ignore_value,
        message.ignore_lease,
    )


def delete_command(message: pb.DeleteRangeRequest) -> DeleteRange:
    """Convert a delete request."""
    return DeleteRange(message.key, message.range_end, message.prev_kv)


def txn_command(message: pb.TxnRequest) -> Txn:
    """Convert a transaction; an operation without any request becomes None."""
    return Txn(
        tuple(map(compare_of, message.compare)),
        tuple(map(_operation, message.success)),
        tuple(map(_operation, message.failure)),
    )


def has_more_parts(message: pb.TxnRequest, count: int) -> bool:
    """Whether a transaction has more compares and operations than this. Cost O(`count`)."""
    waiting = [message]
    while waiting:
        txn = waiting.pop()
        success, failure = txn.success, txn.failure
        count -= len(txn.compare) + len(success) + len(failure)
        if count < 0:
            return True
        waiting += (op.request_txn for op in (*success, *failure) if op.HasField("request_txn"))
    return False


def compare_of(message: pb.Compare) -> Compare:
    """Convert a compare."""
    target: int = message.target
    operand: int | bytes
    # As in etcd, an operand for another target than the requested one counts as unset. Reading an
    # unset member of the union returns its zero value.
    match target:
        case 2:
            operand = message.mod_revision
        case 0:
            operand = message.version
        case 1:
            operand = message.create_revision
        case 3:
            operand = message.value
        case 4:
            operand = message.lease
        case _:
            target, operand = _as_byte(target), 0
    return Compare(_as_byte(message.result), target, message.key, message.range_end, operand)


def _as_byte(number: int) -> int:
    return number if 0 <= number < COMPARE_UNKNOWN else COMPARE_UNKNOWN


def _operation(message: pb.RequestOp) -> Operation:
    kind = message.WhichOneof("request")
    if kind == "request_put":
        return put_command(message.request_put)
    if kind == "request_range":
        return range_query(message.request_range)
    if kind == "request_delete_range":
        return delete_command(message.request_delete_range)
    if kind == "request_txn":
        return txn_command(message.request_txn)
    return None  # type: ignore[return-value]  # refused by core.model.checks before it goes further


def change_of(name: str, message: bytes) -> AuthChange:
    """Return the command of an Auth method that takes no password."""
    match name:
        case "AuthEnable":
            return AuthEnable()
        case "AuthDisable":
            return AuthDisable()
        case "UserDelete":
            return UserDelete(auth_pb2.AuthUserDeleteRequest.FromString(message).name)
        case "UserGrantRole":
            grant = auth_pb2.AuthUserGrantRoleRequest.FromString(message)
            return UserGrantRole(grant.user, grant.role)
        case "UserRevokeRole":
            revoke = auth_pb2.AuthUserRevokeRoleRequest.FromString(message)
            return UserRevokeRole(revoke.name, revoke.role)
        case "RoleAdd":
            return RoleAdd(auth_pb2.AuthRoleAddRequest.FromString(message).name)
        case "RoleDelete":
            return RoleDelete(auth_pb2.AuthRoleDeleteRequest.FromString(message).role)
        case "RoleGrantPermission":
            request = auth_pb2.AuthRoleGrantPermissionRequest.FromString(message)
            given = request.perm
            kind = given.permType if request.HasField("perm") else NOT_GIVEN
            return RoleGrantPermission(request.name, kind, given.key, given.range_end)
        case "RoleRevokePermission":
            taken = auth_pb2.AuthRoleRevokePermissionRequest.FromString(message)
            return RoleRevokePermission(taken.role, taken.key, taken.range_end)
        case _:
            raise AssertionError(f"INV-METHOD-KNOWN: {name}")


def message_of(write: Put | Txn) -> bytes:
    """Encode a usual write (`core.apply.usual_puts`) as its request. Not for the hot path."""
    if isinstance(write, Put):
        key, value, lease, *_ = write
        return pb.PutRequest(key=key, value=value, lease=lease).SerializeToString()
    (compare,), (put,), failure = write
    assert isinstance(put, Put), "INV-TWINS-EQUAL"
    return pb.TxnRequest(
        compare=[pb.Compare(target=pb.Compare.MOD, key=put.key, mod_revision=int(compare.operand))],
        success=[pb.RequestOp(request_put=pb.PutRequest.FromString(message_of(put)))],
        failure=[pb.RequestOp(request_range=pb.RangeRequest(key=put.key)) for _ in failure],
    ).SerializeToString()
