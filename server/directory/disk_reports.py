"""Logs that a disk is slow or hangs, and what the operator should do."""

from typing import Final

from net.observe.telemetry import Logger
from net.raft.replicator import DiskState

SLOW_LOG_MS: Final = 60_000


class DiskReports:
    """Logs each episode of a late disk: its beginning, if it gets worse, and its end."""

    def __init__(self, log: Logger, directory: str) -> None:
        self._log = log.bind(directory=directory)
        self._logged: set[DiskState] = set()
        """The states that were logged as errors since the disk last kept up."""

    def changed(self, state: DiskState, waited_ms: int) -> None:
        """Log a new state of the disk, with the age of the oldest write that is not durable."""
        log = self._log
        if state in self._logged:
            return
        if state is DiskState.LEFT_BEHIND:
            self._logged.add(state)
            log.error("the disk does not complete a sync: this member does not lead and fails "
                      "requests; the other members continue without it. Check the disk; the member "
                      "resumes by itself", waited_ms=waited_ms)  # fmt: skip
        elif state is DiskState.HUNG:
            self._logged.add(state)
            log.error("the disk does not complete a sync, and no other members can commit without "
                      "it: writes wait or time out. Check the disk; the member resumes by itself",
                      waited_ms=waited_ms)  # fmt: skip
        elif state in (DiskState.SLOW, DiskState.PAUSED) and not self._logged:
            log.warn_every(SLOW_LOG_MS, "slow fdatasync: writes wait for this disk; move other "
                           "work off it, or use a faster one", waited_ms=waited_ms)  # fmt: skip
        elif state is DiskState.KEEPS_UP and self._logged:
            self._logged.clear()
            log.info("the disk completes syncs in time again; this member serves")
