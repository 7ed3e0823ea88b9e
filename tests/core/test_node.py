"""Answers of the core that wait for the log."""

import pytest
from attrs import evolve

from core.events import inputs
from core.events.effects import Propose, Reply
from core.model.answers import LeaseKeepAliveAnswer, MembersAnswer
from core.model.codec import ProposalId, Proposed, decode
from core.model.operations import (
    AlarmKind,
    AlarmSet,
    DeleteRange,
    LeaseGrant,
    LeaseKeepAlive,
    LeaseRevoke,
    MemberRemove,
    Put,
)
from core.mvcc.state import State
from core.node import Node
from tests.support.driver_world import CONFIG


def commit(node, *commands):
    pack = [Proposed(ProposalId(0, 1), each) for each in commands]
    node.step(inputs.Committed(node.state.applied_index + 1, 1, pack))


def next_expiry(node):
    effects = [each for _ in range(3) for each in node.step(inputs.Ticked(node.now_ms + 1_000))]
    (expiry,) = [each for each in effects if isinstance(each, Propose)]
    return expiry


@pytest.mark.parametrize("fate", [inputs.Lost, lambda numbers: inputs.Refused(numbers, False)])
def test_the_failed_expiry_of_an_earlier_lease_lets_no_keepalive_pass(fate):
    node = Node(State(), CONFIG)
    node.step(inputs.Elected(1))
    commit(node, LeaseGrant(5, 2))
    first = next_expiry(node)
    commit(node, LeaseRevoke(5), LeaseGrant(5, 2))
    second = next_expiry(node)
    node.step(inputs.QueryReceived("client", LeaseKeepAlive(5)))
    ((number,),) = node.begin_reads()
    assert [*node.step(inputs.ReadReady(number, 2)), *node.step(fate([first.sequence]))] == []
    effects = node.step(inputs.Committed(3, 1, [decode(second.payload)]))
    assert effects[-1] == Reply("client", LeaseKeepAliveAnswer(1, 5, 0))


def test_a_member_change_that_arrives_in_a_snapshot_is_answered():
    node, answer = Node(State(), CONFIG), MembersAnswer(1, 9, ())
    node.step(inputs.Deposed(1, leader=2))
    (forwarded,) = node.step(inputs.ChangeReceived("client", MemberRemove(3)))
    assert node.step(inputs.LeaderAnswered(forwarded.number, answer)) == []
    assert node.step(inputs.Installed(State(applied_index=9))) == [Reply("client", answer)]


def test_a_pack_that_puts_and_deletes_beyond_the_quota_raises_the_alarm():
    node = Node(State(), evolve(CONFIG, quota_bytes=100))
    pack = [Proposed(ProposalId(0, 1), each) for each in (Put(b"k"), DeleteRange(b"k"))]
    alarm = node.step(inputs.Committed(1, 1, pack))[-1]
    assert alarm.command == AlarmSet(CONFIG.member_id, AlarmKind.NOSPACE, raised=True)
