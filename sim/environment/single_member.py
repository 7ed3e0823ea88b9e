"""One member in a simulated world: the shipped loop, recovery, journal and store on a `SimDisk`.

Requests enter as inputs. Chance decides before which turn a sync or a job ends, and whether a lone
batch is synced inline. The caller advances the time. An object is one life of the member: after
`crash` or `stop` a new one starts on the remaining disk.
"""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from random import Random
from typing import Any, ClassVar, cast

import apsw
from attrs import define, field, frozen

from core.events.inputs import CommandReceived, QueryReceived
from core.model.errors import Failure
from core.model.operations import Command, Query
from core.node import NodeConfig
from net.etcd.calls import StreamCall
from net.etcd.cluster import Cluster
from net.etcd.encode import Encoder
from net.etcd.maintenance import Maintenance
from net.event_loop.driver import DEFAULT_PACE, Driver
from net.event_loop.driver_io import DriverInput, Io, Job
from net.event_loop.store_buffer import Pace
from net.observe.metrics import Metrics, RpcMetrics
from net.observe.telemetry import Logger
from net.raft import replicator as raft
from net.raft.replicator import Replicator
from net.store.batch import Identity
from server.directory.opening import Directory, Opened, open_member
from sim.environment.disk import PowerLost, SimDisk
from sim.environment.manual_loop import ManualLoop
from sim.environment.platter import Survival
from sim.environment.vfs import SimVfs

DATA = "/member"
IDENTITY = Identity(cluster_id=0xC1, member_id=0xA1)

Plant = Callable[[Driver], None]
"""Plants a bug in a driver, to test that a harness detects it."""


@frozen
class Shape:
    """Parameters of the member that differ from run to run."""

    pace: Pace = DEFAULT_PACE
    segment_bytes: int = 16 << 10
    reserve_bytes: int = 64 << 10
    quota_bytes: int = 1 << 40
    sync_delay: float = 0.3
    """Probability that a requested sync is not complete by the next turn."""
    job_delay: float = 0.5
    inline_sync: float = field(default=0.0, kw_only=True)
    """Probability that a lone batch is synced within its turn."""


@define
class Log:
    """The entries that a member appended to its journal, by index, durable or not."""

    entries: dict[int, raft.Entry] = field(factory=dict[int, raft.Entry])


class _Recorded:
    """Wraps an engine, and records the entries that it persists."""

    def __init__(self, engine: Replicator, log: Log) -> None:
        self._engine = engine
        self._log = log

    @property
    def role(self) -> raft.Role:
        return self._engine.role

    @property
    def commit_index(self) -> int:
        return self._engine.commit_index

    @property
    def durable_index(self) -> int:
        return self._engine.durable_index

    @property
    def members(self) -> raft.Configuration:
        return self._engine.members

    @property
    def refused_frames(self) -> int:
        return self._engine.refused_frames

    @property
    def rival(self) -> int:
        return self._engine.rival

    @property
    def landmarks(self) -> Sequence[tuple[int, int]]:
        return self._engine.landmarks

    @property
    def is_contradicted(self) -> bool:
        return self._engine.is_contradicted

    def replaced_at(self, member: int) -> int:
        return self._engine.replaced_at(member)

    def match_of(self, member: int) -> int:
        return self._engine.match_of(member)

    def lacks_room(self, member: int) -> bool:
        return self._engine.lacks_room(member)

    @property
    def held_by_others(self) -> int:
        return self._engine.held_by_others

    @property
    def needs_disk(self) -> bool:
        return self._engine.needs_disk

    def step(self, now_ms: int, inputs: Sequence[raft.RaftInput]) -> raft.RaftOutput:
        out = self._engine.step(now_ms, inputs)
        for persist in out.persist:
            for entry in persist.append:
                self._log.entries[entry.index] = entry
        return out


class Errand(StreamCall):
    """A Maintenance request without a connection. It collects the responses and the outcome."""

    __slots__ = ("failure", "received")

    def __init__(self) -> None:
        self.received: list[bytes] = []
        self.failure: Failure | None = None
        self.over = False
        self.metrics = RpcMetrics("Maintenance", "Errand", "server_stream")
        # Maintenance reads `queued_bytes` and `headers` of a stream, and calls `send` of a
        # connection.
        self.connection = cast(Any, self)
        self.stream = cast(Any, self)

    queued_bytes = 0
    headers: ClassVar[Mapping[bytes, bytes]] = {}

    def send(self, stream: object, message: bytes) -> None:
        self.received.append(message)

    def reply(self, message: bytes) -> None:
        self.received.append(message)
        self.over = True

    def finish(self) -> None:
        self.over = True

    def fail(self, failure: Failure) -> None:
        self.failure = failure
        self.over = True


class SimMember:
    """One life of a member. Errors of its disk are raised by `start`, `turn` and `stop`."""

    def __init__(
        self, disk: SimDisk, chance: Random, logger: Logger, *, shape: Shape, log: Log
    ) -> None:
        self.disk = disk
        self.log = log
        self.now_ms = 0
        self.opened: Opened | None = None
        self._chance = chance
        self._logger = logger
        self._shape = shape
        self._vfs = SimVfs(f"member-{id(self):x}", disk, chance)
        self._maintenance: Maintenance
        self._loop: ManualLoop

    @property
    def driver(self) -> Driver:
        """The running driver."""
        assert self.opened is not None, "the member does not run"
        return self.opened.driver

    def start(self, plant: Plant | None = None) -> None:
        """Open the data directory and recover. The member is then ready for its first turn."""
        shape = self._shape
        where = Directory(
            self.disk,
            DATA,
            f"{DATA}/journal",
            vfs=self._vfs.vfs_name,
            segment_bytes=shape.segment_bytes,
            reserve_bytes=shape.reserve_bytes,
            pace=shape.pace,
        )
        config = NodeConfig(
            member_id=0,
            origin=self._chance.getrandbits(64),
            quota_bytes=shape.quota_bytes,
            request_bytes_max=1 << 20,
            fragment_bytes=1 << 20,
            progress_interval_ms=600_000,
        )
        opened = open_member(where, config, Metrics(), self._logger, identity=IDENTITY)
        self.opened = opened
        driver = opened.driver
        driver.proposals.verify = True
        driver.engine = _Recorded(driver.engine, self.log)
        if plant is not None:
            plant(driver)
        encoder = Encoder(
            cluster_id=opened.identity.cluster_id, member_id=opened.identity.member_id
        )
        cluster = Cluster(driver.node, lambda: encoder.header(0), lambda urls: len(urls))
        self._maintenance = Maintenance(
            driver,
            cluster,
            encoder,
            self._logger,
            disk=self.disk,
            directory=DATA,
            vfs=self._vfs.vfs_name,
        )
        self._loop = ManualLoop(driver, maintenance=self._maintenance, is_quick=self._is_quick)
        self.tend_reserve()

    def _is_quick(self) -> bool:
        return bool(self._shape.inline_sync) and self._chance.random() < self._shape.inline_sync

    def offer(self, token: object, command: Command) -> None:
        """Deliver a client's command in the next turn."""
        self.give(CommandReceived(token, command, 100))

    def ask(self, token: object, query: Query) -> None:
        """Deliver a client's query in the next turn."""
        self.give(QueryReceived(token, query))

    def give(self, given: DriverInput) -> None:
        """Deliver any other input in the next turn."""
        self._loop.inbox.inputs.append(given)

    def maintain(self, method: str) -> Errand:
        """Begin Defragment or Snapshot. The returned object gets the responses and the outcome."""
        errand = Errand()
        self._maintenance.begin(method, errand, b"")
        return errand

    def tend_reserve(self) -> None:
        """Fill the reserve in the helper thread, and note when a full disk has space again."""
        opened = self.opened
        assert opened is not None, "the member does not run"

        def done(held: object) -> None:
            if held:
                opened.driver.space.freed()

        self._maintenance.submit(Job("reserve", opened.reserve.fill), done)

    @property
    def is_idle(self) -> bool:
        """Whether no request, sync or job is open."""
        driver, host, inbox = self.driver, self._loop.host, self._loop.inbox
        return not (
            inbox.inputs
            or inbox.jobs
            or host.sync
            or host.jobs
            or self._maintenance.is_defragmenting
            or self._maintenance.is_sending
            or driver.node.has_work()
            or driver.node.proposals_waiting
            or not driver.engine.role.is_leader
        )

    def turn(self, advance_ms: int = 1) -> Io:
        """Take one turn. Complete a pending sync and one job, if chance allows it."""
        self.now_ms += advance_ms + self.disk.delay_ms
        self.disk.delay_ms = 0
        host = self._loop.host
        if host.sync and self._chance.random() >= self._shape.sync_delay:
            host.finish_sync()
        if host.jobs and self._chance.random() >= self._shape.job_delay:
            host.finish_job()
        return self._loop.turn(self.now_ms)

    def stop(self) -> None:
        """Shut down in an orderly way, as after SIGTERM."""
        assert self.opened is not None, "the member does not run"
        self._loop.close()
        self.opened.close()
        self.opened = None
        self._vfs.unregister()

    def crash(self, survival: Survival) -> SimDisk:
        """End abruptly, or after a failed start. Return the disk for the next start."""
        self.disk.power_off()
        if self.opened is not None:
            # Otherwise the garbage collector would close the connection at an arbitrary time.
            with suppress(PowerLost, OSError, apsw.Error):
                self.opened.driver.store.close()
            self.opened = None
        self._vfs.unregister()
        return self.disk.restart(survival)
