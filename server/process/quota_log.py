"""Logs what the core does about limits and room: it counts, and has no log of its own."""

from typing import Final

from core.node import Node
from net.observe.telemetry import Logger

REPEAT_MS: Final = 60_000


class QuotaLog:
    """Compares the core's counters with those of the last look."""

    def __init__(self, node: Node, log: Logger) -> None:
        self._node = node
        self._log = log
        self._refusals = self._compactions = self._disarms = 0

    def tick(self) -> None:
        """Log what has happened since the last call."""
        quotas, room, log = self._node.quotas, self._node.room, self._log
        if quotas.refusals > self._refusals:
            log.warn_every(
                REPEAT_MS,
                "a prefix has reached its limit, so new keys below it are refused: find the writer "
                "with trine top, and delete keys, or raise the limit as trine doctor says",
                prefix=quotas.refused_prefix,
                refused=quotas.refusals,
            )
        if room.compactions > self._compactions:
            log.warn_every(
                REPEAT_MS,
                "compacted, because old versions had nearly filled the quota: trine top shows "
                "which resource is written so often",
                revision=self._node.state.compact_revision,
                compactions=room.compactions,
            )
        if room.disarms > self._disarms:
            log.info("there is room again: ended the alarm NOSPACE")
        self._refusals = quotas.refusals
        self._compactions, self._disarms = room.compactions, room.disarms
