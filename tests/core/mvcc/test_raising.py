"""A restored state takes its revision from one entry of the log, before any key changes."""

from core.apply.machine import apply
from core.management.database import IN_USE, stored
from core.model.errors import FUTURE_REVISION
from core.model.operations import Compact, LeaseExpire, Put
from core.mvcc.loading import Facts, load
from core.mvcc.raising import AWAITED, awaits_revision
from core.mvcc.ranges import PageCounts


def restored(*, awaits: bool = True):
    facts = Facts(
        index=9, term=2, revision=3, compact_revision=3, change_count=1, chain_hash=0,
        leases=[(7, 60, 9)], alarms=(), members=(),
        auth=[IN_USE, stored(AWAITED)] if awaits else (),
    )  # fmt: skip
    return load(facts, [[(1, 2, 0, b"k", 2, 1, 0, 7, 0, b"v")]])[0]


def run(state, command):
    return apply(state, command, 10, 3, PageCounts()).answer


def test_only_the_first_proposal_raises_the_revision() -> None:
    state = restored()
    assert run(state, Compact(5_000)).revision == 5_000
    assert run(state, Compact(9_000)) == FUTURE_REVISION
    assert run(state, Put(b"k", b"w")).revision == 5_001
    assert (state.compact_revision, state.raised_to, awaits_revision(state)) == (
        5_000,
        5_000,
        False,
    )
    assert [each.mod for each in state.changes.between(0, 9_000)] == [5_001]


def test_no_other_state_compacts_at_a_future_revision() -> None:
    assert run(restored(awaits=False), Compact(5_000)) == FUTURE_REVISION


def test_a_lease_expires_only_after_the_raise() -> None:
    state, expiry = restored(), LeaseExpire(7, 3, 9)
    assert (run(state, expiry).revision, list(state.index.live)) == (3, [b"k"])
    run(state, Compact(5_000))
    assert (run(state, expiry).revision, list(state.index.live)) == (5_001, [])
