"""Converts the core's answers and watch messages to results of clients, in place of a connection.

Requests go through the shipped services (`net.etcd.services`), which decode and check them.
"""

from functools import lru_cache

from core.auth.commands import AuthChange, UserAdd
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
from core.model.records import Version, framed_without_value
from net.pb import kv_pb2, rpc_pb2 as pb
from net.pb.decode import change_of
from sim.client_wire.words import refusal, request, text
from sim.histories.history import NO_WATCH, Event, Seen
from sim.histories.ops import (
    AdminDone,
    Auth,
    CompactDone,
    DeleteDone,
    GrantDone,
    KeepAliveDone,
    Kv,
    LeasesDone,
    PutDone,
    RangeDone,
    Result,
    RevokeDone,
    TimeToLiveDone,
    TxnDone,
    TxnResult,
)


def told(answer: Answer) -> Result:
    """Return the result for an answer of the core."""
    match answer:
        case Failure(code, words):
            return refusal(code, words)
        case RangeAnswer() | PutAnswer() | DeleteAnswer() | TxnAnswer():
            return _result(answer, answer.revision)
        case RangeParts(revision, parts, _, total, more):
            # This consumes the parts, which no other code uses here.
            found = tuple(_framed_kv(bytes(part)) for part in parts)
            return RangeDone(revision, found, total, more)
        case CompactAnswer(revision):
            return CompactDone(revision)
        case LeaseGrantAnswer(revision, lease, ttl_s):
            return GrantDone(revision, lease, ttl_s)
        case LeaseRevokeAnswer(revision):
            return RevokeDone(revision)
        case LeaseKeepAliveAnswer(revision, lease, ttl_s):
            return KeepAliveDone(revision, lease, ttl_s)
        case LeaseTimeToLiveAnswer(revision, lease, ttl_s, granted_s, keys):
            names = tuple(text(key) for key in keys)
            return TimeToLiveDone(revision, lease, ttl_s, granted_s, names)
        case LeaseLeasesAnswer(revision, ids):
            return LeasesDone(revision, tuple(sorted(ids)))
        case HashKvAnswer(revision, hashed, compacted, hash_revision):
            facts = (("hash", hashed), ("compacted", compacted), ("hash_revision", hash_revision))
            return AdminDone(revision, facts)
        case MembersAnswer(revision, _, members):
            return AdminDone(revision, (("members", len(members)),))
        case AlarmAnswer(revision, alarms):
            return AdminDone(revision, (("alarms", len(alarms)),))
        case Done(revision) | AuthStatusAnswer(revision) | BatchAnswer(revision):
            return AdminDone(revision)
        case TokenAnswer(revision) | NamesAnswer(revision) | RoleAnswer(revision):
            return AdminDone(revision)
        case RangeChunk(versions, keys_only, _, revision, total, more):
            kvs = tuple(map(_keys_only if keys_only else _kv, versions))
            return RangeDone(revision, kvs, total, more)


def change_of_users(op: Auth) -> AuthChange:
    """Return the command for a change of users and roles. Users have no passwords."""
    if op.what == "UserAdd":
        return UserAdd(op.user, b"", True)
    _, message = request(op)
    return change_of(op.what, message)


def sighting(message: Message, time_us: int) -> Seen:
    """Return what the client of a watcher receives."""
    match message:
        case Events(revision, watch_id, events, _, fragment):
            return Seen(time_us, "events", revision, _events(events), 0, "", fragment, watch_id)
        case Created(revision, watch_id):
            return Seen(time_us, "created", revision, watch_id=watch_id)
        case NotCreated(revision, reason):
            return Seen(time_us, "canceled", revision, reason=reason, watch_id=NO_WATCH)
        case Canceled(revision, watch_id):
            return Seen(time_us, "canceled", revision, watch_id=watch_id)
        case Compacted(watch_id, compact_revision):
            return Seen(time_us, "canceled", 0, (), compact_revision, watch_id=watch_id)
        case Progress(revision, watch_id):
            return Seen(time_us, "progress", revision, watch_id=watch_id)


def _result(answer: OperationAnswer, revision: int) -> TxnResult:
    match answer:
        case RangeAnswer(_, versions, total, more, keys_only):
            kv = _keys_only if keys_only else _kv
            return RangeDone(revision, tuple([kv(each) for each in versions]), total, more)
        case PutAnswer(_, previous):
            return PutDone(revision, None if previous is None else _kv(previous))
        case DeleteAnswer(_, deleted, previous_versions):
            return DeleteDone(revision, deleted, tuple([_kv(each) for each in previous_versions]))
        case TxnAnswer(_, succeeded, answers):
            return TxnDone(
                revision, succeeded, tuple([_result(each, revision) for each in answers])
            )


def _kv(version: Version) -> Kv:
    return _framed_kv(version.framed)


def _keys_only(version: Version) -> Kv:
    return _framed_kv(bytes(framed_without_value(version)))


@lru_cache(maxsize=4096)
def _framed_kv(framed: bytes) -> Kv:
    """Decode a key-value pair from its wire form, which includes tag and length."""
    (kv,) = pb.RangeResponse.FromString(framed).kvs
    return _as_kv(kv)


def _as_kv(kv: kv_pb2.KeyValue) -> Kv:
    return Kv(
        text(kv.key), text(kv.value), kv.create_revision, kv.mod_revision, kv.version, kv.lease
    )


@lru_cache(maxsize=4096)
def _events(data: bytes) -> tuple[Event, ...]:
    """Decode the events of a response.

    The result is cached, because many watchers get the same bytes.
    """
    return tuple([_event(event) for event in pb.WatchResponse.FromString(data).events])


def _event(event: kv_pb2.Event) -> Event:
    prev = _as_kv(event.prev_kv) if event.HasField("prev_kv") else None
    if event.type == kv_pb2.Event.PUT:
        return Event("put", _as_kv(event.kv), prev)
    return Event("delete", Kv(text(event.kv.key), "", 0, event.kv.mod_revision, 0), prev)
