"""Some plans give `--avoid-leading` to one member."""

from attrs import evolve

from sim.consensus.engines import node_config
from sim.generation.leadership import with_avoiding_member
from sim.plans.plan import Options, Plan


def drawn(options: Options, *given: str) -> set[int]:
    plans = (with_avoiding_member(Plan(seed, options), given) for seed in range(100))
    return {plan.options.avoids_leading for plan in plans}


def test_any_member_may_be_drawn_and_nothing_else_changes() -> None:
    assert drawn(Options()) == {0, 1, 2, 3}
    for seed in range(20):
        options = with_avoiding_member(Plan(seed), ()).options
        assert evolve(options, avoids_leading=0) == Options()


def test_planted_bugs_scenarios_and_other_engines_keep_their_leaders() -> None:
    assert drawn(Options(), "bug") == drawn(Options(scenario="lossy_links")) == {0}
    assert drawn(Options(engine="perfect")) == {0}


def test_only_that_member_hands_leadership_on() -> None:
    configs = [node_config(Options(avoids_leading=2), member, 0) for member in (1, 2, 3)]
    assert [config.avoids_leading for config in configs] == [False, True, False]
