"""The interface of a simulated cluster, as faults and runs use it. Both tiers implement it.

Members are numbered from 0. Both tiers run the same plan through the same methods, so a verdict
that only one of them gives points to what only that tier contains. A method does nothing for a
member that is down, unless its description says otherwise.
"""

from collections.abc import Callable, Collection
from typing import Final, Protocol

from sim.audit.members import Audit
from sim.consensus.raft_checker import RaftChecker
from sim.environment.machines import Machines
from sim.environment.network import Network
from sim.environment.platter import Survival
from sim.environment.wires import Wires
from sim.environment.world import World
from sim.fault_injection.budget import Budget
from sim.histories.history import Logged, Seen, WatchSpec
from sim.histories.ops import Op, Result

SYNC_US: Final = 400
"""Mean duration of a sync on a healthy disk."""


class Endpoint(Protocol):
    """The members as clients reach them."""

    def ask(self, member: int, op: Op, deadline_ms: int, then: Callable[[Result], None]) -> None:
        """Send an operation to a member.

        Calls `then` exactly once, later, at the latest at the deadline.
        """
        ...

    def watch(
        self, member: int, spec: WatchSpec, sink: Callable[[Seen], None]
    ) -> Callable[[], None]:
        """Open a watch on a member.

        Returns a function that closes it. A broken stream gives "lost".
        """
        ...


class Files(Protocol):
    """Operations on files and certificates, which only tier 2 has.

    The members must be down, unless noted otherwise.
    """

    def exchange(self, a: int, b: int) -> None:
        """Exchange the data directories of two members."""
        ...

    def exchange_back(self, a: int, b: int) -> bool:
        """Leave neither member with the other's directory. Returns False if one is not down."""
        ...

    def owner(self, member: int) -> int:
        """Return the member whose data directory is on this member's machine, which may run."""
        ...

    def begin_alone(self, member: int) -> None:
        """Delete a member's data. From now on its flags name no other member."""
        ...

    def look_into_store(self, member: int) -> None:
        """Open a member's store with another program, read it and close it."""
        ...

    def rot(self, member: int, file: str, *, at_permille: int, bit: int) -> bool:
        """Flip a bit in a file of a running member. Returns False if it does not serve."""
        ...

    def certify(self, member: int, holder: int) -> None:
        """Start a member with the certificate of `holder`, from its next start on."""
        ...

    def save(self, member: int, then: Callable[[bytes], None]) -> None:
        """Download a snapshot from a running member. Calls `then` if it is complete."""
        ...

    def restore(self, member: int, snapshot: bytes, *, beside_journal: bool) -> None:
        """Replace a data directory by a snapshot. `beside_journal` keeps the old journal."""
        ...

    def recover(self, member: int) -> None:
        """Found a new cluster of one member from its data directory."""
        ...


class Directories(Protocol):
    """Operations of an operator on members' data directories and flags."""

    @property
    def truth(self) -> RaftChecker:
        """The reference log, against which Raft's guarantees are checked."""
        ...

    @property
    def excused(self) -> Collection[int]:
        """Acknowledged calls that may be lost: see `RaftChecker.may_fork`."""
        ...

    @property
    def provision(self) -> Machines:
        """The machines of the cluster, and which are members according to the log."""
        ...

    @property
    def budget(self) -> Budget:
        """Limits which disks may be lost."""
        ...

    @property
    def files(self) -> Files | None:
        """Operations on files; None in tier 1."""
        ...

    def wipe(self, member: int) -> None:
        """Delete a member's data. Its flags stay as they are."""
        ...

    def unmounted(self, member: int) -> object:
        """Delete the data of a member that is down, and return it for `put_back`."""
        ...

    def copied(self, member: int) -> object | None:
        """Copy the data directory of a running member."""
        ...

    def starts(self, member: int) -> Collection[int]:
        """Return the random numbers that a running member's data directory got at its starts."""
        ...

    def start_met(self, member: int, other: int) -> int:
        """Return the last start of `other` that a running member has met; 0 if none."""
        ...

    def put_back(self, member: int, copy: object) -> None:
        """Replace a member's data directory by a copy."""
        ...

    def give_up(self, member: int) -> None:
        """Allow the cluster to replace a member's data directory, as `trine rejoin` does."""
        ...

    def limit(self, member: int, quota_bytes: int) -> None:
        """Set a member's quota for its next start. 0 restores the common one."""
        ...

    def clone(self, member: int, *, on: bool) -> None:
        """Replace a running member by a machine with an empty disk, or undo that."""
        ...


class Cluster(Endpoint, Directories, Protocol):
    """A set of members in a simulated world."""

    @property
    def world(self) -> World:
        """The simulated world, with its clock."""
        ...

    @property
    def network(self) -> Network:
        """The network between the members."""
        ...

    @property
    def wires(self) -> Wires:
        """The connections of members with a Raft engine."""
        ...

    @property
    def audit(self) -> Audit:
        """The checks inside members."""
        ...

    @property
    def size(self) -> int:
        """Number of machines, running or not."""
        ...

    def is_up(self, member: int) -> bool:
        """Whether a member runs. A paused one does."""
        ...

    def leader(self) -> int | None:
        """Return the member that believes it leads in the highest term; None if there is none."""
        ...

    # Processes.

    def start(self, member: int) -> None:
        """Start a member. Does nothing if it runs."""
        ...

    def crash(self, member: int, survival: Survival) -> None:
        """End a member abruptly. `survival` says which of its unsynced writes survive."""
        ...

    def stop(self, member: int) -> None:
        """Ask a member to shut down, as an operator does. Tier 1 ends it at once.

        If `start` is called before it has ended, it starts as soon as it has.
        """
        ...

    def crash_at(self, member: int, point: str, hits: int, then: Callable[[], None]) -> None:
        """Call `then`, which ends the member, when it passes a point for the `hits`-th time.

        A later call for the same member replaces this one; an empty point cancels it.
        """
        ...

    def pause(self, member: int, *, on: bool) -> None:
        """Stop a process as SIGSTOP does, or continue it. Each stop needs its own continuation."""
        ...

    # Clocks.

    def clock_rate(self, member: int, ppm: int) -> None:
        """Make a member's clocks run fast or slow. Also works while it is down."""
        ...

    def clock_step(self, member: int, step_ms: int) -> None:
        """Change a member's wall clock. Also works while it is down."""
        ...

    def clock_stall(self, member: int, ms: int) -> None:
        """Suspend a machine: the member does nothing, and its monotonic clock stands still."""
        ...

    # Disks. Each method returns whether the tier supports the fault.

    def disk_slow(self, member: int, operation_ms: int) -> bool:
        """Make each sync take this long. 0 restores normal speed."""
        ...

    def disk_hang(self, member: int, *, hanging: bool) -> None:
        """Let no sync and no job of a helper thread end, or let them go on. Both tiers can."""
        ...

    def jobs_slow(self, member: int, operation_ms: int) -> None:
        """Make each job of a helper thread take this much longer. Both tiers can."""
        ...

    def disk_fail(self, member: int, what: str) -> bool:
        """Make the next read, write or sync fail with EIO. "" cancels it."""
        ...

    def disk_fail_at_start(self, member: int, operation: int) -> bool:
        """Make a disk operation fail with EIO in the next start, from this number on."""
        ...

    def power_loss_naming(self, member: int, operation: str, then: Callable[[], None]) -> bool:
        """Call `then`, which ends the member, at the disk's next directory operation of a kind.

        `operation` is create, rename, unlink or sync; "" cancels it.
        """
        ...

    def disk_full(self, member: int, *, full: bool) -> bool:
        """Fill a member's disk, or free it again."""
        ...

    def disk_lie(self, member: int, *, lying: bool) -> bool:
        """Make syncs report success without doing anything."""
        ...

    def damage(self, member: int, what: str, file: str, *, at_permille: int, bit: int) -> bool:
        """Damage a file of a member that is down: flip a bit (bit_rot) or shorten it (truncate)."""
        ...

    def power_loss(self, member: int, operations: int, then: Callable[[], None]) -> bool:
        """Call `then`, which ends the member, at the `operations`-th disk operation from now."""
        ...

    # Operations.

    def depose(self, ms: int) -> None:
        """Make the leader step down. The cluster has no leader for `ms`."""
        ...

    def transfer(self, member: int) -> None:
        """Transfer leadership to a member, if it can lead."""
        ...

    def snapshot(self, member: int) -> None:
        """Make a member take a snapshot and truncate its log, even a short one."""
        ...

    def clients_blocked(self, member: int, *, on: bool) -> None:
        """Block clients from a member, and break its streams.

        Each block must be undone separately.
        """
        ...

    # The end of a run.

    def audit_stores(self) -> None:
        """Check the tables of every running member's store."""
        ...

    def logged(self) -> list[Logged] | None:
        """Return the committed log as far as it was seen; None if the tier does not record it."""
        ...

    def settled(self) -> str:
        """Return "" once all members run, agree and are idle, otherwise what is missing."""
        ...

    def close(self) -> None:
        """End all members and free their resources."""
        ...
