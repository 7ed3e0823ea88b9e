"""The entries that a follower far behind still needs: kept on disk, and sent from there.

If a transfer takes longer than the time between two cuts of the log, its receiver would otherwise
need the next snapshot at once, for ever. The log in memory is cut as usual; only the journal keeps
more. A follower's hold on it ends when

* it has caught up: at a cut, the log in memory still has all that it needs;
* it has made no progress for `STALL_MS`, outside a transfer, which `net.peers` times;
* the backlog outgrows `RaftConfig.backlog_bytes`, or the disk runs short of room;
* this member no longer leads.

A follower that falls behind the log in memory gets a hold too, without a snapshot, while it would
apply what it lacks sooner than it would get the store (`Backlog.worth_bytes`). That hold has no
time limit, since the follower may be down.
"""

from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from typing import Protocol

from attrs import define, field

from core.cluster.timeouts import stretched_ms
from core.model.ids import Index, Term
from net.raft.messages import encode_append, encode_entries
from net.raft.progress import Progress
from net.raft.replica import Replica
from net.raft.replicator import Entry
from net.raft.states import LEADER

STALL_MS = 30_000
"""A follower that makes no progress for so long loses its hold."""
BACKLOG_BYTES_MIN = 1 << 30
"""Least value of `RaftConfig.backlog_bytes`. A member with a larger quota uses that instead."""


class StoredLog(Protocol):
    """The durable log, which `net.journal` implements."""

    @property
    def first_index(self) -> int:
        """Index of the oldest entry. The repair of damage may drop even those that are held."""
        ...

    def term_at(self, index: Index) -> Term:
        """Return the term of an entry that was not dropped, or of the one before the first."""
        ...

    def read_some(
        self, first: Index, last: Index, size_bytes: int
    ) -> Sequence[tuple[Index, Term, bytes]]:
        """Return about so many bytes of the entries from `first` on; none if they are damaged."""
        ...

    def may_grow(self) -> bool:
        """Whether the disk has room to keep more than this member itself needs."""
        ...


@define
class _Hold:
    """One follower's claim on the entries after an index."""

    index: int
    is_in_transfer: bool = True
    ends_ms: int | None = None
    """When it ends without progress; None until the first transfer has ended."""
    spares_snapshot: bool = False
    """Whether it began in place of a snapshot, not with one."""

    def has_ended(self, now_ms: int) -> bool:
        if self.is_in_transfer or self.spares_snapshot:
            return False
        return self.ends_ms is not None and now_ms >= self.ends_ms


@define
class Backlog:
    """The holds of a leader's followers. Without a `stored` log there are none."""

    replica: Replica
    stored: StoredLog | None = None
    _holds: dict[int, _Hold] = field(factory=dict[int, _Hold])
    _cuts: deque[tuple[int, int]] = field(factory=deque[tuple[int, int]])
    """(index, bytes) of each cut of the log in memory that the journal has not followed."""
    worth_bytes: int = field(default=0, init=False)
    """The longest log that a follower takes sooner than a snapshot; 0 to keep none for that."""
    _floor: int = field(default=0, init=False)
    """Index up to which the journal was last allowed to drop."""

    def hold_for(self, member: int, index: int) -> int:
        """Keep the log behind a snapshot at `index` or later; return the index to ask for.

        That is an earlier one if the member has a hold: an interrupted transfer can then go on.
        """
        if self.stored is None:
            return index
        self.needs_snapshot(member)
        hold = self._holds.get(member)
        if hold is None or hold.has_ended(self.replica.now_ms):
            hold = self._holds[member] = _Hold(index)
        hold.is_in_transfer = True
        return max(hold.index, min(index, self.stored.first_index - 1))

    def needs_snapshot(self, member: int) -> None:
        """End a hold that was to spare a member the snapshot."""
        if (hold := self._holds.get(member)) is not None and hold.spares_snapshot:
            del self._holds[member]

    def transfer_ended(self, member: int, *, succeeded: bool) -> None:
        """Note the end of a transfer. Transfers that fail again and again are no progress."""
        if (hold := self._holds.get(member)) is not None:
            hold.is_in_transfer = False
            if succeeded or hold.ends_ms is None:
                hold.ends_ms = self._stalls_at_ms()

    def _stalls_at_ms(self) -> int:
        """Return when a hold ends unless its follower makes progress from now on."""
        replica = self.replica
        return replica.now_ms + stretched_ms(STALL_MS, replica.config.timing.election_ms)

    def release(self) -> None:
        """End all holds."""
        self._holds.clear()

    def droppable(self, upto: int, cut_bytes: int, progress: Mapping[int, Progress]) -> int:
        """Note that the log in memory was cut up to an index; return how far the journal may be."""
        holds, cuts, now_ms = self._holds, self._cuts, self.replica.now_ms
        if cut_bytes:
            cuts.append((upto, cut_bytes))
        if self.worth_bytes:
            self._hold_for_lagging(progress)
        if holds and self.stored is not None and not self.stored.may_grow():
            self.release()
        for member, hold in list(holds.items()):
            match = progress[member].match
            if match > hold.index:
                hold.index, hold.is_in_transfer, hold.ends_ms = match, False, self._stalls_at_ms()
            held_bytes = sum(size for index, size in cuts if index > hold.index)
            is_too_large = held_bytes > self.replica.config.backlog_bytes or (
                hold.spares_snapshot and held_bytes + self.replica.log.size_bytes > self.worth_bytes
            )
            if match >= self.replica.log.base_index or is_too_large or hold.has_ended(now_ms):
                del holds[member]
        floor = min([upto, *(hold.index for hold in holds.values())])
        while cuts and cuts[0][0] <= floor:
            cuts.popleft()
        self._floor = max(self._floor, floor)
        return floor

    def _hold_for_lagging(self, progress: Mapping[int, Progress]) -> None:
        """Give a hold to each follower whose next entry has left memory, but not the journal."""
        replica = self.replica
        if self.stored is None or replica.role is not LEADER:
            return
        oldest = max(self._floor, self.stored.first_index - 1, 1)
        others = replica.membership.members.keys() - {replica.me}
        for member, follower in progress.items():
            is_in_journal = oldest <= follower.match < replica.log.base_index
            if is_in_journal and member in others and member not in self._holds:
                self._holds[member] = _Hold(follower.match, False, spares_snapshot=True)

    def serves(self, follower: Progress) -> bool:
        """Whether a follower's next entry is no longer in memory, but in its backlog on disk."""
        hold = self._holds.get(follower.number)
        if hold is None or self.stored is None:
            return False
        first = max(hold.index + 1, self.stored.first_index)
        return first <= follower.next <= self.replica.log.base_index

    def send(self, follower: Progress) -> None:
        """Send a follower one message from its backlog, if the window has room."""
        assert self.stored is not None, "only a stored log serves"
        if follower.is_full:
            return
        base_index, size_bytes = self.replica.log.base_index, self.replica.config.message_bytes
        read = self.stored.read_some(Index(follower.next), Index(base_index), size_bytes)
        if not read:
            del self._holds[follower.number]
            return
        self._append(follower, [Entry(*each) for each in read])
        follower.compare_with_log(base_index)

    def beat(self, follower: Progress) -> None:
        """Send a heartbeat to a follower with a backlog, at the end of the entries in flight."""
        self._append(follower, ())

    def _append(self, follower: Progress, entries: Sequence[Entry]) -> None:
        assert self.stored is not None, "only a stored log serves"
        replica, previous = self.replica, follower.next - 1
        packed, commit = encode_entries(entries), replica.known_commit
        follower.record_message(replica.now_ms, commit)
        if entries:
            follower.next += len(entries)
            follower.record_sent(len(packed))
        term = self.stored.term_at(Index(previous))
        head = (replica.term, previous, term, commit, follower.stamp)
        replica.out.messages.append((follower.number, encode_append(head, len(entries), packed), 0))


def newest(
    base: tuple[int, int], entries: Iterable[Entry], *, applied: int, size_bytes: int
) -> tuple[tuple[int, int], Iterable[Entry]]:
    """Return the base and entries to load: the oldest applied ones are left out to fit the size.

    So a start does not load a backlog into memory.
    """
    kept: deque[Entry] = deque()
    for entry in entries:
        kept.append(entry)
        size_bytes -= len(entry.payload)
        while size_bytes < 0 and kept and kept[0].index <= applied:
            oldest = kept.popleft()
            base, size_bytes = (oldest.index, oldest.term), size_bytes + len(oldest.payload)
    return base, kept
