"""The gRPC services of etcd's API: converts requests into inputs for the core.

`_PATHS` maps each method's path to its kind and its handler. `Services` is the handler that the
HTTP/2 codec calls. Requests that are answered outside the core (status, snapshots, membership) are
in `net.etcd.maintenance` and `net.etcd.cluster`.
"""

from collections.abc import Callable, Mapping
from enum import IntEnum
from functools import partial
from itertools import chain
from secrets import randbits
from typing import NamedTuple, Protocol

from google.protobuf.message import DecodeError

from core.auth.commands import RootBarrier
from core.auth.permissions import ANONYMOUS, Identity
from core.events.inputs import (
    Abandoned,
    CommandReceived,
    QueryReceived,
    WatchCanceled,
    WatchClosed,
    WatchCreateReceived,
    WatchOpened,
    WatchProgressReceived,
)
from core.events.watch_types import WatchCreate
from core.model import checks
from core.model.answers import Answer
from core.model.errors import (
    CANCELED,
    DEADLINE_EXCEEDED,
    INTERNAL,
    INVALID_AUTH_TOKEN,
    NO_LEADER,
    NOT_FOR_LEARNERS,
    STOPPED,
    TOO_MANY_OPS,
    TOO_MANY_REQUESTS,
    UNKNOWN_ALARM,
    UNKNOWN_ALARM_ACTION,
    USER_EMPTY,
    Failure,
)
from core.model.limits import LEASE_TTL_S_MIN, txn_parts_max
from core.model.operations import (
    ALARM_KIND_MAX,
    AlarmKind,
    AlarmList,
    AlarmSet,
    Barrier,
    Compact,
    HashKv,
    LeaseGrant,
    LeaseKeepAlive,
    LeaseLeases,
    LeaseRevoke,
    LeaseTimeToLive,
    RangeStream,
    is_readonly,
)
from core.model.tuples import new
from net.concurrency import calls as concurrency
from net.etcd import decode
from net.etcd.auth import METHODS as AUTH_METHODS
from net.etcd.calls import (
    AnyConnection,
    AnyStream,
    Call,
    KeepAliveCall,
    Onward,
    StreamCall,
    WatchCall,
)
from net.etcd.credentials import Credentials, Unapplied, signed
from net.etcd.fast_decode import decode_put, decode_txn
from net.event_loop.driver import DriverInput
from net.http2.stream import Head, Kind
from net.observe.metrics import Metrics, RpcMetrics
from net.pb import rpc_pb2 as pb
from net.transport.boundary import FAILED, NO_BOUNDARY, Boundary, vital

TOKEN_WAIT_MS = 5_000
"""How long a request waits until this member has applied the login of its token."""
SHORT_TXN_BYTES_MAX = 16 << 10
"""As in etcd, a transaction is checked before its user, up to this size: 10 ms of work at most."""
HELD_MAX = 10_000
HELD_BYTES_MAX = 64 << 20
"""Limits of such requests together. Any client can make up a token that has to wait."""
CLIENT_VERSIONS_MAX = 64
"""Series of etcd_server_client_requests_total; further versions count as "other"."""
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


class Method:
    """One RPC method: the function that starts a request, and its metrics."""

    __slots__ = ("begin", "form", "metrics", "name")

    def __init__(
        self, name: str, begin: Callable[["Services", "Method", Call, bytes], None]
    ) -> None:
        self.name = name
        self.begin = begin
        self.form = _FORMS.get(name, Form.OTHER)
        self.metrics: RpcMetrics


class _Held(NamedTuple):
    """A request that waits for a login in the log."""

    log_index: int
    ends_ms: int
    call: Call
    again: Callable[[], None]
    size_bytes: int


class Services:
    """The handler that the codecs of all client connections call."""

    def __init__(
        self,
        metrics: Metrics,
        administration: Administration,
        *,
        txn_ops_max: int,
        watch_jitter_ms_max: int,
        lease_ttl_s_min: int = LEASE_TTL_S_MIN,
        bits: Callable[[int], int] = randbits,
        boundary: Boundary = NO_BOUNDARY,
    ) -> None:
        self.boundary = boundary
        self.inputs: list[DriverInput] = []
        self.now_ms = 0
        self.is_mute = False
        """Whether this member is a learner.

        It answers only Status, Snapshot, serializable reads.
        """
        self.misses_leader = False
        """Whether this member knows no leader.

        Requests with `hasleader` metadata then fail at once.
        """
        self.refusal: Failure | None = None
        """Why this member serves no data at all, if it does not; `refuse_clients` sets it."""
        self.parsed_bytes = 0
        """The size of the unusual transactions among `inputs`, which are slow to parse."""
        self.credentials: Credentials | None = None
        """Identifies clients while auth is enabled."""
        self._held: list[_Held] = []
        """Requests with tokens of logins that this member has not applied yet."""
        self._held_bytes = 0
        self._metrics = metrics
        self._administration = administration
        self._txn_ops_max = txn_ops_max
        self._txn_parts_max = txn_parts_max(txn_ops_max)
        self._watch_jitter_ms_max = watch_jitter_ms_max
        self._lease_ttl_s_min = lease_ttl_s_min
        self._bits = bits
        self.watch_calls: dict[WatchCall, None] = {}
        self.keepalive_calls: dict[KeepAliveCall, None] = {}
        self.stream_calls: dict[StreamCall, None] = {}
        self._series: dict[Call, concurrency.Series] = {}
        """Calls of Lock and Election under way."""
        self._is_leaving = False
        self.methods: Mapping[bytes, tuple[Kind, Method]] = self._table()

    def _table(self) -> dict[bytes, tuple[Kind, Method]]:
        table: dict[bytes, tuple[Kind, Method]] = {}
        for path, (kind, begin) in _PATHS.items():
            method = Method(path, begin)
            method.metrics = self._metrics.rpc[path]
            table[path.encode()] = (kind, method)
        return table

    # For the native module, which appends the usual requests to `inputs` itself.

    @property
    def passes_requests_on(self) -> bool:
        """Whether `request` gives every valid put, transaction and range to the core as it is."""
        return self.credentials is None and not (self.is_mute or self.misses_leader or self.refusal)

    def count_taken(self, head: Head[Method], count: int) -> None:
        """Count requests with equal headers as `request` would have."""
        method = head.method
        method.metrics.started += count
        method.metrics.received += count
        self._count_client("unary", head.headers, count)
        if method.begin is Services.range:
            self._metrics.range_total += count
        elif method.begin is Services.txn:
            self._metrics.txn_total += count

    # The codec's handler.

    def request(self, connection: AnyConnection, stream: AnyStream, message: bytes) -> None:
        """Start a unary or server-streaming request."""
        method: Method = stream.method
        metrics = method.metrics
        metrics.started += 1
        metrics.received += 1
        self._count_client("unary", stream.headers)
        call: Call
        if stream.kind is _UNARY:
            call = Call(connection, stream, metrics, connection.now_ms, message)
        else:
            began_ms = connection.now_ms
            call = StreamCall(connection, stream, metrics, began_ms, message, self.stream_calls)
        stream.state = call
        if self.refusal and method.name not in _DESPITE_REFUSAL:
            call.fail(self.refusal)
            return
        if self.is_mute and method.name not in _FOR_LEARNERS:
            call.fail(NOT_FOR_LEARNERS)
            return
        if self.misses_leader and _wants_leader(stream):
            call.fail(NO_LEADER)
            return
        if self._is_leaving and _is_endless(call):
            call.fail(STOPPED)
            return
        self._begin(method, call, message)

    def _begin(self, method: Method, call: Call, message: bytes) -> None:
        if self.boundary.run(call, self._dispatch, method, call, message) is FAILED:
            self.abort(call)

    @vital
    def abort(self, call: Call) -> None:
        """End a request with an internal error, and release what the member keeps for it."""
        # What it has left for the core may lack its user.
        self.inputs[:] = [each for each in self.inputs if getattr(each, "token", None) is not call]
        if (series := self._series.get(call)) is not None:
            series.abort()
        else:
            self._end(call)
            call.abort()

    def _dispatch(self, method: Method, call: Call, message: bytes) -> None:
        try:
            if self.credentials is None:
                method.begin(self, method, call, message)
            else:
                self._begin_as_user(method, call, message)
        except DecodeError as error:
            call.fail(_unreadable(error))

    def opened(self, connection: AnyConnection, stream: AnyStream) -> None:
        """Start a bidirectional stream: Watch or LeaseKeepAlive."""
        method: Method = stream.method
        method.metrics.started += 1
        self._count_client("stream", stream.headers)
        if self.is_mute or self._is_leaving or self.refusal:
            why = STOPPED if self._is_leaving else self.refusal or NOT_FOR_LEARNERS
            Call(connection, stream, method.metrics, connection.now_ms).fail(why)
        elif self.misses_leader and _wants_leader(stream):
            Call(connection, stream, method.metrics, connection.now_ms).fail(NO_LEADER)
        elif method.name == _WATCH:
            call = WatchCall(connection, stream, method.metrics, connection.now_ms)
            stream.state = call
            jitter_ms = self._bits(16) * self._watch_jitter_ms_max >> 16
            self.watch_calls[call] = None
            connection.open(stream)
            self.inputs.append(WatchOpened(call.watch_stream, jitter_ms, _wants_leader(stream)))
        else:
            renewals = KeepAliveCall(
                connection, stream, method.metrics, connection.now_ms, self.keepalive_calls
            )
            stream.state = renewals
            self.keepalive_calls[renewals] = None

    def _count_client(self, kind: str, headers: Mapping[bytes, bytes], count: int = 1) -> None:
        version = headers.get(b"client-api-version", b"unknown")
        counts = self._metrics.client_requests
        key = (kind, version[:16].decode("ascii", "replace"))
        if key not in counts and len(counts) >= CLIENT_VERSIONS_MAX:
            key = (kind, "other")
        counts[key] = counts.get(key, 0) + count

    def message(self, connection: AnyConnection, stream: AnyStream, message: bytes) -> None:
        """Handle one message of a bidirectional stream."""
        call = stream.state
        assert isinstance(call, WatchCall | KeepAliveCall), "INV-STREAM-STATE"
        call.metrics.received += 1
        if isinstance(call, KeepAliveCall):
            call.asked += 1
        self._take_message(call, message)

    def _take_message(self, call: WatchCall | KeepAliveCall, message: bytes) -> None:
        if self.boundary.run(call, self._dispatch_message, call, message) is FAILED:
            self.abort(call)

    def _dispatch_message(self, call: WatchCall | KeepAliveCall, message: bytes) -> None:
        who: Identity | Failure = ANONYMOUS
        if self.credentials is not None:
            found = self.credentials.identify(call.connection.owner, call.stream.headers)
            if isinstance(found, Unapplied):
                self._hold(found, call, partial(self._take_message, call, message), message)
                return
            who = found
        try:
            if isinstance(call, WatchCall):
                self._watch_message(call, message, who)
                return
            lease_id = pb.LeaseKeepAliveRequest.FromString(message).ID
        except DecodeError as error:
            self._end(call)
            call.fail(_unreadable(error))
            return
        if isinstance(who, Failure):
            call.fail(who)
        else:
            asked = QueryReceived(call, LeaseKeepAlive(lease_id))
            self.inputs.append(asked if self.credentials is None else signed(asked, who))

    # Requests while auth is enabled.

    def _begin_as_user(self, method: Method, call: Call, message: bytes) -> None:
        """Start a request for the user that its client is."""
        credentials, name = self.credentials, method.name
        if credentials is None or name in _OPEN_TO_ALL:
            method.begin(self, method, call, message)
            return
        who = credentials.identify(call.connection.owner, call.stream.headers)
        if isinstance(who, Unapplied):
            self._hold(who, call, partial(self._begin, method, call, message), message)
            return
        if name in _ADMINISTERED:
            if isinstance(who, Failure):
                call.fail(who)
            elif failure := credentials.refusal(who, is_root=name in _OF_ROOT):
                call.fail(failure)
            elif name in _CHANGING_MEMBERS:
                # Another member may have taken the right away: ask for the newest users first.
                then = Onward(call, partial(self._begin_member_change, method, message))
                self.inputs.append(signed(QueryReceived(then, RootBarrier()), who))
            else:
                method.begin(self, method, call, message)
        elif len(message) <= SHORT_TXN_BYTES_MAX or method.form is not Form.TXN:
            self._begin_signed(method, call, message, who)
        elif isinstance(who, Failure) or not who.name:
            call.fail(who if isinstance(who, Failure) else USER_EMPTY)
        elif credentials.keyless_refusal(who):
            # This member may lag behind a grant.
            again = partial(self._begin_long_txn, method, message, credentials, who)
            self.inputs.append(QueryReceived(Onward(call, again), Barrier()))
        else:
            self._begin_signed(method, call, message, who)

    def _begin_member_change(self, method: Method, message: bytes, call: Call, _: Answer) -> None:
        """Start a change of members, whose message is parsed only now that its user is root."""
        try:
            method.begin(self, method, call, message)
        except DecodeError as error:
            call.fail(_unreadable(error))

    def _begin_long_txn(
        self,
        method: Method,
        message: bytes,
        credentials: Credentials,
        who: Identity,
        call: Call,
        _: Answer,
    ) -> None:
        """Refuse a transaction unparsed if its user still may use no key; else start it anew."""
        if failure := credentials.keyless_refusal(who):
            call.fail(failure)
        else:
            # This turn may have disabled auth, and so ended the token.
            self.credentials = credentials if credentials.are_needed else None
            self._begin(method, call, message)

    def _begin_signed(
        self, method: Method, call: Call, message: bytes, who: Identity | Failure
    ) -> None:
        """Start a request, and add its user to what it gives to the core."""
        first = len(self.inputs)
        method.begin(self, method, call, message)
        given, self.inputs[first:] = self.inputs[first:], []
        for each in given:
            if isinstance(who, Failure):
                call.fail(who)
            elif not who.name:
                call.fail(USER_EMPTY)
            else:
                self.inputs.append(signed(each, who))

    def _hold(
        self, until: Unapplied, call: Call, again: Callable[[], None], message: bytes
    ) -> None:
        """Keep a request until this member has applied the login of its token."""
        if len(self._held) >= HELD_MAX or self._held_bytes >= HELD_BYTES_MAX:
            self._end(call)
            call.fail(TOO_MANY_REQUESTS)
            return
        size_bytes = len(message) + sum(map(len, chain(*call.stream.headers.items())))
        ends_ms = self.now_ms + TOKEN_WAIT_MS
        self._held.append(_Held(until.log_index, ends_ms, call, again, size_bytes))
        self._held_bytes += size_bytes

    def release(self, applied_index: int, now_ms: int) -> None:
        """Start the requests whose tokens are known now, and refuse those that waited too long."""
        held, self._held, self._held_bytes = self._held, [], 0
        for each in held:
            if each.call.over:
                continue
            if each.log_index <= applied_index:
                each.again()
            elif now_ms >= each.ends_ms:
                self._fail(each.call, INVALID_AUTH_TOKEN)
            else:
                self._held.append(each)
                self._held_bytes += each.size_bytes

    @property
    def is_holding(self) -> bool:
        """Whether requests wait for the login of their token."""
        return bool(self._held)

    def half_closed(self, connection: AnyConnection, stream: AnyStream) -> None:
        """Handle END_STREAM: pending lease keepalives are still answered, a watch continues."""
        call = stream.state
        if isinstance(call, KeepAliveCall):
            call.ended = True
            call.finish_if_done()

    def cancelled(self, connection: AnyConnection, stream: AnyStream) -> None:
        """Handle a request that the client has cancelled, or whose deadline has passed.

        A command stays on its way into the log: it may still be applied, without an answer.
        """
        call = stream.state
        assert isinstance(call, Call), "INV-STREAM-STATE"
        call.end()
        is_late = 0 < stream.deadline_ms <= connection.now_ms
        call.metrics.ended(DEADLINE_EXCEEDED if is_late else CANCELED, call.began_ms)
        if stream.method.name in _PROPOSING and call.metrics is not self._metrics.readonly_txn:
            self._metrics.proposals_failed_total += 1
        self._end(call)

    # Requests within a call of Lock or Election.

    def ask(self, path: str, call: Call, message: bytes) -> None:
        """Begin a request that a call makes for its client."""
        self._begin(self.methods[path.encode()][1], call, message)

    def open_watch(self, call: WatchCall, message: bytes) -> None:
        """Open a watch that a call makes for its client."""
        self.inputs.append(WatchOpened(call.watch_stream, 0))
        self._take_message(call, message)

    def close_watch(self, call: WatchCall) -> None:
        """Close it."""
        self.inputs.append(WatchClosed(call.watch_stream))

    def leave(self) -> None:
        """End all endless streams with a status, and refuse new ones from now on.

        The clients have received GOAWAY before. They reopen the streams on another member and miss
        no event, because etcd's client treats this status as a lost connection.
        """
        self._is_leaving = True
        watching_health = [each for each in self.stream_calls if _is_endless(each)]
        for call in (*self.watch_calls, *self.keepalive_calls, *watching_health, *self._series):
            self._fail(call, STOPPED)

    def refuse_clients(self, refusal: Failure | None) -> None:
        """End all streams and fail all requests but Status and the doctor's; None: serve again."""
        self.refusal = refusal
        if refusal is not None:
            streams = (*self.watch_calls, *self.keepalive_calls, *self.stream_calls, *self._series)
            for call in streams:
                self._fail(call, refusal)

    def end_leaderless(self) -> None:
        """End the streams that require a leader, after there has been none for too long.

        The core ends Watch streams itself, in order with their events.
        """
        for call in (*self.keepalive_calls, *self.stream_calls):
            if _wants_leader(call.stream):
                self._fail(call, NO_LEADER)

    def ended(self, call: WatchCall, failure: Failure) -> None:
        """End a Watch stream that the core has closed."""
        self.watch_calls.pop(call, None)
        self._fail(call, failure)

    def _fail(self, call: Call, failure: Failure) -> None:
        """End a request that is under way, on behalf of the member."""
        self._end(call)
        if self.boundary.run(call, call.fail, failure) is FAILED:
            self.abort(call)

    def _end(self, call: Call) -> None:
        if isinstance(call, WatchCall):
            if self.watch_calls.pop(call, call) is None:
                self.inputs.append(WatchClosed(call.watch_stream))
        elif (series := self._series.pop(call, None)) is not None:
            if self.boundary.run(call, series.cancelled) is FAILED:
                series.abort()
        elif isinstance(call, StreamCall):
            self.inputs.append(Abandoned(call))
            self._administration.ended(call)

    def _watch_message(self, call: WatchCall, message: bytes, who: Identity | Failure) -> None:
        request = pb.WatchRequest.FromString(message)
        kind = request.WhichOneof("request_union")
        stream = call.watch_stream
        if kind == "create_request":
            create = request.create_request
            filters = create.filters
            want = WatchCreate(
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
            self.inputs.append(WatchCreateReceived(stream, want, who))
        elif kind == "cancel_request":
            self.inputs.append(WatchCanceled(stream, request.cancel_request.watch_id))
        elif kind == "progress_request":
            self.inputs.append(WatchProgressReceived(stream))

    # Handlers of the unary methods.

    def range(self, method: Method, call: Call, message: bytes) -> None:
        """KV.Range."""
        query = decode.range_query(pb.RangeRequest.FromString(message))
        if failure := checks.check_range(query):
            call.fail(failure)
            return
        if self.is_mute and not query.serializable:
            call.fail(NOT_FOR_LEARNERS)
            return
        self._metrics.range_total += 1
        self.inputs.append(QueryReceived(call, query))

    def range_stream(self, method: Method, call: Call, message: bytes) -> None:
        """KV.RangeStream."""
        query = decode.range_query(pb.RangeRequest.FromString(message))
        if failure := checks.check_range_stream(query):
            call.fail(failure)
            return
        self.inputs.append(QueryReceived(call, RangeStream(query)))

    def put(self, method: Method, call: Call, message: bytes) -> None:
        """KV.Put."""
        command = decode_put(message)
        if command is None:
            command = decode.put_command(pb.PutRequest.FromString(message))
            if failure := checks.check_put(command):
                call.fail(failure)
                return
        self.inputs.append(
            new(CommandReceived, (call, command, len(message) + RAFT_ENVELOPE_BYTES))
        )

    def delete_range(self, method: Method, call: Call, message: bytes) -> None:
        """KV.DeleteRange."""
        command = decode.delete_command(pb.DeleteRangeRequest.FromString(message))
        if failure := checks.check_delete(command):
            call.fail(failure)
            return
        self.inputs.append(CommandReceived(call, command, len(message) + RAFT_ENVELOPE_BYTES))

    def txn(self, method: Method, call: Call, message: bytes) -> None:
        """KV.Txn. A read-only transaction does not enter the log."""
        command = decode_txn(message)
        if command is None:
            self.parsed_bytes += len(message)
            request, parts_max = pb.TxnRequest.FromString(message), self._txn_parts_max
            # A part takes two bytes at least.
            if len(message) > 2 * parts_max and decode.has_more_parts(request, parts_max):
                call.fail(TOO_MANY_OPS)
                return
            command = decode.txn_command(request)
            if failure := checks.check_txn(command, self._txn_ops_max):
                call.fail(failure)
                return
            if is_readonly(command):
                if call.stream.state is call:  # Not within a call of Lock or Election.
                    call.metrics = self._metrics.readonly_txn
                self._metrics.txn_total += 1
                self.inputs.append(QueryReceived(call, command))
                return
        self._metrics.txn_total += 1
        self.inputs.append(
            new(CommandReceived, (call, command, len(message) + RAFT_ENVELOPE_BYTES))
        )

    def compact(self, method: Method, call: Call, message: bytes) -> None:
        """KV.Compact."""
        request = pb.CompactionRequest.FromString(message)
        self.inputs.append(
            CommandReceived(call, Compact(request.revision, request.physical), len(message))
        )

    def lease_grant(self, method: Method, call: Call, message: bytes) -> None:
        """Lease.LeaseGrant. An id of 0 requests a random one, which is drawn here."""
        request = pb.LeaseGrantRequest.FromString(message)
        lease_id = request.ID or self._bits(62) + 1
        ttl_s = max(request.TTL, self._lease_ttl_s_min)
        self.inputs.append(CommandReceived(call, LeaseGrant(lease_id, ttl_s), len(message)))

    def lease_revoke(self, method: Method, call: Call, message: bytes) -> None:
        """Lease.LeaseRevoke."""
        request = pb.LeaseRevokeRequest.FromString(message)
        self.inputs.append(CommandReceived(call, LeaseRevoke(request.ID), len(message)))

    def lease_time_to_live(self, method: Method, call: Call, message: bytes) -> None:
        """Lease.LeaseTimeToLive."""
        request = pb.LeaseTimeToLiveRequest.FromString(message)
        self.inputs.append(QueryReceived(call, LeaseTimeToLive(request.ID, request.keys)))

    def lease_leases(self, method: Method, call: Call, message: bytes) -> None:
        """Lease.LeaseLeases."""
        pb.LeaseLeasesRequest.FromString(message)
        self.inputs.append(QueryReceived(call, LeaseLeases()))

    def alarm(self, method: Method, call: Call, message: bytes) -> None:
        """Maintenance.Alarm. Listing alarms does not enter the log."""
        request = pb.AlarmRequest.FromString(message)
        if request.action == pb.AlarmRequest.GET:
            self.inputs.append(QueryReceived(call, AlarmList(request.alarm)))
            return
        raised = request.action == pb.AlarmRequest.ACTIVATE
        if not raised and request.action != pb.AlarmRequest.DEACTIVATE:
            call.fail(UNKNOWN_ALARM_ACTION)
        elif not 0 <= request.alarm <= (max(AlarmKind) if raised else ALARM_KIND_MAX):
            call.fail(UNKNOWN_ALARM)
        else:
            command = AlarmSet(request.memberID, request.alarm, raised)
            self.inputs.append(CommandReceived(call, command, len(message)))

    def hash_kv(self, method: Method, call: Call, message: bytes) -> None:
        """Maintenance.HashKV: the hash of this member's own state, without contacting others."""
        request = pb.HashKVRequest.FromString(message)
        self.inputs.append(QueryReceived(call, HashKv(request.revision)))

    def administer(self, method: Method, call: Call, message: bytes) -> None:
        """Pass on a request that the member answers without the core."""
        self._administration.begin(method.name, call, message)

    def concur(self, method: Method, call: Call, message: bytes) -> None:
        """Begin a call of Lock or Election, which may wait for long."""
        if self._is_leaving:
            call.fail(STOPPED)
        else:
            concurrency.begin(self, method.name, call, message, self._series)

    def unused(self, method: Method, call: Call, message: bytes) -> None:
        """Never called: bidirectional methods start in `opened`."""
        raise AssertionError("INV-STREAM-STATE: a bidirectional method has no single request")


def _unreadable(error: DecodeError) -> Failure:
    return Failure(INTERNAL, f"grpc: error unmarshalling request: {error}")


def _is_endless(call: Call) -> bool:
    """Whether a server stream has no end of its own (Health.Watch)."""
    return call.stream.path == _HEALTH_WATCH


def _wants_leader(stream: AnyStream) -> bool:
    """Whether the client asks, with `hasleader` metadata, to be refused without a leader."""
    return stream.headers.get(b"hasleader") == b"true"


_UNARY = Kind.UNARY
_WATCH = "/etcdserverpb.Watch/Watch"
_KV = "/etcdserverpb.KV/"
_LEASE = "/etcdserverpb.Lease/"
_MAINTENANCE = "/etcdserverpb.Maintenance/"
_CLUSTER = "/etcdserverpb.Cluster/"
_AUTH = "/etcdserverpb.Auth/"
_DOCTOR = ("/trinepb.Doctor/Examine", "/trinepb.Doctor/CountHistory")
"""Trine's own methods. `Maintenance` finds out their user."""
_HEALTH = "/grpc.health.v1.Health/"
_HEALTH_WATCH = b"/grpc.health.v1.Health/Watch"

_FORMS = {_KV + "Put": Form.PUT, _KV + "Txn": Form.TXN, _KV + "Range": Form.RANGE}

_DESPITE_REFUSAL = frozenset((_MAINTENANCE + "Status", *_DOCTOR))
_FOR_LEARNERS = frozenset(
    (_KV + "Range", _MAINTENANCE + "Status", _MAINTENANCE + "Snapshot", *_DOCTOR)
)
"""The methods that etcd's learners answer; a range only if it is serializable."""

_CHANGING_MEMBERS = frozenset(
    _CLUSTER + name for name in ("MemberAdd", "MemberRemove", "MemberUpdate", "MemberPromote")
)
_OF_ROOT = _CHANGING_MEMBERS | {
    _MAINTENANCE + name for name in ("Defragment", "Hash", "Snapshot", "MoveLeader", "Downgrade")
}
"""Methods that the member answers itself, for the user root only."""
_ADMINISTERED = _OF_ROOT | {_MAINTENANCE + "Status", _CLUSTER + "MemberList"}
"""Methods that the member answers itself, for any user."""
_OPEN_TO_ALL = frozenset(
    (
        *(_HEALTH + name for name in ("Check", "List", "Watch")),
        _AUTH + "Authenticate",
        *concurrency.METHODS,
        *_DOCTOR,
    )
)
"""Methods for clients without a user. The requests of a lock or an election are checked each."""

_PROPOSING = frozenset(
    (
        *(_KV + name for name in ("Put", "DeleteRange", "Txn", "Compact")),
        *(_LEASE + name for name in ("LeaseGrant", "LeaseRevoke")),
    )
)
"""Unary methods whose requests enter the log, except read-only transactions."""


_Begin = Callable[[Services, Method, Call, bytes], None]

_PATHS: dict[str, tuple[Kind, _Begin]] = {
    _KV + "Range": (Kind.UNARY, Services.range),
    _KV + "RangeStream": (Kind.SERVER_STREAM, Services.range_stream),
    _KV + "Put": (Kind.UNARY, Services.put),
    _KV + "DeleteRange": (Kind.UNARY, Services.delete_range),
    _KV + "Txn": (Kind.UNARY, Services.txn),
    _KV + "Compact": (Kind.UNARY, Services.compact),
    _WATCH: (Kind.BIDI, Services.unused),
    _LEASE + "LeaseGrant": (Kind.UNARY, Services.lease_grant),
    _LEASE + "LeaseRevoke": (Kind.UNARY, Services.lease_revoke),
    _LEASE + "LeaseKeepAlive": (Kind.BIDI, Services.unused),
    _LEASE + "LeaseTimeToLive": (Kind.UNARY, Services.lease_time_to_live),
    _LEASE + "LeaseLeases": (Kind.UNARY, Services.lease_leases),
    _MAINTENANCE + "Alarm": (Kind.UNARY, Services.alarm),
    _MAINTENANCE + "Status": (Kind.UNARY, Services.administer),
    _MAINTENANCE + "Defragment": (Kind.UNARY, Services.administer),
    _MAINTENANCE + "Hash": (Kind.UNARY, Services.administer),
    _MAINTENANCE + "HashKV": (Kind.UNARY, Services.hash_kv),
    _MAINTENANCE + "Snapshot": (Kind.SERVER_STREAM, Services.administer),
    _MAINTENANCE + "MoveLeader": (Kind.UNARY, Services.administer),
    _MAINTENANCE + "Downgrade": (Kind.UNARY, Services.administer),
    _CLUSTER + "MemberAdd": (Kind.UNARY, Services.administer),
    _CLUSTER + "MemberRemove": (Kind.UNARY, Services.administer),
    _CLUSTER + "MemberUpdate": (Kind.UNARY, Services.administer),
    _CLUSTER + "MemberList": (Kind.UNARY, Services.administer),
    _CLUSTER + "MemberPromote": (Kind.UNARY, Services.administer),
    **{path: (Kind.UNARY, Services.administer) for path in (*AUTH_METHODS, *_DOCTOR)},
    **{
        path: (Kind.SERVER_STREAM if path in concurrency.STREAMS else Kind.UNARY, Services.concur)
        for path in concurrency.METHODS
    },
    _HEALTH + "Check": (Kind.UNARY, Services.administer),
    _HEALTH + "List": (Kind.UNARY, Services.administer),
    _HEALTH + "Watch": (Kind.SERVER_STREAM, Services.administer),
}
