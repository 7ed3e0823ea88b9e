"""Plays a life at a site, and shrinks one that fails."""

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from random import Random
from typing import NamedTuple

from attrs import evolve

from sim.lives.fleet import Fleet
from sim.lives.ledger import Ledger
from sim.lives.life import VARIANTS, Life
from sim.lives.mending import Operator
from sim.lives.procedures import Procedures
from sim.lives.site import Site
from sim.lives.steps import DoesNotFit, Steps
from sim.lives.verdicts import BrokenPromise, Promise


class Played(NamedTuple):
    """What came of a life."""

    life: Life
    broken: Promise | None
    seen: str
    """How the promise broke; "" if all held."""
    taken: int
    """How many steps began."""
    remedies: int
    lines: Sequence[str]
    """What the operator did and was told, with the seconds since the founding."""


def play(life: Life, site: Site, tell: Callable[[str], None] = lambda _line: None) -> Played:
    """Play a life to its end or its first broken promise. Blocks. `tell` gets each line at once."""
    began_s, lines, taken = time.monotonic(), list[str](), 0

    def note(text: str, indent: str = "  ") -> None:
        text = text.replace(f"{site.root}/", "")
        lines.append(f"{time.monotonic() - began_s:7.2f} {indent}{text}")
        tell(lines[-1])

    with closing(Fleet(site, life.founding, note)) as fleet:
        ledger = Ledger(fleet)
        procedures = Procedures(fleet, ledger)
        operator = Operator(fleet, ledger, procedures)
        try:
            note(str(life.founding), "")
            fleet.found()
            ledger.settle()
            for step in life.steps:
                taken += 1
                note(str(step), "")
                # Not by its number, so that a step does the same when others are left out.
                chance = Random(f"{life.seed}/{step}")
                try:
                    getattr(Steps(step, fleet, ledger, procedures, operator, chance), step.kind)()
                except DoesNotFit as reason:
                    note(f"skipped: {reason}")
                    continue
                # The last release prints no remedies as data.
                operator.mend(is_hurried=step.is_hurried or fleet.members[0].is_old)
            if not fleet.members[0].is_old:
                operator.mend()
        except BrokenPromise as fault:
            seen = str(fault).replace(f"{site.root}/", "")
            return Played(life, fault.promise, seen, taken, operator.remedies, lines)
        return Played(life, None, "", taken, operator.remedies, lines)


def shrink(failed: Played, play_anew: Callable[[Life], Played], tries_max: int = 40) -> Played:
    """Return the simplest life found that breaks the same promise."""
    best = failed._replace(life=evolve(failed.life, steps=failed.life.steps[: failed.taken]))
    tried = {best.life}
    while len(tried) <= tries_max:
        life = next((each for each in _simpler(best.life) if each not in tried), None)
        if life is None:
            break
        tried.add(life)
        if (again := play_anew(life)).broken is failed.broken:
            best = again._replace(life=evolve(life, steps=life.steps[: again.taken]))
    return best


def _simpler(life: Life) -> Iterator[Life]:
    steps, founding = life.steps, life.founding
    if len(steps) > 2:
        yield evolve(life, steps=steps[-1:])
    for at in range(len(steps)):
        yield evolve(life, steps=(*steps[:at], *steps[at + 1 :]))
    for plainer in (
        evolve(founding, backups=False),
        evolve(founding, encrypted=False),
        evolve(founding, tls=False),
        evolve(founding, old_release=False),
    ):
        yield evolve(life, founding=plainer)
    for at, step in enumerate(steps):
        for usual in (evolve(step, is_hurried=False), evolve(step, how=VARIANTS[step.kind][0])):
            yield evolve(life, steps=(*steps[:at], usual, *steps[at + 1 :]))
