"""Election timeouts and PreVote: a member campaigns only if a majority would vote for it.

PreVote changes no state: a member that comes back from a partition cannot depose a leader, and one
without a majority does not raise its term (thesis of Raft, 9.6).
"""

from typing import Protocol

from attrs import define, field

from net.raft.replica import Timing


class Chance(Protocol):
    """Source of the randomness of election timeouts."""

    def random(self) -> float:
        """Return a number from 0 up to, not including, 1."""
        ...


@define
class ElectionTimer:
    """One member's election timer and its PreVote round."""

    timing: Timing
    chance: Chance
    due_ms: int = 0
    """When to start PreVote, unless a leader is heard before."""
    heard_ms: int = -(1 << 60)
    """When a leader was last heard."""
    pre_vote_term: int = 0
    """The term of the PreVote round under way; 0 for none."""
    _supporters: set[int] = field(factory=set[int])
    is_started: bool = field(default=False, init=False)

    def start(self, now_ms: int, delay_ms: int | None) -> None:
        """Start the timer for the first time: with this delay, or (None) as `wait` does."""
        self.is_started = True
        self.wait(now_ms)
        if delay_ms is not None:
            self.due_ms = now_ms + delay_ms

    def wait(self, now_ms: int) -> None:
        """Restart the election timer: at least one election timeout, less than two."""
        jitter = int(self.chance.random() * self.timing.election_ms)
        self.due_ms = now_ms + self.timing.election_ms + 2 + jitter + self.timing.campaign_delay_ms
        self.pre_vote_term = 0

    def heard(self, now_ms: int) -> None:
        """Note that the leader was heard; restart the timer."""
        self.heard_ms = now_ms
        self.wait(now_ms)

    def lost_link(self, now_ms: int) -> None:
        """Shorten the timer to 0.1 to 0.5 of an election timeout: the leader may be dead.

        If it is alive, the members that hear it refuse the PreVote.
        """
        self.forget_leader()
        shortly_ms = int((0.1 + 0.4 * self.chance.random()) * self.timing.election_ms)
        self.due_ms = min(self.due_ms, now_ms + shortly_ms + self.timing.campaign_delay_ms)

    def forget_leader(self) -> None:
        """Forget when a leader was heard, so that this member grants a PreVote."""
        self.heard_ms = -(1 << 60)

    def hears_leader(self, now_ms: int) -> bool:
        """Whether a leader was heard within an election timeout, so that PreVotes are refused."""
        return now_ms - self.heard_ms < self.timing.election_ms

    def begin_pre_vote(self, now_ms: int, term: int) -> None:
        """Begin a PreVote round for a term."""
        self.wait(now_ms)
        self.pre_vote_term = term
        self._supporters.clear()

    def end_pre_vote(self) -> None:
        """End the PreVote round: grants that are still on their way count for nothing."""
        self.pre_vote_term = 0

    def grant_pre_vote(self, member: int, term: int) -> None:
        """Count a PreVote that was granted; one of an earlier round is ignored."""
        if term == self.pre_vote_term:
            self._supporters.add(member)

    def has_pre_votes(self, majority: int) -> bool:
        """Whether a majority granted the PreVote."""
        return self.pre_vote_term > 0 and len(self._supporters) >= majority
