"""The simulated platform of one life of a member, in place of the operating system.

`server.process.member` builds the member on it. A job of a helper thread begins, does its work as a
whole, and ends at three moments, between which the member takes turns and may end. After the end of
the life the platform does nothing more, and reports nothing.
"""

import gc
from collections import deque
from collections.abc import Callable, Generator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from random import Random
from typing import Protocol, TypeVar

import outcome
import trio
from attrs import define, evolve, field
from trio.lowlevel import Abort, RaiseCancelT, Task, current_task, reschedule, wait_task_rescheduled

from core.model.members import Member
from core.node import NodeConfig
from net.encryption.keys import Keyring
from net.etcd.maintenance import Maintenance
from net.event_loop.store_buffer import Pace
from net.observe.metrics import Metrics
from net.observe.telemetry import Logger
from net.peers.peers import MemberPeers
from net.store.batch import Identity
from net.transport.application import Codec
from net.transport.boundary import NO_BOUNDARY, Boundary
from net.transport.listen import PeerInfo
from server.configuration.arguments import read_arguments
from server.configuration.clustering import PeerMember
from server.configuration.config import Config, configure
from server.configuration.encryption import Encryption
from server.configuration.quotas import Quotas
from server.configuration.settings import ALL_FLAGS, gather
from server.directory import opening
from server.directory.opening import Directory, Engine, Opened, open_member
from server.process import assembly, peering
from server.process.platform import Running
from sim.client_wire.words import numbered
from sim.consensus.engines import LEARNERS_MAX, kind_without_mesh
from sim.environment.disk import SimDisk
from sim.environment.network import Network
from sim.environment.streams import End, StreamSockets
from sim.environment.swapping import swapped
from sim.environment.vfs import SimVfs
from sim.environment.wires import WireDialler, Wires
from sim.environment.world import MemberClock, World
from sim.fault_injection import cluster
from sim.plans.plan import Options
from sim.tier_2.keys import RELOAD_MS, SimKeys
from sim.tier_2.peers import Levers, SimPeers

T = TypeVar("T")

DATA = "/member"
JOB_US = 2_000
FRAGMENT_BYTES = 4_096
PROGRESS_MS = 2_000
REQUEST_MS = 7_000
ELECTION_MS = 1_000
DATE = "Thu, 01 Jan 1970 00:00:00 GMT"


class Life(Protocol):
    """The member that runs on a platform."""

    def enter(self) -> None:
        """Note that code of this member runs from now on."""
        ...

    def began(self, running: Running) -> None:
        """Called when the member's parts are created, before its first turn."""
        ...


@define
class Traits:
    """Properties that differ between members and runs, apart from faults."""

    identity: Identity
    pace: Pace
    segment_bytes: int = 16 << 10
    reserve_bytes: int = 16 << 10
    voters_wanted: int = 0
    stand_bys_wanted: int = 0
    failure_domain: int = 0
    sync_us: int = field(factory=lambda: cluster.SYNC_US)
    job_us: int = JOB_US
    slow_us: int = 0
    """Additional time of each sync, for a slow disk."""
    slow_job_us: int = field(default=0, kw_only=True)
    """Additional time of each job."""
    is_hanging: bool = field(default=False, kw_only=True)
    """Whether the disk answers no sync and no job."""
    keys: SimKeys = field(factory=SimKeys, kw_only=True)


class SimSync:
    """Simulates the sync thread, `net.transport.syncer.Syncer`."""

    def __init__(self, ground: "SimPlatform", sync: Callable[[], object], wake: Callable[[], None]):
        self._platform = ground
        self._sync = sync
        self._wake = wake
        self._wanted = self._durable = self._told = -1
        self._is_running = False
        self._failure: BaseException | None = None

    def request(self, position: int) -> None:
        assert position >= self._wanted, "a sync position decreased"
        self._wanted = position
        if not self._is_running:
            self._begin()

    def here(self, position: int) -> bool:
        """Sync at once, as on a fast disk. Returns False if it must be done by `request`."""
        platform = self._platform
        if self._is_running or self._failure is not None or platform.chance.random() < 0.5:
            return False
        if platform.traits.slow_us or platform.traits.is_hanging:
            return False
        assert position >= self._wanted, "a sync position decreased"
        self._wanted = position
        try:
            self._sync()
        except BaseException as error:
            self._failure = error
            raise
        self._durable = position
        return True

    def reached(self) -> int | None:
        if self._failure is not None:
            raise self._failure
        if self._durable == self._told:
            return None
        self._told = self._durable
        return self._durable

    def close(self) -> None:
        """Complete the requested syncs. Fails after a power loss."""
        if self._durable < self._wanted and self._failure is None:
            self._sync()
            self._durable = self._wanted

    def _begin(self) -> None:
        self._is_running = True
        platform = self._platform
        position = self._wanted
        done = self._run() if platform.chance.random() < 0.5 else None
        platform.later(platform.sync_delay_us(), partial(self._finish, position, done))

    def _run(self) -> outcome.Maybe[object]:
        self._platform.life.enter()
        return outcome.capture(self._sync)

    def _finish(self, position: int, done: outcome.Maybe[object] | None) -> None:
        self._is_running = False
        done = self._run() if done is None else done
        if isinstance(done, outcome.Error):
            self._failure = done.error
        else:
            self._durable = max(self._durable, position)
            if self._wanted > self._durable:
                self._begin()
        self._wake()


class SimJobs:
    """Simulates the jobs thread, `net.transport.syncer.Jobs`. Jobs run one after another."""

    def __init__(self, ground: "SimPlatform", wake: Callable[[], None]) -> None:
        self._platform = ground
        self._wake = wake
        self._queue: deque[Callable[[], Callable[[], None]]] = deque()
        self._finished: deque[Callable[[], None]] = deque()
        self._is_running = False

    def submit(self, job: Callable[[], T], done: Callable[[outcome.Maybe[T]], None]) -> None:
        def perform() -> Callable[[], None]:
            self._platform.life.enter()
            return partial(done, outcome.capture(job))

        self._queue.append(perform)
        if not self._is_running:
            self._begin()

    def deliver(self) -> int:
        count = 0
        while self._finished:
            self._finished.popleft()()
            count += 1
        return count

    def close(self) -> None:
        """Run the queued jobs. Their results are not delivered."""
        while self._queue:
            self._finished.append(self._queue.popleft()())

    def _begin(self) -> None:
        self._is_running = True
        self._platform.later(self._platform.job_delay_us() // 2, self._work)

    def _work(self) -> None:
        # `close` may have run the job meanwhile.
        done = self._queue.popleft()() if self._queue else None
        self._platform.later(self._platform.job_delay_us() // 2, partial(self._finish, done))

    def _finish(self, done: Callable[[], None] | None) -> None:
        self._is_running = False
        if done is not None:
            self._finished.append(done)
        if self._queue:
            self._begin()
        self._wake()


@define(eq=False)
class SimPlatform:
    """Implements `server.process.platform.Platform` for one life."""

    number: int
    world: World
    life: Life
    traits: Traits
    disk: SimDisk
    vfs: SimVfs
    clock: MemberClock
    sockets: StreamSockets
    chance: Random
    woken: Callable[[], None]
    """Called when a task of the member may be ready to run."""
    engine: Engine | None = None
    """Creates the engine of a member in a cluster; None for a single member."""
    network: Network | None = None
    founders: Sequence[Member] = ()
    """The founders in the log of an empty disk, for engines with membership changes."""
    kind_of: Callable[[bytes], str] = kind_without_mesh
    """Returns the name of an engine's message, for traces."""
    holders: Mapping[int, int] = field(factory=dict[int, int], kw_only=True)
    """Whose certificate each member has, if it is not its own. Both are ids."""
    renew: Callable[[], StreamSockets] | None = field(default=None, kw_only=True)
    """Creates new sockets for a member that joins again with an empty directory."""
    keyring: Keyring | None = field(default=None, kw_only=True)
    wires: Wires | None = field(default=None, kw_only=True)
    """The connections of members with a Raft engine."""
    levers: Levers | None = field(default=None, init=False)
    _directory: Directory | None = field(default=None, init=False)
    reached: SimPeers | None = None
    is_dead: bool = False
    _held: list[Callable[[], None]] = field(factory=list[Callable[[], None]])

    def listen(
        self, config: Config, log: Logger, boundary: Boundary = NO_BOUNDARY
    ) -> StreamSockets:
        if not self.sockets.is_listening and not self.is_dead and self.renew is not None:
            is_stopped, self.sockets = self.sockets.is_stopped, self.renew()
            self.sockets.is_stopped = is_stopped
        return self.sockets

    def directory(self, config: Config) -> Directory:
        traits = self.traits
        self._directory = self._directory or Directory(
            self.disk,
            DATA,
            f"{DATA}/journal",
            vfs=self.vfs.vfs_name,
            segment_bytes=traits.segment_bytes,
            reserve_bytes=traits.reserve_bytes,
            pace=traits.pace,
        ).with_keys(self.keyring)
        return self._directory if config.successor is None else self._directory.for_rejoining()

    def open(self, config: Config, node: NodeConfig, metrics: Metrics, log: Logger) -> Opened:
        self.life.enter()
        node = evolve(node, fragment_bytes=FRAGMENT_BYTES)
        if self.engine is not None:
            node = evolve(
                node,
                request_timeout_ms=REQUEST_MS,
                election_timeout_ms=ELECTION_MS,
                are_members_fixed=not self.founders,
                learners_max=LEARNERS_MAX,
                voters_wanted=self.traits.voters_wanted,
                stand_bys_wanted=self.traits.stand_bys_wanted,
                failure_domain=self.traits.failure_domain,
            )
        own, joined = self.traits.identity.member_id, config.joined
        is_founder = joined is None and any(each.id == own for each in self.founders)
        return open_member(
            self.directory(config),
            node,
            metrics,
            log,
            identity=self.traits.identity if joined is None else Identity(joined.cluster_id, own),
            founders=self.founders if is_founder else (),
            engine=self.engine,
            bits=self.bits if self.founders else None,
            successor=config.successor or 0,
            clock_us=self.now_us,
        )

    def peers(
        self, config: Config, opened: Opened, maintenance: Maintenance, log: Logger
    ) -> MemberPeers | None:
        if self.wires is not None:
            listed = tuple(PeerMember(each.name, tuple(each.peer_urls)) for each in self.founders)
            peers = peering.peers_over(
                WireDialler(self.wires, self.number, self._adopt),
                evolve(config, initial_cluster=listed), opened, maintenance, log,
                where=self.directory(config), bits=self.bits, clock_us=self.now_us,
            )  # fmt: skip
            self.levers = Levers(self.number, self.world, peers, self.sockets.wake)
            return peers
        if self.network is None:
            return None
        self.reached = SimPeers(
            self.number,
            self.network,
            opened,
            maintenance,
            log,
            disk=self.directory(config).disk,
            directory=DATA,
            vfs=self.directory(config).vfs,
            kind=self.kind_of,
        )
        self.levers = self.reached.levers
        return self.reached

    def _adopt(self, end: End, info: PeerInfo, codec: Codec) -> None:
        reactor = self.sockets.reactor
        assert reactor is not None, "a member dials before its first turn"
        reactor.adopt(self.sockets.adopt(end, info), codec)

    def helpers(
        self, sync: Callable[[], object], wake: Callable[[], None]
    ) -> tuple[SimSync, SimJobs]:
        return SimSync(self, sync, wake), SimJobs(self, wake)

    def password_helper(self, wake: Callable[[], None]) -> SimJobs:
        return SimJobs(self, wake)

    async def in_thread(self, call: Callable[[], T]) -> T:
        waiting: Task | None = current_task()
        done: list[outcome.Maybe[T]] = []

        def aborted(_: RaiseCancelT) -> Abort:
            nonlocal waiting
            waiting = None
            return Abort.SUCCEEDED

        def work() -> None:
            if waiting is not None:
                self.life.enter()
                done.append(outcome.capture(call))
                self.later(self.job_delay_us() // 2, finished)

        def finished() -> None:
            if waiting is not None:
                reschedule(waiting)
                self.woken()

        self.later(self.job_delay_us() // 2, work)
        await wait_task_rescheduled(aborted)
        self.life.enter()
        return done[0].unwrap()

    def bits(self, count: int) -> int:
        return self.chance.getrandbits(count)

    def now_ms(self) -> int:
        return self.clock.monotonic_us() // 1000

    def now_us(self) -> int:
        return self.clock.monotonic_us()

    def date(self) -> str:
        return DATE

    async def attend(self, nursery: trio.Nursery, running: Running, log: Logger) -> None:
        self.life.began(running)
        await trio.lowlevel.checkpoint()

    # For the helpers.

    def pause(self, *, on: bool) -> None:
        """Stop everything that runs on this platform, or continue it."""
        self.sockets.is_stopped = on
        if not on:
            held, self._held = self._held, []
            for call in held:
                call()
            self.sockets.rouse()

    def later(self, delay_us: int, call: Callable[[], None]) -> None:
        """Schedule a call, unless the member ends first. A pause or a hanging disk delays it."""

        def happen() -> None:
            if self.is_dead:
                return
            if self.sockets.is_stopped or self.traits.is_hanging:
                self._held.append(happen)
            else:
                call()

        self.world.after_us(delay_us, happen)

    def sync_delay_us(self) -> int:
        """Return the duration of the next sync."""
        traits = self.traits
        return 1 + int(self.chance.expovariate(1 / traits.sync_us)) + traits.slow_us

    def job_delay_us(self) -> int:
        """Return the duration of the next job."""
        traits = self.traits
        slow_us = traits.slow_us + traits.slow_job_us
        return 1 + int(self.chance.expovariate(1 / traits.job_us)) + slow_us


@contextmanager
def members_by_number() -> Generator[None]:
    """Give each member the id in its peer URL, instead of a hash."""
    with swapped(assembly, "member_id", numbered), swapped(peering, "member_id", numbered):
        yield


class _NoCollector:
    """Replaces the garbage collector for members, which share the process with others."""

    def disable(self) -> None:
        """Does nothing: collection is already off."""

    def enable(self) -> None:
        """Does nothing: garbage is collected after the run."""

    def freeze(self) -> None:
        """Does nothing: a member's objects must be freed after its life."""


@contextmanager
def collecting_nothing() -> Generator[None]:
    """Keep the garbage collector off, whatever members request."""
    collects = gc.isenabled()
    gc.disable()
    try:
        with swapped(opening, "gc", _NoCollector()):
            yield
    finally:
        if collects:
            gc.enable()


def configured(options: Options) -> Config:
    """Return the configuration of a member for these options."""
    arguments = ("--name=sim", "--data-dir=/member", "--grpc-keepalive-min-time=1s")
    settings = gather(read_arguments(arguments, ALL_FLAGS), {}, _no_file)
    return evolve(
        configure(settings, host="sim"),
        verify_interval_ms=options.verify_ms,
        quota_bytes=options.quota_bytes,
        quotas=Quotas(options.limit_pairs, options.keeps_room, options.keeps_room),
        watch_progress_ms=PROGRESS_MS,
        listen_peer_given=options.is_raft,
        has_user_certificates=options.auth,
        encryption=Encryption(reload_ms=RELOAD_MS),
    )


def _no_file(path: str) -> str:
    raise FileNotFoundError(path)
