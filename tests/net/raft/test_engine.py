"""What the golden scripts cannot say: single steps of an engine, and times below their 5 ms."""

import pytest

from net.raft import messages, replicator as raft
from net.raft.messages import AppendEntries, AppendEntriesResponse
from net.raft.roles.leader import COMMIT_MS
from tests.support.raft_scripting import Stage


@pytest.fixture
def led(stage: Stage) -> Stage:
    """Return a cluster of three that member 1 leads in term 2, with index 4 committed."""
    stage.run("cluster 3 led unchecked")
    return stage


def test_a_proposal_that_follows_a_commit_carries_the_commit_index() -> None:
    stage = Stage()
    stage.run("cluster 3 led unchecked")
    first = len(stage.sent)
    for token in range(1, 6):
        stage.cluster.step(1, raft.Propose(token, b"%d" % token))
        stage.run("wait 1")
    assert stage.engine(2).commit_index == 8
    stage.run(f"wait {COMMIT_MS}")
    sent = [messages.decode(data) for _, peer, data in stage.sent[first:] if peer == 2]
    assert [(len(each.entries), each.commit) for each in sent] == [
        (1, 4), (0, 5), (1, 5), (1, 6), (1, 7), (1, 8), (0, 9),
    ]  # fmt: skip


@pytest.mark.parametrize("has_timed_out", [False, True])
def test_only_a_link_that_breaks_hastens_an_election(led: Stage, has_timed_out: bool) -> None:
    before, _ = led.step(2, raft.Tick())
    after, _ = led.step(2, raft.LinkDown(1, has_timed_out))
    assert (after.next_deadline_ms == before.next_deadline_ms) == has_timed_out


def test_a_read_is_repeated_on_a_new_link(led: Stage) -> None:
    led.step(2, raft.ReadIndex(7), raft.LinkDown(1))
    assert led.step(2, raft.LinkUp(1))[1] == [(1, messages.ReadIndexRequest(2, 7))]


def test_a_leader_appends_nothing_of_a_stranger(led: Stage) -> None:
    out, sent = led.step(1, (9, messages.ForwardedProposal(2, 7, b"a")))
    assert (out.persist, sent) == ([], [(9, messages.ForwardedProposalResponse(2, 7, 0))])


def test_a_request_for_a_snapshot_is_granted(led: Stage) -> None:
    out, _ = led.step(1, (2, messages.NeedSnapshot(2, 1)))
    assert out.send_snapshot == [(2, 1)]


def test_a_message_under_the_own_id_is_refused(led: Stage) -> None:
    led.step(1, (1, messages.TimeoutNow(2)), (1, AppendEntries(3, 4, 2, 4, 1, ())))
    assert (led.engine(1).role, led.engine(1).refused_frames) == ((2, 1, True), 2)


def test_the_full_disk_of_an_idle_leader_is_not_needed(led: Stage) -> None:
    led.step(1, raft.DiskRoom(writes=False))
    for _ in range(5):
        led.step(1, (2, AppendEntriesResponse(2, 4, False, 1)), after_ms=300)
    assert (led.engine(1).role.is_leader, led.engine(1).needs_disk) == (True, False)


def test_a_leader_that_reaches_no_member_waits_a_heartbeat_between_its_steps(led: Stage) -> None:
    led.run("split 1 2,3")
    out, _ = led.step(1, after_ms=200)
    assert out.next_deadline_ms == led.cluster.now_ms + 100
