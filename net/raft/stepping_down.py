"""A leader whose disk hangs steps down, once it has seen that its followers' disks still write.

It applies only what is durable on its own disk, so it answers no read and renews no lease. But the
followers' disks may have stopped a moment after its own, as on a shared volume, and then no
election could complete. So it first appends empty entries, one after the other. It steps down once
the followers have committed `TRIAL_ENTRIES` of them while its own disk has completed nothing.
"""

from attrs import define

from net.raft.messages import TimeoutNow
from net.raft.replica import Replica
from net.raft.roles.leader import Leader

TRIAL_ENTRIES = 2
"""When a shared volume returns, the followers may complete one sync just before the leader does."""


@define
class SteppingDown:
    """The empty entries by which a leader tests whether its followers still write."""

    replica: Replica
    leader: Leader
    _since: tuple[int, int] = (0, 0)
    """Term and durable index at the first of them."""
    _trials: int = 0
    _trial_index: int = 0

    def is_due(self) -> bool:
        """Whether to step down now; else append the next empty entry, if it is time for one."""
        replica = self.replica
        since = (replica.term, replica.log.durable)
        if since != self._since:
            self._since, self._trials, self._trial_index = since, 0, 0
        if self.leader.held_by_followers() < self._trial_index:
            return False
        if self._trials >= TRIAL_ENTRIES:
            return True
        self._trials += 1
        self._trial_index = self.leader.propose(0, b"")
        return False

    def name_successor(self) -> None:
        """Send TimeoutNow to the voter with the longest log; it follows the entries sent to it."""
        replica = self.replica
        voters = [
            each
            for each in self.leader.replication_targets()
            if replica.membership.votes(each.number)
        ]
        if voters:
            successor = max(voters, key=lambda each: (each.match, each.heard_ms))
            replica.send(successor.number, TimeoutNow(replica.term))
