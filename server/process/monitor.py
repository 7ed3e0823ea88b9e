"""Watches over a running member: history, disk space and memory; serves doctor and status page.

Rule: it has no timer in the loop. The platform calls `tick` when it wakes anyway, and all else is
loaded and done only when it is asked for. The simulator has no monitor.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from functools import cached_property, partial
from math import ceil
from typing import TYPE_CHECKING

import trio

from core.model.errors import UNIMPLEMENTED, Failure
from core.quotas.report import Report
from net.etcd.maintenance import DoctorRequest
from net.observe.telemetry import Logger
from net.store.meta import LINEAGE_NOTE, noted_id
from net.transport.http1 import Http1Pending, Http1Request, Http1Response
from server.configuration.config import Config
from server.configuration.memory import memory_use
from server.directory.opening import Directory, Opened, restored_for
from server.doctor.history import SAMPLE_S
from server.doctor.vitals import Instruments
from server.history.timekeeper import CONFIRM_MS, Timekeeper
from server.http.endpoint import HttpEndpoint
from server.management.readings import Readings
from server.management.tables import Tables
from server.process.blocked_threads import BlockedThreads
from server.process.huge_pages import HugePages
from server.process.low_memory import LowMemory
from server.process.low_storage import LowStorage, free_bytes
from server.process.peering import LogRoster, first_contacts
from server.process.quota_log import QuotaLog

if TYPE_CHECKING:
    from server.doctor.service import DoctorService
    from server.history.service import HistoryService
    from server.management.quota_service import QuotaService

_UPGRADE_LOG_MS = 60_000
_OF_HISTORY = ("Times", "LogUndo")
_OF_QUOTA = ("ListLimits", "SetLimit", "RemoveLimit")


class MemberMonitor:
    """The monitor of one member."""

    def __init__(
        self,
        opened: Opened,
        endpoint: HttpEndpoint,
        config: Config,
        where: Directory,
        log: Logger,
        nursery: trio.Nursery,
        stop: Callable[[], None],
    ) -> None:
        self._opened = opened
        self._endpoint = endpoint
        self._config = config
        self._nursery = nursery
        self._free_bytes = partial(free_bytes, where, log)
        self._threads = BlockedThreads(log)
        self._instruments = Instruments(opened.driver, config, self._free_bytes, opened.greeter)
        self.readings = Readings(opened.driver.node)
        self._log = log
        self._memory = LowMemory(log)
        self._pages = HugePages(log)
        self._quota_log = QuotaLog(opened.driver.node, log)
        watch = config.storage_watch
        self._storage = None
        if watch is not None:
            self._storage = LowStorage(watch, endpoint.port, stop, log, self._votes)
        self._ticks = 0
        self._applied_index = 0
        driver = opened.driver
        self._timekeeper = Timekeeper(
            revision=lambda: driver.node.state.revision,
            leadership=lambda: (driver.engine.role.term, driver.engine.role.leader),
            confirm=self._confirm,
            time_ms=lambda: time.time_ns() // 1_000_000,
        )
        self._timekeeper.tick()
        nursery.start_soon(self._watch_threads)

    def tick(self) -> None:
        """Do what is due. Call it once a second."""
        self._ticks += 1
        self._quota_log.tick()
        self._timekeeper.tick()
        self.readings.tick(self._nursery.start_soon)
        is_sample_due = not self._ticks % SAMPLE_S
        if is_sample_due:
            self._instruments.history.add(self._instruments.sample())
        state = self._opened.driver.node.state
        self._pages.tick(state.change_count)
        applied_index = state.applied_index
        if is_sample_due or applied_index != self._applied_index:
            self._applied_index = applied_index
            self._memory.check(memory_use())
        if (held := self._instruments.held_back()) is not None:
            self._log.warn_every(
                _UPGRADE_LOG_MS,
                "a member with a new data directory cannot be accepted while another runs release "
                "0.1.0: complete the upgrade",
                waiting=[f"{each:x}" for each in held.waiting],
                upgrade=[f"{each:x}" for each in held.outdated],
            )
        journal = self._opened.driver.journal
        if journal.damage is not None:
            self._log.error("old entries of the journal are damaged: a member that lags gets a "
                            "snapshot instead. Check this disk", error=journal.damage)  # fmt: skip
            journal.damage = None
        storage = self._storage
        if storage is not None and not self._ticks % ceil(storage.setting.interval_ms / 1000):
            storage.check(self._free_bytes())

    def _confirm(self, then: Callable[[bool], None]) -> None:
        handle = self._endpoint.port
        handle.ask_barrier(then, time.monotonic_ns() // 1_000_000 + CONFIRM_MS)
        handle.wake()

    def _votes(self) -> bool:
        node = self._opened.driver.node
        return not node.membership.is_learner(node.state)

    def measure(self) -> None:
        """Update the gauges of the machine. Call it before a scrape."""
        self._instruments.measure()
        self._opened.driver.metrics.disk_stalled |= self._threads.is_blocked

    async def _watch_threads(self) -> None:
        self._threads.start()
        try:
            await trio.sleep_forever()
        finally:
            self._threads.close()

    @cached_property
    def doctor(self) -> DoctorService:
        """What answers the doctor and the status page; its code is loaded at the first use."""
        from server.doctor.examiner import Examiner
        from server.doctor.meter import Meter
        from server.doctor.service import DoctorService

        driver, config, endpoint = self._opened.driver, self._config, self._endpoint
        examiner = Examiner(
            driver,
            config,
            self._instruments,
            cluster_id=self._opened.identity.cluster_id,
            roster=LogRoster(driver, first_contacts(config, restored_for(driver.store))),
            refresh=endpoint.refresh,
        )
        history = self._instruments.history
        wake, boundary = endpoint.port.wake, endpoint.port.boundary
        meter = Meter(driver.node, self.readings, config.name, examiner.watchers_of_others)
        return DoctorService(
            driver.node, examiner, history, self._nursery, wake, boundary, meter=meter
        )

    @cached_property
    def history(self) -> HistoryService:
        """What answers `trine history`, `diff` and `undo`; its code is loaded at the first use."""
        from server.history.service import HistoryService

        backups = self._config.backups
        path = "" if backups is None else backups.location.path
        if backups is not None and not backups.location.is_bucket:
            path = os.path.abspath(path)
        driver = self._opened.driver
        return HistoryService(
            self._timekeeper, path, lambda: noted_id(driver.store.meta, LINEAGE_NOTE), self._log
        )

    @cached_property
    def quota(self) -> QuotaService:
        """What answers `trine quota`; its code is loaded at the first use."""
        from server.management.quota_service import QuotaService

        node, port = self._opened.driver.node, self._endpoint.port
        tables = Tables(node, port.give, port.wake)
        return QuotaService(
            node, tables, self._nursery, self._log, wake=port.wake, boundary=port.boundary
        )


class MonitorRequests:
    """Passes requests to the monitor, which a platform starts once the member runs, or never."""

    def __init__(self) -> None:
        self._monitor: MemberMonitor | None = None

    def start(
        self, make: Callable[[Callable[[], None]], MemberMonitor], stop: Callable[[], None]
    ) -> MemberMonitor:
        """Create the monitor with `make`, for a member that `stop` stops."""
        self._monitor = make(stop)
        return self._monitor

    def measure(self) -> None:
        """Update the gauges of the machine."""
        if self._monitor is not None:
            self._monitor.measure()

    def last_report(self) -> Report | None:
        """Return the counts by resource as the monitor last read them."""
        return None if self._monitor is None else self._monitor.readings.last_report

    def status_page(self, request: Http1Request) -> Http1Response | Http1Pending | None:
        """Answer a request for the status page or the vitals; None for "not found"."""
        return None if self._monitor is None else self._monitor.doctor.answer(request)

    def examine(self, asked: DoctorRequest) -> None:
        """Answer a call of the services Doctor, History and Quota."""
        if self._monitor is None:
            asked.call.fail(Failure(UNIMPLEMENTED, f"unknown method {asked.method}"))
        elif asked.method in _OF_HISTORY:
            self._monitor.history.answer(asked)
        elif asked.method in _OF_QUOTA:
            self._monitor.quota.begin(asked)
        else:
            self._monitor.doctor.begin(asked)
