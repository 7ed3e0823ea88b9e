"""The gRPC services of etcd's API: `Services` turns requests into inputs for the core.

A request passes `net.etcd.gate`, then `net.etcd.user_checks` if auth is enabled, and reaches the
handler that its row in `net.pb.rpcs` names.
"""

from collections.abc import Callable, Mapping
from functools import partial
from secrets import randbits

from google.protobuf.message import DecodeError

from core.auth.permissions import ANONYMOUS, Identity
from core.events.inputs import (
    QueryReceived,
    WatchClosed,
    WatchOpened,
)
from core.model.errors import (
    CANCELED,
    DEADLINE_EXCEEDED,
    Failure,
)
from core.model.limits import LEASE_TTL_S_MIN, txn_parts_max
from core.model.operations import (
    LeaseKeepAlive,
)
from net.etcd import batches, handlers
from net.etcd.batches import BatchCall
from net.etcd.calls import (
    AnyConnection,
    AnyStream,
    Call,
    KeepAliveCall,
    StreamCall,
    WatchCall,
)
from net.etcd.credentials import Unapplied, signed
from net.etcd.gate import Gate, wants_leader
from net.etcd.handlers import (
    RAFT_ENVELOPE_BYTES as RAFT_ENVELOPE_BYTES,
    Administration as Administration,
    Form,
    Method as Method,
    Settings,
    unreadable,
    watch_input,
)
from net.etcd.open_calls import OpenCalls
from net.etcd.user_checks import UserChecks
from net.event_loop.inbox import Inbox
from net.http2.stream import Head, Kind
from net.observe.metrics import Metrics
from net.pb import rpc_pb2 as pb
from net.pb.rpcs import RPCS
from net.transport.boundary import FAILED, NO_BOUNDARY, Boundary, Entrance

CLIENT_VERSIONS_MAX = 64
"""Series of etcd_server_client_requests_total; further versions count as "other"."""
_UNARY, _RANGE, _TXN = Kind.UNARY, Form.RANGE, Form.TXN
"""A global costs less than an attribute of an enum (hot path)."""
_WATCH = "/etcdserverpb.Watch/Watch"
_Bidirectional = WatchCall | KeepAliveCall | BatchCall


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
        inbox: Inbox | None = None,
    ) -> None:
        self.boundary = boundary
        self.inputs = (inbox or Inbox()).inputs
        self.parsed_bytes = 0
        """Bytes of the transactions that protobuf had to parse in this turn, which is slow."""
        self.now_ms = 0
        self.metrics = metrics
        self.administration = administration
        self.settings = Settings(
            txn_ops_max, txn_parts_max(txn_ops_max), lease_ttl_s_min, watch_jitter_ms_max, bits
        )
        self.gate = Gate()
        self.calls: OpenCalls = OpenCalls(self, lambda call: administration.ended(call))
        self.users: UserChecks = UserChecks(self)
        self.methods: Mapping[bytes, tuple[Kind, Method]] = _methods(metrics)

    # For the native module, which appends the usual requests to `inputs` itself.

    @property
    def passes_requests_on(self) -> bool:
        """Whether `request` gives every valid put, transaction and range to the core as it is.

        While auth is enabled that holds for those whose user `user_of` names.
        """
        gate = self.gate
        awaits = gate.awaits_revision or gate.awaits_vote
        return not (gate.is_learner or gate.misses_leader or gate.refusal or awaits)

    def user_of(self, connection: AnyConnection, head: Head[Method]) -> Identity | None:
        """Return the user of requests with these headers; None if `request` has to see them."""
        credentials = self.users.credentials
        if credentials is None:
            return None
        who = self.boundary.run(Entrance.GRPC, credentials.identify, connection.owner, head.headers)
        return who if type(who) is Identity and who.name else None

    def count_taken(self, head: Head[Method], count: int) -> None:
        """Update the metrics for `count` requests with the same headers, as `request` does."""
        method, metrics = head.method, self.metrics
        method.metrics.started += count
        method.metrics.received += count
        _count_client(metrics, "unary", head.headers, count)
        if method.form is _RANGE:
            metrics.range_total += count
        elif method.form is _TXN:
            metrics.txn_total += count

    # The codec's handler.

    def request(self, connection: AnyConnection, stream: AnyStream, message: bytes) -> None:
        """Start a unary or server-streaming request."""
        method: Method = stream.method
        metrics = method.metrics
        metrics.started += 1
        metrics.received += 1
        _count_client(self.metrics, "unary", stream.headers)
        call: Call
        if stream.kind is _UNARY:
            call = Call(connection, stream, metrics, connection.now_ms, message)
        else:
            began_ms = connection.now_ms
            call = StreamCall(connection, stream, metrics, began_ms, message, self.calls.streams)
        stream.state = call
        if refusal := self.gate.refusal_of(method.rpc, stream):
            call.fail(refusal)
        else:
            self._begin(method, call, message)

    def _begin(self, method: Method, call: Call, message: bytes) -> None:
        if self.boundary.run(call, self._dispatch, method, call, message) is FAILED:
            self.abort(call)

    def _dispatch(self, method: Method, call: Call, message: bytes) -> None:
        try:
            if self.users.credentials is None:  # hot path
                method.begin(self, method, call, message)
            else:
                self.users.begin(method, call, message)
        except DecodeError as error:
            call.fail(unreadable(error))

    def opened(self, connection: AnyConnection, stream: AnyStream) -> None:
        """Start a bidirectional stream: Watch, WriteBatch or LeaseKeepAlive."""
        method: Method = stream.method
        metrics, now_ms = method.metrics, connection.now_ms
        metrics.started += 1
        _count_client(self.metrics, "stream", stream.headers)
        if refusal := self.gate.refusal_of(method.rpc, stream):
            Call(connection, stream, metrics, now_ms).fail(refusal)
        elif method.name == _WATCH:
            stream.state = call = WatchCall(connection, stream, metrics, now_ms)
            jitter_ms = self.settings.bits(16) * self.settings.watch_jitter_ms_max >> 16
            self.calls.watches[call] = None
            connection.open(stream)
            self.inputs.append(WatchOpened(call.watch_stream, jitter_ms, wants_leader(stream)))
        elif method.name == batches.PATH:
            stream.state = BatchCall(connection, stream, metrics, now_ms, self.calls.batches)
        else:
            keepalives = self.calls.keepalives
            stream.state = renewals = KeepAliveCall(connection, stream, metrics, now_ms, keepalives)
            keepalives[renewals] = None

    def message(self, connection: AnyConnection, stream: AnyStream, message: bytes) -> None:
        """Handle one message of a bidirectional stream."""
        call = stream.state
        assert isinstance(call, _Bidirectional), "INV-STREAM-STATE"
        call.metrics.received += 1
        if isinstance(call, KeepAliveCall):
            call.asked += 1
        elif isinstance(call, BatchCall):
            call.unread.append(message)
        self._take_message(call, message)

    def _take_message(self, call: _Bidirectional, message: bytes) -> None:
        if self.boundary.run(call, self._dispatch_message, call, message) is FAILED:
            self.abort(call)

    def _dispatch_message(self, call: _Bidirectional, message: bytes) -> None:
        who: Identity | Failure = ANONYMOUS
        if self.users.credentials is not None:
            found = self.users.credentials.identify(call.connection.owner, call.stream.headers)
            if isinstance(found, Unapplied):
                self.users.hold(found, call, partial(self._take_message, call, message), message)
                return
            who = found
        try:
            if isinstance(call, WatchCall):
                if (given := watch_input(call, message, who)) is not None:
                    self.inputs.append(given)
                return
            if isinstance(call, BatchCall):
                self._take_part(call, who)
                return
            lease_id = pb.LeaseKeepAliveRequest.FromString(message).ID
        except DecodeError as error:
            self.calls.release(call)
            call.fail(unreadable(error))
            return
        if isinstance(who, Failure):
            call.fail(who)
        else:
            asked = QueryReceived(call, LeaseKeepAlive(lease_id))
            self.inputs.append(asked if self.users.credentials is None else signed(asked, who))

    def _take_part(self, call: BatchCall, who: Identity | Failure) -> None:
        """Read the oldest unread message of a write batch, if its user is root."""
        message, credentials = call.unread.popleft(), self.users.credentials
        if call.is_complete:
            return  # An error would tell the client that nothing is written.
        if credentials is not None and isinstance(who, Identity):
            who = credentials.refusal(who, is_root=True) or who
        taken = who if isinstance(who, Failure) else self.gate.refusal or call.take(message, who)
        if isinstance(taken, Failure):
            call.fail(taken)
        elif taken is not None:
            self.inputs.append(QueryReceived(call, taken))
        else:
            call.fail_if_cut_short()

    def half_closed(self, connection: AnyConnection, stream: AnyStream) -> None:
        """Handle END_STREAM: pending lease keepalives are still answered, a watch continues."""
        call = stream.state
        if isinstance(call, KeepAliveCall):
            call.ended = True
            call.finish_if_done()
        elif isinstance(call, BatchCall):
            call.ended = True
            call.fail_if_cut_short()

    def cancelled(self, connection: AnyConnection, stream: AnyStream) -> None:
        """Handle a request that the client has cancelled, or whose deadline has passed.

        A command stays on its way into the log: it may still be applied, without an answer.
        """
        call = stream.state
        assert isinstance(call, Call), "INV-STREAM-STATE"
        call.end()
        is_late = 0 < stream.deadline_ms <= connection.now_ms
        call.metrics.ended(DEADLINE_EXCEEDED if is_late else CANCELED, call.began_ms)
        if stream.method.rpc.proposes and call.metrics is not self.metrics.readonly_txn:
            self.metrics.proposals_failed_total += 1
        self.calls.release(call)

    # Requests within a call of Lock or Election.

    def ask(self, path: str, call: Call, message: bytes) -> None:
        """Begin a request that a call makes for its client."""
        self._begin(self.methods[path.encode()][1], call, message)

    def open_watch(self, call: WatchCall, message: bytes) -> None:
        """Open a watch that a call makes for its client."""
        self.inputs.append(WatchOpened(call.watch_stream, 0))
        self._take_message(call, message)

    def close_watch(self, call: WatchCall) -> None:
        """Close a watch of `open_watch`."""
        self.inputs.append(WatchClosed(call.watch_stream))

    # For the member's loop.

    @property
    def is_holding(self) -> bool:
        """Whether requests wait for the login of their token."""
        return bool(self.users.held)

    def release(self, applied_index: int, now_ms: int) -> None:
        """Start the requests whose tokens are known now, and refuse those that waited too long."""
        self.users.release(applied_index, now_ms)

    def leave(self) -> None:
        """End all endless streams with a status, and refuse new ones from now on.

        The clients have received GOAWAY before. They reopen the streams on another member and miss
        no event, because etcd's client treats this status as a lost connection.
        """
        self.gate.is_leaving = True
        self.calls.stop_endless()

    def refuse_clients(self, refusal: Failure | None) -> None:
        """End all streams and fail all requests but Status and the doctor's; None: serve again."""
        self.gate.refusal = refusal
        if refusal is not None:
            self.calls.fail_all(refusal)

    def end_leaderless(self) -> None:
        """End the streams that require a leader, after there has been none for too long."""
        self.calls.fail_leaderless()

    def ended(self, call: WatchCall, failure: Failure) -> None:
        """End a Watch stream that the core has closed."""
        self.calls.watches.pop(call, None)
        self.calls.fail(call, failure)

    def abort(self, call: Call) -> None:
        """End a request with an internal error, and release what the member keeps for it."""
        self.calls.abort(call)


def _methods(metrics: Metrics) -> dict[bytes, tuple[Kind, Method]]:
    table: dict[bytes, tuple[Kind, Method]] = {}
    for path, rpc in RPCS.items():
        method = Method(path, getattr(handlers, rpc.handler))
        method.metrics = metrics.rpc[path]
        table[path.encode()] = (rpc.kind, method)
    return table


def _count_client(
    metrics: Metrics, kind: str, headers: Mapping[bytes, bytes], count: int = 1
) -> None:
    version = headers.get(b"client-api-version", b"unknown")
    counts = metrics.client_requests
    key = (kind, version[:16].decode("ascii", "replace"))
    if key not in counts and len(counts) >= CLIENT_VERSIONS_MAX:
        key = (kind, "other")
    counts[key] = counts.get(key, 0) + count
