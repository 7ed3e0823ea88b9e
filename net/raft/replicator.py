"""The replication port: the inputs and outputs of a consensus engine. Sans-IO.

An engine orders packs, which are batches of commands. It never writes, sends or applies: it
returns what must be persisted before what may be sent, applied or answered, and the driver does
that. `net.raft.engine` implements it.
"""

from collections.abc import Mapping, Sequence
from enum import Enum
from types import MappingProxyType
from typing import NamedTuple, Protocol

from attrs import field, frozen

from core.model.members import Change as Change, ChangeKind as ChangeKind


@frozen
class Entry:
    """One entry of the log: index, term, and a pack as opaque bytes."""

    index: int
    term: int
    payload: bytes


class HardState(NamedTuple):
    """Raft's persistent state: term, member voted for (0: none), and a hint of the commit index."""

    term: int
    vote: int
    commit: int


class Receive(NamedTuple):
    """A message of a peer."""

    peer: int
    data: bytes


class LinkUp(NamedTuple):
    """A connection to a peer was established."""

    peer: int


class LinkDown(NamedTuple):
    """The connection to a peer was lost."""

    peer: int
    has_timed_out: bool = False
    """Whether one end was only silent. A link that breaks suggests that the peer has died."""


class Propose(NamedTuple):
    """A proposal: append this pack, or forward it to the leader. `token` names it in `resolved`."""

    token: int
    payload: bytes


class ReadIndex(NamedTuple):
    """A ReadIndex request: confirm leadership with a quorum, then report the index.

    `token` names it in `read_ready` or `read_lost`.
    """

    token: int


class Persisted(NamedTuple):
    """Every `persist` request up to this sequence is durable."""

    sequence: int


class PersistRefused(NamedTuple):
    """The disk is full: nothing of this `persist` request was written.

    `durable` is not 0 if the reserve is used up as well: the store holds everything up to that
    index durably, and the log must be cut there, even if a follower still needs it. Nothing else
    can make room.
    """

    sequence: int
    durable: int = 0


class DiskRoom(NamedTuple):
    """What the disk takes from now on: everything, or (not `writes`) only terms and votes.

    An engine with other members holds unwritten entries in memory, and acknowledges none of them.
    """

    writes: bool
    is_free: bool = False
    """Whether the disk itself has room, not just the space of the released reserve."""


class DiskState(Enum):
    """Whether the disk makes writes durable in time; `net.event_loop.disk_delay` decides it.

    As an input it is repeated at each tick, until the disk keeps up again. A member campaigns only
    while its disk does.
    """

    KEEPS_UP = "keeps up"
    SLOW = "slow"
    """A write has waited for an election timeout, but the others commit nothing either."""
    HUNG = "hung"
    """As `SLOW`, but for so long that writes time out."""
    PAUSED = "paused"
    """A write has waited for an election timeout, and the other members commit without it."""
    LEFT_BEHIND = "left behind"
    """As `PAUSED`, but for so long that requests should go to another member."""
    RECOVERING = "recovering"
    """It was `LEFT_BEHIND` within the last election timeout."""

    @property
    def is_behind(self) -> bool:
        """Whether the others commit while this disk does not: the member must not lead."""
        return self in (DiskState.PAUSED, DiskState.LEFT_BEHIND)

    @property
    def stands_aside(self) -> bool:
        """Whether the member fails requests at once, so that clients go to the others."""
        return self in (DiskState.LEFT_BEHIND, DiskState.RECOVERING)

    @property
    def is_ready(self) -> bool:
        """Whether the member passes readiness probes."""
        return self in (DiskState.KEEPS_UP, DiskState.SLOW)


@frozen
class SnapshotTaken:
    """The store holds everything up to `index` durably: the log may be cut there."""

    index: int
    term: int
    size_bytes: int = field(default=0, kw_only=True)
    """What a follower would have to receive as a snapshot; 0 if that is not known."""


class SnapshotSent(NamedTuple):
    """The sending of a snapshot to a peer ended. `succeeded`: the peer has it durably."""

    peer: int
    succeeded: bool


@frozen
class SnapshotReceived:
    """A whole snapshot of a peer is durable here: the state at (index, term) of its log."""

    peer: int
    index: int
    term: int


@frozen
class SnapshotInstalled:
    """The snapshot that `install` asked for is this member's durable state now."""

    index: int
    members: "Configuration | None" = None
    """The configuration at that index; None: the one that the engine knows stays."""


class ChangeMember(NamedTuple):
    """A proposal that changes the membership, for the leader alone.

    `payload` is a pack with the command for the core; `net.raft.changes` puts the change before
    it. It is refused at once while another change is open, or before this term has committed an
    entry.
    """

    token: int
    payload: bytes
    change: Change


class Transfer(NamedTuple):
    """Transfer leadership to `target`; `transferred` reports the end under `token`."""

    token: int
    target: int


class Withhold(NamedTuple):
    """Whether this member must neither campaign nor lead: its data directory is in doubt."""

    is_withheld: bool


class Tick(NamedTuple):
    """Time passed; there is no other input."""


RaftInput = (
    Receive
    | LinkUp
    | LinkDown
    | Propose
    | ReadIndex
    | Persisted
    | PersistRefused
    | DiskRoom
    | DiskState
    | SnapshotTaken
    | SnapshotSent
    | SnapshotReceived
    | SnapshotInstalled
    | Transfer
    | ChangeMember
    | Withhold
    | Tick
)


class Persist(NamedTuple):
    """Write these in this order as one durable batch, then report `sequence`.

    Sequences ascend. A request that only drops entries has sequence 0 and is not reported.
    """

    sequence: int
    hard_state: HardState | None = None
    truncate_from: int | None = None
    append: Sequence[Entry] = ()
    drop_to: int | None = None


class Outcome(NamedTuple):
    """The outcome of a proposal that is not simply applied.

    Refused: it is in no log and never will be. Else it is unknown whether it is applied.
    """

    token: int
    refused: bool


class Role(NamedTuple):
    """Current term and leader, as far as this member knows; leader 0: none."""

    term: int
    leader: int
    is_leader: bool


class RaftOutput(NamedTuple):
    """What the driver must do after one step."""

    persist: Sequence[Persist] = ()
    send: Sequence[tuple[int, bytes, int]] = ()
    """(peer, bytes, sequence of the persist that must be durable before; 0 for none)."""
    apply: Sequence[Entry] = ()
    """Committed entries that are durable here, in order, each once.

    While the disk has no room, they may be durable on other members only.
    """
    read_ready: Sequence[tuple[int, int]] = ()
    """(token, index): the read may be served once `index` is applied."""
    resolved: Sequence[Outcome] = ()
    role: Role | None = None
    """The new role, in steps that changed it."""
    next_deadline_ms: int | None = None
    """When to step again without other input, in ms; None: never."""
    read_lost: Sequence[int] = ()
    """Tokens of reads that cannot be confirmed: the leader changed meanwhile."""
    send_snapshot: Sequence[tuple[int, int]] = ()
    """(peer, index): the log lacks what it needs. Send a state at `index` or later, then report
    `SnapshotSent`."""
    install: tuple[int, int] | None = None
    """(index, term) of a received snapshot that replaces this member's whole state."""

    transferred: Sequence[tuple[int, bool]] = ()
    """(token, whether the target leads): the end of a `Transfer`."""
    soon_ms: int | None = None
    """A deadline that cannot wait for the driver's next tick, in ms; None without one."""


NOTHING = RaftOutput()

Configuration = Mapping[int, bool]
"""Member id -> whether it votes; a learner only receives the log."""

NO_MEMBERS: Configuration = MappingProxyType({})


@frozen
class LogBounds:
    """What a restarted engine finds in the journal."""

    hard_state: HardState = field(default=HardState(0, 0, 0))
    last_index: int = 0
    last_term: int = 0
    applied_index: int = 0
    members: Configuration = NO_MEMBERS
    """The configuration at `applied_index`; later changes are in the log."""


class Replicator(Protocol):
    """A consensus engine, constructed from its configuration and the journal's bounds."""

    def step(self, now_ms: int, inputs: Sequence[RaftInput]) -> RaftOutput:
        """Take inputs in order; return what must be done before the next step."""
        ...

    @property
    def role(self) -> Role:
        """Term and leader as of the last step."""
        ...

    @property
    def commit_index(self) -> int:
        """The highest index known to be committed."""
        ...

    @property
    def durable_index(self) -> int:
        """Index up to which this member has the log durably; it may have applied more."""
        ...

    @property
    def held_by_others(self) -> int:
        """Last index that a majority without this member holds, if above `durable_index`."""
        ...

    @property
    def members(self) -> Configuration:
        """The newest configuration in the log, committed or not."""
        ...

    @property
    def refused_frames(self) -> int:
        """Number of rejected messages: malformed, or in contradiction to committed entries."""
        ...

    @property
    def is_contradicted(self) -> bool:
        """Whether `rival` leads without what this member has committed: another history."""
        ...

    @property
    def rival(self) -> int:
        """A linked member that contradicts this one, or leads in another's term; 0 for none."""
        ...

    @property
    def landmarks(self) -> Sequence[tuple[int, int]]:
        """Some (index, term) of committed entries, to compare logs: `core.cluster.landmarks`."""
        ...

    def match_of(self, member: int) -> int:
        """As leader: the index up to which another member has the log durably; else 0."""
        ...

    def replaced_at(self, member: int) -> int:
        """Index of the newest log entry that replaces a member's data directory; 0 if none does."""
        ...

    def lacks_room(self, member: int) -> bool:
        """Whether another member told this one, its leader, that its disk has no room."""
        ...

    @property
    def needs_disk(self) -> bool:
        """Whether the cluster needs this member's full disk: its reserve must be released."""
        ...
