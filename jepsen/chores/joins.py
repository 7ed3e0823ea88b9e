"""Chore "joins": a further machine joins the cluster, gets its vote, and is removed again."""

from random import Random
from typing import ClassVar

from jepsen.environment.cluster import Cluster, Need
from jepsen.nemesis.member import add_member, remove_member


class Joins:
    """Uses the last machine. Trine joins by token; an etcd is added as a learner, and promoted."""

    name: ClassVar[str] = "joins"
    needs: ClassVar[frozenset[Need]] = frozenset({Need.PROCESSES, Need.NEWCOMER})
    wishes: ClassVar[frozenset[Need]] = frozenset({Need.TOKENS})
    every_s: ClassVar[float] = 10.0

    def prepare(self, cluster: Cluster) -> None:
        """The founders have formed the cluster."""

    def perform(self, cluster: Cluster, chance: Random) -> None:
        """Remove what the last turn left, and join anew. The member stays until the next turn."""
        remove_member(cluster, cluster.slots - 1)
        add_member(cluster, cluster.slots - 1, learner=True)

    def finish(self, cluster: Cluster, chance: Random) -> str:
        """Join once more, and leave."""
        self.perform(cluster, chance)
        remove_member(cluster, cluster.slots - 1)
        return "by token" if Need.TOKENS in cluster.equipment.provided else "by member add"
