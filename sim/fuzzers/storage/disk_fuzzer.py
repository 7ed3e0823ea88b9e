"""What the fuzzers of files share: a disk that fills, fails and loses power, and keys."""

import errno
from abc import abstractmethod
from collections.abc import Callable
from random import Random

from net.disk import DiskFull
from net.encryption.keys import Key, Keyring
from sim.environment.disk import DiskFaults, PowerLost, SimDisk
from sim.environment.platter import Survival
from sim.fuzzers.fuzzer import Fuzzer, Setting


class DiskFuzzer(Fuzzer):
    """A process that starts again after each fault of its disk."""

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self.disk = SimDisk(self.chance, directories="strict" if self.odds(0.7) else "ordered")
        self.is_running = False

    @abstractmethod
    def start(self) -> None:
        """Open the files, and check what they hold."""

    def failed(self) -> None:
        """Check the process after an I/O error, before it ends."""

    def perform(self, action: Callable[[], object]) -> None:
        try:
            if not self.is_running:
                self.note("start")
                self.start()
                self.is_running = True
            action()
        except PowerLost:
            self.crash()
        except DiskFull:
            assert self.disk.faults.capacity_bytes is not None, "it takes an error for a full disk"
            self.note("-> the disk is full")
            if not self.is_running:
                self.disk.faults.capacity_bytes = None
                self.crash()
        except OSError as error:
            if error.errno != errno.EIO or not self.disk.injected:
                raise
            self.note("->", error)
            self.failed()
            self.crash()

    def crash(self) -> None:
        """End the process by a kill or a power loss. Another fault may await the next start."""
        survivals: tuple[Survival, ...] = ("all", "all", "none", "prefix", "subset")
        survival: Survival = self.pick(*survivals)
        self.note("end; unsynced writes that survive:", survival)
        self.disk, self.is_running = self.disk.restart(survival), False
        self.disk.faults = DiskFaults(capacity_bytes=self.disk.faults.capacity_bytes)
        if self.odds(0.2):
            self.plan_fault()

    def plan_fault(self) -> None:
        """Let one of the next operations of the disk fail."""
        faults, at = self.disk.faults, self.disk.operations + self.chance.randint(1, 40)
        if self.odds(0.5):
            faults.power_loss_at = at
        elif self.odds(0.5):
            faults.error_from = at
        else:
            faults.next_error = "sync"

    def fill_disk(self) -> None:
        """Leave the disk little or no room, or free it."""
        faults, capacity = self.disk.faults, self.disk.used_bytes + self.pick(0, 100, 5_000, 30_000)
        faults.capacity_bytes = capacity if faults.capacity_bytes is None else None
        faults.copies_on_write = self.odds(0.3)

    def heal(self) -> None:
        """Start once more, on a disk without faults."""
        self.crash()
        self.disk.faults = DiskFaults()
        self.start()

    def copy_of_disk(self) -> SimDisk:
        """Return another disk with the files as the process reads them."""
        files = {path: self.disk.image(path) for path in self.disk.paths()}
        return SimDisk(Random(0)).holding(files)

    def new_key(self) -> Key:
        """Return a random key."""
        return Key(self.chance.randbytes(32))

    def keyring_of(self, *keys: Key) -> Keyring | None:
        """Return the keyring of a process with these keys, the current one first."""
        return Keyring(lambda: keys, self.chance.randbytes) if keys else None
