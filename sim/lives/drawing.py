"""Draws a life from a seed.

Faults show when a cluster has a past, so a life mostly begins with a step that changes its ids or
members. Each life has its own weights (swarm testing): some repeat a few kinds of steps often.
"""

from collections.abc import Mapping
from random import Random
from typing import Final

from sim.lives.life import VARIANTS, Founding, Life, Step, Way

STEPS: Final = 7
_WAYS: Final = {Way.FLAGS: 4, Way.GROWN: 3, Way.TOKENS: 2, Way.DQLITE: 1}
_WEIGHTS: Final[Mapping[str, float]] = {
    "grow": 2, "shrink": 1, "replace": 2, "readdress": 1, "roll": 2, "outage": 1.5,
    "lose_volume": 4, "exchange_volumes": 0.7, "copy_volumes": 1.5, "damage": 1.5, "put_back": 1.2,
    "back_up": 1, "prune": 0.5, "restore": 5, "recover": 1.5, "take_over": 0.7, "rotate": 1,
    "undo": 0.5,
}  # fmt: skip
_PASTS: Final = ("restore", "recover", "replace", "readdress", "grow")


def draw(seed: int, *, has_old_release: bool = False) -> Life:
    """Return the life of a seed. With `has_old_release`, a third begin on the last release."""
    chance = Random(f"{seed}/life")
    (way,) = chance.choices(list(_WAYS), list(_WAYS.values()))
    founding = Founding(
        way,
        members=chance.choice((1, 2, 3, 3, 3, 3, 3, 3)),
        tls=chance.random() < 0.4,
        encrypted=chance.random() < 0.25,
        backups=chance.random() < 0.4,
        old_release=chance.random() < 1 / 3 and has_old_release,
    )
    weights = [each * chance.choice((0.3, 1, 1, 3)) for each in _WEIGHTS.values()]
    kinds = chance.choices(list(_WEIGHTS), weights, k=STEPS)
    if chance.random() < 0.7:
        kinds[0] = "grow" if founding.members < 3 else chance.choice(_PASTS)
    hurry = chance.choice((0.2, 0.5, 0.8))
    steps = [_step(chance, kind, founding, hurry) for kind in kinds]
    if founding.members == 1 and steps[0].kind == "grow" and chance.random() < 0.6:
        steps[0] = Step("grow", "replicas")
    if founding.old_release:
        # The last release has known faults, so only steps that it does right come before.
        before = [Step(chance.choice(("roll", "outage", "back_up", "grow")))]
        steps = [*before, Step("upgrade"), *steps]
    return Life(seed, founding, tuple(steps))


def _step(chance: Random, kind: str, founding: Founding, hurry: float) -> Step:
    variants = list(VARIANTS[kind])
    if kind == "restore":
        # These two are steps of their own only in a cluster that has the means.
        for how, is_apt in (("latest", founding.backups), ("tls_forgotten", founding.tls)):
            variants = [*variants, how, how] if is_apt else [e for e in variants if e != how]
    return Step(kind, chance.choice(variants), chance.randrange(3), chance.random() < hurry)
