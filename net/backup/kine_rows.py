"""Converts the rows of kine's table to changes, whichever database holds that table.

One row is one revision: `id` is its modification revision. What is not copied as it is:

    compact_rev_key            its prev_revision is the compact revision; no key of a client
    compact_rev_key_apiserver  the value of kube-apiserver's key compact_rev_key, as version|value
    gap-N, ids that are missing  a revision without a change. Trine's log has none, so the key gap-N
                               is deleted there: below /registry/ no client sees it
    a jump of the ids          too many revisions to fill: the history before it counts as compacted
    lease                      the TTL in seconds, which is the id of the lease too
    version                    not stored: counted from the creation; 2 where older rows are gone

Source: kine v0.17 pkg/drivers/generic, pkg/logstructured (behaviour, not code).
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from hashlib import sha256
from itertools import islice
from typing import Any, Final, Protocol, TypeAlias

from core.model.limits import LEASE_TTL_S_MAX
from core.mvcc.loading import Facts
from net.backup.source import COUNTER_MAX, NO_NOTES, OvertakenError
from net.store.batch import ChangeRow
from net.store.errors import StoreError

_COMPACT_ROW: Final = b"compact_rev_key"
_APISERVER_ROW: Final = b"compact_rev_key_apiserver"
_CHUNK: Final = 512
_GAPS_MAX: Final = 1 << 16
"""How many missing revisions are filled, and one more for each row beside them."""
_VERSION_DIGITS_MAX: Final = 18

_Row: TypeAlias = tuple[int, bytes, int, int, int, int, bytes]
"""id, name, created, deleted, create_revision, lease, value."""


class Table(Protocol):
    """kine's table as of one moment. Raises StoreError. The caller checks the values."""

    @property
    def place(self) -> str:
        """Where it is, for messages."""
        ...

    def value(self, query: str) -> object:
        """Return the one value of a query in standard SQL."""
        ...

    def rows(self, after: int) -> Iterator[Sequence[Any]]:
        """Yield the rows above an id in order, but not compact_rev_key.

        Each is id, name, created, deleted, create_revision, lease and value, with 0 or b"" in place
        of NULL. Name and value are bytes.
        """
        ...

    def ids_newest_first(self, after: int) -> Iterator[object]:
        """Yield the ids above one."""
        ...

    def last_id_given(self) -> int:
        """Return the highest id that a row can have had, which tells a jump from a damaged id."""
        ...

    def close(self) -> None:
        """End the transaction and the connection; harmless twice."""
        ...


class KineRows:
    """kine's table as a source. Raises StoreError where it is damaged."""

    name = "a database of kine"
    notes = NO_NOTES
    scrubbed = 0

    def __init__(self, open_table: Callable[[], Table], *, drops_history: bool = False) -> None:
        self._open_table = open_table
        self._drops_history = drops_history
        self._leases: set[int] = set()
        self._newest: dict[bytes, tuple[int, int]] = {}
        """Number and version of each key's last row."""
        self._hashed = sha256()
        self._number = self._revision = 0
        # Revision 1 is kine's own row, or in old databases a key; in etcd nothing has it.
        self._compact_revision = 1
        self._begin()

    def _begin(self) -> None:
        known = self._revision
        self._table = self._open_table()
        try:
            self._revision = self._counter("the last id", "max(id)", "kine")
            own = "kine WHERE name = 'compact_rev_key'"
            compacted = self._counter("the compact revision", "max(prev_revision)", own)
            if compacted > self._revision:
                # The last rows were deletions, which the compaction has removed.
                if compacted > self._table.last_id_given():
                    raise self._damage(f"it was compacted at {compacted}, beyond its last id")
                self._revision = compacted
            self._compact_revision = max(self._compact_revision, compacted)
            self._skip_jumps(max(self._compact_revision, known))
        except BaseException:
            self.close()
            raise

    def _counter(self, what: str, column: str, rows: str) -> int:
        return counter(self._table, what, column, rows)

    def _skip_jumps(self, after: int) -> None:
        """Raise the compact revision until the missing revisions above it are few enough to fill.

        Operators raise kine's counter after a restore, by a billion or so, so that clients list
        again. A compaction has the same effect on them.
        """
        if self._revision - after <= _GAPS_MAX:
            return
        count = self._counter("its size", "count(id)", f"kine WHERE id > {after:d}")
        if self._revision - after - count <= _GAPS_MAX + count:
            return
        if self._revision > self._table.last_id_given():
            raise self._damage(f"its ids jump to {self._revision}, which SQLite never gave out")
        oldest = self._revision
        for newer, revision in enumerate(self._table.ids_newest_first(after)):
            if type(revision) is not int or not after < revision <= oldest:
                raise self._damage(f"the ids below {oldest} are out of order")
            if self._revision - revision - newer > _GAPS_MAX + count:
                break
            oldest = revision
        self._compact_revision = oldest

    @property
    def revision(self) -> int:
        """The last revision of the newest transaction."""
        return self._revision

    @property
    def digest(self) -> bytes:
        """A SHA-256 of the rows, known once `rows` has ended."""
        return self._hashed.digest()

    def rows(self) -> Iterator[Sequence[ChangeRow]]:
        """Yield kine's rows as changes, and a deletion for each revision that kine skipped."""
        self._leases, self._newest, self._hashed, self._number = set(), {}, sha256(), 0
        return self._rows(0)

    def later(self) -> Iterator[Sequence[ChangeRow]]:
        """Yield the rows that kine wrote since `rows` or the last call, and close the database.

        Raises OvertakenError if kine has compacted some of them.
        """
        known = self._revision
        self.close()
        self._begin()
        # An open transaction would keep kine from truncating its WAL.
        with closing(self):
            if self._compact_revision > max(known, 1):
                raise OvertakenError(
                    f"the source was compacted at revision {self._compact_revision}, before its "
                    f"changes since {known + 1} were read"
                )
            if self._revision < known:
                raise OvertakenError(f"the source went back from revision {known}")
            yield from self._rows(known)

    def _rows(self, after: int) -> Iterator[Sequence[ChangeRow]]:
        newest = self._newest
        due = max(self._compact_revision, after) + 1
        checked = self._checked(after)
        while chunk := list(islice(checked, _CHUNK)):
            rows: list[ChangeRow] = []
            for revision, name, created, deleted, create, lease, value in chunk:
                self._hashed.update(b"%d %d %d " % (revision, len(name), len(value)))
                self._hashed.update(name + value)
                if revision > due:
                    yield rows
                    yield from self._gaps(due, revision)
                    rows = []
                due = max(due, revision + 1)
                previous, version = newest.get(name, (0, 0))
                version = 0 if deleted else 1 if created else max(version, 1) + 1
                self._number += 1
                newest[name] = self._number, version
                head = self._number, revision, 0
                if deleted:
                    if self._drops_history:
                        del newest[name]
                    rows.append((*head, name, 0, 0, previous, 0, 1, None))
                    continue
                create = revision if created else create or revision
                if name == _APISERVER_ROW:
                    # kube-apiserver compares the version of this one key.
                    name = _COMPACT_ROW
                    told, has_value, rest = value.partition(b"|")
                    is_version = told.isdigit() and len(told) <= _VERSION_DIGITS_MAX
                    version = max(1, int(told) if is_version else 0)
                    value = rest if has_value else b"0"
                if lease:
                    self._leases.add(lease)
                put = name, create, version, previous, lease, 0, value
                rows.append((*head, *put))
            yield rows
        yield from self._gaps(due, self._revision + 1)

    def _checked(self, after: int) -> Iterator[_Row]:
        """Yield the rows after a revision. SQLite lets any column hold a value of any type."""
        for row in self._table.rows(after):
            revision, name, created, deleted, create, lease, value = row
            if type(revision) is not int or not after < revision <= self._revision:
                raise self._damage(f"the ids after {after} are out of order")
            if not _is_sound(row):
                raise self._damage(f"row {revision} has a value of a wrong type or range")
            after = revision
            yield revision, name, created, deleted, create, lease, value

    def _gaps(self, begin: int, end: int) -> Iterator[list[ChangeRow]]:
        """Yield a change for each revision of [begin, end), which kine has none for."""
        for first in range(begin, end, _CHUNK):
            found: list[ChangeRow] = []
            for revision in range(first, min(first + _CHUNK, end)):
                self._number += 1
                name = b"gap-%d" % revision
                found.append((self._number, revision, 0, name, 0, 0, 0, 0, 1, None))
            yield found

    def _damage(self, what: str) -> StoreError:
        return StoreError(f"{self._table.place} is damaged: {what}")

    def facts(self) -> Facts:
        """Return revisions and leases; kine has neither members nor alarms."""
        return Facts(
            index=1,
            term=1,
            revision=max(self._revision, 1),
            compact_revision=self._compact_revision,
            change_count=self._number,
            chain_hash=0,
            leases=[(lease, _ttl_s(lease), 1) for lease in sorted(self._leases)],
            alarms=(),
        )

    def close(self) -> None:
        """Close the database."""
        self._table.close()


def counter(table: Table, what: str, column: str, rows: str) -> int:
    """Return the one number of a query; 0 if there is none. Raises StoreError."""
    value = table.value(f"SELECT coalesce({column}, 0) FROM {rows}")
    if not isinstance(value, int) or not 0 <= value <= COUNTER_MAX:
        raise StoreError(
            f"{table.place} is damaged: {what} is not a number from 0 to {COUNTER_MAX}"
        )
    return value


def _is_sound(row: Sequence[Any]) -> bool:
    revision, name, created, deleted, create, lease, value = row
    return (
        type(created) is type(deleted) is type(create) is type(lease) is int
        and type(name) is type(value) is bytes
        and name != b""
        and created in (0, 1)
        and deleted in (0, 1)
        and 0 <= create <= revision
    )


def _ttl_s(lease: int) -> int:
    """kine stores any lease that a client names; with such a one the key never expires."""
    return lease if 0 < lease < LEASE_TTL_S_MAX else LEASE_TTL_S_MAX
