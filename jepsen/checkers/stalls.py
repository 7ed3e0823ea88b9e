"""Measures how long writes and lease renewals stall while a disk hangs, and finds ended leases.

It is meant for a run in which clients write and renew through every member several times a second,
until the load ends. Only members whose disk answers, and that have recovered from their own hang,
are judged.
"""

from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Final, NamedTuple

from jepsen.checkers.finding import Finding
from jepsen.checkers.owners import CLUSTER
from sim.check.shape import LEASE_NOT_FOUND
from sim.check.verdict import seconds
from sim.check.wording import side
from sim.histories.history import Call, Fault, History
from sim.histories.ops import Failed, KeepAlive, KeepAliveDone, PutDone

AFTER_US: Final = 4_000_000
"""How long after a disk has returned the stalls still count: its member may disturb the others."""
WRITES, RENEWALS = "writes", "renewals"


class Stall(NamedTuple):
    """The longest time without an acknowledgement through one member, around one hang."""

    length_us: int
    begin_us: int
    member: int
    what: str
    """WRITES or RENEWALS."""


def stalls_of(history: History, nemesis: str) -> list[Stall]:
    """Return for each fault of a nemesis the longest stall of writes, and that of renewals."""
    faults = [each for each in history.faults if each.what == nemesis]
    ons, offs = faults[::2], faults[1::2]
    stalls: list[Stall] = []
    for turn, (on, off) in enumerate(zip(ons, offs, strict=True)):
        until_us = min([off.time_us + AFTER_US, *(each.time_us for each in ons[turn + 1 :])])
        members = {each.member for each in history.calls} - set(on.members)
        if turn:
            members = members - _behind(history.calls, offs[turn - 1], on.time_us) or members
        for what in (WRITES, RENEWALS):
            stalls.append(max(_stalls(history.calls, members, what, on, until_us)))
    return stalls


def judge_stalls(history: History, stalls: Sequence[Stall], limit_us: int) -> list[Finding]:
    """Return a finding for each stall above the limit, and one if a renewed lease has ended."""
    found = [
        Finding.own(
            CLUSTER,
            "faults/stalled",
            f"m{each.member} acknowledged no {each.what} for {seconds(each.length_us)} s; the "
            f"limit is {seconds(limit_us)} s",
            (),
            each.begin_us,
        )
        for each in stalls
        if each.length_us > limit_us
    ]
    # Renewals may overtake the grant.
    renewed = (each.returned_us for each in history.calls if _went_on(each) == RENEWALS)
    granted_us = min(renewed, default=0)
    later = (each for each in history.calls if each.invoked_us >= granted_us)
    if ended := min(filter(_has_ended, later), key=_returned_us, default=None):
        why = "a renewal found the lease gone, although its client had never paused"
        conflict = (side(ended),)
        found.append(Finding.own(CLUSTER, "faults/lease-ended", why, conflict, ended.returned_us))
    return found


def _behind(calls: Sequence[Call], returned: Fault, now_us: int) -> set[int]:
    """Return the members that have acknowledged no write since their disk returned."""
    since = (each for each in calls if returned.time_us <= each.returned_us <= now_us)
    return set(returned.members) - {each.member for each in since if _went_on(each) == WRITES}


def _stalls(
    calls: Sequence[Call], members: set[int], what: str, hang: Fault, until_us: int
) -> Iterator[Stall]:
    for member in members:
        times = sorted(
            each.returned_us
            for each in calls
            if each.member == member and each.returned_us < until_us and _went_on(each) == what
        )
        before = max((each for each in times if each <= hang.time_us), default=hang.time_us)
        for begin, end in pairwise((before, *(t for t in times if t > hang.time_us), until_us)):
            yield Stall(end - begin, begin, member, what)


def _went_on(call: Call) -> str:
    match call.result:
        case PutDone():
            return WRITES
        case KeepAliveDone(ttl_s=ttl_s) if ttl_s > 0:
            return RENEWALS
        case _:
            return ""


def _has_ended(call: Call) -> bool:
    match call.op, call.result:
        case KeepAlive(), KeepAliveDone(ttl_s=ttl_s):
            return ttl_s <= 0
        case KeepAlive(), Failed(text):
            return text == LEASE_NOT_FOUND
        case _:
            return False


def _returned_us(call: Call) -> int:
    return call.returned_us
