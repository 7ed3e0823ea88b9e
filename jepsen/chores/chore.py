"""A chore: something that is done to a cluster again and again, whatever faults are in force."""

from random import Random
from typing import ClassVar, Protocol

from jepsen.environment.cluster import Cluster, Need


class Chore(Protocol):
    """One kind of chore in one run. Its methods are called by one thread at a time."""

    name: ClassVar[str]
    needs: ClassVar[frozenset[Need]]
    wishes: ClassVar[frozenset[Need]]
    """What it uses if the server has it; otherwise it does the same in etcd's way."""
    every_s: ClassVar[float]
    """The average pause between two turns."""

    def prepare(self, cluster: Cluster) -> None:
        """Set a healthy cluster up, before clients begin. Raises ClusterError."""
        ...

    def perform(self, cluster: Cluster, chance: Random) -> None:
        """Do it once. Raises ClusterError if faults prevent that, and FindingError."""
        ...

    def finish(self, cluster: Cluster, chance: Random) -> str:
        """Show on the healed cluster that it works; return what was seen, or "".

        Raises ClusterError and FindingError; both are findings now.
        """
        ...
