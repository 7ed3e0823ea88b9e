"""Replays all writes in a given order on the model, and checks each result and its time.

A read with revision r belongs between write r and write r + 1; reads of one revision may have any
order. The pass keeps `bound`, the latest invocation so far: an operation that returned before it is
out of order. It also remembers the operation that set the bound, as the other side of the conflict.

    sort_calls   sorts the calls: reads by revision, writes, errors, unknown outcomes
    Replay       the pass; its caller chooses the next write
"""

from collections import defaultdict
from typing import Final

from attrs import define, field

from sim.check import shape
from sim.check.by_revision import up_to
from sim.check.equivalence import is_equivalent
from sim.check.guarantees import Found
from sim.check.model import Model, in_form, writes
from sim.check.verdict import Side
from sim.check.wording import side
from sim.histories.history import NEVER_US, Call, History
from sim.histories.ops import (
    PLAIN_RANGE,
    DeleteDone,
    Failed,
    GrantDone,
    Kv,
    PutDone,
    Range,
    RangeDone,
    Result,
    Revoke,
    RevokeDone,
    TxnDone,
    Unknown,
)
from sim.histories.wording import held, told

PLAIN_GET: Final = (False, False, *PLAIN_RANGE)
"""The last fields of a read that returns whole versions in order of keys."""
BEGINNING: Final = Side("the beginning of the run", "an empty store at revision 1")


@define
class Calls:
    """The calls of a history, sorted by what their results show."""

    reads: defaultdict[int, list[Call]] = field(factory=lambda: defaultdict[int, list[Call]](list))
    """By the revision in the header: all calls with a result that wrote nothing."""
    writes: dict[int, Call] = field(factory=dict[int, Call])
    """By revision: the acknowledged operation that made it, if it is not in a log."""
    early: dict[int, list[Call]] = field(factory=dict[int, list[Call]])
    """By revision: reads that failed because the next revision did not exist yet."""
    unknown: list[Call] = field(factory=list[Call])
    """Calls of unknown outcome that may have written."""
    revokes: dict[int, list[Call]] = field(factory=dict[int, list[Call]])
    """By the revision in the header: acknowledged revokes. Their results do not show whether they
    wrote."""
    rest: list[Call] = field(factory=list[Call])
    """Other results, of leases, compactions and administration."""
    doubles: list[tuple[Call, Call]] = field(factory=list[tuple[Call, Call]])
    """Pairs of writes that got the same revision."""


def sort_calls(history: History, logged: frozenset[int | None]) -> Calls:
    """Sort all calls. Those in the log are left out, except reads and errors."""
    calls = Calls()
    reads = calls.reads
    for call in history.calls:
        result = call[6]
        kind = type(result)
        if kind is RangeDone:
            reads[result[0]].append(call)  # type: ignore[index]  # The first field is `rev`.
        elif call[0] in logged:
            continue
        elif kind is PutDone and result[0] not in calls.writes:
            calls.writes[result[0]] = call  # type: ignore[index]  # The first field is `rev`.
        elif kind is PutDone or kind is DeleteDone or kind is TxnDone:
            _sort_write(calls, call)
        elif kind is Failed:
            op = call.op
            if call[6][0] == shape.FUTURE and isinstance(op, Range) and not op.serializable:
                calls.early.setdefault(op.rev - 1, []).append(call)
        elif type(result) is RevokeDone:
            calls.revokes.setdefault(result.rev, []).append(call)
        elif kind is not Unknown:
            calls.rest.append(call)
        elif not shape.is_read(call.op):
            calls.unknown.append(call)
    return calls


def _sort_write(calls: Calls, call: Call) -> None:
    op, result = call.op, call.result
    assert isinstance(result, PutDone | DeleteDone | TxnDone)
    if not writes(op, result):
        calls.reads[result.rev].append(call)
    elif result.rev in calls.writes:
        calls.doubles.append((calls.writes[result.rev], call))
    else:
        calls.writes[result.rev] = call


class Replay:
    """A pass over one order of writes."""

    def __init__(self, calls: Calls, found: Found, model: Model) -> None:
        self.model = model
        self.calls = calls
        self.found = found
        self.writers: list[Call | None] = up_to(model.rev, None)
        self.low: list[int] = up_to(model.rev, 0)
        self.bound_us = 0
        self.raiser: Call | None = None
        self.asked_us = 0
        """The latest invocation of all writes up to the newest revision.

        Serializable reads are checked against this bound only. A stale linearizable read raises the
        other bound, and would otherwise make later serializable reads look too early.
        """
        self.asker: Call | None = None
        self.also: defaultdict[int, list[Call]] = defaultdict(list)
        """By revision: operations in the log that wrote nothing. Their results are already
        checked."""

    def wrote(self, call: Call | None) -> None:
        """Record that this call made the model's newest revision."""
        if call is not None:
            if call[4] > self.asked_us:
                self.asked_us = call[4]
                self.asker = call
            if call[4] > self.bound_us:
                self.bound_us = call[4]
                self.raiser = call
            elif self.bound_us > call[5]:
                self._late(call)
        self.writers.append(call)
        self.low.append(self.asked_us)

    def close(self) -> None:
        """Check all reads of the newest revision. Call it before the next write."""
        rev = self.model.rev
        if rev in self.calls.revokes:
            self._revoked(self.calls.revokes[rev])
        group = self.calls.reads.pop(rev, None)
        also = self.also.pop(rev, None)
        early = self.calls.early.get(rev)
        if group is None and also is None and early is None:
            return
        read, live = self.model.read_any, self.model.live
        base = top = self.bound_us
        asked_us = self.asked_us
        raiser = self.raiser
        for call in group or ():
            _, _, _, op, invoked_us, returned_us, result = call
            if type(op) is Range:
                key, is_stale = op[0], op[4]
                if op[1] or op[2] or op[5:] != PLAIN_GET:
                    is_right = result == read(op)
                elif key in live:
                    is_right = result == (rev, (live[key],), 1, False)
                else:
                    is_right = result == (rev, (), 0, False)
                if not is_right:
                    self.differs(call, read(op))
            else:
                is_stale = shape.is_serializable(op)
                expected = answer_now(self.model, call)
                if expected != result:
                    self.differs(call, expected)
            if is_stale:
                if asked_us > returned_us:
                    self._late(call)
            elif base > returned_us:
                self._late(call)
            elif invoked_us > top:
                top = invoked_us
                raiser = call
        for call in also or ():
            if base > call[5]:
                self._late(call)
            elif call[4] > top:
                top = call[4]
                raiser = call
        for call in early or ():
            if call[4] > top:
                top = call[4]
                raiser = call
        self.bound_us = top
        self.raiser = raiser

    def end(self) -> None:
        """Check the reads of the last revision. Report reads of revisions that never existed."""
        self.close()
        head = self.model.rev
        for rev in sorted(self.calls.reads):
            for call in self.calls.reads[rev]:
                check = "serializable" if shape.is_serializable(call.op) else "linear"
                why = f"revision {rev} never existed; the newest is {head}"
                klass = f"{check}/no-such-revision"
                self.found.add(klass, why, (self.maker(head), side(call)), call.returned_us)

    def _revoked(self, calls: list[Call]) -> None:
        """Check that a revoked lease has no keys left at the revision of the revoke."""
        for call in calls:
            assert isinstance(call.op, Revoke), "only revokes are here"
            lease = call.op.lease
            left = self.model.keys_of(lease)
            if left:
                kv = self.model.live[left[0]]
                why = f"lease {lease} was revoked, but its key remained: {held(kv)}"
                sides = (self.maker(kv.mod), side(call))
                self.found.add("lease/keys-stay", why, sides, call.returned_us)

    def maker(self, rev: int) -> Side:
        """Return the operation that made a revision."""
        call = self.writers[rev] if rev < len(self.writers) else None
        if call is not None:
            return side(call)
        return BEGINNING if rev < 2 else Side(f"revision {rev}", "no client's operation known")

    def fits(self) -> bool:
        """Whether all results at the newest revision are correct. Times are not checked."""
        model, rev = self.model, self.model.rev
        for call in self.calls.revokes.get(rev, ()):
            if isinstance(call.op, Revoke) and model.keys_of(call.op.lease):
                return False
        return all(agrees(model, call) for call in self.calls.reads.get(rev, ()))

    def differs(self, call: Call, expected: Result) -> None:
        """Report a result that differs from the model's, unless only its form does."""
        result = call.result
        if is_equivalent(call.op, expected, in_form(result)):
            return
        if isinstance(result, GrantDone) and isinstance(expected, GrantDone):
            asked = call.op
            if result.rev == expected.rev and result.ttl_s >= expected.ttl_s:
                self.model.leases[result.lease] = result.ttl_s
                if getattr(asked, "lease", 0) in (0, result.lease):
                    return
        check = "serializable" if shape.is_serializable(call.op) else "linear"
        klass = f"{check}/wrong-result"
        why = f"the correct result is: {told(expected)}"
        kv = _first_difference(expected, result)
        if kv is not None:
            why = f"{why}; the first difference is at {held(kv)}"
        maker = self.maker(kv.mod if kv is not None else self.model.rev)
        self.found.add(klass, why, (maker, side(call)), call.returned_us)

    def _late(self, call: Call) -> None:
        """Report an operation that returned before another began that must precede it."""
        is_stale = shape.is_serializable(call.op)
        raiser = self.asker if is_stale else self.raiser
        assert raiser is not None, "no operation set the bound"
        if is_stale:
            klass = "serializable/from-the-future"
            why = "the second returned before the first began, but saw its write"
            self.found.add(klass, why, (side(raiser), side(call)), call.returned_us)
        elif not _is_write(raiser):
            why = "the second began after the first had returned, but saw an older revision"
            time_us = min(raiser.returned_us, NEVER_US)
            self.found.add("linear/stale-read", why, (side(call), side(raiser)), time_us)
        elif _is_write(call):
            why = "the second began after the first had returned, but got no later revision"
            self.found.add("linear/write-order", why, (side(call), side(raiser)), raiser.invoked_us)
        else:
            why = "the second returned before the first began, but saw its write"
            klass = "linear/read-from-the-future"
            self.found.add(klass, why, (side(raiser), side(call)), call.returned_us)


def answer_now(model: Model, call: Call) -> Result:
    """Return the result that an operation without a write must get now. Ignores compactions."""
    if isinstance(call.op, Range):
        return model.read_any(call.op)
    rev, compacted = model.rev, model.compacted
    model.compacted = -1
    expected = model.apply(call.op)
    model.compacted = compacted
    if model.rev != rev:
        model.undo()
    return expected


def agrees(model: Model, call: Call) -> bool:
    """Whether the result of an operation without a write is correct now."""
    return is_equivalent(call.op, answer_now(model, call), in_form(call.result))


def _is_write(call: Call) -> bool:
    if isinstance(call.result, Unknown | RevokeDone):
        return not shape.is_read(call.op)
    return writes(call.op, call.result)


def _first_difference(expected: Result, result: Result) -> Kv | None:
    """Return the first key that the result lacks, or has in another version than expected."""
    if isinstance(expected, RangeDone) and isinstance(result, RangeDone):
        given = set(result.kvs)
        missing = [kv for kv in expected.kvs if kv not in given]
        return missing[0] if missing else next(iter(result.kvs), None)
    if isinstance(expected, TxnDone) and isinstance(result, TxnDone):
        for one, other in zip(expected.results, result.results, strict=False):
            kv = _first_difference(one, other)
            if kv is not None:
                return kv
    return None
