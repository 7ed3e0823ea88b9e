"""Runs differ in their odds, and a name's odds do not depend on what was drawn before."""

from sim.workloads.swarm import Swarm


def test_a_flag_is_absent_rare_usual_or_frequent():
    assert {Swarm(seed).odds("prev_kv", 0.2) for seed in range(40)} == {0, 0.05, 0.2, 0.5}


def test_some_runs_lack_a_value_and_none_lacks_all():
    drawn = [Swarm(seed).weights("limit", 2) for seed in range(60)]
    assert {(first > 0, both > first) for first, both in drawn} == {(1, 1), (0, 1), (1, 0)}


def test_odds_stay_when_other_names_are_left_out():
    whole, part = Swarm(7), Swarm(7)
    odds = [whole.odds(name, 0.2) for name in "abcdefgh"]
    assert [part.odds(name, 0.2) for name in "hgf"] == odds[:4:-1]
