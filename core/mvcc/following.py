"""Extends the copy of another server's store by the events of a watch on that server.

Rule: the result is what the source itself stores. A revision's changes keep their order, and no
revision is missing. An etcd of these rows has the same HashKV.
"""

from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from attrs import evolve

from core.model.limits import LEASE_TTL_S_MAX
from core.mvcc.loading import BrokenStateError, Facts, Row
from core.mvcc.state import NOT_COMPACTED

_KEY: Final = 3
_LEASE: Final = 7
_TOMBSTONE: Final = 8


class Reported(NamedTuple):
    """A change as a watch event has it; the value of a deletion is None."""

    key: bytes
    mod: int
    create: int
    version: int
    lease: int
    value: bytes | None


class Ending(NamedTuple):
    """The source's leases and compact revision at its last revision: watch events lack them."""

    leases: Mapping[int, int]
    """Granted TTL in seconds, by id."""
    compact_revision: int = NOT_COMPACTED
    """As the source has it now; may be left out if it is that of the copy."""


class Following:
    """The rows so far: first those of the copy, then those of the reported changes."""

    def __init__(self, *, drops_history: bool = False) -> None:
        """With `drops_history` deleted keys are forgotten: no row names a deletion before it."""
        self._drops_history = drops_history
        self.revision = 0
        """The last revision that is whole."""
        self._sub = 0
        self._count = 0
        self._numbers: dict[bytes, int] = {}
        self._attached: dict[bytes, int] = {}

    def copied(self, rows: Iterable[Row]) -> None:
        """Record rows of the initial copy."""
        for row in rows:
            self._enter(row)

    def begin(self, revision: int) -> None:
        """Record that the initial copy is complete, and ends at this revision."""
        self.revision, self._sub = revision, -1

    def rows(self, changes: Iterable[Reported]) -> list[Row]:
        """Return the rows of whole revisions; none for those that the copy has.

        Raises BrokenStateError if a revision is missing.
        """
        known = self.revision
        found: list[Row] = []
        for change in changes:
            if change.mod <= known:
                continue
            if change.mod != self.revision:
                if change.mod != self.revision + 1:
                    raise BrokenStateError(f"revision {self.revision + 1} was not reported")
                self.revision, self._sub = change.mod, -1
            self._sub += 1
            row = self._row(change)
            self._enter(row)
            found.append(row)
        return found

    def facts(self, copied: Facts, ending: Ending) -> Facts:
        """Return the copy's facts, updated to the last revision. Alarms are not taken over.

        A live key may name a lease that is missing: in etcd it never expires then.
        """
        leases = dict(ending.leases)
        for lease in self._attached.values():
            leases.setdefault(lease, LEASE_TTL_S_MAX)
        return evolve(
            copied,
            revision=self.revision,
            compact_revision=max(copied.compact_revision, ending.compact_revision),
            change_count=self._count,
            leases=[(lease, ttl_s, copied.index) for lease, ttl_s in sorted(leases.items())],
            alarms=(),
        )

    def _row(self, change: Reported) -> Row:
        number, before = self._count + 1, self._numbers.get(change.key, 0)
        head = number, change.mod, self._sub, change.key
        if change.value is None:
            return (*head, 0, 0, before, 0, 1, None)
        return (*head, change.create, change.version, before, change.lease, 0, change.value)

    def _enter(self, row: Row) -> None:
        key, lease = row[_KEY], row[_LEASE]
        self._count = self._numbers[key] = row[0]
        if self._drops_history and row[_TOMBSTONE]:
            del self._numbers[key]
        if lease:
            self._attached[key] = lease
        elif self._attached:
            self._attached.pop(key, None)
