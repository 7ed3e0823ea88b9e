"""Runs automatic compaction: samples the clock and proposes what `autocompaction` decides."""

from collections.abc import Callable
from typing import Protocol

import trio

from core.model.operations import Command, Compact
from core.mvcc.autocompaction import KeepNewest, KeepPeriod
from core.node import Node
from net.observe.telemetry import Logger
from server.configuration.config import KeepRevisions, Periodic

LOOK_S = 1.0


class Proposer(Protocol):
    """Proposes commands of the member itself, as `MemberHandle` does."""

    def offer(self, command: Command, then: Callable[[bool], None]) -> None:
        """Propose a command; `then` is called with whether it was applied."""
        ...


class Compactor:
    """Proposes compactions while this member leads, one at a time.

    Every member follows the schedule, so that a new leader goes on where the last one stopped.
    """

    def __init__(
        self,
        setting: Periodic | KeepRevisions,
        port: Proposer,
        node: Node,
        log: Logger,
        *,
        now_ms: Callable[[], int],
    ) -> None:
        self._policy: KeepNewest | KeepPeriod = (
            KeepNewest(setting.revisions)
            if isinstance(setting, KeepRevisions)
            else KeepPeriod(setting.retention_ms)
        )
        self._port = port
        self._node = node
        self._log = log
        self._now_ms = now_ms
        self._target = 0
        """The revision that is due and that this member has not proposed; 0 for none."""
        self._is_waiting = False

    async def run(self) -> None:
        """Check once a second, without end."""
        while True:
            if not self._is_waiting:
                self._compact_if_due()
            await trio.sleep(LOOK_S)

    def _compact_if_due(self) -> None:
        state = self._node.state
        target = self._target = self._policy.step(self._now_ms(), state.revision) or self._target
        if not target:
            return
        if state.compact_revision >= target:
            self._policy.compacted(target)
            self._target = 0
        elif self._node.leading_term:
            self._target = 0
            self._propose(target)

    def _propose(self, target: int) -> None:
        def then(done: bool) -> None:
            self._is_waiting = False
            # A client may have compacted to a later revision meanwhile: that is as good.
            if done or self._node.state.compact_revision >= target:
                self._policy.compacted(target)
                self._log.info("finished auto compaction", revision=target)
            else:
                self._log.warn("auto compaction failed; retrying", revision=target)

        self._is_waiting = True
        self._log.info("starting auto compaction", revision=target)
        self._port.offer(Compact(target), then)
