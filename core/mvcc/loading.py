"""Builds a state from stored rows: at start-up, and for a received snapshot.

One pass over the change rows in number order, in slices where other work waits. Rows that a
compaction made invisible, but that are not deleted yet, are skipped and returned, so that the
caller deletes them.
"""

from collections import deque
from collections.abc import Collection, Iterable, Sequence
from itertools import chain, islice
from operator import attrgetter, itemgetter

from attrs import frozen

from core.auth.users import BrokenAuthError, Row as AuthRow, from_rows as auth_from_rows
from core.management.database import from_stored, without_management
from core.model.incremental import IncrementalJob, Steps
from core.model.limits import KEY_COST_BYTES
from core.model.members import BrokenMemberError, from_rows
from core.model.records import Version, put_version, put_versions, tombstone
from core.mvcc import superseded
from core.mvcc.changelog import ChangeLog
from core.mvcc.state import (
    HASH_MASK,
    NOT_COMPACTED,
    Lease,
    State,
    add_lease,
    hash_auth_rows,
    put_member,
    put_removed,
    version_bytes,
)
from core.mvcc.totals import totals_of

_SLICE = 8192
"""Versions processed without a pause, once the rows are read: 2 to 5 ms."""

_sub = itemgetter(2)
_key = attrgetter("key")
_mod = attrgetter("mod")
_put_number = attrgetter("version")
_lease = attrgetter("lease")

Row = tuple[int, int, int, bytes, int, int, int, int, int, bytes | None]
"""(number, main, sub, key, create, version, previous number, lease, is tombstone, value)."""


@frozen
class Facts:
    """What is stored beside the change rows, as of one applied index."""

    index: int
    term: int
    revision: int
    compact_revision: int
    change_count: int
    chain_hash: int
    leases: Sequence[tuple[int, int, int]]
    """(id, granted TTL in seconds, index of the grant)."""
    alarms: Sequence[tuple[int, int]]
    members: Sequence[tuple[int, bytes]] = ()
    """Rows of `core.model.members`."""
    auth: Sequence[AuthRow] = ()
    """Rows of `core.auth.users` and `core.management.database`."""
    raised_to: int = 0
    """The revision to which a restore last raised the store, without a change; 0 for none."""


class BrokenStateError(Exception):
    """The rows contradict each other: no member wrote them as one state."""


def load(facts: Facts, chunks: Iterable[Sequence[Row]]) -> tuple[State, list[int]]:
    """Return the state, and the numbers of rows to delete. Cost O(n log n)."""
    return IncrementalJob(loading(facts, chunks, sorts_at_once=True)).whole()


def loading(
    facts: Facts, chunks: Iterable[Sequence[Row]], *, sorts_at_once: bool = False
) -> Steps[tuple[State, list[int]]]:
    """Do the same as `load` in slices, of one chunk each while rows are read."""
    state = State(
        revision=facts.revision,
        compact_revision=facts.compact_revision,
        scrubbed_revision=facts.compact_revision,
        applied_index=facts.index,
        applied_term=facts.term,
        change_count=facts.change_count,
        logged_count=facts.change_count,
        chain_hash=facts.chain_hash,
        raised_to=facts.raised_to,
    )
    for lease_id, ttl_s, generation in facts.leases:
        add_lease(state, Lease(lease_id, ttl_s, generation))
    state.alarms = set(facts.alarms)
    _fill_members(state, facts.members)
    _fill_auth(state, facts.auth)
    loader = _Loader(state)
    for chunk in chunks:
        loader.take(chunk)
        yield
    yield from loader.finish(sorts_at_once=sorts_at_once)
    return state, loader.dead


def _fill_members(state: State, table: Sequence[tuple[int, bytes]]) -> None:
    try:
        members, removed = from_rows(table)
    except BrokenMemberError as error:
        raise BrokenStateError(str(error)) from error
    for member in members.values():
        put_member(state, member)
    for member_id in sorted(removed):
        put_removed(state, member_id)


def _fill_auth(state: State, table: Sequence[AuthRow]) -> None:
    try:
        state.auth = auth_from_rows(without_management(table))
        state.management = from_stored(table)
    except (BrokenAuthError, ValueError) as error:
        raise BrokenStateError(str(error)) from error
    hash_auth_rows(state, table)


def versions_of(rows: Sequence[Row]) -> list[Version]:
    """Return the version of each row."""
    if not rows:
        return []
    numbers, mains, _, keys, creates, versions, _, leases, buried, values = zip(*rows, strict=True)
    plain = not any(leases) and not any(buried) and all(values)
    if plain and max(versions) < 128 and max(map(len, keys)) < 128:
        return put_versions(keys, values, mains, creates, versions, numbers)
    return [
        tombstone(key, mod=main, number=number)
        if gone
        else put_version(key, value or b"", main, create, version, lease, number)
        for number, main, _, key, create, version, _, lease, gone, value in rows
    ]


class _Loader:
    """The pass over the change rows."""

    def __init__(self, state: State) -> None:
        self.dead: list[int] = []
        self._state = state
        self._compact = state.compact_revision
        self._newest: dict[bytes, Version] = {}
        self._history: dict[bytes, list[Version]] = {}
        self._entry: list[Version] = []
        self._main = 0
        self._superseded = 0
        self._buried = 0
        self._bytes = 0
        self._begun = False
        self._live_bytes = self._live_hash = 0
        """Sums over the newest versions, made while a chunk is in the processor's cache."""
        self._special: dict[bytes, None] = {}
        """Keys whose newest version may be a tombstone, or have a lease."""
        self._left_changes = 0
        """Deltas are made for all but this many of the newest changes."""

    def take(self, rows: Sequence[Row]) -> None:
        """Process one chunk: at once if all its keys are new, else row by row."""
        versions = versions_of(rows)
        self._state.subs.update((row[0], row[2]) for row in filter(_sub, rows))
        self._count(versions, 1)
        if any(map(_lease, versions)) or not all(map(_put_number, versions)):
            self._special.update((v.key, None) for v in versions if v.lease or not v.version)
        if not self._took_at_once(versions):
            self._count(list(filter(None, map(self._take_one, versions))), -1)
            self._make_deltas(versions[-1].number - len(self._entry))

    def _count(self, versions: list[Version], sign: int) -> None:
        """Add versions to the sums over live ones, or take them out."""
        totals = totals_of(versions, 0)
        size = sum(totals.sizes) + sum(map(len, map(_key, versions)))
        self._live_bytes += sign * (size + len(versions) * KEY_COST_BYTES)
        self._live_hash += sign * totals.hash_sum

    def _make_deltas(self, logged: int) -> None:
        """Make deltas while loading, so that a start never holds a long history in full."""
        state = self._state
        if self._bytes <= superseded.RULE.loaded_bytes:
            self._left_changes = state.changes.count_from(0)
            return
        while logged - self._left_changes >= state.deltas.due_at:
            state.deltas.step(state.changes, self._history, logged - self._left_changes)

    def _took_at_once(self, versions: list[Version]) -> bool:
        """Process a chunk if it has only first versions of keys; return whether it has.

        Most chunks of a recently compacted store do; row by row they would take half as long
        again. New keys are entered in either case.
        """
        if not versions:
            return True
        newest = self._newest
        wanted = len(newest) + len(versions)
        deque(map(newest.setdefault, map(_key, versions), versions), maxlen=0)
        if len(newest) != wanted:
            return False
        first, last = versions[0].mod, versions[-1].mod
        if last >= self._compact:
            # Those after the compact revision also go into the change log, one a revision.
            mods = list(map(_mod, versions))
            if first <= self._compact or mods != list(range(first, first + len(mods))):
                return False
            if first == self._main or not all(map(_put_number, versions)):
                return False
            self._close_revision()
            self._begin_log(first)
            # The last revision may have more changes in the next chunk.
            self._state.changes.extend(versions[:-1])
            self._entry = versions[-1:]
            self._main = last
        return True

    def _take_one(self, change: Version) -> Version | None:
        """Process one row; return the version that it replaces."""
        key, main = change.key, change.mod
        previous = self._newest.get(key)
        if previous is change:
            previous = None
        else:
            self._newest[key] = change
        if main <= self._compact:
            if previous is not None:
                self.dead.append(previous.number)
            if main == self._compact:
                self._enter(change, previous)
            return previous
        if previous is not None:
            older = self._history.get(key)
            if older is None:
                self._history[key] = [previous]
            else:
                older.append(previous)
            self._bytes += version_bytes(previous)
        self._enter(change, previous)
        return previous

    def _enter(self, change: Version, previous: Version | None) -> None:
        if change.mod != self._main:
            self._close_revision()
            self._main = change.mod
        self._entry.append(change)
        if previous is not None and previous.version:
            self._superseded += version_bytes(previous)
        elif previous is not None and previous.mod == change.mod:
            # The command that deleted the key put it again: see `core.mvcc.writes`.
            self._buried -= version_bytes(previous)
            self._superseded += version_bytes(previous)
        if not change.version:
            self._buried += version_bytes(change)

    def _close_revision(self) -> None:
        entry = self._entry
        if not entry:
            return
        self._begin_log(entry[0].mod)
        self._state.changes.append(
            entry[0] if len(entry) == 1 else tuple(entry),
            self._superseded,
            self._buried,
        )
        self._entry = []
        self._superseded = 0
        self._buried = 0

    def _begin_log(self, revision: int) -> None:
        """Start the change log at the first revision; check that no later one is missing."""
        log: ChangeLog = self._state.changes
        if not self._begun:
            self._begun = True
            log.restart_at(revision)
        if log.last != revision - 1:
            raise BrokenStateError(f"revision {log.last + 1} has no change row")

    def finish(self, *, sorts_at_once: bool) -> Steps[None]:
        """Fill index, log, hash and account; check that the rows reach the stored revision."""
        self._close_revision()
        state = self._state
        if not self._begun:
            state.changes.restart_at(state.revision + 1)
        elif self._compact == NOT_COMPACTED and state.changes.first != 2:
            raise BrokenStateError(f"revision {state.changes.first - 1} has no change row")
        if state.changes.last != state.revision:
            raise BrokenStateError(
                f"rows end at revision {state.changes.last}, the store says {state.revision}"
            )
        dead_keys: list[bytes] = []
        special = map(self._newest.__getitem__, self._special)
        while newest := list(islice(special, _SLICE)):
            self._count([version for version in newest if not version.version], -1)
            dead_keys += self._remove_tombstones(newest)
            for version in filter(_lease, newest):
                self._attach(version)
            yield
        yield from self._drop_buried_history()
        state.resident_bytes += self._bytes + self._live_bytes
        state.live_hash = (state.live_hash + self._live_hash) & HASH_MASK
        keys = list(self._newest) if sorts_at_once else (yield from _ascending(self._newest))
        state.index.fill(self._newest, self._history, keys, dead_keys)
        self.dead.sort()
        for number in self.dead if state.subs else ():
            state.subs.pop(number, None)

    def _remove_tombstones(self, versions: list[Version]) -> list[bytes]:
        """Remove tombstones from the newest versions; return keys whose tombstones must stay."""
        dead_keys: list[bytes] = []
        for version in versions:
            if version.version:
                continue
            key = version.key
            del self._newest[key]
            if version.mod < self._compact:
                self.dead.append(version.number)
            else:
                self._history.setdefault(key, []).append(version)
                dead_keys.append(key)
                self._bytes += version_bytes(version)
        return dead_keys

    def _drop_buried_history(self) -> Steps[None]:
        """Drop tombstones older than the compact revision from the history: they are invisible."""
        for count, (key, older) in enumerate(list(self._history.items())):
            if count % _SLICE == _SLICE - 1:
                yield
            first = older[0]
            if not first.version and first.mod < self._compact:
                self.dead.append(first.number)
                self._bytes -= version_bytes(first)
                del older[0]
                if not older:
                    del self._history[key]

    def _attach(self, version: Version) -> None:
        lease = self._state.leases.get(version.lease)
        if lease is None:
            raise BrokenStateError(f"key {version.key!r} holds lease {version.lease}, not stored")
        lease.keys[version.key] = None


def _ascending(keys: Collection[bytes]) -> Steps[list[bytes]]:
    """Return distinct keys in order.

    Sorting all at once would block the interpreter: 1 s a million.

    Sorted runs are merged in pairs: `sorted` recognises the two runs in their concatenation and
    merges them, 50 ms a million keys.
    """
    waiting = iter(keys)
    runs: list[list[bytes]] = []
    while run := sorted(islice(waiting, _SLICE)):
        if runs and runs[-1][-1] < run[0]:
            runs[-1] += run
        else:
            runs.append(run)
        yield
    while len(runs) > 1:
        merged: list[list[bytes]] = []
        for at in range(0, len(runs), 2):
            merged.append(sorted(chain.from_iterable(runs[at : at + 2])))
            yield
        runs = merged
    return runs[0] if runs else []
