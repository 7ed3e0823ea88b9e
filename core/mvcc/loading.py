"""Builds a state from stored rows: at start-up, and for a received snapshot.

One pass over the change rows in number order, in slices where other work waits. Rows that a
compaction made invisible, but that are not deleted yet, are skipped and returned, so that the
caller deletes them.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Collection, Iterable, Sequence
from itertools import chain, compress, islice, repeat
from operator import attrgetter, is_, itemgetter

from attrs import frozen

from core.auth.users import BrokenAuthError, Row as AuthRow, from_rows as auth_from_rows
from core.management.database import from_stored, without_management
from core.model.incremental import IncrementalJob, Steps
from core.model.limits import KEY_COST_BYTES
from core.model.members import BrokenMemberError, from_rows
from core.model.prefetch import prefetch
from core.model.records import Version
from core.mvcc import superseded
from core.mvcc.changelog import ChangeLog
from core.mvcc.row_versions import Row as Row, smallest_of, versions_of as versions_of, whole_again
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
from core.mvcc.superseded import DeltaVersion
from core.mvcc.totals import sizes_of, totals_of

_SLICE = 8192
"""Versions processed without a pause, once the rows are read: 2 to 5 ms."""
_NO_LIMIT = 1 << 62

_row_mod = itemgetter(1)
_row_sub = itemgetter(2)
_row_key = itemgetter(3)
_row_number_and_sub = itemgetter(0, 2)
_number = attrgetter("number")
_put_number = attrgetter("version")
_lease = attrgetter("lease")
_value_size = attrgetter("value_size")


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
        self._special: dict[bytes, None] = {}
        """Keys whose newest version may be a tombstone, or have a lease."""
        self._skipped = 0
        """How many more chunks stay whole, after one whose deltas saved little."""

    @property
    def _is_history_long(self) -> bool:
        return self._bytes > superseded.RULE.loaded_bytes

    def take(self, rows: Sequence[Row]) -> None:
        """Process one chunk, column by column: row by row costs three times as much."""
        mods = list(map(_row_mod, rows))
        if mods != sorted(mods):  # No member writes that; the checks of the log say what is wrong.
            for row in rows:
                self.take((row,))
        elif rows:
            self._take_ascending(rows, mods)

    def _take_ascending(self, rows: Sequence[Row], mods: list[int]) -> None:
        keys = list(map(_row_key, rows))
        versions = self._versions(rows, keys)
        self._state.subs.update(map(_row_number_and_sub, compress(rows, map(_row_sub, rows))))
        has_tombstones = not all(map(_put_number, versions))
        if has_tombstones or any(map(_lease, versions)):
            self._special.update((v.key, None) for v in versions if v.lease or not v.version)
        replaced = self._make_newest(keys, versions)
        sizes = [0] * len(rows)
        if any(replaced):
            sizes = sizes_of(replaced)
            visible = bisect_right(mods, self._compact)
            self.dead += map(_number, filter(None, replaced[:visible]))
            self._keep(keys[visible:], replaced[visible:])
            self._bytes += sum(sizes[visible:])
            has_tombstones = has_tombstones or not all(map(_put_number, filter(None, replaced)))
        buried = _buried(versions, replaced, sizes) if has_tombstones else []
        self._log(bisect_left(mods, self._compact), versions, mods, sizes, buried)

    def _versions(self, rows: Sequence[Row], keys: list[bytes]) -> list[Version]:
        """Return the versions of a chunk; as deltas once the history is long.

        Most rows are then old versions. It costs least to make their deltas at once, while the
        bytes are in the processor's cache, and to restore the few that turn out to be live.
        """
        rule = superseded.RULE
        if not self._is_history_long:
            return versions_of(rows)
        if self._skipped:
            self._skipped -= 1
            return versions_of(rows)
        earlier = list(map(self._newest.get, keys))
        prefetch(earlier, 1)
        versions = smallest_of(rows, earlier, rule)
        sizes = list(map(_value_size, versions))
        saved = sum(compress(sizes, map(is_, map(type, versions), repeat(DeltaVersion))))
        if 100 * saved < rule.saved_percent_min * sum(compress(sizes, earlier)):
            self._skipped = rule.skipped_slices
        return versions

    def _make_newest(self, keys: list[bytes], versions: list[Version]) -> list[Version | None]:
        """Make each version the newest of its key; return what each replaces."""
        newest = self._newest
        wanted = len(newest) + len(keys)
        found = list(map(newest.setdefault, keys, versions))
        if len(newest) == wanted:  # As in most chunks of a recently compacted store.
            return [None] * len(keys)
        prefetch(found, 1)
        replaced: list[Version | None] = []
        for key, version in zip(keys, versions, strict=True):
            previous = newest[key]
            newest[key] = version
            replaced.append(None if previous is version else previous)
        return replaced

    def _keep(self, keys: list[bytes], replaced: list[Version | None]) -> None:
        """Add replaced versions to the history of their keys."""
        history = self._history
        for key, previous in zip(keys, replaced, strict=True):
            if previous is None:
                continue
            if (older := history.get(key)) is None:
                history[key] = [previous]
            else:
                older.append(previous)

    def _log(
        self,
        at: int,
        changes: list[Version],
        mods: list[int],
        superseded: list[int],
        buried: list[int],
    ) -> None:
        """Add the changes from position `at` on to the log. `buried` is empty if all are 0.

        The last revision stays open: it may have more changes in the next chunk.
        """
        last = len(mods) - 1
        are_lone_puts = not buried and len(set(mods[at:])) == len(mods) - at
        while at <= last:
            if mods[at] != self._main:
                self._close_revision()
                if are_lone_puts and 0 < last - at == mods[last] - mods[at]:
                    self._begin_log(mods[at])
                    self._state.changes.extend(changes[at:last], superseded[at:last])
                    at = last
                self._main = mods[at]
            end = bisect_right(mods, self._main, at)
            self._entry += changes[at:end]
            self._superseded += sum(superseded[at:end])
            self._buried += sum(buried[at:end])
            at = end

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
        if self._is_history_long:
            yield from self._restore_live()
        dead_keys: list[bytes] = []
        special = map(self._newest.__getitem__, self._special)
        while newest := list(islice(special, _SLICE)):
            dead_keys += self._remove_tombstones(newest)
            for version in filter(_lease, newest):
                self._attach(version)
            yield
        yield from self._drop_buried_history()
        state.resident_bytes += self._bytes
        yield from self._count_live()
        keys = list(self._newest) if sorts_at_once else (yield from _ascending(self._newest))
        state.index.fill(self._newest, self._history, keys, dead_keys)
        self.dead.sort()
        for number in self.dead if state.subs else ():
            state.subs.pop(number, None)

    def _restore_live(self) -> Steps[None]:
        """Make the newest versions whole. A base that nothing else refers to becomes a delta."""
        newest, log = self._newest, self._state.changes
        waiting = iter(newest.values())
        while part := list(islice(waiting, _SLICE)):
            deltas = [each for each in part if type(each) is DeltaVersion]
            for wholes in whole_again(deltas, superseded.RULE.slice_bytes):
                newest.update((each.key, each) for each in wholes)
                histories = [self._history.get(each.key) for each in wholes]
                made = superseded.shrink_each(wholes, histories, _NO_LIMIT, superseded.RULE)[0]
                for version in (*wholes, *made):
                    log.exchange(version)
                yield
            yield

    def _count_live(self) -> Steps[None]:
        """Add the live versions and their keys to account and hash."""
        state, keys, live = self._state, iter(self._newest), iter(self._newest.values())
        while part := list(islice(live, _SLICE)):
            totals = totals_of(part, 0)
            key_bytes = sum(map(len, islice(keys, _SLICE))) + len(part) * KEY_COST_BYTES
            state.resident_bytes += sum(totals.sizes) + key_bytes
            state.live_hash = (state.live_hash + totals.hash_sum) & HASH_MASK
            yield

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


def _buried(changes: list[Version], replaced: list[Version | None], sizes: list[int]) -> list[int]:
    """Return `buried` of `ChangeLog.append` for each change; turn `sizes` into `superseded`."""
    buried = [0 if change.version else version_bytes(change) for change in changes]
    for at, previous in enumerate(replaced):
        if previous is None or previous.version:
            continue
        if previous.mod == changes[at].mod:
            # The command that deleted the key put it again: see `core.mvcc.writes`.
            buried[at] -= sizes[at]
        else:
            sizes[at] = 0
    return buried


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
