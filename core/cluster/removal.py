"""When a member believes that it was removed while it was away.

Its log does not have that entry and never gets it, so it can only learn of it from refusals. One
refusal proves nothing: without certificates any program can answer at a member's URL.
"""

from collections.abc import Set

from attrs import define, field

REPORTED_MS = 3_000
"""How long reports must stay in the majority. Each running member has dialled by then."""


@define(eq=False)
class RemovalReports:
    """The members whose last answer was that this member is removed."""

    reporters: set[int] = field(factory=set[int])
    _since_ms: int | None = field(default=None, init=False)

    def reported(self, member: int, *, was_started: bool) -> bool:
        """Record a report; return whether it counts: a member that never started has no log."""
        if was_started:
            self.reporters.add(member)
        return was_started

    def withdrawn(self, member: int) -> None:
        """Record that a member has given another answer, or none."""
        self.reporters.discard(member)
        if not self.reporters:
            self._since_ms = None

    def are_believed(self, linked: Set[int], now_ms: int) -> bool:
        """Whether more members report the removal than accept this member, and have for a while."""
        if len(self.reporters - linked) <= len(linked):
            self._since_ms = None
            return False
        if self._since_ms is None:
            self._since_ms = now_ms
        return now_ms - self._since_ms >= REPORTED_MS
