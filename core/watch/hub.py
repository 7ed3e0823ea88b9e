"""The watch hub: sends each watcher every matching event once, in order, as whole revisions.

A synced watcher gets events as they are applied. A watcher that starts in the past, or whose
connection is blocked, is unsynced: it catches up from the change log, and all unsynced watchers
share one scan, in slices. No events are queued here per watcher, so a slow watcher costs no memory
and delays no other; it continues from its `next` revision. Progress notifications go through the
same outbox as events, in order.

INV-WATCH-FILTER, INV-WATCH-ORDERED, INV-WATCH-UNIQUE, INV-WATCH-ATOMIC, INV-WATCH-RELIABLE,
INV-WATCH-RESUMABLE, INV-WATCH-BOOKMARKABLE.
"""

from collections.abc import Callable, Iterable
from operator import attrgetter

from core.events.inputs import (
    WatchCanceled,
    WatchClosed,
    WatchCreateReceived,
    WatchProgressReceived,
)
from core.events.watch_types import (
    Canceled,
    Change,
    Compacted,
    Created,
    Events,
    Flavour,
    Group,
    Message,
    NotCreated,
    Progress,
    WatchCreate,
    Watcher,
    WatchStream,
    event_bytes,
    is_wanted,
)
from core.model.errors import WATCH_COMPACTED, WATCH_DUPLICATE_ID, WATCH_EMPTY_RANGE
from core.model.keys import EVERYTHING_ABOVE
from core.model.limits import WATCH_MESSAGE_BYTES, WATCH_SLICE_REVISIONS
from core.model.records import Version
from core.model.tuples import new
from core.mvcc.state import State
from core.watch.range_map import RangeMap

Sent = tuple[WatchStream, Message]
_Before = Callable[[Version], Version | None]

_next_revision = attrgetter("next")


WatchInput = WatchCreateReceived | WatchCanceled | WatchProgressReceived | WatchClosed


class WatchHub:
    """All watch streams of one member. Messages to send gather in `outbox`, in order."""

    def __init__(self, *, fragment_bytes: int, progress_interval_ms: int) -> None:
        self.outbox: list[Sent] = []
        self.streams: dict[WatchStream, None] = {}
        self.unsynced: dict[Watcher, None] = {}
        self.watcher_count = 0
        self.events_sent = 0
        self._groups: dict[tuple[bytes, bytes], Group] = {}
        self._map: RangeMap[Group] = RangeMap()
        self._fragment_bytes = fragment_bytes
        self._interval_ms = progress_interval_ms
        self.next_tick_ms: int | None = None
        """When the next stream's progress notification is due; None without streams."""

    def open(self, stream: WatchStream, now_ms: int, jitter_ms: int = 0) -> None:
        """Register a Watch RPC. The jitter spreads the progress notifications of many streams."""
        stream.progress_at_ms = now_ms + self._interval_ms + jitter_ms
        self.streams[stream] = None
        self.next_tick_ms = min(self.next_tick_ms or stream.progress_at_ms, stream.progress_at_ms)

    def close(self, stream: WatchStream) -> None:
        """Remove a finished Watch RPC and its watchers."""
        for watcher in list(stream.watchers.values()):
            self._drop(watcher)
        self.streams.pop(stream, None)

    def take(self, state: State, given: WatchInput) -> None:
        """Handle a request on a watch stream."""
        match given:
            case WatchCreateReceived(stream, want, _):
                self.create(state, stream, want)
            case WatchCanceled(stream, watch_id):
                self.cancel(state, stream, watch_id)
            case WatchProgressReceived(stream):
                self.request_progress(state, stream)
            case WatchClosed(stream):
                self.close(stream)

    def create(self, state: State, stream: WatchStream, want: WatchCreate) -> None:
        """Create a watcher, or send the reason for the refusal."""
        key = want.key or b"\x00"
        if want.start_revision < 0:
            self.queue_message(stream, NotCreated(state.revision, WATCH_COMPACTED))
            return
        end = want.range_end
        if end and end != EVERYTHING_ABOVE and key >= end:
            self.queue_message(stream, NotCreated(state.revision, WATCH_EMPTY_RANGE))
            return
        watch_id = want.watch_id
        if not watch_id:
            while stream.next_id in stream.watchers:
                stream.next_id += 1
            watch_id = stream.next_id
            stream.next_id += 1
        elif watch_id in stream.watchers:
            self.queue_message(stream, NotCreated(state.revision, WATCH_DUPLICATE_ID))
            return
        start = want.start_revision or state.revision + 1
        watcher = Watcher(stream, watch_id, self._group(key, end), want.start_revision, start, want)
        stream.watchers[watch_id] = watcher
        self.watcher_count += 1
        watcher.group.prev_kv_count += want.prev_kv
        self.queue_message(stream, Created(state.revision, watch_id))
        if start > state.revision:
            watcher.group.synced[watcher] = None
        else:
            watcher.synced = False
            self._leave_behind(watcher)

    def refuse(self, state: State, stream: WatchStream, reason: str) -> None:
        """Send why a watcher is not created."""
        self.queue_message(stream, NotCreated(state.revision, reason))

    def cancel(self, state: State, stream: WatchStream, watch_id: int) -> None:
        """Cancel a watcher. An unknown id is ignored, as in etcd."""
        watcher = stream.watchers.get(watch_id)
        if watcher is not None:
            self._drop(watcher)
            self.queue_message(stream, Canceled(state.revision, watch_id))
            if stream.owes_progress:
                self.request_progress(state, stream)

    def request_progress(self, state: State, stream: WatchStream) -> None:
        """Send a progress notification for the whole stream, once all its watchers are synced.

        As in etcd there is none for a stream with a watcher of the future, or a compacted one.
        """
        stream.owes_progress = False
        are_synced = True
        for watcher in stream.watchers.values():
            if watcher.compacted or state.revision < watcher.start:
                return
            are_synced = are_synced and watcher.synced
        if not are_synced:
            stream.owes_progress = True
        elif stream.watchers:
            self.queue_message(stream, Progress(state.revision, -1))

    def unblock(self, stream: WatchStream) -> None:
        """Mark a stream's connection as writable; catch-up then continues its watchers."""
        stream.blocked = False

    def publish(self, state: State, changes: Iterable[Version]) -> None:
        """Send changes that were just applied to synced watchers: whole revisions, in order."""
        if not self._groups:
            return
        touched: dict[Group, list[Change]] = {}
        matching = self._map.matching
        before = state.index.before
        for version in changes:
            for group in matching(version.key):
                if group.synced:
                    pending = touched.get(group)
                    if pending is None:
                        pending = touched[group] = []
                    wants = group.prev_kv_count
                    previous = self.previous_of(state, version, before) if wants else None
                    pending.append(new(Change, (version, previous)))
        for group, pending in touched.items():
            self.deliver(group, pending, state.revision)

    def follow(self, state: State, told: int) -> None:
        """Continue with a newer state, after a snapshot.

        `told`: revision up to which events were sent.

        Synced watchers become unsynced: they get the missing events from the change log, or are
        cancelled if those are compacted. No event is skipped silently.
        """
        for stream in self.streams:
            for watcher in stream.watchers.values():
                if watcher.synced and max(watcher.start, told + 1) <= state.revision:
                    watcher.next = max(watcher.start, told + 1)
                    self._leave_behind(watcher)

    def catch_up(self, state: State) -> bool:
        """Send one slice of events to all unsynced watchers with a writable connection.

        Return whether there is more to do.
        """
        compact_revision = state.compact_revision
        runnable: list[Watcher] = []
        for watcher in list(self.unsynced):
            if watcher.next < compact_revision:
                self._cancel_compacted(watcher, compact_revision)
            elif not watcher.stream.blocked:
                runnable.append(watcher)
        if not runnable:
            return False
        low = min(map(_next_revision, runnable))
        high = state.changes.slice_end(low, WATCH_SLICE_REVISIONS)
        high = self._scan(state, low, high)
        more = False
        for watcher in runnable:
            if watcher.next > high:
                more = True
                continue
            watcher.next = high + 1
            if high == state.revision:
                self.join_group(watcher)
            else:
                more = True
        for stream in {w.stream: None for w in runnable if w.synced and w.stream.owes_progress}:
            self.request_progress(state, stream)
        return more

    def has_work(self) -> bool:
        """Whether an unsynced watcher has a writable connection."""
        unsynced = self.unsynced
        return bool(unsynced) and any(not watcher.stream.blocked for watcher in unsynced)

    def tick(self, state: State, now_ms: int) -> None:
        """Send progress notifications to idle watchers that requested them, when due."""
        if self.next_tick_ms is None or now_ms < self.next_tick_ms:
            return
        for stream in self.streams:
            if now_ms < stream.progress_at_ms:
                continue
            stream.progress_at_ms = now_ms + self._interval_ms
            for watcher in stream.watchers.values():
                if not watcher.want.progress_notify:
                    continue
                fresh = watcher.quiet and watcher.synced and not stream.blocked
                if fresh and state.revision >= watcher.start:
                    self.queue_message(stream, Progress(state.revision, watcher.id))
                watcher.quiet = True
        self.next_tick_ms = min((s.progress_at_ms for s in self.streams), default=None)

    def queue_message(self, stream: WatchStream, message: Message) -> None:
        self.outbox.append((stream, message))

    def _group(self, key: bytes, range_end: bytes) -> Group:
        group = self._groups.get((key, range_end))
        if group is None:
            group = self._groups[key, range_end] = Group(key, range_end)
            self._map.add(key, range_end, group)
        return group

    def _drop(self, watcher: Watcher) -> None:
        group = watcher.group
        del watcher.stream.watchers[watcher.id]
        group.synced.pop(watcher, None)
        group.unsynced.pop(watcher, None)
        self.unsynced.pop(watcher, None)
        if not watcher.compacted:
            self._leave_group(watcher)

    def _leave_group(self, watcher: Watcher) -> None:
        group = watcher.group
        self.watcher_count -= 1
        group.prev_kv_count -= watcher.want.prev_kv
        if not group.synced and not group.unsynced:
            del self._groups[group.key, group.range_end]
            self._map.remove(group.key, group.range_end)

    def _leave_behind(self, watcher: Watcher) -> None:
        watcher.synced = False
        watcher.group.synced.pop(watcher, None)
        watcher.group.unsynced[watcher] = None
        self.unsynced[watcher] = None

    def join_group(self, watcher: Watcher) -> None:
        watcher.synced = True
        watcher.group.unsynced.pop(watcher)
        watcher.group.synced[watcher] = None
        del self.unsynced[watcher]

    def _cancel_compacted(self, watcher: Watcher, compact_revision: int) -> None:
        """Cancel a watcher. Its id stays in use until the client cancels it too, as in etcd."""
        watcher.compacted = True
        watcher.group.unsynced.pop(watcher)
        del self.unsynced[watcher]
        self._leave_group(watcher)
        self.queue_message(watcher.stream, Compacted(watcher.id, compact_revision))

    def previous_of(self, state: State, version: Version, before: "_Before") -> Version | None:
        """Return the key's version at the revision before;

        None if there is none or it is compacted.
        """
        if version.version == 1 or version.mod - 1 < state.compact_revision:
            return None
        previous = before(version)
        if previous is not None and previous.mod == version.mod:
            return state.index.at(version.key, version.mod - 1)
        return previous if previous is not None and previous.version else None

    def _scan(self, state: State, low: int, high: int) -> int:
        """Send the events of low..high to the unsynced watchers with a writable connection.

        It stops early, after a whole revision, once a message exceeds its size limit. Return the
        last revision sent.
        """
        touched: dict[Group, list[Change]] = {}
        matching = self._map.matching
        before = state.index.before
        size = 0
        last = low
        for version in state.changes.between(low, high):
            if size > WATCH_MESSAGE_BYTES and version.mod > last:
                high = last
                break
            last = version.mod
            for group in matching(version.key):
                if group.unsynced:
                    wants = group.prev_kv_count
                    previous = self.previous_of(state, version, before) if wants else None
                    touched.setdefault(group, []).append(Change(version, previous))
                    size += len(version.key) + version.value_size
                    if previous is not None:
                        size += len(previous.key) + previous.value_size
        for group, pending in touched.items():
            watchers = [w for w in group.unsynced if not w.stream.blocked and w.next <= high]
            self.send_events(watchers, pending, state.revision)
        return high

    def deliver(self, group: Group, pending: list[Change], revision: int) -> None:
        ready: list[Watcher] = []
        for watcher in list(group.synced):
            if watcher.stream.blocked:
                # A watcher that starts after these changes misses none of them.
                if watcher.start <= pending[-1].version.mod:
                    watcher.next = max(watcher.start, pending[0].version.mod)
                    self._leave_behind(watcher)
            else:
                ready.append(watcher)
        self.send_events(ready, pending, revision)

    def send_events(self, watchers: list[Watcher], pending: list[Change], revision: int) -> None:
        """Serialise the events once for each `Flavour` and queue them for each watcher."""
        laid_out: dict[Flavour, tuple[list[bytes], bytes]] = {}
        first = pending[0].version.mod
        outbox = self.outbox
        for watcher in watchers:
            want = watcher.want
            flavour = Flavour(want.prev_kv, want.no_put, want.no_delete)
            if max(watcher.next, watcher.start) > first and not watcher.synced:
                own = [c for c in pending if c.version.mod >= watcher.next]
                events = _lay_out(own, flavour)
                joined = b"".join(events)
            elif watcher.start > first:
                own = [c for c in pending if c.version.mod >= watcher.start]
                events = _lay_out(own, flavour)
                joined = b"".join(events)
            else:
                found = laid_out.get(flavour)
                if found is None:
                    events = _lay_out(pending, flavour)
                    found = laid_out[flavour] = (events, b"".join(events))
                events, joined = found
            if not events:
                continue
            watcher.quiet = False
            self.events_sent += len(events)
            if want.fragment and len(joined) + 64 >= self._fragment_bytes:
                self._send_fragments(watcher, events, revision)
            else:
                outbox.append(
                    (watcher.stream, Events(revision, watcher.id, joined, len(events), False))
                )

    def _send_fragments(self, watcher: Watcher, events: list[bytes], revision: int) -> None:
        begin = 0
        while begin < len(events):
            end = begin + 1
            size = 64 + len(events[begin])
            while end < len(events) and size + len(events[end]) < self._fragment_bytes:
                size += len(events[end])
                end += 1
            part = b"".join(events[begin:end])
            more = end < len(events)
            self.queue_message(
                watcher.stream, Events(revision, watcher.id, part, end - begin, more)
            )
            begin = end


def _lay_out(pending: list[Change], flavour: Flavour) -> list[bytes]:
    return [
        event_bytes(change, flavour.prev_kv)
        for change in pending
        if is_wanted(change.version, flavour)
    ]
