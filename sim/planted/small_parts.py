"""A planted bug for each fuzzer of a small part. Most change a cost or a limit, no answer."""

from collections.abc import Generator, Mapping, Sequence

from core.api import Core
from core.auth.rights import Spans
from core.model import checks
from core.model.incremental import Steps
from core.model.records import Version
from core.mvcc import listing, unloading
from core.mvcc.superseded import DeltaCursor
from core.requests.admission import Admission
from core.requests.commands import Commands
from core.requests.pacing import Pacer
from net.event_loop.apply_queue import ApplyQueue
from net.event_loop.proposals import Proposals
from net.event_loop.store_buffer import StoreBuffer
from net.http2.outbound import Outbound
from net.raft.backlog import Backlog
from net.raft.handed_over import HandedOver
from net.raft.log import RaftLog
from net.raft.membership import Membership
from net.raft.messages import ForwardedProposalResponse
from net.raft.progress import Progress
from net.raft.replicator import Outcome
from net.raft.roles.follower import Follower
from net.raft.roles.leader import Leader
from net.raft.roles.transitions import Roles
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


@found_by("backlog", SMALL_PARTS, budget=10)
def logs_for_absent_members_outgrow_the_store() -> Generator[None]:
    """The journal keeps the log for a member that is down, long after a snapshot is quicker."""
    droppable = Backlog.droppable

    def generous(backlog: Backlog, upto: int, size: int, progress: Mapping[int, Progress]) -> int:
        with swapped(backlog, "worth_bytes", backlog.worth_bytes << 10):
            return droppable(backlog, upto, size, progress)

    with swapped(Backlog, "droppable", generous):
        yield


@found_by("scans", SMALL_PARTS)
def long_lists_take_one_turn() -> Generator[None]:
    """A range of any length is read at once, while all other requests wait."""
    with swapped(listing, "is_long", _nothing):
        yield


@found_by("forms", SMALL_PARTS)
def keys_are_put_twice() -> Generator[None]:
    """A transaction may put a key twice, or put one that it deletes."""
    with swapped(checks, "check_duplicates", _nothing):
        yield


@found_by("api", SMALL_PARTS)
def embedded_leases_never_expire() -> Generator[None]:
    """No time passes for a program that uses the core as a library."""
    with swapped(Core, "advance", _nothing):
        yield


@found_by("limits", SMALL_PARTS)
def full_members_raise_no_alarm() -> Generator[None]:
    """A write beyond the quota is refused, but NOSPACE is not raised."""
    with swapped(Commands, "raise_nospace", _nothing):
        yield


@found_by("configurations", SMALL_PARTS)
def cut_changes_stay_open() -> Generator[None]:
    """Member changes that were cut from the log still count as part of it."""
    with swapped(Membership, "cut", _nothing):
        yield


@found_by("sending", SMALL_PARTS)
def failed_snapshots_wait_long() -> Generator[None]:
    """A snapshot whose transfer has failed is sent again only after half a minute."""

    def unheard(_follower: Progress, _now_ms: int, **_: bool) -> None:
        return None

    with swapped(Progress, "snapshot_sent", unheard):
        yield


@found_by("forwards", SMALL_PARTS)
def applied_proposals_stay_open() -> Generator[None]:
    """A follower keeps each proposal that it has forwarded, until its leader changes."""
    with swapped(Follower, "applied", _nothing):
        yield


@found_by("scenes", SMALL_PARTS)
def requests_for_snapshots_are_ignored() -> Generator[None]:
    """A member that cannot use the leader's log asks for a snapshot, and gets none."""
    with swapped(Leader, "snapshot_needed", _nothing):
        yield


@found_by("scenes", SMALL_PARTS, budget=8)
def overdue_proposals_are_refused() -> Generator[None]:
    """A proposal that gets no response after a transfer is reported as refused."""
    settle = HandedOver.settle

    def refusing(kept: HandedOver) -> None:
        for token, each in list(kept.open.items()):
            if kept.replica.now_ms >= each.due_ms:
                kept.answered(ForwardedProposalResponse(kept.replica.term, token, 0))
        settle(kept)

    with swapped(HandedOver, "settle", refusing):
        yield


@found_by("scenes", SMALL_PARTS)
def late_refusals_leave_proposals_open() -> Generator[None]:
    """A proposal that the old leader refuses after a transfer gets a second outcome."""
    answered = HandedOver.answered

    def keeping(kept: HandedOver, message: ForwardedProposalResponse) -> None:
        if not message.at and message.token in kept.open:
            kept.replica.out.resolved.append(Outcome(message.token, refused=True))
        else:
            answered(kept, message)

    with swapped(HandedOver, "answered", keeping):
        yield


@found_by("scenes", SMALL_PARTS, seed=2, budget=5)
def replaced_proposals_count_as_applied() -> Generator[None]:
    """A proposal whose entry the target of a transfer replaces gets no outcome."""
    settle = HandedOver.settle

    def trusting(kept: HandedOver) -> None:
        applied = kept.replica.applied
        kept.open = {token: each for token, each in kept.open.items() if not 0 < each.at <= applied}
        settle(kept)

    with swapped(HandedOver, "settle", trusting):
        yield


@found_by("scenes", SMALL_PARTS, seed=2)
def transfers_end_proposals() -> Generator[None]:
    """Every transfer leaves the outcome of the proposals under way unknown."""
    with swapped(Roles, "keep_proposals", _nothing):
        yield


@found_by("scenes", SMALL_PARTS, seed=3, budget=40)
def old_leaders_heed_only_the_target() -> Generator[None]:
    """A leader that hands over ends its proposals if a third member tells it of the new term."""
    with swapped(Leader, "has_handed_over", _nothing):
        yield


@found_by("applying", SMALL_PARTS, seed=6, budget=15)
def slices_count_commands() -> Generator[None]:
    """A turn applies as many large transactions as puts, and the member is silent meanwhile."""
    take = ApplyQueue.slice

    def unweighed(queue: ApplyQueue, packs: Proposals, _state: object) -> object:
        return take(queue, packs)

    with swapped(ApplyQueue, "slice", unweighed):
        yield


@found_by("output", SMALL_PARTS)
def watches_wait_for_lists() -> Generator[None]:
    """A watch pauses while long lists wait on its connection."""

    def whole(out: Outbound[object], _stream: object) -> int:
        return out.pending_bytes

    with swapped(Outbound, "backlog_of", whole):
        yield
