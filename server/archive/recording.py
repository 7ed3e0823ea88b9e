"""Turns a member's state into the content of segments.

Every member has a `Recorder`, so that the next writer knows the times, leases and users of the
seconds in which none wrote. The writer also has a `Cutter`.

Rule: pure; the time is an argument. A step handles `SLICE_CHANGES` changes at most.
"""

from bisect import bisect_left, bisect_right
from collections import deque
from collections.abc import Sequence
from itertools import accumulate
from operator import itemgetter
from typing import Final, NamedTuple

from core.auth import users
from core.management.database import lasting_rows
from core.model.limits import VERSION_COST_BYTES
from core.model.records import Version
from core.model.tuples import new
from core.mvcc.state import State
from core.mvcc.superseded import DeltaVersion
from core.mvcc.tail import LeaseEvent, Tail
from server.archive.segment import Facts, Settings
from server.archive.timeline import Cut, Header, Mark, Timeline, chained

SLICE_CHANGES: Final = 512
SEGMENT_BYTES: Final = 8 << 20
"""A segment is cut early, at the end of a revision, once its changes have about this size."""
MARKS_MAX: Final = 20_000
SETTINGS_MAX: Final = 64

_key, _mod, _value_size = map(itemgetter, map(Version._fields.index, ("key", "mod", "value_size")))


class OvertakenError(Exception):
    """The member no longer has the changes that follow a revision."""


class Content(NamedTuple):
    """What `server.archive.segment.encode` takes."""

    header: Header
    facts: Facts
    changes: Sequence[Version]


class Recorder:
    """Keeps what happened to one state beside its changes, until the archive has it."""

    def __init__(self, state: State) -> None:
        self.state = state
        self.tail = state.tail = Tail(state.revision, state.compact_revision)
        self.marks = deque[Mark](maxlen=MARKS_MAX)
        self.settings = deque[Settings](maxlen=SETTINGS_MAX)
        self._seen: object = None

    def mark(self, now_ms: int) -> Mark:
        """Note how far the state is now, and its users and settings if they have changed."""
        state = self.state
        seen = state.auth.revision, state.auth.enabled, lasting_rows(state.management)
        if seen != self._seen:
            self._seen = seen
            self.settings.append(self.current_settings())
        mark = Mark(state.applied_index, now_ms, state.revision, max(state.compact_revision, 0))
        self.marks.append(mark)
        return mark

    def current_settings(self) -> Settings:
        """Return the users, roles and lasting settings."""
        state = self.state
        rows = [*users.rows(state.auth), *lasting_rows(state.management)]
        return Settings(state.applied_index, state.revision, rows)

    def current_leases(self) -> list[LeaseEvent]:
        """Return events that replace all leases by those of the state."""
        place = self.state.applied_index, self.state.revision
        grants = (LeaseEvent(*place, each.id, each.ttl_s) for each in self.state.leases.values())
        return [LeaseEvent(*place, 0, 0), *grants]

    def archived(self, revision: int, index: int) -> None:
        """Forget what the archive has."""
        self.tail.archived(revision, index)
        while self.marks and self.marks[0].applied < index:
            self.marks.popleft()
        while self.settings and self.settings[0].applied <= index:
            self.settings.popleft()


class Cursor:
    """Follows the changes after a cut, and their chain hash."""

    def __init__(self, recorder: Recorder, start: Cut) -> None:
        self._state, self._tail = recorder.state, recorder.tail
        self.chain = start.chain
        self.revision = self._whole = start.revision
        self._number = 0

    @property
    def is_at_head(self) -> bool:
        """Whether it has passed every change; asked after `peek` has returned none."""
        return self.revision == self._state.revision

    def peek(self) -> list[Version]:
        """Return the next changes; none at the head. Raises OvertakenError."""
        if not self._tail.has_all_after(self._whole):
            raise OvertakenError
        changes = self._tail.after(self._state.changes, self._whole, self._number, SLICE_CHANGES)
        if not changes or changes[0].mod > self.revision:
            self._whole = self.revision
        return changes

    def advance(self, changes: list[Version]) -> list[Version]:
        """Pass the first changes of a `peek`, and return them with no delta among them."""
        if DeltaVersion in set(map(type, changes)):
            changes = [new(Version, tuple(each)) for each in changes]
        last = changes[-1]
        self.chain = chained(self.chain, changes)
        self.revision, self._number = last.mod, last.number
        self._whole = last.mod if last.number == self._state.change_count else last.mod - 1
        return changes


class Proof:
    """Finds out whether a state continues the history that ends at a cut."""

    def __init__(self, recorder: Recorder, end: Cut) -> None:
        state = self._state = recorder.state
        self._cursor = Cursor(recorder, end)
        self._is_ahead = end.revision > state.revision or end.mark.applied > state.applied_index

    def step(self) -> bool | None:
        """Do one slice; return the answer after the last."""
        try:
            changes = [] if self._is_ahead else self._cursor.peek()
        except OvertakenError:
            return False
        if changes:
            self._cursor.advance(changes)
            return None
        is_same = self._cursor.is_at_head and self._cursor.chain == self._state.chain_hash
        return is_same and not self._is_ahead


class Cutter:
    """Gathers the changes after a cut, and cuts them into segments."""

    def __init__(self, recorder: Recorder, timeline: Timeline, start: Cut) -> None:
        self.timeline = timeline
        self._recorder = recorder
        self._start = start
        self._cursor = Cursor(recorder, start)
        self._changes: list[Version] = []
        self._size_bytes = 0
        self._overflows = -1
        """The tail's count when the last segment with all leases was cut."""

    @property
    def is_full(self) -> bool:
        """Whether the next segment has reached its size."""
        return self._size_bytes >= SEGMENT_BYTES

    def gather(self) -> int:
        """Take a slice of changes, and return their number. Raises OvertakenError.

        After a 0 the segment has whole revisions, and may be cut.
        """
        changes = self._cursor.peek()
        room = SEGMENT_BYTES - self._size_bytes
        if (size := _size_bytes(changes)) > room:
            if self.is_full:
                del changes[bisect_right(changes, self._cursor.revision, key=_mod) :]
            else:
                sizes = list(accumulate(_size_bytes((each,)) for each in changes))
                del changes[bisect_left(sizes, room) + 1 :]
            size = _size_bytes(changes)
        if changes:
            self._changes += self._cursor.advance(changes)
            self._size_bytes += size
        return len(changes)

    def cut(self, now_ms: int) -> Content:
        """Return the next segment; call it right after a 0 of `gather`. Raises OvertakenError."""
        recorder, start, revision = self._recorder, self._start, self._cursor.revision
        if revision == recorder.state.revision and self._cursor.chain != recorder.state.chain_hash:
            raise OvertakenError  # Damaged memory: better a gap than a wrong archive.
        marks = [each for each in recorder.marks if each > start.mark and each.revision <= revision]
        later = (each.time_ms for each in recorder.marks if each.revision >= revision)
        index = start.mark.applied
        leases = [
            e for e in recorder.tail.lease_events if e.applied > index and e.revision <= revision
        ]
        settings = [e for e in recorder.settings if e.applied > index and e.revision <= revision]
        if self._overflows != recorder.tail.overflows:
            # This member may have missed events, as before its start.
            self._overflows = recorder.tail.overflows
            leases += recorder.current_leases()
            settings.append(recorder.current_settings())
        end = self._start = Cut(revision, self._cursor.chain, marks[-1] if marks else start.mark)
        changes, self._changes, self._size_bytes = self._changes, [], 0
        header = Header(self.timeline, start, end, next(later, now_ms))
        return Content(header, Facts(marks, leases, settings), changes)


def _size_bytes(changes: Sequence[Version]) -> int:
    """Return about the size of changes. A key may be as long as a value."""
    size: int = sum(map(len, map(_key, changes))) + sum(map(_value_size, changes))
    return size + VERSION_COST_BYTES * len(changes)
