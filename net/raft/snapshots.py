"""Snapshots in one member's log: cuts the log behind the store, and replaces it by a leader's.

The store is the snapshot. The engine never sees its bytes, only the index and term where it ends.
A follower gets one if the log no longer has what it lacks, so the length of the log decides which
of the two it takes: the log reaches back as far as it is the quicker one.
"""

from typing import Final

from attrs import define, field

from net.raft.causes import Cause
from net.raft.election import ElectionTimer
from net.raft.replica import Replica
from net.raft.replicator import Persist, SnapshotInstalled, SnapshotReceived
from net.raft.roles.follower import Follower
from net.raft.roles.leader import Leader
from net.raft.roles.transitions import Roles
from net.raft.states import LEADER

LOG_COST: Final = 3
"""A follower applies a MiB of small writes in 35 ms, and takes over a MiB of a snapshot in 12."""
LOG_BYTES_MIN: Final = 16 << 20
"""So much log is always worth keeping, and a snapshot that costs no more is always quick enough."""


@define
class Snapshots:
    """Where one member's log begins, in memory and in the journal."""

    replica: Replica
    roles: Roles
    timer: ElectionTimer
    leader: Leader
    follower: Follower
    _dropped_to: int = field(alias="dropped_to")
    """Index up to which the journal was told to drop entries."""
    _stored_to: int = field(default=0, init=False)
    """Index up to which the journal could drop entries, if it kept no backlog for a follower."""

    def taken(self, index: int, store_bytes: int = 0) -> None:
        """Cut the log, as the store has all up to `index` durably; 0 bytes for an unknown size.

        `kept_entries` stay for followers, or as many of them as fit `kept_bytes`; fewer if the
        store is so small that a snapshot is quicker. If it is large, the journal keeps more for a
        follower that lacks them.
        """
        replica, config = self.replica, self.replica.config
        worth_bytes = store_bytes // LOG_COST
        self.leader.backlog.worth_bytes = worth_bytes if worth_bytes > LOG_BYTES_MIN else 0
        kept_bytes = config.kept_bytes
        if store_bytes:
            kept_bytes = min(kept_bytes, max(worth_bytes, LOG_BYTES_MIN))
        spared = replica.applied - config.kept_entries
        self.cut(min(index, max(spared, replica.log.base_within(kept_bytes))))

    def cut(self, index: int) -> None:
        """Drop the log up to an index that the store holds durably; a backlog stays on disk."""
        replica, log, leader = self.replica, self.replica.log, self.leader
        index, size_bytes = min(index, replica.applied, log.durable), log.size_bytes
        if log.cut(index):
            replica.membership.cut(index)
            if replica.role is LEADER:
                leader.cut()
        self._stored_to = max(self._stored_to, index)
        cut_bytes = size_bytes - log.size_bytes
        floor = leader.backlog.droppable(self._stored_to, cut_bytes, leader.progress)
        if floor > self._dropped_to:
            self._dropped_to = floor
            replica.out.persist.append(Persist(0, drop_to=floor))

    def received(self, given: SnapshotReceived) -> None:
        """Begin to install a peer's snapshot, if it has anything that this log lacks."""
        replica, log = self.replica, self.replica.log
        index, term = given.index, given.term
        if index <= replica.commit or replica.role is LEADER or replica.installing:
            return
        if log.matches(index, term):
            return  # The leader's next message moves the commit index.
        replica.installing = index
        log.restart(index, term)
        self._dropped_to = index  # The journal starts anew there.
        replica.room.held_bytes = 0
        replica.out.install = (index, term)
        replica.applied = replica.commit = index
        replica.known_commit = max(replica.known_commit, index)
        if term > replica.term:
            replica.record_cause(Cause.HIGHER_TERM)
            self.roles.become_follower(term)
        else:
            self.roles.become_follower(replica.term, leader=replica.leader)
        self.timer.wait(replica.now_ms)

    def installed(self, given: SnapshotInstalled) -> None:
        """Finish an install: the snapshot is durable, and its configuration applies."""
        replica = self.replica
        replica.installing = 0
        replica.membership.restart(given.members)
        self.follower.skipped(given.index)
        self.timer.wait(replica.now_ms)
        self.follower.acknowledge_snapshot(given.index)
