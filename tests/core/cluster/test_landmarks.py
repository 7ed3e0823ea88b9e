"""Landmarks differ exactly if two committed logs have different terms at an index."""

from itertools import combinations_with_replacement, product

from core.cluster.landmarks import LANDMARKS_MAX, differ, merged, of_log

LOGS = [log for size in range(1, 6) for log in combinations_with_replacement((1, 2, 3), size)]


def landmarks(log: tuple[int, ...], first: int = 0) -> tuple[tuple[int, int], ...]:
    return of_log(first, len(log), lambda index: log[index - 1])


def test_all_short_logs_are_told_apart_and_no_prefix_is() -> None:
    for one, other in product(LOGS, repeat=2):
        are_apart = any(a != b for a, b in zip(one, other, strict=False))
        assert differ(landmarks(one), landmarks(other)) == are_apart, (one, other)


def test_landmarks_of_a_cut_log_join_those_that_were_kept() -> None:
    log = (1, 1, 1, 2, 2, 2, 2, 3)
    assert landmarks(log, 5) == ((5, 2), (7, 2), (8, 3))
    assert merged(landmarks(log[:6]), landmarks(log, 5)) == landmarks(log)


def test_only_the_newest_are_kept() -> None:
    found = landmarks(tuple(range(1, 200)))
    assert (len(found), found[-1]) == (LANDMARKS_MAX // 2, (199, 199))
