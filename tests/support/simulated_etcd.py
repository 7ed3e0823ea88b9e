"""The workloads of the harness on the single copy of etcd, for histories within milliseconds.

The copy is correct unless a test switches on one of the faults of `FaultyCopy`.
"""

from attrs import define

from jepsen.workloads.catalogue import perform
from jepsen.workloads.plan import Load, last_items, make_plan
from jepsen.workloads.witness import WitnessedRevisions, is_witness
from sim.environment.world import World
from sim.histories.history import Fault, History
from sim.histories.ops import Admin, AdminDone, Op, Range, RangeDone, Result
from sim.histories.recorder import Recorder
from sim.plans.plan import Item
from sim.workloads.clients import Clients, Memory, Performance
from sim.workloads.kube import cached
from tests.support.single_copy import SingleCopy

SECOND_US = 1_000_000


@define(eq=False)
class FaultyCopy(SingleCopy):
    """The fields are faults, all off."""

    lag_us: int = 0
    """Members but the first answer every plain read as the store was so long ago."""
    drops: int = 0
    """Every so many-th revision does not reach the watchers of members but the first."""
    early: bool = False
    """Leases end by the time of their grant: keepalives renew nothing."""
    forgets_us: int = 0
    """At this time the store falls back to what it was a second before."""

    def __attrs_post_init__(self) -> None:
        if self.forgets_us:
            self.world.at(self.forgets_us, self._forget)

    def _do(self, op: Op, call: int) -> Result:
        model, (member, _) = self.model, self.asked[call]
        match op:
            case Range(rev=0, limit=0, keys_only=False, count_only=False) if self.lag_us and member:
                rev = self._revision_before(self.lag_us)
                kvs = tuple(model.at(op.key, op.end, rev))
                return RangeDone(rev, kvs, len(kvs))
            case Admin("hash"):
                facts = (("hash", model.rev * 7919), ("hash_revision", model.rev))
                return AdminDone(model.rev, (*facts, ("compacted", model.compacted)))
            case _:
                return super()._do(op, call)

    def _hold(self, lease: int, ttl_s: int) -> None:
        if not (self.early and self._ends_us.get(lease, 0) > self.world.now_us):
            super()._hold(lease, ttl_s)

    def _events(self, stream, rev: int):
        is_dropped = self.drops and stream.member and rev % self.drops == 0
        return [] if is_dropped else super()._events(stream, rev)

    def _revision_before(self, ago_us: int) -> int:
        then_us = self.world.now_us - ago_us
        return max((rev for at_us, rev in self.revisions if at_us <= then_us), default=1)

    def _forget(self) -> None:
        kept = self._revision_before(SECOND_US)
        while self.model.rev > kept:
            self.model.undo()
        self.revisions = [each for each in self.revisions if each[1] <= kept]
        self.lose_streams()


def simulated_run(load: Load, *, seed: int = 1, **faults: int | bool) -> History:
    """Run a plan against a little etcd and return what clients saw, healed and ended."""
    plan, world = make_plan(seed, load), World(seed)
    store = FaultyCopy(world, world.chance("copy"), lost=1, **faults)
    bounds = {"watch_us": 2_000_000, "elect_us": 1_000_000}
    history = History(facts={"bounds": dict(bounds), "seed": seed, "label": "a little etcd"})
    witnessed = WitnessedRevisions()

    def performance(item: Item, memory: Memory) -> Performance:
        if is_witness(item):
            return witnessed.watch(item, memory)
        return witnessed.limit_compactions(perform(item, memory), memory)

    recorder = Recorder(history, lambda: world.now_us)
    clients = Clients(plan.options, performance, store, world, recorder)
    clients.start(plan.items)
    world.run_until(plan.options.duration_ms * 1000)
    history.healed_us = world.now_us
    store.heal()
    clients.start(last_items(plan.options, world.now_us // 1000))
    world.run_until(world.now_us + 20 * SECOND_US)
    recorder.end()
    history.caches = [
        cached(memory, history.ended_us) for memory in clients.memories if memory.cached_rev
    ]
    return history


def with_faults(history: History) -> History:
    """Return the history with invented faults, for tests of diagrams."""
    third = history.ended_us // 6
    kinds = (("kill", (1,)), ("partition", (0, 2)), ("pause", (0,)), ("clock", (4,)))
    history.faults = [
        Fault(third * place + (0 if on else 700_000 * (place + 1)), what, members, on, "drawn")
        for place, (what, members) in enumerate(kinds, 1)
        for on in (True, False)
    ]
    return history


__all__ = ["Load", "simulated_run", "with_faults"]
