"""The state after each index, as the first member that applied it had it.

    INV-SAME-TABLES      a store, and a state loaded from it, have all tables of that state
                         (a client's backup: all that etcd's format holds of them)
    INV-APPLY-AS-MODEL   each command changes what it changes in the checkers' model of etcd

The state's hash covers neither alarms, the account, generations of leases nor superseded versions.
And clients see a wrong change only once they read it, which may be much later or never.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import zip_longest
from typing import NamedTuple

from core.apply.machine import Applied, plain
from core.auth import users
from core.events.effects import Effect
from core.events.inputs import Committed
from core.management.database import all_stored, without_management
from core.model import members
from core.model.operations import DeleteRange, Put, Txn
from core.mvcc.loading import Facts, Row
from core.mvcc.state import State
from sim.check.model import Model
from sim.client_wire.words import text
from sim.histories.history import Expire, Logged
from sim.histories.ops import Admin, Auth, Kv
from sim.histories.wording import asked

_OF_KEYS = (Put, Txn, DeleteRange)


class _Tables(NamedTuple):
    leases: list[tuple[int, int, int]]
    alarms: list[tuple[int, int]]
    members: list[tuple[int, bytes]]
    auth: list[users.Row]


class _Meta(NamedTuple):
    term: int
    revision: int
    compact_revision: int
    change_count: int
    chain_hash: int


class _Known(NamedTuple):
    meta: _Meta
    tables: _Tables
    account_bytes: int


class Reference:
    """The states of one run. Methods that compare yield the differences, as parts of sentences."""

    def __init__(self) -> None:
        self._known: dict[int, _Known] = {}
        self._rows: list[Row] = []
        """Every change that was ever made, as a store has it."""
        self._newest: dict[bytes, int] = {}
        self._is_disputed = False
        """Whether members made different changes. That is the fault then, whichever was first."""

    def applied(self, given: Committed, effects: Sequence[Effect], state: State) -> int:
        """Record a pack, unless it is known. Returns the account that the first member had."""
        known = self._known.get(given.log_index)
        if known is None:
            before = self._known.get(given.log_index - 1)
            is_plain = all(type(plain(each.command)) in _OF_KEYS for each in given.commands)
            tables = before.tables if before is not None and is_plain else _tables(state)
            known = _Known(_meta(state, given.term), tables, state.resident_bytes)
            self._known[given.log_index] = known
            for effect in effects:
                if type(effect) is Applied:
                    self._add_rows(effect)
        elif state.chain_hash != known.meta.chain_hash:
            self._is_disputed = True
        return known.account_bytes

    def compare_state(self, state: State) -> Iterator[str]:
        """Compare a state that was loaded."""
        known = self._known.get(state.applied_index)
        if known is not None:
            yield from _differences(_meta(state, state.applied_term), known.meta)
            yield from _differences(_tables(state), known.tables)
            if state.resident_bytes != known.account_bytes:
                yield f"an account of {state.resident_bytes} bytes, not {known.account_bytes}"

    def compare_store(self, facts: Facts, rows: Iterable[Row], *, is_idle: bool) -> Iterator[str]:
        """Compare a store. If its member `is_idle`, all compacted rows must be deleted."""
        known = self._known.get(facts.index)
        if known is None:
            return
        yield from _differences(_meta(facts, facts.term), known.meta)
        yield from _differences(_stored(facts), known.tables)
        made = {row[0]: row for row in self._rows[: known.meta.change_count]}
        needed = _visible(made.values(), known.meta.compact_revision)
        visible = set(needed)
        for row in rows:
            # A key's first version follows a tombstone only on members that still had that.
            own = (*row[:6], 0, *row[7:]) if row[5] == 1 else row
            wanted = made.get(row[0])
            if wanted is not None and not row[6] and wanted[6] not in visible:
                own = (*row[:6], wanted[6], *row[7:])  # A repair cannot name a compacted version.
            if own != wanted:
                yield f"the change {row!r:.200}, not {made.get(row[0])!r:.200}"
            elif is_idle and row[0] not in needed:
                yield f"the compacted change {row!r:.200}, which nothing will delete"
            needed.discard(row[0])
        for number in sorted(needed):
            yield f"no change {made[number]!r:.200}"

    def compare_backup(self, facts: Facts, rows: Iterable[Row]) -> Iterator[str]:
        """Compare a snapshot in etcd's format, whose changes have no numbers."""
        known = self._known.get(facts.index)
        if known is None:
            return
        yield from _differences(_etcd_meta(_meta(facts, facts.term)), _etcd_meta(known.meta))
        yield from _differences(_etcd_tables(_stored(facts)), _etcd_tables(known.tables))
        made = {(*row[1:6], *row[7:]): row for row in self._rows[: known.meta.change_count]}
        needed = _visible(made.values(), known.meta.compact_revision)
        for row in rows:
            if made.pop((*row[1:6], *row[7:]), None) is None:
                yield f"the change {row!r:.200}, which was never made"
        yield from (f"no change {row!r:.200}" for row in made.values() if row[0] in needed)

    def compare_model(self, log: Sequence[Logged]) -> Iterator[tuple[Logged, str]]:
        """Apply the log to the model, and yield the first command that changed something else."""
        if self._is_disputed:
            return
        made: dict[int, list[Kv]] = {}
        for _, mod, _, key, create, version, _, lease, _, value in self._rows:
            kv = Kv(text(key), text(value or b""), create, mod, version, lease)
            made.setdefault(mod, []).append(kv)
        model = Model()
        for logged in log:
            op, before = logged.what, model.rev
            if op is None or isinstance(op, Admin | Auth):
                continue
            if isinstance(op, Expire):
                model.revoke(op.lease)
            else:
                model.apply(op)
            if model.rev != logged.rev:
                return  # `sim.check.by_log` reports this command.
            if model.rev == before:
                continue
            for own, right in zip_longest(made.get(model.rev, ()), model.changes[-1]):
                if own != right:
                    what = f"lease {op.lease} expires" if isinstance(op, Expire) else asked(op)
                    yield logged, f"({what:.200}) made {_change(own)}, not {_change(right)}"
                    return

    def _add_rows(self, applied: Applied) -> None:
        for sub, change in enumerate(applied.changes):
            key, version = change.key, change.version
            previous = 0 if version == 1 else self._newest.get(key, 0)
            self._newest[key] = change.number
            self._rows.append((
                change.number, change.mod, sub, key, change.create, version, previous,
                change.lease, int(not version), change.value if version else None,
            ))  # fmt: skip


def _meta(of: State | Facts, term: int) -> _Meta:
    return _Meta(term, of.revision, of.compact_revision, of.change_count, of.chain_hash)


def _tables(state: State) -> _Tables:
    return _Tables(
        sorted((each.id, each.ttl_s, each.generation) for each in state.leases.values()),
        sorted(state.alarms),
        sorted(members.rows(state.members, state.removed)),
        sorted([*users.rows(state.auth), *all_stored(state.management)]),
    )


def _stored(facts: Facts) -> _Tables:
    return _Tables(
        sorted(facts.leases), sorted(facts.alarms), sorted(facts.members), sorted(facts.auth)
    )


def _etcd_meta(meta: _Meta) -> _Meta:
    return _Meta(meta.term, meta.revision, max(0, meta.compact_revision), 0, 0)


def _etcd_tables(tables: _Tables) -> _Tables:
    """Return what etcd's format holds of the tables."""
    listed, removed = members.from_rows(tables.members)
    roles = {False: members.MemberRole.VOTER, True: members.MemberRole.STAND_BY}
    kept = {
        at: members.Member(at, each.name, each.peer_urls, each.client_urls, roles[each.is_learner])
        for at, each in listed.items()
    }
    return _Tables(
        [(lease, ttl_s, 0) for lease, ttl_s, _ in tables.leases],
        tables.alarms,
        sorted(members.rows(kept, removed)),
        list(without_management(tables.auth)),
    )


def _differences(found: _Meta | _Tables, due: _Meta | _Tables) -> Iterator[str]:
    for name, own, right in zip(found._fields, found, due, strict=True):
        if own != right:
            yield f"{name} {own!r:.200}, not {right!r:.200}"


def _visible(rows: Iterable[Row], compacted: int) -> set[int]:
    """Return the numbers of the changes that a compaction keeps."""
    later: set[int] = set()
    newest: dict[bytes, Row] = {}
    for row in rows:
        if row[1] > compacted:
            later.add(row[0])
        else:
            newest[row[3]] = row
    return later | {row[0] for row in newest.values() if row[5] or row[1] == compacted}


def _change(kv: Kv | None) -> str:
    return "no change" if kv is None else f"{kv._replace(key=kv.key[:40], value=kv.value[:40])!a}"
