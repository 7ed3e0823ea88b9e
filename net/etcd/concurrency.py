"""Runs Lock and Election calls. Each is a series of KV requests and watches, made for its client.

A waiting call costs nothing until the key of the previous waiter is deleted. If the client
disconnects, its call still runs the steps that clean up.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping
from typing import Any, Final, Protocol

from google.protobuf.message import Message

from core.events import watch_types
from core.model.answers import Answer
from core.model.errors import UNKNOWN, Failure
from net.concurrency import elections, locks
from net.concurrency.steps import (
    Ask,
    GoneError,
    RefusedError,
    Step,
    Steps,
    Tell,
    Watch,
)
from net.etcd.calls import Call, StreamCall, WatchCall
from net.etcd.encode import Encoder
from net.pb import election_pb2, lock_pb2, rpc_pb2 as pb


class ClientRequests(Protocol):
    """Where the requests of a call enter: the member's services."""

    def ask(self, path: str, call: Call, message: bytes) -> None:
        """Begin a request for the client of a call."""
        ...

    def open_watch(self, call: WatchCall, message: bytes) -> None:
        """Open a watch for the client of a call."""
        ...

    def close_watch(self, call: WatchCall) -> None:
        """Close a watch of `open_watch`."""
        ...


class Series:
    """One call of Lock or Election under way."""

    def __init__(
        self,
        services: ClientRequests,
        call: Call,
        steps: Steps[None],
        among: dict[Call, Series],
    ) -> None:
        self._services = services
        self._call = call
        self._steps = steps
        self._watch: _InnerWatch | None = None
        self._messages: deque[pb.WatchResponse] = deque()
        self._is_waiting = False
        """Whether it waits for the next message of its watch."""
        self._is_gone = False
        self._inner_call: _InnerCall | None = None
        self._open_series = among

    def start(self) -> None:
        """Run the call until it first has to wait."""
        self._run_steps(lambda: next(self._steps))

    def cancelled(self) -> None:
        """Note that the client has gone: clean up now, or after the answer that is awaited."""
        self._is_gone = True
        if self._is_waiting:
            self._is_waiting = False
            self._run_steps(self._throw_gone)

    def abort(self) -> None:
        """End the call with an internal error, and clean up as far as its steps still can."""
        self._call.abort()
        self._is_gone, self._is_waiting = True, False
        if self._inner_call is None or self._inner_call.over:
            self._run_steps(self._throw_gone)

    def answered(self, answer: Message | Failure) -> None:
        """Go on with the response to a request."""
        if isinstance(answer, Failure):
            error = RefusedError(answer)
            self._run_steps(lambda: self._steps.throw(error))
        else:
            self._run_steps(lambda: self._steps.send(answer))

    def watched(self, message: pb.WatchResponse) -> None:
        """Go on with a message of the watch, or keep it until it is asked for."""
        self._messages.append(message)
        if self._is_waiting:
            self._is_waiting = False
            self._run_steps(lambda: self._steps.send(self._messages.popleft()))

    def _throw_gone(self) -> Step:
        return self._steps.throw(GoneError())

    def _run_steps(self, resume: Callable[[], Step] | None) -> None:
        """Take steps until one has to wait."""
        while resume is not None:
            try:
                step = resume()
            except StopIteration:
                self._end(None)
                return
            except RefusedError as error:
                self._end(error.failure)
                return
            except GoneError:
                self._end(None)
                return
            resume = self._take_step(step)

    def _take_step(self, step: Step) -> Callable[[], Step] | None:
        """Take one step; return how to resume, or None if its result comes later."""
        if isinstance(step, Ask):
            token = self._inner_call = _InnerCall(self, self._call, step)
            self._services.ask(step.path, token, step.request.SerializeToString())
            return None
        if isinstance(step, Watch):
            self._close_watch()
            self._watch = _InnerWatch(self, self._call)
            self._services.open_watch(self._watch, _create(step).SerializeToString())
        elif self._is_gone:
            return self._throw_gone
        elif isinstance(step, Tell):
            self._send(step.response.SerializeToString())
        elif self._messages:
            return lambda: self._steps.send(self._messages.popleft())
        else:
            self._is_waiting = True
            return None
        return lambda: next(self._steps)

    def _send(self, message: bytes) -> None:
        call = self._call
        if isinstance(call, StreamCall):
            call.metrics.sent += 1
            call.connection.send(call.stream, message)
        else:
            call.reply(message)

    def _close_watch(self) -> None:
        watch, self._watch = self._watch, None
        self._messages.clear()
        if watch is not None:
            watch.end()
            self._services.close_watch(watch)

    def _end(self, failure: Failure | None) -> None:
        self._close_watch()
        self._inner_call = None  # It refers back to this.
        call = self._call
        self._open_series.pop(call, None)
        if call.over:
            return
        if failure is not None:
            # As in etcd, the code of the request that failed does not reach the client.
            call.fail(Failure(UNKNOWN, failure.text))
        elif isinstance(call, StreamCall):
            call.finish()


class _InnerCall(Call):
    """The token of a request within a call: its answer goes to the series, not to the client."""

    __slots__ = ("_response", "_series")

    def __init__(self, series: Series, call: Call, step: Ask) -> None:
        super().__init__(call.connection, call.stream, call.metrics, call.began_ms)
        self._series = series
        self._response = step.response

    def settle(self, encoder: Encoder, answer: Answer) -> None:
        """Pass on the core's answer."""
        self.over = True
        if isinstance(answer, Failure):
            self._series.answered(answer)
        else:
            self._series.answered(self._response.FromString(encoder.answer(answer)))

    def fail(self, failure: Failure) -> None:
        """Pass on why the request was refused."""
        self.over = True
        self._series.answered(failure)

    def abort(self) -> None:
        """End the whole call with an internal error."""
        self.over = True
        self._series.abort()


class _InnerWatch(WatchCall):
    """The watch within a call."""

    __slots__ = ("_series",)

    def __init__(self, series: Series, call: Call) -> None:
        super().__init__(call.connection, call.stream, call.metrics, call.began_ms)
        self._series = series

    def end(self) -> None:
        """Mark the watch as closed; the call itself goes on."""
        self.over = True
        self.watch_stream.token = None

    def notify(self, encoder: Encoder, message: watch_types.Message) -> None:
        """Pass on one message."""
        if not self.over:
            self._series.watched(pb.WatchResponse.FromString(encoder.watch(message)))

    def fail(self, failure: Failure) -> None:
        """Pass on why the core has closed the watch."""
        if not self.over:
            self._series.watched(pb.WatchResponse(canceled=True, cancel_reason=failure.text))

    def abort(self) -> None:
        """End the whole call with an internal error."""
        self._series.abort()


def _create(step: Watch) -> pb.WatchRequest:
    return pb.WatchRequest(
        create_request=pb.WatchCreateRequest(
            key=step.key,
            range_end=step.range_end,
            start_revision=step.start_revision,
            filters=[] if step.has_puts else [pb.WatchCreateRequest.NOPUT],
        )
    )


_LOCK: Final = "/v3lockpb.Lock/"
_ELECTION: Final = "/v3electionpb.Election/"

METHODS: Mapping[str, tuple[type[Message], Callable[[Any], Steps[None]]]] = {
    _LOCK + "Lock": (lock_pb2.LockRequest, locks.lock),
    _LOCK + "Unlock": (lock_pb2.UnlockRequest, locks.unlock),
    _ELECTION + "Campaign": (election_pb2.CampaignRequest, elections.campaign),
    _ELECTION + "Proclaim": (election_pb2.ProclaimRequest, elections.proclaim),
    _ELECTION + "Leader": (election_pb2.LeaderRequest, elections.leader),
    _ELECTION + "Observe": (election_pb2.LeaderRequest, elections.observe),
    _ELECTION + "Resign": (election_pb2.ResignRequest, elections.resign),
}
"""The class of each method's request, and the steps that answer it."""

STREAMS: Final = frozenset((_ELECTION + "Observe",))
PATIENT: Final = frozenset((_LOCK + "Lock", _ELECTION + "Campaign"))
"""Unary methods that may wait without a time limit."""


def begin(
    services: ClientRequests, method: str, call: Call, message: bytes, among: dict[Call, Series]
) -> None:
    """Begin a call, which is in `among` until it ends. Raises DecodeError."""
    kind, steps = METHODS[method]
    series = among[call] = Series(services, call, steps(kind.FromString(message)), among)
    series.start()
