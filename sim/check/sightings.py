"""What the answers of a history show of single keys, whatever the order of its writes was.

Each answer has its revision, so it says what a key held at that revision, or wrote in it. Calls of
unknown outcome only say what may have happened.
"""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from sim.check import shape
from sim.check.model import writes
from sim.histories.history import Call, History
from sim.histories.ops import (
    Compare,
    Delete,
    DeleteDone,
    Kv,
    Op,
    Put,
    PutDone,
    Range,
    RangeDone,
    Result,
    Txn,
    TxnDone,
    TxnOp,
    Unknown,
)

Span = tuple[str, str]
"""A key and a range end."""


class View(NamedTuple):
    """Keys of a range at a revision."""

    rev: int
    span: Span
    kvs: Sequence[Kv]
    call: Call
    is_complete: bool = True
    """Whether the range had no other key."""
    has_values: bool = True


class Condition(NamedTuple):
    """A comparison of one key whose outcome at a revision is known."""

    rev: int
    compare: Compare
    holds: bool
    call: Call


class Sightings:
    """The facts of a history, by key. Building them costs O(size of the history)."""

    def __init__(self, history: History) -> None:
        self.views: list[View] = []
        self.conditions: list[Condition] = []
        self.puts = defaultdict[str, dict[int, tuple[Put, Call]]](dict)
        """By key and revision: the acknowledged puts."""
        self.unknown_puts = defaultdict[str, list[tuple[Put, Call]]](list)
        self._deletions = defaultdict[str, list[tuple[Delete, Call]]](list)
        """Those that deleted something, or may have. By key; those of ranges are under ""."""
        self._deleters: dict[str, tuple[list[tuple[int, Call]], list[Call]]] = {}
        made: set[int] = set()
        for call in history.calls:
            op, result = call.op, call.result
            if isinstance(result, Unknown):
                self._take_unknown(call)
            elif isinstance(result, RangeDone | PutDone | DeleteDone | TxnDone):
                wrote = writes(op, result)
                made.update([result.rev] * wrote)
                self._take(call, op, result, result.rev - wrote, [])
        self._made = sorted(made)

    def has_hole(self, after: int, last: int) -> bool:
        """Whether no acknowledged write made one of the revisions after one, up to another."""
        return last - after > bisect_right(self._made, last) - bisect_right(self._made, after)

    def deleters(self, key: str) -> tuple[list[tuple[int, Call]], list[Call]]:
        """Return the acknowledged deletions of a key by revision, and those of unknown outcome."""
        if key not in self._deleters:
            both = (*self._deletions.get(key, ()), *self._deletions.get("", ()))
            calls = [call for op, call in both if shape.covers(op.key, op.end, key)]
            known = sorted((rev, c) for c in calls if isinstance(rev := c.result[0], int))
            self._deleters[key] = known, [c for c in calls if isinstance(c.result, Unknown)]
        return self._deleters[key]

    def first_deletion(self, span: Span) -> int | None:
        """Return the revision of the first acknowledged deletion that overlaps a range."""
        if not span[1]:
            return next((rev for rev, _ in self.deleters(span[0])[0]), None)
        every = (each for group in self._deletions.values() for each in group)
        revs = (call.result[0] for op, call in every if overlap((op.key, op.end), span))
        return min((rev for rev in revs if isinstance(rev, int)), default=None)

    def _take_unknown(self, call: Call) -> None:
        for part in parts_of(call.op):
            if isinstance(part, Put):
                self.unknown_puts[part.key].append((part, call))
            elif isinstance(part, Delete):
                self._deletions["" if part.end else part.key].append((part, call))

    def _take(self, call: Call, op: Op, done: Result, before: int, written: list[Span]) -> None:
        """Take a part of a call. `before`: the revision that it found. `written`: by the call."""
        view = None
        match op, done:
            case Txn(), TxnDone():
                if done.succeeded or len(op.compare) == 1:
                    plain = (each for each in op.compare if not each.end)
                    self.conditions += (Condition(before, c, done.succeeded, call) for c in plain)
                branch = op.then if done.succeeded else op.orelse
                for part, result in zip(branch, done.results, strict=False):
                    self._take(call, part, result, before, written)
            case Range(), RangeDone():
                is_complete = not (done.more or any(op[9:13]) or (op.count_only and done.total))
                rev = op.rev if op.rev > 0 else before
                view = View(rev, span_of(op), done.kvs, call, is_complete, not op.keys_only)
            case Put(), PutDone():
                self.puts[op.key][before + 1] = op, call
                if op.prev_kv:
                    view = View(before, span_of(op), [done.prev] if done.prev else [], call)
            case Delete(), DeleteDone():
                if done.deleted:
                    self._deletions["" if op.end else op.key].append((op, call))
                if op.prev_kv or not done.deleted:
                    view = View(before, span_of(op), done.prevs, call)
            case _:
                pass
        if view is not None and not any(overlap(view.span, each) for each in written):
            self.views.append(view)
        if isinstance(op, Put | Delete):
            written.append(span_of(op))


def parts_of(op: Op) -> Iterator[TxnOp | Compare]:
    """Yield all that names keys in an operation, in both branches. No part is a transaction."""
    if isinstance(op, Txn):
        yield from op.compare
        for each in (*op.then, *op.orelse):
            yield from parts_of(each)
    elif isinstance(op, Range | Put | Delete):
        yield op


def span_of(part: TxnOp | Compare) -> Span:
    """Return the keys that a part names."""
    assert not isinstance(part, Txn), "a transaction has no range of its own"
    return part.key, "" if isinstance(part, Put) else part.end


def overlap(one: Span, other: Span) -> bool:
    """Whether two ranges share a key."""
    return shape.covers(*one, other[0]) or shape.covers(*other, one[0])
