"""The interface through which nemeses control a cluster: processes, links, clocks and disks.

Members are numbered from 0, as in histories. The first `size` members found the cluster; the slots
after them are spare: prepared but not started. Each method blocks until it is done and raises
`ClusterError` if that is impossible. One thread at a time may control a member, and not the
clients'. `Cluster.lacks` says before a run what a nemesis needs and this cluster does not have.
"""

from collections.abc import Sequence
from contextlib import AbstractContextManager
from enum import Enum
from pathlib import Path
from typing import Protocol


class ClusterError(Exception):
    """A member, link, clock or disk could not be controlled.

    The text says what failed, and how.
    """


class Need(Enum):
    """What a nemesis needs of a cluster; the value describes it to the user."""

    PROCESSES = "members that this run starts (not --server endpoints:...)"
    NAMESPACES = "network namespaces (root)"
    IPTABLES = "iptables inside the namespaces (root, and the program installed)"
    TBF = "tc with the tbf discipline inside the namespaces (root)"
    LINKS = "links between members that pass a proxy (--links proxied, or no namespaces)"
    FAKETIME = "libfaketime, and members that are not linked statically (not etcd)"
    DISKS = "a file system for each member (root, loop devices, mkfs.ext4)"
    SPARE = "a spare member"
    SECOND_BUILD = "a second build of the server (--upgrade-to)"
    RETURNING = "members that notice a lost or old disk, and come back by themselves (not etcd)"
    PACKET_QUEUES = "iptables with NFQUEUE inside the namespaces (root, and the program installed)"
    HANGING_DISKS = "a file system within another for each member (root, loop devices, mkfs.xfs)"
    CERTIFICATES = "members that know their clients by certificates"
    KEYS = "members that encrypt their data (not etcd)"
    SCHEDULED_BACKUPS = "members that take backups by themselves (not etcd)"
    TOKENS = "members that join by token (not etcd)"
    NEWCOMER = "a machine that joins and leaves beside the faults"


class Links(Protocol):
    """The links between members.

    Each direction is separate, whichever member opened the connection.
    """

    def block(self, source: int, target: int, how: str) -> None:
        """Block one direction of a link; `how` is "drop", "reset" or "" (unblock).

        drop: bytes are held until the link is unblocked. reset: connections between the two are
        reset, and new ones too, as soon as they are made.
        """
        ...

    def delay(self, source: int, target: int, *, delay_ms: int, jitter_ms: int) -> None:
        """Delay all bytes by `delay_ms` plus up to `jitter_ms`; they stay in order, as in TCP."""
        ...

    def heal(self) -> None:
        """Remove all blocks and delays."""
        ...


class Provisions(Protocol):
    """What all members have for the chores of a run."""

    @property
    def provided(self) -> frozenset[Need]:
        """Which of certificates, keys, scheduled backups and tokens they have."""
        ...

    @property
    def backups(self) -> Path:
        """The directory of backups."""
        ...

    def add_key(self) -> None:
        """Put a new encryption key before the others, which begins a rotation on each member."""
        ...

    def key_flags(self) -> tuple[str, ...]:
        """Return the flags of each command that reads data or backups."""
        ...


class Cluster(Protocol):
    """All operations on the members of a run.

    Implemented by the harness, and by fakes in tests.
    """

    @property
    def size(self) -> int:
        """Number of founding members."""
        ...

    @property
    def slots(self) -> int:
        """Number of founding and spare members."""
        ...

    @property
    def directory(self) -> Path:
        """Where nemeses may write files (snapshots); it is deleted with the run's output."""
        ...

    def lacks(self, need: Need) -> str:
        """Return a sentence that says why a need is not met, or "". Callable before the start."""
        ...

    @property
    def equipment(self) -> Provisions:
        """What the members have for the chores of this run."""
        ...

    def run_tool(self, *words: str) -> str:
        """Run a command of Trine's first build, such as `backup verify`; return its output."""
        ...

    # ---- processes

    def is_up(self, number: int) -> bool:
        """Whether the member's process exists, paused or not."""
        ...

    def start(self, number: int, joining: Sequence[tuple[str, str]] = ()) -> None:
        """Start a member without waiting for it; does nothing if it is up.

        `joining` has the names and peer URLs of all members, including this one, of the running
        cluster that has just added it (`--initial-cluster-state existing`).
        """
        ...

    def start_by_token(self, number: int, through: int) -> None:
        """Create a token on the member `through`, and start an empty member with it."""
        ...

    def wait_ready(self, number: int, patience_s: float) -> bool:
        """Whether the member answers within this time; False at once if its process ends."""
        ...

    def stop(self, number: int) -> int:
        """Send SIGTERM, and SIGKILL after 20 s. Return the exit code, or 0 if it was not up."""
        ...

    def kill(self, number: int) -> None:
        """Send SIGKILL and wait; does nothing if the member is not up."""
        ...

    def pid(self, number: int) -> int | None:
        """The id of the member's process; None if it is not up."""
        ...

    def pause(self, number: int) -> None:
        """Send SIGSTOP; does nothing if the member is not up."""
        ...

    def resume(self, number: int) -> None:
        """Send SIGCONT; does nothing if the member is not up or not paused."""
        ...

    def exit_code(self, number: int) -> int | None:
        """The exit code, if the process ended by itself; None if it is up or was stopped here."""
        ...

    def log_text(self, number: int) -> str:
        """The member's log over all its starts."""
        ...

    def data_directory(self, number: int) -> Path:
        """The member's data directory, which contains nothing else."""
        ...

    def wipe(self, number: int) -> None:
        """Delete the contents of the data directory of a member that is not up.

        That harms it.
        """
        ...

    def harm(self, number: int) -> None:
        """Announce that a member's directory is about to be changed: it may give up its data."""
        ...

    def trust(self, number: int) -> None:
        """Announce that a member has recovered from harm: it must keep its data again."""
        ...

    def use_second_build(self, number: int, *, second: bool) -> None:
        """Choose the build of the member's next starts: that of --upgrade-to, or the first."""
        ...

    def runs_second_build(self, number: int) -> bool:
        """Whether the second build is the one of the member's last start, or of its next."""
        ...

    # ---- names and addresses

    def name(self, number: int) -> str:
        """The member's name: m0, m1, ..."""
        ...

    def client_endpoint(self, number: int) -> str:
        """Host and port at which this process reaches the member, for `open_channel`."""
        ...

    def peer_url(self, number: int) -> str:
        """The peer URL that the member advertises."""
        ...

    def votes(self, number: int) -> bool:
        """Whether the member itself says that it is a voter.

        etcd's API cannot express the state of a joining member of Trine: not a learner, and
        without a vote.
        """
        ...

    def restored(self, snapshot: Path) -> AbstractContextManager[str]:
        """Restore a snapshot as a new single-member cluster; yields its client endpoint.

        It is ready when the context begins. At the end it is stopped, and its data are deleted.
        Raises ClusterError, with the tool's message, if the snapshot is refused.
        """
        ...

    def witnessed(self) -> int:
        """The revision up to which all witnesses have seen every event; it may be compacted."""
        ...

    # ---- links, where `Need.NAMESPACES` is met

    def address(self, number: int) -> str:
        """The member's IPv4 address, the same for members and clients."""
        ...

    def device(self, number: int) -> str:
        """The name of the member's network device, inside its namespace."""
        ...

    def run_in(self, number: int, command: Sequence[str]) -> str:
        """Run a command in the member's network namespace, otherwise in ours; return its output.

        It enters with `nsenter --net=...`, because `ip netns exec` makes a mount namespace that
        does not see later mounts. Raises ClusterError with the command's message if it fails.
        """
        ...

    def within(self, number: int) -> AbstractContextManager[None]:
        """Sockets that this thread makes in this context belong to the member's network."""
        ...

    # ---- links, where `Need.LINKS` is met

    @property
    def links(self) -> Links:
        """The proxy of all links between members."""
        ...

    # ---- clocks, where `Need.FAKETIME` is met

    def clock_file(self, number: int) -> Path:
        """The file that FAKETIME_TIMESTAMP_FILE names for the member; "+0" at its start.

        The environment also has LD_PRELOAD and the variables in `faketime.ENVIRONMENT`.
        """
        ...

    # ---- disks, where `Need.DISKS` is met; `jepsen.environment.disk` implements the faults

    def disk_mount(self, number: int) -> Path:
        """Where the member's own file system is mounted; it contains the data directory."""
        ...

    def disk_remount(self, number: int) -> None:
        """Unmount and remount the disk of a member that is not up; data lost before stay lost."""
        ...

    def disk_below(self, number: int) -> Path:
        """Where the file system with the image of that disk is mounted: `Need.HANGING_DISKS`."""
        ...
