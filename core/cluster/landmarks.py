"""Landmarks of a committed log: a few entries by index and term, to tell two histories apart.

Within one history terms never fall as indexes rise. The landmarks of a log are its last committed
entry, and the entries on both sides of each change of term. If two logs have different terms at an
index that both have committed, a pair of their landmarks breaks that order. What is committed stays
so: landmarks are evidence however late they arrive.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterable, Sequence
from itertools import groupby

Landmark = tuple[int, int]
"""Index and term of a committed entry."""
LANDMARKS_MAX = 64
"""The newest landmarks that a member keeps and sends: those of 32 terms."""


def differ(ours: Sequence[Landmark], theirs: Sequence[Landmark]) -> bool:
    """Whether no single log can have committed all these entries."""
    return any(
        (index <= its_index and term > its_term) or (its_index <= index and its_term > term)
        for index, term in ours
        for its_index, its_term in theirs
    )


def merged(*lists: Iterable[Landmark]) -> tuple[Landmark, ...]:
    """Return the first and the last entry of each term among landmarks of one log, oldest first."""
    kept: list[Landmark] = []
    for _, group in groupby(sorted({each for one in lists for each in one}), lambda each: each[1]):
        first, *rest = group
        kept += [first, *rest[-1:]]
    return tuple(kept[-LANDMARKS_MAX:])


def of_log(first: int, last: int, term_at: Callable[[int], int]) -> tuple[Landmark, ...]:
    """Return the landmarks of the committed entries `first` to `last`, by bisection."""
    found: list[Landmark] = []
    while last >= max(first, 1) and len(found) < LANDMARKS_MAX:
        term = term_at(last)
        began = bisect_left(range(last), term, max(first, 1), key=term_at)
        found += [(last, term), (began, term)]
        last = began - 1
    return merged(found)
