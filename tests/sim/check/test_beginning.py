"""A history may begin at any revision: the end of a correct one is never accused."""

from random import Random

import pytest
from attrs import evolve

from sim.check import check
from sim.check.beginning import with_beginning
from sim.check.model import Model
from sim.generation.generate import make_plan
from sim.histories.history import NEVER_US, Call, History
from sim.histories.ops import Kv, Put, PutDone, Range, RangeDone, Unknown
from sim.workloads.catalogue import WORKLOADS
from tests.support.single_copy import play
from tests.support.small_histories import operation

ALL = Range("a", "\0")


def used(seed: int, *, reads_first: bool, timeouts: float = 0.0) -> History:
    """Return calls in a row on a store with keys and a past, which others write too."""
    chance = Random(seed)
    model, calls = Model(), list[Call]()
    model.apply(Put("A", "first"))
    for number in range(10):
        model.apply(operation(chance, number, compacts=True))
    for number in range(10, 22):
        op = ALL if reads_first and not calls else operation(chance, number, compacts=True)
        at_us = 10 * number
        if calls and chance.random() < timeouts:
            calls.append(Call(number, number, 0, op, at_us, NEVER_US, Unknown("deadline")))
            op = op if chance.random() < 0.5 else Put("A", "another client")
            model.apply(op)
        else:
            calls.append(Call(number, number, 0, op, at_us, at_us + 5, model.apply(op)))
    return History(calls=calls, ended_us=1000)


def classes(history: History) -> list[str]:
    return [each.klass for each in check(with_beginning(history)) if each.check != "liveness"]


@pytest.mark.parametrize("timeouts", [0, 0.2])
def test_a_correct_history_that_reads_its_keys_first_is_clean(timeouts: float) -> None:
    found = {seed: classes(used(seed, reads_first=True, timeouts=timeouts)) for seed in range(150)}
    assert {seed: each for seed, each in found.items() if each} == {}


@pytest.mark.parametrize("timeouts", [0, 0.2])
def test_any_correct_history_is_mostly_clean_and_else_undecided(timeouts: float) -> None:
    found = [classes(used(seed, reads_first=False, timeouts=timeouts)) for seed in range(150)]
    assert {klass for each in found for klass in each} <= {"linear/undecided"}
    assert found.count([]) > 110


@pytest.mark.parametrize("reads_first", [False, True])
def test_a_planted_loss_is_found(reads_first: bool) -> None:
    for seed in range(50):
        history = used(seed, reads_first=reads_first, timeouts=0.2)
        rev = 2 + max(rev for call in history.calls if isinstance(rev := call.result[0], int))
        history.calls += [
            Call(30, 30, 0, Put("a", "lost"), 500, 505, PutDone(rev + 20)),
            Call(31, 31, 0, Range("a"), 510, 515, RangeDone(rev + 20, (), 0)),
        ]
        assert set(classes(history)) & {"durability/lost-write", "linear/wrong-result"}, seed


@pytest.mark.parametrize("rev", [3, 1_002, 10**12])
def test_a_put_over_an_old_key_and_its_read_are_clean_at_any_revision(rev: int) -> None:
    calls = [
        Call(0, 0, 0, Put("k", "a"), 1, 2, PutDone(rev)),
        Call(1, 0, 0, Range("k"), 3, 4, RangeDone(rev, (Kv("k", "a", 2, rev, 2),), 1)),
    ]
    assert classes(History(calls=calls)) == []


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(2))
@pytest.mark.parametrize("workload", sorted(set(WORKLOADS) - {"bulk"}))
def test_the_second_half_of_a_perfect_copys_history_is_not_accused(workload: str, seed: int):
    whole = play(make_plan(seed, {"workload": workload}), lost=2, refused=5).history
    cut_us = whole.calls[len(whole.calls) // 2].invoked_us
    late = evolve(
        whole,
        calls=[
            call
            if call.invoked_us >= cut_us
            else call._replace(returned_us=NEVER_US, result=Unknown(""))
            for call in whole.calls
            if call.returned_us >= cut_us
        ],
        watchers=[each for each in whole.watchers if each.opened_us >= cut_us],
        log=None,
    )
    assert set(classes(late)) <= {"linear/undecided"}
