"""Writes many keys as one entry of the log, and asks beforehand whether they would be admitted.

Both raise CallError. `is_unimplemented`: the server is etcd, or some member runs a release without
write batches. `is_inconclusive`: all of the batch is written or none. Otherwise nothing is.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final, TypeVar

from core.model.answers import BatchAnswer
from core.model.limits import BATCH_BYTES_MAX, DRY_RUN_KEYS_MAX, REQUEST_OVERHEAD_BYTES
from core.model.operations import (
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRange,
    Put,
    WriteBatch,
    sizes_of,
)
from net.pb import history_pb2 as pb, rpc_pb2
from server.client.calls import Connection

_PATH: Final = "/trinepb.History/WriteBatch"
_MESSAGE_BYTES: Final = REQUEST_OVERHEAD_BYTES // 2
"""A member takes such a message whatever its `--max-request-bytes`."""
_FRAMING_BYTES: Final = 8
_OPERANDS: Final = ("version", "create_revision", "mod_revision", "value", "lease")
"""The field of a compare's operand, by its target."""
_Part = TypeVar("_Part", rpc_pb2.Compare, pb.Write, pb.WriteSize)


def write_batch(member: Connection, batch: WriteBatch) -> BatchAnswer:
    """Write a batch that passes `core.model.checks.check_batch`, if all of its guards hold."""

    def messages() -> Iterator[pb.WriteBatchRequest]:
        for guards in _grouped(map(_guard, batch.guards), _MESSAGE_BYTES):
            yield pb.WriteBatchRequest(guards=guards, has_more=True)
        for writes in _grouped(map(_write, batch.writes), _MESSAGE_BYTES):
            yield pb.WriteBatchRequest(writes=writes, has_more=True)

    answer = _send(member, messages())
    return BatchAnswer(answer.header.revision, tuple(answer.failed_guards))


def check_room(member: Connection, writes: Sequence[Put | DeleteRange]) -> None:
    """Raise what `write_batch` would for rights, alarms, quota and limits. It writes nothing.

    Only keys and sizes are sent, so the writes may be those of many batches. Beyond
    `DRY_RUN_KEYS_MAX` keys, or `BATCH_BYTES_MAX` of keys, each such share is judged by itself.
    """
    sizes = [
        pb.WriteSize(key=key, value_bytes=size, deletes=size is None)
        for key, size in sizes_of(writes)
    ]
    for share in list(_grouped(sizes, BATCH_BYTES_MAX)) or [sizes]:
        groups = _grouped(share, _MESSAGE_BYTES)
        _send(member, (pb.WriteBatchRequest(sizes=each, has_more=True) for each in groups))


def _send(member: Connection, parts: Iterable[pb.WriteBatchRequest]) -> pb.WriteBatchResponse:
    last = pb.WriteBatchRequest(has_more=False).SerializeToString()
    messages = [*(each.SerializeToString() for each in parts), last]
    return member.ask_in_parts(_PATH, messages, pb.WriteBatchResponse.FromString)


def _grouped(parts: Iterable[_Part], bytes_max: int) -> Iterator[list[_Part]]:
    """Yield the parts in groups up to a size; a larger part is a group of its own."""
    group: list[_Part] = []
    group_bytes = 0
    for part in parts:
        size_bytes = part.ByteSize() + _FRAMING_BYTES
        if group and (group_bytes + size_bytes > bytes_max or len(group) == DRY_RUN_KEYS_MAX):
            yield group
            group, group_bytes = [], 0
        group.append(part)
        group_bytes += size_bytes
    if group:
        yield group


def _guard(guard: Compare) -> rpc_pb2.Compare:
    message = rpc_pb2.Compare(
        result=CompareResult(guard.result).name,
        target=CompareTarget(guard.target).name,
        key=guard.key,
        range_end=guard.range_end,
    )
    setattr(message, _OPERANDS[guard.target], guard.operand)
    return message


def _write(write: Put | DeleteRange) -> pb.Write:
    if isinstance(write, Put):
        return pb.Write(key=write.key, value=write.value, lease=write.lease)
    return pb.Write(key=write.key, deletes=True)
