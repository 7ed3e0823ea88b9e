"""Every planted bug is found by its named check.

`--full` runs the same as `trine sim bugs --directed`, and `--slow` as `trine sim bugs --quick`.
"""

import os
import sys
from collections.abc import Callable, Mapping
from functools import cache
from pathlib import Path

import pytest
from attrs import evolve

from net.native import twins
from sim.batches.planted_gate import Hunt, hunts_of, row_of, run_gate, unexercised
from sim.batches.runner import Worth
from sim.batches.task import Found, Outcome
from sim.batches.trial import plan_for
from sim.check.guarantees import WORDS
from sim.check.verdict import CHECKS
from sim.environment.swapping import swapped
from sim.planted import BUGS, planted
from sim.planted.bug import Bug
from sim.planted.classes import BY_HAND, unearned


@pytest.mark.full
@pytest.mark.parametrize("directed_only", [True, pytest.param(False, marks=pytest.mark.slow)])
def test_every_planted_bug_is_caught_by_its_named_check(directed_only: bool) -> None:
    said: list[str] = []
    jobs = len(os.sched_getaffinity(0))
    worth = run_gate((), quick=True, jobs=jobs, say=said.append, directed_only=directed_only)
    assert worth is Worth.CLEAN, "\n".join(said)


def test_all_bugs_run_on_the_shipped_engine() -> None:
    engines = {bug.options.get("engine", "raft") for bug in BUGS.values()}
    assert engines == {"raft", "local"}


def test_a_name_of_an_earlier_release_finds_its_bug() -> None:
    assert BUGS["leader_reads_alone_by_raft"] is BUGS["leader_reads_alone"]
    assert "acknowledged_before_synced" in BUGS
    assert "revoke_keeps_keys_by_raft" not in BUGS


def test_a_directed_plan_is_tried_again_with_the_same_items_and_another_seed(bug: Bug) -> None:
    (hunt,) = hunts_of([bug], quick=True, directed_only=True)
    first = plan_for(hunt.task(0))
    hunt.take(Outcome(0, 1))
    assert plan_for(hunt.task(0)) == evolve(first, seed=first.seed + 1)


def test_every_check_has_a_bug_that_only_it_must_catch() -> None:
    assert not list(unexercised(list(BUGS.values())))
    assert {bug.check for bug in BUGS.values()} <= {*CHECKS, "fuzzer", "invariant"}


def test_a_class_of_verdict_that_no_bug_earns_is_a_fault() -> None:
    earned = set(WORDS) - set(BY_HAND)
    assert list(unearned(earned)) == []
    assert list(unearned(earned - {"watch/unique"})) == ["no planted bug causes watch/unique"]


def test_every_class_that_no_bug_earns_is_earned_by_a_history_by_hand() -> None:
    tests = (Path(__file__).parent / "check").glob("test_*.py")
    told = "".join(path.read_text() for path in tests)
    assert [klass for klass in BY_HAND if f'"{klass}"' not in told] == []


@pytest.mark.full
@pytest.mark.parametrize("name", BUGS)
def test_a_bug_is_gone_when_its_context_ends(name: str) -> None:
    twins.functions()  # The first bug of the native module would load it.
    spaces = _namespaces(len(sys.modules))
    before = _held(spaces)
    with planted(name):
        assert _held(spaces) != before
    assert _held(spaces) == before


@cache
def _namespaces(modules_loaded: int) -> list[Mapping[str, object]]:
    """Return where a bug may replace something: the product's modules and their classes."""
    found: list[Mapping[str, object]] = []
    for name, module in list(sys.modules.items()):
        if name.partition(".")[0] in ("core", "net", "server", "sim"):
            classes = (each for each in vars(module).values() if isinstance(each, type))
            found += [vars(module), *(vars(each) for each in classes if each.__module__ == name)]
    return found


def _held(spaces: list[Mapping[str, object]]) -> list[dict[str, object]]:
    return [each.copy() for each in spaces]


def test_an_unknown_bug_is_none() -> None:
    with pytest.raises(KeyError), planted("no such bug"):
        pass


def test_only_what_is_there_can_be_swapped() -> None:
    with (
        pytest.raises(AssertionError, match="has no nothing of its own"),
        swapped(Bug, "nothing", 1),
    ):
        pass


def _hunt(bug: Bug, *, directed: bool, caught: str = "", limit: int = 2) -> Hunt:
    hunt = Hunt(bug, 0, limit, directed=directed)
    while not hunt.is_over:
        found = (Found(caught, f"{caught}/x", "words"),) if caught else ()
        hunt.take(Outcome(0, hunt.start + hunt.tried, found=found))
    return hunt


@pytest.fixture
def bug() -> Bug:
    return next(bug for bug in BUGS.values() if bug.check == "watch")


def test_a_bug_that_nothing_catches_is_a_fault(bug: Bug) -> None:
    row, fault = row_of(
        bug, [_hunt(bug, directed=True, caught="watch"), _hunt(bug, directed=False)]
    )
    assert fault == f"{bug.name}: not found by watch within 2 seeds from 0; seen: watch/x"
    assert row[-1] == "MISSED"


def test_a_bug_that_another_check_catches_is_a_fault(bug: Bug) -> None:
    hunts = [_hunt(bug, directed=True, caught="watch"), _hunt(bug, directed=False, caught="linear")]
    assert row_of(bug, hunts)[1].endswith("within 2 seeds from 0; seen: watch/x, linear/x")


def test_a_directed_plan_that_shows_nothing_is_a_fault(bug: Bug) -> None:
    hunts = [_hunt(bug, directed=True), _hunt(bug, directed=False, caught="watch")]
    assert row_of(bug, hunts)[1] == f"{bug.name}: its directed plan causes nothing, not watch"


def test_a_caught_bug_has_a_row_that_says_how_fast(bug: Bug) -> None:
    caught: Callable[[], Hunt] = lambda: _hunt(bug, directed=False, caught="watch")  # noqa: E731
    row, fault = row_of(bug, [_hunt(bug, directed=True, caught="watch"), caught(), caught()])
    assert (row[3], row[4], row[-1], fault) == ("yes", "1 1 median 1", "ok", "")


def test_quick_is_one_start_and_whole_is_several(bug: Bug) -> None:
    assert [(h.start, h.limit, h.directed) for h in hunts_of([bug], quick=True)] == [
        (1, 8, True),
        (0, bug.budget * 3, False),
    ]
    assert len(hunts_of([bug], quick=False)) == 6


def test_the_page_of_planted_bugs_lists_them_all_as_they_are() -> None:
    page = Path(__file__).parents[2] / "docs" / "PLANTED.md"
    rows = [line[:-2].split(" | ") for line in page.read_text().splitlines() if line[:3] == "| `"]
    assert [(row[0].strip("| `"), *row[1:5]) for row in rows] == [
        (bug.name, bug.words, bug.check, str(bug.tier), str(bug.budget)) for bug in BUGS.values()
    ]
