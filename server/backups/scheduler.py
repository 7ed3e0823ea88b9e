"""The task of a member that takes backups when they are due.

Rule: the replicated table `backups` decides whether one is due, not a timer. So a backup that its
member did not finish stays due, and another member takes it. A backup that fails never ends the
member.
"""

import json
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Iterable, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

import trio
from attrs import asdict

from core.management.commands import delete, insert
from core.management.tables import Backup
from net.encryption.keys import keys_text
from net.event_loop.driver import Driver
from net.observe.metrics import Metrics
from net.observe.telemetry import Logger
from net.store.children import python_environment
from net.store.encrypted_disk import keyring_of
from net.store.errors import StoreDamaged
from server.archive.archiver import Archiver
from server.archive.timeline import Timeline
from server.archive.worker import Threads
from server.backups.taking import Order, Outcome
from server.configuration.backups import BackupSettings
from server.configuration.schedule import CLOCK_SKEW_S_MAX
from server.destinations.claim import Claim
from server.destinations.errors import reason_of
from server.directory import layout
from server.management.tables import ManagementError, Tables

SCRATCH: Final = layout.BACKUP_SCRATCH
"""The directory for copies, in the data directory."""
LOOK_S: Final = 1.0
FOLLOWER_LOOKS: Final = 3
"""A follower leaves a due backup to the leader for this many looks."""
ARCHIVER_LOOKS: Final = 10
"""Before that, all leave it to the writer of the archive, whose directory may be its own."""
RETRY_S_MIN: Final = 10
RETRY_S_MAX: Final = 600
STORE_LAG_S_MAX: Final = 60.0
ROWS_KEPT: Final = 100
PROMPT_BACKUPS: Final = 5
"""After so many within the schedule's interval, or a day, the archive waits for the next one."""
_EXTRA_PAUSE_S: Final = 60
_DAY_S: Final = 86_400
_EXIT_S_MAX: Final = 2.0


async def back_up(
    settings: BackupSettings, driver: Driver, tables: Tables, metrics: Metrics, log: Logger
) -> None:
    """Take backups, and keep the archive of changes if the settings ask for one."""
    archiver = None
    async with trio.open_nursery() as nursery:
        if settings.changes_ms:
            worker = Threads(settings.location, lambda: driver.store.path)
            archiver = Archiver(
                settings.changes_ms, worker, driver, tables, metrics, log, settings.retention
            )
            nursery.start_soon(archiver.run)
        await Scheduler(settings, driver, tables, metrics, log, archiver=archiver).run()


class Scheduler:
    """Takes a cluster's backups, in turn with its other members."""

    def __init__(
        self,
        settings: BackupSettings,
        driver: Driver,
        tables: Tables,
        metrics: Metrics,
        log: Logger,
        *,
        archiver: Archiver | None = None,
    ) -> None:
        self._archiver = archiver
        self._settings = settings
        self._driver = driver
        self._tables = tables
        self._metrics = metrics
        self._log = log
        self._scratch = os.path.join(os.path.dirname(driver.store.path), SCRATCH)
        self._claim = Claim(tables, driver.node.config.member_id)
        self._unrecorded: Backup | None = None
        """This member's last backup, until the table has it."""
        self._interval_s = self._pause_s = 0
        self._retry_at_s = 0.0

    async def run(self) -> None:
        """Look once a second, without end."""
        settings = self._settings
        self._log.info("backups are scheduled", schedule_utc=settings.schedule.expression,
                       time_zone=str(settings.schedule.zone),
                       location=settings.location.path)  # fmt: skip
        self._interval_s = await trio.to_thread.run_sync(settings.schedule.longest_gap_s)
        self._metrics.backup_interval_s = self._interval_s
        await self._delete_scratch()
        looks = 0
        while True:
            looks = looks + 1 if self._claim.is_available() and self._is_due() else 0
            if self._has_turn(looks):
                await self._attempt()
                looks = 0
            await self._record()
            await self._claim.release()
            await trio.sleep(LOOK_S)

    def _is_due(self) -> bool:
        now_s = int(time.time())
        rows = set(filter(None, (*self._tables.applied.rows(Backup), self._unrecorded)))
        is_wanted = self._archiver is not None and self._archiver.lacks_backup
        if is_wanted and allows_extra((row.time for row in rows), now_s, self._interval_s):
            return True
        # A new cluster takes its first backup before its clients have written.
        is_empty = self._driver.node.state.revision == 1
        taken_s = (row.time for row in rows if is_empty or row.revision > 1)
        return self._settings.schedule.is_due(now_s, taken_s)

    def _has_turn(self, looks: int) -> bool:
        """Whether to begin a backup that was due and unclaimed at this many looks in a row."""
        node, role = self._driver.node, self._driver.engine.role
        if not looks or not role.leader or trio.current_time() < self._retry_at_s:
            return False
        if self._archiver is not None and self._tables.is_writable:
            if self._archiver.is_writing:
                return True
            if (looks := looks - ARCHIVER_LOOKS) <= 0:
                return False
        may_claim = self._tables.is_writable and not node.membership.is_learner(node.state)
        return role.is_leader or (may_claim and looks > FOLLOWER_LOOKS)

    async def _attempt(self) -> None:
        # Beside members of an older release there are no tables: the leader acts without a claim.
        is_claimed, taken_s = self._tables.is_writable, int(time.time())
        # Either way this member then has every write that was acknowledged before `taken_s`.
        is_current = await (self._claim.acquire() if is_claimed else self._catch_up())
        if not is_current or not self._is_due():
            return
        self._log.info("starting backup", location=self._settings.location.path)
        began_s, store = trio.current_time(), self._driver.store
        timeline = None if self._archiver is None else self._archiver.timeline
        outcome = Outcome(failure="this member lost contact with a majority of the cluster")
        try:
            async with trio.open_nursery() as nursery:
                if is_claimed:
                    nursery.start_soon(self._cancel_when_lost, nursery.cancel_scope)
                outcome = await self._take(taken_s, is_claimed, timeline)
                nursery.cancel_scope.cancel()
        finally:
            await self._delete_scratch()
        if outcome.is_store_damaged:
            store.condemn(outcome.failure)
        if outcome.failure and self._driver.store is not store:
            # By a defragmentation, a new key or the leader's snapshot: no reason for an alert.
            self._log.info("the store was replaced during a backup; starting it again",
                           reason=outcome.failure)  # fmt: skip
        elif outcome.failure:
            self._back_off(outcome.failure)
        else:
            self._note_success(outcome, taken_s, trio.current_time() - began_s)
            if self._archiver is not None:
                self._archiver.backed_up(timeline)

    async def _catch_up(self) -> bool:
        try:
            await self._tables.read()
        except ManagementError:
            return False
        return True

    async def _cancel_when_lost(self, scope: trio.CancelScope) -> None:
        await self._claim.keep()
        scope.cancel()

    async def _take(self, taken_s: int, is_claimed: bool, timeline: Timeline | None) -> Outcome:
        driver, settings = self._driver, self._settings
        # Entries without changes are stored with the next change only; the claim is one.
        index = driver.node.state.applied_index if is_claimed else 0
        revision, deadline_s = driver.node.state.revision, trio.current_time() + STORE_LAG_S_MAX
        while driver.store.meta.index < index or driver.store.meta.revision < revision:
            if driver.space.is_full or trio.current_time() > deadline_s:
                return Outcome(failure="the store lacks the newest writes: is its disk full?")
            await trio.sleep(LOOK_S / 10)
        try:
            await trio.to_thread.run_sync(driver.store.check_wal)
        except StoreDamaged:
            return Outcome(failure="the store is damaged, and is being repaired")
        order = Order(
            store=driver.store.path,
            scratch=self._scratch,
            cluster_id=driver.store.meta.cluster_id,
            taken_s=taken_s,
            location=settings.location,
            retention=settings.retention,
            keys=keys_text(keyring_of(driver.store.disk)),
            timeline="" if timeline is None else timeline.text,
        )
        with trio.move_on_after(settings.timeout_ms / 1000):
            try:
                return await _in_process(order)
            except (OSError, trio.BrokenResourceError) as fault:
                return Outcome(failure=f"cannot start its process: {reason_of(fault)}")
        return Outcome(failure="it took longer than --backup-timeout: check the destination")

    def _back_off(self, reason: str) -> None:
        self._metrics.backup_failures_total += 1
        self._pause_s = min(max(2 * self._pause_s, RETRY_S_MIN), RETRY_S_MAX)
        self._retry_at_s = trio.current_time() + self._pause_s
        self._log.error("backup failed; this member or another tries again", reason=reason,
                        retry_in=f"{self._pause_s}s")  # fmt: skip

    def _note_success(self, done: Outcome, taken_s: int, took_s: float) -> None:
        self._pause_s = 0
        self._metrics.backup_own_success_s = taken_s
        self._unrecorded = Backup(
            name=done.name,
            location=self._settings.location.path.encode(errors="replace").decode(),
            time=taken_s,
            revision=done.revision,
            size=done.size_bytes,
            hash=done.content_hash,
            member=f"{self._driver.node.config.member_id:x}",
            verified=True,
        )
        self._log.info("finished and verified backup", name=done.name, size_bytes=done.size_bytes,
                       pruned=done.pruned_count, took=f"{took_s:.1f}s")  # fmt: skip
        if done.prune_failure:
            self._log.warn("cannot delete old backups; the next backup tries again",
                           reason=done.prune_failure)  # fmt: skip

    async def _record(self) -> None:
        """Enter this member's last backup in the table."""
        row, tables = self._unrecorded, self._tables
        if row is None:
            return
        if tables.applied.get(Backup, row.name) is not None:
            self._unrecorded = None
            return
        old = obsolete_rows(tables.applied.rows(Backup), int(time.time()))
        with suppress(ManagementError):  # The next look tries again.
            await tables.change(*map(delete, old), insert(row))

    async def _delete_scratch(self) -> None:
        # What cannot be deleted makes the next backup fail, with the reason.
        with trio.CancelScope(shield=True):
            await trio.to_thread.run_sync(partial(shutil.rmtree, self._scratch, ignore_errors=True))


def allows_extra(taken_s: Iterable[int], now_s: int, interval_s: int) -> bool:
    """Whether the archive may have a backup beside the schedule, after those taken at these times.

    Each pushes an older one out of the retention, so a fault that lasts gets ever fewer.
    """
    recent = [each for each in taken_s if 0 <= now_s - each < min(interval_s, _DAY_S)]
    beyond = len(recent) - PROMPT_BACKUPS
    return beyond < 0 or now_s - max(recent) >= _EXTRA_PAUSE_S << 2 * beyond


def obsolete_rows(rows: Sequence[Backup], now_s: int) -> list[Backup]:
    """Return the rows that go when one is added: the oldest, and those of a clock that ran ahead,
    which would hide the age of the last backup. `rows` are in order of time."""
    kept = [row for row in rows if row.time <= now_s + CLOCK_SKEW_S_MAX][1 - ROWS_KEPT :]
    return [row for row in rows if row not in kept]


async def _in_process(order: Order) -> Outcome:
    """Run `server.backups.taking`; a cancellation kills it."""
    process = await trio.lowlevel.open_process(
        (sys.executable, "-P", "-m", "server.backups.taking"),
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        env=python_environment(),
        # Ctrl-C at a terminal is for the member, which then ends this process.
        start_new_session=True,
    )
    pipes = process.stdio
    assert pipes is not None, "both are pipes"
    try:
        await pipes.send_all(f"{json.dumps(asdict(order))}\n".encode())
        printed = b"".join([piece async for piece in pipes])
        code = await process.wait()
    finally:
        process.kill()
        # A process that hangs on a dead mount does not end, and must not hold up the member.
        with trio.move_on_after(_EXIT_S_MAX, shield=True):
            await pipes.aclose()
            await process.wait()
    if code < 0:
        return Outcome(failure=f"signal {-code} ended its process: did the memory run out?")
    if code:
        return Outcome(failure="its process failed; please report what it wrote to standard error")
    return Outcome(**json.loads(printed.splitlines()[-1]))
