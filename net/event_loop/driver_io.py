"""The inputs and outputs of a driver's turn: values that its callers share.

Messages between members have a channel: the engine's, requests to the leader, and its answers. A
transport carries the channel's number and the bytes, in order, and does not interpret them.
"""

from collections.abc import Callable
from typing import NamedTuple, Protocol

from attrs import frozen

from core.events.effects import Notify, Reply
from core.events.inputs import Input
from core.events.watch_types import WatchStream
from core.model.errors import Failure
from core.mvcc.state import State
from net.raft.replicator import Withhold
from net.store.store import Store

RAFT, LEADER_REQUEST, LEADER_ANSWER = 0, 1, 2
"""Channels: the engine's messages, a request to the leader, and its answer."""


@frozen
class Synced:
    """The journal is durable up to the batch with this number."""

    batch: int


@frozen
class JobDone:
    """A job has ended. `result` is its return value, or an error such as `DiskFull`."""

    kind: str
    result: object


class PeerMessage(NamedTuple):
    """A message from or to another member."""

    peer: int
    channel: int
    data: bytes


class PeerUp(NamedTuple):
    """A connection to another member was established."""

    peer: int


class PeerDown(NamedTuple):
    """The connection to another member was lost."""

    peer: int
    has_timed_out: bool = False


class Staged(Protocol):
    """A received snapshot, complete and durable, in a store generation that is not in use yet."""

    @property
    def generation(self) -> int:
        """The generation of its store."""
        ...

    @property
    def index(self) -> int:
        """The log index of its state."""
        ...

    @property
    def term(self) -> int:
        """The term of the log entry at that index."""
        ...

    def discard(self) -> None:
        """Delete it: it is not needed."""
        ...

    def take_over(self, old: Store) -> tuple[Store, State, list[int]]:
        """Close the old store for good; return the new one, its state, and its rows to delete."""
        ...


class SnapshotArrived(NamedTuple):
    """A snapshot of a peer was received."""

    peer: int
    staged: Staged


class SnapshotGone(NamedTuple):
    """The sending of a snapshot to a peer ended. `succeeded`: the peer has it durably."""

    peer: int
    succeeded: bool


class LeadershipTo(NamedTuple):
    """Transfer leadership to another member; `Io.transferred` reports the end with the token."""

    token: int
    target: int


DriverInput = (
    Input
    | Synced
    | JobDone
    | PeerMessage
    | PeerUp
    | PeerDown
    | SnapshotArrived
    | SnapshotGone
    | LeadershipTo
    | Withhold
)


@frozen
class Job:
    """Blocking work for a helper thread, one of each kind at a time."""

    kind: str
    run: Callable[[], object]


class Io:
    """What the loop must do for one turn. Plain lists, since one is made every turn."""

    __slots__ = (
        "busy",
        "ended",
        "has_news",
        "is_awaited", "is_lone",
        "jobs",
        "next_deadline_ms",
        "notices",
        "replies",
        "sends",
        "snapshots",
        "sync",
        "transferred",
    )  # fmt: skip

    def __init__(self) -> None:
        self.replies: list[Reply] = []
        self.notices: list[Notify] = []
        self.ended: list[tuple[WatchStream, Failure]] = []
        """Watch RPCs to end with this status."""
        self.jobs: list[Job] = []
        self.sends: list[PeerMessage] = []
        self.snapshots: list[tuple[int, int]] = []
        """(peer, index): send it the store, at that index or later; then report `SnapshotGone`."""
        self.transferred: list[tuple[int, bool]] = []
        """(token, whether the target leads now) of each `LeadershipTo` that has ended."""
        self.sync = 0
        """If not 0: sync the journal, then report that this batch is durable."""
        self.is_lone = False
        """Whether the sync is for one small batch, so that it may be done inline."""
        self.is_awaited = False
        """Whether a commit or an acknowledgement waits for this sync alone, and for no peer."""
        self.has_news = False
        """Whether term, leader, members, users or the compact revision may have changed."""
        self.busy = False
        """Whether another slice of work is waiting, so that the next turn is due at once."""
        self.next_deadline_ms = 0
