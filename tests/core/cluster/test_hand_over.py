"""A member that avoids leading hands leadership on, and voters that all do so come to rest."""

from itertools import pairwise
from types import SimpleNamespace

import pytest

from core.cluster.hand_over import AVOID_AGAIN_MS_MAX, HAND_OVER_AGAIN_MS, HandOver
from core.events.inputs import Deposed, Elected, Ticked
from core.model.settings import NodeConfig
from core.mvcc.state import State
from core.node import Node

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


def elected_after(previous: int, able: list[int], monkeypatch: pytest.MonkeyPatch) -> HandOver:
    """Return the `HandOver` of a member that avoids leading, and was elected at `HOUR_MS`."""
    node = Node(State(), NodeConfig(1, 7, 1 << 30, 1 << 20, 1 << 20, 60_000, avoids_leading=True))
    monkeypatch.setattr(type(node.membership), "voters_in_sync", lambda *_: able)
    for given in (Ticked(HOUR_MS), Deposed(1, previous), Deposed(2, 0), Elected(2)):
        node.step(given)
    return node.hand_over


def test_it_does_not_hand_back_to_a_leader_that_may_be_stopping(monkeypatch) -> None:
    able = [2]
    own = elected_after(2, able, monkeypatch)
    assert own.transfers(None, HOUR_MS + 50) == []
    able.append(3)
    assert own.transfers(None, HOUR_MS + 5_000) == [(3,)]
    again = {own.transfers(None, HOUR_MS + each)[0] for each in (6_000, 8_000)}
    assert again == {(2,), (3,)}


def test_it_hands_back_if_no_other_voter_catches_up(monkeypatch) -> None:
    own = elected_after(2, [2], monkeypatch)
    assert own.transfers(None, HOUR_MS + HAND_OVER_AGAIN_MS) == [(2,)]
