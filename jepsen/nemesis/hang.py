"""Nemesis "hang": the device under a member stops answering and later returns, without an error.

A network volume does that. Writes to the page cache still succeed, and every sync waits. It runs
alone, because a process that waits for such a device cannot be killed.
"""

from collections.abc import Iterable
from functools import partial
from random import Random
from typing import ClassVar

from jepsen.environment import disk
from jepsen.environment.cluster import Cluster, Need
from jepsen.nemesis.fault import Arguments, InjectedFault, Options, PlannedFault
from jepsen.nemesis.targets import choose_members


class Hang:
    """Freezes the file system that holds the image of a member's disk."""

    name: ClassVar[str] = "hang"
    needs: ClassVar[frozenset[Need]] = frozenset({Need.PROCESSES, Need.HANGING_DISKS})
    is_alone: ClassVar[bool] = True

    def draw(self, chance: Random, options: Options) -> tuple[str, Arguments]:
        """Choose the members, mostly the leader: it still sends heartbeats."""
        who = chance.choices(("leader", "follower", "minority"), (4, 1, 1))[0]
        return "hang", {"who": who}

    def begin(self, fault: PlannedFault, cluster: Cluster) -> InjectedFault:
        """Stop the devices; at the end they complete all that waited."""
        targets = choose_members(fault.word("who"), cluster, fault.chance)
        for number in targets:
            disk.freeze(cluster.disk_below(number))
        return InjectedFault(targets, fault.word("who"), partial(_return, cluster, targets))

    def heal(self, cluster: Cluster) -> None:
        """Let all devices answer."""
        for number in range(cluster.slots):
            disk.thaw(cluster.disk_below(number))


def _return(cluster: Cluster, targets: Iterable[int]) -> str:
    for number in targets:
        disk.thaw(cluster.disk_below(number))
    ended = [number for number in targets if not cluster.is_up(number)]
    for number in ended:
        cluster.start(number)
    return f"{ended} had ended" if ended else ""
