"""Connects etcd's API to the member loop: runs the services' work before and after each turn.

Requests reach the loop through its inbox, without this module. Answers go to the client port.
"""

from core.mvcc.raising import awaits_revision
from net.etcd.client_port import BLOCKED_LOOK_MS, ClientPort
from net.etcd.maintenance import Maintenance
from net.etcd.member_handle import MemberHandle
from net.etcd.services import Services
from net.event_loop.driver import Driver
from net.event_loop.driver_io import Io


class Frontend:
    """Implements `net.event_loop.ports.Clients`."""

    def __init__(
        self,
        driver: Driver,
        services: Services,
        maintenance: Maintenance,
        port: ClientPort,
        handle: MemberHandle,
    ) -> None:
        self.deliver = port.deliver
        self._node = driver.node
        self._metrics = driver.metrics
        self._services = services
        self._maintenance = maintenance
        self._auth = maintenance.auth
        self._logins = maintenance.auth.logins.queue
        self._port = port
        self._handle = handle
        services.gate.is_learner = maintenance.is_learner
        services.gate.awaits_vote = maintenance.awaits_vote
        services.gate.awaits_revision = awaits_revision(driver.node.state)

    def begin_turn(self, now_ms: int) -> None:
        """Set the time, and continue the logins, streams and probes that waited for it."""
        services = self._services
        services.now_ms = self._metrics.now.ms = now_ms
        services.parsed_bytes = 0
        if self._logins.delayed:
            self._auth.tick(now_ms)
        if self._port.paused:
            self._port.resume()
        if self._handle.barriers:
            self._handle.expire_barriers(now_ms)

    def end_turn(self, io: Io, now_ms: int) -> int:
        """Tell the services what the turn changed; return when they need the next one."""
        services, maintenance = self._services, self._maintenance
        due_ms = self._port.end_turn(io, now_ms)
        if io.has_news or io.transferred:
            self._follow_member(io)
        if services.is_holding:
            services.release(self._node.state.applied_index, now_ms)
            due_ms = min(due_ms, now_ms + BLOCKED_LOOK_MS)
        if services.gate.misses_leader and self._node.is_leaderless:
            services.end_leaderless()
        if self._auth.passwords.jobs:
            maintenance.jobs += self._auth.passwords.take()
        if maintenance.is_sending:
            pieces_ms = maintenance.pump(now_ms)
            due_ms = min(due_ms, now_ms + BLOCKED_LOOK_MS, pieces_ms or due_ms)
        if self._logins.delayed and (login_ms := self._auth.due_ms) is not None:
            due_ms = min(due_ms, login_ms)
        return due_ms

    def close(self) -> None:
        """Discard the snapshots that are being written or sent."""
        self._maintenance.close()

    def _follow_member(self, io: Io) -> None:
        """Pass on a change of leader, members or users."""
        services, node = self._services, self._node
        services.gate.is_learner = self._maintenance.is_learner
        services.gate.awaits_vote = self._maintenance.awaits_vote
        services.gate.misses_leader = node.misses_leader
        services.gate.awaits_revision = awaits_revision(node.state)
        services.users.credentials = self._auth.credentials if node.state.auth.enabled else None
        self._maintenance.took_turn(io)
