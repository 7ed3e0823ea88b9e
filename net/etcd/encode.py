"""Encodes core answers as protobuf by hand: stored bytes are concatenated.

As in proto3, only fields that differ from their default are written. Building the same messages
with protobuf objects costs eight times as much. Large ranges are returned in pieces, never joined.
"""

from collections.abc import Sequence
from functools import lru_cache

from core.auth.rights import Permission
from core.events.watch_types import (
    Canceled,
    Compacted,
    Created,
    Events,
    Message,
    NotCreated,
    Progress,
)
from core.model.answers import (
    AlarmAnswer,
    Answer,
    AuthStatusAnswer,
    BatchAnswer,
    CompactAnswer,
    DeleteAnswer,
    Done,
    EncodedIds,
    HashKvAnswer,
    LeaseGrantAnswer,
    LeaseKeepAliveAnswer,
    LeaseLeasesAnswer,
    LeaseRevokeAnswer,
    LeaseTimeToLiveAnswer,
    MembersAnswer,
    NamesAnswer,
    OperationAnswer,
    PutAnswer,
    RangeAnswer,
    RangeChunk,
    RangeParts,
    RoleAnswer,
    TokenAnswer,
    TxnAnswer,
)
from core.model.errors import Failure
from core.model.records import Version, framed_without_value, record_of, varint

_MINUS_ONE = varint(-1)
_VARINT_BYTES_MAX = 10
_PUT_RESPONSES = tuple(
    bytes((0x1A, size + 5, 0x12, size + 3, 0x0A, size + 1, 0x18)) for size in range(11)
)
"""The bytes before the revision in the ResponseOp of a put without a previous value, indexed by
the revision's encoded size."""


class Encoder:
    """Encodes answers with the response header of one member."""

    __slots__ = (
        "_beginnings",
        "_digits",
        "_end",
        "_prefix",
        "_revision",
        "_revision_header",
        "_term",
    )

    def __init__(self, *, cluster_id: int, member_id: int) -> None:
        self._prefix = b"\x08" + varint(cluster_id) + b"\x10" + varint(member_id)
        self._term = -1
        self._end = b""
        self._revision = -1
        self._revision_header = b""
        self._digits = b""
        """The encoded revision of the last header."""
        self._beginnings: tuple[bytes, ...] = ()
        """The header's bytes before the revision, indexed by the revision's encoded size."""
        self._begin()

    def set_term(self, term: int) -> None:
        """Set the Raft term in all following headers."""
        if term != self._term:
            self._term = term
            self._end = b"\x20" + varint(term) if term else b""
            self._revision = -1
            self._begin()

    def _begin(self) -> None:
        rest = len(self._prefix) + 1 + len(self._end)
        self._beginnings = tuple(
            b"\x0a" + varint(rest + size) + self._prefix + b"\x18"
            for size in range(_VARINT_BYTES_MAX + 1)
        )

    def header(self, revision: int) -> bytes:
        """Return the encoded ResponseHeader as field 1. A revision of 0 is left out."""
        if revision == self._revision:
            return self._revision_header
        if revision:
            self._digits = digits = varint(revision)
            framed = self._beginnings[len(digits)] + digits + self._end
        else:
            body = self._prefix + self._end
            framed = b"\x0a" + varint(len(body)) + body
        self._revision = revision
        self._revision_header = framed
        return framed

    def answer(self, answer: Answer) -> bytes:
        """Encode any answer except membership changes and failures."""
        match answer:
            case PutAnswer(revision, previous):
                if previous is None:
                    return self.header(revision)
                return self.header(revision) + previous.framed
            case TxnAnswer():
                return self._txn(answer)
            case RangeAnswer():
                return b"".join(self.range_parts(answer))
            case RangeParts():
                self.complete_range(answer)
                return b"".join(answer.parts)
            case DeleteAnswer():
                return self.header(answer.revision) + _delete_body(answer)
            case CompactAnswer() | LeaseRevokeAnswer() | Done():
                return self.header(answer.revision)
            case LeaseGrantAnswer(revision, lease_id, ttl_s) | LeaseKeepAliveAnswer(
                revision, lease_id, ttl_s
            ):
                return self.header(revision) + _number(2, lease_id) + _number(3, ttl_s)
            case BatchAnswer(revision, failed):
                return self.header(revision) + _bytes(2, b"".join(map(varint, failed)))
            case LeaseTimeToLiveAnswer():
                return self._time_to_live(answer)
            case LeaseLeasesAnswer(revision, ids):
                return self.header(revision) + _lease_statuses(ids)
            case AlarmAnswer(revision, alarms):
                return self.header(revision) + b"".join(
                    _bytes(2, _number(1, member) + _number(2, kind)) for member, kind in alarms
                )
            case HashKvAnswer():
                return (
                    self.header(answer.revision)
                    + _number(2, answer.hash)
                    + _number(3, answer.compact_revision)
                    + _number(4, answer.hash_revision)
                )
            case RangeChunk():
                return b"".join(self.chunk_parts(answer))
            case AuthStatusAnswer(revision, enabled, auth_revision):
                return self.header(revision) + _number(2, enabled) + _number(3, auth_revision)
            case TokenAnswer(revision, token):
                return self.header(revision) + _bytes(2, token.encode())
            case NamesAnswer(revision, names):
                return self.header(revision) + b"".join(_bytes(2, each.encode()) for each in names)
            case RoleAnswer(revision, permissions):
                return self.header(revision) + b"".join(map(_permission, permissions))
            case MembersAnswer():
                raise AssertionError("INV-ANSWER-KIND: net.etcd.cluster lays out members")
            case Failure():
                raise AssertionError("INV-ANSWER-KIND: a failure is a status, not a message")

    def _txn(self, answer: TxnAnswer) -> bytes:
        revision, succeeded, answers = answer
        header = self.header(revision)
        if succeeded and revision and len(answers) == 1:
            put = answers[0]
            if type(put) is PutAnswer and put.previous is None and put.revision == revision:
                # Nearly all transactions have this form (hot path).
                digits = self._digits
                return b"".join((header, b"\x10\x01", _PUT_RESPONSES[len(digits)], digits))
        parts = [header]
        _append_txn(parts, answer)
        return b"".join(parts)

    def range_parts(self, answer: RangeAnswer) -> list[bytes]:
        """Return a RangeResponse in pieces."""
        parts = [self.header(answer.revision)]
        parts += _versions(answer.versions, answer.keys_only)
        if answer.more or answer.total:
            parts.append(_range_tail(answer.more, answer.total))
        return parts

    def complete_range(self, answer: RangeParts) -> int:
        """Add header and tail to the parts of a long range, in place; return the size in bytes."""
        head = self.header(answer.revision)
        tail = _range_tail(answer.more, answer.total)
        answer.parts.appendleft(head)
        if tail:
            answer.parts.append(tail)
        return len(head) + answer.size_bytes + len(tail)

    def chunk_parts(self, chunk: RangeChunk) -> list[bytes]:
        """Return a RangeStreamResponse in pieces."""
        parts = [self.header(chunk.revision)] if chunk.last else []
        parts += _versions(chunk.versions, chunk.keys_only)
        parts.append(_range_tail(chunk.more, chunk.total))
        size = sum(map(len, parts))
        return [b"\x0a" + varint(size), *parts]

    def watch(self, message: Message) -> bytes:
        """Return a WatchResponse."""
        match message:
            case Events(revision, watch_id, events, _, fragment):
                tail = b"\x38\x01" if fragment else b""
                return b"".join((self.header(revision), _number(2, watch_id), tail, events))
            case Progress(revision, watch_id):
                return self.header(revision) + _number(2, watch_id)
            case Created(revision, watch_id):
                return self.header(revision) + _number(2, watch_id) + b"\x18\x01"
            case NotCreated(revision, reason):
                text = _bytes(6, reason.encode())
                return self.header(revision) + b"\x10" + _MINUS_ONE + b"\x18\x01\x20\x01" + text
            case Canceled(revision, watch_id):
                return self.header(revision) + _number(2, watch_id) + b"\x20\x01"
            case Compacted(watch_id, compact_revision):
                return (
                    self.header(0)
                    + _number(2, watch_id)
                    + b"\x20\x01"
                    + _number(5, compact_revision)
                )

    def _time_to_live(self, answer: LeaseTimeToLiveAnswer) -> bytes:
        return (
            self.header(answer.revision)
            + _number(2, answer.id)
            + _number(3, answer.ttl_s)
            + _number(4, answer.granted_ttl_s)
            + b"".join(_bytes(5, key) for key in answer.keys)
        )


def _versions(versions: Sequence[Version], keys_only: bool) -> list[bytes]:
    if keys_only:
        return [framed_without_value(version) for version in versions]
    return [version.framed for version in versions]


def _lease_statuses(ids: Sequence[int]) -> bytes:
    if isinstance(ids, EncodedIds):
        return b"".join(ids.parts)
    return b"".join(_bytes(2, _number(1, lease_id)) for lease_id in ids)


def _range_tail(more: bool, total: int) -> bytes:
    tail = b"\x18\x01" if more else b""
    return tail + b"\x20" + varint(total) if total else tail


def _delete_body(answer: DeleteAnswer) -> bytes:
    if not answer.deleted:
        return b""
    parts = [_number(2, answer.deleted)]
    parts += (_bytes(3, record_of(version.framed)) for version in answer.previous)
    return b"".join(parts)


def _append_txn(parts: list[bytes], answer: TxnAnswer) -> int:
    """Add the fields of a TxnResponse behind its header; return their size in bytes."""
    parts.append(b"\x10\x01" if answer.succeeded else b"")
    size = len(parts[-1])
    for each in answer.answers:
        size += _append_response_op(parts, each)
    return size


def _append_response_op(parts: list[bytes], answer: OperationAnswer) -> int:
    """Add a ResponseOp as field 3 of a TxnResponse; return its size. Its header is a revision.

    Keys and values may be large and deeply nested, so they are not copied here.
    """
    at = len(parts)
    parts.append(b"")
    if isinstance(answer, TxnAnswer):
        tag, size = b"\x22", _append_txn(parts, answer)
    else:
        if isinstance(answer, RangeAnswer):
            tag, body = b"\x0a", _versions(answer.versions, answer.keys_only)
            body.append(_range_tail(answer.more, answer.total))
        elif isinstance(answer, PutAnswer):
            tag, body = b"\x12", [b"" if answer.previous is None else answer.previous.framed]
        else:
            tag, body = b"\x1a", [_delete_body(answer)]
        parts += body
        size = sum(map(len, body))
    header = _inner_header(answer.revision)
    head = tag + varint(len(header) + size) + header
    parts[at] = b"\x1a" + varint(len(head) + size) + head
    return len(parts[at]) + size


@lru_cache(maxsize=4)
def _inner_header(revision: int) -> bytes:
    """Return the header of an answer in a transaction; its answers share a few revisions."""
    field = _number(3, revision)
    return b"\x0a" + varint(len(field)) + field


def _permission(permission: Permission) -> bytes:
    kind, key, range_end = permission
    named = _bytes(2, key) if key else b""
    return _bytes(2, _number(1, kind) + named + (_bytes(3, range_end) if range_end else b""))


def _number(field: int, number: int) -> bytes:
    return varint(field << 3) + varint(number) if number else b""


def _bytes(field: int, data: bytes) -> bytes:
    return varint(field << 3 | 2) + varint(len(data)) + data
