"""Warns when memory nears its limit, because an OOM kill leaves no line in the member's log."""

from typing import Final

from net.observe.telemetry import Logger
from server.configuration.memory import NEAR_LIMIT_PERCENT, MemoryUse

STEP_PERCENT: Final = 5


class LowMemory:
    """Warns at 90 % of the limit and at each further step; below 85 % the shortage is over."""

    def __init__(self, log: Logger) -> None:
        self._log = log
        self._warn_at_percent = NEAR_LIMIT_PERCENT

    def check(self, use: MemoryUse) -> None:
        """Warn if the current use has reached the next step."""
        has_warned = self._warn_at_percent > NEAR_LIMIT_PERCENT
        if use.percent >= self._warn_at_percent:
            self._warn_at_percent = (use.percent // STEP_PERCENT + 1) * STEP_PERCENT
            self._log.warn(
                "memory is near its limit, where the kernel ends or throttles this member: raise "
                "the limit, or compact and lower the quota",
                used_bytes=use.used_bytes, limit_bytes=use.limit_bytes, limit_of=use.source,
            )  # fmt: skip
        elif has_warned and use.percent < NEAR_LIMIT_PERCENT - STEP_PERCENT:
            self._warn_at_percent = NEAR_LIMIT_PERCENT
            self._log.info("memory is no longer near its limit", used_bytes=use.used_bytes)
