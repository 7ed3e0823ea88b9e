"""When a member believes that it was removed while it was away.

Its log does not have that entry and never gets it, so it can only learn of it from refusals. One
refusal proves nothing: without certificates any program can answer at a member's URL.
"""

from collections.abc import Set

from attrs import define, field

REPORTED_MS = 3_000
"""How long reports must stay in the majority. Each running member has dialled by then."""
LEADERLESS_MS = 15_000
"""How long any report must stay while there is no leader: longer than several elections."""


@define(eq=False)
class RemovalReports:
    """The members whose last answer was that this member is removed."""

    reporters: set[int] = field(factory=set[int])
    _outnumber_ms: int | None = field(default=None, init=False)
    _leaderless_ms: int | None = field(default=None, init=False)

    def reported(self, member: int, *, was_started: bool, is_certified: bool) -> bool:
        """Record a report; return whether it counts.

        A request can add any address as a member. One that was not seen to start needs TLS.
        """
        if was_started or is_certified:
            self.reporters.add(member)
        return member in self.reporters

    def withdrawn(self, member: int) -> None:
        """Record that a member has given another answer, or none."""
        self.reporters.discard(member)
        if not self.reporters:
            self._outnumber_ms = self._leaderless_ms = None

    def are_believed(self, linked: Set[int], now_ms: int, *, has_leader: bool) -> bool:
        """Whether reports have outnumbered the links for a while, or no leader has come for long.

        Members that were removed together accept each other, but never get a leader.
        """
        reporters = self.reporters - linked
        self._outnumber_ms = _since(self._outnumber_ms, now_ms, holds=len(reporters) > len(linked))
        self._leaderless_ms = _since(
            self._leaderless_ms, now_ms, holds=bool(reporters) and not has_leader
        )
        waits = (self._outnumber_ms, REPORTED_MS), (self._leaderless_ms, LEADERLESS_MS)
        return any(since is not None and now_ms - since >= wait_ms for since, wait_ms in waits)


def _since(since_ms: int | None, now_ms: int, *, holds: bool) -> int | None:
    """Return since when a condition has held; None if it does not."""
    if not holds:
        return None
    return now_ms if since_ms is None else since_ms
