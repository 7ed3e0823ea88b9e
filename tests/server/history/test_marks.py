"""Marks never claim more than was seen, and a member that may be behind records none."""

from hypothesis import given, strategies as st

from server.history import marks as module
from server.history.marks import MARKS_MAX, Marks, Period
from server.history.timekeeper import Timekeeper
from sim.environment.swapping import swapped


def pairs(marks):
    return list(zip(marks.times_ms, marks.revisions, strict=True))


def test_a_change_lies_between_two_marks_and_one_before_the_first_has_no_beginning():
    marks = Marks([(1000, 5), (2000, 5), (3000, 5), (4000, 9)])
    assert pairs(marks) == [(1000, 5), (3000, 5), (4000, 9)]
    assert [marks.period_of(each) for each in (5, 6, 9, 10)] == [
        Period(None, 1000), Period(3000, 4000), Period(3000, 4000), Period(4000, None),
    ]  # fmt: skip
    assert [marks.revision_at(each) for each in (999, 1000, 3999, 4000)] == [None, 5, 5, 9]


def test_a_clock_that_is_set_back_replaces_the_marks_that_it_contradicts():
    assert pairs(Marks([(1000, 1), (5000, 2), (6000, 3), (2000, 4)])) == [(1000, 1), (2000, 4)]


def test_a_busy_day_keeps_its_first_mark_and_all_of_its_last_hour():
    seen = [(second * 1000, second) for second in range(86_400)]
    kept = pairs(Marks(seen))
    assert len(kept) <= MARKS_MAX
    assert (kept[0], kept[-3600:]) == (seen[0], seen[-3600:])


@given(st.lists(st.integers(0, 2), min_size=1, max_size=80))
def test_thinned_marks_stay_true(writes):
    written_ms, seen = [], []
    for second, count in enumerate(writes, 1):
        written_ms += [second * 1000 - 500] * count
        seen.append((second * 1000, len(written_ms)))
    with swapped(module, "MARKS_MAX", 8):
        marks = Marks(seen)
    for revision, time_ms in enumerate(written_ms, 1):
        after_ms, by_ms = marks.period_of(revision)
        assert (after_ms or 0) < time_ms <= by_ms
        assert (marks.revision_at(time_ms - 1) or 0) < revision


def test_a_member_that_catches_up_does_not_date_old_changes():
    now = {"time_ms": 0, "revision": 10, "leadership": (1, 0)}
    asked = []
    keeper = Timekeeper(
        revision=lambda: now["revision"],
        leadership=lambda: now["leadership"],
        confirm=asked.append,
        time_ms=lambda: now["time_ms"],
    )

    def second(**changes):
        now.update(changes, time_ms=now["time_ms"] + 1000)
        keeper.tick()

    second()
    asked.pop()(False)
    second(leadership=(1, 7), revision=20)
    second(revision=30)
    assert (len(asked), pairs(keeper.marks_until_now())) == (1, [])
    asked.pop()(True)
    second(revision=31)
    second(leadership=(1, 0))
    second(leadership=(2, 8), revision=50)
    asked.pop()(True)
    assert pairs(keeper.marks_until_now()) == [(3000, 30), (4000, 31), (6000, 50), (6000, 50)]
