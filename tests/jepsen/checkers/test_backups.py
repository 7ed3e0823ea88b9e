"""A backup is compared with the states that witnesses saw."""

from jepsen.checkers.backups import WitnessedStates
from sim.histories.history import Event, History
from sim.histories.ops import Kv
from tests.jepsen.checkers.test_witnesses import ALL, put, told


def states(*events: Event) -> WitnessedStates:
    return WitnessedStates.of(History(watchers=[told(0, *events)]))


def revisions_with(seen: WitnessedStates, held: dict[bytes, tuple[bytes, int]]) -> list[int]:
    return [rev for rev in range(1, seen.last + 1) if seen.has(held, rev, rev)]


def test_contents_belong_to_their_revision_alone() -> None:
    seen = states(put(2), put(3), Event("delete", Kv("r/0", "", 0, 4, 0)))
    assert revisions_with(seen, {b"r/0": (b"3", 2)}) == [3]
    assert revisions_with(seen, {}) == [1, 4]
    assert revisions_with(seen, {b"r/0": (b"3", 1)}) == []


def test_a_snapshot_may_be_of_any_revision_in_its_range() -> None:
    seen = states(put(2), put(3), put(4), put(5))
    matches = [rev for rev in (2, 3, 4, 5) if seen.has({b"r/0": (b"%d" % rev, rev - 1)}, 3, 4)]
    assert matches == [3, 4]


def test_half_of_a_revision_is_no_state() -> None:
    seen = states(put(2), Event("put", Kv("r/1", "x", 2, 2, 1)), put(3))
    assert not seen.has({b"r/0": (b"2", 1)}, 1, 3)


def test_a_key_with_a_lease_is_left_out() -> None:
    assert revisions_with(states(put(2), Event("put", Kv("r/0", "x", 2, 3, 2, 7))), {}) == [1, 3]


def test_states_are_known_up_to_the_first_revision_that_no_witness_saw() -> None:
    watchers = [told(0, put(2)), told(1, put(3), spec=ALL._replace(rev=3))]
    watchers.append(told(0, put(6), spec=ALL._replace(rev=5)))
    assert WitnessedStates.of(History(watchers=watchers)).last == 3
