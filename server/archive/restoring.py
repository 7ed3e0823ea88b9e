"""Continues a backup by the archive up to a point, and writes the result as a snapshot.

Rule: the result is what the cluster stored at that point, compacted as it was then. It reads backup
and segments twice: first to check them and to learn what that compaction left, then for the rows.
Memory: O(keys + lease events), not O(changes).
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from operator import attrgetter
from typing import Final

from attrs import evolve

from core.auth.users import BrokenAuthError
from core.management.database import with_lasting
from core.model.records import Version
from core.mvcc.loading import Facts, Row
from core.mvcc.state import NOT_COMPACTED
from core.mvcc.tail import LeaseEvent
from net.backup import etcd_buckets, etcd_snapshot
from net.backup.source import Source
from net.encryption.keys import KeyMissing
from net.store.meta import PREDECESSOR_NOTE, hexadecimal
from server.archive.catalogue import Base
from server.archive.reader import Archive, Point
from server.archive.segment import DamagedError, Facts as Beside, Segment, Settings
from server.archive.timeline import chained
from server.destinations.errors import BackupError

UNKNOWN_TTL_S: Final = 60
"""For a lease that began and ended while no running member saw it."""

Advance = Callable[[int], None]
"""Gets the revision that a pass has reached."""


class Continued:
    """A backup with the later changes up to a point. Raises BackupError, StoreError and OSError."""

    def __init__(
        self, archive: Archive, base: Base, copy: Source, point: Point, advance: Advance
    ) -> None:
        """`copy` is the open backup. This makes the first pass."""
        self._archive, self._base, self._copy, self._point = archive, base, copy, point
        self._advance = advance
        self._newest: dict[bytes, tuple[int, int]] = {}
        """For each key the place of its last change up to the compact revision, if that stays."""
        self._attached: dict[bytes, int] = {}
        self._leases: list[LeaseEvent] = []
        self._settings: Settings | None = None
        self._compact_revision = point.compact_revision
        for rows in copy.rows():
            self._survey(rows)
        copied = copy.facts()
        if copied.compact_revision > point.compact_revision:  # It followed the point's last mark.
            self._compact_revision, self._newest = copied.compact_revision, {}
            for rows in copy.rows():
                self._survey(rows)
        for rows, beside in self._later():
            self._survey(rows)
            self._note(beside)
        self.facts = self._facts(copied)

    def rows(self) -> Iterator[Row]:
        """Yield the rows that the compaction left, in order. They have no numbers."""
        compact_revision, newest = self._compact_revision, self._newest
        for chunks in (self._copy.rows(), (rows for rows, _ in self._later())):
            for rows in chunks:
                yield from (
                    row
                    for row in rows
                    if row[1] > compact_revision or newest.get(row[3]) == row[1:3]
                )

    def _later(self) -> Iterator[tuple[list[Row], Beside]]:
        base, point = self._base, self._point

        def read(segment: Segment, known: int) -> tuple[list[Row], Beside]:
            header = segment.header
            is_needed = known < header.end.revision and header.start.revision < point.revision
            versions = checked_versions(segment) if is_needed else []
            self._advance(min(header.end.revision, point.revision))
            wanted = [each for each in versions if known < each.mod <= point.revision]
            try:
                return _rows_of(wanted), segment.facts()
            except KeyMissing:
                if not base.position.reaches(header.end.position):
                    raise
                return [], Beside((), (), ())  # Its key may have gone with an older backup.

        return self._archive.walk(base.timeline, base.position, base.chain, point.position, read)

    def _survey(self, rows: Sequence[Row]) -> None:
        for _, main, sub, key, _, _, _, lease, is_tombstone, _ in rows:
            if is_tombstone and main < self._compact_revision:
                self._newest.pop(key, None)
            elif main <= self._compact_revision:
                self._newest[key] = main, sub
            if lease:
                self._attached[key] = lease
            elif self._attached:
                self._attached.pop(key, None)

    def _note(self, beside: Beside) -> None:
        self._leases += beside.leases
        for each in filter(self._is_between, beside.settings):
            if self._settings is None or each.applied > self._settings.applied:
                self._settings = each

    def _is_between(self, event: LeaseEvent | Settings) -> bool:
        """Whether something happened after the backup, and up to the point."""
        is_later = event.applied > self._base.position.applied
        return (
            is_later
            and event.applied <= self._point.applied
            and event.revision <= self._point.revision
        )

    def _facts(self, copied: Facts) -> Facts:
        leases = {lease: ttl_s for lease, ttl_s, _ in copied.leases}
        events = sorted(self._leases, key=attrgetter("applied"))
        granted = {each.id: each.ttl_s for each in events if each.ttl_s}
        for each in filter(self._is_between, events):
            if each.ttl_s:
                leases[each.id] = each.ttl_s
            elif each.id:
                leases.pop(each.id, None)
            else:
                leases.clear()
        for lease in self._attached.values():
            leases.setdefault(lease, granted.get(lease, UNKNOWN_TTL_S))
        return evolve(
            copied,
            revision=self._point.revision,
            compact_revision=self._compact_revision or NOT_COMPACTED,
            leases=[(lease, ttl_s, copied.index) for lease, ttl_s in sorted(leases.items())],
            alarms=(),
            auth=copied.auth if self._settings is None else with_lasting(self._settings.rows),
        )


def write_snapshot(
    archive: Archive, base: Base, point: Point, scratch: str, path: str, advance: Advance
) -> None:
    """Write the state at a point to the new file `path`. Raises BackupError and OSError."""
    with archive.opened(base, scratch) as copy, closing(archive.disk.create(path)) as file:
        continued = Continued(archive, base, copy, point, advance)
        facts = continued.facts
        notes = {**copy.notes, PREDECESSOR_NOTE: hexadecimal(base.timeline.cluster_id)}
        try:
            size = etcd_buckets.write(
                file, facts, continued.rows(), scrubbed=max(facts.compact_revision, 0), notes=notes
            )
        except BrokenAuthError as fault:
            raise BackupError(f"the archived users and roles are damaged: {fault}") from fault
        etcd_snapshot.append_hash(file, size)


def checked_versions(segment: Segment) -> list[Version]:
    """Return a segment's changes. Raises DamagedError unless they give the cluster's chain hash."""
    header, versions = segment.header, segment.versions()
    if chained(header.start.chain, versions) != header.end.chain:
        raise DamagedError("its changes are not those that the cluster made")
    return versions


def _rows_of(versions: Sequence[Version]) -> list[Row]:
    rows: list[Row] = []
    main = sub = 0
    for each in versions:
        main, sub = each.mod, sub + 1 if each.mod == main else 0
        head = 0, main, sub, each.key, each.create, each.version, 0, each.lease
        rows.append((*head, 1, None) if each.is_tombstone else (*head, 0, each.value))
    return rows
