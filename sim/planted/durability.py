"""Planted bugs of durability: crashes, power losses and failing disks destroy acknowledged data.

Each replaces a function of the shell or of the simulated disk, so most need whole members (tier 2).
"""

# Planted bugs use internals of the product.
# pyright: reportPrivateUsage=false

import errno
from collections.abc import Generator, Sequence

from core.events.inputs import Committed
from core.model.codec import Proposed
from core.model.operations import Noop
from core.node import Node
from net.event_loop.driver import Driver
from net.event_loop.driver_io import DriverInput, Io, JobDone
from net.journal import Journal
from net.journal.layout import Position
from net.journal.spares import FILLING_SUFFIX
from net.raft import replicator as raft
from net.raft.engine import RaftEngine
from sim.environment.disk import SimDisk, SimFile
from sim.environment.platter import Inode
from sim.environment.swapping import swapped
from sim.fault_injection import cluster
from sim.histories.ops import Put, Range, Txn
from sim.plans.plan import Item
from sim.planted.bug import Catalogue, ask, fault, script

DURABILITY = Catalogue()


def _many_writes(*faults: Item) -> tuple[Item, ...]:
    """Write one key repeatedly, with faults in between, and read it at the end."""
    writes = (ask(900 + 15 * n, Put("k", str(n)), client=n % 4) for n in range(200))
    return (*writes, *faults, ask(9_000, Range("k")))


def _losses(*times_ms: int, survival: str = "none") -> tuple[Item, ...]:
    return tuple(
        fault(at, "power_loss", member=0, operations=3, down_ms=100, survival=survival)
        for at in times_ms
    )


@DURABILITY.bug(
    "durability",
    row=4,
    tier=2,
    budget=6,
    workload="register",
    members=1,
    engine="local",
    faults=["disk"],
    directed=script(
        *(ask(900 + 5 * n, Put("k", str(n)), client=n % 40) for n in range(800)),
        fault(800, "slow_disk", member=0, ms=4_500, operation_ms=12),
        *(
            fault(at, "crash", member=0, down_ms=50, survival="none")
            for at in range(1_200, 4_900, 530)
        ),
        clients=40,
        end_ms=6_000,
        members=1,
        engine="local",
    ),
)
def answers_before_sync() -> Generator[None]:
    """Written entries count as durable, so answers do not wait for fdatasync."""
    persist = Driver.persist_all

    def hasty(self: Driver, writes: Sequence[raft.Persist]) -> int:
        refused = persist(self, writes)
        if not refused:
            self._raft_inputs += [raft.Persisted(each.sequence) for each in writes if each.sequence]
        return refused

    with swapped(Driver, "persist_all", hasty):
        yield


@DURABILITY.bug(
    "durability",
    row=34,
    tier=2,
    budget=8,
    workload="register",
    members=1,
    engine="local",
    faults=["disk"],
    nemesis_ms=300,
    directed=script(
        # A member refuses to start if all contents of its files are lost.
        *_many_writes(*_losses(1_500, 2_000, 2_500, 3_000, survival="subset")),
        members=1,
        engine="local",
    ),
)
def syncs_do_nothing() -> Generator[None]:
    """The disk reports successful syncs, but keeps the data in its cache."""
    # Segments under preparation are really synced. Otherwise their wrong size would be noticed at
    # once.
    honest = SimDisk.datasync

    def lying(self: SimDisk, path: str, inode: Inode) -> None:
        if path.endswith(FILLING_SUFFIX):
            honest(self, path, inode)
        else:
            self.begin("datasync", path)

    with swapped(SimDisk, "datasync", lying):
        yield


@DURABILITY.bug(
    "durability",
    row=35,
    tier=2,
    workload="register",
    members=1,
    engine="local",
    faults=["disk"],
    strict_directories=True,
    budget=5,
    nemesis_ms=300,
    directed=script(
        *_many_writes(*_losses(1_500, 2_000, 2_500, 3_000)),
        members=1,
        engine="local",
        strict_directories=True,
    ),
)
def directories_are_not_synced() -> Generator[None]:
    """Files are synced, but not the directories that contain them."""

    def idle(self: SimDisk, path: str) -> None:
        self.begin("sync", path)

    with swapped(SimDisk, "sync_directory", idle):
        yield


@DURABILITY.bug(
    "durability",
    row=36,
    tier=2,
    budget=12,
    workload="register",
    members=1,
    engine="local",
    faults=["disk"],
    nemesis_ms=300,
    directed=script(
        *_many_writes(
            *(
                fault(at, "eio", member=0, what="sync", down_ms=100)
                for at in range(1_000, 3_000, 90)
            ),
            *_losses(1_500, 2_000, 2_500, 3_000),
        ),
        members=1,
        engine="local",
    ),
)
def failed_sync_counts_as_done() -> Generator[None]:
    """A failed fdatasync is repeated, and the data counts as durable when that succeeds."""
    datasync = SimFile.datasync

    def trying_again(self: SimFile) -> None:
        try:
            datasync(self)
        except OSError as error:
            if error.errno != errno.EIO:
                raise
            datasync(self)

    with swapped(SimFile, "datasync", trying_again):
        yield


@DURABILITY.bug(
    "raft-safety",
    tier=2,
    budget=5,
    workload="register",
    members=3,
    spares=0,
    engine="raft",
    faults=["message"],
    segment_bytes=4096,
    directed=script(
        *(ask(900 + 5 * n, Put("k", str(n) * 20), client=n % 12) for n in range(400)),
        engine="raft",
        clients=12,
        segment_bytes=4096,
    ),
)
def finished_segments_are_not_synced() -> Generator[None]:
    """A sync of the journal omits a segment that was filled since the last sync."""
    sync = Journal.sync

    def careless(self: Journal) -> Position:
        files = self._files
        self._files = {self._end.segment: files[self._end.segment]}
        try:
            return sync(self)
        finally:
            self._files = files

    # The disk is so slow that a segment fills up before the next sync.
    with swapped(cluster, "SYNC_US", 40_000), swapped(Journal, "sync", careless):
        yield


@DURABILITY.bug(
    "convergence",
    row=38,
    budget=10,
    workload="register",
    members=3,
    faults=["disk"],
    nemesis_ms=300,
    clients=12,
    think_ms=10,
    operations=500,
    directed=script(
        *(
            ask(900 + 5 * n, Put("k", str(n) * 100), client=n % 12, member=n % 3)
            for n in range(800)
        ),
        *(
            item
            for at in range(1_000, 5_000, 400)
            for item in (
                fault(at, "enospc", member=2, ms=150),
                fault(at + 160, "disarm", member=2),
            )
        ),
        clients=12,
        end_ms=6_000,
        seed=4,
    ),
)
def full_disk_half_applies() -> Generator[None]:
    """A member whose disk was full applies only the first half of each pack."""
    turn, commit = Driver.begin_turn, Node.on_committed

    def noting(self: Driver, now_ms: int, inputs: Sequence[DriverInput]) -> Io:
        io = turn(self, now_ms, inputs)
        vars(self.node)["was_full"] = self.space.is_full or vars(self.node).get("was_full")
        return io

    def halved(self: Node, given: Committed) -> None:
        half = len(given.commands) // 2
        if half and vars(self).get("was_full"):
            skipped = (Proposed(each.id, Noop()) for each in given.commands[half:])
            given = given._replace(commands=(*given.commands[:half], *skipped))
        commit(self, given)

    # The disk is so slow that commands gather in packs.
    slow = swapped(cluster, "SYNC_US", 40_000)
    with slow, swapped(Driver, "begin_turn", noting), swapped(Node, "on_committed", halved):
        yield


@DURABILITY.bug(
    "liveness",
    budget=12,
    klass="liveness/no-space",
    engine="raft",
    members=3,
    spares=0,
    operations=100,
    value_bytes=10,
    duration_ms=8_000,
    nemesis_ms=1_000,
    quota_bytes=1 << 40,
    workload="register",
    faults=["disk"],
    directed=script(
        *(ask(10 * n, Put("k", str(n)), client=n % 4, member=n % 3) for n in range(200)),
        fault(500, "enospc", member=2, ms=1_000),
        engine="raft",
        end_ms=2_500,
    ),
)
def one_full_disk_refuses_all_writes() -> Generator[None]:
    """A member with a full disk raises NOSPACE, although a quorum has space."""
    with swapped(RaftEngine, "needs_disk", property(lambda _self: True)):
        yield


@DURABILITY.bug(
    "durability",
    budget=9,
    workload="bulk",
    operations=80,
    members=1,
    engine="local",
    snapshot_entries=8,
    faults=["process"],
    directed=script(
        # Each transaction fills a flush, so that flushes come while a checkpoint runs.
        *(
            ask(
                900 + 10 * n,
                Txn((), tuple(Put(f"k{place}", f"{n}.{place}") for place in range(70))),
                client=n % 40,
            )
            for n in range(200)
        ),
        *(
            fault(at, "crash", member=0, down_ms=50, survival="none")
            for at in range(1_200, 2_900, 130)
        ),
        clients=40,
        end_ms=4_000,
        members=1,
        engine="local",
        snapshot_entries=8,
    ),
)
def journal_is_cut_beyond_the_checkpoint() -> Generator[None]:
    """When a checkpoint ends, the journal also drops what the store got while it ran."""
    turn = Driver.begin_turn

    def hasty(self: Driver, now_ms: int, inputs: Sequence[DriverInput]) -> Io:
        applied = self.store.applied[0]
        return turn(self, now_ms, [_later(given, applied) for given in inputs])

    with swapped(Driver, "begin_turn", hasty):
        yield


def _later(given: DriverInput, applied: int) -> DriverInput:
    """Return the end of a checkpoint as if it had covered everything that the store has now."""
    if isinstance(given, JobDone) and given.kind == "checkpoint" and isinstance(given.result, int):
        return JobDone(given.kind, applied)
    return given
