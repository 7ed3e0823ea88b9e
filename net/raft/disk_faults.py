"""What an engine does while its disk is full or hangs.

    the disk          an only voter                       any other member
    is full           drops the refused entries           holds entries in memory (`net.raft.room`)
    refuses a term    writes it again later               the same
    hangs             waits                               as leader steps down, if the others commit

An only voter that has dropped entries leads on only if no other member can have them. Else it
begins a new term, so that no two entries have the same index and term.
"""

from attrs import Factory, define, field

from net.raft.causes import Cause
from net.raft.replica import Replica
from net.raft.replicator import DiskRoom, DiskState, PersistRefused
from net.raft.roles.leader import Leader
from net.raft.roles.transitions import Roles
from net.raft.snapshots import Snapshots
from net.raft.states import LEADER
from net.raft.stepping_down import SteppingDown

TERM_RETRY_MS = 500
"""How often a term that the full disk refused is written again."""


@define
class DiskFaults:
    """Handles the driver's reports about the disk of one member."""

    replica: Replica
    roles: Roles
    leader: Leader
    snapshots: Snapshots
    linked: set[int]
    retry_ms: int = field(default=0, init=False)
    """When to write a refused term again."""
    _stepping_down: SteppingDown = field(
        default=Factory(lambda self: SteppingDown(self.replica, self.leader), takes_self=True),
        init=False,
    )

    @property
    def is_needed(self) -> bool:
        """Whether the cluster needs this voter's full disk: without it no majority is writing."""
        replica, membership = self.replica, self.replica.membership
        if not membership.votes(replica.me):
            return False
        others = [each for each in membership.voters if each != replica.me]
        if len(others) < membership.majority:
            return True
        linked = sum(each in self.linked for each in others)
        is_stuck = replica.room.is_stuck(replica.now_ms, replica.config.timing.election_ms)
        return is_stuck and linked + 1 >= membership.majority

    def persist_refused(self, given: PersistRefused) -> None:
        """Handle a write that met a full disk, and free what the journal keeps for followers."""
        replica = self.replica
        if replica.is_only_voter:
            keep = replica.withdraw(given.sequence)
            replica.membership.truncated(keep + 1)
            self.leader.withdraw(keep)
            self.retry_ms = replica.now_ms + TERM_RETRY_MS
            if not self.leader.may_reuse_indexes:
                replica.record_cause(Cause.DISK_FULL)
                self.roles.resign()
        else:
            # The first refused write had entries. Without them the term may fit: try at once.
            self.retry_ms = replica.now_ms + (TERM_RETRY_MS if replica.room.is_held else 0)
            replica.hold(given.sequence)
        self.leader.backlog.release()
        self.snapshots.cut(given.durable)

    def room_changed(self, given: DiskRoom) -> None:
        """Note that the disk takes entries again, or only terms and votes."""
        replica = self.replica
        if given.writes:
            replica.room.regain(is_free=given.is_free)
        elif not replica.is_only_voter:
            replica.hold(replica.next_sequence)

    def delay_reported(self, state: DiskState) -> None:
        """Note whether the disk keeps up. A leader that the others leave behind steps down."""
        replica = self.replica
        replica.room.set_disk(state)
        is_in_the_way = state.is_behind and replica.role is LEADER
        if is_in_the_way and self._stepping_down.is_due():
            self._stepping_down.name_successor()
            replica.record_cause(Cause.DISK_STALLED)
            self.roles.keep_proposals()  # The followers have them, and the disk may only pause.
            self.roles.resign()

    def limit_memory(self) -> None:
        """As leader that holds entries in memory: note its progress, and step down at the limit."""
        replica, room = self.replica, self.replica.room
        room.saw(replica.now_ms, last_index=replica.log.last_index, commit=replica.known_commit)
        if room.is_full:
            replica.record_cause(Cause.DISK_FULL)
            self.roles.resign()

    def retry_term(self) -> None:
        """Write a refused term again: when it is time, or in front of new entries."""
        replica = self.replica
        has_entries = replica.log.has_changed and not replica.room.is_held
        if replica.now_ms >= self.retry_ms or has_entries:
            replica.is_hard_state_dirty = True
