"""The exhaustive search: today's rules pass it, and wrong rules fail with a shortest schedule."""

from itertools import permutations

import pytest
from click.testing import CliRunner

from sim.main import sim
from sim.search.calm import Calm
from sim.search.cluster import Cluster
from sim.search.explore import Bound, Search
from sim.search.first_rules import FirstShell
from sim.search.moves import Kind, Moves
from sim.search.scenarios import SCENARIOS
from sim.search.shell import Shell
from sim.search.starts import unfounded
from sim.search.states import Mirror
from sim.search.wording import failure_lines


@pytest.mark.full
@pytest.mark.parametrize("name", SCENARIOS)
def test_the_rules_hold_in_all_short_schedules(name: str) -> None:
    search = SCENARIOS[name].search(is_quick=True)
    failure = search.run()
    assert failure is None, "\n".join(failure_lines(search.cluster, failure))


@pytest.mark.slow
@pytest.mark.parametrize("name", SCENARIOS)
def test_the_rules_hold_up_to_the_bound(name: str) -> None:
    search = SCENARIOS[name].search()
    failure = search.run()
    assert failure is None, "\n".join(failure_lines(search.cluster, failure))


FAULTS_OF_THE_FIRST_RULES = {
    "late-greetings": [
        "1. the link of a and b breaks",
        "2. a greets b, and message 2 of the greeting is delayed",
        "3. a greets b: a and b are linked",
        "4. a appends a client's write, and sends its log to b: a applies up to 5",
        "BROKEN: b gives up a sound directory",
    ],
    "lost-majority": [
        "1. a starts in an empty directory",
        "2. b starts in an empty directory",
        "3. c misses its leader",
        "BROKEN: a commits and serves a second history, which lacks an acknowledged write",
    ],
    "recovered": [
        "1. the link of a and b breaks",
        "BROKEN: a leads, but a link, a name or a vote stays missing for a, b",
    ],
    "crash-loops": [
        "1. a restarts more often than it can remember",
        "BROKEN: a gives up a sound directory",
    ],
    "only-voter": [
        "1. a starts on a copy (6 entries, voters a)",
        "BROKEN: a commits and serves a second history, which lacks an acknowledged write",
    ],
}


@pytest.mark.parametrize("name", FAULTS_OF_THE_FIRST_RULES)
def test_the_rules_of_the_earlier_release_fail_with_their_shortest_schedule(name: str) -> None:
    search = SCENARIOS[name].search(FirstShell, is_quick=True)
    failure = search.run()
    assert failure is not None
    *steps, last = (each.strip() for each in failure_lines(search.cluster, failure))
    numbered = [each for each in steps if each[0].isdigit()]
    assert [*numbered, last.rpartition(" (")[0]] == FAULTS_OF_THE_FIRST_RULES[name]


def test_symmetry_and_budgets_skip_no_state_of_a_plain_enumeration() -> None:
    budgets = {Kind.GREETING: 2, Kind.DELAY: 1, Kind.TIMEOUT: 1}
    cluster = Cluster(Shell())
    start, moves = unfounded(cluster, 3), Moves(cluster, Calm(cluster))
    level, reached = [(start, budgets)], {start}
    for _ in range(2):
        level = [
            (act(world), left | {kind: left[kind] - 1})
            for world, left in level
            for kind in left
            for act in (moves.of[kind](world) if left[kind] else ())
        ]
        reached |= {world for world, _ in level}
    mirrors = [Mirror((0, *each)) for each in permutations((1, 2, 3))]
    classes = {frozenset(mirror(world) for mirror in mirrors) for world in reached}

    search = Search(cluster, start, Bound(2, budgets))
    assert (search.run(), search.states) == (None, len(classes))
    assert len(classes) < len(reached) / 4


def test_the_command_prints_bound_states_and_outcome() -> None:
    result = CliRunner().invoke(sim, ["search", "--quick", "two"])
    bound, states, outcome = result.stdout.splitlines()
    assert bound.startswith("two: from 2 settled, up to 3 steps (lost disks 1, copies 1, ")
    assert " states in " in states
    assert (result.exit_code, outcome.endswith(": all guarantees hold")) == (0, True)


def test_the_command_fails_for_planted_rules_and_refuses_an_unknown_scenario() -> None:
    planted = CliRunner().invoke(sim, ["search", "--plant", "0.1.1", "crash-loops"])
    assert (planted.exit_code, "BROKEN: " in planted.stdout) == (1, True)
    unknown = CliRunner().invoke(sim, ["search", "nine"])
    assert unknown.exit_code == 2
    assert unknown.stderr.startswith("trine sim search: unknown scenario 'nine'; known: ")
