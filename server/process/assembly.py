"""Puts a recovered member together: services, client port, peers, loop and reactor.

Rule: composition only. All parts leave their work in one inbox, which the loop empties.
"""

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from core.cluster.timeouts import stretched_ms
from core.model.limits import shortest_lease_s
from net.etcd.application import MemberApplication
from net.etcd.auth import AuthService
from net.etcd.client_port import ClientPort
from net.etcd.cluster import Cluster
from net.etcd.credentials import Credentials
from net.etcd.encode import Encoder
from net.etcd.frontend import Frontend
from net.etcd.maintenance import DoctorRequest, Maintenance
from net.etcd.member_handle import MemberHandle
from net.etcd.request_log import LoggedServices
from net.etcd.services import Services
from net.event_loop.driver import Driver
from net.event_loop.inbox import Inbox
from net.event_loop.member_loop import MemberLoop
from net.event_loop.thread_host import ThreadHost
from net.http2.limits import Http2Settings
from net.observe.metrics import Metrics
from net.observe.slow_requests import SlowLog
from net.observe.telemetry import DEBUG, Logger
from net.transport.boundary import Boundary
from net.transport.reactor import SNIFF_MS_MAX, Reactor
from net.transport.sockets import Sockets
from net.transport.syncer import password_thread
from server.configuration.config import Config
from server.directory.identity import member_id
from server.directory.opening import Opened
from server.http.endpoint import HttpEndpoint
from server.process.departures import Departures
from server.process.leader_log import ClusterLog
from server.process.member_view import ControlServices
from server.process.monitor import MonitorRequests
from server.process.platform import Platform
from server.process.repair_traces import RepairTraces
from server.version import TRINE_BUILD

if TYPE_CHECKING:
    from net.gateway.exchange import InThread
    from net.gateway.gateway import Gateway

REQUEST_OVERHEAD_BYTES = 512 << 10
REMOVED_MS = 1_000
"""A removed member keeps serving for this long, so that other members learn of the removal from it,
as in etcd."""


class Assembled(NamedTuple):
    """The parts of a member. Its helper threads run; its reactor does not yet."""

    loop: MemberLoop
    handle: MemberHandle
    endpoint: HttpEndpoint
    control: ControlServices
    reactor: Reactor
    departures: Departures | None
    credentials: Credentials


def assemble(
    config: Config,
    opened: Opened,
    sockets: Sockets,
    log: Logger,
    platform: Platform,
    boundary: Boundary,
    monitor: MonitorRequests,
) -> Assembled:
    """Create the parts of a member, and start its threads and its peers. Raises TlsConfigError."""
    driver, identity, metrics = opened.driver, opened.identity, opened.driver.metrics
    encoder = Encoder(cluster_id=identity.cluster_id, member_id=identity.member_id)
    # Reactor and departures call the other parts, so they come last; closures refer to them.
    maintenance = _maintenance(
        config, driver, encoder, log, platform, boundary,
        on_removed=lambda: reactor.stop(REMOVED_MS), doctor=monitor.examine,
        on_directory_change=lambda: None if departures is None else departures.follow(),
    )  # fmt: skip
    services = _services(config, metrics, maintenance, log, platform, boundary)
    handle = MemberHandle(services, maintenance, metrics, sockets.wake)
    control = ControlServices(opened, handle, config, log, platform, wake=sockets.wake)
    endpoint = HttpEndpoint(
        driver, services, metrics, identity, access=config.access,
        port=handle, control=control.control, reactor=lambda: reactor,
        make_gateway=partial(_gateway, config, services, platform) if config.has_gateway else None,
        status_pages=monitor.status_page, measure_machine=monitor.measure,
        last_report=monitor.last_report, shows_prefixes=config.metrics_prefixes,
    )  # fmt: skip
    port = ClientPort(
        driver, services, encoder, settings=_http2_settings(config), http=endpoint,
        slow=SlowLog(log, metrics, config.slow_request_ms, config.slow_apply_ms),
        has_user_certificates=config.has_user_certificates, date=platform.date,
    )  # fmt: skip
    peers = platform.peers(config, opened, maintenance, log)
    # A platform written for release 0.1.0 has no thread for passwords.
    password_helper = getattr(platform, "password_helper", password_thread)
    host = ThreadHost(
        driver, helpers=platform.helpers, password_helper=password_helper,
        now_us=platform.now_us, wake=sockets.wake, flush=lambda: reactor.flush(),
    )  # fmt: skip
    frontend = Frontend(driver, services, maintenance, port, handle)
    lines = ClusterLog(log, driver)
    on_leader = None if peers is None else lines.on_leader
    on_news = partial(_report, lines, RepairTraces(opened, config.data_dir, log))
    loop = MemberLoop(driver, host, maintenance.inbox, frontend, peers, on_leader, on_news)
    reactor = Reactor(
        sockets, MemberApplication(loop, port, peers), log,
        now_ms=platform.now_ms, date=platform.date, boundary=boundary,
        peer_sniff_ms=stretched_ms(SNIFF_MS_MAX, config.election_ms),
    )  # fmt: skip
    departures = _departures(config, opened, handle, reactor, log)
    if peers is not None:
        peers.start(sockets.wake, port.dirty)
    credentials = maintenance.auth.credentials
    return Assembled(loop, handle, endpoint, control, reactor, departures, credentials)


def _report(lines: ClusterLog, traces: RepairTraces) -> None:
    lines.on_news()
    traces.look()


def _departures(
    config: Config, opened: Opened, handle: MemberHandle, reactor: Reactor, log: Logger
) -> Departures | None:
    if opened.greeter is None:
        return None
    stop, is_new = partial(reactor.stop, 0), config.successor is not None
    return Departures(opened.greeter, handle, stop, log, is_on_new_files=is_new)


def _services(
    config: Config,
    metrics: Metrics,
    maintenance: Maintenance,
    log: Logger,
    platform: Platform,
    boundary: Boundary,
) -> Services:
    make_services: Callable[..., Services] = Services
    if log.enabled(DEBUG):
        make_services = partial(LoggedServices, log, platform.now_us)
    return make_services(
        metrics,
        maintenance,
        txn_ops_max=config.txn_ops_max,
        watch_jitter_ms_max=config.watch_progress_ms // 10,
        lease_ttl_s_min=shortest_lease_s(
            election_ms=config.election_ms, heartbeat_ms=config.heartbeat_ms
        ),
        bits=platform.bits,
        boundary=boundary,
        inbox=maintenance.inbox,
    )


def _gateway(
    config: Config, services: Services, platform: Platform, in_thread: "InThread"
) -> "Gateway":
    """Create the JSON gateway. It is imported at its first request, which shortens the start."""
    from net.gateway.gateway import Gateway

    message_bytes_max = config.request_bytes_max + REQUEST_OVERHEAD_BYTES
    return Gateway(
        services,
        message_bytes_max=message_bytes_max,
        now_ms=platform.now_ms,
        in_thread=in_thread,
    )


def _maintenance(
    config: Config,
    driver: Driver,
    encoder: Encoder,
    log: Logger,
    platform: Platform,
    boundary: Boundary,
    *,
    on_removed: Callable[[], None],
    doctor: Callable[[DoctorRequest], None],
    on_directory_change: Callable[[], None],
) -> Maintenance:
    where, settings = platform.directory(config), config.authentication
    inbox = Inbox()
    cluster = Cluster(
        driver.node,
        # etcd's Cluster service fills every field of a header but the revision.
        lambda: encoder.header(0),
        lambda urls: member_id(urls, str(platform.bits(64))),
        driver.metrics,
        inbox,
    )
    signer = None
    if settings.jwt is not None:
        from net.etcd.jwt_tokens import JwtTokens  # Its libraries take 10 MiB.

        signer = JwtTokens(settings.jwt)
    credentials = Credentials(
        driver.node,
        log,
        signer,
        has_certificates=config.has_user_certificates,
    )
    auth = AuthService(
        driver.node,
        credentials,
        encoder.answer,
        log,
        bits=platform.bits,
        bcrypt_cost=settings.bcrypt_cost,
        boundary=boundary,
        inbox=inbox,
    )
    return Maintenance(
        driver,
        cluster,
        encoder,
        log,
        disk=where.disk,
        directory=where.data,
        vfs=where.vfs,
        auth=auth,
        on_directory_change=on_directory_change,
        build=TRINE_BUILD,
        inbox=inbox,
        on_removed=on_removed,
        doctor=doctor,
    )


def _http2_settings(config: Config) -> Http2Settings:
    return Http2Settings(
        streams_max=config.streams_max,
        message_bytes_max=config.request_bytes_max + REQUEST_OVERHEAD_BYTES,
        ping_interval_ms_min=config.keepalive_min_ms,
        keepalive_interval_ms=config.keepalive_interval_ms,
        keepalive_timeout_ms=config.keepalive_timeout_ms,
    )
