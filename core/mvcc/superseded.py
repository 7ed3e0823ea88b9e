"""Replaces superseded versions by deltas, in slices, some way behind the head.

Successive versions of a Kubernetes object differ by a few bytes. A delta refers to the whole wire
form of another version of its key, never to another delta: reading costs one step however long the
history is, and a compaction can free versions in any order.

Which versions are deltas differs between members. No answer, hash or account shows it:
INV-ACCOUNT-EXACT.
"""

from bisect import bisect_left
from collections.abc import Iterator, Mapping
from operator import attrgetter, itemgetter
from typing import NamedTuple

from core.model.limits import VERSION_COST_BYTES
from core.model.prefetch import prefetch
from core.model.records import Version, row_hash_of
from core.model.tuples import new
from core.mvcc.changelog import ChangeLog
from core.mvcc.delta import delta_of, restored, restored_size


class Rule(NamedTuple):
    """Which versions become deltas, and when."""

    recent_changes: int = 1024
    """Versions stay whole until so many changes have followed the one that replaced them.

    Slow watchers and paged lists read them.
    """
    waiting_changes: int = 256
    """A slice begins once so many changes wait."""
    slice_changes: int = 512
    """Most changes of one slice."""
    slice_bytes: int = 512 << 10
    """Most bytes of one slice."""
    loaded_bytes: int = 32 << 20
    """A start loads this much history whole. Later versions are deltas from the beginning."""
    value_bytes_min: int = 256
    match_bytes: int = 16
    percent_max: int = 25
    """The size of a delta at most, as a share of its version."""
    skipped_slices: int = 15
    """How many slices are skipped after one that saved little, as with encrypted values."""
    saved_percent_min: int = 10
    """A slice saved little if less than this share of its bytes became deltas."""
    burst_changes: int = 32
    """A pack with this many changes is a burst: clients wait for the processor."""
    burst_bytes: int = 64 << 20
    """During a burst deltas lag by about this many bytes, until a tick passes without such a
    pack."""


RULE = Rule()

_PART_CHANGES = 128
"""Changes are fetched so many at a time: a slice of large values ends long before its count."""

_number = attrgetter("number")
_value_size = attrgetter("value_size")
_fields = attrgetter(*Version._fields)
_delta_and_base = itemgetter(9, 8)


class DeltaVersion(Version):
    """A version that restores its wire form each time it is read; equal to the whole one.

    The tuple holds None for `framed`, the base for `row_hash`, and then the delta.
    """

    __slots__ = ()

    @property
    def framed(self) -> bytes:  # pyright: ignore[reportIncompatibleVariableOverride]  # read-only
        """The wire form: a new copy."""
        return restored(*_delta_and_base(self))

    @property
    def row_hash(self) -> int:  # pyright: ignore[reportIncompatibleVariableOverride]  # read-only
        """The hash of the wire form. The state needs that of live versions only."""
        return row_hash_of(self.framed)

    def __iter__(self) -> Iterator[bytes | int]:
        return iter(_fields(self))

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Version) and _fields(self) == _fields(other)

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __hash__(self) -> int:
        return Version(*_fields(self)).__hash__()

    def __repr__(self) -> str:
        return repr(Version(*_fields(self)))


def framed_size(version: Version) -> int:
    """Return the length of a version's wire form, without restoring a delta."""
    if type(version) is DeltaVersion:
        return restored_size(_delta_and_base(version)[0])
    return len(version.framed)


class DeltaCursor:
    """Follows one state's change log, and turns what each change replaced into a delta."""

    __slots__ = ("_is_busy", "_number", "_postponed", "_revision", "due_at")

    def __init__(self) -> None:
        self._revision = self._number = 0
        """The revision of the last change that was processed."""
        self.due_at = RULE.recent_changes + RULE.waiting_changes
        """`step` has work once the state's `change_count` reaches this number."""
        self._postponed = 0
        """How many more changes wait, during a burst."""
        self._is_busy = False

    def applied(self, changes: list[Version]) -> None:
        """Note the changes of a pack: a large one postpones the work."""
        if len(changes) >= RULE.burst_changes:
            self._is_busy = True
            sample = changes[: RULE.burst_changes]
            size = sum(map(_value_size, sample)) // len(sample) + VERSION_COST_BYTES
            self._postpone(RULE.burst_bytes // size)

    def tick(self) -> None:
        """Resume postponed work if the burst is over."""
        if self._postponed and not self._is_busy:
            self._postpone(0)
        self._is_busy = False

    def _postpone(self, count: int) -> None:
        self.due_at += count - self._postponed
        self._postponed = count

    def step(self, log: ChangeLog, history: Mapping[bytes, list[Version]], newest: int) -> None:
        """Do one slice. `newest`: the number of the newest change."""
        rule = RULE
        last = newest - rule.recent_changes
        if changes := self._next(log, last, rule.slice_changes):
            self._take(changes, last, log, history)
        else:
            self._number = max(self._number, last)
        self.due_at = self._number + rule.recent_changes + rule.waiting_changes + self._postponed

    def _next(self, log: ChangeLog, last: int, count: int) -> list[Version]:
        """Return the first part of the next `count` changes, up to the number `last`."""
        changes = log.after(self._revision, self._number, min(count, _PART_CHANGES))
        del changes[bisect_left(changes, last + 1, key=_number) :]
        return changes

    def _take(
        self,
        changes: list[Version],
        last: int,
        log: ChangeLog,
        history: Mapping[bytes, list[Version]],
    ) -> None:
        rule, left = RULE, RULE.slice_changes
        size = made = 0
        first = change = changes[0]
        while changes:
            prefetch(changes, 1)
            histories = [None if each.version == 1 else history.get(each.key) for each in changes]
            smaller, count, seen, saved = shrink_each(
                changes, histories, rule.slice_bytes - size, rule
            )
            for version in smaller:
                log.exchange(version)
            change, size, made, left = changes[count - 1], size + seen, made + saved, left - count
            self._revision, self._number = change.mod, change.number
            changes = self._next(log, last, left) if left and size < rule.slice_bytes else []
        if 100 * made <= rule.saved_percent_min * size and change.version > 1:
            self._number += rule.skipped_slices * (change.number - first.number)


def shrink_each(
    changes: list[Version], histories: list[list[Version] | None], bytes_max: int, rule: Rule, /
) -> tuple[list[Version], int, int, int]:
    """Turn what each change replaced into a delta, in the history of its key. It has a native twin.

    It stops once the values that it tried have `bytes_max` bytes. Return the new deltas and bases,
    the number of changes taken, the bytes of the values tried, and of those returned.
    """
    made: list[Version] = []
    count = seen = saved = 0
    for change, older in zip(changes, histories, strict=True):
        count += 1
        if older is None:
            continue
        place = bisect_left(older, change.number, key=_number) - 1
        if place < 0 or (size := older[place].value_size) < rule.value_bytes_min:
            continue
        if DeltaVersion in (type(older[place]), type(change)):
            continue  # Made at a start: it is a delta already, or the base of its successor.
        if (smaller := _as_delta(older, place, change, rule)) is not None:
            older[place] = smaller
            made.append(smaller)
            saved += size
        seen += size
        if seen >= bytes_max:
            break
    return made, count, seen, saved


def _as_delta(older: list[Version], place: int, successor: Version, rule: Rule) -> Version | None:
    """Return a version as a delta against its key's last base, else against its successor.

    A base is returned as it is. None: no delta is small enough.
    """
    whole = older[place]
    if place and (before := older[place - 1]).version:
        if (base := _base_of(before)) is whole.framed:
            return whole
        if (found := _against(whole, before.key, base, rule)) is not None:
            return found
    return _against(whole, successor.key, successor.framed, rule) if successor.version else None


def smallest(whole: Version, before: Version | None, rule: Rule) -> Version:
    """Return a version as a delta against the base of an earlier one of its key, if that fits."""
    if before is None or not (before.version and whole.version):
        return whole
    if whole.value_size < rule.value_bytes_min:
        return whole
    return _against(whole, before.key, _base_of(before), rule) or whole


def _base_of(version: Version) -> bytes:
    """Return the wire form of a whole version, or the one that a delta refers to."""
    return _delta_and_base(version)[1] if type(version) is DeltaVersion else version.framed


def _against(whole: Version, key: bytes, base: bytes, rule: Rule) -> DeltaVersion | None:
    """Return a version as a delta against `base`. All versions of a key share the object `key`."""
    _, mod, create, version, lease, number, framed, size, _ = whole
    # A base may outlive its own version. The account of this one must then cover it.
    room = len(framed) * rule.percent_max // 100 - max(0, len(base) - len(framed))
    delta = delta_of(framed, base, room, rule.match_bytes)
    if delta is None:
        return None
    return new(DeltaVersion, (key, mod, create, version, lease, number, None, size, base, delta))
