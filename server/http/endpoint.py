"""HTTP on the client port and the metrics listeners: routes each path to its answer.

The rules are in `server.http.health` and `server.http.metrics`; this file collects the facts they
need and converts their replies for the codec. The JSON gateway (`net.gateway`) is served to clients
only, not on the metrics listeners.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING

import attrs

from core.management.tables import Backup
from core.model.operations import alarm_name
from core.quotas.report import Report
from net.etcd.member_handle import MemberHandle
from net.etcd.services import Services
from net.event_loop.driver import Driver
from net.event_loop.metric_updates import sizes_of
from net.event_loop.outbox import progress_of
from net.observe.metrics import Metrics
from net.store.batch import Identity
from net.transport.boundary import FAILED, Entrance
from net.transport.http1 import (
    Http1Exchange,
    Http1Pending,
    Http1Request,
    Http1Response,
    internal_error,
    method_not_allowed,
    not_found,
)
from net.transport.listen import PeerInfo, Role
from net.transport.reactor import Reactor
from server.configuration.access import Access
from server.http import debug_vars, health
from server.http.control import Control
from server.http.scrapes import Scrapes
from server.version import ETCD_VERSION

if TYPE_CHECKING:
    from net.gateway.exchange import InThread
    from net.gateway.gateway import Gateway
    from server.http.metrics import Exposition

RENEWALS = "/etcdserverpb.Lease/LeaseKeepAlive"
VITALS_PATH = "/control/vitals"
WATCHERS_PATH = "/control/watchers"
BARRIER_MS = 5_000
"""How long a health probe waits for a linearizable read."""
DISK_ERROR = "the disk of this member does not complete a sync"


_FOR_CLIENTS = (Role.CLIENT, Role.CLIENT_HTTP)
_STATUS_PATHS = (
    (Role.HTTP, "/"),
    (Role.HTTP, "/status"),
    (Role.PEER, VITALS_PATH),
    (Role.PEER, WATCHERS_PATH),
)
_ALL = Access()
StatusPages = Callable[[Http1Request], Http1Response | Http1Pending | None]


class HttpEndpoint:
    """Answers /health, /livez, /readyz, /version, /metrics and the JSON gateway of one member."""

    def __init__(
        self,
        driver: Driver,
        services: Services,
        metrics: Metrics,
        identity: Identity,
        *,
        access: Access = _ALL,
        make_gateway: Callable[[InThread], Gateway] | None = None,
        status_pages: StatusPages | None = None,
        measure_machine: Callable[[], None] = lambda: None,
        port: MemberHandle | None = None,
        control: Control | None = None,
        reactor: Callable[[], Reactor] | None = None,
        last_report: Callable[[], Report | None] = lambda: None,
        shows_prefixes: bool = False,
    ) -> None:
        """`make_gateway` is called at the first request to the gateway; None for no gateway.

        `reactor` returns the reactor, which calls this endpoint and so is created after it. Only
        programs written for release 0.1.1 omit `port` and `reactor`, and assign them.
        """
        if port is not None:
            self.port = port
        if reactor is not None:
            self._reactor = reactor
        self.control = control
        """Answers additional paths for members and for the owner of the directory."""
        self.status_pages = status_pages
        """Answers the status page, and the vitals that other members ask for."""
        self.measure_machine = measure_machine
        self._last_report = last_report
        self._shows_prefixes = shows_prefixes
        self._driver = driver
        self._services = services
        self._metrics = metrics
        self._identity = identity
        self._exposition: Exposition | None = None
        self._scrapes = Scrapes(self._metric_parts, services.boundary)
        self._access = access
        self._make_gateway = make_gateway
        self._gateway: Gateway | None = None

    def open_exchange(self, request: Http1Request, peer: PeerInfo) -> Http1Exchange | None:
        """Return what serves a request of the JSON gateway for an RPC; None for any other."""
        if not self._is_for_gateway(request, peer):
            return None
        if self._access.refusal(request, is_secure=peer.is_secure) is not None:
            return None
        if self._gateway is None:
            assert self._make_gateway is not None
            self._gateway = self._make_gateway(self.port.in_thread)
        return self._gateway.open_exchange(request, peer, self._access.headers(request))

    def _is_for_gateway(self, request: Http1Request, peer: PeerInfo) -> bool:
        is_served = self._make_gateway is not None and peer.role in _FOR_CLIENTS
        return is_served and request.path.startswith(("/v3/", "/v3beta/"))

    def pump(self) -> bool:
        """Write more of /metrics and the gateway's long answers; return whether any was written."""
        if is_scraped := self._scrapes.is_busy:
            self._scrapes.pump()
        return (self._gateway is not None and self._gateway.pump()) or is_scraped

    @property
    def is_writing(self) -> bool:
        """Whether a long answer of the gateway is under way."""
        return self._gateway is not None and self._gateway.is_converting

    def answer(self, request: Http1Request, peer: PeerInfo) -> Http1Response | Http1Pending | None:
        """Answer one request, at once or after a linearizable read."""
        entrance = self._entrance(request, peer)
        answered = self._services.boundary.run(entrance, self._answer_any, request, peer)
        return internal_error() if answered is FAILED else answered

    def _entrance(self, request: Http1Request, peer: PeerInfo) -> Entrance:
        if peer.role is Role.GUEST:
            return Entrance.JOIN
        if peer.role is Role.PEER or request.path.startswith("/control/"):
            return Entrance.CONTROL
        return Entrance.GATEWAY if self._is_for_gateway(request, peer) else Entrance.HTTP

    def _answer_any(
        self, request: Http1Request, peer: PeerInfo
    ) -> Http1Response | Http1Pending | None:
        if peer.role not in _FOR_CLIENTS:
            refusal = None if self.control is None else self.control.page_refusal(request, peer)
            return refusal or self._answer(request, peer)
        refusal = self._access.refusal(request, is_secure=peer.is_secure)
        if refusal is not None:
            return refusal
        more = self._access.headers(request)
        if request.method == "OPTIONS":
            return Http1Response(200, content_type="", headers=more)
        if self._is_for_gateway(request, peer):
            from net.gateway.gateway import refusal_of

            return refusal_of(request, more)
        answered = self._answer(request, peer) or not_found()
        if isinstance(answered, Http1Response):
            return _with(answered, more)
        pending = Http1Pending()
        answered.when_answered(lambda response: pending.answer(_with(response, more)))
        return pending

    def _answer(self, request: Http1Request, peer: PeerInfo) -> Http1Response | Http1Pending | None:
        path = request.path
        if self.status_pages is not None and (peer.role, path) in _STATUS_PATHS:
            if request.method != "GET":
                return method_not_allowed()
            access = self._access if peer.role is Role.HTTP else _ALL
            return access.refusal(request, is_secure=peer.is_secure) or self.status_pages(request)
        if self.control is not None and self.control.serves(peer):
            answered = self.control.answer(request, peer)
            if answered is not None or peer.role is Role.PEER:
                return answered
        if path == "/metrics":
            return self._scrapes.ask(request)
        if path == "/debug/vars" and peer.role in _FOR_CLIENTS:
            return self._debug_vars() if request.method == "GET" else method_not_allowed()
        if path == "/version":
            reply = health.version_reply(request.method, cluster_version=ETCD_VERSION)
            return _response(reply)
        probe = health.probe(request.method, request.target)
        if probe is None:
            return None
        if "linearizable" not in probe.needs:
            return self._probed(probe, None)
        pending = Http1Pending()

        def answer(succeeded: bool) -> None:
            error = None if succeeded else "context deadline exceeded"
            pending.answer(self._probed(probe, error))

        def then(succeeded: bool) -> None:
            if self._services.boundary.run(Entrance.HTTP, answer, succeeded) is FAILED:
                pending.abort()

        self.port.ask_barrier(then, self._services.now_ms + BARRIER_MS)
        return pending

    def _probed(self, probe: health.Probe, linearizable_error: str | None) -> Http1Response:
        driver = self._driver
        alarms = sorted({kind for _, kind in driver.node.state.alarms})
        if not driver.disk_delay.state.is_ready:
            linearizable_error = DISK_ERROR
        facts = health.Facts(
            alarms=tuple(map(alarm_name, alarms)),
            has_leader=bool(driver.engine.role.leader),
            is_learner=driver.node.membership.refuses_as_learner(driver.node.state),
            linearizable_error=linearizable_error,
            has_room=not driver.space.is_full,
            awaits_vote=driver.node.membership.awaits_vote(driver.node.state),
        )
        reply, results = health.answer(probe, facts)
        metrics = self._metrics
        for result in results:
            key = (result.type, result.name)
            metrics.healthcheck[key] = int(result.is_ok)
            counted = (result.type, result.name, "success" if result.is_ok else "error")
            metrics.healthchecks[counted] = metrics.healthchecks.get(counted, 0) + 1
        if probe.path == "/health":
            if reply.status == 200:
                metrics.health_success += 1
            else:
                metrics.health_failures += 1
        return _response(reply)

    def _debug_vars(self) -> Http1Response:
        driver, me = self._driver, self._identity.member_id
        role = driver.engine.role
        progressed = progress_of(driver.engine, driver.journal.last_index)
        others: Mapping[int, int] = {} if progressed is None else progressed.matches
        return debug_vars.page(
            debug_vars.RaftStatus(
                member_id=me,
                term=role.term,
                leader=role.leader,
                commit_index=driver.engine.commit_index,
                applied_index=driver.node.state.applied_index,
                matches={me: driver.journal.last_index, **others} if role.is_leader else {},
            )
        )

    def _metric_parts(self) -> Iterator[bytes]:
        """Begin /metrics. Imported at the first one: prometheus-client is a tenth of a start."""
        from server.http.metric_resources import ResourceFamilies
        from server.http.metrics import Exposition

        if self._exposition is None:
            self._exposition = Exposition(
                self._metrics,
                member_id=self._identity.member_id,
                cluster_version=ETCD_VERSION,
                refresh=self.refresh,
                more=(
                    ResourceFamilies(self._driver.node, self._last_report, self._shows_prefixes),
                ),
            )
        return self._exposition.parts()

    def refresh(self) -> None:
        """Set the gauges that are only updated at a scrape."""
        metrics, driver = self._metrics, self._driver
        node, state, role = driver.node, driver.node.state, driver.engine.role
        metrics.has_leader = int(bool(role.leader))
        metrics.is_leader = int(role.is_leader)
        metrics.is_learner = int(node.membership.is_learner(state))
        metrics.members_unreachable = len(node.membership.unreachable(state))
        metrics.disk_full = int(driver.space.is_full)
        metrics.disk_stalled = int(not driver.disk_delay.state.is_ready)
        metrics.proposals_committed = driver.engine.commit_index
        metrics.proposals_applied = state.applied_index
        metrics.proposals_pending = node.proposals_waiting
        metrics.quota_backend_bytes = node.config.quota_bytes
        metrics.keys = state.index.key_count
        metrics.current_revision = state.revision
        metrics.compact_revision = state.compact_revision
        metrics.compaction_lag = state.compact_revision - state.scrubbed_revision
        metrics.slow_read_indexes_total = node.late_rounds
        metrics.db_size_bytes, metrics.db_size_in_use_bytes = sizes_of(driver)
        metrics.watchers = node.hub.watcher_count
        metrics.watch_streams = len(node.hub.streams)
        metrics.slow_watchers = len(node.hub.unsynced)
        metrics.events_total = node.hub.events_sent
        self.port.measure()
        self.measure_machine()
        reactor = self._reactor()
        metrics.connections = len(reactor)
        metrics.client_received_bytes_total = reactor.received_bytes_total
        metrics.client_sent_bytes_total = reactor.sent_bytes_total
        metrics.lease_expired_total = node.applier.expired_count
        metrics.auth_revision = node.state.auth.revision
        backups_s = (row.time for row in state.management.rows(Backup))
        metrics.backup_last_success_s = max([metrics.backup_own_success_s, *backups_s])
        metrics.lease_renewed_total = metrics.rpc[RENEWALS].sent
        metrics.alarms = {(member, alarm_name(kind)): 1 for member, kind in sorted(state.alarms)}


def _with(response: Http1Response, headers: tuple[tuple[str, str], ...]) -> Http1Response:
    return attrs.evolve(response, headers=(*headers, *response.headers))


def _response(reply: health.Reply) -> Http1Response:
    return Http1Response(reply.status, reply.body, reply.content_type, reply.headers)
