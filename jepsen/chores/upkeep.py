"""Chores "defragment" and "rotation": members rewrite their stores while they serve."""

from functools import partial
from random import Random
from typing import ClassVar

from jepsen.environment.cluster import Cluster, Need
from jepsen.nemesis.admin_requests import defragment, retry, wait_until
from jepsen.nemesis.fault import FindingError

FINISH_S = 30.0
ROTATED = "finished key rotation"
"""How the log line begins that ENCRYPTION.md tells operators to wait for."""


class Defragmentation:
    """Defragments one member."""

    name: ClassVar[str] = "defragment"
    needs: ClassVar[frozenset[Need]] = frozenset({Need.PROCESSES})
    wishes: ClassVar[frozenset[Need]] = frozenset()
    every_s: ClassVar[float] = 8.0

    def prepare(self, cluster: Cluster) -> None:
        """Nothing is needed."""

    def perform(self, cluster: Cluster, chance: Random) -> None:
        """Ask a member, whether it is healthy or not."""
        defragment(cluster.client_endpoint(chance.randrange(cluster.size)))

    def finish(self, cluster: Cluster, chance: Random) -> str:
        """Defragment every member."""
        for number in range(cluster.size):
            retry(partial(defragment, cluster.client_endpoint(number)), FINISH_S)
        return ""


class Rotation:
    """Gives all members a new encryption key."""

    name: ClassVar[str] = "rotation"
    needs: ClassVar[frozenset[Need]] = frozenset({Need.PROCESSES, Need.KEYS})
    wishes: ClassVar[frozenset[Need]] = frozenset()
    every_s: ClassVar[float] = 15.0

    def prepare(self, cluster: Cluster) -> None:
        """The members have started with the first key."""

    def perform(self, cluster: Cluster, chance: Random) -> None:
        """Add a key; each member rotates when it next reads the file."""
        cluster.equipment.add_key()

    def finish(self, cluster: Cluster, chance: Random) -> str:
        """Add a last key, and wait until every member has finished a rotation."""
        before = _rotations(cluster)
        cluster.equipment.add_key()

        def waiting() -> list[int]:
            return [n for n, count in enumerate(_rotations(cluster)) if count == before[n]]

        if not wait_until(lambda: not waiting(), FINISH_S):
            raise FindingError(f"members {waiting()} do not rotate within {FINISH_S:.0f} s")
        return f"members finished {sum(_rotations(cluster))} rotations"


def _rotations(cluster: Cluster) -> list[int]:
    return [cluster.log_text(number).count(ROTATED) for number in range(cluster.size)]
