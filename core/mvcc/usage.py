"""What fills the quota: keys, old versions and bytes by prefix, counted in slices.

Only keys and sizes are read, never values. The state may change between slices; each key then
counts as it is at its turn.
"""

from bisect import bisect_right
from collections.abc import Callable
from heapq import nlargest
from operator import attrgetter

from attrs import define, field

from core.model.incremental import Steps
from core.model.limits import VERSION_COST_BYTES
from core.mvcc.state import State, key_bytes, version_bytes
from core.mvcc.superseded import framed_size

SLICE_ROWS = 250
SEGMENTS_MAX = 2
PREFIX_BYTES_MAX = 128
PREFIXES_MAX = 500
"""With more prefixes than this, small ones are dropped while counting."""
LARGEST = 8
"""This many prefixes are kept by size, and as many by keys and by old versions."""

_mod = attrgetter("mod")
_number = attrgetter("number")


@define
class Count:
    """The number and size of some keys and their versions."""

    keys: int = 0
    old_versions: int = 0
    """Replaced versions and tombstones that are not compacted: kine's dead rows."""
    size_bytes: int = 0
    """In the quota's account, old versions included."""
    versions_max: int = 0
    """The most versions that one key has."""


@define
class Usage:
    """The number and size of the keys of a range, in total and by prefix."""

    total: Count = field(factory=Count)
    prefixes: dict[bytes, Count] = field(factory=dict[bytes, Count])
    """The largest ones."""
    freed_at: int = 0
    """The lowest compact revision that frees all old versions; 0 without any.

    It is one above the newest revision if that deleted a key, whose tombstone watchers must see.
    """


def uncompacted_revisions(state: State) -> int:
    """Return the revisions since the last compaction: kine's compaction lag."""
    return state.revision - max(state.compact_revision, 1)


def history_bytes(state: State) -> int:
    """Return the bytes that a compaction at the newest revision frees. O(revisions / 1024)."""
    before = max(state.compact_revision, state.changes.first - 1, 0)
    return state.changes.freed_bytes(before, state.revision)


def prefix_of(key: bytes) -> bytes:
    """Return up to two path segments of a key, but never its last, which may be a secret name."""
    end = int(key.startswith(b"/"))
    for _ in range(SEGMENTS_MAX):
        end = key.find(b"/", end, PREFIX_BYTES_MAX) + 1 or end
    return key[:end]


def count_usage(
    state: State,
    usage: Usage,
    start: bytes = b"",
    end: bytes | None = None,
    *,
    group_of: Callable[[bytes], bytes] = prefix_of,
) -> Steps[None]:
    """Add the keys in [start, end) to `usage`, each to the prefix that `group_of` returns.

    A slice reads some `SLICE_ROWS` versions.
    """
    rows = 0
    while keys := _next_keys(state, start, end):
        start = keys[-1] + b"\0"
        for key in keys:
            old_versions = size_bytes = 0
            position = _first_uncompacted(state, key)
            while part := state.index.history.get(key, ())[position : position + SLICE_ROWS]:
                old_versions += len(part)
                size_bytes += sum(map(framed_size, part)) + len(part) * VERSION_COST_BYTES
                if len(part) < SLICE_ROWS:
                    break
                yield
                # A compaction may have shortened the list meanwhile.
                older = state.index.history.get(key, ())
                position = bisect_right(older, part[-1].number, key=_number)
            _add(state, usage, key, group_of(key), old_versions, size_bytes)
            rows += 1 + old_versions
            if rows >= SLICE_ROWS:
                rows = 0
                yield
        if len(usage.prefixes) > PREFIXES_MAX:
            # Keys come in order, so only the prefixes of the last one can grow further.
            growing = {each: n for each, n in usage.prefixes.items() if start.startswith(each)}
            usage.prefixes = _largest(usage.prefixes) | growing
    usage.prefixes = _largest(usage.prefixes)


def _next_keys(state: State, start: bytes, end: bytes | None) -> list[bytes]:
    keys = state.index.next_keys(start, SLICE_ROWS)
    return keys if end is None else [key for key in keys if key < end]


def _first_uncompacted(state: State, key: bytes) -> int:
    """Return how many old versions of a key are compacted, and only wait to be freed."""
    older = state.index.history.get(key)
    if older is None:
        return 0
    compacted = state.compact_revision
    position = bisect_right(older, compacted, key=_mod)
    live = state.index.live.get(key)
    if not position or (live is not None and live.mod <= compacted):
        return position
    last = older[position - 1]
    return position - 1 if last.version or last.mod == compacted else position


def _add(
    state: State, usage: Usage, key: bytes, prefix: bytes, old_versions: int, size_bytes: int
) -> None:
    live = state.index.live.get(key)
    if live is not None:
        size_bytes += key_bytes(key) + version_bytes(live)
    elif not old_versions:
        return
    if old_versions and (older := state.index.history.get(key)):
        # A version goes with its successor; a tombstone also with the revision after it.
        freed_at = older[-1].mod + 1
        if live is not None:
            freed_at = live.mod if older[-1].version else min(freed_at, live.mod)
        usage.freed_at = max(usage.freed_at, freed_at)
    keys = int(live is not None)
    if prefix not in usage.prefixes:
        usage.prefixes[prefix] = Count()
    for count in (usage.total, usage.prefixes[prefix]):
        count.keys += keys
        count.old_versions += old_versions
        count.size_bytes += size_bytes
        count.versions_max = max(count.versions_max, keys + old_versions)


def _largest(prefixes: dict[bytes, Count]) -> dict[bytes, Count]:
    """Return the largest prefixes by each measure."""
    rows = sorted(prefixes.items(), key=lambda row: -row[1].size_bytes)
    by_keys = nlargest(LARGEST, rows, key=lambda row: row[1].keys)
    by_versions = nlargest(LARGEST, rows, key=lambda row: row[1].old_versions)
    return dict(rows[:LARGEST] + by_keys + by_versions)
