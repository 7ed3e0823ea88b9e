"""The client port of releases 0.1.0 and 0.1.1, which was the member's loop too, from today's parts.

`server.process.assembly` puts the same parts together for Trine itself.
"""

from collections.abc import Callable
from time import perf_counter_ns
from typing import Any

from net.etcd import client_port
from net.etcd.client_port import (
    BLOCKED_LOOK_MS as BLOCKED_LOOK_MS,
    CONNECTION_BYTES_HIGH as CONNECTION_BYTES_HIGH,
    INPUTS_PER_TURN as INPUTS_PER_TURN,
    NOTICES_PER_TURN as NOTICES_PER_TURN,
    STREAM_BYTES_HIGH as STREAM_BYTES_HIGH,
    ClientConnection as ClientConnection,
    Http as Http,
)
from net.etcd.cluster import Cluster
from net.etcd.encode import Encoder
from net.etcd.frontend import Frontend
from net.etcd.maintenance import Maintenance
from net.etcd.member_handle import MemberHandle
from net.etcd.services import Services
from net.event_loop.driver import Driver
from net.event_loop.inbox import Inbox
from net.event_loop.member_loop import MemberLoop
from net.event_loop.ports import ConnectedPeers
from net.event_loop.thread_host import Helpers as Helpers, ThreadHost
from net.http2.limits import Http2Settings
from net.observe.metrics import Metrics
from net.observe.slow_requests import SlowLog
from net.transport.application import Codec
from net.transport.http1 import Http1Exchange, Http1Pending, Http1Request, Http1Response
from net.transport.listen import PeerInfo, Role
from net.transport.syncer import HelperJobs, password_thread, threads

Peers = ConnectedPeers


class ClientPort(MemberHandle):
    """Serves all client connections of one member, and takes its turns once it is started."""

    def __init__(
        self,
        driver: Driver,
        services: Services,
        maintenance: Maintenance,
        cluster: Cluster,
        encoder: Encoder,
        metrics: Metrics,
        *,
        settings: Http2Settings,
        http: Http,
        slow: SlowLog,
        helpers: Helpers = threads,
        now_us: Callable[[], int] = lambda: perf_counter_ns() // 1000,
        peers: ConnectedPeers | None = None,
        date: Callable[[], str] | None = None,
        password_helper: Callable[[Callable[[], None]], HelperJobs] = password_thread,
    ) -> None:
        super().__init__(services, maintenance, metrics, lambda: None)
        cluster.inputs = maintenance.auth.inputs = maintenance.leadership.inputs = services.inputs
        self._port = client_port.ClientPort(
            driver, services, encoder, settings=settings, http=http, slow=slow, date=date,
            has_user_certificates=maintenance.auth.credentials.has_certificates,
        )  # fmt: skip
        self.dirty = self._port.dirty
        self.flush: Callable[[], None] = lambda: None
        self._frontend = Frontend(driver, services, maintenance, self._port, self)
        self._driver, self._peers = driver, peers
        self._helpers, self._password_helper, self._now_us = helpers, password_helper, now_us
        self._loop: MemberLoop | None = None

    def start(self, wake: Callable[[], None]) -> None:
        """Start the helper threads; `wake` makes the reactor run a turn."""
        driver: Any = self._driver
        driver.clock_us, self.wake = self._now_us, wake
        host = ThreadHost(
            driver, helpers=self._helpers, password_helper=self._password_helper,
            now_us=self._now_us, wake=wake, flush=lambda: self.flush(),
        )  # fmt: skip
        inbox = Inbox(self._services.inputs, self._maintenance.jobs)
        self._loop = MemberLoop(driver, host, inbox, self._frontend, self._peers)
        if self._peers is not None:
            self._peers.start(wake, self.dirty)

    def close(self) -> None:
        """Stop the helper threads; requested syncs are completed first."""
        if self._loop is not None:
            self._loop.close()
            return
        self._frontend.close()
        if self._peers is not None:
            self._peers.close()

    def turn(self, now_ms: int) -> int | None:
        """Process everything that is waiting; return when the next turn is due."""
        assert self._loop is not None, "INV-PORT-STARTED"
        return self._loop.turn(now_ms)

    def goes_on(self) -> bool:
        """Whether another turn is due at once."""
        return self._port.can_resume()

    def accepted(self, peer: PeerInfo, now_ms: int) -> Codec:
        """Return the codec of a new connection."""
        peers = self._peers if peer.role is Role.PEER else None
        return (peers or self._port).accepted(peer, now_ms)

    @property
    def is_full(self) -> bool:
        """Whether clients have sent enough requests for one turn."""
        return self._port.is_full

    def http1(self, request: Http1Request, peer: PeerInfo) -> Http1Response | Http1Pending | None:
        """Answer health, metrics and version."""
        return self._port.http1(request, peer)

    def exchange(self, request: Http1Request, peer: PeerInfo) -> Http1Exchange | None:
        """Return what serves a request of the JSON gateway; None for any other."""
        return self._port.exchange(request, peer)
