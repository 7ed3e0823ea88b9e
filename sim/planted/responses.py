"""Planted bugs of responses: stale caches, duplicate events, wrong errors.

Each causes a class of verdict that no bug of the other groups causes.
"""

# Planted bugs use internals of the product.
# pyright: reportPrivateUsage=false

from collections.abc import Generator, Iterable

from core.events.watch_types import Change, Group
from core.model import checks, errors
from core.model.errors import FAILED_PRECONDITION, TIMED_OUT_LEADER, Failure
from core.model.operations import Operation
from core.model.records import Version
from core.mvcc.state import State
from core.watch.hub import WatchHub
from sim.environment.swapping import swapped
from sim.histories.ops import Delete, Put, Txn
from sim.plans.plan import Item
from sim.planted.bug import Catalogue, ask, script, watch
from sim.planted.writing import LEADER_FALLS_AMID_WRITES
from sim.workloads.kube import PREFIX

RESPONSES = Catalogue()


def _informed() -> tuple[Item, ...]:
    """Let an informer list two objects and watch them, and delete one."""
    informer = {"member": 0, "limit": 0, "asks": False}
    return (
        ask(900, Put(f"{PREFIX}a", "1")),
        ask(950, Put(f"{PREFIX}b", "1")),
        Item(1_100, "watcher", 0, "kube.informer", {**informer}),
        ask(1_500, Delete(f"{PREFIX}a")),
        ask(1_600, Put(f"{PREFIX}b", "2")),
    )


@RESPONSES.bug(
    "watch",
    klass="watch/informer-cache",
    budget=4,
    workload="kube",
    directed=script(*_informed(), workload="kube", watchers=1),
)
def deletions_are_not_told() -> Generator[None]:
    """Synced watchers get no delete events, so deleted keys stay in caches."""
    publish = WatchHub.publish

    def sparing(self: WatchHub, state: State, changes: Iterable[Version]) -> None:
        publish(self, state, [version for version in changes if version.version])

    with swapped(WatchHub, "publish", sparing):
        yield


@RESPONSES.bug(
    "watch",
    klass="watch/unique",
    budget=4,
    workload="watch",
    directed=script(
        watch(800, "k", "l"), *(ask(900 + 50 * n, Put(f"k{n % 2}", str(n))) for n in range(6))
    ),
)
def events_are_told_twice() -> Generator[None]:
    """Synced watchers get each event twice in one response."""
    deliver = WatchHub.deliver

    def stammering(self: WatchHub, group: Group, pending: list[Change], revision: int) -> None:
        deliver(self, group, [*pending, *pending], revision)

    with swapped(WatchHub, "deliver", stammering):
        yield


@RESPONSES.bug(
    "linear",
    klass="linear/misshapen-accepted",
    budget=6,
    workload="txn",
    directed=script(ask(900, Txn((), (Put("k", "1"), Put("k", "2"))))),
)
def keys_may_be_put_twice() -> Generator[None]:
    """A transaction that puts a key twice is accepted."""

    def anything(ops: tuple[Operation, ...]) -> Failure | None:
        return None

    with swapped(checks, "check_duplicates", anything):
        yield


@RESPONSES.bug(
    "durability",
    klass="durability/refused-but-applied",
    budget=8,
    workload="register",
    members=3,
    faults=["operations", "partition"],
    nemesis_ms=300,
    clients=12,
    think_ms=10,
    operations=500,
    directed=LEADER_FALLS_AMID_WRITES,
)
def unknown_outcomes_are_called_refusals() -> Generator[None]:
    """After a leader change, writes of unknown outcome fail as if they were not applied."""
    refusal = Failure(FAILED_PRECONDITION, TIMED_OUT_LEADER.text)
    with swapped(errors, "TIMED_OUT_LEADER", refusal):
        yield
