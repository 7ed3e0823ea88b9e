"""A member that avoids leading hands leadership on, and voters that all do so come to rest."""

from itertools import pairwise
from types import SimpleNamespace

import pytest

from core.cluster.hand_over import AVOID_AGAIN_MS_MAX, HandOver

HOUR_MS = 3_600_000


def changes_of_leader(voters: int, avoiding: set[int], until_ms: int) -> list[tuple[int, int]]:
    """Return (time, new leader) of each transfer, from member 1 as leader on."""

    def member(own: int) -> HandOver:
        others = [each for each in range(1, voters + 1) if each != own]
        membership = SimpleNamespace(voters_in_sync=lambda _: others)
        return HandOver(membership, avoids_leading=own in avoiding)

    members, leader, changes = {e: member(e) for e in range(1, voters + 1)}, 1, []
    for now_ms in range(HOUR_MS, HOUR_MS + until_ms, 500):
        for (leader,) in members[leader].transfers(None, now_ms):  # noqa: B020
            changes.append((now_ms - HOUR_MS, leader))
    return changes


def test_only_a_member_that_avoids_leading_hands_it_on() -> None:
    assert changes_of_leader(3, {2}, 60_000) == []
    assert changes_of_leader(3, {1}, 60_000) == [(0, 2)]


def test_two_that_avoid_it_do_not_keep_it_between_them() -> None:
    assert changes_of_leader(5, {1, 2}, 60_000) == [(0, 2), (500, 1), (1_000, 3)]


@pytest.mark.parametrize("voters", [2, 3, 5])
def test_voters_that_all_avoid_it_come_to_rest(voters: int) -> None:
    changes = changes_of_leader(voters, set(range(1, 6)), 4 * HOUR_MS)
    late = [time_ms for time_ms, _ in changes if time_ms > 3 * HOUR_MS]
    assert 0 < len(late) <= voters * HOUR_MS // AVOID_AGAIN_MS_MAX
    assert max(after - before for before, after in pairwise(late)) <= AVOID_AGAIN_MS_MAX


def test_it_leads_while_no_other_can_and_forgets_old_attempts() -> None:
    able: list[int] = []
    own = HandOver(SimpleNamespace(voters_in_sync=lambda _: able), avoids_leading=True)
    assert own.transfers(None, 0) == []
    able += [2, 3]
    assert [own.transfers(None, each) for each in (1, 1_000, 1_001)] == [[(2,)], [], [(3,)]]
    assert [own.transfers(None, HOUR_MS + each) for each in (0, 1_000)] == [[(2,)], [(3,)]]
