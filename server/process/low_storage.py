"""Acts when free disk space runs low: k8s-dqlite's --low-available-storage-action.

Rule: it acts before the disk is full; the reaction to a full disk needs no flag
(`net/event_loop/disk_space.py`). Source: k8s-dqlite pkg/server/server.go (behaviour).
"""

from collections.abc import Callable

from net.etcd.member_handle import MemberHandle
from net.observe.telemetry import Logger
from server.configuration.config import StorageWatch
from server.directory.opening import Directory

_FAILURE_LOG_MS = 600_000


def free_bytes(where: Directory, log: Logger) -> int:
    """Return the free space of the data or the journal directory, whichever has less.

    If the free space cannot be read, return 0, as k8s-dqlite does.
    """
    try:
        return min(where.disk.free_bytes(each) for each in (where.data, where.journal))
    except OSError as error:
        log.warn_every(_FAILURE_LOG_MS, "cannot read the free disk space", error=str(error))
        return 0


class LowStorage:
    """Logs each shortage once, and carries out the configured action while it lasts."""

    def __init__(
        self,
        setting: StorageWatch,
        port: MemberHandle,
        stop: Callable[[], None],
        log: Logger,
        votes: Callable[[], bool] = lambda: True,
    ) -> None:
        self._votes = votes
        self.setting = setting
        self._handle = port
        self._stop = stop
        self._log = log
        self._is_low = False
        self._is_acting = False

    def check(self, free: int) -> None:
        """Log a shortage of free space, and carry out the configured action."""
        action, least_bytes = self.setting.action, self.setting.least_bytes
        was_low, self._is_low = self._is_low, free < least_bytes
        if was_low and not self._is_low:
            self._log.info("disk space is no longer low", free_bytes=free)
        if self._is_low and not was_low:
            report = self._log.error if action == "terminate" else self._log.warn
            report("low disk space on this member: free some",
                 free_bytes=free, least_bytes=least_bytes, action=action)  # fmt: skip
        if not self._is_low or self._is_acting or action == "none":
            return
        if action == "handover" and not self._votes():
            return  # A stand-by would become a spare, and the leader would undo that.
        self._is_acting = True
        if action == "terminate":
            self._stop()
        elif self._handle.let_another_lead(self._handed_over):
            self._log.info("transferring leadership to another member: low disk space on this one")
        else:
            # Where roles are assigned automatically, a stand-by or a spare takes the vote too.
            self._handle.hand_over(self._handed_over)

    def _handed_over(self, succeeded: bool = True) -> None:
        self._is_acting = False
        if not succeeded:
            self._log.warn(
                "no other member took over leadership; this one keeps it and tries again"
            )
