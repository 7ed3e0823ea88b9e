"""The election timer of a member that avoids leading."""

from random import Random

from net.raft.election import ElectionTimer
from net.raft.replica import Timing


def test_it_campaigns_after_every_other_member_and_votes_as_early() -> None:
    usual = ElectionTimer(Timing(), Random(1))
    late = ElectionTimer(Timing(campaign_delay_ms=1_000), Random(2))
    for is_link_lost in (False, True):
        due: dict[int, list[int]] = {id(usual): [], id(late): []}
        for timer in [usual, late] * 200:
            timer.heard(0)
            if is_link_lost:
                timer.lost_link(0)
            assert not timer.hears_leader(1_000)
            due[id(timer)].append(timer.due_ms)
        assert max(due[id(usual)]) < min(due[id(late)])
