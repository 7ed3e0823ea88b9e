"""The key index: the live version of each key in order, and its older versions.

    live     key -> newest version, unless that is a tombstone
    history  key -> older versions, oldest first; of a dead key also its last tombstone
    _keys    live keys, sorted, with positions in O(log n): counting a range is two bisects
    _dead    keys whose newest version is a tombstone that no compaction has removed yet

Reads at an old revision merge `_keys` and `_dead`, so they skip at most the keys of the range that
were created or deleted since.
"""

from bisect import bisect_right
from collections.abc import Iterator
from itertools import islice
from operator import attrgetter

from core.model.prefetch import prefetch
from core.model.records import Version
from core.mvcc.ordered import OrderedKeys, add_all, add_each, ordered, remove_all

_key = attrgetter("key")
_mod = attrgetter("mod")
_number = attrgetter("number")


class KeyIndex:
    """All uncompacted versions by key, owned by `core.mvcc.state.State`."""

    __slots__ = ("_dead", "_keys", "history", "live")

    def __init__(self) -> None:
        self.live: dict[bytes, Version] = {}
        self.history: dict[bytes, list[Version]] = {}
        self._keys: OrderedKeys = ordered()
        self._dead: OrderedKeys = ordered()

    def fill(
        self,
        live: dict[bytes, Version],
        history: dict[bytes, list[Version]],
        keys: list[bytes],
        dead: list[bytes],
    ) -> None:
        """Set the contents of a loaded index.

        `keys`: the live keys, at less cost in order; `dead`: those that end with a tombstone.
        """
        assert not self.live, "INV-LOADED-ONCE"
        assert not self.history, "INV-LOADED-ONCE"
        self.live = live
        self.history = history
        self._keys = ordered(keys)
        self._dead = ordered(dead)

    def create(self, version: Version) -> None:
        """Add the first version of a key that is not live."""
        key = version.key
        self.live[key] = version
        self._keys.add(key)
        if key in self.history:
            self._dead.discard(key)

    def order(self, created: list[bytes]) -> None:
        """Add keys to the sorted index, which the caller has already entered into `live`."""
        add_each(self._keys, created)
        for key in created:
            if key in self.history:
                self._dead.discard(key)

    def prefetch(self, keys: list[bytes]) -> None:
        """Load into the processor's cache what puts of these keys will read."""
        prefetch(list(map(self.live.get, keys)), 1)
        prefetch(list(map(self.history.get, keys)), 1)

    def replace(self, version: Version, previous: Version) -> None:
        """Make `version` the live one; `previous` becomes history."""
        key = version.key
        self.live[key] = version
        older = self.history.get(key)
        if older is None:
            self.history[key] = [previous]
        else:
            older.append(previous)

    def bury(self, tombstone: Version) -> Version:
        """Make `tombstone` the newest version of a live key; return the one that it replaces."""
        key = tombstone.key
        previous = self.live.pop(key)
        self._keys.remove(key)
        self._dead.add(key)
        older = self.history.get(key)
        if older is None:
            self.history[key] = [previous, tombstone]
        else:
            older += (previous, tombstone)
        return previous

    def bury_all(self, keys: list[bytes], tombstones: list[Version]) -> list[Version]:
        """Do `bury` for ascending keys, each with its tombstone."""
        replaced = list(map(self.live.pop, keys))
        remove_all(self._keys, keys)
        add_all(self._dead, keys)
        enter = self.history.setdefault
        for key, previous, tombstone in zip(keys, replaced, tombstones, strict=True):
            pair = [previous, tombstone]
            if (older := enter(key, pair)) is not pair:
                older += pair
        return replaced

    def at(self, key: bytes, revision: int) -> Version | None:
        """Return the version of a key that was live at an uncompacted revision, if any."""
        version = self.live.get(key)
        if version is not None and version.mod <= revision:
            return version
        older = self.history.get(key)
        if older is None:
            return None
        position = bisect_right(older, revision, key=_mod)
        if not position:
            return None
        found = older[position - 1]
        return found if found.version else None

    def positions(self, key: bytes, end: bytes | None) -> tuple[int, int]:
        """Return the positions of the live keys in [key, end); an `end` of None has no limit."""
        low = self._keys.bisect_left(key)
        high = len(self._keys) if end is None else self._keys.bisect_left(end)
        return low, max(low, high)

    def keys_between(self, low: int, high: int) -> Iterator[bytes]:
        """Yield the live keys at positions [low, high)."""
        keys: Iterator[bytes] = self._keys.islice(low, high)
        return keys

    def versions_between(self, low: int, high: int) -> list[Version]:
        """Return the live versions at positions [low, high); cost O(their number)."""
        return list(map(self.live.__getitem__, self._keys.islice(low, high)))

    def versions_from(self, key: bytes, count: int) -> list[Version]:
        """Return the first `count` live versions from `key` on.

        It asks for no position. That would build a tree of counts, which each later create updates.
        """
        return list(map(self.live.__getitem__, islice(self._keys.irange(key), count)))

    def scan_at(self, key: bytes, end: bytes | None, revision: int) -> Iterator[Version]:
        """Yield the versions live at an old revision in key order.

        Cost O(yielded + keys of the range created or deleted since).
        """
        low, high = self.positions(key, end)
        live: Iterator[bytes] = self._keys.islice(low, high)
        dead = self._dead_between(key, end)
        next_live = next(live, None)
        next_dead = next(dead, None)
        while next_live is not None or next_dead is not None:
            if next_dead is None or (next_live is not None and next_live < next_dead):
                assert next_live is not None
                version = self.at(next_live, revision)
                next_live = next(live, None)
            else:
                version = self.at(next_dead, revision)
                next_dead = next(dead, None)
            if version is not None:
                yield version

    def slice_at(
        self, key: bytes, end: bytes | None, revision: int, count: int
    ) -> tuple[list[Version], bytes | None]:
        """Read up to `count` keys of [key, end), live or dead, in order.

        Return the versions live at `revision`, and the key to continue from; None after the last.
        """
        keys = list(islice(self._keys.irange(key, end, (True, False)), count))
        dead = list(islice(self._dead_between(key, end), count))
        at = self.at
        if dead:
            keys = sorted(keys + dead)[:count]
        then = [
            live if live is not None and live.mod <= revision else at(each, revision)
            for each, live in zip(keys, map(self.live.get, keys), strict=True)
        ]
        versions = list(filter(None, then))
        return versions, keys[-1] + b"\x00" if len(keys) == count else None

    def population(self, key: bytes, end: bytes | None) -> int:
        """Return the number of live and dead keys in [key, end): the cost of scanning it."""
        low, high = self.positions(key, end)
        dead_low: int = self._dead.bisect_left(key)
        dead_high: int = len(self._dead) if end is None else self._dead.bisect_left(end)
        return high - low + max(0, dead_high - dead_low)

    def before(self, version: Version) -> Version | None:
        """Return the same key's change before this one, tombstones included; None without any."""
        key = version.key
        older = self.history.get(key)
        if older is None:
            return None
        if self.live.get(key) is version:
            return older[-1]
        position = bisect_right(older, version.number - 1, key=_number)
        return older[position - 1] if position else None

    def forget_replaced(self, changes: list[Version], compact_revision: int) -> list[int]:
        """Drop the versions that these changes replaced, and tombstones below the compact revision.

        Return the numbers of all that was dropped.
        """
        history = self.history
        dead: list[int] = []
        prefetch(changes, 1)
        prefetch(list(map(history.get, map(_key, changes))), 3)
        # Newest first: a key with a long history then has it shortened once, not for each change.
        for change in reversed(changes):
            older = history.get(change.key)
            if older is None:
                continue
            number = change.number
            if (oldest := older[0].number) < number:
                if len(older) == 1:
                    del history[change.key]
                    dead.append(oldest)
                    continue
                if older[1].number >= number:
                    del older[0]
                    dead.append(oldest)
                else:
                    dead += map(_number, self.forget_before(change))
            is_invisible = not change.version and change.mod < compact_revision
            if is_invisible and self.forget_tombstone(change):
                dead.append(number)
        return dead

    def forget_before(self, version: Version) -> list[Version]:
        """Drop the key's versions older than this change; return them, oldest first."""
        older = self.history.get(version.key)
        if older is None:
            return []
        count = bisect_right(older, version.number - 1, key=_number)
        gone = older[:count]
        del older[:count]
        if not older:
            del self.history[version.key]
        return gone

    def forget_tombstone(self, tombstone: Version) -> bool:
        """Drop a tombstone if it is its key's oldest remaining version; return whether it was."""
        older = self.history.get(tombstone.key)
        if not older or older[0] is not tombstone:
            return False
        del older[0]
        if not older:
            del self.history[tombstone.key]
            if tombstone.key not in self.live:
                self._dead.discard(tombstone.key)
        return True

    def all_versions(self, key: bytes) -> list[Version]:
        """Return every stored version of a key, oldest first."""
        live = self.live.get(key)
        older = self.history.get(key, [])
        return older if live is None else [*older, live]

    def next_keys(self, after: bytes, count: int) -> list[bytes]:
        """Return up to `count` keys, live or dead, at or beyond `after`, in order."""
        live = list(islice(self._keys.irange(after), count))
        dead = list(islice(self._dead.irange(after), count))
        return sorted(live + dead)[:count]

    def _dead_between(self, key: bytes, end: bytes | None) -> Iterator[bytes]:
        dead: Iterator[bytes] = self._dead.irange(key, end, (True, False))
        return dead

    @property
    def key_count(self) -> int:
        """How many keys are live."""
        return len(self.live)

    @property
    def dead_count(self) -> int:
        """How many keys are dead but not yet compacted away."""
        return len(self._dead)
