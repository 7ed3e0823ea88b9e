"""Whole members without sockets: loop, store, engine and peers; the test carries their bytes.

Syncs and jobs end at once, in order, unless a test holds them up. Directories are real.
"""

from collections import defaultdict
from collections.abc import Callable, Mapping
from pathlib import Path
from random import Random
from types import MappingProxyType
from typing import cast

from attrs import define, field

from core.events.effects import Reply
from core.events.inputs import ChangeReceived, CommandReceived
from core.model.codec import decode_pack
from core.model.members import Member
from core.model.operations import Command, MembersChange
from core.node import NodeConfig
from net.disk import Bytes, DiskFull, RealDisk, RealFile
from net.etcd.maintenance import Maintenance
from net.event_loop.driver import Driver, DriverInput, JobDone
from net.event_loop.store_buffer import Pace
from net.journal import Journal
from net.observe.metrics import Metrics
from net.observe.telemetry import SILENT
from net.peers.peers import MemberPeers
from net.peers.snapshots import Snapshots
from net.peers.staging import Stager
from net.raft import pysyncobj
from net.raft.engine import RaftEngine
from net.raft.replica import RaftConfig, Timing
from net.raft.replicator import Entry, LogBounds, Replicator
from net.store.batch import Identity
from net.transport.application import Codec
from server.directory.opening import Directory, Opened, load_received, open_member
from sim.environment.manual_loop import ManualLoop
from tests.support.mesh_world import CLUSTER, MeshWorld, Node, contact

PACE = Pace(flush_rows=1, flush_delay_ms=0, checkpoint_bytes=1 << 30, truncate_bytes=1 << 30)


class _Grown:
    """A file of a `SmallDisk`: its existing bytes can be overwritten even if the disk is full."""

    def __init__(self, disk: "SmallDisk", file: RealFile) -> None:
        self._disk = disk
        self._file = file

    def __getattr__(self, name: str) -> object:
        return getattr(self._file, name)

    def write(self, offset: int, data: Bytes) -> None:
        """Write, or raise DiskFull if the file would have to grow on a full disk."""
        if self._disk.is_full and offset + len(data) > self._file.size_bytes():
            raise DiskFull(self._file.path)
        self._file.write(offset, data)


class SmallDisk(RealDisk):
    """A real disk that is full when a test says so: no file grows. The store is not on it."""

    is_full = False

    def open(self, path: str, *, writable: bool = True) -> RealFile:
        """Open a file that cannot grow while the disk is full."""
        return cast(RealFile, _Grown(self, super().open(path, writable=writable)))

    def create(self, path: str) -> RealFile:
        """Create a file that cannot grow while the disk is full."""
        return cast(RealFile, _Grown(self, super().create(path)))


@define(eq=False)
class MaintenanceState:
    """The part of `Maintenance` that snapshots use."""

    is_defragmenting: bool = False
    is_receiving: bool = False

    def removed(self) -> None:
        """Does nothing: these tests do not look at it."""


@define(eq=False)
class PeerMember:
    """One running member."""

    world: "PeerWorld"
    id: int
    opened: Opened
    peers: MemberPeers
    busy: MaintenanceState
    loop: ManualLoop
    given: list[DriverInput] = field(factory=list[DriverInput])
    replies: list[object] = field(factory=list[object])
    jobs_done: dict[str, int] = field(factory=dict[str, int])
    dirty: list[Codec] = field(factory=list[Codec])
    holds_jobs: bool = False
    sync_ms: Callable[[], int] = int
    """Returns how long the next sync takes."""
    hangs: bool = False
    """While true, no sync completes."""
    ended: list[object] = field(factory=list[object])
    """Watch streams that the member has ended, each with its status."""
    _sync_ends_ms: int = 0

    @property
    def driver(self) -> Driver:
        """Its driver."""
        return self.opened.driver

    @property
    def is_leader(self) -> bool:
        """Whether it leads."""
        return self.driver.engine.role.is_leader

    def offer(self, command: Command) -> None:
        """Propose a command on this member."""
        self.given.append(CommandReceived(object(), command, 0))

    def change(self, command: MembersChange) -> object:
        """Request a membership change from this member; return the answer."""
        token = object()
        self.given.append(ChangeReceived(token, command))
        for _ in range(200):
            self.world.run(50)
            for reply in self.replies:
                if isinstance(reply, Reply) and reply.token is token:
                    return reply.answer
        raise AssertionError("no member answered")

    def turn(self, now_ms: int) -> bool:
        """Do all waiting work; return whether there was any."""
        host, given, self.given = self.loop.host, self.given, []
        had_input = bool(given or self.peers._inputs or host.has_results)
        io = self.loop.turn(now_ms, *given)
        self.replies += io.replies
        self.ended += io.ended
        self.dirty.clear()
        if io.sync:
            self._sync_ends_ms = now_ms + self.sync_ms()
        if now_ms >= self._sync_ends_ms and not self.hangs:
            host.finish_sync()
        if not self.holds_jobs:
            self.do_jobs()
        return had_input or host.has_results

    def do_jobs(self) -> None:
        """Run the jobs that wait."""
        host = self.loop.host
        while host.jobs:
            kind = host.jobs[0][0].kind
            self.jobs_done[kind] = self.jobs_done.get(kind, 0) + 1
            host.finish_job()

    def cut_log(self) -> None:
        """Make the store durable, and delete the entries that it contains from the log."""
        self.driver.flush_now(self.world.now_ms)
        self.given.append(JobDone("checkpoint", self.driver.store.checkpoint()))

    def close(self) -> None:
        """Stop the member."""
        self.peers.close()
        self.loop.host.jobs += self.peers.jobs
        self.do_jobs()
        self.opened.close()


class PeerWorld(MeshWorld):
    """Founders 1 to n, started."""

    def __init__(
        self,
        directory: Path,
        size: int,
        *,
        kept_entries: int = 5_000,
        voters_wanted: int = 0,
        quotas: Mapping[int, int] = MappingProxyType({}),
        backlog_bytes: int = 1 << 30,
        has_library_decide: bool = False,
    ) -> None:
        self.backlog_bytes = backlog_bytes
        self.has_library_decide = has_library_decide
        self.quotas = quotas
        self.directory = directory
        self.kept_entries = kept_entries
        self.voters_wanted = voters_wanted
        self.wholes: dict[int, PeerMember] = {}
        self.disks: defaultdict[int, SmallDisk] = defaultdict(SmallDisk)
        self.founders = [
            Member(each, f"m{each}", contact(each).urls) for each in range(1, size + 1)
        ]
        super().__init__(size)

    def begin(self, member: int, known: range, *, cluster: int = CLUSTER) -> Node:
        """Start a member on its directory."""
        node = super().begin(member, known, cluster=cluster)
        config = NodeConfig(
            member_id=member,
            origin=self.chance.getrandbits(64),
            quota_bytes=self.quotas.get(member, 1 << 40),
            request_bytes_max=1 << 22,
            fragment_bytes=1 << 20,
            progress_interval_ms=600_000,
            request_timeout_ms=7_000,
            election_timeout_ms=1_000,
            name=f"m{member}",
            client_urls=(f"http://10.0.0.{member}:2379",),
            are_members_fixed=False,
            learners_max=9,
            voters_wanted=self.voters_wanted,
            stand_bys_wanted=self.voters_wanted,
        )
        where = Directory(
            self.disks[member],
            str(self.directory / f"m{member}"),
            str(self.directory / f"m{member}/journal"),
            segment_bytes=1 << 20,
            reserve_bytes=4096,
            pace=PACE,
        )
        opened = open_member(
            where, config, Metrics(), SILENT,
            identity=Identity(cluster, member), engine=self._engine,
            founders=self.founders if member <= len(self.founders) else (),
        )  # fmt: skip
        peers, busy = (
            MemberPeers(node.mesh, opened.driver.metrics, node.mesh.log),
            MaintenanceState(),
        )
        peers.snapshots = Snapshots(
            node.mesh,
            opened.driver,
            cast(Maintenance, busy),  # of which it sees two flags
            Stager(where.disk, where.data, None, cluster, member, load_received),
            node.mesh.log,
            peers.give,
        )
        loop = ManualLoop(opened.driver, peers=peers)
        whole = self.wholes[member] = PeerMember(self, member, opened, peers, busy, loop)
        peers.start(lambda: None, whole.dirty)
        return node

    def run(self, ms: int, *, step_ms: int = 10) -> None:
        """Let time pass. At each moment members take turns until no message is left."""
        end_ms = self.now_ms + ms
        while self.now_ms < end_ms:
            self.now_ms += step_ms
            for wire in self.wires:
                wire.tick(self.now_ms)
            for _ in range(200):
                moved = [whole.turn(self.now_ms) for whole in self.wholes.values()]
                carried = [wire.carry(self.now_ms) for wire in self.wires]
                if not any(carried) and not any(moved):
                    break
            self.wires = [wire for wire in self.wires if len(wire.over) < 2]

    def leader(self) -> PeerMember:
        """Wait until there is a leader that all members follow."""
        for _ in range(300):
            self.run(50)
            leading = [whole for whole in self.wholes.values() if whole.is_leader]
            agreed = {whole.driver.engine.role.leader for whole in self.wholes.values()}
            if leading and len(agreed) == 1:
                return leading[0]
        raise AssertionError("there is no leader")

    def join(self, member: int) -> PeerMember:
        """Start a member that was already added."""
        members = range(1, member + 1)
        for node in self.nodes.values():
            node.roster.contacts = {each: contact(each) for each in members}
            node.roster.known = set(members)
        self.begin(member, members)
        return self.wholes[member]

    def kill(self, member: int) -> None:
        """Stop a member gracefully; its connections break."""
        whole = self.wholes.pop(member)
        super().kill(member)
        whole.close()

    def close(self) -> None:
        """Stop all members."""
        for whole in self.wholes.values():
            whole.close()

    def _engine(self, member: int, bounds: LogBounds, journal: Journal) -> Replicator:
        before = journal.first_index - 1
        entries = [Entry(*each) for each in journal.read(journal.first_index, journal.last_index)]
        return RaftEngine(
            RaftConfig(
                member,
                Timing(),
                kept_entries=self.kept_entries,
                is_pack=_is_pack,
                backlog_bytes=self.backlog_bytes,
            ),
            bounds,
            base=(before, journal.term_at(before)),  # type: ignore[arg-type]  # pyright: ignore[reportArgumentType]  # an index
            entries=entries,
            chance=Random(self.chance.getrandbits(64)),
            make=pysyncobj.decisions if self.has_library_decide else None,
            stored=journal,
        )


def _is_pack(payload: bytes) -> bool:
    return bool(decode_pack(payload)) or True
