"""The named states of an engine, each with its table of transitions.

A state changes only through `check_transition`: a change that its table lacks ends the member
(INV-RAFT-TRANSITION). The states are also constants of this module, because reading a member of an
enum through its class costs as much as a call.
"""

from collections.abc import Mapping, Set
from enum import Enum
from typing import Final, TypeVar

_State = TypeVar("_State", bound=Enum)


class RaftRole(Enum):
    """A member's role. `net.raft.roles.transitions` changes it. A PreVote round changes none."""

    FOLLOWER = "follower"
    CANDIDATE = "candidate"
    LEADER = "leader"


FOLLOWER: Final = RaftRole.FOLLOWER
CANDIDATE: Final = RaftRole.CANDIDATE
LEADER: Final = RaftRole.LEADER

ROLE_TRANSITIONS: Final[Mapping[RaftRole, Set[RaftRole]]] = {
    FOLLOWER: {
        FOLLOWER,  # a higher term, or the leader of this term is heard
        CANDIDATE,  # a majority granted its PreVote, or the leader sent TimeoutNow
    },
    CANDIDATE: {
        FOLLOWER,  # a higher term, another member won, a snapshot, or its disk refused the term
        CANDIDATE,  # the election timed out, and a majority granted the next PreVote
        LEADER,  # a majority voted for it
    },
    LEADER: {
        FOLLOWER,  # a higher term, CheckQuorum, its own removal, or a full or hanging disk
    },
}


class ProgressState(Enum):
    """How a leader sends its log to one follower. `net.raft.progress` changes it."""

    PROBE = "probe"
    """The follower's log may differ at `next`: it is sent an AppendEntries at once, even an empty
    one. Unlike etcd, the leader then sends on without the answer: stamps tell stale rejections."""
    REPLICATE = "replicate"
    """It is sent new entries as far as the window allows, and else heartbeats."""
    SNAPSHOT = "snapshot"
    """The log in memory lacks what it needs. It is sent a snapshot, or the backlog behind one."""


PROBE: Final = ProgressState.PROBE
REPLICATE: Final = ProgressState.REPLICATE
SNAPSHOT: Final = ProgressState.SNAPSHOT

PROGRESS_TRANSITIONS: Final[Mapping[ProgressState, Set[ProgressState]]] = {
    PROBE: {
        PROBE,  # another reason to probe, before the first was sent
        REPLICATE,  # the probe was sent
        SNAPSHOT,  # as from REPLICATE
    },
    REPLICATE: {
        PROBE,  # a rejection, a new link, a new term, or a new data directory of the member
        SNAPSHOT,  # `next` is no longer in the log, or the follower has no configuration
    },
    SNAPSHOT: {
        PROBE,  # a rejection that points into the log, a new term, or a new data directory
        REPLICATE,  # the follower has reached the log in memory
        SNAPSHOT,  # it still needs what the log lacks
    },
}


class Space(Enum):
    """Where a member's new entries go. `net.raft.room` changes it."""

    FREE = "free"
    """To the disk, which has room."""
    HELD_IN_MEMORY = "held in memory"
    """The disk is full. The member acknowledges no entry and gives no vote; it writes new terms."""
    ON_RESERVE = "on reserve"
    """To the space of the released reserve: the disk is full, and the cluster needs it."""


FREE: Final = Space.FREE
HELD_IN_MEMORY: Final = Space.HELD_IN_MEMORY
ON_RESERVE: Final = Space.ON_RESERVE

SPACE_TRANSITIONS: Final[Mapping[Space, Set[Space]]] = {
    FREE: {
        FREE,  # room returned to an only voter, which refuses entries and holds none
        HELD_IN_MEMORY,  # the journal or the store met a full disk
        ON_RESERVE,  # an only voter released its reserve
    },
    HELD_IN_MEMORY: {
        FREE,  # room returned
        HELD_IN_MEMORY,  # another write was refused
        ON_RESERVE,  # no majority writes without this member, so it released its reserve
    },
    ON_RESERVE: {
        FREE,  # room returned, and the reserve is restored
        HELD_IN_MEMORY,  # the reserve is used up
        ON_RESERVE,  # an only voter tries again
    },
}


def check_transition(table: Mapping[_State, Set[_State]], old: _State, new: _State) -> _State:
    """Return `new`, if the table allows the change from `old`."""
    assert new in table[old], f"INV-RAFT-TRANSITION: {old} to {new}"
    return new
