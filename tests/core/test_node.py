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


def proposed_alarms(node):
    effects = node.step(inputs.CommandReceived("client", Put(b"k"), 10))
    return [each.sequence for each in effects if isinstance(each, Propose)]


@pytest.mark.parametrize(
    "ending", [inputs.Lost([1]), inputs.Refused([1], False), inputs.Ticked(7_000)]
)
def test_an_alarm_is_proposed_again_only_after_its_own_proposal_has_ended(ending):
    node = Node(State(), evolve(CONFIG, quota_bytes=1, request_timeout_ms=7_000))
    assert proposed_alarms(node) == [1]
    node.step(inputs.Ticked(0))
    node.step(inputs.Lost([99]))
    assert proposed_alarms(node) == []
    assert (node.step(ending), node.failed, node.proposals_waiting) == ([], [], 0)
    assert proposed_alarms(node) == [2]


def test_an_expiry_outlasts_the_request_timeout_and_ends_with_the_term():
    node = Node(State(), evolve(CONFIG, request_timeout_ms=2_000))
    node.step(inputs.Elected(1))
    commit(node, LeaseGrant(5, 2))
    next_expiry(node)
    later = [each for _ in range(5) for each in node.step(inputs.Ticked(node.now_ms + 1_000))]
    assert (later, node.proposals_waiting) == ([], 1)
    node.step(inputs.Deposed(2))
    assert (node.proposals_waiting, node.proposals.own_count) == (0, 0)
