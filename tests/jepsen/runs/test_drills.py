"""The schedules of the drills."""

from itertools import pairwise

from jepsen.runs.drills import hanging_disk, outages
from sim.histories.history import Fault, History


def test_a_hundred_outages_follow_each_other_while_the_load_lasts() -> None:
    drill = outages(100, seed=1)
    assert [each.until_ms - each.at_ms for each in drill.faults] == [8_000] * 100
    assert all(one.until_ms < other.at_ms for one, other in pairwise(drill.faults))
    assert drill.faults[-1].until_ms < drill.load.duration_ms


def test_every_member_is_asked_from_before_the_first_hang_until_after_the_last() -> None:
    drill = hanging_disk(1, seed=1)
    for member in range(drill.load.members):
        times = [item.time_ms for item in drill.items if item.args["member"] == member]
        assert times[0] < drill.faults[0].at_ms < drill.faults[-1].until_ms < times[-1]
        assert times[-1] < drill.load.duration_ms


def test_a_drill_that_could_not_inject_all_faults_does_not_pass() -> None:
    history = History(
        faults=[Fault(1, "lossy", (0,), True, ""), Fault(2, "lossy", (0,), False, "")]
    )
    assert outages(1, seed=1).judge(history) == ([], [])
    assert [each.why for each in outages(2, seed=1).judge(history)[0]] == [
        "lossy: only 1 of 2 faults could be injected"
    ]
