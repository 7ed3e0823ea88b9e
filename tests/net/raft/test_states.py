"""The tables of transitions are whole, and a change outside them ends the member."""

from random import Random

import pytest

from net.raft import replicator as raft, states
from net.raft.engine import RaftEngine
from net.raft.replica import RaftConfig


@pytest.mark.parametrize(
    ("kind", "table"),
    [
        (states.RaftRole, states.ROLE_TRANSITIONS),
        (states.ProgressState, states.PROGRESS_TRANSITIONS),
        (states.Space, states.SPACE_TRANSITIONS),
    ],
)
def test_every_state_is_entered_from_another_and_left_for_another(kind, table) -> None:
    changes = [(old, new) for old, allowed in table.items() for new in allowed - {old}]
    assert {old for old, _ in changes} == {new for _, new in changes} == set(kind)


def test_a_follower_does_not_lead_without_an_election() -> None:
    bounds = raft.LogBounds(members={1: True, 2: True})
    engine = RaftEngine(RaftConfig(1), bounds, base=(0, 0), entries=(), chance=Random(1))
    with pytest.raises(AssertionError, match="INV-RAFT-TRANSITION"):
        engine._roles.become_leader()
