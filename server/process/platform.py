"""The system below a member: disk, sockets, clocks, random numbers and threads, as one port.

Rule: `server.process.assembly` composes the same parts on any platform; what differs between
production and the simulator is passed here and nowhere else. `OsPlatform` is the operating system.
"""

import gc
import linecache
import resource
import signal
import socket
import time
from collections.abc import Callable, Sequence
from secrets import randbits
from typing import Protocol, TypeVar
from wsgiref.handlers import format_date_time

import attrs
import trio
from attrs import evolve, field, frozen

from core.cluster.timeouts import stretched_ms
from core.node import NodeConfig
from net.disk import RealDisk, RealLock, keep_private
from net.encryption.keys import Keyring
from net.etcd.maintenance import Maintenance
from net.etcd.member_handle import MemberHandle
from net.event_loop.ports import ConnectedPeers
from net.event_loop.thread_host import Helpers
from net.observe.metrics import Metrics
from net.observe.telemetry import SILENT, Logger
from net.transport.application import Codec
from net.transport.boundary import NO_BOUNDARY, Boundary
from net.transport.handshake import HANDSHAKE_TIMEOUT_S
from net.transport.listen import (
    Listener,
    ListenError,
    ListenUrl,
    PeerInfo,
    Role,
    listen,
    shared_ports,
)
from net.transport.reactor import Reactor
from net.transport.socket_files import SocketFiles
from net.transport.sockets import EpollSockets, Sockets
from net.transport.syncer import HelperJobs, password_thread, threads
from net.transport.tls import (
    ALPN_CLIENT,
    ALPN_GRPC,
    ALPN_HTTP,
    DiallingTls,
    ServerTls,
    TlsConfigError,
)
from server.configuration import control_socket
from server.configuration.config import Config
from server.configuration.data_directories import has_etcd_database
from server.configuration.logs import Outputs
from server.directory.neighbours import bar_etcd, guard_against_kubeadm
from server.directory.opening import Directory, Opened, open_member
from server.directory.protection import offer_of
from server.http.control import control_url, listen_control
from server.process.monitor import MemberMonitor
from server.process.peering import (
    dialling_tls,
    founding,
    has_peers,
    identity_of,
    lone_engine,
    peer_tls,
    peers_over,
    raft_engine,
    socket_dialler,
)
from server.process.readiness import Readiness
from server.process.reloading import Reloadable, Reloader, certificates, log_files
from server.process.stopping import STOP_SIGNALS
from server.process.systemd import ServiceManager

GRACE_MS = 5_000
REQUEST_MS = 5_000
"""As in etcd, a request fails with "request timed out" after this plus two election timeouts;
whether it was applied is unknown."""
YOUNG_OBJECTS_MAX = 5_000
"""Allocations between two collections of young objects; one takes about 0.3 ms."""

T = TypeVar("T")


@frozen
class Running:
    """The parts of a running member."""

    opened: Opened
    handle: MemberHandle = field(alias="port")
    """Takes requests of the process's own tasks. The constructor calls it `port`."""
    reactor: Reactor
    make_monitor: Callable[[Callable[[], None]], MemberMonitor] | None = None
    """Starts the monitor, given a function that stops the member. A simulation never calls it."""
    when_stopped: Callable[[], None] | None = field(default=None, kw_only=True)
    """Called by `stop`, first of all."""
    reloadables: Sequence[Reloadable] = field(default=(), kw_only=True)
    """What SIGHUP reloads, besides the platform's own log files and certificates."""

    def stop(self, grace_ms: int) -> None:
        """Transfer leadership, disconnect clients, and stop once all open requests are answered.

        It takes at most the timeout of the transfer and `grace_ms`.
        """
        if self.when_stopped is not None:
            self.when_stopped()
        self.handle.hand_over(lambda: self._leave(grace_ms))

    def _leave(self, grace_ms: int) -> None:
        self.reactor.stop(grace_ms)
        self.handle.leave()


class Platform(Protocol):
    """All that a member uses of the system below it."""

    def listen(self, config: Config, log: Logger, boundary: Boundary = NO_BOUNDARY) -> Sockets:
        """Bind the listening sockets. Raises ListenError and TlsConfigError."""
        ...

    def directory(self, config: Config) -> Directory:
        """Return where the member's files are, and on what disk."""
        ...

    def open(self, config: Config, node: NodeConfig, metrics: Metrics, log: Logger) -> Opened:
        """Recover the member from its directory; as `server.directory.opening` does."""
        ...

    def peers(
        self, config: Config, opened: Opened, maintenance: Maintenance, log: Logger
    ) -> ConnectedPeers | None:
        """Return the connections to the other members; None for a single member."""
        ...

    @property
    def helpers(self) -> Helpers:
        """Return the factory of the threads that sync the journal and do other slow jobs."""
        ...

    def password_helper(self, wake: Callable[[], None]) -> HelperJobs:
        """Start the thread that hashes passwords."""
        ...

    async def in_thread(self, call: Callable[[], T]) -> T:
        """Return the result of a blocking call; other tasks run meanwhile."""
        ...

    def bits(self, count: int) -> int:
        """Return this many random bits."""
        ...

    def now_ms(self) -> int:
        """Return the time of a monotonic clock in milliseconds."""
        ...

    def now_us(self) -> int:
        """Return a monotonic time in microseconds, for measurements only."""
        ...

    def date(self) -> str:
        """Return the wall clock's time as HTTP writes it."""
        ...

    async def attend(self, nursery: trio.Nursery, running: Running, log: Logger) -> None:
        """Start the tasks that only this platform needs; return once they listen."""
        ...


class OsPlatform:
    """The operating system."""

    helpers: Helpers = staticmethod(threads)
    password_helper = staticmethod(password_thread)

    def __init__(
        self,
        manager: ServiceManager | None = None,
        *,
        outputs: Outputs | None = None,
        changed_settings: Callable[[], Sequence[str]] = tuple,
    ) -> None:
        """`manager` is notified of the member's status; None without a service manager.

        SIGHUP opens the `outputs` of the log again, and logs the `changed_settings`.
        """
        self._manager = manager or ServiceManager(SILENT)
        self._outputs = outputs or Outputs()
        self._changed_settings = changed_settings
        self._client_tls: list[ServerTls] = []
        self._peer_tls: list[ServerTls | DiallingTls] = []
        self._etcd: RealLock | None = None
        """The lock of an etcd whose data was taken over."""
        self._sockets: EpollSockets | None = None
        self._reactor: Reactor | None = None
        self._urls: Sequence[str] = ()
        self._socket_files: Sequence[str] = ()
        self._kept_files = SocketFiles((), self._exchange, SILENT)
        self._encrypted: Directory | None = None

    def listen(self, config: Config, log: Logger, boundary: Boundary = NO_BOUNDARY) -> Sockets:
        """Bind the listening sockets. Raises ListenError and TlsConfigError."""
        self._forget_last_run()
        keep_private()
        _raise_file_limit(log)
        listeners = _listeners(config, log)
        self._client_tls = [at.tls for at in listeners if at.tls and at.role is not Role.PEER]
        self._peer_tls = [at.tls for at in listeners if at.tls and at.role is Role.PEER]
        wanted = (*config.listen_client, *config.listen_http, *config.listen_metrics)
        served = (each for each in listeners if each.role is not Role.PEER)
        bound = [str(url) for each in served for url in (each.url, each.plain_url) if url]
        self._urls = bound[len(bound) - len(wanted) :]  # The control socket, if any, is first.
        self._socket_files = [each.url.path for each in listeners if each.url.path]
        self._manager.client_urls = self._urls[: len(config.listen_client)]
        handshake_s = stretched_ms(int(HANDSHAKE_TIMEOUT_S * 1000), config.election_ms) / 1000
        self._sockets = EpollSockets(
            listeners, log, handshake_timeout_s=handshake_s, boundary=boundary
        )
        # Not the control socket: if the data directory is renamed, its path is another member's.
        kept = [each for each in listeners if each.url != control_url(config)]
        self._kept_files = SocketFiles(kept, self._exchange, log)
        return self._sockets

    def _exchange(self, old: Listener, new: Listener) -> None:
        assert self._sockets is not None, "INV-PORT-STARTED"
        self._sockets.exchange(old, new)

    def _forget_last_run(self) -> None:
        """Free the data of a member that restarts in this process, before it loads any again.

        The parts of a run form reference cycles, and `_each_second` has hidden them from the
        garbage collector.
        """
        if self._reactor is not None:
            self._reactor = self._sockets = None
            gc.unfreeze()
            gc.collect()

    def directory(self, config: Config) -> Directory:
        """Return the data directory and the journal's, on the real disk.

        The first call reads the encryption keys, if there are any. Raises KeysUnreadable.
        """
        plain = Directory(RealDisk(), config.data_dir, config.journal_dir)
        if self._encrypted is None and (source := config.encryption.source) is not None:
            self._encrypted = plain.with_keys(Keyring(source.read))
        where = self._encrypted or plain
        return where if config.successor is None else where.for_rejoining()

    def open(self, config: Config, node: NodeConfig, metrics: Metrics, log: Logger) -> Opened:
        """Recover the member from its directory, with data of an etcd that ran there before."""
        self._manager.starting(f"reading {config.data_dir}")
        if self._etcd is None and has_etcd_database(config.data_dir):
            from server.directory.takeover import take_over

            disk = self.directory(config).disk
            self._etcd = take_over(config.data_dir, config.journal_dir, log, disk, config=config)
        if self._encrypted is not None and self._encrypted.disk.exists(config.data_dir):
            from server.encryption.inventory import warn_of_plain_copies

            warn_of_plain_copies(config.data_dir, log)
        founders = founding(config)
        identity = identity_of(config)
        engine = lone_engine(config)
        if has_peers(config):
            engine = raft_engine(config, self.bits)
            node = evolve(
                node,
                request_timeout_ms=REQUEST_MS + 2 * config.election_ms,
                election_timeout_ms=config.election_ms,
                are_members_fixed=False,
            )
        opened = open_member(
            self.directory(config), node, metrics, log,
            identity=identity, founders=founders, engine=engine, bits=self.bits,
            successor=config.successor or 0, clock_us=self.now_us, offer=offer_of(config),
        )  # fmt: skip
        self._mark(config, log)
        return opened

    def _mark(self, config: Config, log: Logger) -> None:
        """Leave in the open data directory what other programs look for."""
        bar_etcd(config.data_dir, log)
        if config.is_under_kubeadm:
            guard_against_kubeadm(config.data_dir, log)
        # A socket that this member could not bind may be another member's.
        is_own = config.control_socket in self._socket_files
        usual = control_socket.usual_path(config.data_dir)
        try:
            control_socket.announce(config.data_dir, config.control_socket if is_own else usual)
        except OSError as fault:
            log.warn("cannot note the place of the control socket; give trine shell the option -s",
                     error=str(fault))  # fmt: skip

    def peers(
        self, config: Config, opened: Opened, maintenance: Maintenance, log: Logger
    ) -> ConnectedPeers | None:
        """Return the connections to the other members; None for a single member."""
        if not has_peers(config):
            return None
        tls = dialling_tls(config, log)
        self._peer_tls += [] if tls is None else [tls]
        return peers_over(
            socket_dialler(config, self._adopt, self._wake, tls), config, opened, maintenance, log,
            where=self.directory(config), bits=self.bits, clock_us=self.now_us,
        )  # fmt: skip

    def _wake(self) -> None:
        """Make the reactor run a turn. A thread that dials may call it after the member stopped."""
        if (sockets := self._sockets) is not None:
            sockets.wake()

    def _adopt(self, sock: socket.socket, info: PeerInfo, codec: Codec) -> None:
        """Have the reactor serve a connection to another member."""
        assert self._sockets is not None, "INV-PORT-STARTED"
        assert self._reactor is not None, "INV-PORT-STARTED"
        self._reactor.adopt(self._sockets.adopt(sock, info), codec)

    async def in_thread(self, call: Callable[[], T]) -> T:
        """Run a blocking call in one of trio's threads, and return its result."""
        return await trio.to_thread.run_sync(call)

    def bits(self, count: int) -> int:
        """Return this many bits from the system's generator."""
        return randbits(count)

    def now_ms(self) -> int:
        """Return CLOCK_MONOTONIC in milliseconds."""
        return time.monotonic_ns() // 1_000_000

    def now_us(self) -> int:
        """Return a monotonic time in microseconds, for measurements only."""
        return time.perf_counter_ns() // 1000

    def date(self) -> str:
        """Return the wall clock's time as HTTP writes it."""
        return format_date_time(time.time())

    async def attend(self, nursery: trio.Nursery, running: Running, log: Logger) -> None:
        """Handle signals, notify the service manager, and collect garbage while the member runs."""
        self._reactor = reactor = running.reactor
        parts = (
            *log_files(self._outputs, log),  # First, so that the new files have the other lines.
            *certificates("certificates for clients", self._client_tls),
            *certificates("certificates for members", self._peer_tls),
            *running.reloadables,
        )
        reloader = Reloader(parts, self._changed_settings, log)
        nursery.start_soon(reloader.run)
        await nursery.start(_obey_signals, running, self._manager, reloader, log)
        make = running.make_monitor
        monitor = None if make is None else make(lambda: running.stop(GRACE_MS))
        nursery.start_soon(_each_second, monitor, self._kept_files, log)
        readiness = Readiness(
            running.opened.driver, running.handle, log, self._manager,
            urls=self._urls, wake=reactor.wake, now_ms=self.now_ms,
            on_ready=running.opened.log_recovered,
        )  # fmt: skip
        nursery.start_soon(readiness.run)


def _listeners(config: Config, log: Logger) -> Sequence[Listener]:
    client_role = Role.GRPC if config.listen_http else Role.CLIENT
    shared = shared_ports(config.listen_client)
    wanted = [(url, client_role) for url in config.listen_client if url not in shared.values()]
    wanted += [(url, Role.CLIENT_HTTP) for url in config.listen_http]
    wanted += [(url, Role.HTTP) for url in config.listen_metrics]
    if has_peers(config):
        wanted += [(url, Role.PEER) for url in config.listen_peer]
    control = listen_control(config, log)
    listeners = [] if control is None else [control]
    six_ports = {url.port for url, _ in wanted if ":" in url.host}
    try:
        for url, role in wanted:
            tls = _tls(config, url, role, log)
            reuses, has_six = config.socket_reuse_port, url.port in six_ports
            bound = listen(url, role, tls=tls, reuse_port=reuses, leaves_ipv6=has_six)
            plain_url = shared.get(url) if role is client_role else None
            listeners.append(attrs.evolve(bound, plain_url=plain_url))
    except (ListenError, TlsConfigError):
        for listener in listeners:
            listener.close()
        raise
    return listeners


_ALPN = {
    Role.CLIENT: ALPN_CLIENT,
    Role.GRPC: ALPN_GRPC,
    Role.CLIENT_HTTP: ALPN_HTTP,
    Role.HTTP: ALPN_HTTP,
    Role.PEER: (),
}


def _tls(config: Config, url: ListenUrl, role: Role, log: Logger) -> ServerTls | None:
    options = peer_tls(config) if role is Role.PEER else config.client_tls
    if not url.is_secure or options is None:
        return None
    return ServerTls(options, log, alpn=_ALPN[role])


async def _obey_signals(
    running: Running,
    manager: ServiceManager,
    reloader: Reloader,
    log: Logger,
    *,
    task_status: trio.TaskStatus[None],
) -> None:
    """At the first signal transfer leadership and finish open requests; at the second exit."""
    with trio.open_signal_receiver(*STOP_SIGNALS, signal.SIGHUP) as signals:
        task_status.started()
        asked = 0
        async for number in signals:
            if number == signal.SIGHUP:
                reloader.ask()
                continue
            asked += 1
            log.info("stopping", signal=signal.Signals(number).name, asked=asked)
            if asked == 1:
                manager.stopping("stopping: finishing open requests")
                running.stop(GRACE_MS)
            else:
                running.reactor.stop(0)


async def _each_second(monitor: MemberMonitor | None, files: SocketFiles, log: Logger) -> None:
    """Collect young objects; in the same wake-up look at the socket files, and tick the monitor.

    Stored data is never cyclic, yet a full collection would walk all of it (85 to 177 ms at 1M
    keys). So the older generations are never collected: every second the surviving objects are
    frozen (`gc.freeze`); reference counts still free them.
    """
    linecache.clearcache()  # attrs keeps the source of each method that it made there: 0.7 MiB.
    gc.set_threshold(YOUNG_OBJECTS_MAX, 1_000_000, 1_000_000)
    while True:
        await trio.sleep(1)
        gc.collect(0)
        gc.freeze()
        log.report_left_out()
        files.look()
        if monitor is not None:
            monitor.tick()


def _raise_file_limit(log: Logger) -> None:
    """Raise the limit of open files to the hard limit: each connection needs a descriptor."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft < hard:
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
        log.debug("raised the limit of open files", before=soft, now=hard)
