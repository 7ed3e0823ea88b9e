"""Journals on simulated disks, and lives of one that end by a fault."""

import errno
from contextlib import suppress
from random import Random

import attrs

from net.disk import DiskFull
from net.journal import (
    Journal,
    JournalFailed,
    Recovered,
)
from sim.environment.disk import Directories, DiskFaults, PowerLost, SimDisk
from sim.environment.platter import Survival
from sim.fuzzers.storage.journal_model import Witness, Work

DIRECTORY = "/member/journal"
SEGMENT_BYTES = 4096


def open_journal(disk: SimDisk, *, segment_bytes: int = SEGMENT_BYTES) -> tuple[Journal, Recovered]:
    return Journal.open(disk, DIRECTORY, segment_bytes=segment_bytes)


def prepare_all(journal: Journal) -> None:
    while journal.prepare_next():
        pass


@attrs.frozen
class Life:
    """Several uses of one journal, each ended by a fault. A value that can be printed."""

    seed: int
    power_loss_at: int
    """In the first generation; later ones draw theirs."""
    survival: Survival
    directories: Directories
    sync_error: float = 0.0
    capacity_bytes: int | None = None
    lying_sync: bool = False
    generations: int = 5
    steps: int = 20

    def run(self) -> int:
        """Run it; return the number of disk operations before the first fault. Raises `Lost`."""
        disk = SimDisk(Random(f"{self.seed}/disk"), directories=self.directories)
        disk.faults.capacity_bytes = self.capacity_bytes
        disk.faults.lying_sync = self.lying_sync
        chance = Random(f"{self.seed}/work")
        witness = Witness()
        operations = 0
        for generation in range(self.generations):
            again = chance.choice((1, 2)) * chance.randint(1, 40)
            disk.faults.power_loss_at = again if generation else self.power_loss_at
            disk.faults.sync_error = self.sync_error
            with suppress(PowerLost, DiskFull, JournalFailed):
                try:
                    self._live(disk, witness, chance)
                except OSError as error:
                    if error.errno != errno.EIO:
                        raise
            if generation == 0:
                operations = disk.operations
            disk = disk.restart(self.survival if chance.random() < 0.7 else "all")
        disk.faults = DiskFaults(lying_sync=self.lying_sync)
        journal, recovered = open_journal(disk)
        witness.check(journal, recovered)
        journal.close()
        return operations

    def _live(self, disk: SimDisk, witness: Witness, chance: Random) -> None:
        journal, recovered = open_journal(disk)
        witness.check(journal, recovered)
        work = Work(journal, witness, chance)
        work.run(self.steps)
        if chance.random() < 0.3:
            work.close()
