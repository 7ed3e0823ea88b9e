"""The checks without an order accuse no correct history, and find losses among many timeouts."""

from random import Random

import pytest
from hypothesis import given, settings

from sim.check import check
from sim.check.by_key import by_key
from sim.check.guarantees import Found
from sim.generation.generate import make_plan
from sim.histories.history import NEVER_US, Call, History
from sim.histories.ops import (
    Compare,
    Delete,
    DeleteDone,
    Kv,
    Put,
    PutDone,
    Range,
    RangeDone,
    Txn,
    TxnDone,
    Unknown,
)
from sim.workloads.catalogue import WORKLOADS
from tests.support.long_histories import long_history
from tests.support.single_copy import play
from tests.support.small_histories import Made, brute, histories


def proofs(history: History) -> list[str]:
    by_key(history, found := Found())
    return [f"{each.klass}: {each.why}" for each in found.verdicts()]


@settings(max_examples=300, deadline=None)
@given(histories())
def test_only_a_history_without_any_order_is_accused(made: Made) -> None:
    assert not (proofs(made.bare()) and brute(made.calls))


@pytest.mark.parametrize("seed", range(4))
def test_a_long_history_with_many_timeouts_is_not_accused(seed: int) -> None:
    assert proofs(long_history(seed, 1000, unknown=0.3)) == []


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("workload", sorted(WORKLOADS))
def test_no_workload_on_a_perfect_copy_is_accused(workload: str, seed: int) -> None:
    plan = make_plan(seed, {"workload": workload})
    assert proofs(play(plan, lost=15, refused=5, breaks_ms=3000).history) == []


def among_timeouts(count: int, *steps: tuple) -> History:
    """Return calls in a row, behind writes of other keys that timed out and made revisions."""
    chance = Random(count)
    others = [chance.choice((Put(f"u{n}", "x", n % 2), Delete(f"u{n - 1}"))) for n in range(count)]
    calls = [Call(n, n, 0, op, n, NEVER_US, Unknown("deadline")) for n, op in enumerate(others)]
    for n, (op, result) in enumerate(steps, count):
        calls.append(Call(n, n, 0, op, 10 * n, 10 * n + 5, result))
    return History(calls=calls, ended_us=10 * len(calls))


def read(rev: int, *kvs: Kv, end: str = "") -> tuple:
    return Range("k", end), RangeDone(rev, kvs, len(kvs))


FIRST, SECOND = (Put("k", "a"), PutDone(20)), (Put("k", "b"), PutDone(30))
A, B = Kv("k", "a", 20, 20, 1), Kv("k", "b", 20, 30, 2)
VACANT = Txn((Compare("k", "create", "=", 0),), ())
LOSSES = {
    "a read lacks it": (FIRST, read(40)),
    "a list lacks it": (FIRST, read(40, end="l")),
    "a count lacks it": (FIRST, (Range("k", "l", count_only=True), RangeDone(40, (), 0))),
    "a read of the past lacks it": (FIRST, (Range("k", rev=25), RangeDone(40, (), 0))),
    "the old value is back": (FIRST, SECOND, read(40, A)),
    "the next put creates the key": (FIRST, SECOND, read(40, Kv("k", "b", 30, 30, 1))),
    "the version does not count it": (FIRST, SECOND, read(40, B._replace(version=1))),
    "a put finds nothing before it": (FIRST, (Put("k", "b", prev_kv=True), PutDone(30))),
    "a deletion finds nothing": (FIRST, (Delete("k"), DeleteDone(30, 0))),
    "a comparison finds nothing": (FIRST, (VACANT, TxnDone(30, True, ()))),
    "a deleted key is back": (FIRST, (Delete("k"), DeleteDone(30, 1)), read(40, A)),
    "a transaction's put": ((Txn((), (FIRST[0],)), TxnDone(20, True, (FIRST[1],))), read(40)),
}


@pytest.mark.parametrize("loss", LOSSES)
def test_a_loss_is_found_behind_timeouts(loss: str) -> None:
    found = check(among_timeouts(80, *LOSSES[loss]))
    assert [each.klass for each in found] == ["durability/lost-write"]


@pytest.mark.full
def test_thousands_of_timeouts_hide_no_loss_and_accuse_no_correct_history() -> None:
    assert [v.klass for v in check(among_timeouts(2000, FIRST, read(40)))] == [
        "durability/lost-write"
    ]
    assert check(among_timeouts(2000, FIRST, SECOND, read(40, B))) == []


def test_a_cluster_that_went_back_is_found_behind_timeouts() -> None:
    history = among_timeouts(80, FIRST, SECOND, read(25, A))
    assert [each.klass for each in check(history)] == ["linear/stale-read"]
