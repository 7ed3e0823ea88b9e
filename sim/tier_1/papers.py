"""What a data directory of tier 1 records about identity, in place of files.

That is its number, its starts, and the members it has met. The shipped `net.peers.greeter` reads
them.
"""

from collections.abc import Callable
from random import Random

from attrs import define, field

from core.cluster.incarnations import LastSeen, kept_lives
from net.event_loop.driver import Driver
from net.event_loop.driver_io import DriverInput
from net.event_loop.founding import FIRST_TERM
from net.peers.consent import Consent
from net.peers.greeter import Greeter, Incarnation
from net.peers.known_members import KnownMembers, Record
from sim.environment.disk import SimDisk
from sim.tier_1.models import LogImage


def _no_consent() -> Consent:
    disk = SimDisk(Random(0))
    disk.make_directory("/member")
    return Consent(disk, "/member")


@define(eq=False)
class Papers(KnownMembers):
    """The identity records of a data directory: its number, its starts, and the members met."""

    number: int = 0
    lives: tuple[int, ...] = ()
    known: dict[int, LastSeen] = field(factory=dict[int, LastSeen])
    record: Record = field(factory=Record, kw_only=True)
    consent: Consent = field(factory=_no_consent, init=False)

    def __attrs_post_init__(self) -> None:
        self.record = self.record._replace(met=self.known)

    def begin(self, bits: Callable[[int], int]) -> None:
        """Record another start."""
        self.number = self.number or bits(63) + 1
        remembered = {life for lives in self.record.shown.values() for life in lives}
        self.lives = tuple(kept_lives((*self.lives, bits(63) + 1), remembered))

    def copied(self) -> "Papers":
        """Return the records that a copy of the directory contains."""
        return Papers(self.number, self.lives, dict(self.known), record=self.record)

    def _write(self, record: Record) -> bool:
        """It is durable at once."""
        self.known = dict(record.met)
        return True


def greeter_of(
    member_id: int,
    papers: Papers,
    log: LogImage,
    driver: Driver,
    give: Callable[[DriverInput], None] = lambda _: None,
) -> Greeter:
    """Return the object that checks other members during the life that begins.

    `give` passes an input to the driver.
    """
    is_young = bool(log.entries) and log.entries[-1].term == FIRST_TERM
    founded = log.last_index if is_young else 0
    mine = Incarnation(papers.number, papers.lives, founding_index=founded)
    return Greeter(member_id, mine, driver, papers, give, consent=papers.consent)
