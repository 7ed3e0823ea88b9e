"""All nemeses by name, and the schedule of a run's faults.

The schedule depends only on its arguments. Time is divided into windows of random length, each
with one fault or two of different nemeses. Every nemesis is used once before one is repeated.
"""

from collections.abc import Sequence
from random import Random

from jepsen.environment.cluster import Cluster, Need
from jepsen.nemesis.admin import Admin
from jepsen.nemesis.clock import Clock
from jepsen.nemesis.corrupt import Corrupt
from jepsen.nemesis.disk import Disk
from jepsen.nemesis.fault import Nemesis, Options, PlannedFault
from jepsen.nemesis.hang import Hang
from jepsen.nemesis.lossy import Lossy
from jepsen.nemesis.member import Member
from jepsen.nemesis.partition import Loss, Partition
from jepsen.nemesis.process import Kill, Pause
from jepsen.nemesis.rot import Rot
from jepsen.nemesis.traffic import Delay, Rate
from jepsen.nemesis.upgrade import Upgrade
from jepsen.nemesis.wipe import Rollback, Wipe

NEMESES: dict[str, Nemesis] = {
    each.name: each
    for each in (
        Kill(),
        Pause(),
        Partition(),
        Loss(),
        Lossy(),
        Rate(),
        Delay(),
        Clock(),
        Disk(),
        Hang(),
        Corrupt(),
        Rot(),
        Wipe(),
        Rollback(),
        Member(),
        Admin(),
        Upgrade(),
    )
}
ALL, NONE = "all", "none"
PAIR_SHARE = 0.4
"""The share of windows with two faults, where the nemeses permit it."""


def named(words: str) -> list[str]:
    """Parse the option --nemesis: names with commas, `all` or `none`. Raises ValueError."""
    names = list(dict.fromkeys(word.strip() for word in words.split(",")))
    if names == [NONE]:
        return []
    if names == [ALL]:
        return list(NEMESES)
    unknown = [name for name in names if name not in NEMESES]
    if unknown:
        known = ", ".join([*NEMESES, ALL, NONE])
        raise ValueError(f"no nemesis is called {', '.join(unknown)}; there are: {known}")
    return names


def needs_of(names: Sequence[str]) -> frozenset[Need]:
    """Return what these nemeses need; the harness prepares it."""
    return frozenset(need for name in names for need in NEMESES[name].needs)


def lacks(name: str, cluster: Cluster) -> str:
    """Return why this nemesis cannot work on this cluster, in a sentence; "" if it can."""
    missing = [each for each in sorted(NEMESES[name].needs, key=str) if cluster.lacks(each)]
    if missing:
        return f"{name} needs {missing[0].value}: {cluster.lacks(missing[0])}"
    if name == Partition.name and cluster.lacks(Need.LINKS):
        for need in (Need.NAMESPACES, Need.IPTABLES):
            if why := cluster.lacks(need):
                return f"{name} needs {need.value}, or {Need.LINKS.value}: {why}"
    return ""


def schedule(names: Sequence[str], seed: int, options: Options) -> list[PlannedFault]:
    """Return the faults of a run in order of time. They depend only on the arguments."""
    chance = Random(f"schedule/{seed}")
    faults: list[PlannedFault] = []
    unused: list[str] = []
    at_ms = options.first_ms
    while names:
        until_ms = at_ms + int(options.every_ms * (0.6 + 0.8 * chance.random()))
        if until_ms > options.time_ms:
            break
        first = _next_nemesis(unused, names, chance)
        targets = [first]
        others = [name for name in names if name != first and not NEMESES[name].is_alone]
        if others and not NEMESES[first].is_alone and chance.random() < PAIR_SHARE:
            targets.append(chance.choice(others))
        faults += [_planned(name, chance, (at_ms, until_ms), options) for name in targets]
        at_ms = until_ms
    return sorted(faults, key=lambda fault: fault.at_ms)


def _next_nemesis(unused: list[str], names: Sequence[str], chance: Random) -> str:
    if not unused:
        unused += names
        chance.shuffle(unused)
    return unused.pop()


def _planned(name: str, chance: Random, window: tuple[int, int], options: Options) -> PlannedFault:
    """Place a fault in a window; it takes a third to three quarters of the window."""
    start_ms, end_ms = window
    long_ms = int((end_ms - start_ms) * (0.33 + 0.42 * chance.random()))
    at_ms = chance.randint(start_ms, end_ms - long_ms)
    do, arguments = NEMESES[name].draw(chance, options)
    return PlannedFault(at_ms, at_ms + long_ms, name, do, chance.getrandbits(32), arguments)
