"""What a cluster was at each index of its log, and whether an archive restores exactly that."""

from collections.abc import Sequence
from typing import NamedTuple

from core.auth import users
from core.management.database import IN_USE, lasting_rows
from core.model.records import Version
from core.mvcc.loading import Row
from core.mvcc.state import State
from server.archive.reader import Archive, Point
from server.archive.restoring import Continued
from server.destinations.errors import BackupError
from sim.fuzzers.backup.archive_storage import Site
from sim.fuzzers.fuzzer import same


class Moment(NamedTuple):
    """The cluster after one entry of the log."""

    time_s: int
    applied: int
    revision: int
    changes: Sequence[Version]
    leases: dict[int, int]
    settings: list[users.Row]


class Restored(NamedTuple):
    """A snapshot that the archive gave."""

    point: Point
    compact_revision: int
    rows: list[tuple[object, ...]]
    leases: dict[int, int]
    settings: list[users.Row]


def moment_of(state: State, before: int, time_s: int) -> Moment:
    """Return a state whose revision was `before` one entry earlier."""
    return Moment(
        time_s,
        state.applied_index,
        state.revision,
        state.changes.at(state.revision) if state.revision > before else (),
        {each.id: each.ttl_s for each in state.leases.values()},
        sorted([*users.rows(state.auth), *lasting_rows(state.management)]),
    )


def restored(archive: Archive, site: Site, point: Point) -> Restored:
    """Continue the nearest backup that fits, as `trine backup fetch` does. Raises BackupError."""
    *nearer, oldest = archive.bases_for(point)
    for base in nearer:
        try:
            return _of(Continued(archive, base, site.copies[base.backup], point, _idle), point)
        except BackupError:
            continue
    return _of(Continued(archive, oldest, site.copies[oldest.backup], point, _idle), point)


def check_keys(found: Restored, histories: Sequence[Sequence[Moment]]) -> None:
    """Require that a snapshot has the stored changes of one history, and a lease for each key."""
    revision = found.point.revision
    dues = [
        _stored(each, revision, found.compact_revision)
        for each in histories
        if each[-1].revision >= revision
    ]
    assert dues, f"no cluster had the restored revision {revision}"
    if found.rows not in dues:
        same(f"changes restored to revision {revision}", found.rows, dues[-1])
    live = {row[2]: row[5] for row in found.rows}
    same("leases of keys that are missing", set(live.values()) - {0, *found.leases}, set[object]())


def check_tables(found: Restored, history: Sequence[Moment], *, is_followed: bool) -> None:
    """Require the leases of the point, and users and settings of then or earlier.

    Without a later revision (`is_followed`) the archive may lack the last grants of this one.
    """
    point = found.point
    past = [e for e in history if e.revision <= point.revision and e.applied <= point.applied]
    assert found.settings in [each.settings for each in past], "users that did not exist by then"
    then = [each.leases for each in past if each.revision == point.revision]
    if is_followed or found.leases not in then:
        same(f"leases at revision {point.revision}", found.leases, then[-1])


def _of(continued: Continued, point: Point) -> Restored:
    facts = continued.facts
    settings = [row for row in facts.auth if row != IN_USE and not _is_note(row)]
    leases = {lease: ttl_s for lease, ttl_s, _ in facts.leases}
    rows = list(map(_plain, continued.rows()))
    return Restored(point, facts.compact_revision, rows, leases, sorted(settings))


def _is_note(row: users.Row) -> bool:
    """Whether a snapshot in etcd's format leaves out a row, which a `Copy` has."""
    return row[0].startswith(IN_USE[0]) and not row[1].startswith("quota")


def _plain(row: Row) -> tuple[object, ...]:
    _, main, sub, key, create, version, _, lease, _, value = row
    return main, sub, key, create, version, lease, value


def _stored(history: Sequence[Moment], revision: int, compacted: int) -> list[tuple[object, ...]]:
    """Return the changes up to a revision that etcd's compaction leaves."""
    changes = [
        (sub, e) for one in history for sub, e in enumerate(one.changes) if e.mod <= revision
    ]
    last = {each.key: each for _, each in changes if each.mod <= compacted}
    return [
        (e.mod, sub, e.key, e.create, e.version, e.lease, None if e.is_tombstone else e.value)
        for sub, e in changes
        if e.mod > compacted or (last[e.key] is e and (e.version or e.mod == compacted))
    ]


def _idle(_revision: int) -> None:
    """Show no progress."""
