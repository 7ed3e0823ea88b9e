"""Replaces the damaged store of a running member by a new one, written from its memory.

    SOUND      -> DAMAGED     any access has found damage (`Store.damage`)
    DAMAGED    -> WRITING     no other copy is under way, and the disk has room
    WRITING    -> DAMAGED     the new generation could not be written or verified; again later
    WRITING    -> SWITCHING   it is durable; a frame in the journal makes it count
    SWITCHING  -> DAMAGED     the journal had no room for that frame
    any        -> SOUND       the member has another store, also by a leader's snapshot

Meanwhile the member votes and answers as before: its journal and its memory are whole. The damaged
store is not written, copied or checkpointed, so the journal keeps every entry that it lacks. It is
deleted only after the switch.
"""

from collections.abc import Callable
from contextlib import suppress
from enum import Enum, auto
from typing import Final, Protocol

from core.model.incremental import IncrementalJob
from core.mvcc.unloading import image_of
from net.disk import DiskFull
from net.event_loop.driver import Driver, Job
from net.faultpoint import faultpoint
from net.integrity.rebuilding import rebuilding
from net.observe.telemetry import Logger
from net.store.errors import StoreDamaged, StoreError
from net.store.store import Copy

RETRY_MS_MIN: Final = 1_000
RETRY_MS_MAX: Final = 60_000
HEADROOM_BYTES: Final = 1 << 20


class Phase(Enum):
    """Where a repair stands; the module lists the transitions."""

    SOUND = auto()
    DAMAGED = auto()
    WRITING = auto()
    SWITCHING = auto()


class Site(Protocol):
    """What a repair needs of its member."""

    def reserve_store(self) -> bool:
        """Keep other copies away and hold writes to the store; False if one is under way."""
        ...

    def switch_store(self, copy: Copy | None) -> None:
        """Make a copy the store, and end the reservation; only end it for None."""
        ...

    def submit(self, job: Job, then: Callable[[object], None]) -> None:
        """Run a job in the helper thread; `then` gets its result in a later turn."""
        ...

    def step_aside(self) -> None:
        """Transfer leadership, if this member leads and another one can."""
        ...


class StoreRepair:
    """The repairs of one member's store. Owned by `Maintenance`."""

    def __init__(
        self, driver: Driver, site: Site, log: Logger, *, directory: str, vfs: str | None
    ) -> None:
        self.phase = Phase.SOUND
        self._driver = driver
        self._site = site
        self._log = log
        self._directory = directory
        self._vfs = vfs
        self._work: IncrementalJob[Copy] | None = None
        self._due_ms = 0
        self._pause_ms = 0

    def mind(self) -> None:
        """Notice damage or its end, and begin a repair that is due. Call it at each tick."""
        driver = self._driver
        if driver.store.damage is None:
            if self.phase is not Phase.SOUND:
                self._repaired()
            return
        if self.phase is Phase.SOUND:
            self._found(driver.store.damage)
        is_due = self.phase is Phase.DAMAGED and driver.node.now_ms >= self._due_ms
        if is_due and self._site.reserve_store():
            self._begin()

    def released(self) -> None:
        """Note that the reservation of the store has ended, with a switch or without."""
        if self.phase is Phase.SWITCHING and self._driver.store.damage is not None:
            self._put_off("the disk is full")
        self.mind()

    def finish_now(self) -> None:
        """Repair in this thread, before the memory is lost: the member stops, and no job runs."""
        driver = self._driver
        with suppress(StoreDamaged):  # It is noted; closing the store would hide it.
            driver.store.check_wal()
        if driver.store.damage is None or self.phase is Phase.SWITCHING:
            return
        self._log.warn("the store is damaged: writing a new one before this member stops")
        try:
            if self._work is None:
                self._require_room()
            copy = (self._work or self._rebuilding()).whole()
            if not driver.writer.append_switch(copy.generation, copy.index, lambda: None):
                raise DiskFull(self._directory)
        except (StoreError, DiskFull) as error:
            self._log.error("the store stays damaged", reason=str(error))

    def _found(self, damage: str) -> None:
        self.phase, self._due_ms, self._pause_ms = Phase.DAMAGED, 0, 0
        metrics = self._driver.metrics
        metrics.damaged_files += 1
        metrics.damage_found_total += 1
        self._log.error(
            "the store is damaged; this member goes on from its memory, and writes a new store. "
            "Do not kill it meanwhile, and check its disk",
            damage=damage,
        )

    def _begin(self) -> None:
        self._site.step_aside()
        # The image has all that the buffer holds, and the damaged store takes none of it.
        self._driver.buffer.forget()
        try:
            self._require_room()
        except DiskFull as error:
            self._failed(error)
            return
        self.phase = Phase.WRITING
        self._work = self._rebuilding()
        self._go_on(self._work)

    def _require_room(self) -> None:
        """Raise DiskFull: a copy that fills the disk would stop the journal as well."""
        driver = self._driver
        state, store = driver.node.state, driver.store
        needed = min(state.resident_bytes, store.in_use_bytes()) + HEADROOM_BYTES
        # After a full disk the state may be ahead of the journal: INV-LOG-COVERS-STATE.
        is_ahead = state.applied_index > driver.journal.last_index
        if driver.space.is_full or is_ahead or store.disk.free_bytes(self._directory) < needed:
            raise DiskFull(self._directory)

    def _rebuilding(self) -> IncrementalJob[Copy]:
        store, image = self._driver.store, image_of(self._driver.node.state)
        return IncrementalJob(rebuilding(image, store.meta, store.disk, self._directory, self._vfs))

    def _go_on(self, work: IncrementalJob[Copy]) -> None:
        def step() -> bool | Exception:
            try:
                return work.step()
            except (StoreError, OSError) as error:
                self._work = None  # The member may stop before it takes this result.
                return error  # Nothing refers to that file, so its failure ends nothing else.

        def stepped(result: object) -> None:
            if result is False:
                self._go_on(work)
                return
            self._work = None
            if isinstance(result, Exception):
                self._failed(result)
                return
            faultpoint("repair.written")
            self.phase = Phase.SWITCHING
            self._site.switch_store(work.result)

        self._site.submit(Job("repair", step), stepped)

    def _failed(self, error: Exception) -> None:
        self._put_off(str(error))
        self._site.switch_store(None)

    def _put_off(self, reason: str) -> None:
        self.phase = Phase.DAMAGED
        self._pause_ms = min(max(2 * self._pause_ms, RETRY_MS_MIN), RETRY_MS_MAX)
        self._due_ms = self._driver.node.now_ms + self._pause_ms
        self._log.error(
            "cannot write a new store; this member goes on from its memory, and tries again",
            reason=reason,
            retry_in=f"{self._pause_ms // 1000}s",
        )

    def _repaired(self) -> None:
        self.phase = Phase.SOUND
        self._driver.metrics.damaged_files -= 1
        self._log.info("replaced the damaged store", path=self._driver.store.path)
