"""A member with a full disk: what it holds in memory, and whether the others commit without it.

While the disk has no room, entries stay in memory and are not acknowledged. The member is not
needed as long as the others commit. Entries also pile up in memory behind a sync that hangs.
"""

from attrs import define, field

from net.raft.replicator import DiskState

HELD_BYTES_MAX = 16 << 20
"""Limit of the entries that are held in memory alone.

Once the member is needed after all, journal and store write them twice over, out of a reserve of
64 MiB.
"""
MESSAGE_BYTES = 256
"""About what a follower keeps for each message behind a hanging sync: its answer may wait too."""
NEEDED_ELECTIONS = 3
"""Election timeouts without progress after which the member's disk is needed; a restart of another
member takes less."""


@define
class Room:
    """Disk space of one member.

    `is_held`: no entries are written, and no vote is given. A new term is still written.
    """

    is_held: bool = False
    is_lacking: bool = False
    """Whether the disk itself is full; what is still written goes into the reserve's space."""
    held_bytes: int = 0
    """Approximate size of the entries that are in memory alone."""
    _commit: int = 0
    _moved_ms: int = 0
    """When an entry was last committed, or none was waiting to be."""
    disk: DiskState = field(default=DiskState.KEEPS_UP, init=False)
    is_limited: bool = field(default=False, init=False)
    """Whether the disk is full or left behind, so that a follower must ask `takes`."""
    _piled: tuple[int, int] = field(default=(0, 0), init=False)
    """(durable index, bytes received while that has not moved)."""

    def lose(self, now_ms: int, held_bytes: int) -> None:
        """Note that the disk refused entries of this size, or will."""
        if not self.is_held:
            self._commit, self._moved_ms = 0, now_ms
        self.is_held = self.is_lacking = self.is_limited = True
        self.held_bytes = held_bytes

    def regain(self, *, is_free: bool) -> None:
        """Note that the disk takes entries: it has free space, or the reserve was released."""
        self.is_held, self.is_lacking = False, not is_free
        self.held_bytes = 0
        self.set_disk(self.disk)

    def set_disk(self, disk: DiskState) -> None:
        """Note whether the disk makes writes durable in time."""
        self.disk = disk
        self.is_limited = self.is_held or disk is DiskState.LEFT_BEHIND

    def takes(self, size_bytes: int, *, durable: int) -> bool:
        """Whether memory has room for a leader's message with entries of this size."""
        if self.is_held:
            return not self.is_full
        piled_bytes = self._piled[1] if self._piled[0] == durable else 0
        self._piled = durable, piled_bytes + size_bytes + MESSAGE_BYTES
        return piled_bytes < HELD_BYTES_MAX

    def saw(self, now_ms: int, *, last_index: int, commit: int) -> None:
        """Record the leader's last index and commit index, to notice progress."""
        if commit > self._commit or last_index <= commit:
            self._moved_ms = now_ms
        self._commit = max(self._commit, commit)

    @property
    def is_full(self) -> bool:
        """Whether memory takes no more entries either."""
        return self.held_bytes >= HELD_BYTES_MAX

    def is_stuck(self, now_ms: int, election_ms: int) -> bool:
        """Whether entries waited, and none was committed, for `NEEDED_ELECTIONS` timeouts."""
        return self.is_held and now_ms - self._moved_ms >= NEEDED_ELECTIONS * election_ms
