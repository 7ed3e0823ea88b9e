"""Draws which of a batch's plans have limits by prefix, and members that keep room by themselves.

It has a random stream of its own and adds no item, so the rest of a seed's plan is the same.
"""

from collections.abc import Collection
from random import Random
from typing import Final

from attrs import evolve

from sim.plans.plan import Options, Plan
from sim.workloads import bulk

_LIMITED: Final = 1 / 6
_PREFIXES: Final = ("a/", "c/", "d/", "k/", "k/pods/", "l/", "r", "s/", "t/", "w/")
"""Of the workloads' keys."""
_SIZES: Final = ("1KiB", "2KiB", "3KiB")
"""Two to five keys."""
_KEEPS_ROOM: Final = 1 / 2
"""Of the plans with a small quota."""


def with_quotas(plan: Plan, given: Collection[str]) -> Plan:
    """Return the plan, perhaps with these settings, unless options decide that or plant a bug.

    Scenarios and large stores need their writes.
    """
    options, chance = plan.options, Random(f"{plan.seed}/plan/quotas")
    is_given = any(name in given for name in ("bug", "limits", "keeps_room"))
    if is_given or options.scenario or bulk.WORKLOAD.name in options.workload:
        return plan
    is_limited, keeps_room = chance.random() < _LIMITED, chance.random() < _KEEPS_ROOM
    limits = [f"{prefix}={chance.choice(_SIZES)}" for prefix in chance.sample(_PREFIXES, 7)]
    options = evolve(
        options,
        limits=tuple(sorted(limits)) if is_limited else (),
        keeps_room=keeps_room and options.quota_bytes < Options().quota_bytes,
    )
    return evolve(plan, options=options)
