"""Watches: each gets exactly its events and progress notifications, when they are due.

Many ranges overlap, on streams that stall, amid compactions and snapshots. A synced watch gets an
event in the step that applies it, and a stalled stream gets none.
"""

from collections import deque
from collections.abc import Sequence
from itertools import count
from operator import attrgetter
from typing import Final, NamedTuple

from attrs import define, field

from core.apply.machine import Applied
from core.events import inputs, watch_types as messages
from core.events.effects import Effect, Notify
from core.events.watch_types import WatchCreate, WatchStream
from core.model import errors
from core.model.operations import Command, Compact, DeleteRange, Put, Txn
from core.model.records import Version
from net.pb import kv_pb2, rpc_pb2 as pb
from sim.etcd_oracle.history import is_in
from sim.fuzzers.core_fuzzer import CONFIG, CoreFuzzer, only
from sim.fuzzers.fuzzer import Actions, Setting, same
from sim.fuzzers.kv.kv_requests import Keys

_fields = attrgetter("key", "mod_revision", "create_revision", "version", "value")
_HEADER_BYTES: Final = 64
_NO_KEY: Final = kv_pb2.KeyValue()


class _Event(NamedTuple):
    key: bytes
    mod: int
    is_delete: bool
    kv: tuple[object, ...]
    previous: tuple[object, ...]


@define
class _Watch:
    want: WatchCreate
    next: int
    """It has all events before this revision."""
    may_lag: bool
    owed: deque[_Event] = field(factory=deque[_Event])
    is_quiet: bool = True
    is_compacted: bool = False
    fragment_bytes: int = 0
    """The size of its last message, if that announced another."""

    def offer(self, event: _Event) -> None:
        want = self.want
        is_filtered = want.no_delete if event.is_delete else want.no_put
        is_due = event.mod >= self.next and not is_filtered and not self.is_compacted
        if is_due and is_in(event.key, want.key or b"\0", want.range_end):
            self.owed.append(event)


class _Stream(WatchStream):
    def __init__(self, number: int, due_ms: int) -> None:
        super().__init__(token=number)
        self.watches: dict[int, _Watch] = {}
        self.due_ms = due_ms
        self.is_stalled = False
        self.awaited: tuple[_Watch, ...] = ()
        """Its watches when it asked for progress, until it gets that or another watch."""
        self._ids = count()

    def free_id(self) -> int:
        """Return the id that etcd gives the next watch whose client chooses none."""
        return next(each for each in self._ids if each not in self.watches)

    def __repr__(self) -> str:
        return f"stream {self.token}"


class WatchesFuzzer(CoreFuzzer):
    """The watch hub beside a list of all events."""

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._keys = Keys(self)
        self._events: list[_Event] = []
        self._sent = 0
        self._live: dict[bytes, tuple[object, ...]] = {}
        self._streams: list[_Stream] = []
        for _ in range(3):
            self._open()

    def actions(self) -> Actions:
        return {
            self._write: 25, self._create: 20, self._cancel: 8, self._reopen: 1, self._stall: 6,
            self._compact: 3, self._snapshot: 2, self.work: 12, self._catch_up: 8,
            self._request_progress: 5, self._wait: 10,
        }  # fmt: skip

    def finish(self) -> None:
        for stream in self._streams:
            stream.is_stalled = False
            self.step(inputs.RoomChanged(stream, False))
        self._catch_up()
        for stream in self._streams:
            self.step(inputs.WatchClosed(stream))
        same("what is left", (self.node.hub.watcher_count, len(self.node.hub.streams)), (0, 0))
        hub = vars(self.node.hub)
        same("ranges and watchers that are left", [*hub["_groups"], *hub["unsynced"]], [])
        same("ranges that are searched", [*filter(hub["_map"].matching, self._keys.all)], [])
        same("events that were counted", self.node.hub.events_sent, self._sent)

    def _open(self) -> None:
        jitter_ms = self.pick(0, 500)
        stream = _Stream(next(self.tokens), self.now_ms + CONFIG.progress_interval_ms + jitter_ms)
        self._streams.append(stream)
        self.step(inputs.WatchOpened(stream, jitter_ms))

    def _reopen(self) -> None:
        self.step(inputs.WatchClosed(self._streams.pop(self.pick(0, 1, 2))))
        self._open()

    def _create(self) -> None:
        stream, head, flag = self.pick(*self._streams), self.state.revision, self.flag
        key, end = self._keys.span()
        key = b"" if key == b"\0" and self.odds(0.5) else key  # etcd takes both for the first key.
        start = self.pick(head, self.state.compact_revision) + self.pick(-3, -1, 0, 1, 2, 4)
        want = WatchCreate(
            key, end, start * flag("start_revision", 0.5), flag("progress_notify", 0.5),
            flag("no_put", 0.2), flag("no_delete", 0.2), flag("prev_kv", 0.5),
            self.pick(1, 2, 3, 2**63 - 1) * flag("watch_id", 0.5), flag("fragment", 0.3),
        )  # fmt: skip
        ((_, told),) = only(Notify, self.step(inputs.WatchCreateReceived(stream, want)))
        is_taken = want.watch_id and want.watch_id in stream.watches
        if want.start_revision < 0 or b"\0" < end <= key or is_taken:
            same("answer to an invalid watch", type(told), messages.NotCreated)
            reason = errors.WATCH_EMPTY_RANGE if b"\0" < end <= key else errors.WATCH_DUPLICATE_ID
            same(
                "reason",
                told,
                (head, errors.WATCH_COMPACTED if want.start_revision < 0 else reason),
            )
            return
        assert isinstance(told, messages.Created), "a valid watch is refused"
        same("answer", told, (head, want.watch_id or stream.free_id()))
        first = want.start_revision or head + 1
        # Beside a watch that is compacted or has not begun, a waiting request may be dropped.
        stream.awaited = ()
        watch = stream.watches[told.watch_id] = _Watch(want, first, first <= head)
        for event in self._events:
            watch.offer(event)

    def _cancel(self) -> None:
        stream = self.pick(*self._streams)
        compacted = [number for number, each in stream.watches.items() if each.is_compacted]
        for number in (*compacted, self.pick(99, *stream.watches)):
            due = [(self.state.revision, number)] if stream.watches.pop(number, None) else []
            told = only(Notify, self.step(inputs.WatchCanceled(stream, number)))
            answers = [e.message for e in told if not isinstance(e.message, messages.Progress)]
            same("answer to a cancel", answers, due)

    def _stall(self) -> None:
        stream = self.pick(*self._streams)
        stream.is_stalled = self.flag("stall", 0.4)
        self.step(inputs.RoomChanged(stream, stream.is_stalled))

    def _commands(self) -> list[Command]:
        keys = self._keys
        puts = tuple(Put(key, keys.value()) for key in self.chance.sample(keys.all, 3))
        kinds: tuple[Command, ...] = (*puts, Txn((), puts, ()), DeleteRange(*keys.span()))
        return [self.vary("command", *kinds) for _ in range(self.pick(1, 1, 3))]

    def _write(self) -> None:
        commands = self._commands()
        if self.odds(0.1):  # etcd lets a deletion without an end meet a put of the same key.
            put = Put(key := self._keys.key(), b"twice")
            commands.append(Txn((), (put, DeleteRange(key, b"\0"))[:: self.pick(1, -1)], ()))
        self.apply(*commands)
        for stream in self._streams:
            for watch in stream.watches.values():
                watch.may_lag |= stream.is_stalled
                if not watch.may_lag:
                    self._require_synced(watch)

    def _compact(self) -> None:
        revision = self.state.revision - self.vary("kept revisions", 0, 1, 2, 10)
        keys = [each.key for each in self._events if each.mod == revision]
        if len(set(keys)) == len(keys):  # Else it drops one of the changes, at a time of its own.
            self.apply(Compact(revision))

    def _snapshot(self) -> None:
        for stream in self._streams:
            for watch in stream.watches.values():
                watch.may_lag = True
        self.install(*self._commands(), Compact(self.state.revision + self.pick(1, 2, 99, 99)))

    def _catch_up(self) -> None:
        self.settle()
        active = 0
        for stream in self._streams:
            for watch in stream.watches.values():
                active += not watch.is_compacted
                if not stream.is_stalled and not watch.is_compacted:
                    self._require_synced(watch)
            is_unchanged = [*map(id, stream.awaited)] == [*map(id, stream.watches.values())]
            if stream.awaited and is_unchanged and not stream.is_stalled:
                assert any(w.is_compacted for w in stream.awaited), "a progress request is dropped"
        same(
            "watches that are neither cancelled nor compacted", self.node.hub.watcher_count, active
        )

    def _require_synced(self, watch: _Watch) -> None:
        assert not watch.owed, f"INV-WATCH-RELIABLE: {watch.want} lacks {watch.owed[0]}"
        watch.may_lag, watch.next = False, max(watch.next, self.state.revision + 1)

    def _is_current(self, watch: _Watch) -> bool:
        return not watch.may_lag and watch.want.start_revision <= self.state.revision

    def _request_progress(self) -> None:
        stream = self.pick(*self._streams)
        watches = tuple(stream.watches.values())
        has_begun = all(each.want.start_revision <= self.state.revision for each in watches)
        stream.awaited = watches if has_begun else ()
        told = only(Notify, self.step(inputs.WatchProgressReceived(stream)))
        if all(map(self._is_current, stream.watches.values())):
            same("answers to a progress request", len(told), min(1, len(stream.watches)))

    def _wait(self) -> None:
        self.require_wakeup(min(each.due_ms for each in self._streams), "progress is due")
        told = only(Notify, self.tick(self.pick(500, 1_000)))
        for stream in self._streams:
            is_due = stream.due_ms <= self.now_ms
            for number, watch in stream.watches.items():
                is_told = (stream, (self.state.revision, number)) in told
                may = is_due and watch.want.progress_notify and watch.is_quiet
                if is_told or self._is_current(watch):
                    same(f"progress of {stream}, {number}", is_told, may and not stream.is_stalled)
                watch.is_quiet |= is_due
            if is_due:
                stream.due_ms = self.now_ms + CONFIG.progress_interval_ms

    def observe(self, effects: Sequence[Effect]) -> None:
        for applied in only(Applied, effects):
            for change in applied.changes:
                self._changed(change)
        for stream, message in only(Notify, effects):
            assert isinstance(stream, _Stream), "INV-TOKEN"
            assert stream in self._streams, "a message on a closed stream"
            if isinstance(message, messages.Events):
                assert not stream.is_stalled, "events for a client that does not read"
                self._delivered(stream.watches[message.watch_id], message)
            elif isinstance(message, messages.Compacted):
                watch = stream.watches[message.watch_id]
                same("compact revision", message.compact_revision, self.state.compact_revision)
                is_due = watch.may_lag and watch.next < message.compact_revision
                assert is_due > watch.is_compacted, "a watch is cancelled without a reason"
                watch.is_compacted = True
            elif isinstance(message, messages.Progress):
                same("revision of progress", message.revision, self.state.revision)
                if message.watch_id == -1:
                    stream.awaited = ()
                for number, watch in stream.watches.items():
                    if message.watch_id in (number, -1):
                        self._require_synced(watch)
                        assert self._is_current(watch), "progress before the start revision"

    def _changed(self, change: Version) -> None:
        kv = change.key, change.mod, change.create, change.version, change.value
        previous = self._live.pop(change.key, _fields(_NO_KEY))
        if previous[1] == change.mod:
            previous = next(each for each in self._events[::-1] if each.key == change.key).previous
        event = _Event(change.key, change.mod, not change.version, kv, previous)
        if change.version:
            self._live[change.key] = kv
        self._events.append(event)
        for stream in self._streams:
            for watch in stream.watches.values():
                watch.offer(event)

    def _delivered(self, watch: _Watch, message: messages.Events) -> None:
        events = pb.WatchResponse.FromString(message.events).events
        same("header", (message.revision, message.event_count), (self.state.revision, len(events)))
        assert 0 < len(events) <= len(watch.owed), f"INV-WATCH-UNIQUE: {watch.want}"
        self._sent += len(events)
        if watch.want.fragment:
            _require_full_fragments(watch, message, events[0])
        for event in events:
            due = watch.owed.popleft()
            has_previous = watch.want.prev_kv and due.mod > self.state.compact_revision
            same("event", (_fields(event.kv), event.type), (due.kv, due.is_delete))
            previous = due.previous if has_previous else _fields(_NO_KEY)
            same("previous version of an event", _fields(event.prev_kv), previous)
            watch.next, watch.is_quiet = due.mod + 1, False
        if message.fragment:
            assert watch.want.fragment, "a fragment that was not asked for"
            assert watch.owed, "the last fragment announces another"
        else:
            assert not watch.owed or watch.owed[0].mod >= watch.next, "INV-WATCH-ATOMIC"


def _require_full_fragments(watch: _Watch, message: messages.Events, first: kv_pb2.Event) -> None:
    """Each fragment has as many events as fit, and at least one."""
    room = CONFIG.fragment_bytes - _HEADER_BYTES
    assert message.event_count == 1 or len(message.events) < room, "a fragment is too long"
    with_first = watch.fragment_bytes + pb.WatchResponse(events=[first]).ByteSize()
    assert not watch.fragment_bytes or with_first >= room, "a fragment is needlessly short"
    watch.fragment_bytes = len(message.events) * message.fragment
