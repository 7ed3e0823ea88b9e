"""What a transaction would cost at the present state: the keys it visits, the bytes it returns.

A few bytes name a range of any size, and one transaction can name it thousands of times. The limits
leave room for two passes over the store and one copy of it, so only a transaction that reads the
same keys repeatedly exceeds them. Each branch is weighed separately; a nested transaction counts
with both.

Cost: O(log n) for each part, and the reads themselves where there are more than two, or where they
return so many keys that their size matters.
"""

from bisect import bisect_left
from collections.abc import Sequence
from itertools import accumulate, chain

from core.model.errors import Failure
from core.model.keys import span_end
from core.model.limits import (
    ANSWER_BYTES_MAX,
    PART_WORK,
    REQUEST_BYTES_MOST,
    TXN_ANSWER_BYTES_MAX,
    TXN_KEYS_MAX,
)
from core.model.operations import Compare, Operation, Put, Range, SortOrder, SortTarget, Txn
from core.model.records import Version
from core.mvcc.ranges import PageCounts, fetch_limit, read
from core.mvcc.state import State
from core.mvcc.superseded import framed_size

_PART_BYTES = 256
"""The memory of a parsed compare or operation without its keys and value."""
_SIZED_KEYS_MAX = 8192
"""`work_of` adds up the sizes of so many keys of a range: about a millisecond."""


def is_light(txn: Txn) -> bool:
    """Whether a transaction is within the limits at any state: one compare, one operation."""
    compares, success, failure = txn
    if len(compares) > 1 or len(success) > 1 or len(failure) > 1:
        return False
    for op in success + failure:  # hot path
        if op.ignore_value if type(op) is Put else type(op) is Txn:
            return False
    return True


def work_of(state: State, op: Put | Txn, put_bytes_max: int) -> int:
    """Return about how much work a request is, with both branches: see `PART_WORK`.

    A value that `ignore_value` keeps counts as the largest put, since one may come before it.
    So does each key of a long or old range; a short one counts as what it holds and one such put.
    """
    branch = _Branch(state, (), (op,))
    live, keys, size_bytes = state.index.live, branch.compared(), 0
    for key in branch.kept:
        size_bytes += max(put_bytes_max, live[key].value_size if key in live else 0)
    for query in branch.reads:
        if query.range_end or query.revision > 0:
            visited = branch.visited(query)
            keys += visited
            copied_bytes = 0 if query.count_only else _copied_keys(query, visited) * put_bytes_max
            if copied_bytes > put_bytes_max and query.revision <= 0 and visited <= _SIZED_KEYS_MAX:
                copied_bytes = min(copied_bytes, branch.held_bytes(query, visited) + put_bytes_max)
            size_bytes += min(copied_bytes, state.resident_bytes)
        elif query.key in live:
            size_bytes += live[query.key].value_size
    return branch.parts * PART_WORK + keys + (size_bytes >> 10)


def memory_bytes(part: Operation | Compare) -> int:
    """Return about how much memory a parsed request holds."""
    if type(part) is Txn:
        return _PART_BYTES + sum(map(memory_bytes, chain(*part)))
    return _PART_BYTES + sum(len(each) for each in part if type(each) is bytes)


def is_too_heavy(
    state: State, txn: Txn, counts: PageCounts, put_bytes_max: int, *, compares: bool = True
) -> bool:
    """Whether a transaction visits too many keys, or returns too many bytes.

    `put_bytes_max`: the size of this member's largest put. Without `compares` only reads count.
    """
    keys_max = TXN_KEYS_MAX + 2 * (len(state.index.live) + len(state.index.history))
    bytes_max = min(TXN_ANSWER_BYTES_MAX + put_bytes_max + state.resident_bytes, ANSWER_BYTES_MAX)
    for ops in (txn.success, txn.failure):
        branch = _Branch(state, txn.compares, ops)
        visited = list(map(branch.visited, branch.reads))
        if sum(visited) + (branch.compared() if compares else 0) > keys_max:
            return True
        # Another member, or this one before a restart, may have admitted larger puts. Two reads
        # return those twice at most.
        largest_bytes = put_bytes_max if len(visited) <= 2 else REQUEST_BYTES_MOST
        if sum(map(_copied_keys, branch.reads, visited)) * largest_bytes > bytes_max:
            sizes = (branch.copied_bytes(query, counts) for query in branch.reads)
            if any(total > bytes_max for total in accumulate(sizes)):
                return True
    return False


class _Branch:
    """The parts of one branch, at all depths. A read may also find what the branch puts."""

    __slots__ = ("_compares", "_put_bytes", "_put_keys", "_state", "kept", "parts", "reads")

    def __init__(self, state: State, compares: Sequence[Compare], ops: Sequence[Operation]) -> None:
        self.reads: list[Range] = []
        self.kept: list[bytes] = []
        """The keys of puts with `ignore_value`."""
        self._state = state
        self._compares = list(compares)
        puts: list[Put] = []
        waiting = list(ops)
        for op in waiting:  # It grows meanwhile.
            if type(op) is Range:
                self.reads.append(op)
            elif type(op) is Put:
                puts.append(op)
                if op.ignore_value:
                    self.kept.append(op.key)
            elif type(op) is Txn:
                self._compares += op.compares
                waiting += (*op.success, *op.failure)
        self.parts = len(waiting) + len(self._compares)
        puts = sorted(puts) if self.reads else []
        self._put_keys = [put.key for put in puts]
        self._put_bytes = [0, *accumulate(len(put.key) + len(put.value) for put in puts)]

    def compared(self) -> int:
        """Return how many keys the compares of ranges visit at most."""
        return sum(self._live(each) for each in self._compares if each.range_end)

    def visited(self, query: Range) -> int:
        """Return how many keys a read visits at most."""
        if not query.range_end:
            return 1
        state = self._state
        first, last = self._puts_in(query)
        keys, counted = last - first, 0
        if 0 < query.revision <= state.revision:
            keys += state.index.population(query.key, span_end(query.key, query.range_end))
            # An old revision is counted by the changes since, but by its keys after a write.
            counted = keys
        else:
            keys += self._live(query)
        fetched = 0 if query.count_only else fetch_limit(query) or keys
        return min(keys, fetched + counted)

    def held_bytes(self, query: Range, count: int) -> int:
        """Return the size of the first `count` live keys of a range, with their values."""
        index = self._state.index
        low, high = index.positions(query.key, span_end(query.key, query.range_end))
        return sum(map(framed_size, index.versions_between(low, min(high, low + count))))

    def copied_bytes(self, query: Range, counts: PageCounts) -> int:
        """Return about how many bytes a read returns, or copies in order to sort them."""
        if query.count_only:
            return 0
        first, last = self._puts_in(query)
        if not (query.range_end or query.revision > 0 or query.keys_only or last > first):
            found = self._state.index.live.get(query.key)  # There may be 40,000 of these.
            return 0 if found is None else framed_size(found)
        versions = self._found(query, counts)
        # An old version may have to be restored from a delta, even for its key.
        if query.keys_only and query.revision <= 0:
            size_bytes = sum(len(version.key) for version in versions)
        else:
            size_bytes = sum(map(framed_size, versions))
        if _sorts_bytes(query):
            whole = self._found(Range(query.key, query.range_end, revision=query.revision), counts)
            by_value = query.sort_target == SortTarget.VALUE
            sizes = (each.value_size if by_value else len(each.key) for each in whole)
            size_bytes = max(size_bytes, sum(sizes))
        return size_bytes + self._put_bytes[last] - self._put_bytes[first]

    def _found(self, query: Range, counts: PageCounts) -> Sequence[Version]:
        found = read(self._state, query, counts, self._state.revision)
        return () if isinstance(found, Failure) else found.versions

    def _live(self, part: Compare | Range) -> int:
        low, high = self._state.index.positions(part.key, span_end(part.key, part.range_end))
        return high - low

    def _puts_in(self, query: Range) -> tuple[int, int]:
        keys = self._put_keys
        if not keys:
            return 0, 0
        first, end = bisect_left(keys, query.key), span_end(query.key, query.range_end)
        return first, len(keys) if end is None else max(first, bisect_left(keys, end))


def _copied_keys(query: Range, visited: int) -> int:
    return min(visited, query.limit) if query.limit > 0 and not _sorts_bytes(query) else visited


def _sorts_bytes(query: Range) -> bool:
    target = query.sort_target
    return target == SortTarget.VALUE or (
        target == SortTarget.KEY and query.sort_order == SortOrder.DESCEND
    )
