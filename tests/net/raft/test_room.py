"""Members whose disk has no room: the others go on without it, and it goes on by itself."""

import pytest

from net.raft import replicator as raft, room
from net.raft.messages import (
    NO_ROOM,
    AppendEntries,
    AppendEntriesResponse,
    PreVote,
    PreVoteResponse,
    decode,
    encode,
)
from net.raft.replicator import ChangeKind
from net.raft.unwritten_term import without_promise
from tests.support.raft_storm import Storm
from tests.support.raft_world import Member, RaftWorld


def written(member: Member) -> list[bytes]:
    """Return the clients' entries that are durable in a member's journal."""
    return [entry.payload for entry in member.disk.entries if entry.payload]


def served(member: Member) -> list[bytes]:
    """The payloads of clients that a member has applied."""
    return [payload for payload in member.applied if payload]


def started(size: int = 3) -> tuple[RaftWorld, list[Member]]:
    """A world in which the first member leads."""
    world = RaftWorld(size)
    members = list(world.members.values())
    world.elect(members[0])
    world.run(200)
    return world, members


def test_a_follower_without_room_applies_what_the_others_hold_and_writes_none_of_it() -> None:
    world, (one, two, three) = started()
    three.full = True
    for name in (b"a", b"b", b"c"):
        world.propose(one, name)
        world.run(150)
    assert [served(each) for each in (one, two, three)] == [[b"a", b"b", b"c"]] * 3
    assert [written(each) for each in (one, two, three)] == [[b"a", b"b", b"c"]] * 2 + [[]]
    assert one.engine is not None
    assert [one.engine.lacks_room(each) for each in (2, 3)] == [False, True]
    assert one.engine.match_of(3) < one.engine.match_of(2)
    assert not three.has_spent
    assert three.engine is not None
    assert not three.engine.step(world.now_us // 1000, ()).persist, "nothing to write"


def test_with_room_again_it_writes_what_it_held_and_tells_its_leader() -> None:
    world, (one, _, three) = started()
    three.full = True
    world.propose(one, b"a")
    world.run(150)
    three.full = False
    world.run(300)
    assert written(three) == [b"a"]
    assert one.engine is not None
    assert one.engine.match_of(3) == one.engine.commit_index
    assert not one.engine.lacks_room(3)


def test_a_leader_without_room_commits_through_the_others_and_can_hand_over() -> None:
    world, (one, two, _) = started()
    one.full = True
    world.propose(one, b"a")
    world.run(50)
    assert one.is_leader
    assert (served(one), written(one)) == ([b"a"], [])
    world.transfer(one, 2)
    world.propose(one, b"b")
    world.run(100)
    assert two.is_leader
    assert [served(each) for each in world.members.values()] == [[b"a", b"b"]] * 3
    assert world.transferred == [(2, True)]
    assert world.unknown == set()


def test_a_member_without_room_grants_no_vote_and_does_not_campaign() -> None:
    world, (one, two, three) = started()
    three.full = True
    world.propose(one, b"a")
    world.run(150)
    votes = three.disk.hard
    one.crash()
    world.run(2_500)
    assert not two.is_leader
    assert three.disk.hard == votes
    assert not three.has_spent


def test_a_member_without_room_writes_the_term_of_a_new_leader() -> None:
    world, (one, two, three) = started()
    three.full = True
    world.propose(one, b"a")
    world.run(150)
    world.transfer(one, 2)
    world.run(100)
    world.propose(two, b"b")
    world.run(200)
    assert two.engine is not None
    assert served(three) == [b"a", b"b"]
    assert three.disk.hard.term == two.engine.role.term == 2


def test_a_member_that_cannot_write_the_new_term_goes_on_serving_and_promises_nothing() -> None:
    world, (one, two, three) = started()
    three.full = three.copies_on_write = True
    world.propose(one, b"a")
    world.run(150)
    world.transfer(one, 2)
    for number in range(12):
        world.run(110)
        world.propose(three, b"%d" % number)
    world.run(110)
    assert served(three) == [b"a", *(b"%d" % number for number in range(12))]
    assert three.disk.hard.term == 1
    assert two.engine is not None
    assert two.engine.lacks_room(3)
    assert two.engine.match_of(3) <= len(three.disk.entries)


def test_without_a_durable_term_only_committed_entries_are_acknowledged() -> None:
    ack = AppendEntriesResponse(2, 9, False, 1, NO_ROOM)
    assert without_promise(encode(ack), settled=5) == encode(ack._replace(upto=5))
    assert without_promise(encode(PreVoteResponse(2)), settled=5) is None


def test_it_gives_up_its_reserve_once_no_member_can_lead_without_it() -> None:
    world, (one, two, three) = started()
    three.full = True
    world.propose(one, b"a")
    world.run(150)
    one.crash()
    leader = world.settle()
    assert leader in (two, three)
    assert three.has_spent
    world.propose(leader, b"b")
    world.run(300)
    assert served(two) == served(three) == [b"a", b"b"]


def test_it_gives_up_its_reserve_once_nothing_is_committed_without_it() -> None:
    world, (one, two, three) = started()
    two.full = three.full = True
    world.propose(one, b"a")
    world.run(2_000)
    assert (served(one), two.has_spent, three.has_spent) == ([], False, False)
    world.run(2_000)
    assert (served(one), two.has_spent, three.has_spent) == ([b"a"], True, True)
    assert one.engine is not None
    assert [one.engine.lacks_room(each) for each in (2, 3)] == [True, True]


def test_a_cluster_without_work_needs_no_reserve() -> None:
    world, (one, two, three) = started()
    two.full = three.full = True
    world.run(20_000)
    three.full = False
    world.propose(one, b"a")
    world.run(20_000)
    assert served(one) == [b"a"]
    assert not two.has_spent


def test_a_member_cut_off_from_the_others_keeps_its_reserve() -> None:
    world, (one, _, three) = started()
    three.full = True
    world.propose(one, b"a")
    world.run(150)
    world.split((1, 2), (3,))
    world.run(20_000)
    assert not three.has_spent


def test_of_two_voters_each_is_needed_at_once() -> None:
    world, (one, two) = started(2)
    two.full = True
    world.propose(one, b"a")
    world.run(10)
    assert two.has_spent
    world.run(200)
    assert served(one) == [b"a"]


def test_a_learner_is_never_needed() -> None:
    world = RaftWorld(2, learners=(2,))
    one, two = world.members.values()
    world.settle()
    two.full = True
    world.propose(one, b"a")
    world.run(20_000)
    assert served(one) == served(two) == [b"a"]
    assert (written(two), two.has_spent) == ([], False)


def test_memory_takes_so_much_then_the_member_follows_no_leader_until_there_is_room(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(room, "HELD_BYTES_MAX", 50_000)
    world, (one, two, three) = started()
    three.full = True
    for number in range(30):
        world.propose(one, b"%d" % number + bytes(10_000))
        world.run(20)
    sent = world.sent
    world.run(10_000)
    assert world.sent - sent < 500, "it is sent the same again and again"
    assert 4 <= len(served(three)) <= 6
    assert three.engine is not None
    assert three.engine.role.leader == 0
    assert not three.has_spent
    three.full = False
    assert world.run(3_000, until=world.converged)
    assert written(three) == served(one) == served(two)


def test_a_leader_that_cannot_hand_over_holds_no_more_than_memory_takes(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(room, "HELD_BYTES_MAX", 50_000)
    world, (one, *_) = started()
    one.full = True
    for number in range(10):
        world.propose(one, b"%d" % number + bytes(10_000))
        world.run(20)
    assert not one.is_leader
    assert world.settle() is not one


def test_power_lost_without_room_loses_what_memory_held_and_nothing_else() -> None:
    world, (one, two, three) = started()
    world.propose(one, b"a")
    world.run(150)
    three.full = True
    world.propose(one, b"b")
    world.run(150)
    three.crash()
    three.full = False
    three.start()
    assert world.run(3_000, until=world.converged)
    assert written(three) == served(two) == [b"a", b"b"]


def test_what_a_leader_replaces_in_a_log_without_room_is_replaced_once_there_is_room() -> None:
    world, (one, two, three) = started()
    world.split((1,), (2, 3))
    world.propose(one, b"never")
    assert world.run(5_000, until=lambda: two.is_leader or three.is_leader)
    leader = world.settle()
    one.full = True
    world.propose(leader, b"a")
    world.heal()
    world.run(500)
    assert served(one) == [b"a"]
    assert written(one) == [b"never"]
    one.full = False
    world.run(500)
    assert written(one) == [b"a"]
    assert served(two) == served(three) == [b"a"]


def test_a_lone_voter_keeps_the_members_whose_entry_its_disk_took_before_it_was_full() -> None:
    world = RaftWorld(1, spare=1)
    one = world.settle()
    world.change(one, ChangeKind.ADD_LEARNER, 2)
    world.run(50)
    one.full = True
    world.propose(one, b"a")
    assert one.engine is not None
    assert world.unknown == {b"a"}, "the learner may have it"
    assert one.engine.members == {1: True, 2: False}


def test_members_of_an_older_build_take_the_word_for_an_answer_like_any_other() -> None:
    """They read the field only where logs differ: it was 0 in all others."""
    told = AppendEntriesResponse(3, 7, False, 9, NO_ROOM)
    assert decode(encode(told)) == told
    assert len(encode(told)) == len(encode(AppendEntriesResponse(3, 7, False, 9)))


@pytest.mark.full
@pytest.mark.parametrize("seed", range(6))
def test_a_storm_over_disks_that_fill_up_loses_nothing(seed: int, decides: str) -> None:
    """pysyncobj elects no member that is about to be removed: with it the members stay."""
    world = RaftWorld(3 + 2 * (seed % 2), seed=seed)
    storm = Storm(world, changes=decides == "own")
    storm.faults += ["full"] * 8
    storm.rage(10_000)
    assert storm.done["full"] > 3


def test_a_follower_answers_at_once_but_not_for_what_is_in_memory_alone() -> None:
    world, (one, _, three) = started()
    three.full = True
    world.propose(one, b"a")
    world.run(50)
    assert three.engine is not None
    assert one.engine is not None
    last, term = one.engine.commit_index, one.engine.role.term
    entries = [raft.Entry(last + 1, term, b"b")]
    said = raft.Receive(1, encode(AppendEntries(term, last, term, last, 99, entries)))
    out = three.engine.step(world.now_us // 1000, [said])
    answers = [(decode(data), after) for _, data, after in out.send]
    assert answers == [(AppendEntriesResponse(term, last - 1, False, 99, NO_ROOM), 0)]


def test_a_member_whose_disk_fills_during_its_pre_vote_does_not_campaign() -> None:
    world, (_, two, _) = started()
    engine, now_ms = two.engine, world.now_us // 1000 + 5_000
    assert engine is not None
    term = engine.role.term
    assert {type(decode(data)) for _, data, _ in engine.step(now_ms, ()).send} == {PreVote}
    granted = raft.Receive(3, encode(PreVoteResponse(term + 1)))
    out = engine.step(now_ms, [raft.DiskRoom(writes=False), granted])
    assert (out.send, engine.role.term) == ([], term)
