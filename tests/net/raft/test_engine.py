"""The Raft engine without faults: it elects a leader, replicates, commits and reads."""

import pytest

from net.raft import messages, replicator as raft
from net.raft.leader import ROUND_MS
from tests.support.raft_world import Member, RaftWorld


def test_three_members_elect_a_leader_and_order_what_is_proposed_anywhere() -> None:
    world = RaftWorld(3)
    world.settle()
    for member in world.members.values():
        world.propose(member, b"from %d" % member.id)
    world.run(500)
    applied = [[p for p in each.applied if p] for each in world.members.values()]
    assert sorted(applied[0]) == [b"from 1", b"from 2", b"from 3"]
    assert applied == [applied[0]] * 3


def test_a_read_anywhere_is_told_an_index() -> None:
    world = RaftWorld(3)
    leader = world.settle()
    world.propose(leader, b"a")
    world.run(500)
    for member in world.members.values():
        world.read(member)
    world.run(100)
    assert world.reads_done == 3


def test_a_cluster_of_one_leads_itself() -> None:
    world = RaftWorld(1)
    leader = world.settle()
    world.propose(leader, b"a")
    world.read(leader)
    world.run(100)
    assert (leader.applied, world.reads_done) == ([b"", b"a"], 1)


def test_a_leader_that_dies_is_replaced_and_loses_nothing() -> None:
    world = RaftWorld(3)
    first = world.settle()
    world.propose(first, b"a")
    world.run(100)
    first.crash()
    second = world.settle()
    world.propose(second, b"b")
    first.start()
    world.run(2000)
    assert [p for p in first.applied if p] == [b"a", b"b"]


def test_a_lone_command_takes_three_messages_with_each_follower() -> None:
    world = RaftWorld(3)
    leader = world.settle()
    world.propose(leader, b"a")
    world.run(60)
    before = world.sent
    world.propose(leader, b"b")
    world.run(30)
    # The entries, their answer, and the commit index, which has no answer.
    assert world.sent - before == 2 * 3
    assert all(each.applied[-1] == b"b" for each in world.members.values())


def _after_a_sign_of_life(world: RaftWorld) -> int:
    """Let time pass until heartbeats were sent and answered; return the number of messages."""
    before = world.sent
    assert world.run(200, until=lambda: world.sent > before)
    world.run(20)
    return world.sent


def _order(world: RaftWorld, leader: Member, payload: bytes) -> None:
    """Propose something, and wait until its leader has applied it."""
    world.propose(leader, payload)
    assert world.run(60, until=lambda: leader.applied[-1] == payload)


def _read(world: RaftWorld, member: Member) -> int:
    """Read on a member; return how long that took, in us."""
    began_us, done = world.now_us, world.reads_done
    world.read(member)
    assert world.run(90, until=lambda: world.reads_done > done)
    return world.now_us - began_us


def test_a_command_that_follows_a_commit_tells_of_it_in_passing(decides: str) -> None:
    if decides != "own":
        pytest.skip("the library is not asked to wait")
    world = RaftWorld(3)
    leader = world.settle()
    before = _after_a_sign_of_life(world)
    for payload in (b"a", b"b", b"c", b"d", b"e"):
        _order(world, leader, payload)
    world.run(20)
    assert [each.applied[-1] for each in world.members.values()] == [b"e"] * 3
    # Entries and answers; of a commit of their own tell messages behind the first and the last.
    assert world.sent - before == 2 * (5 * 2 + 2)


def test_a_commit_is_told_soon_though_no_command_follows() -> None:
    world = RaftWorld(3)
    leader = world.settle()
    for payload in (b"a", b"b"):
        _order(world, leader, payload)
    began_us = world.now_us
    members = world.members.values()
    assert world.run(60, until=lambda: all(each.applied[-1] == b"b" for each in members))
    assert world.now_us - began_us < 20_000


def test_a_read_takes_one_question_and_one_answer_wherever_it_is_asked() -> None:
    world = RaftWorld(3)
    world.settle()
    before = _after_a_sign_of_life(world)
    for member in world.members.values():
        _read(world, member)
    # Who follows confirms by asking; a leader asks as few as make a majority with it.
    assert world.sent - before == 3 * 2


def test_a_read_round_without_an_early_answer_is_asked_of_all() -> None:
    world = RaftWorld(3)
    leader = world.settle()
    others = [each for each in world.members.values() if each is not leader]
    for silent in others:
        silent.silent = True
        assert _read(world, leader) < (ROUND_MS + 10) * 1000
        silent.silent = False
        silent.step()
        world.run(50)


def stepper(number):
    """Return an engine of a cluster that member 1 leads, and a function that steps it."""
    world = RaftWorld(3)
    world.elect(world.members[1])
    world.run(200)
    engine = world.members[number].engine

    def step(*inputs, after_ms=0):
        world.now_us += after_ms * 1000
        out = engine.step(world.now_us // 1000, inputs)
        return out, [(peer, messages.decode(data)) for peer, data, _ in out.send]

    return engine, step


def test_a_read_is_repeated_on_a_new_link():
    engine, step = stepper(2)
    step(raft.ReadIndex(7), raft.LinkDown(1))
    assert step(raft.LinkUp(1))[1] == [(1, messages.ReadIndexRequest(engine.role.term, 7))]


def test_a_leader_orders_nothing_of_a_stranger():
    engine, step = stepper(1)
    term = engine.role.term
    out, sent = step(raft.Receive(9, messages.encode(messages.ForwardedProposal(term, 7, b"a"))))
    assert (out.persist, sent) == ([], [(9, messages.ForwardedProposalResponse(term, 7, 0))])


def test_a_request_for_a_snapshot_is_granted():
    engine, step = stepper(1)
    out, _ = step(raft.Receive(2, messages.encode(messages.NeedSnapshot(engine.role.term, 1))))
    assert out.send_snapshot == [(2, 1)]


def test_the_full_disk_of_an_idle_leader_is_not_needed():
    engine, step = stepper(1)
    step(raft.DiskRoom(writes=False))
    ack = messages.AppendEntriesResponse(engine.role.term, engine.commit_index, False, 1)
    for _ in range(5):
        step(raft.Receive(2, messages.encode(ack)), after_ms=1_000)
    assert (engine.role.is_leader, engine.needs_disk) == (True, False)
