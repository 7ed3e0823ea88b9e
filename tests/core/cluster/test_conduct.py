"""What a member may do while it is unsure of its own data directory."""

import pytest

from core.cluster.conduct import Conduct, Doubt, doubt_after, posture_of
from core.cluster.incarnations import Claim, LocalView, Standing, Verdict


@pytest.mark.parametrize(
    ("conduct", "applied_index", "refuses"),
    [(Conduct.ASKS, 0, True), (Conduct.SERVES, 0, False), (Conduct.ASKS, 3, False)],
)
def test_a_founder_shows_no_empty_store_before_it_has_asked(
    conduct: Conduct, applied_index: int, refuses: bool
) -> None:
    own = Claim(1, (1,), standing=Standing.FOUNDING, last_index=3, applied_index=applied_index)
    assert posture_of(conduct, own, 0).refuses_clients == refuses


@pytest.mark.parametrize(
    ("term", "last_index", "doubt"),
    [(2, 10, Doubt.VOUCHED), (3, 9, Doubt.VOUCHED), (2, 9, Doubt.NONE), (1, 10, Doubt.NONE)],
)
def test_of_two_members_that_accept_copies_the_older_follows(
    term: int, last_index: int, doubt: Doubt
) -> None:
    own = Claim(1, (1,), standing=Standing.SETTLED, last_index=9, term=2, accepts_copies=True)
    other = own._replace(incarnation=2, term=term, last_index=last_index)
    view = LocalView({}, 9, own)
    assert doubt_after(Doubt.OUTDATED, view, other, Verdict.AGAIN, Verdict.COUNTS) is doubt


@pytest.mark.parametrize("is_remote", [False, True])
def test_a_lone_founder_shows_no_empty_store_while_it_waits_for_callers(is_remote: bool) -> None:
    own = Claim(1, (1,), standing=Standing.FOUNDING, last_index=1, is_sole_voter=True)
    posture = posture_of(Conduct.SERVES, own, 0, is_remote=is_remote)
    assert (posture.refuses_clients, posture.withholds) == (is_remote, False)
