"""A leader hands leadership to another voter if its disk is full, or if it is to avoid leading."""

from core.cluster.pending_change import MembershipQueue
from core.events.effects import TransferLeadership
from core.events.inputs import DiskRoom
from core.mvcc.state import State

HAND_OVER_AGAIN_MS = 1_000
AVOID_AGAIN_MS_MAX = 600_000
"""Voters that all avoid leading pass it on ever more seldom, down to once each in this time."""


class HandOver:
    """Whether this member should lead, and when to try the next transfer if it should not."""

    def __init__(self, membership: MembershipQueue, *, avoids_leading: bool = False) -> None:
        self.has_room = True
        self._due_ms = 0
        self._membership = membership
        self._avoids_leading = avoids_leading
        self._attempts = 0
        """Recent transfers of a member that avoids leading."""
        self._previous = 0
        """The member that led before this one, until the first transfer; 0 for none."""
        self._elected_ms = 0

    def followed(self, leader: int) -> None:
        """Record that another member leads."""
        self._previous = leader

    def elected(self, now_ms: int) -> None:
        """Record that this member leads."""
        self._elected_ms = now_ms

    def on_disk_room(self, given: DiskRoom) -> None:
        """Record that the disk became full, or has room again."""
        self.has_room = given.has_room
        self._due_ms = self._membership.now_ms

    def transfers(self, state: State, now_ms: int) -> list[TransferLeadership]:
        """Return the transfer that a leader should try now, if any."""
        if now_ms < self._due_ms:
            return []
        if not self.has_room:
            return self._for_room(state, now_ms)
        return self._to_avoid(state, now_ms) if self._avoids_leading else []

    def _for_room(self, state: State, now_ms: int) -> list[TransferLeadership]:
        """There is none unless a majority has room."""
        if not (successor := self._membership.successor_with_room(state)):
            return []
        self._due_ms = now_ms + HAND_OVER_AGAIN_MS
        return [TransferLeadership(successor)]

    def _to_avoid(self, state: State, now_ms: int) -> list[TransferLeadership]:
        """Each attempt goes to the next voter: the last one may have handed leadership back."""
        if not (able := self._candidates(state, now_ms)):
            return []
        if now_ms > self._due_ms + 2 * len(able) * self._pause_ms():
            self._attempts = 0
        successor = able[self._attempts % len(able)]
        self._due_ms = now_ms + self._pause_ms()
        self._attempts += 1
        self._previous = 0
        return [TransferLeadership(successor)]

    def _candidates(self, state: State, now_ms: int) -> list[int]:
        """Return the voters in sync; the previous leader only if no other catches up in time.

        It may have handed leadership over because it stops, and is still connected meanwhile.
        """
        able = self._membership.voters_in_sync(state)
        others = [each for each in able if each != self._previous]
        return others if others or now_ms < self._elected_ms + HAND_OVER_AGAIN_MS else able

    def _pause_ms(self) -> int:
        return min(HAND_OVER_AGAIN_MS << min(self._attempts, 10), AVOID_AGAIN_MS_MAX)
