"""The streams and the calls of Lock and Election that are open, and the ways to end them."""

from collections.abc import Callable
from typing import Protocol

from core.events.inputs import Abandoned, WatchClosed
from core.model.errors import NO_LEADER, STOPPED, Failure
from net.etcd.batches import BatchCall
from net.etcd.calls import Call, KeepAliveCall, StreamCall, WatchCall
from net.etcd.concurrency import Series
from net.etcd.gate import wants_leader
from net.event_loop.driver import DriverInput
from net.transport.boundary import FAILED, Boundary, vital


class Intake(Protocol):
    """Collects the clients' inputs for the next turn."""

    inputs: list[DriverInput]
    boundary: Boundary


class OpenCalls:
    """The open calls by kind. Each is listed from its start to its end."""

    def __init__(self, intake: Intake, stream_ended: Callable[[Call], None]) -> None:
        """`stream_ended` frees what the member keeps for a server stream outside the core."""
        self.watches: dict[WatchCall, None] = {}
        self.keepalives: dict[KeepAliveCall, None] = {}
        self.streams: dict[StreamCall, None] = {}
        self.batches: dict[BatchCall, None] = {}
        self.series: dict[Call, Series] = {}
        """Calls of Lock and Election."""
        self._intake = intake
        self._stream_ended = stream_ended

    def release(self, call: Call) -> None:
        """Free what the member keeps for a call. The client gets no status."""
        if isinstance(call, WatchCall):
            if self.watches.pop(call, call) is None:
                self._intake.inputs.append(WatchClosed(call.watch_stream))
        elif (series := self.series.pop(call, None)) is not None:
            if self._intake.boundary.run(call, series.cancelled) is FAILED:
                series.abort()
        elif isinstance(call, StreamCall):
            self._intake.inputs.append(Abandoned(call))
            self._stream_ended(call)

    def fail(self, call: Call, failure: Failure) -> None:
        """Release a call, and end it with an error."""
        self.release(call)
        if self._intake.boundary.run(call, call.fail, failure) is FAILED:
            self.abort(call)

    @vital
    def abort(self, call: Call) -> None:
        """Release a call whose handler has raised, and end it with an internal error."""
        # The inputs that the handler has already added may lack their user.
        inputs = self._intake.inputs
        inputs[:] = [each for each in inputs if getattr(each, "token", None) is not call]
        if (series := self.series.get(call)) is not None:
            series.abort()
        else:
            self.release(call)
            call.abort()

    def fail_all(self, failure: Failure) -> None:
        """End every open call with an error."""
        # A complete batch may be in the log: like any write, it waits for its outcome.
        unsent = [each for each in self.batches if not each.is_complete]
        for call in (*self.watches, *self.keepalives, *self.streams, *self.series, *unsent):
            self.fail(call, failure)

    def stop_endless(self) -> None:
        """End the calls that would not end by themselves, because the member shuts down."""
        streams = [each for each in self.streams if each.stream.method.rpc.is_endless]
        for call in dict.fromkeys((*self.watches, *self.keepalives, *streams, *self.series)):
            self.fail(call, STOPPED)

    def fail_leaderless(self) -> None:
        """End the streams with `hasleader` metadata.

        The core ends Watch streams itself, in order with their events.
        """
        for call in (*self.keepalives, *self.streams):
            if wants_leader(call.stream):
                self.fail(call, NO_LEADER)
