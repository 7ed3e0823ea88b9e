"""What a store must hold at each index of a log, with all old versions.

Keys come from `sim.etcd_oracle`. The other tables are copies of those that the core had when it
first applied the index: the fuzzers of the core compare these with their own models.
"""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from itertools import groupby
from operator import attrgetter
from typing import NamedTuple

from core.model.codec import Proposed
from core.model.errors import COMPACTED, Failure
from core.model.operations import Range
from core.model.records import Version
from core.mvcc import invariants, ranges
from core.mvcc.state import State
from net.store.batch import ChangeRow
from sim.etcd_oracle.errors import OracleError
from sim.etcd_oracle.history import History, Row
from sim.etcd_oracle.oracle import Oracle
from sim.fuzzers.fuzzer import same
from sim.fuzzers.kv.keys import TRINE
from sim.fuzzers.storage.commands import Drawn


class _Kv(NamedTuple):
    key: bytes
    mod: int
    create: int
    version: int
    lease: int
    value: bytes


_kv_of = attrgetter(*_Kv._fields)


class _Index(NamedTuple):
    pack: Sequence[Proposed]
    revision: int
    compacted: int
    tables: dict[str, object]


class _Recorded(History):
    def __init__(self) -> None:
        super().__init__()
        self.rows: list[Row] = []
        """All changes, also compacted ones."""

    def add(self, row: Row) -> None:
        super().add(row)
        self.rows.append(row)


class _Recording(Oracle):
    History = _Recorded


class LogModel:
    """A log that only grows, and the state after each of its entries."""

    def __init__(self) -> None:
        self._oracle = _Recording(TRINE)
        assert isinstance(self._oracle.history, _Recorded), "an oracle creates its own History"
        self.history = self._oracle.history
        self._indexes = [_Index((), 1, -1, _tables(State()))]

    def append(self, drawn: Iterable[Drawn], pack: Sequence[Proposed], state: State) -> None:
        """Add the entry that a state has just applied."""
        for _, request in drawn:
            if request is not None:
                with suppress(OracleError):  # The core refuses it too, or `compare` says so.
                    self._oracle.call("", request)
        history = self.history
        self._indexes.append(_Index(pack, history.revision, history.compacted, _tables(state)))

    def packs_after(self, index: int) -> list[Sequence[Proposed]]:
        """Return the entries that a start replays on a store of this index."""
        return [each.pack for each in self._indexes[index + 1 :]]

    def compare_tables(self, state: State) -> None:
        """Require that a state has all but the keys as it must at its index."""
        index = state.applied_index
        _, revision, compacted, tables = self._indexes[index]
        same(f"INV-SAME-TABLES: index {index}", _tables(state), tables)
        same("revisions", (state.revision, state.compact_revision), (revision, compacted))

    def compare(self, state: State) -> None:
        """Require the same of its keys too, at each revision that is not compacted."""
        self.compare_tables(state)
        invariants.check(state)
        counts, compacted = ranges.PageCounts(), state.compact_revision
        if compacted > 1:
            same("a compacted read", ranges.read(state, _all(compacted - 1), counts), COMPACTED)
        live: dict[bytes, _Kv] = {}
        if compacted <= 1:
            _compare_read(state, _all(1), counts, [])
        for revision, rows in groupby(self._rows_at(state.applied_index), attrgetter("main")):
            changes = [_kv(row) for row in rows]
            for change in changes if revision > max(1, compacted) else ():
                before = [live[change.key]] if change.key in live else []
                _compare_read(state, Range(change.key, revision=revision - 1), counts, before)
            live.update((each.key, each) for each in changes)
            for key in [each.key for each in changes if not live.get(each.key, each).version]:
                live.pop(key, None)
            if revision >= compacted:
                _compare_read(state, _all(revision), counts, sorted(live.values()))
            if revision > compacted:
                same(f"events at revision {revision}", _kvs(state.changes.at(revision)), changes)

    def compare_rows(self, index: int, rows: Iterable[ChangeRow], dead: Iterable[int]) -> None:
        """Require that a store has the rows that a compaction keeps, and else only `dead`."""
        numbers = {row.place: number for number, row in enumerate(self.history.rows, 1)}
        previous: dict[bytes, int] = {}
        stored = {row[0]: row for row in rows}
        for row in self._rows_at(index):
            number = numbers[row.place]
            found = stored.pop(number, None)
            assert found is not None, f"the store lacks row {number}, {row}"
            # The row before may be compacted, and then it does not matter whether it is named.
            before = previous.get(row.key, found[6])
            value = None if row.is_tombstone else row.value
            due = (number, *row.place, row.key, row.create, row.version, before, row.lease)
            same(f"row {number}", found, (*due, row.is_tombstone, value))
            previous[row.key] = number
        same("rows that a start deletes", sorted(dead), sorted(stored))

    def _rows_at(self, index: int) -> list[Row]:
        _, revision, compacted, _ = self._indexes[index]
        then = History()
        for row in self.history.rows:
            if row.main <= revision:
                then.add(row)
        then.compact(compacted)
        return list(then.changes(0))


def _all(revision: int) -> Range:
    return Range(b"\0", b"\0", revision=revision)


def _compare_read(state: State, query: Range, counts: ranges.PageCounts, due: list[_Kv]) -> None:
    what = f"{'all keys' if query.range_end else query.key!r} at revision {query.revision}"
    whole = ranges.read(state, query, counts)
    counted = ranges.read(state, query._replace(count_only=True), counts)
    assert not isinstance(whole, Failure), f"{what}: {whole}"
    assert not isinstance(counted, Failure), f"{what}: {counted}"
    if list(map(_kv_of, whole.versions)) != due:
        same(what, _kvs(whole.versions), due)
    same(f"count of {what}", counted.total, len(due))


def _kv(row: Row) -> _Kv:
    return _Kv(row.key, row.main, row.create, row.version, row.lease, row.value)


def _kvs(versions: Iterable[Version]) -> list[_Kv]:
    return [_Kv(*_kv_of(each)) for each in versions]


def _tables(state: State) -> dict[str, object]:
    auth = state.auth
    return {
        "leases": {
            at: (each.ttl_s, each.generation, set(each.keys)) for at, each in state.leases.items()
        },
        "alarms": set(state.alarms),
        "members": dict(state.members),
        "removed members": set(state.removed),
        "auth": (auth.enabled, auth.revision),
        "users": dict(auth.users),
        "roles": dict(auth.roles),
        "management": state.management,
        "term": state.applied_term,
        "changes": state.change_count,
        "account": state.resident_bytes,
        "hash": state.state_hash(),
    }
