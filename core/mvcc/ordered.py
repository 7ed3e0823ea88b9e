"""Typed interface of sortedcontainers.SortedList, for sorted keys with positions.

The library has no types; this module alone uses it. It adds and removes keys one by one, at 1 to
2 us each, so the functions here work on its sublists (`_lists`, with their `_maxes`).
"""

from bisect import bisect_left, bisect_right, insort
from collections.abc import Iterable, Iterator
from typing import Any, Protocol

from sortedcontainers import SortedList


class OrderedKeys(Protocol):
    """Distinct keys in order. Everything but iteration costs O(log n)."""

    def add(self, value: bytes, /) -> None:
        """Add a key."""
        ...

    def remove(self, value: bytes, /) -> None:
        """Remove a key, which must be there."""
        ...

    def discard(self, value: bytes, /) -> None:
        """Remove a key if it is there."""
        ...

    def bisect_left(self, value: bytes, /) -> int:
        """Return the number of smaller keys."""
        ...

    def islice(self, start: int, stop: int, /) -> Iterator[bytes]:
        """Yield the keys at positions [start, stop)."""
        ...

    def irange(
        self,
        minimum: bytes | None = None,
        maximum: bytes | None = None,
        inclusive: tuple[bool, bool] = (True, True),
    ) -> Iterator[bytes]:
        """Yield the keys between two bounds."""
        ...

    def __len__(self) -> int: ...


def ordered(keys: Iterable[bytes] = ()) -> OrderedKeys:
    """Return these keys in order; O(n log n), O(n) if they are sorted."""
    made: OrderedKeys = SortedList(keys)  # pyright: ignore[reportAssignmentType]  # untyped library
    return made


def add_each(keys: OrderedKeys, added: list[bytes]) -> None:
    """Add a few new keys in any order. Unlike `add_all` it keeps the index of positions valid."""
    inner: Any = keys
    maxes, sublists, length_max = inner._maxes, inner._lists, 2 * inner._load
    if not maxes:
        inner.update(added)
        return
    for key in added:
        place = bisect_right(maxes, key)
        if place == len(maxes):
            place -= 1
            maxes[place] = key
        sublist = sublists[place]
        insort(sublist, key)
        if inner._index or len(sublist) > length_max:
            inner._expand(place)
    inner._len += len(added)


def add_all(keys: OrderedKeys, added: list[bytes]) -> None:
    """Add ascending keys, none of which is there."""
    inner: Any = keys
    if not keys:
        inner.update(added)
        return
    for place, part in _by_sublist(inner._maxes, added):
        sublist: list[bytes] = inner._lists[place]
        if len(part) * _FEW < len(sublist):
            for key in part:
                insort(sublist, key)
        else:
            sublist += part
            sublist.sort()
        _replace_sublist(inner, place, sublist)
    inner._len += len(added)


def remove_all(keys: OrderedKeys, removed: list[bytes]) -> None:
    """Remove ascending keys, all of which are there."""
    inner: Any = keys
    for place, part in _by_sublist(inner._maxes, removed):
        sublist: list[bytes] = inner._lists[place]
        low = bisect_left(sublist, part[0])
        if sublist[low + len(part) - 1] == part[-1]:
            del sublist[low : low + len(part)]
        else:
            for key in part:
                low = bisect_left(sublist, key, low)
                del sublist[low]
        _replace_sublist(inner, place, sublist)
    inner._len -= len(removed)


_FEW = 16
"""Below a sixteenth of a sublist, inserting keys costs fewer comparisons than sorting."""


def _by_sublist(maxes: list[bytes], keys: list[bytes]) -> Iterator[tuple[int, list[bytes]]]:
    """Yield the place of each sublist with its share of ascending keys, the last one first."""
    end = len(keys)
    while end:
        place = min(bisect_left(maxes, keys[end - 1]), len(maxes) - 1)
        begin = bisect_right(keys, maxes[place - 1], 0, end) if place else 0
        yield place, keys[begin:end]
        end = begin


def _replace_sublist(inner: Any, place: int, keys: list[bytes]) -> None:
    """Enter a changed sublist: an empty one is dropped, a long one is split."""
    load: int = inner._load
    is_fit = 0 < len(keys) <= 2 * load
    parts = [keys] if is_fit else [keys[at : at + load] for at in range(0, len(keys), load)]
    inner._lists[place : place + 1] = parts
    inner._maxes[place : place + 1] = [part[-1] for part in parts]
    inner._index.clear()
