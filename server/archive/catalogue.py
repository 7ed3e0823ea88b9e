"""The names of the archive's files, which of them form chains, and which are merged or deleted.

    TIMELINE-r48211-48904-i51020-51733-t1798293600000-1798293610000-5f3a9c01.changes
             revisions    applied index  time in ms                   random
    TIMELINE-i51100-t1798293603000-CHAINHASH-NAME.base      the backup NAME lies on that timeline

Rule: pure. Names tell all that planning needs, so no index can disagree with the files, and no name
is used for two contents. A file of any other name is never deleted.
"""

import re
from collections.abc import Iterable, Iterator, Sequence, Set
from functools import partial, reduce
from itertools import groupby
from typing import Final

from attrs import frozen

from server.archive.timeline import TIMELINE, Header, Position, Timeline, parse_timeline
from server.configuration.backups import Retention
from server.destinations.catalogue import KEPT_MIN, BackupFile, backups_among, parse_name
from server.destinations.destination import UNFINISHED

FOLDER: Final = "changes"
"""Where the archive lies, below the destination of the backups."""
MERGE_PERIODS_MS: Final = (3_600_000, 300_000)
"""The files of a past hour are merged, and until then those of five past minutes."""
SMALL_BYTES: Final = 2 << 20
"""Larger files are not merged."""
MERGED_BYTES_MAX: Final = 16 << 20

_NUMBER: Final = "([0-9]{1,19})"
_TIME: Final = "([0-9]{1,14})"
_FILE: Final = re.compile(
    rf"({TIMELINE})-r{_NUMBER}-{_NUMBER}-i{_NUMBER}-{_NUMBER}-t{_TIME}-{_TIME}-([0-9a-f]{{8}})"
    r"\.changes"
)
_BASE: Final = re.compile(rf"({TIMELINE})-i{_NUMBER}-t{_TIME}-([0-9a-f]{{1,16}})-(.+)\.base")


@frozen(order=True)
class ChangesFile:
    """Segments without a hole. A file sorts after those that it continues."""

    timeline: Timeline
    start: Position
    end: Position
    from_ms: int
    to_ms: int
    token: str
    size_bytes: int

    @property
    def name(self) -> str:
        """The name of its file or object."""
        start, end = self.start, self.end
        places = f"r{start.revision}-{end.revision}-i{start.applied}-{end.applied}"
        return f"{self.timeline.text}-{places}-t{self.from_ms}-{self.to_ms}-{self.token}.changes"


@frozen(order=True)
class Base:
    """A backup that the changes of a timeline continue."""

    timeline: Timeline
    position: Position
    saved_ms: int
    """The backup has no write that was applied after this time."""
    chain: int
    backup: str

    @property
    def name(self) -> str:
        """The name of its note, an empty file."""
        place = f"i{self.position.applied}-t{self.saved_ms}-{self.chain:x}"
        return f"{self.timeline.text}-{place}-{self.backup}.base"


@frozen
class Stretch:
    """Files of one timeline without a hole, and the backups that they continue; oldest first."""

    timeline: Timeline
    start: Position
    end: Position
    files: Sequence[ChangesFile]
    bases: Sequence[Base]

    @property
    def after(self) -> int:
        """It has the changes of the revisions above this one."""
        return self.start.revision

    @property
    def last(self) -> int:
        """Its newest revision."""
        return self.end.revision

    @property
    def from_ms(self) -> int:
        """The time of its beginning."""
        return self.files[0].from_ms

    @property
    def to_ms(self) -> int:
        """The time of its end."""
        return max(self.files, key=lambda each: (each.end, each.to_ms)).to_ms


@frozen
class Listing:
    """What a destination has."""

    backups: Sequence[BackupFile]
    files: Sequence[ChangesFile]
    notes: Sequence[Base]
    """Also those whose backup is deleted, or not stored yet."""
    unfinished: Sequence[ChangesFile] = ()

    @property
    def bases(self) -> list[Base]:
        """The notes that have their backup."""
        stored = {each.name for each in self.backups}
        return [each for each in self.notes if each.backup in stored]


@frozen
class Survey:
    """What the writer makes of a listing."""

    needless: Sequence[str]
    merges: Sequence[Sequence[ChangesFile]]
    bases: Sequence[Base] | None
    """The backups that lead to its last segment, or are ahead of it; None if that is missing."""


def listing_of(backups: Iterable[tuple[str, int]], folder: Sequence[tuple[str, int]]) -> Listing:
    """Return what the files of a destination and of its `FOLDER` are, given by name and size."""
    files = (parse_file(name, size) for name, size in folder)
    notes = (parse_base(name) for name, _ in folder)
    parts = (name.removesuffix(UNFINISHED) for name, _ in folder if name.endswith(UNFINISHED))
    return Listing(
        backups_among(backups),
        sorted(filter(None, files)),
        sorted(filter(None, notes)),
        sorted(filter(None, map(parse_file, parts))),
    )


def file_of(header: Header, token: str, size_bytes: int) -> ChangesFile:
    """Return the file of one segment."""
    start, end = header.start, header.end
    from_ms, to_ms = sorted((start.mark.time_ms, end.mark.time_ms))
    places = start.position, end.position
    return ChangesFile(header.timeline, *places, from_ms, to_ms, token, size_bytes)


def parse_file(name: str, size_bytes: int = 0) -> ChangesFile | None:
    """Return the file of this name; None if Trine gives no file such a name."""
    found = _FILE.fullmatch(name)
    if found is None or (timeline := parse_timeline(found[1])) is None:
        return None
    after, last, first_index, last_index, from_ms, to_ms = map(int, found.groups()[1:7])
    start, end = Position(after, first_index), Position(last, last_index)
    file = ChangesFile(timeline, start, end, from_ms, to_ms, found[8], size_bytes)
    return file if file.name == name and end.reaches(start) else None


def parse_base(name: str) -> Base | None:
    """Return the note of this name; None if Trine gives no note such a name."""
    found = _BASE.fullmatch(name)
    if found is None or not (timeline := parse_timeline(found[1])):
        return None
    if (backup := parse_name(found[5])) is None:
        return None
    position = Position(backup.revision, int(found[2]))
    base = Base(timeline, position, int(found[3]), int(found[4], 16), found[5])
    return base if base.name == name else None


def stretches_of(files: Iterable[ChangesFile], bases: Sequence[Base]) -> list[Stretch]:
    """Return the stretches that files form, the one that ends last at the end."""
    found: list[Stretch] = []
    for run in _runs(sorted(files)):
        timeline, start, end = run[0].timeline, run[0].start, _end_of(run)
        own = [
            each
            for each in sorted(bases)
            if each.timeline == timeline
            and each.position.reaches(start)
            and each.position.revision <= end.revision
        ]
        found.append(Stretch(timeline, start, end, run, own))
    return sorted(found, key=lambda each: each.to_ms)


def survey_of(
    listing: Listing,
    damaged: Set[ChangesFile],
    last: tuple[Timeline, Position] | None,
    retention: Retention | None = None,
) -> Survey:
    """Return the writer's work. `last` is the end of the last segment that it stored."""
    names = needless(listing, retention)
    sound = [each for each in listing.files if each not in damaged]
    gone = set(names)
    groups = merges(each for each in sound if each.name not in gone)
    own = [
        each
        for each in stretches_of(sound, ())
        if last and each.timeline == last[0] and each.end.reaches(last[1])
    ]
    bases = [
        base
        for base in listing.bases
        if any(base.timeline == e.timeline and base.position.reaches(e.start) for e in own)
    ]
    return Survey(names, groups, bases if own else None)


def merges(files: Iterable[ChangesFile]) -> list[list[ChangesFile]]:
    """Return groups of files, each of which is to become one file."""
    groups: list[list[ChangesFile]] = []
    for run in _runs(sorted(files)):
        small = (each for each in run if each.size_bytes < SMALL_BYTES)
        for period, alike in groupby(small, partial(_past_period, newest_ms=run[-1].from_ms)):
            if period is not None:
                groups += (each for each in _runs(alike, MERGED_BYTES_MAX) if len(each) > 1)
    return groups


def merged(group: Sequence[ChangesFile], token: str, size_bytes: int) -> ChangesFile:
    """Return the file that has the segments of a group, in its order."""
    from_ms, to_ms = min(each.from_ms for each in group), max(each.to_ms for each in group)
    first = group[0]
    return ChangesFile(
        first.timeline, first.start, _end_of(group), from_ms, to_ms, token, size_bytes
    )


def needless(listing: Listing, retention: Retention | None = None) -> list[str]:
    """Return the names that no restore from a backup needs, each timeline's oldest files first.

    Those are the files before the oldest backup of their stretch. Of a stretch without a backup
    they are the files that are older than all backups of its cluster: the others still show what
    changed.

    Such files may continue a backup in the directory of the previous writer. So with a `retention`
    they stay for as long as that would keep a backup of their time.
    """
    stored = {each.name for each in listing.backups}
    newest_s = {each.cluster_id: each.taken_s for each in listing.backups}
    oldest_s = {each.cluster_id: each.taken_s for each in reversed(listing.backups)}

    def is_stale(note: Base) -> bool:
        """A note is written before its backup, so only a newer backup proves that."""
        backup = parse_name(note.backup)
        return (
            note.backup not in stored
            and backup is not None
            and backup.taken_s < newest_s.get(backup.cluster_id, max(newest_s.values(), default=0))
        )

    def is_old(file: ChangesFile) -> bool:
        horizon_s = oldest_s.get(file.timeline.cluster_id, min(oldest_s.values(), default=0))
        return file.to_ms < 1000 * horizon_s

    names = [each.name for each in listing.notes if is_stale(each)]
    unused: list[ChangesFile] = []
    for stretch in stretches_of(listing.files, [e for e in listing.notes if not is_stale(e)]):
        if stretch.bases:
            unused += files_before(stretch, stretch.bases[0].position)
        else:
            unused += filter(is_old, stretch.files)
    # Without any limit an operator deletes backups by hand, and their notes show that.
    if retention is not None and (retention.count or retention.age_s or not names):
        expired_s = _expired_until_s(listing.backups, retention)
        unused = [each for each in unused if each.from_ms // 1000 <= expired_s]
    names += (each.name for each in unused)
    return names + [each.name + UNFINISHED for each in listing.unfinished if is_old(each)]


def files_before(stretch: Stretch, base: Position) -> Sequence[ChangesFile]:
    """Return the first files of a stretch, as many as leave it whole from a base to its end."""
    files = stretch.files
    count = next((at for at, each in enumerate(files) if not base.reaches(each.end)), len(files))
    # Writers may have overlapped, so a later file can depend on an earlier one's index.
    for at in range(min(count, len(files) - 1), 0, -1):
        rest = next(_runs(files[at:]))
        is_whole = len(rest) == len(files) - at and _end_of(rest) == stretch.end
        if is_whole and base.reaches(files[at].start):
            return files[:at]
    return ()


def _expired_until_s(backups: Sequence[BackupFile], retention: Retention) -> int:
    """Return the time up to which a further backup would have expired beside these; else -1."""
    if 0 < retention.count <= len(backups):
        return backups[-retention.count].taken_s
    if retention.age_s and len(backups) >= KEPT_MIN:
        return min(backups[-KEPT_MIN].taken_s, backups[-1].taken_s - retention.age_s)
    return -1


def _runs(
    files: Iterable[ChangesFile], bytes_max: int | None = None
) -> Iterator[list[ChangesFile]]:
    """Split sorted files at each hole, and where they would exceed a size."""
    run: list[ChangesFile] = []
    end, size_bytes = Position(0, 0), 0
    for each in files:
        size_bytes += each.size_bytes
        is_next = run and each.timeline == run[0].timeline and end.reaches(each.start)
        if run and not (is_next and (bytes_max is None or size_bytes <= bytes_max)):
            yield run
            run, size_bytes = [], each.size_bytes
        end = end.joined(each.end) if run else each.end
        run.append(each)
    if run:
        yield run


def _end_of(files: Sequence[ChangesFile]) -> Position:
    return reduce(Position.joined, (each.end for each in files))


def _past_period(file: ChangesFile, newest_ms: int) -> tuple[int, int] | None:
    """Return length and number of the longest period that is over, and in which a file begins."""
    time_ms = file.from_ms
    past = (each for each in MERGE_PERIODS_MS if time_ms // each < newest_ms // each)
    return next(((each, time_ms // each) for each in past), None)
