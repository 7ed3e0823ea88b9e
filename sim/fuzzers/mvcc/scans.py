"""Scans: usage, long lists and hashes give what the list of all changes does, in bounded slices.

They run on a state that has versions which are compacted, but not freed yet.
"""

from collections.abc import Sequence
from struct import pack
from typing import Final
from zlib import crc32

from core.model import limits, operations as ops
from core.model.answers import RangeAnswer, RangeParts
from core.model.crc32c import crc32c
from core.model.records import Version, record_in_etcd
from core.mvcc import hashing, listing, ranges, usage
from core.mvcc.compaction import is_scrubbed, scrub_step
from core.mvcc.ranges import PageCounts
from core.mvcc.usage import Count, Usage
from sim.fuzzers.fuzzer import Action, Actions, Setting, same
from sim.fuzzers.state_fuzzer import StateFuzzer, is_within

_PREFIXES: Final = {
    b"/a": b"/", b"/a/1": b"/a/", b"/a/b/1": b"/a/b/", b"/a/b/c/2": b"/a/b/", b"/b/1": b"/b/",
    b"/b/2": b"/b/", b"a": b"", b"c/1": b"c/", b"c/d/e/1": b"c/d/", b"c/d/e/2": b"c/d/",
}  # fmt: skip
"""Keys in order, each with the prefix under which it counts."""
_KEYS: Final = tuple(_PREFIXES)


class ScansFuzzer(StateFuzzer):
    """Ten keys with long histories."""

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._slice_rows = self.limit(usage, "SLICE_ROWS", 2, 3, 250)
        self._largest = self.limit(usage, "LARGEST", 1, 2, 8)
        self.limit(usage, "PREFIXES_MAX", 2, 500, 500)
        self._slice_keys = self.limit(listing, "LISTING_SLICE_KEYS", 2, 3, 5)
        self._counts_kept = self.limit(ranges, "PAGE_COUNTS_KEPT", 2, 3)
        self._hash_bytes = self.limit(hashing, "HASH_SLICE_BYTES", 40, 1 << 20)
        self.limit(hashing, "_GROUP_SHIFT", 1, 10)

    def opening(self) -> Sequence[Action]:
        return [self._write] * 6

    def actions(self) -> Actions:
        return {
            self._write: 8, self._compact: 1.5, self._scrub: 1, self._count: 3, self._list: 8,
            self._hash: 3, self._remember: 0.5,
        }  # fmt: skip

    def finish(self) -> None:
        self._count()

    def _write(self) -> None:
        keys = self.chance.sample(_KEYS, self.pick(1, 1, 3))
        puts = (ops.Put(key, bytes(self.pick(0, 9, 200))) for key in keys)
        writes = tuple(ops.DeleteRange(put.key) if self.odds(0.25) else put for put in puts)
        self.apply(ops.Txn((), writes, ()))

    def _compact(self) -> None:
        self.apply(ops.Compact(max(2, self.state.revision - self.pick(0, 1, 3, 8))))

    def _scrub(self) -> None:
        if not is_scrubbed(self.state):
            scrub_step(self.state, self.pick(2, 100))

    def _revision(self) -> int:
        return self.chance.randint(max(1, self.state.compact_revision), self.state.revision)

    def _live_at(self, revision: int) -> list[Version]:
        newest = {each.key: each for each in self.changes if each.mod <= revision}
        return [newest[key] for key in sorted(newest) if newest[key].version]

    def _kept_after(self, compacted: int) -> list[Version]:
        """Return the versions that a compaction leaves."""
        live = {each.number for each in self._live_at(compacted)}
        return [each for each in self.changes if each.mod >= compacted or each.number in live]

    def _count(self) -> None:
        state, start, end = self.state, self.pick(b"", b"", *_KEYS[:3]), self.pick(None, None, b"a")
        self.note(start, end)
        slices = len(list(usage.count_usage(state, found := Usage(), start, end)))
        kept, live = self._kept_after(state.compact_revision), self._live_at(state.revision)
        freed = _bytes(kept) - _bytes(self._kept_after(state.revision))
        same("bytes that a compaction frees", usage.history_bytes(state), freed)
        kept = [each for each in kept if is_within(each.key, start, end or b"\0")]
        same("total", found.total, _count_of(kept, live))
        old = {each.number for each in kept if each not in live}
        if old:
            left = (self._kept_after(found.freed_at - back) for back in (1, 0))
            stay = [any(each.number in old for each in versions) for versions in left]
            same(f"old versions stay before and at {found.freed_at}", stay, [True, False])
        else:
            same("the revision that frees old versions", found.freed_at, 0)
        assert slices >= len(kept) // (3 * self._slice_rows), f"{slices} slices are too few"
        assert slices <= 2 * (len(kept) + len(_KEYS)) // self._slice_rows, f"{slices} slices"
        self._compare_prefixes(found.prefixes, kept, live)

    def _compare_prefixes(
        self, found: dict[bytes, Count], kept: list[Version], live: list[Version]
    ) -> None:
        due = {
            prefix: _count_of([each for each in kept if _PREFIXES[each.key] == prefix], live)
            for prefix in sorted({_PREFIXES[each.key] for each in kept})
        }
        same("counts by prefix", found, {prefix: due[prefix] for prefix in found})
        assert len(found) <= 3 * self._largest, f"it keeps {len(found)} prefixes"
        for name in ("size_bytes", "keys", "old_versions"):
            tops = [sorted(getattr(each, name) for each in them.values()) for them in (found, due)]
            same(f"the largest by {name}", tops[0][-self._largest :], tops[1][-self._largest :])

    def _list(self) -> None:
        state, counts, most = self.state, PageCounts(), self._slice_keys
        query = ops.Range(
            self.pick(*_KEYS[:3]), self.pick(b"\0", b"\0", *_KEYS[4:]),
            self.pick(0, 0, 1, most, most + 1), self.pick(0, state.revision, self._revision()),
            count_only=self.odds(0.15),
        )  # fmt: skip
        self.note(query)
        revision = query.revision or state.revision
        due = [each for each in self._live_at(revision) if is_within(each.key, *query[:2])]
        index = state.index
        keys = sum(is_within(key, *query[:2]) for key in {*index.live, *index.history})
        is_page, is_old = query.count_only or 0 < query.limit <= most, revision < state.revision
        later = sum(each.mod > revision for each in self.changes)
        cost = min(keys, later) if is_page else keys if is_old else len(due)
        same("it is read in slices", listing.is_long(state, query, counts), cost > most)
        for other in (
            query._replace(range_end=b""), query._replace(sort_target=3),
            query._replace(sort_order=2), query._replace(min_mod=1),
            query._replace(revision=state.revision + 1),
        ):  # fmt: skip
            assert not listing.is_long(state, other, counts), f"{other} is read in slices"
        if cost <= most:
            return
        begun, slices = listing.open_listing(state, 0, query), 1
        if not query.revision and self.odds(0.3):  # A compaction makes it start again.
            assert listing.next_slice(state, begun, counts) is None, "a slice is too long"
            self.apply(ops.Put(due[0].key, b"new"))
            self.apply(ops.Compact(revision := state.revision))
            due[0] = self.changes[-1]
        while (answer := listing.next_slice(state, begun, counts)) is None:
            slices += 1
            assert slices <= 1 + (cost if is_page else keys) // most, "it takes too many slices"
        shown = [] if query.count_only else due[: query.limit or None]
        if isinstance(answer, RangeAnswer):
            same("the page", (list(answer.versions), answer.total), (shown, len(due)))
            assert not listing.is_long(state, query, counts), "a known count is made again"
        else:
            assert isinstance(answer, RangeParts), f"it answers {answer}"
            parts = [each.framed for each in shown]
            whole = state.revision, parts, sum(map(len, parts)), len(due), shown != due
            same("the list", (answer[0], list(answer[1]), *answer[2:]), whole)
        if shown and shown != due:
            rest = counts.known(shown[-1].key + b"\0", query.range_end, revision)
            same("the count for the next page", rest, len(due) - len(shown))

    def _remember(self) -> None:
        """The cache of counts keeps those that were used last."""
        counts, used = PageCounts(), list[int]()
        for revision in self.chance.choices(range(5), k=12):
            due = 10 + revision if revision in used else None
            same(f"the count at {revision}", counts.known(b"a", b"b", revision), due)
            if due is None:
                counts.remember(b"a", b"b", revision, 10 + revision)
            used = [*(each for each in used if each != revision), revision][-self._counts_kept :]

    def _hash(self) -> None:
        state, revision, most = self.state, self._revision(), self.pick(2, 3, 400)
        compacted, is_by_key = state.compact_revision, self.odds(0.3)
        self.note("at", revision, "by key, as release 0.1.0" if is_by_key else "")
        job = hashing.HashJob(0, revision, compacted, key=b"" if is_by_key else None)
        slices = 1
        while (answer := hashing.hash_step(state, job, most)) is None:
            slices += 1
        kept = [each for each in self._kept_after(compacted) if each.mod <= revision]
        if is_by_key:
            due = crc32(b"".join(each.framed for each in sorted(kept, key=lambda each: each.key)))
        else:
            live = self._live_at(revision) or self._live_at(compacted)
            kept = [each for each in kept if each.mod > compacted or each in live]
            due = crc32c(b"key" + b"".join(map(self._as_in_etcd, kept)))
            same("slices", slices, self._slices_of(kept, most, revision))
        same("hash", answer, (state.revision, due, compacted, revision))

    def _as_in_etcd(self, version: Version) -> bytes:
        sub = sum(each.mod == version.mod for each in self.changes[: version.number - 1])
        place = pack(">QcQ", version.mod, b"_", sub) + b"t" * version.is_tombstone
        return place + record_in_etcd(version)

    def _slices_of(self, hashed: list[Version], most: int, revision: int) -> int:
        slices, sizes, index = 1, list[int](), self.state.index
        if self.state.compact_revision > 0:
            passes = 1 if self._live_at(revision) else 2
            slices += passes * (1 + len({*index.live, *index.history}) // most)
        for version in hashed:
            sizes.append(len(record_in_etcd(version)))
            if len(sizes) == most or sum(sizes) >= self._hash_bytes:
                slices, sizes = slices + 1, []
        return slices


def _bytes(versions: list[Version]) -> int:
    return sum(len(each.framed) + limits.VERSION_COST_BYTES for each in versions)


def _count_of(versions: list[Version], live: list[Version]) -> Count:
    names = [each.key for each in versions]
    keys = [each.key for each in live if each.key in names]
    size = _bytes(versions) + sum(len(key) + limits.KEY_COST_BYTES for key in keys)
    return Count(len(keys), len(names) - len(keys), size, max(map(names.count, names), default=0))
