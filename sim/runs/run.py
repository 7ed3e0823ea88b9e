"""Runs a plan, from the start of all members to the final reads on a healed cluster.

The result depends on the plan alone. Both tiers follow the same course:

    start all members -> until `duration_ms`: clients, watchers, faults -> heal
    -> wait until elections, catch-up and requests have settled -> final reads on each member -> end

The cluster must become available again after it is healed. What has not settled when `SETTLE_MS` is
over stays in the history as it is, and the checks report it.
"""

import gc
from collections.abc import Callable, Generator, Mapping
from functools import partial
from typing import TYPE_CHECKING, cast

from attrs import asdict, define, field

from sim.audit.raised import as_broken, raised_by
from sim.environment.world import World
from sim.fault_injection.cluster import Cluster
from sim.fault_injection.faults import Faults
from sim.histories.history import NEVER_US, History
from sim.histories.ops import Json
from sim.histories.recorder import Recorder
from sim.plans.plan import Plan
from sim.runs.decode_cache import loads_recalled
from sim.runs.slices import sliced
from sim.runs.small_limits import few_lives, small_limits
from sim.runs.tracing import TracingRecorder
from sim.tier_1.tier1 import Tier1Cluster
from sim.workloads.catalogue import perform
from sim.workloads.clients import Clients
from sim.workloads.kube import cached

if TYPE_CHECKING:
    from sim.tier_2.tier2 import Tier2Cluster

LAST_ITEMS_MS = 9_000
"""The plan's last reads and writes begin at most this long after the healing."""
SETTLE_MS = 25_000
"""The run ends this long after the healing, even if requests are still open."""
LOOK_MS = 250
QUIET_MS = 1_000
"""Quiet time at the end, in which watchers must receive the events they still lack."""


@define
class Run:
    """The result of a run."""

    history: History
    digest: str
    marks: Mapping[str, int]
    trace_lines: list[str]
    stats: dict[str, int] = field(factory=dict[str, int])
    """Counts of events, turns, messages and entries, and the simulated time."""
    broken: AssertionError | None = None
    """The invariant of the product or of its engine that failed. It ended the run."""
    divergences: Mapping[str, tuple[int, str]] = field(factory=dict[str, tuple[int, str]])
    """What `sim.audit` found: for each invariant when it first broke, in µs, and how."""
    states: Mapping[str, int] = field(factory=dict[str, int])
    """When a member was first in each state that `sim.audit.members` tells apart, in ms."""


def run(plan: Plan, *, tier: int = 1, trace: bool = False) -> Run:
    """Run a plan to its end, or to the first broken invariant."""
    collects = gc.isenabled()
    gc.disable()
    try:
        with (
            loads_recalled(),
            small_limits(plan.seed),
            sliced(plan.options.slices),
            few_lives(plan.options.lives_max),
        ):
            return run_whole(plan, trace=trace) if tier == 2 else _run(plan, trace=trace)
    finally:
        if collects:
            gc.enable()
            # `gc.disable` kept all objects of the run in the youngest generation, so collecting
            # that one is enough. A caller who disabled collection also decides when to collect.
            gc.collect(0)


def _run(plan: Plan, *, trace: bool) -> Run:
    world = World(plan.seed, trace=trace)
    cluster = Tier1Cluster(world, plan.options)
    steps = course(plan, cluster, tier=1)
    try:
        until_us = next(steps)
        while True:
            error = raised_by(partial(world.run_until, until_us))
            until_us = next(steps) if error is None else steps.throw(as_broken(error))
    except StopIteration as over:
        done: Run = over.value
    if (error := raised_by(cluster.close)) is not None:
        done.broken = done.broken or as_broken(error)
    world.forget()
    done.stats["turns"] = sum(member.turns for member in cluster.members)
    done.stats["entries"] = len(cluster.hashes)
    cluster.forget()
    return done


def run_whole(plan: Plan, *, trace: bool) -> Run:
    """Run a plan on whole members (tier 2)."""
    # Imported here, so that tier 1 starts without trio, SQLite and the shell.
    from sim.tier_2.tier2 import Tier2Cluster, live

    world = World(plan.seed, trace=trace)
    found: list[Run] = []

    async def script(cluster: Tier2Cluster) -> None:
        steps = course(plan, cluster, tier=2)
        broken: AssertionError | None = None
        until_us = next(steps)
        try:
            while True:
                error = await _advanced(cluster, until_us)
                if broken is None and error is not None:
                    broken = error
                    until_us = steps.throw(error)
                else:
                    until_us = next(steps)
        except StopIteration as over:
            done: Run = over.value
        done.broken = done.broken or cluster.contradiction()
        done.stats["turns"] = cluster.turns
        done.stats["entries"] = len(cluster.log.hashes)
        found.append(done)

    live(world, plan.options, script)
    # Computed again: by now it includes the final contents of the disks.
    found[0].digest = world.digest()
    return found[0]


async def _advanced(cluster: "Tier2Cluster", until_us: int) -> AssertionError | None:
    """Advance the simulation. Return the first broken invariant, of a member or of the world."""
    try:
        await cluster.advance(until_us)
    except AssertionError as error:
        return cluster.broken() or error
    return cluster.broken()


def course(plan: Plan, cluster: Cluster, *, tier: int) -> Generator[int, None, Run]:
    """Yield the times up to which the caller must advance the world; return the run.

    If an invariant breaks, the caller throws the error into the generator, which ends the run
    there.
    """
    options, world = plan.options, cluster.world
    history = History(facts=_facts(plan, tier))
    plain = Recorder(history, lambda: world.now_us)
    recorder = TracingRecorder(history, world) if world.is_traced else plain
    faults = Faults(cluster, history.faults)
    clients = Clients(options, perform, cluster, world, recorder)
    broken: AssertionError | None = None
    try:
        for member in range(cluster.size):
            _perform(partial(cluster.start, member))
        faults.start(plan.items, options.duration_ms)
        clients.start(plan.items)
        yield options.duration_ms * 1000
        faults.end()
        history.healed_us = world.now_us
        missing = yield from _settle(world, cluster)
        if missing and options.scenario:
            # Clients avoid members that do not answer, so their history may not show it.
            cluster.audit.found["INV-ALL-CATCH-UP"] = world.now_us, missing
        _perform(cluster.audit_stores)
    except AssertionError as error:
        broken = error
        # The run ended early: the checks judge what was seen so far, and expect no recovery.
        history.healed_us = NEVER_US
    recorder.end()
    recorder.excuse(cluster.excused)
    history.log = cluster.logged()
    audit = cluster.audit
    audit.end(history.log or ())
    history.caches = [
        cached(memory, history.ended_us) for memory in clients.memories if memory.cached_rev
    ]
    clients.forget()
    stats = {
        "events": world.events,
        "messages": cluster.network.messages,
        "simulated_us": history.ended_us,
    }
    return Run(
        history, world.digest(), world.marks, world.lines, stats, broken, audit.found, audit.states
    )


def _perform(work: Callable[[], object]) -> None:
    """Raise any exception of the product as a broken invariant."""
    if (error := raised_by(work)) is not None:
        raise as_broken(error)


def _settle(world: World, cluster: Cluster) -> Generator[int, None, str]:
    """Wait until the plan's last items are done and the cluster is at rest; return what is not."""
    healed_us = world.now_us
    yield healed_us + LAST_ITEMS_MS * 1000
    while (missing := cluster.settled()) and world.now_us < healed_us + SETTLE_MS * 1000:
        yield world.now_us + LOOK_MS * 1000
    yield world.now_us + QUIET_MS * 1000
    return missing


def _facts(plan: Plan, tier: int) -> dict[str, Json]:
    options: dict[str, Json] = {}
    for name, value in asdict(plan.options).items():
        options[name] = list(cast(tuple[str, ...], value)) if isinstance(value, tuple) else value
    return {"seed": plan.seed, "tier": tier, "options": options}
