"""A planted bug for each fuzzer of a small part. Most change a cost or a limit, no answer."""

from collections.abc import Generator, Mapping, Sequence

from core.auth.rights import Spans
from core.model.incremental import Steps
from core.model.records import Version
from core.mvcc import unloading
from core.mvcc.superseded import DeltaCursor
from core.requests.admission import Admission
from core.requests.pacing import Pacer
from net.event_loop.store_buffer import StoreBuffer
from net.raft.backlog import Backlog
from net.raft.log import RaftLog
from net.raft.progress import Progress
from sim.environment.swapping import swapped
from sim.planted.bug import Catalogue
from sim.planted.parts import found_by

SMALL_PARTS = Catalogue()


def _nothing(*_: object) -> None:
    return None


@found_by("weights", SMALL_PARTS, seed=2)
def heavy_transactions_are_admitted() -> Generator[None]:
    """A transaction may read the same keys any number of times."""
    with swapped(Admission, "txn_refusal", _nothing):
        yield


@found_by("pacing", SMALL_PARTS, seed=2)
def pauses_never_end() -> Generator[None]:
    """After one long request, every costly one waits until it is refused."""
    with swapped(Pacer, "tick", _nothing):
        yield


@found_by("structures", SMALL_PARTS)
def permissions_reach_too_far() -> Generator[None]:
    """A user may read and write every range whose first key it may."""
    cover = Spans.cover

    def by_first_key(spans: Spans, key: bytes, _range_end: bytes) -> bool:
        return cover(spans, key, b"")

    with swapped(Spans, "cover", by_first_key):
        yield


@found_by("deltas", SMALL_PARTS)
def bursts_never_end() -> Generator[None]:
    """After a burst of writes, old versions stay whole although the member is idle."""
    with swapped(DeltaCursor, "tick", _nothing):
        yield


@found_by("images", SMALL_PARTS)
def damaged_memory_is_stored() -> Generator[None]:
    """A member writes a new store from versions that were damaged in its memory."""

    def trusting(_versions: Sequence[Version]) -> Steps[bool]:
        yield
        return True

    with swapped(unloading, "are_intact", trusting):
        yield


@found_by("buffer", SMALL_PARTS, seed=2)
def waiting_rows_form_one_batch() -> Generator[None]:
    """Rows that had to wait for a checkpoint are all written in one turn."""
    with swapped(StoreBuffer, "wait", _nothing):
        yield


@found_by("log", SMALL_PARTS)
def messages_have_one_entry() -> Generator[None]:
    """A follower that is behind gets its entries one by one."""

    def one(*_: object) -> int:
        return 1

    with swapped(RaftLog, "count_within", one):
        yield


@found_by("backlog", SMALL_PARTS)
def backlogs_grow_without_limit() -> Generator[None]:
    """The journal keeps the entries behind a snapshot in transfer, whatever their size."""
    droppable = Backlog.droppable

    def unsized(backlog: Backlog, upto: int, _: int, progress: Mapping[int, Progress]) -> int:
        return droppable(backlog, upto, 0, progress)

    with swapped(Backlog, "droppable", unsized):
        yield
