"""kine as a source: the table of k3s and of k8s-dqlite's SQLite backend.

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

from collections.abc import Iterator, Sequence
from contextlib import closing
from hashlib import sha256
from itertools import islice
from typing import Any, Final, TypeAlias

from core.model.limits import LEASE_TTL_S_MAX
from core.mvcc.loading import Facts
from net.backup.source import COUNTER_MAX, NO_NOTES, OvertakenError
from net.store.batch import ChangeRow
from net.store.connection import Database
from net.store.errors import StoreError
from net.store.foreign import ForeignDatabase, columns_of, foreign_errors

_COMPACT_ROW: Final = b"compact_rev_key"
_COLUMNS: Final = frozenset(
    ("id", "name", "created", "deleted", "create_revision", "prev_revision", "lease", "value")
)
_APISERVER_ROW: Final = b"compact_rev_key_apiserver"
_ROWS: Final = (
    "SELECT id, CAST(name AS BLOB), coalesce(created, 0), coalesce(deleted, 0),"
    " coalesce(create_revision, 0), coalesce(lease, 0),"
    " CASE typeof(value) WHEN 'text' THEN CAST(value AS BLOB) WHEN 'null' THEN x'' ELSE value END"
    " FROM kine WHERE name IS NOT 'compact_rev_key' AND id > {after:d} ORDER BY id"
)
_CHUNK: Final = 512
_GAPS_MAX: Final = 1 << 16
"""How many missing revisions are filled, and one more for each row beside them."""
_UNCOUNTED_ID_MAX: Final = 1 << 32
"""How far ids may jump in a table without AUTOINCREMENT, where no counter confirms them."""
_VERSION_DIGITS_MAX: Final = 18

_Row: TypeAlias = tuple[int, bytes, int, int, int, int, bytes]
"""id, name, created, deleted, create_revision, lease, value."""


def is_kines(path: str) -> bool:
    """Whether an SQLite database has kine's table. Raises StoreError."""
    with foreign_errors(path), closing(opened(path)) as database:
        return _has_table(database)


def opened(path: str) -> Database:
    """Open a database that its program may have open, without changing it."""
    return ForeignDatabase(path)


def _has_table(database: Database) -> bool:
    columns = columns_of(database, "kine")
    is_utf8 = database.run("PRAGMA encoding") == [("UTF-8",)]
    return columns.keys() >= _COLUMNS and columns["id"] and is_utf8


class Kine:
    """A database of kine, which may be running: it is read in one transaction.

    Raises StoreError where it is damaged.
    """

    name = "a database of kine"
    notes = NO_NOTES
    scrubbed = 0

    def __init__(self, path: str) -> None:
        self._path = path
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
        with foreign_errors(self._path):
            self._database = ForeignDatabase(self._path)
        try:
            with foreign_errors(self._path):
                self._database.run("BEGIN")
                if not _has_table(self._database):
                    raise StoreError(f"{self._path} has no table of kine")
                self._revision = self._counter("the last id", "max(id)", "kine", COUNTER_MAX)
                own = "kine WHERE name = 'compact_rev_key'"
                compacted = self._counter(
                    "the compact revision", "max(prev_revision)", own, COUNTER_MAX
                )
                if compacted > self._revision:
                    # The last rows were deletions, which the compaction has removed.
                    if compacted > self._last_id_given():
                        raise self._damage(f"it was compacted at {compacted}, beyond its last id")
                    self._revision = compacted
                self._compact_revision = max(self._compact_revision, compacted)
                self._skip_jumps(max(self._compact_revision, known))
        except BaseException:
            self.close()
            raise

    def _counter(self, what: str, column: str, rows: str, most: int) -> int:
        """Return the one number of a query; 0 if there is none."""
        ((value,),) = self._database.run(f"SELECT coalesce({column}, 0) FROM {rows}")
        if not isinstance(value, int) or not 0 <= value <= most:
            raise self._damage(f"{what} is not a number from 0 to {most}")
        return value

    def _skip_jumps(self, after: int) -> None:
        """Raise the compact revision until the missing revisions above it are few enough to fill.

        Operators raise kine's counter after a restore, by a billion or so, so that clients list
        again. A compaction has the same effect on them.
        """
        if self._revision - after <= _GAPS_MAX:
            return
        above = f"kine WHERE id > {after:d}"
        count = self._counter("its size", "count(id)", above, self._database.size_bytes())
        if self._revision - after - count <= _GAPS_MAX + count:
            return
        if self._revision > self._last_id_given():
            raise self._damage(f"its ids jump to {self._revision}, which SQLite never gave out")
        oldest = self._revision
        newest_first = self._database.each(f"SELECT id FROM {above} ORDER BY id DESC")
        for newer, (revision,) in enumerate(newest_first):
            if type(revision) is not int or not after < revision <= oldest:
                raise self._damage(f"the ids below {oldest} are out of order")
            if self._revision - revision - newer > _GAPS_MAX + count:
                break
            oldest = revision
        self._compact_revision = oldest

    def _last_id_given(self) -> int:
        """Return the counter of AUTOINCREMENT, which tells a jump from a damaged id."""
        if not columns_of(self._database, "sqlite_sequence").keys() >= {"name", "seq"}:
            return _UNCOUNTED_ID_MAX
        rows = "sqlite_sequence WHERE name = 'kine'"
        return self._counter("its id counter", "max(CAST(seq AS INTEGER))", rows, COUNTER_MAX)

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
        with foreign_errors(self._path):
            self._database.allow_work()
            left_bytes = self._database.size_bytes()
            for row in self._database.each(_ROWS.format(after=after)):
                revision = row[0]
                if type(revision) is not int or not after < revision <= self._revision:
                    raise self._damage(f"the ids after {after} are out of order")
                if not _is_sound(row):
                    raise self._damage(f"row {revision} has a value of a wrong type or range")
                left_bytes -= len(row[1]) + len(row[6])
                if left_bytes < 0:
                    raise self._damage("it has more data than fits into it")
                after = revision
                yield row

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
        return StoreError(f"{self._path} is damaged: {what}")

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
        self._database.close()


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
