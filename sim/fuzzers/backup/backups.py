"""Scheduled backups: one at a time, with every earlier write, and one for each scheduled time.

Three members run the shipped `server.backups.scheduler` and its claim. The process that writes a
backup needs real files: here it only takes time, and succeeds, fails or hangs.
"""

from collections.abc import Callable
from types import SimpleNamespace
from typing import Final, cast

import trio
from attrs import define, field

from core.management.tables import Backup, Setting as SettingRow
from net.event_loop.driver import Driver
from net.observe.metrics import Metrics
from net.observe.telemetry import SILENT
from server.backups import scheduler
from server.backups.scheduler import Scheduler
from server.backups.taking import Order, Outcome
from server.configuration.backups import BackupSettings, Location, Retention
from server.configuration.schedule import Schedule
from server.destinations import claim
from sim.environment.swapping import swapped
from sim.fuzzers.fuzzer import Actions, Setting, same
from sim.fuzzers.task_fuzzer import IDS, TaskFuzzer

_EVERY_S: Final = 20
_TIMEOUT_S: Final = 30
_RETRY_S_MAX: Final = 15


class _Often(Schedule):
    def longest_gap_s(self) -> int:
        """Return what would take longer to compute than the whole run."""
        return _EVERY_S


@define
class _Taking:
    """A backup whose process runs."""

    began_s: int
    ended: trio.Event = field(factory=trio.Event)
    failure: str = ""


class BackupsFuzzer(TaskFuzzer):
    """Members whose log, stores and backups are late or fail."""

    STEPS = 100

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        inline = SimpleNamespace(**vars(trio) | {"to_thread": SimpleNamespace(run_sync=_at_once)})
        for module, name, value in (
            (scheduler, "time", self.wall), (scheduler, "trio", inline),
            (scheduler, "shutil", SimpleNamespace(rmtree=self._delete)),
            (scheduler, "_in_process", self._take), (scheduler, "RETRY_S_MAX", _RETRY_S_MAX),
            (claim, "token_hex", self.token_hex),
        ):  # fmt: skip
            self.cleanup.enter_context(swapped(module, name, value))
        self._drivers = {each: self._driver(each) for each in IDS}
        self._taking: _Taking | None = None
        self._taken: list[str] = []
        self._scratch: set[str] = set()
        self._revisions: dict[int, int] = {}
        """The committed revision at the end of some seconds."""
        self._is_calm = False
        self._elect(1)

    def _driver(self, member: int) -> SimpleNamespace:
        """Return what the scheduler reads of a member."""
        store = SimpleNamespace(
            path=f"/m{member}/state-1.db", meta=SimpleNamespace(index=0, revision=1, cluster_id=1),
            disk=None, check_wal=lambda: None,
        )  # fmt: skip
        return SimpleNamespace(
            node=self.nodes[member], store=store, space=SimpleNamespace(is_full=False),
            engine=SimpleNamespace(),
        )  # fmt: skip

    def start(self, nursery: trio.Nursery) -> None:
        schedule = _Often(f"*/{_EVERY_S} * * * * *")
        settings = BackupSettings(schedule, Location("/backups"), Retention(), _TIMEOUT_S * 1000)
        for each, driver in self._drivers.items():
            task = Scheduler(settings, cast(Driver, driver), self.tables[each], Metrics(), SILENT)
            nursery.start_soon(task.run)

    def actions(self) -> Actions:
        return {**super().actions(), self._flush: 8, self._end: 3, self._elect: 1, self._fill: 0.5}

    def check(self) -> None:
        self._revisions[self.now_s] = self.committed.revision
        if self._taking is not None:
            assert self.now_s <= self._taking.began_s + _TIMEOUT_S, "a backup never times out"
        recorded = [row.name for row in self.committed.management.rows(Backup)]
        same("rows without a backup", [each for each in recorded if each not in self._taken], [])

    def finish(self) -> None:
        self._is_calm = True
        self._elect(self.pick(*IDS))
        self._end()
        for driver in self._drivers.values():
            driver.space.is_full = False

    async def settle(self) -> None:
        await super().settle()
        if self._is_calm:
            for each in IDS:
                self._flush(each)

    async def conclude(self) -> None:
        await self.pass_time(2 * _EVERY_S + (_EVERY_S // 2 - self.now_s) % _EVERY_S)
        count = len(self._taken)
        await self.pass_time(_EVERY_S)
        same("backups for one scheduled time", len(self._taken) - count, 1)
        tables = self.committed.management
        assert tables.get(Backup, self._taken[-1]) is not None, "a backup is not recorded"
        same("claim between backups", tables.get(SettingRow, claim.ROW), None)
        same("copies that are left", self._scratch, set[str]())

    def _flush(self, member: int = 0) -> None:
        driver = self._drivers[member or self.pick(*IDS)]
        meta, state = driver.store.meta, driver.node.state
        meta.index, meta.revision = state.applied_index, state.revision

    def _fill(self) -> None:
        member, is_full = self.pick(*IDS), self.odds(0.5)
        self.note("the disk of", member, "is full:", is_full)
        self._drivers[member].space.is_full = is_full

    def _elect(self, member: int = 0) -> None:
        leader = member or self.pick(0, *IDS)
        self.note("the leader is", leader)
        for each, driver in self._drivers.items():
            driver.engine.role = SimpleNamespace(leader=leader, is_leader=each == leader)

    def _end(self) -> None:
        if self._taking is not None:
            self._taking.failure = self.pick("", "", "the destination is full")
            self._taking.ended.set()

    # In place of the operating system.

    async def _take(self, order: Order) -> Outcome:
        self.note(order.store, "is backed up as of", order.taken_s)
        assert self._taking is None, "two members take a backup at a time"
        (store,) = (each.store for each in self._drivers.values() if each.store.path == order.store)
        revision = store.meta.revision
        due = max((rev for at_s, rev in self._revisions.items() if at_s < order.taken_s), default=1)
        assert revision >= due, f"a backup at revision {revision} lacks the earlier write {due}"
        self._scratch.add(order.scratch)
        taking = self._taking = _Taking(self.now_s)
        try:
            if not self._is_calm:
                await taking.ended.wait()
        finally:
            self._taking = None
        self.note("the backup ends", taking.failure)
        if taking.failure:
            return Outcome(failure=taking.failure)
        self._taken.append(f"backup-{len(self._taken)}")
        return Outcome(name=self._taken[-1], revision=revision, size_bytes=1, content_hash="ff")

    def _delete(self, path: str, *, ignore_errors: bool) -> None:
        self._scratch.discard(path)


async def _at_once(call: Callable[[], object]) -> object:
    await trio.lowlevel.cancel_shielded_checkpoint()
    return call()
