"""Checks whether the rows of a store agree with each other.

structure  SQLite's own check
types      every value has the type of its column; else no row is read
facts      the table meta is complete and its numbers agree with each other
changes    change numbers, revisions and versions are consecutive; see _Reading
leases     every lease that a live key carries exists
state      the rows give the state whose hash was written with them
"""

from collections.abc import Callable, Iterable, Iterator
from typing import Any, TypeAlias

import attrs

from net.store import meta, schema
from net.store.batch import AuthRow, ChangeRow, Meta, unsigned
from net.store.column_types import mistyped
from net.store.connection import Database

Progress: TypeAlias = Callable[[str, int, int], None]
"""Called from time to time with (name of the check, done, total)."""

StateFaults: TypeAlias = Callable[[Database], Iterable[str]]
"""Returns the faults of the state that the rows give, as sentences; the core checks it."""

Read: TypeAlias = Callable[[str], list[Any]]
"""Runs a query. Any: a STRICT table's columns have the types that the schema gives them."""

_EACH_MAX = 20
_ROWS_A_STEP = 4096


@attrs.frozen
class Finding:
    """One fault: the name of the check that found it, and a sentence."""

    check: str
    what: str


def content_findings(
    database: Database, report: Progress, state: StateFaults | None = None
) -> Iterator[Finding]:
    """Yield the faults in a store's structure and rows. Raises apsw.Error, StoreError."""
    version = schema.schema_version(database)
    if version != schema.SCHEMA_VERSION:
        yield Finding("file", f"schema {version} is not the one this program checks")
        return
    report("structure", 0, 1)
    said = [str(row[0]) for row in database.run(f"PRAGMA integrity_check({_EACH_MAX})")]
    yield from (Finding("structure", what) for what in said if what != "ok")
    report("structure", 1, 1)
    if wrong := list(mistyped(database.run)):
        yield from (Finding("types", what) for what in wrong)
        return
    facts = meta.read(database)
    # The core has -1 until the first compaction.
    facts = attrs.evolve(facts, compact_revision=max(facts.compact_revision, 0))
    yield from limited("facts", _fact_faults(facts))
    known = {lease for lease, _, _ in leases(database.run)}
    reading = _Reading(facts)
    yield from limited("changes", _change_faults(database, reading, report))
    yield from limited("leases", reading.lease_faults(known))
    if state is not None:
        yield from limited("state", iter(state(database)))


def leases(read: Read) -> list[tuple[int, int, int]]:
    """Return (id, granted TTL in seconds, index of the grant) of each lease, by id."""
    return read("SELECT id, ttl_s, granted FROM lease ORDER BY id")


def alarms(read: Read) -> list[tuple[int, int]]:
    """Return the raised alarms as (member id, kind)."""
    rows = read("SELECT member, kind FROM alarm")
    return sorted((unsigned(member), kind) for member, kind in rows)


def members(read: Read) -> list[tuple[int, bytes]]:
    """Return each member's id and stored bytes."""
    rows = read("SELECT id, body FROM member")
    return sorted((unsigned(member), body) for member, body in rows)


def auth(read: Read) -> list[AuthRow]:
    """Return the rows of users and roles, ascending."""
    return read("SELECT kind, name, body FROM auth ORDER BY kind, name")


def _fact_faults(facts: Meta) -> Iterator[str]:
    if facts.index == 0 and facts.last_number:
        yield f"{facts.last_number} changes were stored but no applied index"
    if facts.term == 0 and facts.index:
        yield f"index {facts.index} was applied in term 0"
    if facts.revision < meta.FIRST_REVISION:
        yield f"revision {facts.revision} is below {meta.FIRST_REVISION}"
    if facts.compact_revision > facts.revision:
        yield f"compact revision {facts.compact_revision} is above revision {facts.revision}"
    if facts.scrubbed > facts.compact_revision:
        yield f"scrubbed up to {facts.scrubbed}, above compact revision {facts.compact_revision}"


def _change_faults(database: Database, reading: "_Reading", report: Progress) -> Iterator[str]:
    total = database.number("SELECT count(*) FROM change")
    for done, row in enumerate(database.each("SELECT * FROM change ORDER BY number")):
        if done % _ROWS_A_STEP == 0:
            report("changes", done, total)
        yield from reading.faults(row)
    yield from reading.end_faults()
    report("changes", total, total)


@attrs.define
class _Last:
    """The newest row of a key so far."""

    number: int
    main: int
    create: int
    version: int
    lease: int


class _Reading:
    """Reads the change rows in order and reports rows that do not fit.

    Above the compact revision every row must be there: numbers and revisions without a gap, each
    version one above the key's last. At or below it, compaction has deleted rows, and only the
    order can be checked.
    """

    def __init__(self, facts: Meta) -> None:
        self._facts = facts
        self._number = 0
        self._main = 0
        self._sub = 0
        self._keys: dict[bytes, _Last] = {}

    def faults(self, row: ChangeRow) -> Iterator[str]:
        number, main, sub, key, create, version, _prev, lease, tombstone, value = row
        if number <= 0:
            yield f"change {number} has no place: numbers start at 1"
        yield from self._order_faults(number, main, sub)
        if tombstone not in (0, 1) or (tombstone == 1) != (value is None):
            yield f"change {number} is neither a put nor a tombstone"
        elif tombstone:
            if (create, version, lease) != (0, 0, 0):
                yield f"change {number} is a tombstone with a version or a lease"
        else:
            yield from self._put_faults(row)
        yield from self._prev_faults(row)
        self._number, self._main, self._sub = number, main, sub
        self._keys[key] = _Last(number, main, create, version, lease)

    def end_faults(self) -> Iterator[str]:
        facts = self._facts
        if self._number > facts.last_number:
            yield f"change {self._number} is above the last number {facts.last_number}"
        if facts.revision > facts.compact_revision:
            if self._main != facts.revision and facts.revision > meta.FIRST_REVISION:
                yield f"the last change is of revision {self._main}, not {facts.revision}"
            if self._number != facts.last_number:
                yield f"the last change is {self._number}, not {facts.last_number}"

    def lease_faults(self, leases: set[int]) -> Iterator[str]:
        for key, last in self._keys.items():
            if last.lease and last.lease not in leases:
                yield f"{key!r} hangs on lease {last.lease:x}, which does not exist"

    def _order_faults(self, number: int, main: int, sub: int) -> Iterator[str]:
        if (main, sub) <= (self._main, self._sub):
            yield f"change {number} is revision {main}.{sub}, after {self._main}.{self._sub}"
        if main > self._facts.revision:
            yield f"change {number} is of revision {main}, above {self._facts.revision}"
        if main <= self._facts.compact_revision:
            return
        # The revision before may be the compact one, some rows of which are deleted.
        if self._main > self._facts.compact_revision:
            follows = (main, sub) in ((self._main, self._sub + 1), (self._main + 1, 0))
            if not follows and (main, sub) > (self._main, self._sub):
                yield f"revisions between {self._main}.{self._sub} and {main}.{sub} are missing"
            if number != self._number + 1:
                yield f"changes between {self._number} and {number} are missing"
        elif (main, sub) != (max(self._facts.compact_revision, meta.FIRST_REVISION) + 1, 0):
            yield f"revisions between {self._facts.compact_revision} and {main}.{sub} are missing"

    def _put_faults(self, row: ChangeRow) -> Iterator[str]:
        number, main, _sub, key, create, version = row[:6]
        if version < 1 or not 0 < create <= main or (version == 1) != (create == main):
            yield f"change {number} has version {version}, created at {create} of {main}"
        last = self._keys.get(key)
        if last is None or main <= self._facts.compact_revision:
            return
        if last.version == 0:
            if version != 1:
                yield f"change {number} has version {version} right after a tombstone"
        elif (create, version) != (last.create, last.version + 1):
            yield f"change {number} has version {version} after version {last.version}"

    def _prev_faults(self, row: ChangeRow) -> Iterator[str]:
        number, main, key, prev = row[0], row[1], row[3], row[6]
        last = self._keys.get(key)
        if prev >= number:
            yield f"change {number} follows change {prev} of its key"
        elif last is not None and main > self._facts.compact_revision and prev != last.number:
            # The core forgets a compacted tombstone before its row is deleted.
            is_forgotten = not last.version and last.main < self._facts.compact_revision
            if prev or not is_forgotten:
                yield f"change {number} follows change {prev} of its key, not {last.number}"


def limited(name: str, faults: Iterator[str]) -> Iterator[Finding]:
    """Yield the first findings of one check, and the number of the others."""
    more = 0
    for place, what in enumerate(faults):
        if place < _EACH_MAX:
            yield Finding(name, what)
        else:
            more += 1
    if more:
        yield Finding(name, f"and {more} more of this kind")
