"""The part of tier 2's cluster that injects faults into disks.

`sim.fault_injection.budget` limits how many disks can be damaged.
"""

from collections.abc import Callable
from typing import Final, Literal

from sim.fault_injection.budget import Budget
from sim.tier_2.machine import Machine

Failing = Literal["", "read", "write", "sync"]
Naming = Literal["", "create", "rename", "unlink", "sync"]
_FAILING: Final[dict[str, Failing]] = {
    "": "", "read": "read", "write": "write", "sync": "sync",
}  # fmt: skip
_NAMING: Final[dict[str, Naming]] = {
    "": "", "create": "create", "rename": "rename", "unlink": "unlink", "sync": "sync",
}  # fmt: skip


class Disks:
    """Implements the disk faults of `sim.fault_injection.cluster.Cluster` for tier 2."""

    machines: list[Machine]
    budget: Budget

    def disk_slow(self, member: int, operation_ms: int) -> bool:
        """Make each sync take longer."""
        self.machines[member].traits.slow_us = operation_ms * 1000
        return True

    def disk_hang(self, member: int, *, hanging: bool) -> None:
        """Let no sync and no job end, or let them go on."""
        machine = self.machines[member]
        machine.traits.is_hanging = hanging
        if machine.ground is not None:
            machine.ground.pause(on=machine.holds > 0)

    def jobs_slow(self, member: int, operation_ms: int) -> None:
        """Make each job take longer."""
        self.machines[member].traits.slow_job_us = operation_ms * 1000

    def disk_fail(self, member: int, what: str) -> bool:
        """Make the next read, write or sync fail with EIO. "" cancels it."""
        faults = self.machines[member].disk.faults
        faults.next_error = _FAILING[what]
        if not what:
            faults.error_from = None
        return True

    def disk_fail_at_start(self, member: int, operation: int) -> bool:
        """Make a disk operation fail with EIO in the next start, from this number on."""
        self.machines[member].disk.faults.error_from = max(1, operation)
        return True

    def disk_full(self, member: int, *, full: bool) -> bool:
        """Fill a member's disk, or free it again."""
        disk = self.machines[member].disk
        disk.faults.capacity_bytes = disk.used_bytes if full else None
        return True

    def disk_lie(self, member: int, *, lying: bool) -> bool:
        """Make syncs report success without doing anything."""
        self.machines[member].disk.faults.lying_sync = lying
        return True

    def damage(self, member: int, what: str, file: str, *, at_permille: int, bit: int) -> bool:
        """Damage a file of a member that is down, if the cluster survives it."""
        if not self.budget.allows(self.machines[member].partner.number):
            return False
        self.budget.truth.harmed.add(self.machines[member].partner.number + 1)
        return self.machines[member].damage(what, file, at_permille=at_permille, bit=bit)

    def power_loss(self, member: int, operations: int, then: Callable[[], None]) -> bool:
        """Call `then` at the `operations`-th disk operation from now."""
        machine = self.machines[member]
        machine.disk.faults.power_loss_at = machine.disk.operations + max(1, operations)
        machine.when_power_goes = then
        return True

    def power_loss_naming(self, member: int, operation: str, then: Callable[[], None]) -> bool:
        """Call `then` at the disk's next directory operation of this kind; "" cancels it."""
        machine = self.machines[member]
        machine.disk.faults.power_loss_naming = _NAMING[operation]
        if operation:
            machine.when_power_goes = then
        return True

    def disarm(self, member: int) -> None:
        """Cancel a planned power loss."""
        faults = self.machines[member].disk.faults
        faults.power_loss_at = None
        faults.power_loss_naming = ""
