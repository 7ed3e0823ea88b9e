"""A whole client port in memory: codec, services, loop, journal and store, without sockets.

The work of helper threads is done at the next turn; clients send HTTP/2 frames and grant their
windows. This module makes no reference cycles, so that any that are found are the port's.
"""

from pathlib import Path
from typing import Any

from google.protobuf import descriptor_pool
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass

from core.model.members import Member
from core.mvcc.state import put_member
from core.node import NodeConfig
from net.backup.saving import save_in_process
from net.disk import RealDisk
from net.etcd.client_port import ClientConnection, ClientPort
from net.etcd.cluster import Cluster
from net.etcd.encode import Encoder
from net.etcd.frontend import Frontend
from net.etcd.maintenance import Maintenance
from net.etcd.member_handle import MemberHandle
from net.etcd.services import Services
from net.event_loop.inbox import Inbox
from net.event_loop.member_loop import MemberLoop
from net.event_loop.store_buffer import Pace
from net.http2.limits import Http2Settings
from net.observe.slow_requests import SlowLog
from net.observe.telemetry import SILENT
from net.pb import rpc_pb2 as pb
from net.transport.boundary import NO_BOUNDARY, Boundary
from net.transport.http1 import Http1Request
from net.transport.listen import PeerInfo
from sim.environment.manual_loop import ManualHost
from tests.support.driver_world import CONFIG, DriverWorld
from tests.support.http2_client import (
    DATA,
    HEADERS,
    NO_TABLE,
    PREFACE,
    RST_STREAM,
    SETTINGS_ACK,
    WINDOW_UPDATE,
    block,
    fields,
    frame,
    frames,
    headers,
    prefixed,
    settings,
)

AUTH = "/etcdserverpb.Auth/"
KV = "/etcdserverpb.KV/"
LEASE = "/etcdserverpb.Lease/"
MAINTENANCE = "/etcdserverpb.Maintenance/"
CLUSTER = "/etcdserverpb.Cluster/"
WATCH = "/etcdserverpb.Watch/Watch"
KEEPALIVE = LEASE + "LeaseKeepAlive"
WINDOW_MAX = (1 << 31) - 1
MEMBER = Member(1, "me", ("http://127.0.0.1:2380",), ("http://127.0.0.1:2379",))
NEW_ID = 0x123


class GrpcWorld:
    """One member's client port, and its clients."""

    def __init__(
        self,
        directory: Path,
        config: NodeConfig = CONFIG,
        build: str = "",
        boundary: Boundary = NO_BOUNDARY,
    ) -> None:
        self.inner = DriverWorld(directory, config=config).lead()
        driver = self.inner.driver
        self.metrics = self.inner.driver.metrics
        encoder = Encoder(cluster_id=77, member_id=1)
        put_member(driver.node.state, MEMBER)
        inbox = Inbox()
        self.cluster = Cluster(
            driver.node, lambda: encoder.header(0), lambda urls: NEW_ID, self.metrics, inbox
        )
        self.maintenance = Maintenance(
            driver,
            self.cluster,
            encoder,
            SILENT,
            disk=RealDisk(),
            directory=str(directory),
            saving=save_in_process,
            build=build,
            inbox=inbox,
        )
        self.services = Services(
            self.metrics,
            self.maintenance,
            txn_ops_max=128,
            watch_jitter_ms_max=0,
            boundary=boundary,
            inbox=inbox,
        )
        self.maintenance.auth.passwords.boundary = boundary
        self.port = ClientPort(
            driver,
            self.services,
            encoder,
            settings=Http2Settings(),
            http=_NoHttp(),
            slow=SlowLog(SILENT, self.metrics, 1 << 30, 1 << 30),
        )
        self.handle = MemberHandle(self.services, self.maintenance, self.metrics, lambda: None)
        frontend = Frontend(driver, self.services, self.maintenance, self.port, self.handle)
        self.host = ManualHost(driver)
        self.loop = MemberLoop(driver, self.host, inbox, frontend)
        self.is_disk_slow = False
        """While true, no sync ends."""
        self.clients: list[Client] = []
        self.now_ms = self.inner.now_ms

    def connect(self, window: int = WINDOW_MAX) -> "Client":
        """Return a new connection after its handshake, with this window for each stream."""
        peer = PeerInfo("192.0.2.1:4000")
        client = Client(self, self.port.accepted(peer, self.now_ms), window)
        self.clients.append(client)
        return client

    def take_turn(self) -> int:
        """End the sync and the jobs under way, and take a turn; return when the next one is due."""
        if not self.is_disk_slow:
            self.host.finish_sync()
        while self.host.jobs:
            self.host.finish_job()
        return self.loop.turn(self.now_ms)

    def turn(self, after_ms: int = 1) -> None:
        """Take one turn, and deliver its output to the clients."""
        self.now_ms += after_ms
        self.take_turn()
        self.port.dirty.clear()
        for client in self.clients:
            client.hear()

    def tick(self) -> None:
        """Take a turn with a tick, in which the port notices what a test has done to the core."""
        self.turn(after_ms=Pace().idle_ms)

    def settle(self, turns: int = 8) -> None:
        """Take enough turns for a proposal to be synced, applied and answered."""
        for _ in range(turns):
            self.turn()

    def close(self) -> None:
        """End all connections, then the member."""
        for client in self.clients:
            client.leave()
        self.settle()
        self.loop.close()
        self.inner.close()


class Heard:
    """Everything that a client received on one stream."""

    def __init__(self) -> None:
        self.data = b""
        self.headers: dict[str, str] = {}
        self.trailers: dict[str, str] = {}
        self.reset: int | None = None

    @property
    def is_over(self) -> bool:
        """Whether the server has ended it."""
        return bool(self.trailers) or self.reset is not None

    def messages(self) -> list[bytes]:
        """The whole gRPC messages so far."""
        found: list[bytes] = []
        rest = self.data
        while len(rest) >= 5:
            size = int.from_bytes(rest[1:5], "big")
            if len(rest) < 5 + size:
                break
            found.append(rest[5 : 5 + size])
            rest = rest[5 + size :]
        return found

    @property
    def status(self) -> tuple[int, str]:
        """gRPC's code and text."""
        return int(self.trailers["grpc-status"]), self.trailers.get("grpc-message", "")


class Client:
    """A client with one connection; tests set how fast it reads."""

    def __init__(self, world: GrpcWorld, connection: ClientConnection, window: int) -> None:
        self.connection = connection
        self.streams: dict[int, Heard] = {}
        self.reads = True
        self.token = ""
        """Metadata that says who the client is."""
        self._world = world
        self._next_id = 1
        self.say(PREFACE, settings((4, window)), SETTINGS_ACK)
        self.grant(0, WINDOW_MAX - 65_535)
        self.say(headers(1, NO_TABLE + block(b"/none")), frame(RST_STREAM, 0, 1, b"\0" * 4))
        connection.take(1 << 20)

    def say(self, *chunks: bytes) -> None:
        """Send bytes."""
        for chunk in chunks:
            self.connection.feed(chunk, self._world.now_ms)
            while self.connection.has_more:
                self.connection.feed(b"", self._world.now_ms)

    def grant(self, stream_id: int, size: int) -> None:
        """Send a window update for a stream or the connection."""
        self.say(frame(WINDOW_UPDATE, 0, stream_id, size.to_bytes(4, "big")))

    def hear(self, limit: int = 1 << 30) -> None:
        """Receive the server's bytes, unless this client does not read."""
        while self.reads and (raw := self.connection.take(limit)):
            for seen in frames(raw):
                heard = self.streams.get(seen.stream_id)
                if heard is None:
                    continue
                if seen.kind == DATA:
                    heard.data += seen.payload
                elif seen.kind == HEADERS:
                    said = fields(seen.payload)
                    if seen.flags & 1:
                        heard.trailers = said
                    else:
                        heard.headers = said
                elif seen.kind == RST_STREAM:
                    heard.reset = int.from_bytes(seen.payload, "big")

    def begin(self, path: str, **more: Any) -> int:
        """Open a stream and return its id; `more` is for its header block."""
        self._next_id += 2
        if self.token:
            more["extra"] = [(b"token", self.token.encode()), *more.get("extra", ())]
        self.streams[self._next_id] = Heard()
        self.say(headers(self._next_id, block(path.encode(), **more)))
        return self._next_id

    def send(self, stream_id: int, message: Message | bytes, *, ended: bool = False) -> None:
        """Send one message."""
        data = message if isinstance(message, bytes) else message.SerializeToString()
        raw = prefixed(data)
        while len(raw) > 16_384:
            self.say(frame(DATA, 0, stream_id, raw[:16_384]))
            raw = raw[16_384:]
        self.say(frame(DATA, int(ended), stream_id, raw))

    def half_close(self, stream_id: int) -> None:
        """End this side of a stream."""
        self.say(frame(DATA, 1, stream_id))

    def reset(self, stream_id: int) -> None:
        """Cancel a stream."""
        self.say(frame(RST_STREAM, 0, stream_id, b"\0\0\0\x08"))

    def leave(self) -> None:
        """Lose the connection."""
        self.connection.eof()
        self.reads = False

    def ask(self, path: str, request: Message | bytes) -> Heard:
        """Send one request, and return everything received on its stream."""
        stream_id = self.begin(path)
        self.send(stream_id, request, ended=True)
        self._world.settle()
        return self.streams.pop(stream_id)

    def call(self, path: str, request: Message) -> Message:
        """Make a unary call that must succeed; return its answer."""
        heard = self.ask(path, request)
        assert heard.status == (0, ""), heard.status
        (message,) = heard.messages()
        return _response_of(path).FromString(message)

    def refused(self, path: str, request: Message | bytes) -> tuple[int, str]:
        """Make a call that must fail; return its code and text."""
        heard = self.ask(path, request)
        assert heard.status[0], "it was not refused"
        assert heard.messages() == []
        return heard.status

    def watch(self, request: pb.WatchCreateRequest) -> int:
        """Open a watch stream with one watcher; return its stream id."""
        stream_id = self.begin(WATCH)
        self.send(stream_id, pb.WatchRequest(create_request=request))
        self._world.settle()
        return stream_id

    def watched(self, stream_id: int) -> list[pb.WatchResponse]:
        """The messages of a watch stream so far."""
        return [pb.WatchResponse.FromString(m) for m in self.streams[stream_id].messages()]


def put(key: bytes, value: bytes = b"v", **more: bool | int) -> pb.PutRequest:
    """A put request."""
    return pb.PutRequest(key=key, value=value, **more)  # type: ignore[arg-type]  # by field


def _response_of(path: str) -> type[Message]:
    service, method = path[1:].split("/")
    described = descriptor_pool.Default().FindServiceByName(service).methods_by_name[method]
    return GetMessageClass(described.output_type)


class _NoHttp:
    """No HTTP but gRPC."""

    is_writing = False

    def answer(self, request: Http1Request, peer: PeerInfo) -> None:
        return None

    open_exchange = answer

    def pump(self) -> bool:
        return False
