"""The monitor of release 0.1.1, which connected itself to a member's listeners."""

from collections.abc import Callable

import trio

from net.observe.telemetry import Logger
from net.retired.services import serve_doctor
from net.transport.http1 import Http1Pending, Http1Request, Http1Response
from server.configuration.config import Config
from server.directory.opening import Directory, Opened
from server.http.endpoint import HttpEndpoint
from server.process.monitor import MemberMonitor


class Monitor(MemberMonitor):
    """The monitor of one member; creating it connects it to the member's listeners."""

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
        super().__init__(opened, endpoint, config, where, log, nursery, stop)
        endpoint.measure_machine = self.measure
        endpoint.status_pages = self._status_page
        serve_doctor(endpoint.port, lambda asked: self.doctor.begin(asked))

    def _status_page(self, request: Http1Request) -> Http1Response | Http1Pending | None:
        return self.doctor.answer(request)
