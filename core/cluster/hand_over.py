"""A leader whose disk is full hands leadership to a voter that has space."""

from core.cluster.pending_change import MembershipQueue
from core.events.effects import TransferLeadership
from core.events.inputs import DiskRoom
from core.mvcc.state import State

HAND_OVER_AGAIN_MS = 1_000


class HandOver:
    """Whether this member's disk has room, and when to try the next transfer if it has none."""

    def __init__(self, membership: MembershipQueue) -> None:
        self.has_room = True
        self._due_ms = 0
        self._membership = membership

    def on_disk_room(self, given: DiskRoom) -> None:
        """Record that the disk became full, or has room again."""
        self.has_room = given.has_room
        self._due_ms = self._membership.now_ms

    def transfers(self, state: State, now_ms: int) -> list[TransferLeadership]:
        """Return the transfer that a leader should try now; none unless a majority has room."""
        if self.has_room or now_ms < self._due_ms:
            return []
        if not (successor := self._membership.successor_with_room(state)):
            return []
        self._due_ms = now_ms + HAND_OVER_AGAIN_MS
        return [TransferLeadership(successor)]
