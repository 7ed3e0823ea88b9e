"""Checks that need no order of the writes: each key by itself, and revisions against time.

They decide where the search for an order (`sim.check.holes`) cannot. A call of unknown outcome
counts only for the keys that it names, so their number does not matter. Each verdict is a proof;
a history without one may still be wrong.
"""

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterator
from operator import itemgetter
from typing import NamedTuple

from sim.check import shape
from sim.check.guarantees import Found
from sim.check.model import SIGNS, writes
from sim.check.sightings import Condition, Sightings, View
from sim.check.wording import side
from sim.histories.history import Call, History
from sim.histories.ops import DeleteDone, Kv, PutDone, RangeDone, TxnDone
from sim.histories.wording import held


class _Version(NamedTuple):
    """A version of a key that certainly existed."""

    rev: int
    value: str | None
    """None if no answer shows it."""
    may_have_lease: bool
    call: Call
    is_acknowledged: bool
    """Whether the call wrote it. Otherwise it has read it."""


class _Conflict(NamedTuple):
    klass: str
    why: str
    calls: tuple[Call, ...]


def by_key(history: History, found: Found) -> bool:
    """Report lost writes, values that no call wrote, and stale reads. Returns whether any exist."""
    is_wrong = False
    for klass, why, calls in (*_Keys(history).conflicts(), *_against_time(history)):
        is_wrong = True
        found.add(klass, why, tuple(map(side, calls)), calls[-1].returned_us)
    return is_wrong


class _Keys:
    def __init__(self, history: History) -> None:
        self.facts = facts = Sightings(history)
        self.begins_at = history.beginning.rev
        known = defaultdict[str, dict[int, _Version]](dict)
        for view in facts.views:
            for kv in view.kvs:
                value = kv.value if view.has_values else None
                version = _Version(kv.mod, value, bool(kv.lease), view.call, False)
                known[kv.key].setdefault(kv.mod, version)
        for key, puts in facts.puts.items():
            for rev, (put, call) in puts.items():
                value = None if put.ignore_value else put.value
                known[key][rev] = _Version(
                    rev, value, bool(put.lease) or put.ignore_lease, call, True
                )
        self.versions = {key: [each[rev] for rev in sorted(each)] for key, each in known.items()}
        self.names = sorted(known)

    def conflicts(self) -> Iterator[_Conflict]:
        for view in self.facts.views:
            for kv in view.kvs:
                yield from self._shown(view, kv)
            if view.is_complete:
                yield from self._missing(view)
        for condition in self.facts.conditions:
            yield from self._compared(condition)

    def _shown(self, view: View, kv: Kv) -> Iterator[_Conflict]:
        key, call = kv.key, view.call
        newest = self._newest(key, view.rev)
        if newest is None:
            return
        has_other_value = view.has_values and newest.value not in (None, kv.value)
        if newest.rev > kv.mod or (newest.rev == kv.mod and has_other_value):
            yield _lost(newest, f"revision {view.rev} has {held(kv)}", call)
        earlier = self._newest(key, kv.create - 1)
        if earlier is not None and not self._may_be_gone(key, earlier, kv.create, call):
            yield _lost(earlier, f"the key was created anew, without a deletion: {held(kv)}", call)
        first, last = self._count(key, kv.create - 1), self._count(key, kv.mod)
        if last - first > kv.version:
            why = f"the key has {last - first} puts or more, but counts fewer: {held(kv)}"
            yield _lost(self.versions[key][last - 2], why, call)
        for rev, deletion in self._deletions(key, kv.create + 1, view.rev)[:1]:
            why = f"the deletion of revision {rev} is lost: revision {view.rev} has {held(kv)}"
            yield _Conflict("durability/lost-write", why, (deletion, call))
        if kv.mod > self.begins_at and not self._has_writer(view, kv):
            yield _Conflict("linear/phantom-write", f"no call can have written {held(kv)}", (call,))

    def _missing(self, view: View) -> Iterator[_Conflict]:
        shown = {kv.key for kv in view.kvs}
        for place in range(bisect_left(self.names, view.span[0]), len(self.names)):
            key = self.names[place]
            if not shape.covers(*view.span, key):
                return
            newest = None if key in shown else self._newest(key, view.rev)
            if newest is not None and not self._may_be_gone(key, newest, view.rev, view.call):
                why = f"revision {view.rev} lacks {key!r}, and no call can have deleted it"
                yield _lost(newest, why, view.call)

    def _compared(self, condition: Condition) -> Iterator[_Conflict]:
        rev, (key, target, sign, operand, _), holds, call = condition
        newest = self._newest(key, rev)
        if newest is None or self._may_be_gone(key, newest, rev, call):
            return
        is_last = not (self.facts.unknown_puts.get(key) and self.facts.has_hole(newest.rev, rev))
        value: int | str | None = None
        if target in ("create", "version", "mod") and operand == 0:
            value = 1  # Any positive number compares alike.
        elif is_last and target in ("mod", "value"):
            value = newest.rev if target == "mod" else newest.value
        if value is not None and SIGNS[sign](value, operand) != holds:
            outcome = "held" if holds else "failed"
            why = f"at revision {rev} the comparison {target} {sign} {operand!r} {outcome}"
            yield _lost(newest, why, call)

    def _has_writer(self, view: View, kv: Kv) -> bool:
        if kv.mod in self.facts.puts.get(kv.key, ()):
            return True
        return self.facts.has_hole(kv.mod - 1, kv.mod) and any(
            call.invoked_us <= view.call.returned_us
            and (put.value == kv.value or put.ignore_value or not view.has_values)
            for put, call in self.facts.unknown_puts.get(kv.key, ())
        )

    def _may_be_gone(self, key: str, version: _Version, rev: int, reader: Call) -> bool:
        """Whether a deletion or the end of a lease can have taken a key by a revision."""
        if self._deletions(key, version.rev, rev):
            return True
        return self.facts.has_hole(version.rev, rev) and (
            version.may_have_lease
            or any(put.lease for put, _ in self.facts.unknown_puts.get(key, ()))
            or any(each.invoked_us <= reader.returned_us for each in self.facts.deleters(key)[1])
        )

    def _deletions(self, key: str, first: int, last: int) -> list[tuple[int, Call]]:
        known, rev_of = self.facts.deleters(key)[0], itemgetter(0)
        return known[bisect_left(known, first, key=rev_of) : bisect_right(known, last, key=rev_of)]

    def _count(self, key: str, rev: int) -> int:
        return bisect_right(self.versions.get(key, ()), rev, key=itemgetter(0))

    def _newest(self, key: str, rev: int) -> _Version | None:
        count = self._count(key, rev)
        return self.versions[key][count - 1] if count else None


def _lost(version: _Version, why: str, reader: Call) -> _Conflict:
    klass = "durability/lost-write" if version.is_acknowledged else "linear/wrong-result"
    why = f"the put of revision {version.rev} is lost: {why}"
    return _Conflict(klass, why, (version.call, reader))


def _against_time(history: History) -> Iterator[_Conflict]:
    """Yield the calls whose revision is too low for one that had returned before they began."""
    answered = [
        (call, call.result.rev)
        for call in history.calls
        if isinstance(call.result, RangeDone | PutDone | DeleteDone | TxnDone)
        and not shape.is_serializable(call.op)
    ]
    highest: list[tuple[int, int, Call]] = []
    for call, rev in sorted(answered, key=lambda each: each[0].returned_us):
        if not highest or rev > highest[-1][1]:
            highest.append((call.returned_us, rev, call))
    for call, rev in answered:
        if count := bisect_left(highest, call.invoked_us, key=itemgetter(0)):
            _, known, first = highest[count - 1]
            why = "the second began after the first had returned, but"
            if writes(call.op, call.result) and rev <= known:
                yield _Conflict("linear/write-order", f"{why} got no later revision", (first, call))
            elif rev < known:
                yield _Conflict("linear/stale-read", f"{why} saw an older revision", (first, call))
