"""Checks linearizability without a log or a complete watch, by a search for an order of the writes.

Each acknowledged write has its revision. Any other revision is a hole: an operation of unknown
outcome, or the end of a lease, must have made it. The search fills the holes in order, tries each
candidate on the model, and goes back when a later result contradicts it. It is limited by a number
of steps, not by time, so that a history always gets the same verdict. If it finds no order soon,
`sim.check.by_key` looks for a proof that there is none.

In a used cluster a hole can also be a change of keys that the history does not use.
"""

from bisect import bisect_left
from typing import Final

from attrs import define, field

from sim.check import shape
from sim.check.by_key import by_key
from sim.check.by_watch import Explainers, doubles
from sim.check.compacting import compactions_of
from sim.check.equivalence import is_equivalent
from sim.check.guarantees import Found
from sim.check.leasing import lives_of
from sim.check.model import Model, in_form
from sim.check.replay import Calls, Replay, sort_calls
from sim.check.timeline import Timeline, shown
from sim.check.verdict import Side
from sim.check.wording import side
from sim.histories.history import Call, History, Watcher
from sim.histories.ops import (
    DeleteDone,
    GrantDone,
    KeepAliveDone,
    Kv,
    PutDone,
    Range,
    RangeDone,
    Revoke,
    TxnDone,
    TxnResult,
)

STEPS_MAX = 100_000
"""Steps of the search, besides one for each acknowledged write."""
_FIRST_STEPS: Final = 500
_ELSEWHERE: Final = 0
"""The filler that changes none of the history's keys. No lease has this id."""

Filler = Call | int
"""What may have made a revision: a client's call, or the end of a lease (its id)."""


@define
class _Place:
    """A revision in the search, with its candidates."""

    rev: int
    fillers: list[Filler]
    next: int = 0
    taken: Filler | None = None


@define
class Order:
    """The result of the search: the operation that made each revision after the beginning."""

    fillers: list[Filler] = field(factory=list[Filler])
    is_whole: bool = False
    is_exhausted: bool = False
    """Whether all orders were tried without success."""


def by_holes(history: History, found: Found, *, steps_max: int = STEPS_MAX) -> Timeline | None:
    """Check a history by its results alone. Returns None if no order was found."""
    calls = sort_calls(history, frozenset())
    doubles(calls, found)
    head = _head(history)
    if head - history.beginning.rev > len(history.calls) + STEPS_MAX:
        if not by_key(history, found):
            why = f"most revisions up to {head} are not the work of its calls"
            found.add("linear/undecided", why, (), history.ended_us)
        return None
    high = shown(history, head)

    def search(steps: int) -> Order:
        order = _Search(history, calls, head, high, Pictures(history)).run(steps)
        if order.is_whole or not history.watchers:
            return order
        # A watcher may have got an event that never happened. Without the watchers there may be an
        # order.
        other = _Search(history, calls, head, high, None).run(steps)
        return other if other.is_whole else order

    order = _Search(history, calls, head, high, Pictures(history)).run(min(steps_max, _FIRST_STEPS))
    if not order.is_whole:
        if not order.is_exhausted and by_key(history, found):
            return None
        order = search(steps_max)
    # If not all orders were tried, the best one proves nothing about single operations.
    is_proof = order.is_whole or order.is_exhausted
    replay = _replayed(calls, order, found if is_proof else Found(), _model(history))
    if not order.is_whole:
        _no_order(history, order, replay, found)
        return None
    return Timeline(
        replay.model,
        replay.writers,
        replay.low,
        history,
        compactions_of(history),
        lives_of(history),
    )


def _model(history: History) -> Model:
    return Model(knows_leases=False).begin_at(history.beginning.rev, history.beginning.kvs)


def _head(history: History) -> int:
    head = history.beginning.rev
    for call in history.calls:
        rev = call.result[0]
        if isinstance(rev, int):
            head = max(head, rev)
    for watcher in history.watchers:
        for seen in watcher.seen:
            head = max([head, seen.rev, *[event.kv.mod for event in seen.events]])
    return max([head, *[cache.rev for cache in history.caches]])


class _Search:
    def __init__(
        self,
        history: History,
        calls: Calls,
        head: int,
        high: list[int],
        pictures: "Pictures | None",
    ) -> None:
        self.calls = calls
        self.pictures = pictures
        self.first = history.beginning.rev
        self.head = head
        self.high = high
        self.model = _model(history)
        self.explainers = Explainers(calls)
        self.evidence = _evidence(history, is_watched=pictures is not None)
        self.still = Still(history)
        self.ends = _ends(history)
        self.used: set[int] = set()
        self.replay = Replay(calls, Found(), self.model)

    def run(self, steps_max: int) -> Order:
        """Fill all holes, or as many as possible."""
        best, first = Order(), self.first
        same = 0  # So many places have what `best` has.
        if not self.replay.fits():
            best.is_exhausted = True
            return best
        places = [_Place(first + 1, self._fillers(first + 1))] if self.head > first else []
        for _ in range(steps_max + len(self.calls.writes)):
            if not places:
                best.is_exhausted = not best.is_whole and self.head > first
                best.is_whole = best.is_whole or self.head == first
                return best
            place = places[-1]
            if not self._advance(place):
                places.pop()
                same = max(0, min(same, len(places) - 1))
                self._take_back(places[-1] if places else None)
                continue
            if place.rev - first > len(best.fillers):
                news = (each.taken for each in places[same:])
                best.fillers[same:] = [each for each in news if each is not None]
                same = len(places)
            if place.rev == self.head:
                best.is_whole = True
                return best
            places.append(_Place(place.rev + 1, self._fillers(place.rev + 1)))
        return best

    def _advance(self, place: _Place) -> bool:
        """Apply the next candidate that fits."""
        while place.next < len(place.fillers):
            filler = place.fillers[place.next]
            place.next += 1
            if isinstance(filler, Call) and filler.number in self.used:
                continue
            if self._fill(place.rev, filler):
                place.taken = filler
                if isinstance(filler, Call):
                    self.used.add(filler.number)
                return True
        return False

    def _fill(self, rev: int, filler: Filler) -> bool:
        model = self.model
        before = model.rev
        is_right = apply_filler(model, filler) and model.rev == rev
        if is_right and self._is_possible(rev, model.changes[rev]) and self.replay.fits():
            return True
        while model.rev > before:
            model.undo()
        return False

    def _is_possible(self, rev: int, changes: tuple[Kv, ...]) -> bool:
        """Whether no result or event contradicts that a revision made these changes."""
        if self.pictures is not None and not self.pictures.show(rev, changes):
            return False
        if rev in self.evidence and self.evidence[rev] not in changes:
            return False
        return not any(self.still.holds(kv.key, rev) for kv in changes)

    def _take_back(self, place: _Place | None) -> None:
        if place is None:
            return
        self.model.undo()
        if isinstance(place.taken, Call):
            self.used.discard(place.taken.number)
        place.taken = None

    def _fillers(self, rev: int) -> list[Filler]:
        """Return the candidates for a revision, the most likely first."""
        known = self.calls.writes.get(rev)
        if known is not None:
            return [known]
        fillers: list[Filler] = [_ELSEWHERE] * (self.first > 1)
        told: set[object] = set()
        calls = self.explainers.every(self.evidence.get(rev))
        for call in sorted(calls, key=lambda call: call.invoked_us):
            # Of equal operations, trying the earliest is enough.
            if call.invoked_us > self.high[rev] or call.number in self.used or call.op in told:
                continue
            told.add(call.op)
            fillers.append(call)
        for call in self.calls.revokes.get(rev, ()):
            fillers.insert(0, call)
        keys: dict[int, list[str]] = {}
        for kv in self.model.live.values():
            if kv.lease:
                keys.setdefault(kv.lease, []).append(kv.key)
        # If the next read finds a lease's keys missing, the lease has probably ended by now.
        leases = sorted(keys, key=lambda each: (self.ends.get(each, 0), each))
        ended = [each for each in leases if self.still.go(keys[each], rev)]
        return [*ended, *fillers, *[each for each in leases if each not in ended]]


class Pictures:
    """For each watcher, the events of each revision that it passed. There may be none."""

    def __init__(self, history: History) -> None:
        self._passes: list[tuple[int, int, Watcher, dict[int, list[tuple[str, str, int]]]]] = []
        for watcher in history.watchers:
            start, last = watcher.spec.rev, 0
            events: dict[int, list[tuple[str, str, int]]] = {}
            for seen in watcher.seen:
                if seen.kind == "created" and not start:
                    start = seen.rev + 1
                elif seen.kind == "progress":
                    last = max(last, seen.rev)
                for kind, kv, _ in seen.events:
                    what = (kv.key, kv.value, kv.version) if kind == "put" else (kv.key, "", 0)
                    events.setdefault(kv.mod, []).append(what)
                    last = max(last, kv.mod - seen.fragment)
            if start and last >= start:
                self._passes.append((start, last, watcher, events))

    def show(self, rev: int, changes: tuple[Kv, ...]) -> bool:
        """Whether every watcher that passed a revision got exactly the matching changes."""
        for start, last, watcher, events in self._passes:
            if start <= rev <= last:
                wanted = [
                    (kv.key, kv.value, kv.version)
                    for kv in changes
                    if shape.wants(watcher.spec, kv.key, is_delete=not kv.version)
                ]
                if wanted != events.get(rev, []):
                    return False
        return True


class Still:
    """Ranges of revisions in which a key did not change, as reads with older versions show."""

    def __init__(self, history: History) -> None:
        until: dict[str, dict[int, int]] = {}
        for call in history.calls:
            op, result = call.op, call.result
            if isinstance(op, Range) and isinstance(result, RangeDone):
                at = op.rev or result.rev
                for kv in result.kvs:
                    mods = until.setdefault(kv.key, {})
                    mods[kv.mod] = max(at, mods.get(kv.mod, 0))
        self._mods = {key: sorted(mods) for key, mods in until.items()}
        self._until = until
        self._pages = sorted(
            (call.op.rev or call.result.rev, call.op.key, call.op.end)
            for call in history.calls
            if isinstance(call.op, Range)
            and isinstance(call.result, RangeDone)
            and not call.result.more
            and not call.op.count_only
            and not any(call.op[9:])
        )

    def go(self, keys: list[str], rev: int) -> bool:
        """Whether all these keys are missing in the next reads that would return them."""
        return all(self._goes(key, rev) for key in keys)

    def _goes(self, key: str, rev: int) -> bool:
        place = bisect_left(self._pages, (rev, "", ""))
        for at, start, end in self._pages[place:]:
            if shape.covers(start, end, key):
                mods = self._mods.get(key, [])
                older = bisect_left(mods, at + 1) - 1
                return older < 0 or self._until[key][mods[older]] < at
        return False

    def holds(self, key: str, rev: int) -> bool:
        """Whether a key is known not to have changed at a revision."""
        mods = self._mods.get(key, [])
        place = bisect_left(mods, rev) - 1
        return place >= 0 and self._until[key][mods[place]] >= rev


def apply_filler(model: Model, filler: Filler) -> bool:
    """Apply a candidate. Returns whether its client's result, if there is one, is correct."""
    if isinstance(filler, int):
        if filler == _ELSEWHERE:
            model.skip()
        else:
            model.revoke(filler)
        return True
    expected = model.apply(filler.op)
    result = filler.result
    if not isinstance(result[0], int):
        return True
    return is_equivalent(filler.op, expected, in_form(result))


def _ends(history: History) -> dict[int, int]:
    """Estimate when each lease ends. This only affects the order of the search."""
    ends: dict[int, int] = {}
    for call in history.calls:
        result = call.result
        if isinstance(result, GrantDone | KeepAliveDone) and result.ttl_s:
            end_us = call.invoked_us + result.ttl_s * 1_000_000
            ends[result.lease] = max(end_us, ends.get(result.lease, 0))
        elif isinstance(call.op, Revoke):
            ends[call.op.lease] = min(call.invoked_us, ends.get(call.op.lease, call.invoked_us))
    return ends


def _evidence(history: History, *, is_watched: bool) -> dict[int, Kv]:
    """Return for each revision a key that some client saw with this mod revision."""
    seen: dict[int, Kv] = {}
    for call in history.calls:
        if not shape.hides_values(call.op):
            for kv in _read(call.result):
                seen[kv.mod] = kv
    if is_watched:
        for watcher in history.watchers:
            for message in watcher.seen:
                for kind, kv, prev in message.events:
                    if kind == "put":
                        seen[kv.mod] = kv
                    if prev is not None:
                        seen[prev.mod] = prev
    return seen


def _read(result: object) -> list[Kv]:
    if isinstance(result, RangeDone):
        return list(result.kvs)
    if isinstance(result, PutDone):
        return [] if result.prev is None else [result.prev]
    if isinstance(result, DeleteDone):
        return list(result.prevs)
    if isinstance(result, TxnDone):
        parts: tuple[TxnResult, ...] = result.results
        return [kv for each in parts for kv in _read(each)]
    return []


def _replayed(calls: Calls, order: Order, found: Found, model: Model) -> Replay:
    """Replay the order that was found, and report all errors in it."""
    replay = Replay(calls, found, model)
    for rev, filler in enumerate(order.fillers, model.rev + 1):
        replay.also[rev - 1] += calls.revokes.get(rev - 1, [])
        replay.close()
        apply_filler(replay.model, filler)
        if isinstance(filler, Call) and isinstance(filler.op, Revoke):
            calls.revokes[rev] = [call for call in calls.revokes.get(rev, []) if call != filler]
        replay.wrote(filler if isinstance(filler, Call) else None)
    if order.is_whole:
        replay.end()
    else:
        replay.close()
        _next_write(calls, replay)
    return replay


def _next_write(calls: Calls, replay: Replay) -> None:
    """After the last revision of an incomplete order, check the next write if it is known."""
    rev = replay.model.rev + 1
    call = calls.writes.get(rev)
    if call is None:
        return
    expected = replay.model.apply(call.op)
    if expected != call.result:
        replay.differs(call, expected)
    elif replay.model.rev == rev:
        replay.wrote(call)
        replay.close()


def _no_order(history: History, order: Order, replay: Replay, found: Found) -> None:
    rev = len(order.fillers) + history.beginning.rev + 1
    if not order.is_exhausted:
        why = f"no order of the writes was found within the budget; the furthest ends before {rev}"
        found.add("linear/undecided", why, (replay.maker(rev - 1),), history.ended_us)
        return
    if any(each.check in ("linear", "serializable") for each in found.verdicts()):
        return
    witnesses = [call for call in history.calls if _rev(call) >= rev]
    witnesses.sort(key=lambda call: (_rev(call), call.returned_us))
    why = f"no operation explains revision {rev} together with the reads at it"
    sides = (replay.maker(rev - 1), *[side(call) for call in witnesses[:1]])
    time_us = witnesses[0].returned_us if witnesses else history.ended_us
    found.add("linear/no-order", why, sides or (Side("the run", "nothing"),), time_us)


def _rev(call: Call) -> int:
    rev = call.result[0]
    return rev if isinstance(rev, int) else 0
