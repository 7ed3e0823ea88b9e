"""The handlers that `net.pb.rpcs` names. Each parses and checks one kind of request.

A handler adds an input for the core, or fails the call. It raises protobuf's `DecodeError` for a
message that cannot be parsed.
"""

from collections.abc import Callable
from enum import IntEnum
from typing import Final, NamedTuple, Protocol

from google.protobuf.message import DecodeError

from core.auth.permissions import Identity
from core.events.inputs import (
    CommandReceived,
    QueryReceived,
    WatchCanceled,
    WatchCreateReceived,
    WatchProgressReceived,
)
from core.events.watch_types import WatchCreate
from core.model import checks
from core.model.errors import (
    INTERNAL,
    NO_LEADER,
    NOT_FOR_LEARNERS,
    TOO_MANY_OPS,
    UNKNOWN_ALARM,
    UNKNOWN_ALARM_ACTION,
    Failure,
)
from core.model.operations import (
    ALARM_KIND_MAX,
    AlarmKind,
    AlarmList,
    AlarmSet,
    Compact,
    HashKv,
    LeaseGrant,
    LeaseLeases,
    LeaseRevoke,
    LeaseTimeToLive,
    RangeStream,
    is_readonly,
)
from core.model.tuples import new
from core.watch.hub import WatchInput
from net.etcd import concurrency
from net.etcd.calls import (
    Call,
    WatchCall,
)
from net.etcd.fast_decode import decode_put, decode_txn
from net.etcd.gate import HEALTH_KEY, Gate
from net.etcd.open_calls import Intake, OpenCalls
from net.observe.metrics import Metrics, RpcMetrics
from net.pb import decode, rpc_pb2 as pb
from net.pb.rpcs import RPCS, Rpc

RAFT_ENVELOPE_BYTES = 17
"""The bytes that etcd's Raft entry adds to a request: header id, tags and lengths."""


class Administration(Protocol):
    """Handles requests that the member answers without the core's log and state."""

    def begin(self, method: str, call: Call, message: bytes) -> None:
        """Start one request of Maintenance, Cluster, Health or Auth."""
        ...

    def ended(self, call: Call) -> None:
        """Note that the client of a streaming request has disconnected."""
        ...


class Form(IntEnum):
    """The messages whose usual form the native module parses."""

    OTHER = 0
    PUT = 1
    TXN = 2
    RANGE = 3


_FORMS: Final = {"put": Form.PUT, "txn": Form.TXN, "range_keys": Form.RANGE}
"""By handler."""


class Method:
    """One RPC method of a running member: its row, its handler, and its metrics."""

    __slots__ = ("begin", "form", "metrics", "name", "rpc")

    def __init__(
        self, name: str, begin: Callable[["Context", "Method", Call, bytes], None]
    ) -> None:
        self.name = name
        self.begin = begin
        self.rpc = RPCS.get(name, Rpc(""))
        self.form = _FORMS.get(self.rpc.handler, Form.OTHER)
        self.metrics: RpcMetrics


class Settings(NamedTuple):
    """The limits of requests, and the source of random bits."""

    txn_ops_max: int
    txn_parts_max: int
    lease_ttl_s_min: int
    watch_jitter_ms_max: int
    bits: Callable[[int], int]


class Context(Intake, concurrency.ClientRequests, Protocol):
    """What handlers use of `Services`."""

    parsed_bytes: int
    metrics: Metrics
    settings: Settings
    gate: Gate
    calls: OpenCalls
    administration: Administration


def range_keys(services: Context, method: Method, call: Call, message: bytes) -> None:
    """KV.Range."""
    query = decode.range_query(pb.RangeRequest.FromString(message))
    if failure := checks.check_range(query):
        call.fail(failure)
        return
    if services.gate.is_learner and not query.serializable:
        call.fail(NOT_FOR_LEARNERS)
        return
    if services.gate.awaits_vote and query.key == HEALTH_KEY and not query.serializable:
        call.fail(NO_LEADER)  # Clients know this error, and try again.
        return
    services.metrics.range_total += 1
    services.inputs.append(QueryReceived(call, query))


def range_stream(services: Context, method: Method, call: Call, message: bytes) -> None:
    """KV.RangeStream."""
    query = decode.range_query(pb.RangeRequest.FromString(message))
    if failure := checks.check_range_stream(query):
        call.fail(failure)
        return
    services.inputs.append(QueryReceived(call, RangeStream(query)))


def put(services: Context, method: Method, call: Call, message: bytes) -> None:
    """KV.Put."""
    command = decode_put(message)
    if command is None:
        command = decode.put_command(pb.PutRequest.FromString(message))
        if failure := checks.check_put(command):
            call.fail(failure)
            return
    services.inputs.append(
        new(CommandReceived, (call, command, len(message) + RAFT_ENVELOPE_BYTES))
    )


def delete_range(services: Context, method: Method, call: Call, message: bytes) -> None:
    """KV.DeleteRange."""
    command = decode.delete_command(pb.DeleteRangeRequest.FromString(message))
    if failure := checks.check_delete(command):
        call.fail(failure)
        return
    services.inputs.append(CommandReceived(call, command, len(message) + RAFT_ENVELOPE_BYTES))


def txn(services: Context, method: Method, call: Call, message: bytes) -> None:
    """KV.Txn. A read-only transaction does not enter the log."""
    command = decode_txn(message)
    if command is None:
        services.parsed_bytes += len(message)
        request, parts_max = pb.TxnRequest.FromString(message), services.settings.txn_parts_max
        # A part takes two bytes at least.
        if len(message) > 2 * parts_max and decode.has_more_parts(request, parts_max):
            call.fail(TOO_MANY_OPS)
            return
        command = decode.txn_command(request)
        if failure := checks.check_txn(command, services.settings.txn_ops_max):
            call.fail(failure)
            return
        if is_readonly(command):
            if call.stream.state is call:  # Not within a call of Lock or Election.
                call.metrics = services.metrics.readonly_txn
            services.metrics.txn_total += 1
            services.inputs.append(QueryReceived(call, command))
            return
    services.metrics.txn_total += 1
    services.inputs.append(
        new(CommandReceived, (call, command, len(message) + RAFT_ENVELOPE_BYTES))
    )


def compact(services: Context, method: Method, call: Call, message: bytes) -> None:
    """KV.Compact."""
    request = pb.CompactionRequest.FromString(message)
    services.inputs.append(
        CommandReceived(call, Compact(request.revision, request.physical), len(message))
    )


def lease_grant(services: Context, method: Method, call: Call, message: bytes) -> None:
    """Lease.LeaseGrant. An id of 0 requests a random one, which is drawn here."""
    request = pb.LeaseGrantRequest.FromString(message)
    lease_id = request.ID or services.settings.bits(62) + 1
    ttl_s = max(request.TTL, services.settings.lease_ttl_s_min)
    services.inputs.append(CommandReceived(call, LeaseGrant(lease_id, ttl_s), len(message)))


def lease_revoke(services: Context, method: Method, call: Call, message: bytes) -> None:
    """Lease.LeaseRevoke."""
    request = pb.LeaseRevokeRequest.FromString(message)
    services.inputs.append(CommandReceived(call, LeaseRevoke(request.ID), len(message)))


def lease_time_to_live(services: Context, method: Method, call: Call, message: bytes) -> None:
    """Lease.LeaseTimeToLive."""
    request = pb.LeaseTimeToLiveRequest.FromString(message)
    services.inputs.append(QueryReceived(call, LeaseTimeToLive(request.ID, request.keys)))


def lease_leases(services: Context, method: Method, call: Call, message: bytes) -> None:
    """Lease.LeaseLeases."""
    pb.LeaseLeasesRequest.FromString(message)
    services.inputs.append(QueryReceived(call, LeaseLeases()))


def alarm(services: Context, method: Method, call: Call, message: bytes) -> None:
    """Maintenance.Alarm. Listing alarms does not enter the log."""
    request = pb.AlarmRequest.FromString(message)
    if request.action == pb.AlarmRequest.GET:
        services.inputs.append(QueryReceived(call, AlarmList(request.alarm)))
        return
    raised = request.action == pb.AlarmRequest.ACTIVATE
    if not raised and request.action != pb.AlarmRequest.DEACTIVATE:
        call.fail(UNKNOWN_ALARM_ACTION)
    elif not 0 <= request.alarm <= (max(AlarmKind) if raised else ALARM_KIND_MAX):
        call.fail(UNKNOWN_ALARM)
    else:
        command = AlarmSet(request.memberID, request.alarm, raised)
        services.inputs.append(CommandReceived(call, command, len(message)))


def hash_kv(services: Context, method: Method, call: Call, message: bytes) -> None:
    """Maintenance.HashKV: the hash of this member's own state, without contacting others."""
    request = pb.HashKVRequest.FromString(message)
    services.inputs.append(QueryReceived(call, HashKv(request.revision)))


def administer(services: Context, method: Method, call: Call, message: bytes) -> None:
    """Pass on a request that the member answers without the core."""
    services.administration.begin(method.name, call, message)


def concur(services: Context, method: Method, call: Call, message: bytes) -> None:
    """Begin a call of Lock or Election, which may wait for long."""
    concurrency.begin(services, method.name, call, message, services.calls.series)


def bidirectional(services: Context, method: Method, call: Call, message: bytes) -> None:
    """Never called: such a stream starts in `Services.opened`."""
    raise AssertionError("INV-STREAM-STATE: a bidirectional method has no single request")


def watch_input(call: WatchCall, message: bytes, who: Identity | Failure) -> WatchInput | None:
    """Return the core's input for one message of a Watch stream; None for an empty message."""
    request = pb.WatchRequest.FromString(message)
    kind = request.WhichOneof("request_union")
    stream = call.watch_stream
    if kind == "create_request":
        create = request.create_request
        filters = create.filters
        wanted = WatchCreate(
            create.key,
            create.range_end,
            create.start_revision,
            create.progress_notify,
            pb.WatchCreateRequest.NOPUT in filters,
            pb.WatchCreateRequest.NODELETE in filters,
            create.prev_kv,
            create.watch_id,
            create.fragment,
        )
        return WatchCreateReceived(stream, wanted, who)
    if kind == "cancel_request":
        return WatchCanceled(stream, request.cancel_request.watch_id)
    if kind == "progress_request":
        return WatchProgressReceived(stream)
    return None


def unreadable(error: DecodeError) -> Failure:
    """Return grpc-go's error for a message that cannot be parsed."""
    return Failure(INTERNAL, f"grpc: error unmarshalling request: {error}")
