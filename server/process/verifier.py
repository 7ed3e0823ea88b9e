"""Reads the store and the journal of a running member at intervals, to find damage in time.

It works in slices, with a pause after each, so that clients do not notice. Between two passes it
only sleeps. `net/integrity` has the passes and the repairs.
"""

from collections.abc import Callable, Generator
from functools import partial
from typing import Any, Final, TypeVar, cast

import trio
from attrs import define

from core.mvcc.loading import BrokenStateError
from net.etcd.member_handle import MemberHandle
from net.event_loop.driver import Driver
from net.integrity.journal_pass import journal_pass, journal_repair
from net.integrity.store_pass import store_pass
from net.journal import JournalDamaged
from net.observe.telemetry import Logger
from net.store.encrypted_disk import plain_of
from net.store.errors import StoreClosed, StoreError

PAUSE_S: Final = 0.02
"""The pause after each slice: a pass reads at most 50 MiB of pages, or 6,400 rows, a second."""
RETRY_S_MIN: Final = 0.1
RETRY_S: Final = 10
"""The pause after a failed journal repair doubles up to this. The first pause is short: the repair
often only waits for that of the store, and a crash before it succeeds loses this member's data."""

T = TypeVar("T")


@define(eq=False, repr=False)
class Verifier:
    """The task that verifies the files of one member."""

    driver: Driver
    port: MemberHandle
    log: Logger
    wake: Callable[[], None]

    async def run(self, interval_ms: int) -> None:
        """Verify after each interval. The start has just read everything."""
        while True:
            await trio.sleep(interval_ms / 1000)
            await self.verify()

    async def verify(self) -> None:
        """Make one pass over store and journal, and repair the journal if it is damaged."""
        driver = self.driver
        try:
            await self._perform(store_pass(driver))
            disk = plain_of(driver.store.disk)
            damage = await self._perform(journal_pass(driver.journal, disk))
        except StoreClosed:
            return  # A new store has replaced it, and was verified when it was written.
        except OSError as error:
            self.log.warn("cannot verify store and journal this time", reason=str(error))
            return
        driver.metrics.verifications_total += 1
        if damage is not None:
            await self._repair_journal(damage)

    async def _repair_journal(self, damage: str) -> None:
        metrics = self.driver.metrics
        metrics.damaged_files += 1
        metrics.damage_found_total += 1
        self.log.error("the journal is damaged; this member goes on, and writes a new one. "
                       "Do not stop it meanwhile, and check its disk", damage=damage)  # fmt: skip
        pause_s = RETRY_S_MIN
        while (reason := await self._perform(journal_repair(self.driver))) is not None:
            self.log.warn("cannot write a new journal yet; trying again", reason=reason)
            await trio.sleep(pause_s)
            pause_s = min(2 * pause_s, RETRY_S)
        metrics.damaged_files -= 1
        self.log.info("replaced the damaged journal")
        self.wake()

    async def _perform(self, steps: Generator[Callable[[], object], Any, T]) -> T:
        """Run the blocking work of `steps` in the helper thread, which also checkpoints."""
        result: object = None
        while True:
            try:
                work = steps.throw(result) if isinstance(result, Exception) else steps.send(result)
            except StopIteration as end:
                return cast("T", end.value)
            await trio.sleep(PAUSE_S)
            send, receive = trio.open_memory_channel[object](1)
            self.port.in_thread(partial(attempt, work), send.send_nowait)
            self.wake()
            result = await receive.receive()


def attempt(work: Callable[[], object]) -> object:
    """Run work; return its result, or its error for the caller to handle."""
    try:
        return work()
    except (JournalDamaged, BrokenStateError, StoreError, StoreClosed, OSError) as error:
        return error
