"""The past of a cluster, joined from what a member and the archive still have.

Rule: pure but for the sources. Each revision is read from one source, the newest that has it. Over
a gap between two sources the changes are the difference of the states on its sides.
"""

from collections.abc import Callable, Iterator, Sequence
from operator import attrgetter
from typing import NamedTuple, Protocol

from core.model.keys import prefix_end
from server.history.marks import Period


class CompactedError(Exception):
    """A compaction has overtaken a read of the member's history."""


class Change(NamedTuple):
    """A version of a key, or its deletion."""

    key: bytes
    revision: int
    create: int
    """The revision at which the key was created; 0 for a deletion."""
    lease: int
    value: bytes | None
    """None for a deletion."""
    period: Period | None = None
    """When it happened, if its source knows that without a search."""


def _any(_key: bytes) -> bool:
    return True


class Keys(NamedTuple):
    """Those keys of one of etcd's ranges that a function wants."""

    key: bytes
    range_end: bytes = b""
    is_wanted: Callable[[bytes], bool] = _any

    @classmethod
    def under(cls, prefix: bytes, is_wanted: Callable[[bytes], bool] = _any) -> "Keys":
        """Return the wanted keys with a prefix that is not empty."""
        return cls(prefix, prefix_end(prefix), is_wanted)

    def has(self, key: bytes) -> bool:
        """Whether a key is one of them."""
        if not self.range_end:
            return key == self.key and self.is_wanted(key)
        is_below_end = self.range_end == b"\0" or key < self.range_end
        return self.key <= key and is_below_end and self.is_wanted(key)


class Source(Protocol):
    """Revisions without a gap: those of a member, or a stretch of the archive."""

    @property
    def first(self) -> int:
        """The oldest revision whose state it has; it has the changes after it."""
        ...

    @property
    def last(self) -> int:
        """The newest revision."""
        ...

    def changes(self, keys: Keys, after: int, last: int) -> Iterator[Change]:
        """Yield the changes of the revisions after `after` up to `last`, in order."""
        ...

    def versions(self, keys: Sequence[bytes], revision: int) -> Iterator[Change]:
        """Yield the versions that those of these sorted keys had that existed at a revision."""
        ...

    def state(self, keys: Keys, revision: int) -> Iterator[Change]:
        """Yield the versions of all keys that existed at a revision."""
        ...

    def revision_at(self, time_ms: int) -> int | None:
        """Return the newest revision known to be written by a time; None if it knows none."""
        ...

    def period_of(self, revision: int) -> Period:
        """Return what it knows of the time of any revision."""
        ...


class Gap(NamedTuple):
    """No source has the changes after `after` up to `last`."""

    after: int
    last: int


class _Part(NamedTuple):
    source: Source
    first: int
    last: int


class Past:
    """All sources as one. Reads raise what the sources raise."""

    def __init__(self, member: Source, archived: Sequence[Source] = ()) -> None:
        """`archived` are of the member's own history, the oldest first."""
        self._sources = (*archived, member)
        self._parts = [_Part(member, member.first, member.last)]
        for source in reversed(archived):
            if source.first < (next_first := self._parts[0].first):
                self._parts.insert(0, _Part(source, source.first, min(source.last, next_first)))
        self.first = self._parts[0].first
        self.member_first = member.first
        self.last = member.last

    def gaps(self, after: int, last: int) -> list[Gap]:
        """Return the gaps among some revisions."""
        pairs = zip(self._parts, self._parts[1:], strict=False)
        found = (Gap(earlier.last, later.first) for earlier, later in pairs)
        return [gap for gap in found if max(gap.after, after) < min(gap.last, last)]

    def readable(self, revision: int) -> int:
        """Return the newest revision up to this one whose state is known; else the oldest."""
        known = [min(part.last, revision) for part in self._parts if part.first <= revision]
        return max(known, default=self.first)

    def changes(self, keys: Keys, after: int, last: int) -> Iterator[Change]:
        """Yield the changes after a `readable` revision in order. A gap counts whole."""
        for earlier, part in zip([None, *self._parts], self._parts, strict=False):
            if earlier and max(earlier.last, after) < min(part.first, last):
                yield from _across(earlier, part, keys)
            if max(part.first, after) < min(part.last, last):
                yield from part.source.changes(keys, max(part.first, after), min(part.last, last))

    def versions(self, keys: Sequence[bytes], revision: int) -> dict[bytes, Change]:
        """Return the versions of those keys that existed at a `readable` revision."""
        if not keys:
            return {}
        return {each.key: each for each in self._at(revision).versions(sorted(keys), revision)}

    def state(self, keys: Keys, revision: int) -> Iterator[Change]:
        """Yield the versions of all keys that existed at a `readable` revision."""
        return self._at(revision).state(keys, revision)

    def revision_at(self, time_ms: int) -> int | None:
        """Return the newest revision known to be written by a time; None if none is known."""
        found = (source.revision_at(time_ms) for source in self._sources)
        return max((min(each, self.last) for each in found if each is not None), default=None)

    def period_of(self, revision: int) -> Period:
        """Return when a revision was written, as closely as the sources know it."""
        after_ms = by_ms = None
        for source in reversed(self._sources):
            known = source.period_of(revision)
            if known.after_ms is not None and (after_ms is None or known.after_ms > after_ms):
                after_ms = known.after_ms
            if known.by_ms is not None and (by_ms is None or known.by_ms < by_ms):
                by_ms = known.by_ms
            if Period(after_ms, by_ms).is_exact:
                break
        period = Period(after_ms, by_ms)
        # The deletions of a gap all have its last revision.
        gap = next((each for each in self.gaps(revision - 1, revision)), None)
        if gap is None or revision == gap.after + 1:
            return period
        return period._replace(after_ms=self.period_of(gap.after + 1).after_ms)

    def _at(self, revision: int) -> Source:
        return next(part.source for part in reversed(self._parts) if part.first <= revision)


def _across(earlier: _Part, later: _Part, keys: Keys) -> list[Change]:
    """Return changes that lead over a gap. Each deletion has the last revision that it can have."""
    created = {each.key: each.create for each in earlier.source.state(keys, earlier.last)}
    changes: list[Change] = []
    for version in later.source.state(keys, later.first):
        if created.pop(version.key, version.create) != version.create:
            changes.append(Change(version.key, version.create - 1, 0, 0, None))
        if version.revision > earlier.last:
            changes.append(version)
    changes += [Change(key, later.first, 0, 0, None) for key in created]
    return sorted(changes, key=attrgetter("revision"))
