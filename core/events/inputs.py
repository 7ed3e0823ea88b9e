"""All inputs of `Node`. Time, random numbers and ids reach the core only inside these."""

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from core.auth.permissions import ANONYMOUS, Identity
from core.events.watch_types import WatchCreate, WatchStream
from core.model.answers import Answer
from core.model.codec import Proposed
from core.model.errors import Failure
from core.model.operations import Command, MembersChange, Query
from core.mvcc.state import State


class QueryReceived(NamedTuple):
    """A client's query; `token` identifies the waiting request to the shell."""

    token: object
    query: Query


class CommandReceived(NamedTuple):
    """A client's command, with its size on the wire."""

    token: object
    command: Command
    size_bytes: int


class CommandsReceived(NamedTuple):
    """Commands for which `Node.admits_all` holds. The effects are one `Propose` for each."""

    commands: Sequence[CommandReceived]


class Abandoned(NamedTuple):
    """The client of this request is gone: no answer is needed."""

    token: object


class Committed(NamedTuple):
    """The next committed pack of the log, decoded; indexes ascend."""

    log_index: int
    term: int
    commands: Sequence[Proposed]


class ReadReady(NamedTuple):
    """The ReadIndex round is confirmed: answer its reads once `log_index` is applied."""

    round: int
    log_index: int


class Refused(NamedTuple):
    """These proposals never entered the log: the disk is full, or there is no leader.

    Without sequences it reports that the store met a full disk, though the journal did not.
    """

    sequences: Sequence[int]
    disk_full: bool


class DiskRoom(NamedTuple):
    """This member's disk is full, or has room again."""

    has_room: bool


class StandsAside(NamedTuple):
    """This member's disk hangs while the others commit, so it fails requests; or that has ended."""

    is_aside: bool


class Lost(NamedTuple):
    """The outcome of these proposals is unknown: they may be committed, so never retry them."""

    sequences: Sequence[int]


class ReadLost(NamedTuple):
    """The ReadIndex round cannot be confirmed: the leader changed meanwhile."""

    round: int


class Elected(NamedTuple):
    """This member leads `term`."""

    term: int


class Deposed(NamedTuple):
    """This member does not lead `term`; `leader` does, or (0) no known member."""

    term: int
    leader: int = 0


class ForwardedRequestReceived(NamedTuple):
    """Another member forwards a request that only the leader can answer."""

    token: object
    query: Query | MembersChange


class LeaderAnswered(NamedTuple):
    """The leader's answer to the forwarded request of this number."""

    number: int
    answer: Answer


class Installed(NamedTuple):
    """A snapshot's state, later in the same log, replaces this member's own."""

    state: State


class ChangeReceived(NamedTuple):
    """A client, or this member itself, requests a membership change."""

    token: object
    command: MembersChange


class Linked(NamedTuple):
    """A connection to another member was established or lost."""

    peer: int
    up: bool


class Greeted(NamedTuple):
    """Another member named its data directory; `counts`: it was accepted.

    Incarnation 0: it runs a release that names none. `reads` is the newest kind of command that it
    reads; 0 from a release that does not say.
    """

    peer: int
    incarnation: int
    counts: bool
    reads: int = 0
    avoids_leading: bool = False


class StatesDiffer(NamedTuple):
    """Members that applied the same log hold different states, and no state has a majority.

    `member` is one of them.
    """

    member: int


class Progressed(NamedTuple):
    """The durable log index of each other member, as this leader knows it, and the leader's own."""

    matches: Mapping[int, int]
    last_index: int
    without_room: Collection[int] = ()
    """Members that reported a full disk."""


class Ticked(NamedTuple):
    """Time on this member's monotonic clock, in milliseconds."""

    now_ms: int


class WatchOpened(NamedTuple):
    """A Watch RPC began. With `wants_leader` it ends while there is no leader."""

    stream: WatchStream
    jitter_ms: int
    wants_leader: bool = False


class WatchCreateReceived(NamedTuple):
    """A client requested a new watcher on a stream."""

    stream: WatchStream
    want: WatchCreate
    who: Identity | Failure = ANONYMOUS
    """The client's user, or the error of its login. It is read only while auth is enabled."""


class WatchCanceled(NamedTuple):
    """A client cancelled a watcher."""

    stream: WatchStream
    watch_id: int


class WatchProgressReceived(NamedTuple):
    """A client requested a progress notification for its stream."""

    stream: WatchStream


class WatchClosed(NamedTuple):
    """A Watch RPC ended."""

    stream: WatchStream


class RoomChanged(NamedTuple):
    """A stream's connection takes no more data (`blocked`), or takes data again."""

    stream: object
    blocked: bool


Input = (
    QueryReceived
    | CommandReceived
    | CommandsReceived
    | Abandoned
    | Committed
    | ReadReady
    | Refused
    | DiskRoom
    | StandsAside
    | Lost
    | ReadLost
    | ForwardedRequestReceived
    | LeaderAnswered
    | Installed
    | Elected
    | Deposed
    | ChangeReceived
    | Linked
    | Greeted
    | StatesDiffer
    | Progressed
    | Ticked
    | WatchOpened
    | WatchCreateReceived
    | WatchCanceled
    | WatchProgressReceived
    | WatchClosed
    | RoomChanged
)
