"""What a call of Lock or Election consists of: a generator yields steps and gets their results.

The generators hold the rules of etcd's `client/v3/concurrency`. They are pure, as the core is: they
neither wait nor know the services; `net.etcd.concurrency` takes their steps.
"""

from __future__ import annotations

from collections.abc import Generator
from typing import Any, Final, NamedTuple, TypeVar

from google.protobuf.message import Message

from core.model.errors import UNKNOWN, Failure
from net.pb import rpc_pb2 as pb

SESSION_TTL_S: Final = 60
"""TTL of the lease that a call without one gets. Nothing renews it."""

R = TypeVar("R")


class Ask(NamedTuple):
    """Send a request of the client; the result is its response. Raises RefusedError."""

    path: str
    request: Message
    response: type[Message]


class Watch(NamedTuple):
    """Watch a key, or a range, from a revision on, instead of what was watched before."""

    key: bytes
    range_end: bytes
    start_revision: int
    has_puts: bool


class Next(NamedTuple):
    """Wait for the next message of the watch; the result is a WatchResponse. Raises GoneError."""


class Tell(NamedTuple):
    """Answer the client, or send it the next message of a stream. Raises GoneError."""

    response: Message


Step = Ask | Watch | Next | Tell
Steps = Generator[Step, Any, R]


class RefusedError(Exception):
    """A request of the call has failed."""

    def __init__(self, failure: Failure) -> None:
        super().__init__(failure.text)
        self.failure = failure


class GoneError(Exception):
    """The client has disconnected or cancelled: further steps can only clean up."""


def txn(request: pb.TxnRequest) -> Steps[pb.TxnResponse]:
    """Commit a transaction."""
    response: pb.TxnResponse = yield Ask("/etcdserverpb.KV/Txn", request, pb.TxnResponse)
    return response


def delete(key: bytes) -> Steps[pb.DeleteRangeResponse]:
    """Delete a key."""
    request = pb.DeleteRangeRequest(key=key)
    response: pb.DeleteRangeResponse = yield Ask(
        "/etcdserverpb.KV/DeleteRange", request, pb.DeleteRangeResponse
    )
    return response


def get(request: pb.RangeRequest) -> Steps[pb.RangeResponse]:
    """Read a range."""
    response: pb.RangeResponse = yield Ask("/etcdserverpb.KV/Range", request, pb.RangeResponse)
    return response


def session(lease_id: int) -> Steps[int]:
    """Return the lease of the call: the client's, or a new one."""
    if lease_id:
        return lease_id
    request = pb.LeaseGrantRequest(TTL=SESSION_TTL_S)
    granted = yield Ask("/etcdserverpb.Lease/LeaseGrant", request, pb.LeaseGrantResponse)
    return int(granted.ID)


def first_created(prefix: bytes) -> pb.RangeRequest:
    """Return the request for the oldest key below a prefix: that of the holder or leader."""
    return pb.RangeRequest(
        key=prefix,
        range_end=end_of(prefix),
        limit=1,
        sort_order=pb.RangeRequest.ASCEND,
        sort_target=pb.RangeRequest.CREATE,
    )


def wait_for_older(prefix: bytes, revision: int) -> Steps[None]:
    """Wait until no key below a prefix was created at a revision up to this one.

    Each waiter watches the key right before its own, so that a release wakes one of them.
    """
    while True:
        older = pb.RangeRequest(
            key=prefix,
            range_end=end_of(prefix),
            limit=1,
            sort_order=pb.RangeRequest.DESCEND,
            sort_target=pb.RangeRequest.CREATE,
            max_create_revision=revision,
        )
        found = yield from get(older)
        if not found.kvs:
            return
        yield Watch(found.kvs[0].key, b"", found.header.revision, has_puts=False)
        while True:
            message = yield from next_message()
            if message.events or message.compact_revision:
                break


def next_message() -> Steps[pb.WatchResponse]:
    """Wait for the next message; one with a compact revision is the watch's last.

    Raises RefusedError if the watch is refused.
    """
    message: pb.WatchResponse = yield Next()
    if message.canceled and not message.compact_revision:
        raise RefusedError(Failure(UNKNOWN, message.cancel_reason))
    return message


def end_of(prefix: bytes) -> bytes:
    """Return the end of the range of all keys with a prefix that ends with a slash."""
    return prefix[:-1] + b"0"


def key_of(prefix: bytes, lease_id: int) -> bytes:
    """Return the key below a prefix that belongs to a lease."""
    return prefix + f"{lease_id:x}".encode()


def created_at(key: bytes, revision: int) -> pb.Compare:
    """Return the condition that a key was created at a revision; 0 if it must not exist."""
    return pb.Compare(
        key=key,
        target=pb.Compare.CREATE,
        result=pb.Compare.EQUAL,
        create_revision=revision,
    )
