"""The archive of changes: backup and segments restore what the cluster was, at every revision.

Three members run the shipped `server.archive` and the scheduler of backups, on one destination or
on one each. It fails, hangs, and repeats writes. Members restart, get snapshots and compact, files
are lost or damaged, and all disks are put back to an earlier day.
"""

from collections.abc import Callable
from functools import partial
from types import SimpleNamespace
from typing import Final, cast

import trio
from attrs import evolve

from core.auth.commands import UserAdd, UserDelete
from core.events.inputs import Installed
from core.management.commands import ManagementChange, replace
from core.management.tables import Setting as SettingRow
from core.model import operations as ops
from core.model.answers import Answer
from core.mvcc import superseded, tail
from core.mvcc.state import State
from core.node import Node
from net.disk import RealDisk
from net.event_loop.driver import Driver
from net.observe.metrics import Metrics
from net.observe.telemetry import SILENT
from server.archive import archiver, catalogue, recording, writer
from server.archive.archiver import Archiver
from server.archive.catalogue import Base
from server.archive.reader import Archive, Point
from server.archive.status import status_in
from server.archive.timeline import Position, parse_timeline
from server.backups import scheduler
from server.backups.scheduler import Scheduler
from server.backups.taking import Order, Outcome
from server.configuration.backups import BackupSettings, Location, Retention
from server.configuration.schedule import Schedule
from server.destinations import claim
from server.destinations.catalogue import BackupFile
from server.destinations.errors import BackupError
from server.management.tables import Tables
from sim.environment.swapping import swapped
from sim.fuzzers.backup.archive_model import Moment, check_keys, check_tables, moment_of, restored
from sim.fuzzers.backup.archive_storage import Copy, Site
from sim.fuzzers.core_fuzzer import CONFIG
from sim.fuzzers.fuzzer import Action, Actions, Setting, same
from sim.fuzzers.task_fuzzer import IDS, TaskFuzzer

_KEYS: Final = (b"a", b"b", b"c", b"d")
_LEASES: Final = (1, 2, -3)
_BACKUPS_KEPT: Final = 3
_CALM_S_MAX: Final = 120
_SOON: Final = superseded.Rule(
    recent_changes=1, waiting_changes=1, value_bytes_min=1, match_bytes=4
)


class _EveryMinute(Schedule):
    def longest_gap_s(self) -> int:
        """Return what would take longer to compute than the whole run."""
        return 60


class ArchiveFuzzer(TaskFuzzer):
    """Members whose log is late, and whose destination fails."""

    STEPS = 70

    def __init__(self, setting: Setting) -> None:
        self._history: list[Moment] = []
        super().__init__(setting)
        self._histories = [self._history]
        shared = Site(self) if self.odds(0.75) else None
        self._sites = {each: shared or Site(self) for each in IDS}
        self._may_have_gaps = shared is None
        self._sees_all_leases, self._is_harmed = shared is not None, False
        self._interval_ms = self.pick(1_000, 3_000, 3_000)
        self._swap()
        self._metrics = {each: Metrics() for each in IDS}
        self._archivers: dict[int, Archiver] = {}
        self._scopes: dict[int, trio.CancelScope] = {}
        self._nursery: trio.Nursery | None = None

    def _swap(self) -> None:
        inline = SimpleNamespace(**vars(trio) | {"to_thread": SimpleNamespace(run_sync=_at_once)})
        slice_changes, is_tight = self.pick(1, 3, 512), self.odds(0.2)
        self._may_have_gaps |= is_tight
        self._sees_all_leases &= not is_tight
        for module, name, value in (
            (scheduler, "time", self.wall), (scheduler, "trio", inline),
            (scheduler, "shutil", SimpleNamespace(rmtree=_keep)),
            (scheduler, "_in_process", self._take), (scheduler, "RETRY_S_MAX", 15),
            (claim, "token_hex", self.token_hex), (writer, "token_hex", self.token_hex),
            (archiver, "time", self.wall), (writer, "GIVE_UP_S", 15), (writer, "TIDY_S", 10),
            (writer, "SLICE_CHANGES", slice_changes), (recording, "SLICE_CHANGES", slice_changes),
            (recording, "SEGMENT_BYTES", self.pick(1, 1_000, 1 << 20)),
            (catalogue, "MERGE_PERIODS_MS", (40_000, 10_000)), (superseded, "RULE", _SOON),
            (catalogue, "MERGED_BYTES_MAX", self.pick(2_000, 1 << 20)),
            (tail, "KEPT_BYTES_MAX", 500 if is_tight else tail.KEPT_BYTES_MAX),
            (tail, "LEASE_EVENTS_MAX", 2 if is_tight else tail.LEASE_EVENTS_MAX),
        ):  # fmt: skip
            self.cleanup.enter_context(swapped(module, name, value))

    def start(self, nursery: trio.Nursery) -> None:
        self._nursery = nursery
        for each in IDS:
            self._start(each)

    def opening(self) -> list[Action]:
        return [self._rest]

    def actions(self) -> Actions:
        return {
            self._decide: 3, self._follow: 4, self._go_on: 4, self._lose: 1, self._wait: 3,
            self._rest: 5, self._change: 14, self._lease: 4, self._set: 2, self._compact: 3,
            self._work: 5, self._fail: 2, self._late: 2, self._check_one: 2,
            self._restart: 0.7, self._install: 0.4, self._harm: 0.4, self._put_back: 0.2,
        }  # fmt: skip

    def commit(self, command: ops.Command) -> Answer:
        before = self.committed.revision
        answer = super().commit(command)
        self._history.append(moment_of(self.committed, before, self.now_s))
        return answer

    def check(self) -> None:
        writers = [member for member, each in self._archivers.items() if each.is_writing]
        assert len(writers) <= 1, f"the members {writers} write at a time"
        told = status_in(self.committed.management, 1, 0)
        if told is None or self._is_harmed:
            return
        folder = self._sites[told.member_id].folder
        files = filter(None, map(catalogue.parse_file, folder.contents))
        having = [
            e for e in files if e.timeline == told.timeline and e.end.reaches(told.end.position)
        ]
        is_lost = having and all(each.name in folder.damaged for each in having)
        assert not is_lost, "a damaged segment counts as stored"

    def finish(self) -> None:
        for site in self._sites.values():
            site.hangs, site.folder.faults = False, 0
        self._change()

    async def conclude(self) -> None:
        end = Position(self.committed.revision, self.committed.applied_index)
        await self.pass_time(15)
        for _ in range(_CALM_S_MAX):
            if (found := self._point_beyond(end)) is not None:
                break
            await self.pass_time(1)
        else:
            raise AssertionError("the archive does not reach the head, or has no backup")
        site, point = found
        for each in dict.fromkeys(self._sites.values()):
            self._check_all(each)
        if not self._is_harmed:
            last = restored(self._reader(site), site, point)
            same("users and leases at the end", last[3:], self._history[-1][4:])
        if not self._may_have_gaps:
            same("gaps", sum(each.archive_gaps_total for each in self._metrics.values()), 0)
            (stretch,) = (e for e in self._reader(site).stretches() if e.timeline == point.timeline)
            bases = [e for e in site.storage.listing().bases if e.timeline == point.timeline]
            same("backups that lead to the head", stretch.bases, bases)

    # Steps.

    def _rest(self) -> None:
        self._wait_s = -self.pick(1, 2, 4, 9)

    def _change(self) -> None:
        def one(key: bytes) -> ops.Put | ops.DeleteRange:
            value = b"." * self.pick(0, 80) + self.token_hex(self.pick(0, 2)).encode()
            put = ops.Put(key, value, self.pick(0, *self.committed.leases))
            return ops.DeleteRange(key, b"") if self.chance.random() >= 0.75 else put

        for _ in range(self.pick(1, 1, 3)):
            several = tuple(map(one, self.chance.sample(_KEYS, self.pick(2, 4))))
            some = ops.Txn((), several, ()), ops.DeleteRange(b"a", b"d")
            self.commit(self.vary("change", several[0], several[0], *some))

    def _lease(self) -> None:
        lease = self.pick(*_LEASES)
        grant = ops.LeaseGrant(lease, self.pick(5, 600, 3_600))
        self.commit(ops.LeaseRevoke(lease) if lease in self.committed.leases else grant)

    def _set(self) -> None:
        was = self.committed.management.get(SettingRow, "quota.each-resource")
        limit = replace(was, SettingRow("quota.each-resource", self.token_hex(1)))
        self.commit(self.pick(UserAdd("u", b"h"), UserDelete("u"), ManagementChange((limit,))))

    def _compact(self) -> None:
        # Until a member knows where the archive ends, it keeps nothing.
        self._may_have_gaps |= not all(each.archive_until_s for each in self._metrics.values())
        self.commit(ops.Compact(max(1, self.committed.revision - self.pick(0, 0, 2))))

    def _work(self) -> None:
        for node in self.chance.sample(list(self.nodes.values()), self.pick(1, 3)):
            for _ in range(self.pick(1, 100)):
                if node.has_work():
                    node.work()

    def _fail(self) -> None:
        site, how = self._sites[self.pick(*IDS)], self.pick("works", "works", "fails", "hangs")
        self.note("a destination", how)
        site.hangs, site.folder.faults = how == "hangs", self.pick(0.1, 0.3, 1) * (how == "fails")

    def _late(self) -> None:
        self._sites[self.pick(*IDS)].finish_late()

    def _restart(self) -> None:
        member = self.pick(*IDS)
        self.note(member, "restarts")
        self._forgets()
        self._start(member, self.nodes[member].state)

    def _install(self) -> None:
        node = self.nodes[member := self.pick(*IDS)]
        if node.state.applied_index < self.committed.applied_index:
            self.note(member, "gets a snapshot")
            self._forgets()
            node.step(Installed(Copy(self.committed).loaded()))

    def _forgets(self) -> None:
        self._may_have_gaps, self._sees_all_leases = True, False

    def _harm(self) -> None:
        contents = self._sites[self.pick(*IDS)].folder.contents
        if not (names := [name for name, content in contents.items() if content]):
            return
        name, how = self.pick(*names), self.pick("lost", "damaged", "replaced")
        self.note(name, "is", how)
        self._forgets()
        self._is_harmed = True
        if how == "lost":
            del contents[name]
        else:
            other = contents[self.pick(*names)]
            contents[name] = self.damaged(contents[name]) if how == "damaged" else other

    def _put_back(self) -> None:
        """All disks go back to an earlier index, with the same cluster id and lineage."""
        count = self.chance.randint(len(IDS) + 1, len(self._log))
        self.note("all disks are put back to index", count)
        self._forgets()
        self._is_harmed = True
        del self._log[count:]
        self._history = self._history[:count]
        self._histories.append(self._history)
        self._newest = Node(State(), CONFIG)
        for pack in self._log:
            self._newest.step(pack)
        for each in IDS:
            self._sites[each].late.clear()
            self._start(each, self.committed)

    # Checks.

    def _check_one(self) -> None:
        site = self._sites[self.pick(*IDS)]
        faults, site.folder.faults = site.folder.faults, 0
        archive = self._reader(site)
        time_s = self.chance.randint(self._history[0].time_s, self.now_s)
        try:
            point = archive.revision_at(1000 * time_s)
            found = restored(archive, site, point)
        except BackupError as fault:
            self.note("at", time_s, str(fault).partition(" lacks ")[0])
        else:
            check_keys(found, self._histories)
            by_then = (e.revision for one in self._histories for e in one if e.time_s <= time_s)
            assert point.revision <= max(by_then), "a restore has a write after its time"
            if self._sees_all_leases:
                check_tables(found, self._history, is_followed=True)
        site.folder.faults = faults

    def _check_all(self, site: Site) -> None:
        """Restore each revision that the listing offers."""
        archive = self._reader(site)
        for stretch in archive.stretches():
            first = stretch.bases[0].position.revision if stretch.bases else stretch.last + 1
            for revision in range(first, stretch.last + 1):
                try:
                    found = restored(archive, site, archive.point_of(revision, stretch.timeline))
                except BackupError:
                    if not (self._is_harmed or (archive.damage and self._may_have_gaps)):
                        raise
                    continue
                check_keys(found, self._histories)
                if self._sees_all_leases:
                    check_tables(found, self._history, is_followed=revision < stretch.last)

    def _point_beyond(self, end: Position) -> tuple[Site, Point] | None:
        for member, each in self._archivers.items():
            if not each.is_writing:
                continue
            archive = self._reader(self._sites[member])
            for stretch in archive.stretches():
                if stretch.timeline == each.timeline and stretch.bases and stretch.end.reaches(end):
                    point = Point(stretch.timeline, end.revision, 0, stretch.end.applied, 0)
                    return self._sites[member], point
        return None

    def _reader(self, site: Site) -> Archive:
        return Archive(site.storage, RealDisk())

    # In place of a member's process.

    def _start(self, member: int, stored: State | None = None) -> None:
        if stored is not None:
            self._scopes[member].cancel()
            self._requests = [each for each in self._requests if each[0] != member]
            self._answers[member].clear()
            self.nodes[member] = Node(Copy(stored).loaded(), evolve(CONFIG, member_id=member))
            given = partial(self._given, member)
            self.tables[member] = Tables(self.nodes[member], given, lambda: None)
        node, tables, metrics = self.nodes[member], self.tables[member], self._metrics[member]
        facts = SimpleNamespace(index=1 << 62, revision=1 << 62, cluster_id=1, notes={})
        store = SimpleNamespace(path=f"/{member}/s", meta=facts, disk=None, check_wal=lambda: None)
        role = SimpleNamespace(leader=1, is_leader=member == 1)
        driver = cast(
            Driver, SimpleNamespace(node=node, store=store, engine=SimpleNamespace(role=role))
        )
        kept = Retention(count=_BACKUPS_KEPT)
        own = Archiver(
            self._interval_ms, self._sites[member], driver, tables, metrics, SILENT, kept
        )
        settings = BackupSettings(_EveryMinute("* * * * *"), Location("/b"), Retention(), 30_000)
        tasks = own.run, Scheduler(settings, driver, tables, metrics, SILENT, archiver=own).run
        scope = self._scopes[member] = trio.CancelScope()
        self._archivers[member] = own

        async def run() -> None:
            with scope:
                async with trio.open_nursery() as nursery:
                    for task in tasks:
                        nursery.start_soon(task)

        assert self._nursery is not None, "the run has begun"
        self._nursery.start_soon(run)

    async def _take(self, order: Order) -> Outcome:
        await trio.lowlevel.checkpoint()
        member = int(order.store.split("/")[1])
        site, state = self._sites[member], self.nodes[member].state
        if site.hangs:
            return Outcome(failure="the destination hangs")
        name = BackupFile(order.taken_s, state.revision, 1, self.token_hex(8), 1).name
        if (timeline := parse_timeline(order.timeline)) is not None:
            place = Position(state.revision, state.applied_index)
            try:
                site.storage.note(Base(timeline, place, 1000 * self.now_s, state.chain_hash, name))
            except BackupError as fault:
                return Outcome(failure=str(fault))
        site.copies[name] = Copy(state)
        site.backups.write(name, b"a backup")
        for old in list(site.backups.contents)[:-_BACKUPS_KEPT]:
            site.backups.delete(old)
        return Outcome(name=name, revision=state.revision, size_bytes=1, content_hash="ff")


def _keep(_path: str, *, ignore_errors: bool) -> None:
    """A backup in memory has no scratch directory to delete."""


async def _at_once(call: Callable[[], object]) -> object:
    await trio.lowlevel.cancel_shielded_checkpoint()
    return call()
