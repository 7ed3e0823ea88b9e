"""The task of a member that keeps the archive of changes, in turn with the other members.

Each member records times, leases and users. The one that holds the claim writes; a follower can do
that as well as the leader. Rule: nothing waits for this task, and no fault of the destination ends
the member.
"""

import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import Final

import trio

from core.management.commands import replace
from core.management.tables import Setting
from net.encryption.keys import Keyring
from net.event_loop.driver import Driver
from net.observe.metrics import Metrics
from net.observe.telemetry import Logger
from net.store.encrypted_disk import keyring_of
from net.store.meta import LINEAGE_NOTE, noted_id
from server.archive import status
from server.archive.recording import Recorder
from server.archive.status import Status, status_in
from server.archive.timeline import Cut, Timeline
from server.archive.worker import Worker
from server.archive.writer import Writer
from server.configuration.backups import Retention
from server.destinations.claim import Claim
from server.management.tables import ManagementError, Tables

CLAIM_ROW: Final = "archive.claim"
CLAIM_RENEW_S: Final = 4.0
LOOK_S: Final = 1.0
STAND_BACK_S: Final = 5.0
"""A member that gave up writing leaves the claim to the others for this long."""


class Archiver:
    """One member's part in the archive."""

    def __init__(
        self,
        interval_ms: int,
        worker: Worker,
        driver: Driver,
        tables: Tables,
        metrics: Metrics,
        log: Logger,
        retention: Retention | None = None,
    ) -> None:
        self._retention = retention
        self._interval_ms = interval_ms
        self._worker = worker
        self._driver = driver
        self._tables = tables
        self._metrics = metrics
        self._log = log
        self._member_id = driver.node.config.member_id
        self._claim = Claim(tables, self._member_id, row=CLAIM_ROW, renew_s=CLAIM_RENEW_S)
        self._recorder = Recorder(driver.node.state)
        self._writer: Writer | None = None

    @property
    def timeline(self) -> Timeline | None:
        """The timeline on which a backup lies that begins now, if the archive has begun one."""
        if self._writer is not None:
            return self._writer.stored_timeline
        known = self.status()
        return None if known is None else known.timeline

    @property
    def is_writing(self) -> bool:
        """Whether this member stores segments. Its destination should then get the backups."""
        return self._writer is not None and self._writer.stored_timeline is not None

    @property
    def lacks_backup(self) -> bool:
        """Whether this member stores segments that continue no backup in its destination."""
        return self._writer is not None and self._writer.lacks_backup

    def backed_up(self, timeline: Timeline | None) -> None:
        """Note that this member has stored a backup, which lies on a timeline or on none."""
        if self._writer is not None:
            self._writer.backed_up(timeline)

    async def run(self) -> None:
        """Record and write, without end."""
        self._metrics.archive_interval_s = -(-self._interval_ms // 1000)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._record)
            while True:
                if self._may_write() and await self._claim.acquire():
                    await self._write()
                    await self._claim.release()
                    await trio.sleep(STAND_BACK_S)
                await trio.sleep(LOOK_S)

    async def _record(self) -> None:
        while True:
            recorder, known = self.recorder(), self.status()
            if self._driver.engine.role.leader:
                recorder.mark(self.now_ms())
            if self._writer is None:
                state = recorder.state
                end = (state.revision, state.applied_index) if known is None else known.end.position
                recorder.archived(*end)
            self._report(known)
            await trio.sleep(LOOK_S)

    def _report(self, known: Status | None) -> None:
        metrics = self._metrics
        metrics.archive_from_s = 0 if known is None else -(-known.restorable_from_ms // 1000)
        metrics.archive_until_s = 0 if known is None else known.end.mark.time_ms // 1000
        metrics.archive_is_writer = int(self._writer is not None)

    def _may_write(self) -> bool:
        node = self._driver.node
        # Always asked: the claim measures for how long its row has not changed.
        is_available = self._claim.is_available()
        is_voter = not node.membership.is_learner(node.state)
        has_leader = bool(self._driver.engine.role.leader)
        return is_available and is_voter and has_leader and self._tables.is_writable

    async def _write(self) -> None:
        """Write until the claim is lost, or the writer gives up."""
        writer = Writer(
            self._interval_ms, self, self._worker, self._metrics, self._log, self._retention
        )
        self._writer = writer
        async with trio.open_nursery() as nursery:
            for task in (self._claim.keep, writer.run):
                nursery.start_soon(partial(_then, task, nursery.cancel_scope.cancel))
        self._writer = None
        self._log.info("this member no longer writes the archive of changes")

    # As a `server.archive.writer.Host`.

    async def catch_up(self) -> None:
        with suppress(ManagementError):  # A member that stays behind loses its claim.
            await self._tables.read()

    async def publish(self, timeline: Timeline, end: Cut, restorable_from_ms: int) -> None:
        row = Status(timeline, end, self._member_id, restorable_from_ms).row
        with suppress(ManagementError):  # The next segment tries again.
            await self._tables.change(replace(self._tables.applied.get(Setting, status.ROW), row))

    def recorder(self) -> Recorder:
        if self._recorder.state is not self._driver.node.state:
            self._recorder = Recorder(self._driver.node.state)
        return self._recorder

    def origin(self) -> tuple[int, int]:
        facts = self._driver.store.meta
        return facts.cluster_id, noted_id(facts, LINEAGE_NOTE)

    def status(self) -> Status | None:
        return status_in(self._tables.applied, *self.origin())

    def keyring(self) -> Keyring | None:
        return keyring_of(self._driver.store.disk)

    def now_ms(self) -> int:
        return int(time.time() * 1000)


async def _then(task: Callable[[], Awaitable[None]], then: Callable[[], None]) -> None:
    await task()
    then()
