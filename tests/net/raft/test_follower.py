"""A follower's answers to AppendEntries."""

from random import Random

from net.raft import replicator as raft
from net.raft.engine import RaftEngine
from net.raft.messages import NO_ROOM, AppendEntries, decode, encode
from net.raft.replica import RaftConfig


def follower():
    """Return member 1 of three, with three entries of term 1, the first of them applied."""
    bounds = raft.LogBounds(raft.HardState(1, 0, 1), 3, 1, 1, dict.fromkeys((1, 2, 3), True))
    entries = [raft.Entry(index, 1, b"") for index in (1, 2, 3)]
    engine = RaftEngine(RaftConfig(1), bounds, base=(0, 0), entries=entries, chance=Random(1))
    engine.step(0, [raft.LinkUp(2), raft.LinkUp(3)])
    return engine


def answers(engine, message, now_ms=0):
    out = engine.step(now_ms, [raft.Receive(2, encode(message))])
    return [decode(data) for _, data, _ in out.send]


def test_a_rejection_points_before_the_entry_that_differs():
    assert answers(follower(), AppendEntries(2, 3, 2, 1, 7, ())) == [(2, 2, True, 7, 1)]


def test_a_term_for_index_zero_is_rejected_and_ends_no_member():
    assert answers(follower(), AppendEntries(2, 0, 2, 1, 7, ())) == [(2, 0, True, 7, 0)]


def test_a_message_without_entries_is_answered_only_with_news_or_after_half_a_heartbeat():
    engine = follower()
    sent = [(0, 1, 3), (1, 1, 3), (2, 2, 3), (51, 2, 3), (52, 2, 3)]
    found = [answers(engine, AppendEntries(term, at, 1, 1, 7, ()), ms) for ms, term, at in sent]
    assert [len(each) for each in found] == [1, 0, 1, 0, 1]


def test_entries_in_the_space_of_the_reserve_are_acknowledged():
    engine = follower()
    engine.step(0, [raft.DiskRoom(writes=False), raft.DiskRoom(writes=True)])
    message = AppendEntries(1, 3, 1, 1, 7, [raft.Entry(4, 1, b"a")])
    assert answers(engine, message) == [(1, 4, False, 7, NO_ROOM)]


def test_a_full_disk_is_not_needed_while_all_is_committed():
    engine = follower()
    engine.step(0, [raft.DiskRoom(writes=False)])
    for now_ms in range(0, 5_000, 500):
        answers(engine, AppendEntries(1, 3, 1, 3, 7, ()), now_ms)
    assert not engine.needs_disk


def test_a_contradiction_lasts_while_the_leader_sends_what_lies_behind_the_log():
    engine = follower()
    answers(engine, AppendEntries(2, 1, 2, 1, 7, ()))
    assert not engine.is_contradicted
    answers(engine, AppendEntries(2, 9, 2, 9, 8, ()), 3_000)
    assert engine.is_contradicted
