"""A member without sockets, disk or threads, used by etcd's messages.

Services, loop, core and encoder are the shipped ones, on the simulator's model of a disk. Syncs end
at once, and long work is finished before the next request. It has the methods of
`tests.differential.endpoint.Endpoint`.
"""

from collections.abc import Callable
from typing import cast

from google.protobuf import descriptor_pool
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass

from core.model.errors import UNIMPLEMENTED, Failure
from core.mvcc.state import State
from core.node import Node, NodeConfig
from net.etcd.calls import AnyConnection, AnyStream, Call
from net.etcd.encode import Encoder
from net.etcd.services import Administration, Method, Services
from net.event_loop.driver import Driver
from net.http2.stream import Kind
from net.observe.metrics import Metrics
from net.pb import rpc_pb2
from net.raft.alone import engine_alone
from net.raft.replicator import LogBounds
from sim.environment.manual_loop import ManualLoop
from sim.tier_1.models import JournalModel, LogImage, Rows, StoreModel
from tests.differential.endpoint import Receiver
from tests.differential.trace import Refused

TICK_MS = 500
MESSAGE_BYTES_MAX = 1_572_864 + 512 * 1024
NOT_HERE = Failure(UNIMPLEMENTED, "a wire world has no such service")


class WireStream:
    """One call as the services see it: stream and connection in one object."""

    def __init__(self, kind: Kind, method: Method, receive: Callable[[bytes], None]) -> None:
        self.kind = kind
        self.owner = "a client:1"
        self.method = method
        self.state: object = None
        self.headers: dict[bytes, bytes] = {}
        self.queued_bytes = self.now_ms = self.deadline_ms = 0
        self.failure: Failure | None = None
        self._receive = receive

    def open(self, _: AnyStream) -> None:
        """Response headers: nothing to do."""

    def respond(self, _: AnyStream, message: bytes) -> None:
        self._receive(message)

    def respond_parts(self, _: AnyStream, parts: list[bytes], size: int) -> None:
        assert sum(map(len, parts)) == size
        self._receive(b"".join(parts))

    send = respond
    send_parts = respond_parts

    def finish(self, _: AnyStream) -> None:
        """The end of a stream: nothing to do."""

    def fail(self, _: AnyStream, code: int, text: str) -> None:
        self.failure = Failure(code, text)

    def both(self) -> tuple[AnyConnection, AnyStream]:
        """Return this as what the services' signatures name."""
        # The codec's classes are not asked for more than the methods above.
        return cast(AnyConnection, self), cast(AnyStream, self)


class NoMember:
    """A Maintenance service without functions."""

    def begin(self, method: str, call: Call, message: bytes) -> None:
        call.fail(NOT_HERE)

    def ended(self, call: Call) -> None:
        """Nothing was begun."""


class WireWorld:
    """One member that leads from the start; `make` makes its services."""

    def __init__(
        self,
        make: Callable[..., Services] = Services,
        administration: Administration | None = None,
    ) -> None:
        config = NodeConfig(
            member_id=1,
            origin=7,
            quota_bytes=1 << 40,
            request_bytes_max=1_572_864,
            fragment_bytes=MESSAGE_BYTES_MAX,
            progress_interval_ms=600_000,
        )
        self.node = Node(State(), config)
        self.now_ms = 0
        journal, store = JournalModel(LogImage()), StoreModel(Rows(), 1)
        driver = Driver(self.node, engine_alone(1, LogBounds()), journal, store, Metrics())
        self._loop = ManualLoop(driver, is_quick=lambda: True)
        self._services = make(
            driver.metrics, administration or NoMember(),
            txn_ops_max=128, watch_jitter_ms_max=0, inbox=self._loop.inbox,
        )  # fmt: skip
        self._encoder = Encoder(cluster_id=1, member_id=1)
        self._methods = {
            path.rsplit(b"/", 1)[1].decode(): found
            for path, found in self._services.methods.items()
            if path.startswith(b"/etcdserverpb.")
        }
        self.token = ""
        """The client's, in the metadata of its calls."""
        self._watch_streams: dict[int, WireStream] = {}
        self._take_turns()

    # -- the verbs of an endpoint

    def call(self, method: str, request: Message) -> Message | Refused:
        """Send a request, and return the answer. Chunks of a stream are merged."""
        size = request.ByteSize()
        if size > MESSAGE_BYTES_MAX:
            text = f"grpc: received message larger than max ({size} vs. {MESSAGE_BYTES_MAX})"
            return Refused(8, text)
        answers: list[bytes] = []
        kind, found = self._methods[method]
        stream = self._stream(kind, found, answers.append)
        connection, as_stream = stream.both()
        if kind is Kind.BIDI:
            self._services.opened(connection, as_stream)
            self._services.message(connection, as_stream, request.SerializeToString())
        else:
            self._services.request(connection, as_stream, request.SerializeToString())
        self._settle()
        if stream.failure is not None:
            return Refused(*stream.failure)
        if method == "RangeStream":
            whole = rpc_pb2.RangeResponse()
            for answer in answers:
                whole.MergeFrom(rpc_pb2.RangeStreamResponse.FromString(answer).range_response)
            return whole
        (answer,) = answers
        return _answer_kind(found.name).FromString(answer)

    def send(self, number: int, request: rpc_pb2.WatchRequest, receiver: Receiver) -> None:
        """Send on a watch stream; the first request begins it."""
        if number not in self._watch_streams:
            kind, found = self._methods["Watch"]

            def receive(message: bytes) -> None:
                receiver(rpc_pb2.WatchResponse.FromString(message))

            self._watch_streams[number] = self._stream(kind, found, receive)
            self._services.opened(*self._watch_streams[number].both())
        stream = self._watch_streams[number]
        self._services.message(*stream.both(), request.SerializeToString())
        self._settle()

    def close_stream(self, number: int) -> None:
        """End a watch stream, if it has begun."""
        stream = self._watch_streams.pop(number, None)
        if stream is not None:
            self._services.cancelled(*stream.both())
            self._settle()

    def open_streams(self) -> list[int]:
        """Return the numbers of the open watch streams."""
        return list(self._watch_streams)

    def wait(self, is_there: Callable[[], bool], deadline: float) -> bool:
        """Return whether the condition holds now: there is no later input here."""
        return is_there()

    def probe(self, revision: int, patience_s: float) -> None:
        """Nothing is ever behind here."""

    def _stream(self, kind: Kind, method: Method, receive: Callable[[bytes], None]) -> WireStream:
        stream = WireStream(kind, method, receive)
        if self.token:
            stream.headers[b"token"] = self.token.encode()
        return stream

    # -- time, and what follows from inputs

    def pass_time(self, now_ms: int) -> None:
        """Let time pass in steps that are too short to look like a paused machine."""
        while self.now_ms < now_ms:
            self.now_ms = min(self.now_ms + TICK_MS, now_ms)
            self._services.now_ms = self.now_ms
            self._settle()

    def _settle(self) -> None:
        self._take_turns()

    def _take_turns(self) -> None:
        loop = self._loop
        while True:
            loop.driver._background.scrub_pace.quiet_at_ms = 0  # No time passes between requests.
            io = loop.turn(self.now_ms)
            for call, answer in io.replies:
                if not call.over:
                    call.settle(self._encoder, answer)
            for stream, message in io.notices:
                stream.token.notify(self._encoder, message)
            loop.host.finish_all()
            if not (io.busy or loop.host.has_results or loop.inbox.inputs or self.node.has_work()):
                return


def _answer_kind(path: str) -> type[Message]:
    service, method = path.lstrip("/").split("/")
    found = descriptor_pool.Default().FindServiceByName(service).methods_by_name[method]
    return GetMessageClass(found.output_type)
