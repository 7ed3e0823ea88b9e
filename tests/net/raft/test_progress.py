"""A leader's record of a follower: rejections and snapshots."""

from net.raft.progress import Progress


def test_a_rejection_moves_the_next_index_back_once():
    follower = Progress(2, stamp=5, next=20)
    assert (follower.rewinds(7, stamp=3), follower.next) == (True, 8)
    follower.next = 20
    assert (follower.rewinds(7, stamp=4), follower.next) == (False, 20)
    assert (follower.rewinds(6, stamp=5), follower.next) == (True, 7)


def test_a_new_term_begins_without_a_snapshot():
    follower = Progress(2, wants_snapshot=True)
    follower.begin(0, 10)
    assert not follower.asks_snapshot(0, 5)


def test_an_acknowledged_snapshot_does_not_delay_the_next():
    follower = Progress(2, wants_snapshot=True)
    assert follower.asks_snapshot(0, 5)
    follower.record_log_end(5)
    follower.snapshot_sent(10, succeeded=True)
    assert follower.asks_snapshot(20, 9)
