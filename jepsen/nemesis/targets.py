"""Chooses the members that a fault affects, when it begins.

Only members that are up are chosen. The choice depends only on the random numbers and on which
members are up and lead.
"""

from collections.abc import Sequence
from random import Random

from jepsen.environment.cluster import Cluster
from jepsen.nemesis.admin_requests import leader
from jepsen.nemesis.fault import NotApplicableError

TARGETS = ("leader", "follower", "followers", "one", "minority", "majority", "all")


def choose_members(who: str, cluster: Cluster, chance: Random) -> tuple[int, ...]:
    """Return members for one of the words of `TARGETS`, ascending.

    "followers" are the largest minority without the leader. Raises NotApplicableError if there are
    none.
    """
    up = [number for number in range(cluster.size) if cluster.is_up(number)]
    minority = max(1, (cluster.size - 1) // 2)
    match who:
        case "leader":
            found = _leading(cluster)
        case "follower" | "followers":
            leads = leader(cluster)
            count = 1 if who == "follower" else minority
            found = _some([number for number in up if number != leads], count, chance)
        case "one":
            found = _some(up, 1, chance)
        case "minority":
            found = _some(up, minority, chance)
        case "majority":
            found = _some(up, cluster.size // 2 + 1, chance)
        case "all":
            found = up
        case _:
            raise AssertionError(f"unknown choice {who}")
    if not found:
        raise NotApplicableError(f"there is no {who}")
    return tuple(sorted(found))


def _leading(cluster: Cluster) -> list[int]:
    """Return the leader, unless it is the machine that a chore controls."""
    found = leader(cluster)
    return [] if found is None or found > cluster.size else [found]


def _some(among: Sequence[int], count: int, chance: Random) -> list[int]:
    return chance.sample(list(among), min(count, len(among)))
