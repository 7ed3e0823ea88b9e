"""Reads the archive: times and revisions, the changes of a range, and a range at a revision.

Rule: it gives the right data or raises. Chain hashes tie each segment to the one before it and to
its backup, so two histories are never mixed. Memory: one segment, and the names of the files.
"""

import os
from bisect import bisect_left
from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import closing, contextmanager
from itertools import takewhile
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple, TypeAlias, TypeVar

from attrs import frozen

from core.model.keys import prefix_end, span_end
from net.backup.opening import open_source
from net.backup.source import Source
from net.disk import Disk
from net.store.encrypted_disk import keyring_of
from net.store.errors import StoreError
from server.archive.catalogue import Base, ChangesFile, Listing, Stretch, stretches_of
from server.archive.segment import DamagedError, Segment
from server.archive.storage import DamagedFileError, Storage
from server.archive.timeline import Mark, Position, Timeline, chained
from server.archive.wording import time_text
from server.destinations.errors import BackupError

ANY_INDEX: Final = (1 << 63) - 1
NEAR_MS: Final = 5_000
"""A running member takes a mark in this time, and the clocks of two members differ by less."""
T = TypeVar("T")
Wanted: TypeAlias = Callable[[bytes], bool]
"""Chooses among the keys of a range."""


class NotArchivedError(BackupError):
    """A time or a revision is outside the archive, in a gap, or on several timelines."""


class Change(NamedTuple):
    """A change of a key; the value of a deletion is None."""

    key: bytes
    mod: int
    create: int
    version: int
    lease: int
    value: bytes | None
    time_ms: int
    """It was applied by this time, as a rule less than a second before; 0 if that is not known."""
    after_ms: int = 0
    """It was not applied yet at this time; 0 if that is not known."""


@frozen
class Point:
    """A state of the cluster that the archive has."""

    timeline: Timeline
    revision: int
    time_ms: int
    """The cluster had reached it by this time."""
    applied: int
    """The applied index, which tells apart the leases and users of one revision; or `ANY_INDEX`."""
    compact_revision: int
    after_ms: int = 0
    """The cluster had not reached its revision at this time; 0 if that is not known."""

    @property
    def position(self) -> Position:
        """The place that a stretch must reach."""
        return Position(self.revision, 0 if self.applied == ANY_INDEX else self.applied)


class _Keys(NamedTuple):
    """The wanted keys from `first` to before `end`."""

    first: bytes
    end: bytes | None
    wanted: Wanted | None

    @property
    def prefix(self) -> bytes:
        """What all of them begin with."""
        if self.end is None:
            return b""
        if self.end == prefix_end(self.first):
            return self.first
        same = takewhile(lambda pair: pair[0] == pair[1], zip(self.first, self.end, strict=False))
        return bytes(each for each, _ in same)

    def has(self, key: bytes) -> bool:
        """Whether a key is one of them."""
        is_inside = self.first <= key and (self.end is None or key < self.end)
        return is_inside and (self.wanted is None or self.wanted(key))


class Archive:
    """Every method blocks, and raises OSError or BackupError. A member may write meanwhile."""

    def __init__(
        self,
        storage: Storage,
        disk: Disk,
        *,
        cluster_id: int = 0,
        lineage: int | None = None,
        timeline_id: str = "",
        on_file: Callable[[ChangesFile], None] = lambda _: None,
    ) -> None:
        """`disk` has the keys, and `on_file` is told of each file that is read.

        Each of the other arguments leaves out the timelines without it.
        """
        self._on_file = on_file
        self.disk = disk
        self._storage = storage
        self._cluster_id = cluster_id
        self._lineage = lineage
        self._timeline_id = timeline_id
        self._listing: Listing | None = None
        self._unreadable: dict[ChangesFile, BackupError | OSError] = {}

    @property
    def damage(self) -> list[DamagedError]:
        """What was wrong with the files that it has passed over so far."""
        return [each for each in self._unreadable.values() if isinstance(each, DamagedError)]

    def stretches(self) -> list[Stretch]:
        """Return the parts without a hole, the oldest first."""
        listing = self._listing = self._listing or self._storage.listing()
        files = (
            each
            for each in listing.files
            if each not in self._unreadable
            and self._cluster_id in (0, each.timeline.cluster_id)
            and self._lineage in (None, each.timeline.lineage)
            and self._timeline_id in ("", each.timeline.id)
        )
        return stretches_of(files, listing.bases)

    def newest(self) -> Point:
        """Return the end of the archive."""
        stretches = self.stretches()
        if not stretches:
            raise self._missing("its end")
        newest = stretches[-1]
        for other in stretches:
            is_same = other.timeline[:2] == newest.timeline[:2]
            if other.last > newest.last or not (is_same or other.to_ms <= newest.from_ms):
                raise _ambiguous("the end of the archive", [other, newest])
        return self.point_of(newest.last, newest.timeline)

    def revision_at(self, time_ms: int) -> Point:
        """Return the newest state that the cluster is known to have had by a time."""

        def around(segment: Segment) -> list[Mark]:
            header = segment.header
            first_ms, last_ms = sorted((header.start.mark.time_ms, header.end.mark.time_ms))
            return _marks_of(segment) if first_ms <= time_ms <= last_ms else []

        def find() -> Point:
            what = time_text(time_ms)
            spans = {
                stretch.timeline: stretch
                for stretch in self.stretches()
                if any(each.from_ms <= time_ms <= each.to_ms for each in stretch.files)
            }
            if len({each[:2] for each in spans}) > 1:
                raise _ambiguous(what, list(spans.values()))
            found = [
                Point(
                    file.timeline, mark.revision, mark.time_ms, mark.applied, mark.compact_revision
                )
                for stretch in self.stretches()
                for file in stretch.files
                if file.from_ms <= time_ms <= file.to_ms
                for marks in self._read(file, around)
                for mark in marks
            ]
            by_then = (each for each in found if each.time_ms <= time_ms)
            best = max(by_then, key=lambda each: (each.time_ms, each.applied), default=None)
            if best is None:
                raise self._missing(what)
            near = [each for each in found if 0 <= time_ms - each.time_ms < NEAR_MS]
            if any(e.timeline != best.timeline and e.revision != best.revision for e in near):
                raise _ambiguous(what, list(spans.values()))
            _require_one_pass(time_ms, near, found)
            return best

        return self._with_repeats(find)

    def point_of(self, revision: int, timeline: Timeline | None = None) -> Point:
        """Return the last state that had a revision."""

        def find() -> Point:
            stretch = self._stretch(revision, Position(revision, 0), timeline)
            after_ms, time_ms, compact_revision = 0, ANY_INDEX, 0

            def look(segment: Segment) -> tuple[int, int, int]:
                header = segment.header
                if not header.start.revision <= revision <= header.end.revision:
                    return ANY_INDEX, 0, 0
                marks = _marks_of(segment)
                compacted = (each.compact_revision for each in marks if each.revision <= revision)
                return *_times_of(revision, marks, header.next_ms), max(compacted, default=0)

            for file in stretch.files:
                if file.start.revision <= revision <= file.end.revision:
                    for by_ms, not_yet_ms, compacted in self._read(file, look):
                        time_ms, after_ms = min(time_ms, by_ms), max(after_ms, not_yet_ms)
                        compact_revision = max(compact_revision, compacted)
            return Point(stretch.timeline, revision, time_ms, ANY_INDEX, compact_revision, after_ms)

        return self._with_repeats(find)

    def changes(
        self,
        key: bytes,
        range_end: bytes,
        after: int,
        last: int,
        timeline: Timeline | None = None,
        *,
        wanted: Wanted | None = None,
    ) -> Iterator[Change]:
        """Yield the changes of a range, as etcd names one, above `after` and up to `last`."""
        if after < last:
            keys = _Keys(key, span_end(key, range_end), wanted)
            yield from self._changes(keys, Position(after, ANY_INDEX), None, last, timeline)

    def state(
        self,
        key: bytes,
        range_end: bytes,
        revision: int,
        timeline: Timeline | None = None,
        *,
        wanted: Wanted | None = None,
    ) -> list[Change]:
        """Return the live keys of a range at a revision. It copies a backup below TMPDIR."""
        base = self.bases_for(self.point_of(revision, timeline))[0]
        keys = _Keys(key, span_end(key, range_end), wanted)
        live: dict[bytes, Change] = {}

        def enter(change: Change) -> None:
            if change.value is None:
                live.pop(change.key, None)
            else:
                live[change.key] = change

        with TemporaryDirectory(prefix="trine-") as scratch, self.opened(base, scratch) as source:
            for rows in source.rows():
                for _, mod, _, name, create, version, _, lease, _, value in rows:
                    if keys.has(name):
                        enter(Change(name, mod, create, version, lease, value, 0))
        for each in self._changes(keys, base.position, base.chain, revision, base.timeline):
            enter(each)
        return [live[name] for name in sorted(live)]

    def bases_for(self, point: Point) -> list[Base]:
        """Return the backups from which the archive leads to a point, the nearest first."""
        target = Position(point.revision, point.applied)
        found = {
            base
            for stretch in self.stretches()
            if stretch.timeline == point.timeline and stretch.end.reaches(point.position)
            for base in stretch.bases
            if target.reaches(base.position)
        }
        if not found:
            raise self._missing(f"a backup that leads to revision {point.revision}")
        return sorted(found, reverse=True)

    @contextmanager
    def opened(self, base: Base, scratch: str) -> Generator[Source]:
        """Copy a backup into a directory, and yield it. Read its rows within the block."""
        path = os.path.join(scratch, base.backup)
        try:
            with open(path, "wb") as file:
                file.writelines(self._storage.backups.read(base.backup))
            with closing(open_source(path, self.disk)) as source:
                yield source
                facts = source.facts()
                if (facts.revision, facts.index) != base.position:
                    raise BackupError(f"{base.backup} has other data than its name says")
        except StoreError as fault:
            raise BackupError(str(fault).replace(path, base.backup)) from fault
        finally:
            if os.path.exists(path):
                os.unlink(path)

    def walk(
        self,
        timeline: Timeline | None,
        start: Position,
        chain: int | None,
        end: Position,
        read: Callable[[Segment, int], T],
    ) -> Iterator[T]:
        """Yield what `read` returns for each segment from one place to another.

        Segments may overlap: `read` also gets the revision up to which the earlier ones went. It
        may raise DamagedError. `chain`, if given, is the chain hash at the start.
        """
        revision = start.revision
        done: set[ChangesFile] = set()

        def step(segment: Segment) -> T:
            nonlocal revision, chain
            header = segment.header
            if header.start.revision > revision:
                raise DamagedError(f"revision {revision + 1} is missing before it")
            if header.end.revision < revision:
                return read(segment, revision)
            if chain is not None and _chain_at(segment, revision) != chain:
                if revision == start.revision:  # Then another backup may fit these segments.
                    raise BackupError(f"the backup at revision {revision} has another history")
                raise DamagedError(f"it has another history up to revision {revision}")
            result = read(segment, revision)
            revision, chain = header.end.revision, header.end.chain
            return result

        while True:
            stretch = self._stretch(start.revision, end, timeline, start.applied)
            timeline = stretch.timeline
            try:
                for file in stretch.files:
                    is_needed = file.end.revision >= start.revision and file not in done
                    if is_needed and file.start.revision <= end.revision:
                        yield from self._read(file, step)
                        done.add(file)
                return
            except _RelistedError:
                continue

    def _changes(
        self, keys: _Keys, start: Position, chain: int | None, last: int, timeline: Timeline | None
    ) -> Iterator[Change]:
        key, end, wanted = keys
        prefix = keys.prefix

        def read(segment: Segment, known: int) -> list[Change]:
            header = segment.header
            if header.end.revision <= known or header.start.revision >= last:
                return []
            if not segment.may_have(prefix):
                return []
            records = [
                each
                for each in segment.records()
                # `keys.has` without its call, which would double the time.
                if key <= (name := each.key)
                and (end is None or name < end)
                and (wanted is None or wanted(name))
            ]
            marks = _marks_of(segment) if records else ()
            return [
                Change(
                    each.key, mod, each.create_revision, each.version, each.lease,
                    each.value if each.version else None, *_times_of(mod, marks, header.next_ms),
                )
                for each in records
                if known < (mod := each.mod_revision) <= last
            ]  # fmt: skip

        for found in self.walk(timeline, start, chain, Position(last, 0), read):
            yield from found

    def _stretch(
        self, after: int, end: Position, timeline: Timeline | None, index: int = ANY_INDEX
    ) -> Stretch:
        """Return the stretch that leads from a revision and an index to a place."""
        found = [
            each
            for each in self.stretches()
            if timeline in (None, each.timeline)
            and Position(after, index).reaches(each.start)
            and each.end.reaches(end)
        ]
        what = f"revision {after}"
        if after < end.revision:
            what = f"all revisions from {after + 1} to {end.revision}"
        if not found:
            raise self._missing(what)
        if len({each.timeline for each in found}) > 1:
            raise _ambiguous(what, found)
        return found[-1]

    def _read(self, file: ChangesFile, read: Callable[[Segment], T]) -> Iterator[T]:
        """Yield what `read` returns for each segment of a file. Raises _RelistedError.

        Another file may have the same changes: the writer merges files, and may repeat one.
        """
        keyring = keyring_of(self.disk)
        self._on_file(file)
        try:
            for stored in self._storage.segments(file):
                try:
                    result = read(Segment(stored, keyring, file.name))
                except DamagedError as fault:
                    raise DamagedFileError(file, fault) from fault
                yield result
        except (BackupError, OSError) as fault:
            self._listing = self._storage.listing()
            if file in self._listing.files and not isinstance(fault, DamagedError):
                raise
            self._unreadable[file] = fault
            raise _RelistedError from fault

    def _with_repeats(self, find: Callable[[], T]) -> T:
        while True:
            try:
                return find()
            except _RelistedError:
                continue

    def _missing(self, what: str) -> NotArchivedError:
        if damage := self.damage:
            return NotArchivedError(f"the archive lacks {what}: {damage[-1]}")
        if not (stretches := self.stretches()):
            return NotArchivedError(
                "there is no archive of changes: members write one with --backup-changes; if each "
                "has its own directory, try theirs"
            )
        newest = stretches[-1]
        return NotArchivedError(
            f"the archive lacks {what}. It goes from {time_text(newest.from_ms)} to "
            f"{time_text(newest.to_ms)} (revision {newest.last})"
            f"{', after a gap or a restore' if stretches[1:] else ''}; see trine backup list"
        )


class _RelistedError(Exception):
    """A file is gone or damaged; the plan must be made anew without it."""


def _ambiguous(what: str, stretches: Sequence[Stretch]) -> NotArchivedError:
    ids = ", ".join(dict.fromkeys(each.timeline.id for each in stretches))
    return NotArchivedError(
        f"{what} is ambiguous: choose among the timelines {ids} with --timeline; see trine backup "
        "list"
    )


def _marks_of(segment: Segment) -> list[Mark]:
    return [segment.header.start.mark, *segment.facts().marks]


def _times_of(revision: int, marks: Sequence[Mark], next_ms: int) -> tuple[int, int]:
    """Return by when a revision was applied, and after when: a restart loses unstored marks."""
    at = bisect_left(marks, revision, key=lambda each: each.revision)
    return marks[at].time_ms if at < len(marks) else next_ms, marks[at - 1].time_ms if at else 0


def _require_one_pass(time_ms: int, near: Sequence[Point], around: Sequence[Point]) -> None:
    """Raise NotArchivedError if the clock went past a time between two marks just before it."""
    last = max(near, key=lambda each: each.applied, default=None)
    if last is None:
        return
    later = [
        e.applied for e in around if e.time_ms > time_ms + NEAR_MS and e.applied < last.applied
    ]
    passed = [each.revision for each in near if later and each.applied <= max(later)]
    if passed and max(passed) != last.revision:
        raise NotArchivedError(
            f"{time_text(time_ms)} is ambiguous, since a member's clock was set back: choose "
            f"--revision {max(passed)} or --revision {last.revision}"
        )


def _chain_at(segment: Segment, revision: int) -> int:
    """Return the chain hash at one of a segment's revisions, or at its start."""
    start = segment.header.start
    if revision == start.revision:
        return start.chain
    return chained(start.chain, [each for each in segment.versions() if each.mod <= revision])
