"""Images: a state gives its rows and is loaded from them; rows that contradict it are noticed."""

from collections.abc import Sequence
from contextlib import suppress
from itertools import chain
from typing import Final

from attrs import evolve

from core.model import members, operations as ops
from core.model.incremental import IncrementalJob
from core.model.records import Version
from core.mvcc import invariants, superseded, unloading
from core.mvcc.compaction import is_scrubbed, scrub_step
from core.mvcc.loading import BrokenStateError, Facts, Row, load, loading
from core.mvcc.state import State
from sim.environment.swapping import swapped
from sim.fuzzers.fuzzer import Actions, Setting, same
from sim.fuzzers.state_fuzzer import StateFuzzer

_LEASE: Final = 5


class ImagesFuzzer(StateFuzzer):
    """A state beside the rows of its store, which deletes dead rows late or never."""

    STEPS = 50

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._rows_max = self.limit(unloading, "ROWS_MAX", 2, 5, 100)
        self._bytes_max = self.limit(unloading, "BYTES_MAX", 6, 300)
        self.limit(unloading, "_SLICE", 3, 100)
        self.limit(unloading, "_GROUP_BITS", 1, 12)
        self._keys = [b"%d" % number for number in range(self.pick(3, 10, 200))]
        self._keys += [b"k" * size for size in self.pick((), (127, 128))]
        self._rows: list[Row] = []
        """Of all changes, also the dead ones."""
        self._dead: set[int] = set()

    def actions(self) -> Actions:
        return {
            self._write: 14, self._lease: 1, self._compact: 1.5, self._load: 2, self._unload: 1,
            self._contradict: 1, self._lose: 1,
        }  # fmt: skip

    def finish(self) -> None:
        self._load()
        self._unload()

    def _write(self) -> None:
        keys = self.chance.sample(self._keys, 3 if self.flag("transactions", 0.2) else 1)
        writes: list[ops.Operation] = []
        for key in keys:
            lease = _LEASE * (_LEASE in self.state.leases and self.odds(0.4))
            put = ops.Put(key, b"" if self.flag("empty values", 0.1) else b"abc", lease)
            writes.append(ops.DeleteRange(key) if self.flag("deletions", 0.2) else put)
        if self.flag("key changed twice", 0.05):
            writes = [ops.Put(keys[0], b"abc"), ops.DeleteRange(keys[0], b"\0")]
        self._store(ops.Txn((), tuple(writes[:: self.pick(1, -1)]), ()))

    def _lease(self) -> None:
        self._store(self.pick(ops.LeaseGrant(_LEASE, 9), ops.LeaseRevoke(_LEASE)))

    def _store(self, command: ops.Command) -> None:
        for sub, each in enumerate(self.apply(command).changes):
            self._rows.append((
                each.number, each.mod, sub, each.key, each.create, each.version, 0, each.lease,
                int(each.is_tombstone), None if each.is_tombstone else each.value,
            ))  # fmt: skip

    def _compact(self) -> None:
        self.apply(ops.Compact(self.state.revision - self.pick(0, 0, 1, 5)))
        while not is_scrubbed(self.state):
            self._dead.update(scrub_step(self.state, 3))

    def _kept(self) -> list[Row]:
        return [row for row in self._rows if row[0] not in self._dead]

    def _chunks(self, rows: Sequence[Row]) -> list[Sequence[Row]]:
        size = self.pick(1, 2, 3, 7, 100)
        return [rows[at : at + size] for at in range(0, len(rows) + 1, size)]

    def _load(self) -> None:
        # A store deletes dead rows in ascending order.
        deleted = sorted(self._dead)[: self.chance.randint(0, len(self._dead))]
        rows = [row for row in self._rows if row[0] not in deleted]
        steps = loading(unloading.facts_of(self.state), self._chunks(rows))
        # Values of any size become deltas, from the first old version on or some way later.
        rule = superseded.Rule(
            loaded_bytes=len(rows) % 3 * 1_000, slice_bytes=7, value_bytes_min=1, match_bytes=2,
            percent_max=400, skipped_slices=len(rows) % 2,
        )  # fmt: skip
        with swapped(superseded, "RULE", rule):
            state, dead = IncrementalJob(steps).whole()
        invariants.check(state)
        logged = {each.number: each for each in state.changes.between(0, state.revision)}
        for each in chain(state.index.live.values(), *state.index.history.values()):
            assert logged.get(each.number, each) is each, f"the log has a copy of {each}"
        assert all(type(each) is Version for each in state.index.live.values()), "a delta is live"
        same("rows to delete", dead, sorted(self._dead.difference(deleted)))
        same("the loaded state", _summary(state), _summary(self.state))
        for revision in (self.state.revision - 2, self.state.revision):
            if revision > state.compact_revision:
                due = self.state.changes.freed_bytes(max(0, state.compact_revision), revision)
                found = state.changes.freed_bytes(max(0, state.compact_revision), revision)
                same(f"bytes that a compaction at {revision} frees", found, due)

    def _unload(self) -> None:
        image = unloading.image_of(self.state)
        versions = IncrementalJob(unloading.in_order(image)).whole()
        due: list[list[Row]] = [[]]
        newest: dict[bytes, int] = {}
        for row in self._kept():
            due[-1].append((*row[:6], newest.get(row[3], 0), *row[7:]))
            newest[row[3]] = row[0]
            size = sum(len(each[9] or b"") for each in due[-1])
            if len(due[-1]) >= self._rows_max or size >= self._bytes_max:
                due.append([])
        same("rows", list(unloading.row_chunks(versions, image.subs)), list(filter(None, due)))
        found = IncrementalJob(unloading.hash_of(image.facts, due)).whole(), image.state_hash
        same("hashes of rows and image", found, (self.state.state_hash(),) * 2)
        assert IncrementalJob(unloading.are_intact(versions)).whole(), "sound versions are refused"
        if puts := [at for at, each in enumerate(versions) if each.version]:
            at = self.pick(*puts)
            versions[at] = versions[at]._replace(framed=self.damaged(versions[at].framed))
            assert not IncrementalJob(unloading.are_intact(versions)).whole(), "damage passes"

    def _contradict(self) -> None:
        state = self.state
        same("a row that differs", unloading.differing(state, self._rows, may_be_dead=True), None)
        found = unloading.differing(state, self._rows, may_be_dead=False)
        same("the first dead row", found, min(self._dead, default=None))
        if rows := self._kept():
            row = self.pick(*rows)
            found = unloading.differing(state, [(*row[:9], b"other")], may_be_dead=True)
            same("a row with another value", found, row[0])
            found = unloading.differing(state, [(*row[:3], b"?", *row[4:])], may_be_dead=True)
            same("a row of another key", found, row[0] if row[1] > state.compact_revision else None)
        facts = _tables(unloading.facts_of(state))
        others = (
            facts, evolve(facts, leases=[(1, 9, 4)]), evolve(facts, alarms=[(1, 1)]),
            evolve(facts, members=members.rows({}, {3})),
        )  # fmt: skip
        alike = [unloading.have_same_tables(facts, each) for each in others]
        same("tables that are the same", alike, [True, False, False, False])

    def _lose(self) -> None:
        """Rows without one uncompacted revision, or without the lease of a key, are refused."""
        facts, rows = unloading.facts_of(self.state), self._kept()
        first = max(2, facts.compact_revision + 1)
        if any(each.keys for each in self.state.leases.values()) and self.odds(0.3):
            facts = evolve(facts, leases=[])
        elif facts.compact_revision not in (0, 1) and facts.revision >= max(first, 3):
            lost = self.pick(first, facts.revision, self.chance.randint(first, facts.revision))
            self.note("without revision", lost)
            rows = [row for row in rows if row[1] != lost]
        else:
            return
        with suppress(BrokenStateError):
            load(facts, self._chunks(rows))
            raise AssertionError("a store that lacks a revision or a lease is loaded")


def _tables(facts: Facts) -> Facts:
    """Return the facts of a store with these tables, and without a change."""
    return evolve(facts, revision=1, compact_revision=-1, change_count=0)


def _summary(state: State) -> tuple[object, ...]:
    leases = {lease.id: sorted(lease.keys) for lease in state.leases.values()}
    return (
        unloading.facts_of(state), state.state_hash(), state.resident_bytes, state.subs, leases,
        state.index.live, state.index.history, state.index.next_keys(b"", 1_000),
        state.logged_count, state.scrubbed_revision,
        list(state.changes.between(state.compact_revision + 1, state.revision)),
    )  # fmt: skip
