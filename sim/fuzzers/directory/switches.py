"""Restore, recovery, rejoin, takeover and move, with a power loss or a full disk at any operation.

Afterwards a start serves the old data or the new, whole. The same command finishes, and is then
durable. The old data still opens in its folder, and the operator's files are untouched.
"""

from collections.abc import Mapping
from contextlib import closing
from itertools import count
from typing import Final

import apsw
from attrs import evolve

from core.model.operations import Put
from net.backup import etcd_snapshot
from net.journal import JournalFailed
from net.observe.telemetry import SILENT
from net.store.errors import StoreError
from net.store.seal import TRAILER_SIZE
from server.directory import layout, rejoining
from server.directory.layout import Procedure
from server.directory.opening import Directory
from server.directory.refusals import RefusedToStartError
from server.directory.settling import settle_at_start
from server.directory.state import inspect
from sim.environment.disk import PowerLost, SimDisk
from sim.environment.platter import Survival
from sim.environment.vfs import SimVfs, deterministic_sqlite
from sim.fuzzers.directory.switches_site import (
    BACKUP,
    DATA,
    NEW_ID,
    NEW_KEYS,
    OLD_ID,
    OLD_KEYS,
    Content,
    Site,
    etcds_files,
    propose,
)
from sim.fuzzers.fuzzer import Actions, Fuzzer, Setting, same
from sim.tier_2.platform import collecting_nothing

_OLD: Final = Content(True, OLD_KEYS)
_SURVIVALS: Final[tuple[Survival, ...]] = ("all", "none", "prefix", "subset")
_SWITCH_OPERATIONS: Final = 70
"""About so many operations at the end of a procedure belong to its switch."""


class SwitchesFuzzer(Fuzzer):
    """One procedure on one directory. Each step begins with the same files."""

    STEPS = 4

    def __init__(self, setting: Setting, procedure: Procedure | None = None) -> None:
        super().__init__(setting)
        deterministic_sqlite(self.chance)
        self.cleanup.enter_context(collecting_nothing())
        self._names = count()
        self._by = by = procedure or self.pick(*Procedure)
        self._journal = self.pick(f"{DATA}/{layout.JOURNAL}", "/wal")
        needs_data = by in (Procedure.RECOVERY, Procedure.REJOIN)
        self._has_old = needs_data or (by is not Procedure.MOVE and self.odds(0.75))
        self._new = Content(False, OLD_KEYS if by is Procedure.RECOVERY else NEW_KEYS)
        # A move refuses a directory with an operator's files.
        self._backup = "/monday.db" if by is Procedure.MOVE else BACKUP
        snapshot, index = self._snapshot()
        self._theirs = {self._backup: snapshot, f"{DATA}/{layout.CERTS}/ca.key": b"key"}
        if by is not Procedure.MOVE:
            names = ("pki/server.crt", "state-1.db.bak", "snapshot-1.db", "notes.new")
            self._theirs |= {f"{DATA}/{name}": b"x" for name in names}
            self._theirs[f"{self._journal}/README"] = b"x"
        is_takeover = by is Procedure.TAKEOVER
        self._etcds = etcds_files(snapshot[:-TRAILER_SIZE], index) if is_takeover else {}
        self._files = {**self._old_files(), **self._theirs, **self._etcds}
        self.note(by, "journal in", self._journal, "old data:", self._has_old)
        self._site(disk := self._fresh()).run(by)
        self.operations = disk.operations
        """How many the procedure takes without a fault."""

    def actions(self) -> Actions:
        return {self._lose_power: 2, self._fill_disk: 1}

    def finish(self) -> None:
        self._complete(self._fresh())

    def strike(self, at: int, *, is_full: bool) -> None:
        """Run the procedure with a fault at this operation, and check all promises."""
        disk = self._interrupted(self._fresh(), at, is_full=is_full)
        if self.odds(0.3):
            disk = self._interrupted(
                disk, self.chance.randint(1, _SWITCH_OPERATIONS), is_full=False
            )
        if self.odds(0.7):
            allowed = (self._new, _OLD if self._has_old else None)
            found = self._started(disk)
            assert found in allowed, f"INV-DATA-KEPT: a start finds neither old nor new: {found}"
        self._complete(disk)

    def _lose_power(self) -> None:
        self.strike(self._operation(), is_full=False)

    def _fill_disk(self) -> None:
        self.strike(self._operation(), is_full=True)

    def _operation(self) -> int:
        first = self.pick(1, max(1, self.operations - _SWITCH_OPERATIONS))
        return self.chance.randint(first, self.operations)

    def _interrupted(self, disk: SimDisk, at: int, *, is_full: bool) -> SimDisk:
        survival: Survival = self.pick(*_SURVIVALS)
        faults = disk.faults
        self.note("full disk" if is_full else "power loss", "at operation", at, survival)
        faults.full_from, faults.power_loss_at = (at, None) if is_full else (None, at)
        try:
            self._site(disk).run(self._by)
        except (PowerLost, OSError, StoreError, JournalFailed, apsw.Error) as fault:
            if not disk.is_dead and not disk.met["full"]:
                raise AssertionError(f"it fails without a fault: {fault!r}") from fault
        faults.full_from = faults.power_loss_at = None
        after = disk.restart(survival)
        self._require(after, self._theirs, "the operator's files")
        return after

    def _complete(self, disk: SimDisk) -> None:
        try:
            self._site(disk).run(self._by)
        except (RefusedToStartError, StoreError, OSError) as fault:
            raise AssertionError(f"the same command does not finish: {fault}") from fault
        disk = disk.restart("none")
        for _ in range(2):
            same("what the member serves at the end", self._started(disk), self._new)
        self._require(disk, self._theirs, "the operator's files")
        left = {*disk.list_directory(DATA)} & {layout.SWITCH, self._by.stage, self._by.record}
        same("files of the procedure that are left", left, set[str]())
        aside = f"{self._by.aside}{layout.stamp_of(0)}"
        moved = {e.replace(DATA, f"{DATA}/{aside}", 1): data for e, data in self._etcds.items()}
        self._require(disk, moved, "etcd's files")
        if self._has_old:
            site, home = self._site(disk), DATA if DATA in self._journal else self._journal
            journal = f"{home}/{aside}/{layout.JOURNAL}"
            old = evolve(site.where, data=f"{DATA}/{aside}", journal=journal)
            same("INV-DATA-KEPT: the old data", self._content(site, old), _OLD)

    def _started(self, disk: SimDisk) -> Content | None:
        """Return what a start finds; None if it finds no data of a member."""
        if not inspect(disk, DATA).has_data:
            self._require(disk, self._etcds, "etcd's files")
            return None
        site = self._site(disk)
        settle_at_start(site.where, SILENT)
        rejoining.resume(site.where)
        return self._content(site, site.where)

    def _content(self, site: Site, where: Directory) -> Content:
        try:
            return site.content(where)
        except (RefusedToStartError, StoreError, OSError) as fault:
            raise AssertionError(f"INV-DATA-KEPT: {where.data} does not open: {fault}") from fault

    def _require(self, disk: SimDisk, files: Mapping[str, bytes], what: str) -> None:
        found = {path: disk.image(path) for path in files if path in disk.paths()}
        same(f"changed or gone among {what}", [e for e in files if found.get(e) != files[e]], [])

    def _fresh(self) -> SimDisk:
        is_strict = self.odds(0.7)
        disk = SimDisk(self.chance, directories="strict" if is_strict else "ordered")
        return disk.holding(self._files)

    def _site(self, disk: SimDisk) -> Site:
        vfs = SimVfs(f"switches-{next(self._names)}", disk, self.chance)
        self.cleanup.callback(vfs.unregister)
        where = Directory(disk, DATA, self._journal, vfs.vfs_name, 4_096, 4_096)
        return Site(where, self.chance, self._backup)

    def _snapshot(self) -> tuple[bytes, int]:
        """Return a backup of another cluster, and its index."""
        site = self._site(disk := SimDisk(self.chance))
        with closing(site.open(site.where, NEW_ID)) as opened:
            propose(opened, [Put(key, key) for key in NEW_KEYS])
            opened.driver.flush_now(opened.driver.node.now_ms)
            with opened.driver.store.querying() as database:
                index = etcd_snapshot.save(database, disk, "backup").index
        return disk.image("backup"), index

    def _old_files(self) -> dict[str, bytes]:
        """Return the files of a killed member, whose last write is only in its journal."""
        if not self._has_old:
            return {}
        site = self._site(disk := SimDisk(self.chance))
        with closing(site.open(site.where, OLD_ID)) as opened:
            for key in OLD_KEYS:
                opened.driver.flush_now(opened.driver.node.now_ms)
                propose(opened, [Put(key, key * 500)])
            return {path: disk.image(path) for path in disk.paths()}
