"""The part of tier 1's cluster that changes data directories and flags.

There are no files in tier 1: a data directory is what a start reads (`sim.tier_1.disk`). Faults
that need files, certificates or other programs exist in tier 2 only.
"""

from collections.abc import Callable, Collection
from typing import cast

from attrs import evolve

from net.event_loop.founding import founding_payloads
from sim.consensus.engines import founders
from sim.environment.network import Network
from sim.environment.wires import Wires
from sim.fault_injection.cluster import Files
from sim.plans.plan import Options
from sim.tier_1.disk import Copied
from sim.tier_1.member import Member


class Directories1:
    """Implements `sim.fault_injection.cluster.Directories` for tier 1."""

    members: list[Member]
    options: Options
    network: Network
    wires: Wires
    files: Files | None = None
    clones: dict[int, Member]

    another: Callable[[int], Member]
    """Creates a new machine with the number of an existing one."""

    def found(self, machine: Member) -> None:
        """Write the first log entries of a founder to an empty disk."""
        machine.disk.found(founding_payloads(founders(self.options.members)))

    def wipe(self, member: int) -> None:
        """Delete a member's data. Its flags stay as they are."""
        machine = self.members[member]
        if not machine.is_up:
            machine.disk.wipe()
            if member < self.options.members:
                self.found(machine)

    def unmounted(self, member: int) -> object:
        """Delete the data of a member that is down, and return it for `put_back`."""
        disk = self.members[member].disk
        volume = Copied(disk.log, disk.generations, disk.papers)
        self.wipe(member)
        return volume

    def copied(self, member: int) -> object | None:
        """Copy the data directory of a running member."""
        machine = self.members[member]
        return machine.disk.copied() if machine.is_up else None

    def starts(self, member: int) -> Collection[int]:
        """Return the random numbers that a member's data directory got at its starts."""
        return self.members[member].disk.papers.lives

    def start_met(self, member: int, other: int) -> int:
        """Return the last start of `other` that a member has met; 0 if none."""
        met = self.members[member].disk.papers.met(other + 1)
        return 0 if met is None else met.life

    def put_back(self, member: int, copy: object) -> None:
        """Replace a member's data directory by a copy."""
        machine = self.members[member]
        if not machine.is_up:
            machine.disk.put_back(cast(Copied, copy))

    def give_up(self, member: int) -> None:
        """Allow the cluster to replace a member's data directory, as `trine rejoin` does."""
        self.members[member].disk.papers.consent.give()

    def limit(self, member: int, quota_bytes: int) -> None:
        """Set a member's quota for its next start. 0 restores the common one."""
        quota_bytes = quota_bytes or self.options.quota_bytes
        self.members[member].options = evolve(self.options, quota_bytes=quota_bytes)

    def clone(self, member: int, *, on: bool) -> None:
        """Replace a running member by a machine with an empty disk, or undo that."""
        machine = self.members[member]
        if member not in self.clones:
            self.clones[member] = self.another(member)
            self.found(self.clones[member])
        clone = self.clones[member]
        machine.pause(on=on)
        clone.start() if on else clone.crash("all", "clone")
        self.wires.move(member, clone if on else machine)
