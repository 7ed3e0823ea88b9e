"""Which process of pytest gets which file next, so that no core is idle.

Tests with real members wait much of their time, for elections, TTLs and syncs; tests of the
simulator never wait. In one queue the processes would all wait, and later all compute. So each
process prefers one kind of file, and takes the other kinds once its own is used up.
"""

from collections.abc import Iterable
from enum import Enum, auto
from functools import cache

from xdist.scheduler import LoadFileScheduling
from xdist.workermanage import WorkerController


class Kind(Enum):
    """How a file uses the machine."""

    CROWDING = auto()
    """It keeps all cores busy. It runs first, and only computing files run beside it."""
    WAITING = auto()
    """Its members mostly wait."""
    BUSY = auto()
    """Its members and peers work, between waits."""
    COMPUTING = auto()
    """It takes one core, and has no time limit that load could break."""
    COMPARING = auto()
    """It compares latencies. It runs last, while the other processes end."""


PATHS = {
    Kind.CROWDING: ("operators/",),
    Kind.WAITING: (
        "server/configuration/test_dqlite_cluster.py", "server/test_", "outside/", "cluster/",
        "kube/test_undo.py", "released/test_stored_data.py", "moving/test_takeover.py", "server/",
    ),
    Kind.BUSY: (
        "released/test_mixed_", "entrances/", "moving/test_live.py", "differential/", "clients/",
        "kube/", "etcdctl/", "jepsen/", "moving/", "sim/report/test_page_seen.py", "crash/",
        "sim/batches/", "sim/planted/test_serve.py", "released/", "mutation/", "files/", "bench/",
        "scale/", "test_api.py", "test_forking.py", "test_programs.py", "net/transport/",
    ),
    Kind.COMPUTING: (
        "sim/test_bugs_quick.py", "sim/test_default_batch.py", "native/test_digests.py", "bugs/",
        "crash/test_power_loss.py", "sim/check/", "sim/runs/", "core/", "net/journal/",
        "sim/fuzzers/", "test_", "sim/tier_2/", "native/", "sim/", "",
    ),
    Kind.COMPARING: ("attack/",),
}  # fmt: skip
"""How paths below `tests/` begin. The longest that fits a file gives its kind and its place.

Long files come first, so that all processes end together."""

LANES = (
    (Kind.WAITING, Kind.BUSY, Kind.COMPUTING),
    (Kind.COMPUTING, Kind.WAITING, Kind.BUSY),
    (Kind.BUSY, Kind.WAITING, Kind.COMPUTING),
    (Kind.BUSY, Kind.WAITING, Kind.COMPUTING),
)
"""The kinds that each process prefers, in order. More processes repeat them."""


def next_file(files: Iterable[str], process: int, running: Iterable[str]) -> str:
    """Return which of the files a process gets; `running` are those that the others have."""
    wishes = (Kind.CROWDING, *LANES[process % len(LANES)], Kind.COMPARING)
    if any(place_of(file)[0] is Kind.CROWDING for file in running):
        wishes = (Kind.COMPUTING, *wishes)

    def rank(file: str) -> tuple[int, int]:
        kind, place = place_of(file)
        return wishes.index(kind), place

    return min(files, key=rank)


@cache
def place_of(file: str) -> tuple[Kind, int]:
    """Return the kind of a file such as `tests/test_api.py`, and its place within that kind."""
    fitting = {
        path: (kind, place)
        for kind, paths in PATHS.items()
        for place, path in enumerate(paths)
        if file.removeprefix("tests/").startswith(path)
    }
    return fitting[max(fitting, key=len)]


class LaneScheduling(LoadFileScheduling):
    """xdist's `--dist=loadfile`, with the choice of `next_file`."""

    def _assign_work_unit(self, node: WorkerController) -> None:
        running = [
            file
            for other, files in self.assigned_work.items()
            if other is not node
            for file, is_done in files.items()
            if not all(is_done.values())
        ]
        chosen = next_file(self.workqueue, self.nodes.index(node), running)
        self.workqueue.move_to_end(chosen, last=False)
        super()._assign_work_unit(node)
