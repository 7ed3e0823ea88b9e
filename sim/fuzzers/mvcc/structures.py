"""Data structures: sorted keys, watched ranges, rights and checksums equal their naive forms."""

from bisect import bisect_left
from typing import Any, Final

from core.auth.commands import PermissionKind
from core.auth.rights import Permission, is_valid_range, rights_of
from core.model import crc32c
from core.model.keys import prefix_end
from core.mvcc import ordered
from core.watch.range_map import RangeMap
from sim.fuzzers.fuzzer import Actions, Setting, same
from sim.fuzzers.state_fuzzer import StateFuzzer, is_within

_BOUNDS: Final = (b"\0", b"a", b"a\0", b"aa", b"ab", b"a\xff", b"b", b"ba", b"c", b"d", b"\xff")
_PROBES: Final = sorted({*_BOUNDS, *map(prefix_end, _BOUNDS), *(key + b"\0" for key in _BOUNDS)})
"""Every key at which a range begins or ends."""
_POLYNOMIAL: Final = 0x82F63B78


class StructuresFuzzer(StateFuzzer):
    """Each structure beside a set or a list that is searched in full."""

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self.limit(ordered, "_FEW", 1, 16)
        self.limit(crc32c, "_BLOCK_BYTES", 128, 4_096, 1 << 16)
        inner: Any = ordered.ordered()
        inner._reset(self.pick(4, 4, 8))  # The length of a sublist; 1,000 as shipped.
        self._inner = inner
        self._keys: ordered.OrderedKeys = inner
        self._all = [b"%03d" % number for number in range(self.pick(12, 60, 120))]
        self._present: set[bytes] = set()
        self._map = RangeMap[tuple[bytes, bytes]]()
        self._watched: list[tuple[bytes, bytes]] = []

    def actions(self) -> Actions:
        return {self._add: 5, self._remove: 3, self._watch: 8, self._permit: 2, self._sum: 0.4}

    def finish(self) -> None:
        self._compare_keys()

    def _some(self, keys: list[bytes]) -> list[bytes]:
        count = self.chance.randint(0, min(len(keys), self.pick(2, 10, 100)))
        at = self.chance.randint(0, len(keys) - count)
        return keys[at : at + count] if self.odds(0.5) else sorted(self.chance.sample(keys, count))

    def _add(self) -> None:
        added = self._some([key for key in self._all if key not in self._present])
        self.note(*added)
        self._present.update(added)
        if self.odds(0.5):
            ordered.add_all(self._keys, added)
        else:
            ordered.add_each(self._keys, self.chance.sample(added, len(added)))
        self._compare_keys()

    def _remove(self) -> None:
        removed = self._some(sorted(self._present))
        self.note(*removed)
        self._present.difference_update(removed)
        ordered.remove_all(self._keys, removed)
        self._compare_keys()

    def _compare_keys(self) -> None:
        due = sorted(self._present)
        same("keys", (list(self._keys.irange()), len(self._keys)), (due, len(due)))
        sublists: list[list[bytes]] = self._inner._lists
        same("ends of the sublists", self._inner._maxes, [each[-1] for each in sublists])
        assert all(len(each) <= 2 * self._inner._load for each in sublists), "a sublist is too long"
        if self.odds(0.5):  # This builds the index of positions, which later changes must keep.
            key = self.pick(*self._all)
            same(f"position of {key!r}", self._keys.bisect_left(key), at := bisect_left(due, key))
            same("the keys from there", list(self._keys.islice(at, at + 9)), due[at : at + 9])

    def _span(self) -> tuple[bytes, bytes]:
        key = self.pick(*_BOUNDS)
        later = self.pick(b"\0", *(each for each in _BOUNDS if each > key))
        return key, self.pick(b"", prefix_end(key), later, later, later)

    def _watch(self) -> None:
        span = self.pick(*self._watched) if self._watched and self.odds(0.3) else self._span()
        self.note(*span)
        if span in self._watched:
            self._watched.remove(span)
            self._map.remove(*span)
        else:
            self._watched.append(span)
            self._map.add(*span, span)
        for key in (span[0], *self.chance.sample(_PROBES, 4), span[0]):
            due = sorted(each for each in self._watched if is_within(key, *each))
            same(f"ranges with {key!r}", sorted(self._map.matching(key)), due)

    def _permit(self) -> None:
        granted = [Permission(self.pick(0, 1, 2), *self._span()) for _ in range(self.pick(1, 3, 6))]
        self.note(*granted)
        rights = rights_of(granted)
        for may, spans, other in (
            (rights.may_read, rights.readable, PermissionKind.WRITE),
            (rights.may_write, rights.writable, PermissionKind.READ),
        ):
            ranges = [each[1:] for each in granted if each.kind != other]
            allowed = {key for key in _PROBES if any(is_within(key, *each) for each in ranges)}
            same("it has a right", bool(spans), bool(allowed))
            for _ in range(6):
                key, end = self._span() if self.odds(0.8) else self.chance.sample(_BOUNDS, 2)
                asked = {key, *(each for each in _PROBES if is_within(each, key, end))}
                same(f"the right to {key!r} to {end!r}", may(key, end), asked <= allowed)
        key, end = self.pick(b"", *_BOUNDS[:3]), self.pick(b"", *_BOUNDS[:3])
        is_valid = key != b"" and is_within(key, key, end)
        same(f"{key!r} to {end!r} is valid", is_valid_range(key, end), is_valid)

    def _sum(self) -> None:
        data = self.chance.randbytes(self.pick(0, 64, 65, 128, 256, 700, 1_100))
        due = 0xFFFFFFFF
        for byte in data:
            due ^= byte
            for _ in range(8):
                due = due >> 1 ^ _POLYNOMIAL * (due & 1)
        same(f"CRC of {len(data)} bytes", crc32c.crc32c(data), due ^ 0xFFFFFFFF)
        data += self.chance.randbytes(self.pick(0, 9_000))
        checksum, due = crc32c.Checksum(), 0
        for at in range(0, len(data), 64):
            checksum.add([data[at : at + 5], data[at + 5 : at + 64]])
            due = crc32c.crc32c(data[at : at + 64], due)
        same(f"CRC of {len(data)} bytes in pieces", checksum.value, due)
