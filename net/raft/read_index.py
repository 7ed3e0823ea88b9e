"""ReadIndex rounds of a leader: the reads, the commit index at the start, and confirmations.

A read's index is the commit index when its round began. It is answered once a majority of the
voters has confirmed, after the read was requested, that it knows of no later term. A follower's
own ReadIndex request counts as its confirmation. No clock is involved: these are not lease reads.
"""

from collections.abc import Collection
from itertools import repeat
from typing import NamedTuple

from attrs import define, field


class ReadIndexClient(NamedTuple):
    """A member and its token of a ReadIndex request."""

    member: int
    token: int


@define
class _Round:
    index: int
    askers: list[ReadIndexClient]
    confirmed: set[int]


@define
class ReadIndexRounds:
    """All ReadIndex requests that a leader has not answered."""

    held: list[ReadIndexClient] = field(factory=list[ReadIndexClient])
    """Requests without a round."""
    newest: int = 0
    begun: dict[int, _Round] = field(factory=dict[int, _Round], alias="rounds")
    """Rounds that are not confirmed, by number."""

    @property
    def under_way(self) -> int:
        """The newest round that is not confirmed; 0 for none."""
        return next(reversed(self.begun)) if self.begun else 0

    def begin_each(self, commit: int, leader: int) -> int:
        """Begin a round for each member with queued requests; return the newest round's number.

        A member that sends a request in the leader's term knew of no later term when its clients
        asked: the request confirms this member's own round.
        """
        by_member: dict[int, list[ReadIndexClient]] = {}
        for asker in self.held:
            by_member.setdefault(asker.member, []).append(asker)
        for member, askers in by_member.items():
            self.held = askers
            self.begin(commit, leader)
            self.confirm_one(member, self.newest)
        return self.newest

    def confirm_one(self, member: int, number: int) -> None:
        """Record a member's confirmation of one round; it says nothing about earlier rounds."""
        self.begun[number].confirmed.add(member)

    def begin(self, commit: int, leader: int) -> int:
        """Begin one round for all queued requests; return its number."""
        askers, self.held = self.held, []
        self.newest += 1
        self.begun[self.newest] = _Round(commit, askers, {leader})
        return self.newest

    def confirm(self, member: int, number: int) -> None:
        """Record a member's confirmation of all rounds up to `number`."""
        for each, begun in self.begun.items():
            if each <= number:
                begun.confirmed.add(member)

    def confirmed(
        self, voters: Collection[int], majority: int
    ) -> list[tuple[ReadIndexClient, int]]:
        """Remove the rounds that a majority confirmed; return their requests with their indexes."""
        confirmed: list[tuple[ReadIndexClient, int]] = []
        for each, begun in list(self.begun.items()):
            if len(begun.confirmed.intersection(voters)) >= majority:
                del self.begun[each]
                confirmed += zip(begun.askers, repeat(begun.index))
        return confirmed

    def take_all(self) -> list[ReadIndexClient]:
        """Remove all requests and return them."""
        askers, self.held = self.held, []
        if self.begun:
            askers[:0] = [asker for each in self.begun.values() for asker in each.askers]
            self.begun.clear()
        return askers
