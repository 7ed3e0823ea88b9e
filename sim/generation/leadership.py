"""Draws which of a batch's plans have a member with `--avoid-leading`.

It has a random stream of its own and adds no item, so the rest of a seed's plan is the same.
"""

from collections.abc import Collection
from random import Random
from typing import Final

from attrs import evolve

from sim.plans.plan import Plan

_AVOIDS_LEADING: Final = 1 / 6


def with_avoiding_member(plan: Plan, given: Collection[str]) -> Plan:
    """Return the plan, perhaps with such a member, unless options decide that or plant a bug.

    Scenarios need their leaders.
    """
    options, chance = plan.options, Random(f"{plan.seed}/plan/leadership")
    if "bug" in given or "avoids_leading" in given or options.scenario or not options.is_raft:
        return plan
    if chance.random() >= _AVOIDS_LEADING:
        return plan
    return evolve(plan, options=evolve(options, avoids_leading=chance.randint(1, options.members)))
