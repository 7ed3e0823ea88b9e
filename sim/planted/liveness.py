"""Planted bugs of liveness: work that stops and does not continue after all faults have ended."""

# Planted bugs use internals of the product.
# pyright: reportPrivateUsage=false

from collections.abc import Generator, Sequence

from core import node
from core.events import inputs
from core.events.effects import Effect
from core.events.watch_types import Watcher
from core.mvcc.state import State
from core.watch.hub import WatchHub
from net.raft import messages
from sim.environment.swapping import swapped
from sim.histories.ops import Put, Range
from sim.planted.bug import Catalogue, ask, fault, script, watch

LIVENESS = Catalogue()


@LIVENESS.bug(
    "liveness",
    workload="register",
    members=3,
    faults=["partition", "operations"],
    directed=script(
        *(ask(900 + 100 * n, Put("k", str(n)), member=n) for n in range(20)),
        *(ask(9_000 + n, Range("k"), client=n, member=n) for n in range(3)),
        *(fault(1_200 + 400 * member, "transfer", member=member) for member in range(2)),
    ),
)
def reads_end_with_leadership() -> Generator[None]:
    """A deposed leader never begins a ReadIndex round again."""
    depose, begin = node.Node.on_deposed, node.Node.begin_reads

    def noting(self: node.Node, given: inputs.Deposed) -> None:
        if self.leading_term:
            vars(self)["is_silent"] = True
        depose(self, given)

    def silent(self: node.Node) -> Sequence[Effect]:
        return () if vars(self).get("is_silent") else begin(self)

    with swapped(node.Node, "on_deposed", noting), swapped(node.Node, "begin_reads", silent):
        yield


@LIVENESS.bug(
    "watch",
    workload="watch",
    directed=script(
        *(ask(900 + 20 * n, Put("k", str(n))) for n in range(40)), watch(1_500, "k", rev=2)
    ),
)
def catching_up_never_ends() -> Generator[None]:
    """An unsynced watcher gets its first slice of old events, and then nothing more."""
    catch_up = WatchHub.catch_up

    def once(self: WatchHub, state: State) -> bool:
        more = catch_up(self, state)
        for watcher in list(self.unsynced):
            self.join_group(watcher)
        return more

    join = WatchHub.join_group

    def losing(self: WatchHub, watcher: Watcher) -> None:
        join(self, watcher)
        watcher.start = 1 << 60

    with swapped(WatchHub, "catch_up", once), swapped(WatchHub, "join_group", losing):
        yield


@LIVENESS.bug(
    "liveness",
    budget=0,
    directed=script(
        *(ask(900, Put("k", str(n) * 2_000), client=n, member=n) for n in range(3)),
        *(ask(9_000 + n, Put("k", str(n)), client=n, member=n) for n in range(3)),
        engine="raft",
    ),
)
def followers_take_less_than_leaders_append() -> Generator[None]:
    """Followers have a limit for entries of their own, below what admission lets through."""
    with swapped(messages, "ENTRY_BYTES_MAX", 1_000):
        yield
