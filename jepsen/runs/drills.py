"""Drills: runs that repeat one fault on a fixed schedule, and report the figures that it is about.

    outages         five members; two followers are cut off for 4 s, then lose 20 % of their packets
    hanging-disk    three members; the leader's disk hangs for 20 s, under writes and renewals

All checks of a run apply. A drill also fails if it could not inject all its faults.
"""

from collections.abc import Callable, Iterator, Sequence
from random import Random
from typing import Final

from attrs import frozen

from jepsen.checkers.finding import Finding
from jepsen.checkers.stalls import AFTER_US, RENEWALS, WRITES, judge_stalls, stalls_of
from jepsen.nemesis.fault import Arguments, PlannedFault
from jepsen.nemesis.hang import Hang
from jepsen.nemesis.lossy import Lossy
from jepsen.workloads.plan import Load
from sim.histories.history import History
from sim.histories.ops import Grant, KeepAlive, Op, Put, to_json
from sim.plans.plan import APART, Item
from sim.workloads.lease import PREFIX

MARGIN_MS: Final = 10_000
"""The time with load before the first fault; the last one may be late by as much."""
OUTAGE_MS: Final = 4_000
HANG_MS: Final = 20_000
STALL_US_MAX: Final = 3_000_000
"""Three election timeouts, of Trine and of etcd."""
LEASE, TTL_S = 1, 8
EVERY_MS: Final = 200
"""How often each member gets a write, and a renewal: the resolution of the measured stalls."""
LARGE_BYTES: Final = 4_500
"""Every other value is like a pod. A member syncs those in a thread, and small ones in its loop."""

Measured = tuple[list[Finding], list[str]]


@frozen
class Drill:
    """The load and the faults of a run, and what is measured besides the usual checks."""

    load: Load
    faults: Sequence[PlannedFault]
    items: Sequence[Item] = ()
    """What clients do besides the workload."""
    measure: Callable[[History], Measured] = lambda _: ([], [])

    @property
    def nemesis(self) -> str:
        """The name of its nemesis."""
        return self.faults[0].nemesis

    def judge(self, history: History) -> Measured:
        """Return its findings, and its figures as sentences."""
        found, notes = self.measure(history)
        done = sum(each.on for each in history.faults)
        if done < len(self.faults):
            why = f"only {done} of {len(self.faults)} faults could be injected"
            found.append(Finding.under_fault(self.nemesis, why, history.healed_us))
        return found, notes


def outages(count: int, seed: int, delay_ms_max: int = 0) -> Drill:
    """Return a drill of so many outages; for as long again after each, packets are lost."""
    how: Arguments = {"who": "followers", "outage_percent": 50, "loss_percent": 20}
    arguments = {**how, "delay_ms_max": delay_ms_max}
    faults = _repeated(Lossy.name, arguments, count, seed, 2 * OUTAGE_MS, rest_ms=300)
    load = Load("register", 5, faults[-1].until_ms + MARGIN_MS, rate=30, watchers=0)
    return Drill(load, faults)


def hanging_disk(count: int, seed: int) -> Drill:
    """Return a drill in which the disk of whichever member leads hangs so many times."""
    faults = _repeated(Hang.name, {"who": "leader"}, count, seed, HANG_MS, rest_ms=10_000)
    load = Load("lease", 3, faults[-1].until_ms + MARGIN_MS + AFTER_US // 1000, rate=0, watchers=0)
    return Drill(load, faults, tuple(_steady(load)), _stalls)


def _repeated(
    nemesis: str, arguments: Arguments, count: int, seed: int, long_ms: int, *, rest_ms: int
) -> list[PlannedFault]:
    chance = Random(f"drill/{seed}")
    return [
        PlannedFault(at_ms, at_ms + long_ms, nemesis, nemesis, chance.getrandbits(32), arguments)
        for at_ms in (MARGIN_MS + turn * (long_ms + rest_ms) for turn in range(count))
    ]


def _steady(load: Load) -> Iterator[Item]:
    """Yield writes and renewals through every member, of which none waits for another."""
    yield _asked(1_000, 0, Grant(LEASE, TTL_S))
    yield _asked(4_000, 0, Put(f"{PREFIX}held", "held", lease=LEASE))
    for turn, time_ms in enumerate(range(4_000, load.duration_ms - EVERY_MS, EVERY_MS)):
        for member in range(load.members):
            value = f"{member}-{turn}".ljust(LARGE_BYTES * (turn % 2), ".")
            at_ms = time_ms + member * EVERY_MS // load.members
            yield _asked(at_ms, member, Put(f"{PREFIX}{member}", value))
            yield _asked(at_ms, member, KeepAlive(LEASE))


def _asked(time_ms: int, member: int, op: Op) -> Item:
    args = {"op": to_json(op), "member": member, APART: True}
    return Item(time_ms, "client", 0, "script.ask", args)


def _stalls(history: History) -> Measured:
    stalls = stalls_of(history, Hang.name)
    notes = [
        f"longest stall of {what} in each hang, in seconds: "
        + ", ".join(f"{each.length_us / 1e6:.1f}" for each in stalls if each.what == what)
        for what in (WRITES, RENEWALS)
    ]
    return judge_stalls(history, stalls, STALL_US_MAX), notes
