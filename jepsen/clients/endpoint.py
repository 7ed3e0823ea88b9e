"""Sends the clients' requests to members, through grpc's own client, which shares no product code.

Requests are sent once and never retried. Answers are converted to the simulator's types and posted
to the clients' thread. A lost connection is opened again within 0.1 s. An error whose code proves
that nothing was applied becomes `Failed`, every other one `Unknown`.
"""

import queue
import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Final, Protocol, cast

import grpc

from jepsen.clients.channels import open_channel
from net.pb import rpc_pb2 as pb
from sim.client_wire.words import (
    TARGETED,
    WATCH,
    cancel_request,
    progress_request,
    refusal,
    request,
    result,
    seen,
    watch_request,
)
from sim.histories.history import Seen, WatchSpec
from sim.histories.ops import Admin, Failed, Op, Range, Result, Unknown

Post = Callable[[Callable[[], None]], None]
Then = Callable[[Result], None]

OPTIONS: Final = (
    ("grpc.initial_reconnect_backoff_ms", 50),
    # The time limit of one attempt: on a busy machine, connecting takes more than 50 ms.
    ("grpc.min_reconnect_backoff_ms", 1_000),
    ("grpc.max_reconnect_backoff_ms", 100),
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.max_receive_message_length", -1),
    ("grpc.max_send_message_length", -1),
    ("grpc.enable_retries", 0),
    # Detects a peer behind a partition, where no connection is ever refused.
    ("grpc.keepalive_time_ms", 5_000),
    ("grpc.keepalive_timeout_ms", 3_000),
    ("grpc.http2.max_pings_without_data", 0),
    # Connections to members never go through a proxy from the environment.
    ("grpc.enable_http_proxy", 0),
)
STATUS: Final = "/etcdserverpb.Maintenance/Status"
SNAPSHOT: Final = "/etcdserverpb.Maintenance/Snapshot"
CANCELLED: Final = 1
LARGE: Final = 1_000


class Answer(Protocol):
    """The part of grpc's future that is used here."""

    def result(self) -> bytes: ...

    def code(self) -> grpc.StatusCode: ...

    def details(self) -> str | None: ...

    def cancel(self) -> object: ...

    def add_done_callback(self, call: Callable[["Answer"], None], /) -> object: ...


class Bytes(Protocol):
    """Messages of a stream, until it ends or is cancelled; raises grpc.RpcError on an error."""

    def __iter__(self) -> Iterator[bytes]: ...

    def cancel(self) -> object: ...


class Unary(Protocol):
    """A unary method."""

    def __call__(self, data: bytes, /, *, timeout: float) -> bytes: ...

    def future(self, data: bytes, /, *, timeout: float) -> Answer: ...


class Streaming(Protocol):
    """A bidirectional streaming method."""

    def __call__(self, asked: Iterator[bytes], /, *, wait_for_ready: bool) -> Bytes: ...


class Downloading(Protocol):
    """A server-streaming method."""

    def __call__(self, asked: bytes, /, *, timeout: float) -> Bytes: ...


class Member:
    """One member, with a connection for requests and another one for watches."""

    def __init__(self, endpoint: str) -> None:
        self.endpoint = endpoint
        self._calls = open_channel(endpoint, (*OPTIONS, ("trine.channel", 0)))
        self._streams = open_channel(endpoint, (*OPTIONS, ("trine.channel", 1)))
        self._methods: dict[str, Unary] = {}

    def method(self, path: str) -> Unary:
        """Return a method that is called with one message.

        LeaseKeepAlive works too: a stream with one message looks like a unary request on the wire.
        """
        found = self._methods.get(path)
        if found is None:
            found = self._methods[path] = cast(Unary, self._calls.unary_unary(path))
        return found

    def watches(self) -> Streaming:
        """Return the Watch method."""
        return cast(Streaming, self._streams.stream_stream(WATCH))

    def downloads(self, path: str) -> Downloading:
        """Return a server-streaming method."""
        return cast(Downloading, self._streams.unary_stream(path))

    def ask(self, op: Op, deadline_s: float) -> Result:
        """Send a request and wait.

        The result is Unknown on a timeout, or if it may have been applied.
        """
        path, data = request(op)
        try:
            answer = self.method(path)(data, timeout=deadline_s)
        except grpc.RpcError as error:
            return refusal(_code(error.code()), str(error.details()))
        except ValueError as error:
            # The channel was closed at the end of the run.
            return Unknown(str(error))
        return result(op, [answer])

    def status(self, timeout_s: float = 1.0) -> pb.StatusResponse | None:
        """Return the member's Status; None if it does not answer in time."""
        try:
            return pb.StatusResponse.FromString(self.method(STATUS)(b"", timeout=timeout_s))
        except grpc.RpcError:
            return None

    def close(self) -> None:
        """Close the connections."""
        self._calls.close()
        self._streams.close()


class GrpcEndpoint:
    """Implements `clients.Endpoint` with grpc. `post` runs a call in the clients' thread."""

    def __init__(self, endpoints: Sequence[str], post: Post) -> None:
        self.members = [Member(endpoint) for endpoint in endpoints]
        self._post = post
        self._ids: dict[int, int] = {}
        self._threads: list[threading.Thread] = []
        self._streams: set[GrpcStream] = set()

    def ask(self, member: int, op: Op, deadline_ms: int, then: Then) -> None:
        """Send a request; `then` gets the result in the clients' thread."""
        if isinstance(op, Admin) and op.what in TARGETED:
            number = self._ids.get(op.target)
            if number is None:
                outcome = Failed(f"the id of member {op.target} is unknown")
                self._post(partial(then, outcome))
                return
            op = op._replace(target=number)
        path, data = request(op)
        if path == SNAPSHOT or (isinstance(op, Range) and op.stream):
            self._begin(partial(self._download, member, op, deadline_ms, then))
            return

        def done(answer: Answer) -> None:
            outcome = _told(op, answer)
            self._post(partial(then, outcome))

        method = self.members[member].method(path)
        method.future(data, timeout=deadline_ms / 1000).add_done_callback(done)

    def watch(self, member: int, spec: WatchSpec, sink: Callable[[Seen], None]) -> "GrpcStream":
        """Open a watch; `sink` gets its messages in the clients' thread."""
        stream = GrpcStream(self.members[member], spec, sink, self._post, self._streams.discard)
        self._streams.add(stream)
        self._begin(stream.read)
        return stream

    def learn_ids(self) -> None:
        """Ask every member for its id. One that does not answer keeps its last known id.

        Blocks.
        """
        for number, member in enumerate(self.members):
            answer = member.status()
            if answer is not None:
                self._ids[number] = answer.header.member_id

    def close(self) -> None:
        """Cancel all streams, close the connections and wait for the reading threads."""
        for stream in list(self._streams):
            stream()
        for member in self.members:
            member.close()
        for thread in self._threads:
            thread.join(timeout=5)

    def _begin(self, work: Callable[[], None]) -> None:
        self._threads = [each for each in self._threads if each.is_alive()]
        thread = threading.Thread(target=work, name="stream", daemon=True)
        self._threads.append(thread)
        thread.start()

    def _download(self, member: int, op: Op, deadline_ms: int, then: Then) -> None:
        """Read a server stream to its end, in a thread of its own."""
        path, data = request(op)
        try:
            parts = self.members[member].downloads(path)(data, timeout=deadline_ms / 1000)
            answer = result(op, list(parts))
        except grpc.RpcError as error:
            answer = refusal(_code(error.code()), str(error.details()))
        except ValueError as error:
            answer = Unknown(str(error))
        self._post(partial(then, answer))


class GrpcStream:
    """Implements `clients.Stream`: a watch stream, read by its own thread."""

    def __init__(
        self,
        member: Member,
        spec: WatchSpec,
        sink: Callable[[Seen], None],
        post: Post,
        gone: Callable[["GrpcStream"], None],
    ) -> None:
        self._spec = spec
        self._sink = sink
        self._post = post
        self._gone = gone
        self._member = member
        self._asked: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
        self._over = threading.Event()
        self._slow_ms = 0
        self.is_shared = False
        self._is_canceled = False
        self._call: Bytes | None = None
        self._asked.put(watch_request(spec))

    def __call__(self) -> None:
        """Close the stream; no further events are reported."""
        self._over.set()
        self._asked.put(None)
        if self._call is not None:
            self._call.cancel()

    def slow(self, ms: int) -> None:
        """Pause reading for this long after the next message."""
        self._slow_ms = ms

    def ask_progress(self) -> None:
        """Send a progress request."""
        self._asked.put(progress_request())

    def create(self, spec: WatchSpec) -> None:
        """Request another watch on this stream."""
        self._asked.put(watch_request(spec))

    def cancel(self, watch_id: int) -> None:
        """Cancel one watch of this stream."""
        self._asked.put(cancel_request(watch_id))

    def read(self) -> None:
        """Read until the stream ends. Runs in a thread of its own."""
        why = "it ended"
        try:
            self._call = self._member.watches()(self._requests(), wait_for_ready=False)
            if self._over.is_set():
                self._call.cancel()
            for data in self._call:
                if self._over.is_set():
                    break
                message = share_large_values(seen(data, 0))
                self._post(partial(self._tell, message))
                if self._slow_ms:
                    self._over.wait(self._slow_ms / 1000)
                    self._slow_ms = 0
        except grpc.RpcError as error:
            why = f"{error.code()}: {error.details()}"
        except ValueError as error:
            # The channel was closed at the end of the run.
            why = str(error)
        self._post(partial(self._tell, Seen(0, "lost", 0, reason=why)))
        self()
        self._post(partial(self._gone, self))

    def _tell(self, message: Seen) -> None:
        if self._is_canceled:
            return
        if message.kind == "canceled" and not self.is_shared:
            self._is_canceled = True
            self()
        if not self._over.is_set() or self.is_shared or message.kind in ("lost", "canceled"):
            self._sink(message)

    def _requests(self) -> Iterator[bytes]:
        while (data := self._asked.get()) is not None:
            yield data


def _told(op: Op, answer: Answer) -> Result:
    """Convert grpc's answer to the simulator's result."""
    try:
        data = answer.result()
    except (grpc.RpcError, grpc.FutureCancelledError):
        return refusal(_code(answer.code()), str(answer.details()))
    return result(op, [data])


def _code(code: grpc.StatusCode) -> int:
    number: int = code.value[0]
    return number


def share_large_values(message: Seen) -> Seen:
    """Share one copy of each large value between all witnesses that receive it."""
    if not any(len(event.kv.value) > LARGE for event in message.events):
        return message
    return message._replace(
        events=tuple(
            event._replace(kv=event.kv._replace(value=sys.intern(event.kv.value)))
            for event in message.events
        )
    )
