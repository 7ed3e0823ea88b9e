"""The stretches of the archive as sources of the past.

Rule: only stretches of the member's own history are joined with it. Two restores of one backup can
give two histories the same lineage and the same revisions; the later one is the cluster's.
"""

from collections.abc import Callable, Iterator, Sequence

from server.archive import reader
from server.archive.catalogue import Stretch
from server.destinations.errors import BackupError
from server.history.changes import Change, Keys
from server.history.marks import Period


class ArchivedSource:
    """One stretch from its oldest backup on. Reads raise BackupError and OSError."""

    def __init__(
        self, archive: reader.Archive, stretch: Stretch, warn: Callable[[Exception], None]
    ) -> None:
        """`warn` gets the errors that only cost a time."""
        self.first = min(base.position.revision for base in stretch.bases)
        self.last = stretch.last
        self._archive = archive
        self._stretch = stretch
        self._warn = warn

    def changes(self, keys: Keys, after: int, last: int) -> Iterator[Change]:
        """Yield the changes after `after` up to `last`."""
        timeline, wanted = self._stretch.timeline, keys.is_wanted
        found = self._archive.changes(*keys[:2], after, last, timeline, wanted=wanted)
        return map(_change, found)

    def versions(self, keys: Sequence[bytes], revision: int) -> Iterator[Change]:
        """Yield the versions of some keys at a revision; it reads a backup."""
        return self.state(Keys(keys[0], keys[-1] + b"\0", frozenset(keys).__contains__), revision)

    def state(self, keys: Keys, revision: int) -> Iterator[Change]:
        """Yield the versions of a range at a revision; it reads a backup."""
        timeline, wanted = self._stretch.timeline, keys.is_wanted
        return map(_change, self._archive.state(*keys[:2], revision, timeline, wanted=wanted))

    def revision_at(self, time_ms: int) -> int | None:
        """Return the revision of a time; None before the stretch, or if it cannot be read."""
        if time_ms >= self._stretch.to_ms:
            return self.last
        if time_ms < self._stretch.from_ms:
            return None
        try:
            return self._archive.revision_at(time_ms).revision
        except (BackupError, OSError) as fault:
            self._warn(fault)
            return None

    def period_of(self, revision: int) -> Period:
        """Return when a revision was written."""
        stretch = self._stretch
        if revision > self.last:
            return Period(stretch.to_ms, None)
        if revision <= stretch.after:
            return Period(None, stretch.from_ms)
        try:
            point = self._archive.point_of(revision, stretch.timeline)
        except (BackupError, OSError) as fault:
            self._warn(fault)
            return Period(None, None)
        return Period(point.after_ms or None, point.time_ms)


def own_stretches(stretches: Sequence[Stretch], revision: int) -> list[Stretch]:
    """Return those with a backup that lead to a member's revision, the oldest first."""
    kept: list[Stretch] = []
    for each in sorted(stretches, key=lambda each: each.to_ms, reverse=True):
        later = kept[-1] if kept else None
        went_back = later is not None and each.to_ms < later.from_ms and each.last > later.after
        if each.bases and each.last <= revision and not went_back:
            kept.append(each)
    return kept[::-1]


def _change(archived: reader.Change) -> Change:
    key, revision, create, _, lease, value, time_ms, after_ms = archived
    period = Period(after_ms or None, time_ms) if time_ms else None
    return Change(key, revision, create, lease, value, period)
