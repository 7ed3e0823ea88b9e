"""Checks of requests before anything is proposed, in etcd's order.

Source: etcd server/etcdserver/api/v3rpc/key.go (behaviour, not code).
"""

from bisect import bisect_left, bisect_right, insort
from collections.abc import Sequence

from core.model.errors import (
    BATCH_MALFORMED,
    BATCH_TOO_LARGE,
    DUPLICATE_KEY,
    EMPTY_KEY,
    INVALID_SORT_OPTION,
    KEY_NOT_FOUND,
    LEASE_PROVIDED,
    REQUEST_TOO_LARGE,
    STREAM_NO_FILTERS,
    STREAM_NO_SORT,
    TOO_MANY_OPS,
    VALUE_PROVIDED,
    Failure,
)
from core.model.limits import (
    BATCH_BYTES_MAX,
    BATCH_GUARDS_MAX,
    BATCH_RANGE_GUARDS_MAX,
    BATCH_WRITES_MAX,
    MEMBER_TEXT_CHARS_MAX,
    MEMBER_URLS_MAX,
    PART_BYTES_MAX,
)
from core.model.operations import (
    Compare,
    DeleteRange,
    Operation,
    Put,
    Range,
    SortOrder,
    SortTarget,
    Txn,
    WriteBatch,
)

KeySpan = tuple[bytes, bytes]
"""[begin, end) with b"" as an end beyond every key."""


def check_range(query: Range) -> Failure | None:
    """Refuse an empty key and unknown sort numbers."""
    if not query.key:
        return EMPTY_KEY
    if query.sort_order not in (0, 1, 2) or not 0 <= query.sort_target <= 4:
        return INVALID_SORT_OPTION
    return None


def check_range_stream(query: Range) -> Failure | None:
    """Refuse sort orders and revision filters that a range stream does not support."""
    if failure := check_range(query):
        return failure
    if not has_default_order(query):
        return STREAM_NO_SORT
    if has_revision_filters(query):
        return STREAM_NO_FILTERS
    return None


def check_put(command: Put) -> Failure | None:
    """Refuse an empty key, and a value or lease together with the flag that ignores it."""
    if not command.key:
        return EMPTY_KEY
    if command.ignore_value and command.value:
        return VALUE_PROVIDED
    if command.ignore_lease and command.lease:
        return LEASE_PROVIDED
    return None


def check_delete(command: DeleteRange) -> Failure | None:
    """Refuse an empty key."""
    return None if command.key else EMPTY_KEY


def check_txn(txn: Txn, ops_max: int) -> Failure | None:
    """Refuse a transaction that is too long, has an invalid operation, or puts a key twice.

    The duplicate check runs after the others, over `success` and then `failure`. Beyond etcd's
    rules, at most twice `ops_max` compares may name a range: every member must evaluate them,
    however many keys the ranges have by then.
    """
    return (
        _check_operations(txn, ops_max)
        or check_duplicates(txn.success)
        or check_duplicates(txn.failure)
        or (TOO_MANY_OPS if _count_range_compares(txn) > 2 * ops_max else None)
    )


def check_batch(batch: WriteBatch) -> Failure | None:
    """Refuse a write batch that is too large, has an empty key, or a write that is not plain."""
    guards, writes = batch.guards, batch.writes
    parts: tuple[Compare | Put | DeleteRange, ...] = (*guards, *writes)
    if (
        len(writes) > BATCH_WRITES_MAX
        or len(guards) > BATCH_GUARDS_MAX
        or sum(bool(each.range_end) for each in guards) > BATCH_RANGE_GUARDS_MAX
        or sum(map(part_bytes, parts)) > BATCH_BYTES_MAX
    ):
        return BATCH_TOO_LARGE
    if not all(each.key for each in parts):
        return EMPTY_KEY
    return None if all(map(_is_plain, writes)) else BATCH_MALFORMED


def part_bytes(part: Compare | Put | DeleteRange) -> int:
    """Return what a guard or a write counts towards `BATCH_BYTES_MAX`."""
    if isinstance(part, Put):
        return PART_BYTES_MAX + len(part.key) + len(part.value)
    operand = part.operand if isinstance(part, Compare) else 0
    operand_bytes = len(operand) if isinstance(operand, bytes) else 0
    return PART_BYTES_MAX + len(part.key) + len(part.range_end) + operand_bytes


def check_member(urls: Sequence[str], name: str = "") -> Failure | None:
    """Refuse a member with too many URLs, or with too long ones."""
    if len(urls) > MEMBER_URLS_MAX or len(name) + sum(map(len, urls)) > MEMBER_TEXT_CHARS_MAX:
        return REQUEST_TOO_LARGE
    return None


def has_default_order(query: Range) -> bool:
    """Whether the answer is in key order: no sort order, or ascending by key."""
    order = query.sort_order
    return order == SortOrder.NONE or (
        query.sort_target == SortTarget.KEY and order == SortOrder.ASCEND
    )


def has_revision_filters(query: Range) -> bool:
    """Whether any bound on mod or create revision is set."""
    return bool(query.min_mod or query.max_mod or query.min_create or query.max_create)


def _is_plain(write: Put | DeleteRange) -> bool:
    if isinstance(write, Put):
        return not (write.prev_kv or write.ignore_value or write.ignore_lease)
    return not (write.prev_kv or write.range_end)


def _check_operations(txn: Txn, ops_max: int) -> Failure | None:
    count = max(len(txn.compares), len(txn.success), len(txn.failure))
    if count > ops_max:
        return TOO_MANY_OPS
    for compare in txn.compares:
        if not compare.key:
            return EMPTY_KEY
    for op in (*txn.success, *txn.failure):
        if failure := _check_operation(op, ops_max - count):
            return failure
    return None


def _check_operation(op: Operation | None, ops_max: int) -> Failure | None:
    match op:
        case Range():
            return check_range(op)
        case Put():
            return check_put(op)
        case DeleteRange():
            return check_delete(op)
        case Txn():
            return _check_operations(op, ops_max)
        case None:
            return KEY_NOT_FOUND


def _count_range_compares(txn: Txn) -> int:
    count = 0
    for compare in txn.compares:
        count += bool(compare.range_end)
    for op in (*txn.success, *txn.failure):
        if type(op) is Txn:
            count += _count_range_compares(op)
    return count


def check_duplicates(ops: tuple[Operation, ...]) -> Failure | None:
    """Refuse a branch that puts a key twice, or puts a key that it deletes. Cost O(n log n)."""
    if not ops or (len(ops) == 1 and type(ops[0]) is not Txn):
        return None
    writes = _Writes()
    return DUPLICATE_KEY if writes.puts_twice(ops, ()) or writes.puts_deleted() else None


_Hidden = tuple[int, ...]
"""Begins and ends, ascending, of the numbers of the writes that never run together with a put:
those in `success` of each transaction that has the put in `failure`."""
_ENDS, _BEGINS, _PUTS = range(3)
"""What happens at one key, in this order."""


class _Writes:
    """The writes of a branch, numbered in etcd's order: deletes, nested transactions, puts.

    A put collides with each earlier write of its key that can run together with it. Deletes may
    overlap each other. A delete with the range end "\\0" collides with no put, as in etcd, whose
    interval for it is inverted.
    """

    __slots__ = ("_events", "_has_deletes", "_last_put")

    def __init__(self) -> None:
        self._events: list[tuple[bytes, int, int, _Hidden]] = []
        """(key, what happens there, number of the write, what is hidden from it)."""
        self._last_put: dict[bytes, int] = {}
        self._has_deletes = False

    def puts_twice(self, ops: tuple[Operation, ...], hidden: _Hidden) -> bool:
        """Add the writes of a branch; return whether a put collides with another."""
        events = self._events
        for op in ops:
            if type(op) is DeleteRange:
                begin, end = _span(op)
                if begin < end:
                    number, self._has_deletes = len(events), True
                    events += ((begin, _BEGINS, number, ()), (end, _ENDS, number, ()))
        for op in ops:
            if type(op) is Txn:
                first = len(events)
                if self.puts_twice(op.success, hidden):
                    return True
                if op.failure and self.puts_twice(op.failure, (*hidden, first, len(events))):
                    return True
        for op in ops:
            if type(op) is Put:
                # Puts of one key that exclude their neighbours exclude each other.
                last = self._last_put.get(op.key)
                if last is not None and not bisect_right(hidden, last) % 2:
                    return True
                self._last_put[op.key] = number = len(events)
                events.append((op.key, _PUTS, number, hidden))
        return False

    def puts_deleted(self) -> bool:
        """Whether a put collides with a delete: one sweep over the keys."""
        if not (self._has_deletes and self._last_put):
            return False
        covering: list[int] = []
        for _, what, number, hidden in sorted(self._events):
            if what == _BEGINS:
                insort(covering, number)
            elif what == _ENDS:
                del covering[bisect_left(covering, number)]
            elif covering and _is_any_visible(covering, number, hidden):
                return True
        return False


def _is_any_visible(numbers: list[int], before: int, hidden: _Hidden) -> bool:
    at = 0
    while at < len(numbers) and numbers[at] < before:
        place = bisect_right(hidden, numbers[at])
        if not place % 2:
            return True
        at = bisect_left(numbers, hidden[place], at)
    return False


def _span(op: DeleteRange) -> KeySpan:
    return op.key, op.range_end or op.key + b"\x00"
