"""Clients as generators without I/O, and the class that runs them.

Nothing here draws random numbers, reads a clock or knows the product. An operation of a workload is
a generator: it yields steps, and is sent their results, so that both the simulator and threads can
run it. Each slot (a client, a watcher, or the operator) performs one item at a time:

    step       | result
    -----------|-------------------------------------------------------------
    Ask        | the Result
    Sleep      | None
    OpenWatch  | the stream's number, an int
    Await      | the next Seen of that stream, or None if `ms` passed first
    Progress   | None
    CloseWatch | None
    others     | None, at once: Send, AddWatch, CancelWatch, Stall

After an unknown outcome the slot continues under a new process id. The same operation is never sent
twice: generators make a new one, with a new value.
"""

from collections import deque
from collections.abc import Callable, Generator, Sequence
from typing import Final, NamedTuple, Protocol, runtime_checkable

from attrs import define, field

from sim.histories.history import Seen, Watcher, WatchSpec
from sim.histories.ops import (
    NO_CONNECTION,
    Compact,
    CompactDone,
    Failed,
    Kv,
    Op,
    Result,
    Unknown,
)
from sim.histories.recorder import Recorder
from sim.plans.fault_kinds import FAULT_KIND_BY_NAME
from sim.plans.plan import APART, Item, Options
from sim.workloads.shared_stream import Multiplexed, SharedStream

PATIENT_MS = 11_000
"""Minimum timeout of a request once all faults are over."""


BACKOFF_MS: Final = 50
BACKOFF_MS_MAX: Final = 400
"""Pause before the next item after a request without an answer; it doubles up to the maximum.
Otherwise a client would spend most of its items in a second without a leader."""
_UNREACHED: Final = Failed(NO_CONNECTION)
MISTAKE: Final = "mistake in the workload"
"""The fact of a history that holds the first `WorkloadError` of its clients."""


class WorkloadError(ValueError):
    """A mistake in a user's workload. The message names the file, and the line if there is one."""


class Ask(NamedTuple):
    """Send an operation to a member, as root or as another user."""

    op: Op
    member: int
    user: str = ""


class Send(NamedTuple):
    """Send an operation as a new process, and go on without its result."""

    op: Op
    member: int


class Sleep(NamedTuple):
    """Do nothing for a while."""

    ms: int


class OpenWatch(NamedTuple):
    """Open a watch on a new stream."""

    spec: WatchSpec
    member: int
    is_shared: bool = False
    """Whether more watches follow on the stream. `Await` then returns only its end."""


class AddWatch(NamedTuple):
    """Request another watch on a shared stream."""

    stream: int
    spec: WatchSpec


class CancelWatch(NamedTuple):
    """Cancel the `pick`-th watch of a shared stream, modulo their number."""

    stream: int
    pick: int


class Stall(NamedTuple):
    """Read nothing from a stream for `ms`."""

    stream: int
    ms: int


class Await(NamedTuple):
    """Wait for the next response on a stream, for at most `ms`."""

    stream: int
    ms: int


class Progress(NamedTuple):
    """Request a progress notification on a stream."""

    stream: int


class CloseWatch(NamedTuple):
    """Close a stream."""

    stream: int


OnStream = Progress | AddWatch | CancelWatch | Stall
Step = Ask | Send | Sleep | OpenWatch | Await | CloseWatch | OnStream
Reply = Result | Seen | int | None
Performance = Generator[Step, Reply, None]


class Endpoint(Protocol):
    """A client's connection to the members."""

    def ask(self, member: int, op: Op, deadline_ms: int, then: Callable[[Result], None]) -> None:
        """Send an operation. Calls `then` exactly once, later; with `Unknown` at the deadline.

        The n-th call of `ask`, from 0, is call n of the history, so that the log can refer to it.
        """
        ...

    def watch(
        self, member: int, spec: WatchSpec, sink: Callable[[Seen], None]
    ) -> Callable[[], None]:
        """Open a watch on a stream of its own.

        Returns a function that closes it, which may be a `Stream`.

        If the stream breaks, `sink` gets one `Seen` of kind "lost", and nothing after it.
        """
        ...


@runtime_checkable
class UserEndpoint(Protocol):
    """An endpoint whose clients can be other users than root."""

    def ask_as(
        self, user: str, member: int, op: Op, deadline_ms: int, then: Callable[[Result], None]
    ) -> None:
        """Do what `Endpoint.ask` does, as this user."""
        ...


@runtime_checkable
class Stream(Protocol):
    """An open watch stream. Calling it closes it."""

    def __call__(self) -> None: ...

    def slow(self, ms: int) -> None:
        """Read nothing from the stream for `ms`."""
        ...

    def ask_progress(self) -> None:
        """Send a WatchProgressRequest."""
        ...


class Scheduler(Protocol):
    """A clock that calls functions later."""

    @property
    def now_us(self) -> int: ...

    def after(self, delay_ms: float, call: Callable[[], None], /) -> object: ...


@define
class Common:
    """State that all clients of a run share."""

    newest: int = 1
    """The highest revision that any client saw."""
    compacted: int = 0
    """The highest revision whose compaction was acknowledged."""
    leases: list[int] = field(factory=list[int])
    """Leases that were granted and may still exist, the oldest first."""
    has_users: bool = field(default=False, kw_only=True)
    """Whether a client has begun to add users and to enable auth."""
    now_us: Callable[[], int] = lambda: 0


@define
class Memory:
    """State that one slot keeps from item to item."""

    options: Options
    common: Common
    slot: int = 0
    newest: int = 1
    """The highest revision that this slot saw acknowledged."""
    mods: dict[str, int] = field(factory=dict[str, int])
    """Mod revisions of keys as last seen. 0 or absent: the key did not exist."""
    values: dict[str, str] = field(factory=dict[str, str])
    kvs: dict[str, Kv] = field(factory=dict[str, Kv], kw_only=True)
    """Whole versions of keys as last seen, for the workload that compares all their fields."""
    leases: list[int] = field(factory=list[int])
    numbers: dict[str, int] = field(factory=dict[str, int])
    """Other values that a workload keeps, by name."""
    home: int | None = None
    """The member that the client reconnected to. It then overrides the member of each item."""
    cache: dict[str, tuple[int, str]] = field(factory=dict[str, tuple[int, str]])
    """The cache of an informer: mod revision and value by key."""
    cached_rev: int = 0
    """The revision that `cache` shows."""

    @property
    def is_late(self) -> bool:
        """Whether the time for faults is over. Membership changes are then not tried any more."""
        return self.common.now_us() >= self.options.duration_ms * 1000

    def member(self, wanted: int) -> int:
        """Return the member to which an item sends its request."""
        return (wanted if self.home is None else self.home) % self.options.members


@define(eq=False)
class _Open:
    watcher: Watcher
    close: Callable[[], None]
    queue: deque[Seen] = field(factory=deque[Seen])
    is_over: bool = False
    shared: SharedStream | None = None


@define(eq=False)
class _Slot:
    memory: Memory
    process: int
    items: deque[Item] = field(factory=deque[Item])
    performance: Performance | None = None
    is_alarmed: bool = False
    backoff_ms: int = 0
    """Pause after the current item, because its last request had no answer."""
    turn: int = 0
    """Number of the current step. Replies to earlier steps are ignored."""
    call: int | None = None
    awaits: int | None = None
    streams: dict[int, _Open] = field(factory=dict[int, _Open])


class Clients:
    """Performs the items of clients and watchers, and the faults that clients perform."""

    def __init__(
        self,
        options: Options,
        perform: Callable[[Item, Memory], Performance],
        endpoint: Endpoint,
        scheduler: Scheduler,
        recorder: Recorder,
    ) -> None:
        self.common = Common(now_us=lambda: scheduler.now_us)
        self.counts: dict[str, int] = {}
        """Number of items begun, by operation."""
        self.dropped = 0
        """Number of items that had not begun when the run's duration was over."""
        self._options = options
        self._perform = perform
        self._endpoint = endpoint
        self._scheduler = scheduler
        self._recorder = recorder
        count = max(1, options.clients) + max(0, options.watchers) + 1
        self._slots = [
            _Slot(Memory(options, self.common, slot=number), number) for number in range(count)
        ]
        self._processes = count
        self._apart: list[_Slot] = []
        """Slots for one item or one operation."""

    @property
    def memories(self) -> Sequence[Memory]:
        """Return the state of each slot: clients, watchers, then the operator."""
        return [slot.memory for slot in self._slots]

    def start(self, items: Sequence[Item]) -> None:
        """Schedule the items of clients and watchers, and the faults that clients perform."""
        for item in items:
            if item.who == "client" and item.args.get(APART):
                slot = self._new_slot()
                slot.items.append(item)
                self._continue(slot)
            elif item.who == "client":
                self._slots[item.number % max(1, self._options.clients)].items.append(item)
            elif item.who == "watcher" and self._options.watchers:
                place = max(1, self._options.clients) + item.number % self._options.watchers
                self._slots[place].items.append(item)
            elif item.who == "fault" and FAULT_KIND_BY_NAME[item.do].by == "clients":
                self._later(item)
        for slot in self._slots:
            self._continue(slot)

    def forget(self) -> None:
        """Drop references to open streams after the run, so that it can be freed."""
        for slot in (*self._slots, *self._apart):
            for stream in slot.streams.values():
                stream.close, stream.shared = _nothing, None

    # ---- items of a slot

    def _new_slot(self) -> _Slot:
        self._apart.append(_Slot(Memory(self._options, self.common), self._processes))
        self._processes += 1
        return self._apart[-1]

    def _continue(self, slot: _Slot) -> None:
        """Begin the next item when its time has come."""
        if slot.performance is not None or slot.is_alarmed or not slot.items:
            return
        wait_ms = slot.items[0].time_ms - self._scheduler.now_us // 1000
        if wait_ms > 0:
            slot.is_alarmed = True
            self._scheduler.after(wait_ms, lambda: self._alarm(slot))
            return
        item = slot.items.popleft()
        end_ms = self._options.duration_ms
        if item.time_ms < end_ms <= self._scheduler.now_us // 1000:
            self.dropped += 1
            self._scheduler.after(0, lambda: self._continue(slot))
            return
        self.counts[item.do] = self.counts.get(item.do, 0) + 1
        slot.performance = self._perform(item, slot.memory)
        self._advance(slot, None)

    def _alarm(self, slot: _Slot) -> None:
        slot.is_alarmed = False
        self._continue(slot)

    def _advance(self, slot: _Slot, reply: Reply) -> None:
        """Run the slot's generator until a step has to wait."""
        performance = slot.performance
        assert performance is not None, "a result for a slot without an item"
        slot.turn += 1
        while True:
            try:
                step = performance.send(reply)
            except (StopIteration, WorkloadError) as end:
                if isinstance(end, WorkloadError):
                    # Raised from here, it would pass through the member that answered.
                    self._recorder.history.facts.setdefault(MISTAKE, str(end))
                slot.performance = None
                self._scheduler.after(slot.backoff_ms, lambda: self._continue(slot))
                return
            if isinstance(step, Ask):  # The most frequent step by far.
                self._ask(slot, *step)
                return
            match step:
                case Sleep(ms):
                    self._wake(slot, ms)
                    return
                case Send(op, member):
                    other = self._new_slot()
                    other.performance = _only(Ask(op, member))
                    self._advance(other, None)
                    reply = None
                case OpenWatch(spec, member, is_shared):
                    reply = self._open(slot, spec, member, is_shared=is_shared)
                case Await(number, ms):
                    stream = slot.streams[number]
                    if not stream.queue:
                        slot.awaits = number
                        self._wake(slot, ms)
                        return
                    reply = self._taken(slot, stream)
                case Progress() | AddWatch() | CancelWatch() | Stall():
                    self._request(slot, step)
                    reply = None
                case CloseWatch(number):
                    self._close(slot.streams.pop(number))
                    reply = None

    def _wake(self, slot: _Slot, ms: int) -> None:
        """Continue after `ms` without a result, unless one arrives earlier."""
        turn = slot.turn

        def wake() -> None:
            if slot.turn == turn:
                slot.awaits = None
                self._advance(slot, None)

        self._scheduler.after(ms, wake)

    # ---- operations

    def _ask(self, slot: _Slot, op: Op, member: int, user: str) -> None:
        turn, process = slot.turn, slot.process
        number = self._recorder.invoke(process, member, op, user)
        slot.call = number

        def then(result: Result) -> None:
            if slot.call == number and slot.turn == turn:
                self._answered(slot, op, result)

        deadline_ms = self._options.timeout_ms
        if self._scheduler.now_us >= self._options.duration_ms * 1000:
            # After the faults every request must be answered. A short timeout would hide that it is
            # not.
            deadline_ms = max(deadline_ms, PATIENT_MS)
        if not user:
            self._endpoint.ask(member, op, deadline_ms, then)
            return
        assert isinstance(self._endpoint, UserEndpoint), "clients of this endpoint are root"
        self._endpoint.ask_as(user, member, op, deadline_ms, then)

    def _answered(self, slot: _Slot, op: Op, result: Result) -> None:
        assert slot.call is not None, "an answer without a call"
        self._recorder.finish(slot.call, result)
        slot.call = None
        if isinstance(result, Unknown):
            slot.process = self._processes
            self._processes += 1
        if isinstance(result, Unknown) or result == _UNREACHED:
            slot.backoff_ms = min(max(BACKOFF_MS, 2 * slot.backoff_ms), BACKOFF_MS_MAX)
        else:
            slot.backoff_ms = 0
            self._learn(slot.memory, result.rev)
            if isinstance(op, Compact) and isinstance(result, CompactDone):
                self.common.compacted = max(self.common.compacted, op.rev)
        self._advance(slot, result)

    def _learn(self, memory: Memory, rev: int) -> None:
        if rev > memory.newest:
            memory.newest = rev
            if rev > self.common.newest:
                self.common.newest = rev

    # ---- streams

    def _open(self, slot: _Slot, spec: WatchSpec, member: int, *, is_shared: bool) -> int:
        after_rev = slot.memory.newest
        watcher = self._recorder.open(slot.process, member, spec, after_rev=after_rev)
        number = watcher.number
        stream = _Open(watcher, _nothing)
        slot.streams[number] = stream

        def sink(seen: Seen) -> None:
            if not stream.is_over:
                self._seen(slot, number, stream, seen)

        stream.close = self._endpoint.watch(member, spec, sink)
        if is_shared:
            assert isinstance(stream.close, Multiplexed), "streams of this endpoint have one watch"
            stream.shared = SharedStream(self._recorder, watcher, stream.close)
        return number

    def _request(self, slot: _Slot, step: OnStream) -> None:
        stream = slot.streams[step.stream]
        if stream.is_over:
            return
        if isinstance(step, AddWatch | CancelWatch):
            assert stream.shared is not None, "the stream was opened for one watch"
            if isinstance(step, AddWatch):
                stream.shared.create(step.spec, after_rev=slot.memory.newest)
            else:
                stream.shared.cancel(step.pick)
        elif isinstance(stream.close, Stream):
            if isinstance(step, Stall):
                stream.close.slow(step.ms)
            else:
                stream.close.ask_progress()

    def _seen(self, slot: _Slot, number: int, stream: _Open, seen: Seen) -> None:
        if stream.shared is None:
            seen = self._recorder.see(stream.watcher, seen)
        else:
            stream.shared.see(seen)
            if seen.kind != "lost":
                return
        stream.queue.append(seen)
        if seen.kind in ("lost", "canceled"):
            stream.is_over = True
        if slot.awaits == number:
            slot.awaits = None
            self._advance(slot, self._taken(slot, stream))

    def _taken(self, slot: _Slot, stream: _Open) -> Seen:
        seen = stream.queue.popleft()
        self._learn(slot.memory, seen.rev)
        return seen

    def _close(self, stream: _Open) -> None:
        """Close a stream, unless it has ended already."""
        if not stream.is_over:
            stream.is_over = True
            stream.close()
            self._recorder.close(stream.watcher)
            if stream.shared is not None:
                stream.shared.close()
        stream.close = _nothing

    # ---- faults that clients perform

    def _later(self, item: Item) -> None:
        wait_ms = item.time_ms - self._scheduler.now_us // 1000
        self._scheduler.after(max(0, wait_ms), lambda: self._fault(item))

    def _fault(self, item: Item) -> None:
        self.counts[item.do] = self.counts.get(item.do, 0) + 1
        match item.do:
            case "cancel":
                self._give_up(self._slots[self._place(item)], "cancelled")
            case "reconnect":
                slot = self._slots[self._place(item)]
                slot.memory.home = _integer(item, "member") % self._options.members
                streams = list(slot.streams.items())
                self._give_up(slot, "reconnected")
                for number, stream in streams:
                    if not stream.is_over:
                        stream.close()
                        self._seen(slot, number, stream, Seen(0, "lost", 0, reason="reconnected"))
            case "slow_watcher":
                if self._options.watchers:
                    number = _integer(item, "watcher") % self._options.watchers
                    slot = self._slots[max(1, self._options.clients) + number]
                    for stream in slot.streams.values():
                        if isinstance(stream.close, Stream) and not stream.is_over:
                            stream.close.slow(_integer(item, "ms"))
            case "oversized":
                self._interject(self._slots[self._place(item)], item)
            case _:
                self._interject(self._slots[-1], item)

    def _place(self, item: Item) -> int:
        return _integer(item, "client") % (len(self._slots) - 1)

    def _give_up(self, slot: _Slot, why: str) -> None:
        """End the current operation without an answer: its outcome is unknown."""
        if slot.call is not None:
            self._recorder.finish(slot.call, Unknown(why))
            slot.call = None
            slot.process = self._processes
            self._processes += 1
            self._advance(slot, Unknown(why))

    def _interject(self, slot: _Slot, item: Item) -> None:
        """Insert an item before the slot's next one."""
        slot.items.appendleft(item._replace(do=f"admin.{item.do}"))
        if slot.performance is None and not slot.is_alarmed:
            self._continue(slot)


def _only(step: Step) -> Performance:
    yield step


def _nothing() -> None:
    """Used until the stream has a function that closes it."""


def _integer(item: Item, name: str) -> int:
    value = item.args.get(name)
    assert isinstance(value, int), f"{item.do}: {name} is missing"
    return value
