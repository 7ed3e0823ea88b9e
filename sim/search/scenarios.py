"""The searches of `trine sim search`: where each starts, and its bound."""

from collections.abc import Callable
from typing import Final, NamedTuple

from sim.search.cluster import Cluster
from sim.search.explore import Bound, Search
from sim.search.moves import Kind
from sim.search.shell import Shell
from sim.search.starts import (
    alone,
    copied_in_turn,
    grown,
    grown_and_listed,
    readdressed,
    recovered,
    recovered_and_listed,
    renewed,
    restored,
    scaled,
    settled,
    unfounded,
    unlisted,
)
from sim.search.states import World


class Scenario(NamedTuple):
    """A start, and the schedules that are tried from it."""

    start: Callable[[Cluster, int], World]
    members: int
    bound: Bound
    quick_steps: int
    """The length of its schedules in the quick search."""

    def search(self, shell: type[Shell] = Shell, *, is_quick: bool = False) -> Search:
        """Return its search; raises BrokenError if the rules break on the way to its start."""
        bound = self.bound._replace(steps=self.quick_steps) if is_quick else self.bound
        # Each peer pins two starts, and the newest is kept: no smaller list can be right.
        cluster = Cluster(
            shell(2 * self.members - 1) if Kind.CRASH_LOOP in bound.budgets else shell()
        )
        return Search(cluster, self.start(cluster, self.members), bound)


def _from(
    start: Callable[[Cluster, int], World], members: int, steps: tuple[int, int], **budgets: int
) -> Scenario:
    quick, full = steps
    bound = Bound(full, {Kind[name.upper()]: count for name, count in budgets.items()})
    return Scenario(start, members, bound, quick)


_LOSSES: Final = {"loss": 2, "greeting": 1, "timeout": 1, "calm": 1, "write": 1}

SCENARIOS: Final = {
    # No directory is touched.
    "late-greetings": _from(settled, 3, (4, 8), cut=1, delay=3, greeting=3, write=1),
    "greetings-and-restarts": _from(
        settled, 3, (2, 5), restart=2, delay=1, greeting=1, election=1,
    ),
    "crash-loops": _from(settled, 3, (3, 6), crash_loop=2, delay=2, greeting=2),
    "votes": _from(settled, 3, (2, 4), role=2, cut=1, restart=1, election=1, calm=1),
    "founding": _from(
        unfounded, 3, (5, 8), greeting=3, timeout=3, election=2, change=1, restart=1,
    ),
    # Lost disks.
    "lost-disk": _from(
        settled, 3, (3, 7), loss=1, greeting=2, change=1, replication=1, restart=1, election=1,
    ),
    "lost-majority": _from(settled, 3, (3, 5), loss=2, greeting=1, timeout=1, calm=2, write=1),
    "empty-founders": _from(settled, 3, (4, 6), loss=2, greeting=3, election=1, timeout=1),
    "founding-twice": _from(unfounded, 3, (3, 6), loss=2, calm=2, write=2),
    "joins": _from(
        alone, 3, (3, 6), join=2, calm=1, greeting=1, replication=1, restart=1, loss=1,
    ),
    "first-member": _from(grown, 3, (2, 4), loss=1, calm=1, write=1, timeout=1, election=1),
    # Copies.
    "old-copy": _from(
        settled, 3, (3, 7), copy=1, put_back=1, write=1, greeting=2, election=1, timeout=1,
    ),
    "old-copy-and-restarts": _from(
        settled, 3, (3, 6), copy=1, put_back=1, restart=1, calm=2, write=1,
    ),
    "unmounted-disk": _from(
        settled, 3, (3, 7), copy=1, loss=1, put_back=1, greeting=2, change=1, calm=1,
    ),
    "only-voter": _from(
        grown, 3, (2, 5), put_back=1, loss=1, greeting=1, timeout=1, calm=1, write=1,
    ),
    "only-voter-asks": _from(grown, 3, (2, 5), put_back=1, greeting=2, election=1, loss=1),
    "lost-write": _from(settled, 3, (4, 7), copy=1, write=1, put_back=1, greeting=2, calm=1),
    # Operators.
    "restore": _from(settled, 3, (2, 4), restore=1, calm=1, write=1, loss=1, rejoin=1),
    "recovered": _from(recovered, 3, (2, 5), cut=1, restart=1, loss=2, calm=1),
    "all-copies": _from(copied_in_turn, 3, (2, 5), greeting=4, election=1, calm=1, write=1),
    # Flags that no longer give the cluster's ids.
    "after-a-restore": _from(restored, 3, (2, 5), **_LOSSES),
    "after-a-recovery": _from(recovered_and_listed, 3, (2, 5), **_LOSSES),
    "after-growth": _from(grown_and_listed, 3, (2, 5), **_LOSSES),
    "new-address": _from(
        readdressed, 3, (2, 5), loss=1, timeout=1, election=1, write=1, calm=1, rejoin=1,
    ),
    "founders-gone": _from(renewed, 3, (2, 5), **_LOSSES),
    "unlisted-holder": _from(unlisted, 3, (2, 5), **_LOSSES),
    "one-to-three": _from(
        scaled, 3, (2, 5), greeting=1, calm=2, write=1, join=2, restart=1, rejoin=1,
    ),
    # Other sizes.
    "one": _from(
        alone, 1, (4, 7), restart=2, loss=1, copy=1, put_back=1, restore=1, write=2, calm=2,
    ),
    "two": _from(
        settled, 2, (3, 6), loss=1, copy=1, put_back=1, role=1, cut=1, write=1, calm=1, restart=1,
    ),
    "five": _from(settled, 5, (1, 4), loss=3, calm=1, write=1),
    "five-with-a-deposed-leader": _from(settled, 5, (1, 4), write=1, election=1, cut=2),
}  # fmt: skip
