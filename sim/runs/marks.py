"""Coverage marks: situations that a batch of seeds must reach, or it has not tested them.

A mark has a name, a description, and the invariants that are at stake in the situation. `marks_of`
derives most marks from the history in one pass; the world counts the others while it runs
(`World.mark`). Marks report coverage; they are no verdicts.
"""

from bisect import bisect
from collections import Counter
from collections.abc import Iterator, Mapping
from itertools import pairwise
from typing import Final, NamedTuple

from sim.histories.history import NEVER_US, Call, Expire, History, Seen, Watcher
from sim.histories.ops import (
    CompactDone,
    Delete,
    DeleteDone,
    Failed,
    GrantDone,
    KeepAliveDone,
    LeasesDone,
    Op,
    Put,
    PutDone,
    Range,
    RangeDone,
    RevokeDone,
    TimeToLiveDone,
    Txn,
    TxnDone,
    TxnResult,
    Unknown,
)
from sim.plans.fault_kinds import (
    ELECTION_FAULTS,
    FAULT_KINDS,
    LINK_FAULTS,
    OPERATOR_FAULTS,
    OPERATOR_FILES,
    ROLE_FAULTS,
    SCENARIO_FAULTS,
    WHOLE_MEMBER_FAULTS,
)
from sim.plans.plan import RAFT_ENGINES
from sim.runs.run import Run


class Mark(NamedTuple):
    """A situation that a batch must reach. With `tier` 2 only whole members can reach it."""

    name: str
    words: str
    invariants: tuple[str, ...] = ()
    tier: int = 1


_CALLS: Final = (
    Mark("unknown outcome", "a client did not learn the outcome of an operation"),
    Mark("unknown, seen applied", "an operation of unknown outcome is in the log",
         ("INV-REPLY-AFTER-COMMIT",)),
    Mark("unknown, never applied", "an operation of unknown outcome is not in the log"),
    Mark("refused", "an error that guarantees that nothing was applied"),
    Mark("answered across a change of term",
         "an operation began in one term and was answered in another",
         ("INV-REPLY-AFTER-COMMIT",)),
    Mark("read, linearizable", "a read that must see all writes acknowledged before it"),
    Mark("read, serializable", "a read of one member's own state"),
    Mark("read, stale", "a serializable read behind a revision acknowledged before it began"),
    Mark("read of the past", "a read at an old revision was answered", ("INV-INDEX-ORDER",)),
    Mark("read of the compacted", "a read below the compact revision was refused"),
    Mark("read of the future", "a read beyond the head was refused"),
    Mark("page of a longer list", "a limited read left something out"),
    Mark("range stream", "a read was answered in chunks"),
    Mark("refused for space", "a quota or a disk was full", ("INV-QUOTA",)),
    Mark("then", "comparisons held"),
    Mark("else", "comparisons did not hold"),
    Mark("nested transaction", "a transaction inside a transaction was answered"),
    Mark("refused transaction", "an error inside a transaction: none of it was applied",
         ("INV-TXN-ATOMIC",)),
    Mark("many changes in one revision", "a transaction or range deletion changed several keys",
         ("INV-REV-DENSE", "INV-WATCH-ATOMIC", "INV-CHANGE-DENSE")),
    Mark("deletion of nothing", "a deletion found no key: no revision", ("INV-REV-DENSE",)),
    Mark("second generation", "a deleted key was put again", ("INV-INDEX-ORDER",)),
    Mark("compaction", "a compaction was acknowledged", ("INV-COMPACT-KEEPS-LATEST",)),
    Mark("compaction refused", "at a revision already compacted, or not yet reached"),
    Mark("grant", "a lease was granted"),
    Mark("keepalive", "a lease was renewed", ("INV-LEASE-NOT-EARLY",)),
    Mark("keepalive of a gone lease", "the answer was a TTL of 0"),
    Mark("revoke", "a lease was revoked", ("INV-LEASE-KEYS",)),
    Mark("question about a gone lease", "the answer was a TTL of -1"),
    Mark("leases listed", "the list of leases held one"),
    Mark("misshapen or oversized refused", "a request was refused before it was proposed"),
)  # fmt: skip

_WATCHES: Final = (
    Mark("watch resumed", "a watch began in the past", ("INV-WATCH-RESUMABLE",)),
    Mark("watch of the future", "a watch began at a revision not yet reached"),
    Mark("watch cancelled as compacted", "it began below the compact revision"),
    Mark("watch across a compaction", "a compaction was acknowledged while it was open",
         ("INV-WATCH-RELIABLE",)),
    Mark("watch stream lost", "a member ended or a link broke under a watch"),
    Mark("progress", "a progress notification came", ("INV-WATCH-BOOKMARKABLE",)),
    Mark("fragment", "a response said that more of its revision follows", ("INV-WATCH-ATOMIC",)),
    Mark("many revisions in one response", "an unsynced watcher caught up",
         ("INV-WATCH-ORDERED", "INV-WATCH-UNIQUE")),
    Mark("watch cancelled beside others", "a client cancelled one watch of a shared stream"),
    Mark("watch refused", "its range was empty, or its id was in use"),
    Mark("previous record", "an event carried the record it replaced"),
    Mark("filtered watch", "a watch with filters saw events", ("INV-WATCH-FILTER",)),
)  # fmt: skip

_LOG: Final = (
    Mark("several terms", "the log has entries of more than one leader",
         ("INV-APPLY-ONCE", "INV-CODEC-EXACT")),
    Mark("lease expired", "a lease was not renewed in time and expired", ("INV-LEASE-NOT-EARLY",)),
    Mark("lease granted again", "the id of a revoked lease was granted"),
    Mark("lease expired with keys", "an expired lease deleted its keys", ("INV-LEASE-KEYS",)),
    Mark("expiry after an election", "a lease expired in a later term than its grant's",
         ("INV-LEASE-NOT-EARLY",)),
)  # fmt: skip

_WORLD: Final = (
    Mark("election", "a member became leader", ("INV-LEADER-COMPLETE",)),
    Mark("log cut", "a member dropped log entries that its store contains",
         ("INV-LOG-COVERS-STATE",)),
    Mark("snapshot installed", "a member installed a snapshot of another member",
         ("INV-LOADED-ONCE", "INV-SNAPSHOT-STAGED", "INV-APPLY-ONCE")),
    Mark("conflict truncated", "a follower truncated entries that the leader's log does not have",
         ("INV-JOURNAL-CONTIGUOUS",)),
    Mark("stream ended without a leader", "a watch that requires a leader ended without one"),
    Mark("ended at persist.before", "a member died just before it wrote its journal"),
    Mark("ended at persist.after", "a member died just after it wrote its journal",
         ("INV-REPLY-AFTER-PERSIST",)),
    Mark("ended at send.before", "a member died just before a message left",
         ("INV-SEND-AFTER-PERSIST",)),
    Mark("ended at apply.before", "a member died just before it applied a pack"),
    Mark("ended at answer.after", "a member died just after it answered",
         ("INV-REPLY-AFTER-COMMIT",)),
    Mark("ended at store.before", "a member died just before it wrote its store",
         ("INV-STORE-FORWARD", "INV-CHANGE-DENSE")),
)  # fmt: skip
"""Counted by the world while it runs."""

_DISKS: Final = tuple(
    Mark(f"disk met {name}", words, invariants, tier=2)
    for name, words, invariants in (
        ("read error", "a read of a file failed", ()),
        ("write error", "a write to a file failed", ()),
        ("sync error", "a sync of a file or directory failed", ("INV-REPLY-AFTER-PERSIST",)),
        ("full", "a write failed because the disk was full", ()),
        ("unsynced writes", "the machine lost power with unsynced writes",
         ("INV-REPLY-AFTER-PERSIST", "INV-LOG-COVERS-STATE")),
        ("unsynced names", "the machine lost power with unsynced directory changes",
         ("INV-SNAPSHOT-STAGED", "INV-JOURNAL-CONTIGUOUS")),
    )
)  # fmt: skip
"""Disk faults that an operation of a member ran into."""

_WHOLE_ONLY: Final = ("live_rot", "journal_damaged", "stop")
_FILES_ONLY: Final = ("bit_rot", "truncate", *(kind.name for kind in WHOLE_MEMBER_FAULTS))
"""Faults that need files, which tier 1 does not have."""

_FAULTS: Final = tuple(
    Mark(f"fault {kind.name}", kind.meaning, tier=2 if kind.name in _FILES_ONLY else 1)
    for kind in (*FAULT_KINDS, *WHOLE_MEMBER_FAULTS)
    if kind.drawn and kind.by == "world"
)

_MEMBERS: Final = (
    Mark("membership changed", "a member joined, left, or was given another role",
         ("INV-CHANGE-FITS",)),
    Mark("member promoted", "a learner became a voter", ("INV-CHANGE-FITS",)),
    Mark("member demoted", "a voter became a stand-by or a spare", ("INV-CHANGE-FITS",)),
    *(Mark(f"fault {kind.name}", kind.meaning) for kind in (*ROLE_FAULTS, ELECTION_FAULTS[0])),
    *(
        Mark(f"fault {kind.name}", kind.meaning, tier=2 if kind.name in _WHOLE_ONLY else 1)
        for kind in (*LINK_FAULTS, *SCENARIO_FAULTS)
    ),
    Mark("member whole again", "a member that lost its disk has its log and vote again",
         ("INV-INCARNATION-COUNTED",)),
    *(
        Mark(f"fault {kind.name}", kind.meaning, tier=2 if kind.name in OPERATOR_FILES else 1)
        for kind in OPERATOR_FAULTS
        if kind.drawn
    ),
)  # fmt: skip
"""Marks that only engines with membership changes can reach."""

MARKS: Final[Mapping[str, Mark]] = {
    mark.name: mark for mark in (*_CALLS, *_WATCHES, *_LOG, *_WORLD, *_DISKS, *_FAULTS, *_MEMBERS)
}


_CONNECTED: Final = ("fault noise",)
"""Marks that engines which connect their members by streams never reach."""


def expected(tier: int, engine: str = "") -> tuple[str, ...]:
    """Return the marks that a batch must reach in a tier.

    `engine` names the only engine, if just one is run.
    """
    never: tuple[str, ...] = ()
    if engine:
        fixed = tuple(mark.name for mark in _MEMBERS)
        never = _CONNECTED if engine in RAFT_ENGINES else fixed
    marks = (mark for mark in MARKS.values() if mark.tier <= tier)
    return tuple(mark.name for mark in marks if mark.name not in never)


def marks_of(run: Run) -> dict[str, int]:
    """Return how often a run reached each mark, in order of names.

    Marks that it did not reach are absent.
    """
    hits: Counter[str] = Counter(run.marks)
    history = run.history
    hits.update(_of_calls(history))
    compactions = [call for call in history.calls if isinstance(call.result, CompactDone)]
    for watcher in history.watchers:
        hits.update(_of_watcher(watcher, compactions))
    hits.update(_of_log(history))
    return {name: hits[name] for name in sorted(hits) if hits[name]}


def _of_calls(history: History) -> Iterator[str]:
    in_log = {logged.call for logged in history.log or () if logged.call is not None}
    elected_us = _changes_of_term(history)
    acknowledged = 0
    """The highest revision acknowledged so far, in order of invocation: a lower bound."""
    for call in history.calls:
        op, result = call.op, call.result
        if type(result) is Unknown:
            yield "unknown outcome"
            if history.log is not None and _is_write(op):
                yield "unknown, seen applied" if call.number in in_log else "unknown, never applied"
        elif type(result) is Failed:
            yield from _of_failure(op, result)
        else:
            yield from _of_answer(call, acknowledged)
            place = bisect(elected_us, call.invoked_us)
            if place < len(elected_us) and elected_us[place] < call.returned_us:
                yield "answered across a change of term"
            assert not isinstance(result, Unknown), "told apart above"
            if not _is_serializable(op):
                acknowledged = max(acknowledged, result.rev)


def _changes_of_term(history: History) -> list[int]:
    """Return the time at which the first entry of each new term was applied, in order."""
    log = history.log or ()
    return [after.time_us for before, after in pairwise(log) if before.term != after.term]


def _of_failure(op: Op, failed: Failed) -> Iterator[str]:
    yield "refused"
    if "compacted" in failed.text:
        yield "read of the compacted" if type(op) is Range else "compaction refused"
    elif "future revision" in failed.text:
        yield "read of the future" if type(op) is Range else "compaction refused"
    elif type(op) is Txn:
        yield "refused transaction"
    if "space exceeded" in failed.text:
        yield "refused for space"
    if "too large" in failed.text or "duplicate key" in failed.text:
        yield "misshapen or oversized refused"


def _of_answer(call: Call, acknowledged: int) -> Iterator[str]:
    op = call.op
    match call.result:
        case RangeDone() as result:
            assert type(op) is Range, "a read was answered"
            yield "read, serializable" if op.serializable else "read, linearizable"
            if op.serializable and not op.rev and result.rev < acknowledged:
                yield "read, stale"
            if 0 < op.rev < result.rev:
                yield "read of the past"
            if op.stream:
                yield "range stream"
            if result.more:
                yield "page of a longer list"
        case TxnDone() as result:
            yield "then" if result.succeeded else "else"
            yield from _of_results(result.results)
            if _changes(result.results) > 1:
                yield "many changes in one revision"
        case DeleteDone(deleted=deleted):
            if not deleted:
                yield "deletion of nothing"
            elif deleted > 1:
                yield "many changes in one revision"
        case CompactDone():
            yield "compaction"
        case GrantDone():
            yield "grant"
        case KeepAliveDone(ttl_s=ttl_s):
            yield "keepalive" if ttl_s > 0 else "keepalive of a gone lease"
        case RevokeDone():
            yield "revoke"
        case TimeToLiveDone(ttl_s=-1):
            yield "question about a gone lease"
        case LeasesDone(leases=leases) if leases:
            yield "leases listed"
        case _:
            pass


def _of_results(results: tuple[TxnResult, ...]) -> Iterator[str]:
    for result in results:
        if type(result) is TxnDone:
            yield "nested transaction"


def _changes(results: tuple[TxnResult, ...]) -> int:
    total = 0
    for result in results:
        match result:
            case PutDone():
                total += 1
            case DeleteDone(deleted=deleted):
                total += deleted
            case TxnDone(results=inner):
                total += _changes(inner)
            case RangeDone():
                pass
    return total


def _is_write(op: Op) -> bool:
    match op:
        case Put() | Delete():
            return True
        case Txn():
            return any(_is_write(each) for each in (*op.then, *op.orelse))
        case _:
            return False


def _is_serializable(op: Op) -> bool:
    return type(op) is Range and op.serializable


def _of_watcher(watcher: Watcher, compactions: list[Call]) -> Iterator[str]:
    spec = watcher.spec
    for seen in watcher.seen:
        if seen.kind == "created":
            if 0 < spec.rev <= seen.rev:
                yield "watch resumed"
            elif spec.rev > seen.rev:
                yield "watch of the future"
        elif seen.kind == "events":
            yield from _of_events(seen, is_filtered=bool(spec.filters))
        elif seen.kind == "progress":
            yield "progress"
        elif seen.kind == "canceled" and seen.compact_rev:
            yield "watch cancelled as compacted"
        elif seen.kind == "canceled" and watcher.stream is not None:
            yield "watch refused" if watcher.cancel is None else "watch cancelled beside others"
        elif seen.kind == "lost":
            yield "watch stream lost"
    end_us = watcher.seen[-1].time_us if watcher.seen else 0
    if any(
        watcher.opened_us < call.invoked_us and call.returned_us < end_us for call in compactions
    ):
        yield "watch across a compaction"


def _of_events(seen: Seen, *, is_filtered: bool) -> Iterator[str]:
    if is_filtered:
        yield "filtered watch"
    if seen.fragment:
        yield "fragment"
    if seen.events[0].kv.mod != seen.events[-1].kv.mod:
        yield "many revisions in one response"
    if any(event.prev is not None for event in seen.events):
        yield "previous record"


def _of_log(history: History) -> Iterator[str]:
    log = history.log or ()
    calls = {call.number: call for call in history.calls}
    granted: dict[int, int] = {}
    dead: set[str] = set()
    before, term = 1, 0
    for logged in log:
        what = logged.what
        if term and logged.term != term:
            yield "several terms"
        term = logged.term
        call = calls.get(logged.call) if logged.call is not None else None
        if call is not None and call.returned_us != NEVER_US and isinstance(call.result, GrantDone):
            if call.result.lease in granted:
                yield "lease granted again"
            granted[call.result.lease] = logged.term
        if isinstance(what, Expire):
            if what.lease in granted and granted.pop(what.lease) != logged.term:
                yield "expiry after an election"
            yield "lease expired"
            if logged.rev > before:
                yield "lease expired with keys"
        elif type(what) is Delete and logged.rev > before:
            dead.add(what.key)
        elif type(what) is Put and what.key in dead:
            dead.discard(what.key)
            yield "second generation"
        before = logged.rev
