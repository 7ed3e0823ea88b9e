"""Simulated clients' connections: operations and watches over real gRPC bytes.

Each member has a few connections that all clients share, like gRPC channels. A lost connection is
replaced at the next call. Each operation gets exactly one result: from the member, from the end of
the connection, or at its deadline. The last two give `Unknown`, unless the connection was never
established: then no member got the request, and it has certainly failed.
"""

from collections.abc import Callable
from functools import partial
from typing import Protocol

from attrs import define, field

from sim.client_wire.codes import UNAVAILABLE, UNTAKEN
from sim.client_wire.http2 import Http2Client, Sink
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
from sim.environment.streams import End
from sim.environment.world import World
from sim.histories.history import Seen, WatchSpec
from sim.histories.ops import NO_CONNECTION, Admin, Op, Result, Unknown

ROOT = "root"
"""The user of all clients that do not name another. It may do everything."""
DEADLINE_MARGIN_MS = 50
"""The member gets a deadline that is this much later, so that the client's own deadline comes
first."""
CHANNELS = 2
"""Number of connections to one member for calls, and again for watches."""
RECV_BYTES = 64 << 10
KEEPALIVE_MS = 3_000
"""After this long without a response on a connection with open calls, the client sends a ping.

A connection that was not established by then is closed.
"""
KEEPALIVE_TIMEOUT_MS = 1_500
NO_LEADER = "etcdserver: no leader"
"""The error that ends a stream which requires a leader, after the cluster had none for too long."""

Inspect = Callable[[list[bytes]], None]
"""Gets the responses of a call that has succeeded."""
Then = Callable[[Result], None]


class Dial(Protocol):
    """Connects a client's machine to a member."""

    def __call__(self, member: int, address: str, user: str) -> End:
        """Begin a connection from an address, with a certificate that has the user's name.

        An error shows later if the member does not listen.
        """
        ...


class Channel:
    """One connection with an HTTP/2 client."""

    def __init__(self, world: World, end: End, address: str) -> None:
        self._world = world
        self._heard_us = world.now_us
        self._has_stood = False
        self.http2 = Http2Client()
        self.address = address
        self.is_lost = False
        self._end = end
        self._unsent = b""
        end.changed = self._changed
        world.after(KEEPALIVE_MS, self._look)

    @property
    def is_usable(self) -> bool:
        """Whether a new call can begin here."""
        return not self.is_lost and not self.http2.is_going

    def flush(self) -> None:
        """Send as much as the connection accepts."""
        if self.is_lost:
            return
        try:
            while data := self._unsent or self.http2.take():
                size = self._end.send(data)
                self._unsent = data[size:]
                if not size:
                    break
        except ConnectionResetError as error:
            self._lose(str(error))

    def close(self) -> None:
        """Close the connection."""
        if not self.is_lost:
            self._end.abort()
            self._lose("the client closed the connection")

    def _changed(self) -> None:
        try:
            while (data := self._end.recv(RECV_BYTES)) is not None:
                if not data:
                    self._lose("the member closed the connection")
                    return
                self._heard_us = self._world.now_us
                self._has_stood = True
                self.http2.feed(data)
        except ConnectionResetError as error:
            self._lose(str(error))
            return
        self.flush()
        if self.http2.is_going and not len(self.http2):
            self.close()

    def _look(self) -> None:
        """Check regularly whether the member still responds."""
        if self.is_lost:
            return
        if not self._has_stood:
            self.close()
        elif len(self.http2) and self._world.now_us - self._heard_us >= KEEPALIVE_MS * 1000:
            self.http2.ping()
            self.flush()
            self._world.after(KEEPALIVE_TIMEOUT_MS, partial(self._judge, self._heard_us))
        else:
            self._world.after(KEEPALIVE_MS, self._look)

    def _judge(self, heard_us: int) -> None:
        if self._heard_us == heard_us:
            self.close()
        else:
            self._look()

    def _lose(self, reason: str) -> None:
        reason = self._end.error or reason
        if not self.is_lost:
            self.is_lost = True
            never_stood = self._end.error == NO_CONNECTION
            self._end.close()
            self.http2.lost(reason, code=UNTAKEN if never_stood else UNAVAILABLE)


@define(eq=False)
class _Asked:
    """An open operation."""

    op: Op
    then: Then | None
    answers: list[bytes] = field(factory=list[bytes])
    inspect: Inspect | None = None

    def message(self, data: bytes) -> None:
        self.answers.append(data)

    def ended(self, code: int, text: str) -> None:
        if code == 0 and self.inspect is not None:
            self.inspect(self.answers)
        self.settle(result(self.op, self.answers) if code == 0 else refusal(code, text))

    def settle(self, told: Result) -> None:
        """Report the result. Later results are ignored."""
        then, self.then = self.then, None
        if then is not None:
            then(told)


class WatchStream:
    """A watch stream. Calling it closes the stream."""

    def __init__(self, world: World, channel: Channel, sink: Callable[[Seen], None]) -> None:
        self._world = world
        self._channel = channel
        self._sink: Callable[[Seen], None] | None = sink
        self._stream_id = 0
        self.is_shared = False

    def begin(self, spec: WatchSpec, *, wants_leader: bool) -> None:
        """Create the watcher."""
        if self._channel.is_lost:
            # The connection was closed between its selection and this call.
            self.ended(UNAVAILABLE, "the connection was lost")
            return
        http2 = self._channel.http2
        self._stream_id = http2.call(WATCH, self, wants_leader=wants_leader)
        http2.send(self._stream_id, watch_request(spec))
        self._channel.flush()

    def __call__(self) -> None:
        """Close the watch. Nothing is reported after that."""
        self._sink = None
        self._channel.http2.cancel(self._stream_id)
        self._channel.flush()

    def slow(self, ms: int) -> None:
        """Read nothing for `ms`."""
        self._channel.http2.slow(self._stream_id, True)
        self._world.after(ms, self._read_on)

    def ask_progress(self) -> None:
        """Request a progress notification."""
        self._send(progress_request())

    def create(self, spec: WatchSpec) -> None:
        """Request another watch on this stream."""
        self._send(watch_request(spec))

    def cancel(self, watch_id: int) -> None:
        """Cancel one watch of this stream."""
        self._send(cancel_request(watch_id))

    def _send(self, message: bytes) -> None:
        self._channel.http2.send(self._stream_id, message)
        self._channel.flush()

    def message(self, data: bytes) -> None:
        """Report a response to the watch's sink."""
        if self._sink is not None:
            self._sink(seen(data, self._world.now_us))

    def ended(self, code: int, text: str) -> None:
        """Report the end of the stream, unless the client closed it."""
        sink, self._sink = self._sink, None
        if text == NO_LEADER:
            self._world.mark("stream ended without a leader")
        if sink is not None:
            sink(Seen(self._world.now_us, "lost", 0, reason=f"{code}: {text}"))

    def _read_on(self) -> None:
        self._channel.http2.slow(self._stream_id, False)
        self._channel.flush()


class WireEndpoint:
    """The clients' `Endpoint` over connections. `ids` maps a member's number to its id."""

    def __init__(self, world: World, dial: Dial, ids: Callable[[int], int]) -> None:
        self._world = world
        self._dial = dial
        self._ids = ids
        self._channels: dict[tuple[int, int, str], Channel] = {}
        self._wants = world.chance("wants-leader")
        self._turn = 0
        self._asked = 0
        self._dialled = 0
        self.inspector: Callable[[int, Op], Inspect | None] = lambda _member, _op: None
        """Returns the check of an operation's responses, when it is sent to a member."""
        self.open_asks = 0
        """Number of operations without a result."""
        self.numbers: dict[tuple[str, int], tuple[int, Op]] = {}
        """The call and operation that belong to a stream of a connection, which its address
        identifies."""

    def ask(self, member: int, op: Op, deadline_ms: int, then: Then) -> None:
        """Send an operation. Calls `then` exactly once, later; with `Unknown` at the deadline."""
        self.ask_as(ROOT, member, op, deadline_ms, then)

    def ask_as(self, user: str, member: int, op: Op, deadline_ms: int, then: Then) -> None:
        """Do the same, as this user."""

        def answered(told: Result) -> None:
            self.open_asks -= 1
            then(told)

        self.open_asks += 1
        asked = _Asked(op, answered, inspect=self.inspector(member, op))
        if isinstance(op, Admin) and op.what in TARGETED:
            op = op._replace(target=self._ids(op.target))
        path, data = request(op)
        channel = self._channel(member, watches=False, user=user)
        stream_id = channel.http2.call(path, asked, timeout_ms=deadline_ms + DEADLINE_MARGIN_MS)
        # A lease renewal uses a bidirectional stream for one message, and also closes its side at
        # once.
        self.numbers[channel.address, stream_id] = (self._asked, asked.op)
        self._asked += 1
        channel.http2.send(stream_id, data, ends=True)
        channel.flush()
        self._world.after(deadline_ms, partial(self._late, asked, channel, stream_id))

    def watch(self, member: int, spec: WatchSpec, sink: Callable[[Seen], None]) -> WatchStream:
        """Open a watch on a stream of its own.

        If it breaks, `sink` gets one "lost", and nothing after it.
        """
        stream = WatchStream(self._world, self._channel(member, watches=True), sink)
        # Delayed, so that an immediate failure is also reported later.
        wants_leader = self._wants.random() < 0.5
        self._world.after_us(0, partial(stream.begin, spec, wants_leader=wants_leader))
        return stream

    def call(self, member: int, path: str, data: bytes, sink: Sink) -> None:
        """Make a call that is not recorded in the history. `sink` gets the responses."""
        channel = self._channel(member, watches=False)
        stream_id = channel.http2.call(path, sink)
        channel.http2.send(stream_id, data, ends=True)
        channel.flush()

    def close(self) -> None:
        """Close all connections without reporting the ends of calls."""
        for channel in self._channels.values():
            channel.http2.forget()
            channel.close()
        self._channels.clear()

    def _late(self, asked: _Asked, channel: Channel, stream_id: int) -> None:
        if asked.then is not None:
            channel.http2.cancel(stream_id)
            channel.flush()
            asked.settle(Unknown("deadline"))

    def _channel(self, member: int, *, watches: bool, user: str = ROOT) -> Channel:
        self._turn += 1
        slot = self._turn % CHANNELS + (CHANNELS if watches else 0)
        channel = self._channels.get((member, slot, user))
        if channel is None or not channel.is_usable:
            self._dialled += 1
            address = f"10.0.0.9:{self._dialled}"
            channel = Channel(self._world, self._dial(member, address, user), address)
            self._channels[member, slot, user] = channel
        return channel
