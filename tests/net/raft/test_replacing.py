"""Members with another disk than before: named in the log again, or contradicted by a majority."""

from net.raft.follower import CONTRADICTED_ELECTIONS
from net.raft.replicator import ChangeKind, Entry, HardState
from tests.support.raft_disk import Disk
from tests.support.raft_world import RaftWorld


def test_a_replaced_member_has_no_vote_before_it_has_the_log() -> None:
    world = RaftWorld(3)
    one, two, three = world.members.values()
    world.elect(one)
    for number in range(5):
        world.propose(one, b"%d" % number)
    world.run(300)
    assert one.engine is not None
    assert one.engine.match_of(3) == one.disk.entries[-1].index

    three.crash()
    three.disk = Disk()
    world.change(one, ChangeKind.REPLACE, 3)
    assert one.engine.match_of(3) == 0  # What the lost disk held counts no more.
    world.run(300)
    assert one.members == two.members == {1: True, 2: True, 3: False}

    one.crash()
    three.start()
    world.run(5_000)
    assert not two.is_leader
    assert not three.is_leader

    one.start()
    leader = world.settle()
    world.run(2_000)
    assert three.applied == leader.applied
    world.change(leader, ChangeKind.PROMOTE, 3)
    world.run(300)
    assert three.members == {1: True, 2: True, 3: True}


def test_a_member_whose_commits_a_quorum_contradicts_says_so_and_follows_no_leader() -> None:
    world = RaftWorld(3)
    one, two, three = world.members.values()
    world.judge_applied = lambda *_: None  # type: ignore[method-assign]  # its disk is made up
    world.elect(two)
    world.propose(two, b"a")
    world.run(300)
    world.transfer(two, 1)
    world.run(300)
    assert one.is_leader
    world.propose(one, b"b")
    world.run(300)
    three.crash()
    last = three.disk.entries[-1]
    three.disk.entries[-1] = Entry(last.index, last.term - 1, b"other")
    three.disk.hard = HardState(last.term, 0, last.index)
    three.disk.applied_index = last.index
    three.start()
    election_ms = world.config(3).timing.election_ms
    assert three.engine is not None
    world.run(2 * election_ms)
    assert three.engine.role.leader == 0
    assert not three.engine.is_contradicted  # One message could be anything.
    world.run((CONTRADICTED_ELECTIONS + 2) * election_ms)
    assert three.engine.is_contradicted
    assert three.engine.role.leader == 0
    assert one.engine is not None
    assert one.is_leader
    assert not one.engine.is_contradicted
    assert two.applied == one.applied


def test_a_contradicted_member_stops_while_the_leader_goes_on_writing() -> None:
    """It does not respond, so the leader's messages begin further and further behind its log."""
    world = RaftWorld(3)
    one, two, three = world.members.values()
    world.judge_applied = lambda *_: None  # type: ignore[method-assign]  # its disk is made up
    world.elect(two)
    world.propose(two, b"a")
    world.run(300)
    world.transfer(two, 1)
    world.run(300)
    world.propose(one, b"b")
    world.run(300)
    three.crash()
    last = three.disk.entries[-1]
    three.disk.entries[-1] = Entry(last.index, last.term - 1, b"other")
    three.disk.hard = HardState(last.term, 0, last.index)
    three.disk.applied_index = last.index
    three.start()
    election_ms = world.config(3).timing.election_ms
    assert three.engine is not None
    for number in range(10 * (CONTRADICTED_ELECTIONS + 2)):
        world.propose(one, b"%d" % number)
        world.run(election_ms // 10)
    assert three.engine.is_contradicted
    assert one.is_leader
    assert two.applied == one.applied


def test_a_leader_that_soon_gives_way_to_another_contradicts_no_member() -> None:
    world = RaftWorld(3)
    one, two, three = world.members.values()
    world.judge_applied = lambda *_: None  # type: ignore[method-assign]  # its disk is made up
    world.elect(one)
    world.propose(one, b"a")
    world.run(300)
    three.crash()
    last = three.disk.entries[-1]
    three.disk.entries[-1] = Entry(last.index, last.term + 1, b"other")
    three.disk.hard = HardState(last.term + 1, 0, last.index)
    three.disk.applied_index = last.index
    one.crash()
    one.start()
    three.start()
    world.run(20_000)
    for member in (one, two):
        assert member.engine is not None
        assert not member.engine.is_contradicted


def test_a_leader_that_is_refused_and_elected_again_without_end_is_a_contradiction() -> None:
    world = RaftWorld(3)
    one, two, three = world.members.values()
    world.judge_applied = lambda *_: None  # type: ignore[method-assign]  # its disk is made up
    world.elect(one)
    world.propose(one, b"a")
    world.run(300)
    two.crash()
    three.crash()
    last = three.disk.entries[-1]
    three.disk.entries[-1] = Entry(last.index, last.term + 1, b"other")
    three.disk.hard = HardState(last.term + 1, 0, last.index)
    three.disk.applied_index = last.index
    three.start()
    world.run(20_000)
    assert one.engine is not None
    assert (one.engine.is_contradicted, one.engine.rival) == (True, 3)
