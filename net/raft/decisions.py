"""The decisions of Raft that another implementation may make in place of the engine's own.

    which candidate to vote for; whether a candidate has enough votes; the commit index;
    when a leader without a quorum steps down; which entries to send next

`net.raft.pysyncobj.wrapped` has pysyncobj make them, on the engine's log, term, vote and followers.
`net.raft.delegation` calls it. Trine's own engine has these rules in Leader, Follower and Votes.
"""

from collections.abc import Sequence
from typing import Protocol

from net.raft.messages import AppendEntries, RequestVote
from net.raft.replicator import Change, Entry


class RaftDecisions(Protocol):
    """Raft's decisions for one member. An exception out of any method ends the member."""

    @property
    def commit(self) -> int:
        """The commit index, as far as this member knows it."""
        ...

    @property
    def is_leader(self) -> bool:
        """Whether this member leads."""
        ...

    # In any role.

    def follow(self, peer: int, term: int) -> None:
        """Become a follower in `term`. The engine instead sets the term, and calls `resign`."""
        ...

    def resign(self) -> None:
        """Become a follower. Term and log may have changed since the last call."""
        ...

    # As a follower.

    def append(
        self, peer: int, message: AppendEntries, fresh: Sequence[Entry], *, matched: int
    ) -> None:
        """Follow a leader: replace the log from the first of `fresh` on.

        Afterwards both logs are equal up to `matched`; the commit index moves no further than
        that.
        """
        ...

    def vote_requested(self, peer: int, message: RequestVote) -> bool:
        """Answer a RequestVote; return whether this member votes for the candidate."""
        ...

    # As a candidate.

    def campaign(self) -> None:
        """Start an election in the next term; lead at once, if one vote is a majority."""
        ...

    def vote_granted(self, peer: int) -> None:
        """Count a vote of the current term; lead, if that makes a majority."""
        ...

    # As a leader.

    def propose(self, payload: bytes) -> None:
        """Append an entry."""
        ...

    def change(self, payload: bytes, change: Change, *, counts: bool) -> None:
        """Append an entry that changes the members. `counts`: it changes the voters."""
        ...

    def advance(self) -> None:
        """Step down without a quorum (CheckQuorum); else move the commit index and send entries."""
        ...
