"""Progress while a tolerable fault lasts: hand-written histories."""

import pytest

from sim.histories.history import Fault
from sim.histories.ops import Range, RangeDone
from tests.support.scripted_histories import HistoryBuilder, us


@pytest.mark.parametrize(
    ("slow_s", "excused", "classes"),
    [
        ((11, 12, 13, 14), (), ["liveness/stalled"]),
        ((11, 12, 13, 14), (0,), []),
        ((11, 12, 13, 15, 16, 17), (), []),
        ((5, 6, 7, 8, 9, 10), (), []),
    ],
    ids=["for three seconds", "of the harmed member", "with an answer between", "before it is due"],
)
def test_slow_answers_are_a_stall_only_if_they_last_while_progress_is_due(slow_s, excused, classes):
    story = HistoryBuilder()
    story.history.faults += [
        Fault(us(10), "progress_due", excused, True),
        Fault(us(20), "progress_due", excused, False),
    ]
    for at_s in range(5, 20):
        took_s = 1.5 if at_s in slow_s else 0.1
        story.call(at_s, Range("a"), RangeDone(1, (), 0), until_s=at_s + took_s)
    assert story.classes() == classes
