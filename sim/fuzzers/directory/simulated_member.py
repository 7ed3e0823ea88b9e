"""A member's directory on a simulated disk, which loses its power in the middle of some work."""

from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from itertools import count
from typing import Final

import apsw

from net.journal import JournalFailed
from net.store.errors import StoreError
from server.directory import layout
from server.directory.opening import Directory
from sim.environment.disk import PowerLost, SimDisk
from sim.environment.platter import Survival
from sim.environment.vfs import SimVfs, deterministic_sqlite
from sim.fuzzers.directory.real_member import FILE_BYTES, Served, served, start
from sim.fuzzers.fuzzer import Fuzzer, Setting

DATA: Final = "/member"
_SURVIVALS: Final[tuple[Survival, ...]] = ("all", "none", "none", "prefix", "subset")


class PowerFuzzer(Fuzzer):
    """`disk` and `where` are those of the machine's present life."""

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        deterministic_sqlite(self.chance)
        self._numbers = count()
        self.journal = self.pick(f"{DATA}/{layout.JOURNAL}", "/wal")
        self.disk = SimDisk(self.chance, directories="strict")
        self.where = self.on(self.disk)

    def on(self, disk: SimDisk) -> Directory:
        """Return the member's directory on a disk."""
        vfs = SimVfs(f"power-{next(self._numbers)}-", disk, self.chance)
        self.cleanup.callback(vfs.unregister)
        return Directory(disk, DATA, self.journal, vfs.vfs_name, FILE_BYTES, FILE_BYTES)

    def files(self) -> dict[str, bytes]:
        """Return all files, as the process reads them."""
        return {path: self.disk.image(path) for path in self.disk.paths()}

    def hold(self, files: Mapping[str, bytes]) -> None:
        """Begin a life with these files."""
        self.disk = self.disk.holding(files)
        self.where = self.on(self.disk)

    def copy(self) -> Directory:
        """Return the directory on another disk with the same files."""
        return self.on(SimDisk(self.chance).holding(self.files()))

    def restart(self, survival: Survival = "none") -> None:
        """Begin the next life, without faults."""
        self.disk.faults.power_loss_at = self.disk.faults.capacity_bytes = None
        self.disk = self.disk.restart(survival)
        self._close_databases()
        self.where = self.on(self.disk)

    def interrupt(self, work: Callable[[], object], operations: int) -> bool:
        """Lose power within so many operations of some work; return whether that had ended."""
        at = self.chance.randint(1, operations)
        survival: Survival = self.pick(*_SURVIVALS)
        self.disk.faults.power_loss_at = self.disk.operations + at
        try:
            work()
        except (PowerLost, OSError, StoreError, JournalFailed, apsw.Error):
            if not self.disk.is_dead:
                raise
        has_ended = not self.disk.is_dead
        self.note("power loss", "afterwards" if has_ended else f"at operation {at}", survival)
        self.restart(survival)
        return has_ended

    def served_in(self, where: Directory) -> Served:
        """Start a member and stop it; return what it serves."""
        with closing(start(self, where)) as opened:
            return served(opened.driver.node.state)

    def _close_databases(self) -> None:
        """Close what a dead machine had open: a finalizer would print the loss of power."""
        for each in apsw.connections():
            with suppress(PowerLost, apsw.Error):
                if each.open_vfs.startswith(self.where.vfs or DATA):
                    each.close(force=True)
