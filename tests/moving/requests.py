"""Converts commands of the core to etcd's requests, the opposite of `net.pb.decode`."""

from google.protobuf.message import Message

from core.model.operations import (
    Command,
    Compact,
    DeleteRange,
    LeaseGrant,
    LeaseRevoke,
    Operation,
    Put,
    Txn,
)
from net.pb import rpc_pb2 as pb


def request_of(command: Command) -> tuple[str, Message]:
    """Return the method and the request."""
    match command:
        case Put():
            return "Put", _put(command)
        case DeleteRange():
            return "DeleteRange", _delete(command)
        case Txn():
            return "Txn", pb.TxnRequest(success=[_operation(each) for each in command.success])
        case LeaseGrant(lease, ttl_s):
            return "LeaseGrant", pb.LeaseGrantRequest(ID=lease, TTL=ttl_s)
        case LeaseRevoke(lease):
            return "LeaseRevoke", pb.LeaseRevokeRequest(ID=lease)
        case Compact(revision):
            return "Compact", pb.CompactionRequest(revision=revision)
        case _:
            raise ValueError(f"no request makes {command}")


def _operation(operation: Operation) -> pb.RequestOp:
    if isinstance(operation, Put):
        return pb.RequestOp(request_put=_put(operation))
    assert isinstance(operation, DeleteRange)
    return pb.RequestOp(request_delete_range=_delete(operation))


def _put(command: Put) -> pb.PutRequest:
    return pb.PutRequest(key=command.key, value=command.value, lease=command.lease)


def _delete(command: DeleteRange) -> pb.DeleteRangeRequest:
    return pb.DeleteRangeRequest(key=command.key, range_end=command.range_end)
