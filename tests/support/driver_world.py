"""A member loop with a real store and a recording journal, run turn by turn.

Nothing is synced and no job runs before the test says so.
"""

from collections.abc import Sequence
from pathlib import Path
from random import Random

from core.events.effects import Reply
from core.events.inputs import CommandReceived, Committed, QueryReceived
from core.model.codec import decode_pack
from core.model.ids import Index
from core.model.operations import Command, Put, Query
from core.mvcc.state import State
from core.node import Node, NodeConfig
from net.event_loop.disk_space import DiskHooks
from net.event_loop.driver import NO_HOOKS, Driver, DriverInput, Io
from net.event_loop.store_buffer import Pace
from net.journal import Frame, Journal
from net.observe.metrics import Metrics
from net.raft.alone import engine_alone
from net.raft.replicator import LogBounds, Replicator
from sim.environment.disk import DiskFaults, SimDisk
from sim.environment.manual_loop import ManualLoop
from tests.support.stores import new_store

CONFIG = NodeConfig(
    member_id=1,
    origin=7,
    quota_bytes=1 << 40,
    request_bytes_max=1 << 22,
    fragment_bytes=1 << 20,
    progress_interval_ms=600_000,
)


class Noted:
    """A journal that also records which packs were durable at which time."""

    def __init__(self, journal: Journal) -> None:
        self._journal = journal
        self.written: list[bytes] = []
        self.durable = 0

    def __getattr__(self, name: str) -> object:
        return getattr(self._journal, name)

    def append(self, frames: Sequence[Frame]) -> object:
        position = self._journal.append(frames)
        self.written += [frame.payload for frame in frames]
        return position

    def sync(self) -> object:
        covered = len(self.written)
        position = self._journal.sync()
        self.durable = covered
        return position

    def is_durable(self, text: bytes) -> bool:
        """Whether a pack with this text is durable."""
        return any(text in payload for payload in self.written[: self.durable])

    def packs(self) -> list[bytes]:
        """The packs that hold commands, in order."""
        return [bytes(p) for p in self.written if len(p) > 40]


class DriverWorld:
    """One member's driver, under a clock that the test moves."""

    def __init__(
        self,
        directory: Path,
        *,
        pace: Pace | None = None,
        faults: DiskFaults | None = None,
        segment_bytes: int = 1 << 20,
        config: NodeConfig = CONFIG,
        engine: Replicator | None = None,
        hooks: DiskHooks = NO_HOOKS,
        syncs_inline: bool = False,
    ) -> None:
        self.disk = SimDisk(Random(1), faults=faults or DiskFaults())
        journal, _ = Journal.open(self.disk, "/member/journal", segment_bytes=segment_bytes)
        self.noted = Noted(journal)
        self.directory = directory
        self.now_ms = 0
        self.node = Node(State(), config)
        engine = engine or engine_alone(1, LogBounds())
        store = new_store(str(directory))
        self.driver = Driver(
            self.node,
            engine,
            self.noted,  # type: ignore[arg-type]  # a double that passes everything on
            store,
            Metrics(),
            pace or Pace(),
            hooks=hooks,
        )
        self.driver.proposals.verify = True
        self.loop = ManualLoop(self.driver, is_quick=lambda: syncs_inline)

    @property
    def sync(self) -> int:
        """The batch whose sync is under way; 0 for none."""
        return self.loop.host.sync

    def lead(self) -> "DriverWorld":
        """Take the turns that make this member the leader."""
        self.settle()
        assert self.driver.engine.role.is_leader
        return self

    def turn(self, *inputs: DriverInput, after_ms: int = 1) -> Io:
        """Take one turn."""
        self.now_ms += after_ms
        return self.loop.turn(self.now_ms, *inputs)

    def synced(self, *inputs: DriverInput) -> Io:
        """End the sync under way, and take a turn with other inputs."""
        assert self.sync, "nothing was to be synced"
        self.loop.host.finish_sync()
        return self.turn(*inputs)

    def settle(self, *inputs: DriverInput) -> list[Reply]:
        """Let 60 ms pass, again while a proposal waits, and do all work; return the replies."""
        self.now_ms += 60
        replies = self.loop.settle(self.now_ms, *inputs)
        return replies + self.settle() if self.node.proposals_waiting else replies

    def do(self, command: Command) -> object:
        """Propose a command, and take turns until its answer is there."""
        (reply,) = self.settle(CommandReceived("client", command, 100))
        return reply.answer

    def ask(self, query: Query) -> object:
        """Send a query and return the answer."""
        (reply,) = self.settle(QueryReceived("client", query))
        return reply.answer

    def pack_sizes(self) -> list[int]:
        """Return the number of commands in each written pack."""
        return [count for p in self.noted.packs() if (count := len(decode_pack(p)))]

    def replayed(self) -> State:
        """Return the state that a new node gets from the journal."""
        journal = self.driver.journal
        node = Node(State(), CONFIG)
        for index, term, payload in journal.read(Index(journal.first_index), journal.last_index):
            node.step(Committed(index, term, decode_pack(payload)))
            while node.has_work():
                node.work()
        return node.state

    def close(self) -> None:
        """Close store and journal."""
        self.driver.store.close()
        self.driver.journal.close()


def put(token: object, value: bytes, key: bytes = b"k") -> CommandReceived:
    """A client's put."""
    return CommandReceived(token, Put(key, value), len(value) + 20)
