"""What a data directory of tier 1 records about identity, in place of files.

That is its number, its starts, and the members it has met. The shipped `net.peers.greeter` reads
them.
"""

from collections.abc import Callable

from attrs import define, field

from core.cluster.incarnations import LIVES_MAX, Met
from net.event_loop.driver import Driver
from net.event_loop.founding import FIRST_TERM
from net.peers.greeter import Greeter, Incarnation
from net.peers.known_members import KnownMembers
from sim.tier_1.models import LogImage


@define(eq=False)
class Papers(KnownMembers):
    """The identity records of a data directory: its number, its starts, and the members met."""

    number: int = 0
    lives: tuple[int, ...] = ()
    known: dict[int, Met] = field(factory=dict[int, Met])

    def begin(self, bits: Callable[[int], int]) -> None:
        """Record another start."""
        self.number = self.number or bits(63) + 1
        self.lives = (*self.lives, bits(63) + 1)[-LIVES_MAX:]

    def copied(self) -> "Papers":
        """Return the records that a copy of the directory contains."""
        return Papers(self.number, self.lives, dict(self.known))

    def met(self, member: int) -> Met | None:
        """Return what is recorded about another member; None if they have not met."""
        return self.known.get(member)

    def meet(self, member: int, met: Met) -> bool:
        """Record a meeting. It is durable at once."""
        self.known[member] = met
        return True


def greeter_of(member_id: int, papers: Papers, log: LogImage, driver: Driver) -> Greeter:
    """Return the object that checks other members during the life that begins."""
    is_young = bool(log.entries) and log.entries[-1].term == FIRST_TERM
    founded = log.last_index if is_young else 0
    mine = Incarnation(papers.number, papers.lives, founding_index=founded)
    return Greeter(member_id, mine, driver, papers)
