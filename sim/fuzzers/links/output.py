"""A connection's output: short messages pass long answers, within a bound on memory."""

from itertools import count
from typing import Final

from net.http2.outbound import Outbound
from net.http2.stream import CLOSED, Head, Kind, Stream
from net.http2.wire import ErrorCode
from sim.fuzzers.fuzzer import Actions, Fuzzer, Setting, same

_BACKLOG_BYTES_MAX: Final = 100_000
_EVENT_BYTES_MAX: Final = 20_000
_FRAMING_BYTES: Final = 100
_TAKE_BYTES: Final = 40_000


class OutputFuzzer(Fuzzer):
    """Watches that send while their backlog allows it, beside lists, to a client that lags."""

    STEPS = 120

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._out = Outbound[None](lambda: None, lambda _: None)
        self._out.set_initial_window(1 << 30)
        self._ids = count(1, 2)
        self._watches = [self._open(Kind.BIDI) for _ in range(self.pick(1, 3))]
        self._lists: list[Stream[None]] = []

    def actions(self) -> Actions:
        return {self._event: 8, self._list: 1, self._cancel: 0.5, self._grant: 2, self._read: 2}

    def finish(self) -> None:
        out = self._out
        out.open_connection_window(1 << 28)
        while out.take(1 << 20):
            self._check()
        same("output that is left", (out.pending_bytes, out.queued_bytes), (0, 0))

    def _open(self, kind: Kind) -> Stream[None]:
        stream = Stream(next(self._ids), Head(b"/", kind, None, {}), 0)
        stream.receiving = CLOSED
        self._out.streams[stream.id] = stream
        return stream

    def _event(self) -> None:
        watch, size = self.pick(*self._watches), self.pick(10, 3_000, _EVENT_BYTES_MAX)
        for _ in range(self.pick(1, 1, 20)):
            if self._out.backlog_of(watch) <= _BACKLOG_BYTES_MAX:
                self.note("stream", watch.id, "gets an event of", size, "bytes")
                self._out.send(watch, bytes(size))
        self._check()

    def _list(self) -> None:
        self._lists.append(stream := self._open(Kind.UNARY))
        self.note("stream", stream.id, "gets a list")
        self._out.respond(stream, bytes(3 * _BACKLOG_BYTES_MAX))

    def _cancel(self) -> None:
        if self._lists and (stream := self._lists.pop()).id in self._out.streams:
            self._out.reset(stream, ErrorCode.CANCEL)

    def _grant(self) -> None:
        self._out.open_connection_window(self.pick(1_000, 200_000))

    def _read(self) -> None:
        self.note("the client reads", len(self._out.take(_TAKE_BYTES)), "bytes")
        for watch in self._watches:
            is_paused = self._out.backlog_of(watch) > _BACKLOG_BYTES_MAX
            assert watch.queued_bytes or not is_paused, "a watch that was read waits for others"
        self._check()

    def _check(self) -> None:
        out = self._out
        queued_bytes = sum(each.queued_bytes for each in out.streams.values())
        same("bytes in queues", out.queued_bytes, queued_bytes)
        held_bytes = out.pending_bytes - sum(each.queued_bytes for each in self._lists)
        framing_bytes = _FRAMING_BYTES * (len(self._watches) + self.STEPS)
        limit_bytes = _BACKLOG_BYTES_MAX * 17 // 16 + (1 + len(self._watches)) * _EVENT_BYTES_MAX
        assert held_bytes <= limit_bytes + framing_bytes, f"watches hold {held_bytes} bytes"
