"""Planted bugs that keep a cluster from healing while a fault lasts and the load goes on."""

from collections.abc import Generator

from net.event_loop.checkpoints import Checkpoints
from net.event_loop.disk_delay import DiskDelay
from net.raft.backlog import Backlog
from net.raft.replicator import DiskState, Replicator
from sim.environment.swapping import swapped
from sim.planted.bug import Catalogue, drawn

STALLING = Catalogue()


@STALLING.bug(
    "liveness",
    klass="liveness/stalled",
    budget=2,
    scenario="hanging_disk",
    directed=drawn("hanging_disk", 0),
)
def hanging_disks_go_unnoticed() -> Generator[None]:
    """A leader whose sync never returns goes on leading."""

    def blind(self: DiskDelay, now_ms: int, engine: Replicator, last_index: int) -> DiskState:
        return DiskState.KEEPS_UP

    with swapped(DiskDelay, "look", blind):
        yield


@STALLING.bug(
    "liveness",
    klass="liveness/stalled",
    budget=2,
    scenario="slow_snapshots",
    directed=drawn("slow_snapshots", 0),
)
def logs_are_cut_behind_snapshots() -> Generator[None]:
    """A leader drops the entries that the receiver of its snapshot needs next."""

    def forgetful(self: Backlog, member: int, index: int) -> int:
        return index

    with swapped(Backlog, "hold_for", forgetful):
        yield


@STALLING.bug(
    "liveness",
    klass="liveness/INV-LOG-BOUNDED",
    budget=1,
    scenario="idle_entries",
    directed=drawn("idle_entries", 0),
)
def logs_are_cut_only_after_changes() -> Generator[None]:
    """The log is cut only when the store has grown, so entries that change nothing stay."""

    def never(self: Checkpoints, logged_bytes: int) -> bool:
        return False

    with swapped(Checkpoints, "is_due_for_log", never):
        yield
