"""Reports when a member is ready to serve, and its status afterwards.

A member is ready when a linearizable read succeeds: there is a leader, a quorum answers it, and
this member has applied what was committed. One that is meant to vote must also have its vote. The
log and the service manager are told at the same moment.

Rule: every check passes through the reactor, so any answer, "no" included, proves that the loop of
the member runs; the watchdog is notified on that evidence. Without a service manager the task ends
once the member is ready. A member whose sync hangs goes on notifying the watchdog, and passes
/livez as in etcd: a restart would not mend the disk, and the member resumes by itself.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

import trio

from net.etcd.member_handle import MemberHandle
from net.event_loop.driver import Driver
from net.observe.telemetry import Logger
from server.process.systemd import ServiceManager

WAITING: Final = "waiting for a leader: a majority of the voting members must be running"
RETRY_S: Final = 0.2
LOOK_S: Final = 5.0
"""Interval between status updates to the service manager, and the longest time that one check waits
for a leader; the next check follows at once."""


class Readiness:
    """Reports when a member is ready. `run` is a task of the member's nursery."""

    def __init__(
        self,
        driver: Driver,
        port: MemberHandle,
        log: Logger,
        manager: ServiceManager,
        *,
        urls: Sequence[str],
        wake: Callable[[], None],
        now_ms: Callable[[], int],
        on_ready: Callable[[], None] | None = None,
    ) -> None:
        self._driver = driver
        self._handle = port
        self._log = log
        self._manager = manager
        self._urls = urls
        self._wake = wake
        self._now_ms = now_ms
        self._on_ready = on_ready

    async def run(self) -> None:
        """Wait until the member is ready, report it, then keep the service manager informed.

        A member that rejoins its cluster runs this again in the same process, which systemd
        considers ready; so the watchdog is notified while it waits, too.
        """
        manager = self._manager
        watchdog_s = manager.watchdog_s
        pause_s = LOOK_S if watchdog_s is None else min(LOOK_S, watchdog_s / 2)
        manager.starting(WAITING)
        while not await self._wait_until_serving(pause_s):
            manager.starting(WAITING)
            if watchdog_s is not None:
                manager.alive()
        if self._on_ready is not None:
            self._on_ready()
        self._log.info("ready to serve client requests", urls=self._urls)
        if not manager.address:
            return
        manager.ready(self._status())
        while True:
            due_s = trio.current_time() + pause_s
            if watchdog_s is not None:
                await self._is_serving(pause_s / 2)
                manager.alive()
            manager.ready(self._status())
            await trio.sleep_until(due_s)

    async def _wait_until_serving(self, timeout_s: float) -> bool:
        """Check until the member is ready, or time is up; a failed check may return at once."""
        ends_s = trio.current_time() + timeout_s
        node = self._driver.node
        while not await self._is_serving(timeout_s / 2) or node.membership.awaits_vote(node.state):
            if trio.current_time() >= ends_s:
                return False
            await trio.sleep(RETRY_S)
        return True

    async def _is_serving(self, timeout_s: float) -> bool:
        """Whether requests are answered now; returns after at least one turn of the reactor."""
        verdicts: list[bool] = []
        has_verdict = trio.Event()

        def then(succeeded: bool) -> None:
            verdicts.append(succeeded)
            has_verdict.set()

        self._handle.ask_barrier(then, self._now_ms() + int(timeout_s * 1000))
        self._wake()
        with trio.move_on_after(timeout_s):
            await has_verdict.wait()
        # The check times out in a turn of the reactor, and an idle member may not take one.
        self._wake()
        await has_verdict.wait()
        return verdicts[0]

    def _status(self) -> str:
        role = self._driver.engine.role
        if not self._driver.disk_delay.state.is_ready:
            return "not serving: the disk does not complete a sync"
        if role.is_leader:
            return "serving as the leader"
        if role.leader:
            return f"serving; the leader is {role.leader:x}"
        return "no leader: writes and linearizable reads wait"
