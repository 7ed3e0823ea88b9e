"""Stalls around a hanging disk are measured through the other members."""

from collections.abc import Container

from jepsen.checkers.stalls import RENEWALS, WRITES, Stall, judge_stalls, stalls_of
from sim.histories.history import Call, Fault, History
from sim.histories.ops import KeepAlive, KeepAliveDone, Put, PutDone, Unknown

S = 1_000_000
LIMIT_US = 3 * S


def run(*, silent: Container[tuple[str, int, int]] = (), gone: Container[int] = ()) -> History:
    """Return a request of each kind a second on two members; m0 hangs from second 10 to 20.

    `silent` has kind, member and second of those without an answer; m0 gives none while it hangs.
    """
    calls: list[Call] = []
    for second in range(30):
        renewed = KeepAliveDone(1, 1, 0 if second in gone else 8)
        for member in (0, 1):
            for what, op, done in (
                (WRITES, Put("k", "v"), PutDone(2)),
                (RENEWALS, KeepAlive(1), renewed),
            ):
                is_silent = (what, member, second) in silent or (not member and 10 <= second < 20)
                result = Unknown("timeout") if is_silent else done
                calls.append(Call(len(calls), 0, member, op, second * S, second * S, result))
    faults = [Fault(10 * S, "hang", (0,), True, ""), Fault(20 * S, "hang", (0,), False, "")]
    return History(calls=calls, faults=faults)


def classes(history: History) -> list[str]:
    return [each.klass for each in judge_stalls(history, stalls_of(history, "hang"), LIMIT_US)]


def test_a_stall_that_begins_before_the_hang_counts_in_full() -> None:
    history = run(silent={(WRITES, 1, 10), (WRITES, 1, 11)})
    assert stalls_of(history, "hang")[0] == Stall(3 * S, 9 * S, 1, WRITES)
    assert classes(history) == []


def test_renewals_that_stall_for_good_are_found_although_writes_go_on() -> None:
    history = run(silent={(RENEWALS, 1, second) for second in range(12, 30)})
    assert stalls_of(history, "hang")[1] == Stall(13 * S, 11 * S, 1, RENEWALS)
    assert classes(history) == ["faults/stalled"]


def test_a_stall_after_the_disk_has_returned_is_found() -> None:
    assert classes(run(silent={(WRITES, 1, each) for each in (20, 21, 22)})) == ["faults/stalled"]


def test_a_member_that_has_not_recovered_from_its_own_hang_is_not_judged_in_the_next() -> None:
    history = run(silent={(WRITES, 0, second) for second in range(20, 26)})
    history.calls += [each._replace(member=2) for each in history.calls if each.member == 1]
    history.faults += [
        Fault(22 * S, "hang", (1,), True, ""),
        Fault(25 * S, "hang", (1,), False, ""),
    ]
    assert {each.member for each in stalls_of(history, "hang")} == {2}
    assert classes(history) == []


def test_a_lease_that_ends_is_found_but_not_a_renewal_before_the_grant() -> None:
    assert classes(run(gone={28, 29})) == ["faults/lease-ended"]
    assert classes(run(gone={0})) == []
