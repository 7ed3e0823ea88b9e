"""Members whose disk has no room: what tests/scripts/raft/full_disk.txt does not show."""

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
from net.raft.unwritten_term import without_promise
from tests.support.raft_scripting import Stage

WORDS = [f"word{number:06}" for number in range(10)]
"""Ten bytes each."""


def test_without_a_durable_term_only_committed_entries_are_acknowledged() -> None:
    ack = AppendEntriesResponse(2, 9, False, 1, NO_ROOM)
    assert without_promise(encode(ack), settled=5) == encode(ack._replace(match_index=5))
    assert without_promise(encode(PreVoteResponse(2)), settled=5) is None


def test_memory_takes_so_much_then_the_member_follows_no_leader_until_there_is_room(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(room, "HELD_BYTES_MAX", 50)
    stage.run("cluster 3 led unchecked", "fill 3", *(f"propose 1 {word}" for word in WORDS))
    before = len(stage.sent)
    assert stage.run("wait 3000", "status 3") == [
        "3: follows no leader in term 2 applied=8 voters=1,2,3 full, not needed"
    ]
    assert len(stage.sent) - before == 3 * 30, "heartbeats, and the answers of member 2"
    stage.run("free 3", "wait 100")
    assert stage.cluster.disks[3].log.entries == stage.cluster.log


def test_a_leader_that_cannot_hand_over_holds_no_more_than_memory_takes(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(room, "HELD_BYTES_MAX", 50)
    stage.run("cluster 3 led unchecked", "fill 1", *(f"propose 1 {word}" for word in WORDS[:4]))
    assert stage.engine(1).role.is_leader
    stage.run(f"propose 1 {WORDS[4]}", "wait 500")
    assert [stage.engine(each).role.is_leader for each in (1, 2, 3)] == [False, True, False]


def test_members_of_an_older_build_take_the_word_for_an_answer_like_any_other() -> None:
    """They read the field only where logs differ: it was 0 in all others."""
    told = AppendEntriesResponse(3, 7, False, 9, NO_ROOM)
    assert decode(encode(told)) == told
    assert len(encode(told)) == len(encode(AppendEntriesResponse(3, 7, False, 9)))


def test_a_follower_answers_at_once_but_not_for_what_is_in_memory_alone(stage: Stage) -> None:
    stage.run("cluster 3 led", "fill 3", "propose 1 a")
    out, sent = stage.step(3, (1, AppendEntries(2, 5, 2, 5, 99, [raft.Entry(6, 2, b"b")])))
    assert sent == [(1, AppendEntriesResponse(2, 4, False, 99, NO_ROOM))]
    assert (out.persist, [sequence for _, _, sequence in out.send]) == ([], [0])


def test_a_member_whose_disk_fills_during_its_pre_vote_does_not_campaign(stage: Stage) -> None:
    stage.run("cluster 3 led")
    assert stage.step(2, after_ms=5_000)[1] == [(1, PreVote(3, 4, 2)), (3, PreVote(3, 4, 2))]
    _, sent = stage.step(2, raft.DiskRoom(writes=False), (3, PreVoteResponse(3)))
    assert (sent, stage.engine(2).role.term) == ([], 2)
