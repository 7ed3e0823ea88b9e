"""Collects the facts of a cluster: this member's own, and the vitals of the others.

The others are asked on their peer ports, each over a new connection in a thread. That needs no
leader, and also shows a member that keeps old connections but accepts no new ones.
"""

import time
from collections.abc import Callable
from contextlib import suppress
from http.client import HTTPException
from typing import Final

import trio

from core.model.members import MemberRole
from core.model.operations import alarm_name
from core.mvcc.usage import history_bytes, uncompacted_revisions
from net.event_loop.driver import Driver
from net.peers.hello import Contact
from net.peers.mesh import Roster
from net.store.escaping import printable
from server.cluster.admin_client import ReachError, UnknownPathError, ask
from server.cluster.joining import peer_place
from server.configuration.config import Config
from server.doctor.facts import OLDER_RELEASE, Alarm, Facts, Member, Vitals, from_json
from server.doctor.vitals import Instruments, client_certificate_ends
from server.doctor.watchers import Watchers
from server.http.endpoint import VITALS_PATH, WATCHERS_PATH

PEER_S: Final = 2.0
PAUSE_S: Final = 0.25
"""Between two rounds of questions, however many clients ask."""
_NO_REPORT: Final = (ReachError, HTTPException, TypeError, ValueError, RecursionError)
_NO_ANSWER: Final = f"no answer within {PEER_S:g} s"


class Examiner:
    """Examines the cluster of one member."""

    def __init__(
        self,
        driver: Driver,
        config: Config,
        instruments: Instruments,
        *,
        cluster_id: int,
        roster: Roster,
        refresh: Callable[[], None],
    ) -> None:
        """`refresh` updates the member's gauges."""
        self._driver = driver
        self._config = config
        self._instruments = instruments
        self._cluster_id = cluster_id
        self._roster = roster
        self._refresh = refresh
        self._asking = trio.Lock()
        self._members: tuple[Member, ...] = ()
        self._asked_s = trio.current_time() - PAUSE_S

    def vitals(self) -> Vitals:
        """Return what this member says of itself."""
        self._refresh()
        return self._instruments.vitals()

    async def examine(self) -> Facts:
        """Return all facts but the usage. Callers that wait together share one round."""
        arrived_s = trio.current_time()
        async with self._asking:
            if self._asked_s < arrived_s:
                await trio.sleep_until(self._asked_s + PAUSE_S)
                self._members = await self._ask_all()
                self._asked_s = trio.current_time()
        node, state = self._driver.node, self._driver.node.state
        return Facts(
            cluster=f"{self._cluster_id:x}",
            examiner=f"{node.config.member_id:x}",
            clock_s=int(time.time()),
            members=self._members,
            alarms=tuple(Alarm(alarm_name(kind), f"{by:x}") for by, kind in sorted(state.alarms)),
            revision=state.revision,
            uncompacted_revisions=uncompacted_revisions(state),
            keys=state.index.key_count,
            leases=len(state.leases),
            used_bytes=state.resident_bytes,
            history_bytes=history_bytes(state),
            client_certificate_ends_s=min(client_certificate_ends(state), default=0),
        )

    async def _ask_all(self) -> tuple[Member, ...]:
        own_id, members = self._driver.node.config.member_id, list[Member]()
        # Lag compares an applied index with an earlier commit index, so slow answers add nothing.
        committed = self._driver.engine.commit_index

        async def add(contact: Contact) -> None:
            member = self._listed(contact.id, contact.name)._replace(error=_NO_ANSWER)
            with trio.move_on_after(PEER_S):
                member = await trio.to_thread.run_sync(
                    self._ask, member, contact, committed, abandon_on_cancel=True
                )
            members.append(member)

        async with trio.open_nursery() as nursery:
            for contact in self._roster.contacts.values():
                if contact.id != own_id:
                    nursery.start_soon(add, contact)
        vitals = self.vitals()
        newest = max([committed, *(each.vitals.commit_index for each in members if each.vitals)])
        own = self._listed(own_id, self._config.name)._replace(
            vitals=vitals, entries_behind=max(0, newest - vitals.applied_index)
        )
        return tuple(sorted([own, *members], key=lambda each: (each.label, each.id)))

    async def watchers_of_others(self) -> list[Watchers | None]:
        """Return what each other member tells of its watchers; None for one that does not."""
        own_id = self._driver.node.config.member_id
        others = [each for each in self._roster.contacts.values() if each.id != own_id]
        told = dict[int, Watchers | None]()

        async def add(contact: Contact) -> None:
            with trio.move_on_after(PEER_S):
                told[contact.id] = await trio.to_thread.run_sync(
                    self._ask_watchers, contact, abandon_on_cancel=True
                )

        async with trio.open_nursery() as nursery:
            for contact in others:
                nursery.start_soon(add, contact)
        return [told.get(each.id) for each in others]

    def _ask_watchers(self, contact: Contact) -> Watchers | None:
        """Blocks. The question for its vitals tells why a member gives no answer."""
        for url in contact.urls:
            with suppress(*_NO_REPORT):
                place, timeout_s = peer_place(self._config, url), PEER_S / len(contact.urls)
                return from_json(Watchers, ask(place, "GET", WATCHERS_PATH, timeout_s=timeout_s))
        return None

    def _listed(self, member_id: int, name: str) -> Member:
        known = self._driver.node.state.members.get(member_id)
        role = MemberRole.VOTER if known is None else MemberRole(known.role)
        is_learner = role is MemberRole.STAND_BY and not self._config.is_dqlites
        word = "learner" if is_learner else role.name.lower().replace("_", "-")
        return Member(f"{member_id:x}", printable(name), word)

    def _ask(self, member: Member, contact: Contact, committed: int) -> Member:
        """Return the member with its vitals, or with an error. Blocks."""
        for url in contact.urls:
            sent_ms = time.time_ns() // 1_000_000
            try:
                place, timeout_s = peer_place(self._config, url), PEER_S / len(contact.urls)
                vitals = from_json(Vitals, ask(place, "GET", VITALS_PATH, timeout_s=timeout_s))
            except _NO_REPORT as error:
                member = member._replace(error=_reason(error))
                continue
            if vitals.id != member.id:
                return member._replace(error="another member answers at its address")
            # It read its clock between question and answer; only what lies outside is an offset.
            nearest_ms = min(max(vitals.clock_ms, sent_ms), time.time_ns() // 1_000_000)
            return member._replace(
                vitals=vitals,
                error="",
                clock_offset_ms=vitals.clock_ms - nearest_ms,
                entries_behind=max(0, committed - vitals.applied_index),
            )
        return member


def _reason(error: Exception) -> str:
    """Say why a member gave no vitals, without its address or the names of files."""
    cause = error.__cause__
    if isinstance(error, UnknownPathError):
        return OLDER_RELEASE
    if isinstance(cause, TimeoutError):
        return _NO_ANSWER
    if isinstance(cause, OSError):
        of_tls: str | None = getattr(cause, "reason", None)
        return (of_tls or cause.strerror or "connection closed").lower().replace("_", " ")
    return "its peer URL, certificate or answer is not valid"
