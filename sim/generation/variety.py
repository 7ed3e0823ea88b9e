"""Draws what the seeds of a batch vary beside a plan's own options: engine, size and extras.

Of twelve plans nine run on Trine's Raft, two with pysyncobj's decisions, and one on a member
without peers. One plan in forty has a store of some thousand keys. An option or planted bug that
is given fixes both.

Most plans also get some extras (`sim.generation.extras`), and half of them small slices. About
every second seed has a scenario (`sim.generation.scenarios`) in place of these.
"""

from collections.abc import Mapping
from random import Random
from typing import Final

from sim.generation.scenarios import SCENARIOS
from sim.histories.ops import Json
from sim.plans.plan import FUZZERS, RAFT_ENGINES
from sim.workloads import bulk

_ENGINES: Final = ("raft",) * 9 + ("pysyncobj",) * 2 + ("local",)
_LARGE: Final = 1 / 40
_LARGE_SHAPE: Final[Mapping[str, Json]] = {
    "workload": bulk.WORKLOAD.name,
    "members": 3,
    "operations": 80,
    "clients": 4,
    "watchers": 10,
    "duration_ms": 30_000,
    "pack_bytes": 65_536,
    "value_bytes": 10,
    "mix": [],
}
"""Few operations, as each reads or writes a hundred keys and more."""
_EXTRAS: Final = {"streams": 0.3, "regrant": 0.25, "edges": 0.3, "quota": 0.08, "elections": 0.25}
"""Share of the plans with each extra."""
_COPIES: Final = 0.25
"""Share of tier 2's plans with the extra "copies". Tier 1 has no files to copy."""
_SLICES: Final = (0, 0, 0, 2, 3, 8)
_INLINE_PERCENT: Final = (0, 50, 50, 100)
_QUOTAS: Final = (8_000, 20_000, 50_000)
_TURNS: Final = (
    "lossy_links", "majority_lost", "growth", "failed_starts", "old_only_voter", "hanging_disk",
    "lossy_links", "all_stop", "slow_snapshots", "rot", "idle_entries", "last_writes",
)  # fmt: skip
"""The scenarios in the order in which a batch draws them. Twice the one that depends on luck."""
_PERIOD: Final = 2 * len(_TURNS) - 1
"""A prime, since other limits of a run depend on remainders of its seed too."""
_WHOLE_EVERY: Final = 7
"""One in so many seeds runs whole members, beside those whose scenario needs them."""


def tier_of(seed: int, given: Mapping[str, Json]) -> int:
    """Return the tier of a seed, for a batch that names none."""
    name = str(given.get("scenario", "")) or _scenario_of(seed, given)
    tiers = SCENARIOS[name].tiers if name in SCENARIOS else (1, 2)
    return tiers[-1] if seed % _WHOLE_EVERY == _WHOLE_EVERY - 1 else tiers[0]


def with_drawn_scenario(seed: int, given: Mapping[str, Json], *, tier: int) -> dict[str, Json]:
    """Return the given options with the seed's scenario, if it has one that runs in this tier."""
    name = _scenario_of(seed, given)
    return {"scenario": name, **given} if name and tier in SCENARIOS[name].tiers else dict(given)


def _scenario_of(seed: int, given: Mapping[str, Json]) -> str:
    """Most options rule scenarios out, since they choose their own."""
    is_free = given.keys() <= {"engine", "fuzzers", "key_rotation_ms"}
    turn, is_odd = divmod(seed % _PERIOD, 2)
    is_turn = is_odd or turn == len(_TURNS) - 1
    is_drawn = is_turn and is_free and given.get("engine", "raft") in RAFT_ENGINES
    return _TURNS[turn] if is_drawn else ""


def varied(seed: int, given: Mapping[str, Json]) -> dict[str, Json]:
    """Return the given options, with the engine and size that a batch draws for the seed."""
    chance = Random(f"{seed}/plan/variety")
    engine, is_large = _ENGINES[int(chance.random() * len(_ENGINES))], chance.random() < _LARGE
    drawn: dict[str, Json] = {}
    if "bug" not in given:
        if is_large and "workload" not in given:
            drawn.update(_LARGE_SHAPE)
        if engine == "local" and ({"engine", "members"} & {*drawn, *given}):
            engine = "raft"
        drawn.update({"engine": engine, "members": 1} if engine == "local" else {"engine": engine})
    return {**drawn, **given}


def with_extras(seed: int, given: Mapping[str, Json], *, tier: int = 1) -> dict[str, Json]:
    """Return the given options, with the extras and slices that a batch draws for the seed.

    A planted bug names its own, and a large store is there for the shipped limits.
    """
    if {"bug", "extras"} & given.keys() or bulk.WORKLOAD.name in str(given.get("workload")):
        return dict(given)
    chance = Random(f"{seed}/plan/extras")
    extras: list[Json] = [name for name, share in _EXTRAS.items() if chance.random() < share]
    drawn: dict[str, Json] = {"extras": extras, "slices": chance.choice(_SLICES)}
    if "quota" in extras:
        drawn["quota_bytes"] = chance.choice(_QUOTAS)
    if "elections" in extras:
        if given.get("engine") in RAFT_ENGINES and "faults" not in given:
            drawn.update(members=chance.choice((3, 3, 4, 5)), spares=chance.choice((0, 2, 2)))
        else:
            extras.remove("elections")
    if tier == 1:
        drawn["inline_percent"] = chance.choice(_INLINE_PERCENT)
    if tier == 2 and "faults" not in given and chance.random() < _COPIES:
        extras.append("copies")
    return {**drawn, **given}


def with_fuzzers(seed: int, given: Mapping[str, Json], *, tier: int = 1) -> dict[str, Json]:
    """Return the given options with fuzzers, for programs that run them with a plan.

    Batches do not: they have rounds. Options that name a bug or a workload get none.
    """
    if {"bug", "workload"} & given.keys():
        return dict(given)
    chance = Random(f"{seed}/plan/fuzzers")
    drawn: list[Json] = [name for name in FUZZERS if chance.random() < 0.5]
    return {"fuzzers": drawn if tier == 1 else ["journal", "store"], **given}
