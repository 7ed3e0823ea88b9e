"""Each check of the search finds a planted bug, and each of its exceptions is needed."""

import pytest
from click.testing import CliRunner

from core.cluster import conduct, incarnations, strangers
from core.cluster.conduct import Doubt, doubt_after
from core.cluster.incarnations import Claim
from core.cluster.strangers import Stranger, doubt_from
from sim.environment.swapping import swapped
from sim.main import sim
from sim.search import checks, shell
from sim.search.checks import Guarantee
from sim.search.clauses import clauses
from sim.search.scenarios import SCENARIOS
from sim.search.second_rules import SecondShell
from sim.search.states import Excuse

pytestmark = pytest.mark.full


def broken(scenario: str) -> tuple[Guarantee, int] | None:
    """Return the guarantee that a scenario breaks first, and after how many steps."""
    failure = SCENARIOS[scenario].search().run()
    return failure and (failure.error.guarantee, len(failure.acts))


@pytest.mark.parametrize(
    ("clause", "scenario", "guarantee", "steps"),
    [
        ("_is_old_copy: and claim.is_sole_voter", "late-greetings", Guarantee.SOUND_STAYS, 2),
        ("_has_gone_on_without: and claim.term", "two", Guarantee.SOUND_SERVES, 2),
        ("must_ask: if own.is_sole_voter", "only-voter-asks", Guarantee.ONE_HISTORY, 2),
        ("judge: if _is_old_copy", "lost-write", Guarantee.ONE_HISTORY, 4),
        ("_is_old_copy: or view.own.accepts_copies", "all-copies", Guarantee.HEALS, 0),
        ("applicant: if verdict in", "restore", Guarantee.HEALS, 1),
    ],
)
def test_the_rules_fail_without_a_clause(
    clause: str, scenario: str, guarantee: Guarantee, steps: int
) -> None:
    with next(each for each in clauses() if each.name.startswith(clause)).removed():
        assert broken(scenario) == (guarantee, steps)


def test_a_history_with_writes_that_gives_way_loses_their_last_holder() -> None:
    def always(*_: object) -> bool:
        return True

    with swapped(incarnations, "gives_way", always), swapped(conduct, "gives_way", always):
        assert broken("lost-write") == (Guarantee.LAST_HOLDER, 4)


@pytest.mark.parametrize(
    ("scenario", "guarantee", "steps"),
    [
        ("after-a-restore", Guarantee.HEALS, 1),
        ("after-a-recovery", Guarantee.HEALS, 1),
        ("after-growth", Guarantee.HEALS, 1),
        ("founders-gone", Guarantee.HEALS, 1),
        ("unlisted-holder", Guarantee.HEALS, 1),
        ("new-address", Guarantee.ONE_HISTORY, 1),
        ("one-to-three", Guarantee.ONE_HISTORY, 0),
        ("first-member", Guarantee.LAST_HOLDER, 4),
    ],
)
def test_the_rules_that_put_ids_first_fail(scenario: str, guarantee: Guarantee, steps: int) -> None:
    failure = SCENARIOS[scenario].search(SecondShell).run()
    assert failure is not None
    assert (failure.error.guarantee, len(failure.acts)) == (guarantee, steps)


def test_an_empty_cluster_that_ignores_a_stranger_serves_an_empty_store() -> None:
    def deaf(before: Doubt, own: Claim, stranger: Stranger) -> Doubt:
        return Doubt.BESIDE if own.has_history else doubt_from(before, own, stranger)

    with swapped(shell, "doubt_from", deaf):
        assert broken("one-to-three") == (Guarantee.NO_EMPTY_STORE, 1)


def test_a_first_member_that_stops_for_any_cluster_takes_its_writes_out_of_service() -> None:
    with swapped(strangers, "doubt_of_first_member", lambda *_: Doubt.FORKED):
        assert broken("one-to-three") == (Guarantee.WRITES_SERVED, 1)


def test_a_fork_without_a_doubt_goes_unnoticed() -> None:
    def silent(*arguments):  # type: ignore[no-untyped-def]  # those of doubt_after
        doubt = doubt_after(*arguments)
        return Doubt.NONE if doubt is Doubt.FORKED else doubt

    with swapped(shell, "doubt_after", silent):
        assert broken("lost-write") == (Guarantee.NOTICED, 3)


@pytest.mark.parametrize(
    ("excuse", "scenario", "steps"),
    [
        (Excuse.UNSEEN_COPY, "lost-write", 3),
        pytest.param(Excuse.UNSEEN_FOUNDER, "founding-twice", 4, marks=pytest.mark.slow),
        (Excuse.UNREACHED_BY_SOLE_VOTER, "only-voter-asks", 2),
        (Excuse.UNREACHED_BY_FOUNDER, "lost-majority", 3),
    ],
)
def test_each_exception_is_needed(excuse: Excuse, scenario: str, steps: int) -> None:
    whole = vars(checks)["_excuse"]
    with swapped(checks, "_excuse", lambda *of: None if whole(*of) is excuse else whole(*of)):
        assert broken(scenario) == (Guarantee.ONE_HISTORY, steps)


@pytest.mark.slow
def test_the_command_says_which_clauses_a_scenario_needs() -> None:
    result = CliRunner().invoke(sim, ["search", "--plant", "clauses", "--quick", "two"])
    needed, _, others = result.stdout.partition("clauses that decide")
    assert result.exit_code == 0
    assert "_has_gone_on_without: and claim.term > own.term\n        after 2 steps" in needed
    assert "judge: if claim is None" in others
