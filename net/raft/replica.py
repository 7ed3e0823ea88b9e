"""One member's Raft state: log, term, vote, membership, and the output that a step gathers.

The other parts of the engine decide which member is sent what. A message leaves once its term
and the entry that it acknowledges are durable; `net.raft.unwritten_term` has the exception.
"""

from collections.abc import Callable

from attrs import define, field, frozen

from core.model.tuples import new
from net.raft.causes import Cause, ElectionRecord
from net.raft.log import RaftLog
from net.raft.membership import Membership
from net.raft.messages import Message, encode
from net.raft.replicator import Entry, HardState, Outcome, Persist, Role
from net.raft.room import Room
from net.raft.states import FOLLOWER, HELD_IN_MEMORY, RaftRole
from net.raft.unwritten_term import without_promise


@frozen
class Timing:
    """Intervals in ms; etcd's flags `--heartbeat-interval` and `--election-timeout`."""

    heartbeat_ms: int = 100
    election_ms: int = 1000
    campaign_delay_ms: int = field(default=0, kw_only=True)
    """How much later than others this member campaigns. It votes as early as they do."""


def _accept_any(_payload: bytes) -> bool:
    return True


@frozen
class RaftConfig:
    """Settings of one engine."""

    member_id: int
    timing: Timing = field(factory=Timing)
    kept_entries: int = 5_000
    """How many applied entries the log keeps after a snapshot, for followers that lag a little."""
    kept_bytes: int = 64 << 20
    """The log keeps fewer than `kept_entries` if it would be larger than this."""
    message_bytes: int = 1 << 20
    """Size limit of the entries in one AppendEntries request; a longer single entry goes alone."""
    hurries: bool = True
    """Whether to start PreVote soon after the link to the leader breaks."""
    alone_ms: int = field(default=0, kw_only=True)
    """How long a cluster's only voter waits before it leads for the first time after a start."""
    backlog_bytes: int = field(default=1 << 30, kw_only=True)
    """How much more the journal may keep behind a snapshot in transfer (`net.raft.backlog`)."""
    is_pack: Callable[[bytes], bool] = _accept_any
    """Whether a payload that another member forwards is valid and may be appended."""


class StepOutput:
    """The output of one step while it is gathered; the fields are those of `RaftOutput`."""

    __slots__ = (
        "apply", "install", "messages", "persist", "read_lost", "read_ready", "resolved", "role",
        "send_snapshot", "transferred",
    )  # fmt: skip

    def __init__(self) -> None:
        self.persist: list[Persist] = []
        self.messages: list[tuple[int, bytes, int]] = []
        """(peer, bytes, index of the entry that the message acknowledges; 0 for none)."""
        self.apply: list[Entry] = []
        self.read_ready: list[tuple[int, int]] = []
        self.read_lost: list[int] = []
        self.resolved: list[Outcome] = []
        self.send_snapshot: list[tuple[int, int]] = []
        self.install: tuple[int, int] | None = None
        self.transferred: list[tuple[int, bool]] = []
        self.role: Role | None = None


@define
class Replica:
    """One member's log, term, vote and role."""

    config: RaftConfig
    log: RaftLog
    membership: Membership
    hard_state: HardState
    applied: int
    commit: int
    """The last index handed to the driver to apply. It is durable here unless the disk is full."""
    leader: int = 0
    """The leader of the current term, as far as this member follows one or leads; 0 for none."""
    now_ms: int = 0
    installing: int = 0
    """Index of the snapshot that is being installed; 0 for none."""
    out: StepOutput = field(factory=StepOutput)
    me: int = field(init=False)
    """This member's id."""
    term: int = field(init=False)
    """The current term, that of `hard_state`."""
    role: RaftRole = field(default=FOLLOWER, init=False)
    known_commit: int = field(init=False)
    """Raft's commit index. It is ahead of `commit` while this member's disk lags the majority."""
    _sequence: int = 0
    """Sequence of the newest persist."""
    _term_sequence: int = 0
    """Sequence of the persist that makes the current term and vote durable."""
    _persisted: int = 0
    """Sequence of the newest durable persist."""
    is_hard_state_dirty: bool = field(default=False, alias="has_voted")
    """Whether term or vote changed since the last persist."""
    term_write_failed: bool = field(default=False, alias="owes_term")
    """Whether a full disk refused the current term and vote, so that they must be written again."""
    room: Room = field(factory=Room)
    """Whether the disk has room for entries."""
    decisions: object = field(default=None, init=False, repr=False, eq=False)
    """Not used by the engine. Programs that assemble `net.retired.raft_parts` assign it."""
    record: ElectionRecord = field(factory=ElectionRecord, init=False, repr=False, eq=False)

    def __attrs_post_init__(self) -> None:
        self.me = self.config.member_id
        self.term = self.hard_state.term
        self.known_commit = self.commit

    @property
    def vote(self) -> int:
        """The member voted for in the current term; 0 for none."""
        return self.hard_state.vote

    @property
    def is_only_voter(self) -> bool:
        """Whether this member alone is a majority."""
        return self.membership.voters == [self.me]

    def enter(self, now_ms: int) -> None:
        """Begin a step: set the time and an empty output."""
        self.now_ms = now_ms
        self.out = StepOutput()

    def set_term_and_vote(self, term: int, *, vote: int) -> None:
        """Set term and vote. The step's messages wait until both are durable."""
        self.hard_state = HardState(term, vote, self.commit)
        self.term = term
        self.is_hard_state_dirty = True

    def record_cause(self, cause: Cause) -> None:
        """Record why the leader is about to be lost. Without a leader the earlier cause stays."""
        if self.leader:
            self.record.cause = cause

    def heed_log(self) -> None:
        """At a start, raise the term to that of the log's end: a snapshot may be of a later one."""
        if self.log.last_term > self.term:
            self.set_term_and_vote(self.log.last_term, vote=0)
            self.leader = 0

    # Output.

    def send(self, peer: int, message: Message, vouches_for: int = 0) -> None:
        """Send a message once the term, and the log up to `vouches_for`, are durable here."""
        self.out.messages.append((peer, encode(message), vouches_for))

    def gated(self) -> list[tuple[int, bytes, int]]:
        """Return the step's messages, each with the persist sequence it waits for (0: none)."""
        if self._term_sequence > self._persisted:
            return self._gated_by_term()
        gated: list[tuple[int, bytes, int]] = []
        for peer, data, index in self.out.messages:
            gated.append((peer, data, self.log.gate_of(index) if index else 0))
        return gated

    def _gated_by_term(self) -> list[tuple[int, bytes, int]]:
        """As `gated`, before the term is durable. If its write failed, most messages are lost."""
        gated: list[tuple[int, bytes, int]] = []
        settled = min(self.commit, self.log.durable)
        for peer, data, index in self.out.messages:
            if self.room.is_held and (harmless := without_promise(data, settled=settled)):
                gated.append((peer, harmless, 0))
            elif not self.term_write_failed:
                gated.append((peer, data, max(self._term_sequence, self.log.gate_of(index))))
        return gated

    # The disk.

    def persist(self) -> None:
        """Add one persist of everything that changed and that the disk takes, if there is any."""
        is_held = self.room.space is HELD_IN_MEMORY
        if not (self.is_hard_state_dirty or (self.log.has_changed and not is_held)):
            return
        self._sequence += 1
        state = None
        if self.is_hard_state_dirty:
            self._term_sequence = self._sequence
            state = self.hard_state
            self.is_hard_state_dirty = self.term_write_failed = False
        if is_held:
            self.out.persist.append(Persist(self._sequence, state))
            return
        truncate_from, entries = self.log.take(self._sequence)
        self.out.persist.append(new(Persist, (self._sequence, state, truncate_from, entries, None)))

    def persisted(self, sequence: int) -> None:
        """Note that every persist up to this sequence is durable."""
        self._persisted = sequence
        self.log.persisted(sequence)

    def withdraw(self, sequence: int) -> int:
        """Drop what the disk refused from this sequence on; return the last index that is kept."""
        if sequence <= self._term_sequence:
            self.term_write_failed = True
        return self.log.withdraw(sequence)

    @property
    def next_sequence(self) -> int:
        """The sequence that the next persist will have."""
        return self._sequence + 1

    def hold(self, sequence: int) -> None:
        """Keep in memory what the disk refused from this sequence on, until there is room."""
        if sequence <= self._term_sequence:
            self.term_write_failed = True
        held_bytes = self.log.hold(sequence)
        self.room.lose(self.now_ms, held_bytes)

    @property
    def term_is_durable(self) -> bool:
        """Whether the current term and vote are durable."""
        return self._term_sequence <= self._persisted and not self.term_write_failed
