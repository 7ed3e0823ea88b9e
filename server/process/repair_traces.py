"""Leaves a trace when a running member finds damage, or takes the place of a lost directory.

`server.process.departures` leaves the trace for a directory whose old files are moved aside.
"""

from typing import Final

from net.observe.telemetry import Logger
from server.directory.opening import Opened
from server.directory.repairs import Repair, record

RETRY_MS: Final = 10_000


class RepairTraces:
    """Records each repair of one run once, so that an acknowledgement lasts until the next."""

    def __init__(self, opened: Opened, directory: str, log: Logger) -> None:
        self._opened = opened
        self._directory = directory
        self._log = log
        self._recorded = dict.fromkeys(Repair, 0)
        self._retry_ms = 0

    def look(self) -> None:
        """Record the repairs since the last call."""
        driver, greeter = self._opened.driver, self._opened.greeter
        self._record(Repair.FILE, driver.metrics.damage_found_total)
        if greeter is not None and greeter.has_predecessor and not greeter.has_old_files:
            self._record(Repair.DIRECTORY, 1)

    def _record(self, repair: Repair, count: int) -> None:
        driver = self._opened.driver
        if count == self._recorded[repair] or driver.node.now_ms < self._retry_ms:
            return
        try:
            record(driver.store.disk, self._directory, repair)
        except OSError as error:
            # A member that repairs a file from its memory must not end over the trace.
            self._retry_ms = driver.node.now_ms + RETRY_MS
            self._log.warn("cannot record a repair yet; trying again", reason=str(error))
        else:
            self._recorded[repair] = count
