"""A member with a full disk: what it holds in memory, and whether the others commit without it.

While the disk has no room, entries stay in memory and are not acknowledged. The member is not
needed as long as the others commit. Entries also pile up in memory behind a sync that hangs.
"""

from attrs import define, field

from net.raft.replicator import DiskState
from net.raft.states import (
    FREE,
    HELD_IN_MEMORY,
    ON_RESERVE,
    SPACE_TRANSITIONS,
    Space,
    check_transition,
)

HELD_BYTES_MAX = 16 << 20
"""Limit of the entries that are held in memory alone.

If the member's disk is needed after all, both journal and store write them
into a reserve of 64 MiB.
"""
MESSAGE_BYTES = 256
"""Approximate memory of a response that waits for a hanging sync."""
NEEDED_ELECTIONS = 3
"""Election timeouts without progress after which the member's disk is needed; a restart of another
member takes less."""
_KEEPS_UP = DiskState.KEEPS_UP


@define
class Room:
    """Disk space of one member, and the entries that wait in memory for its disk."""

    _starts_held: bool = field(default=False, alias="is_held", repr=False, eq=False)
    _starts_lacking: bool = field(default=False, alias="is_lacking", repr=False, eq=False)
    held_bytes: int = 0
    """Approximate size of the entries that are in memory alone."""
    _commit: int = 0
    _moved_ms: int = 0
    """When an entry was last committed, or none was waiting to be."""
    space: Space = field(init=False)
    """The first two fields only choose its first value, as the constructor of 0.1.1 did."""
    disk: DiskState = field(default=DiskState.KEEPS_UP, init=False)
    _piled: tuple[int, int] = field(default=(0, 0), init=False)
    """(durable index, bytes received while that has not moved)."""

    def __attrs_post_init__(self) -> None:
        written = ON_RESERVE if self._starts_lacking else FREE
        self.space = HELD_IN_MEMORY if self._starts_held else written

    @property
    def is_held(self) -> bool:
        """Whether new entries stay in memory."""
        return self.space is HELD_IN_MEMORY

    @is_held.setter
    def is_held(self, value: bool) -> None:  # For programs of release 0.1.1.
        if value or self.is_held:
            self.space = HELD_IN_MEMORY if value else ON_RESERVE

    @property
    def is_limited(self) -> bool:
        """Whether the disk is full or hangs, so that a follower must check `takes` first."""
        return self.space is HELD_IN_MEMORY or (self.disk is not _KEEPS_UP and self.disk.is_behind)

    def lose(self, now_ms: int, held_bytes: int) -> None:
        """Note that the disk is full, with entries of this size that are in memory alone."""
        if not self.is_held:
            self._commit, self._moved_ms = 0, now_ms
        self.space = check_transition(SPACE_TRANSITIONS, self.space, HELD_IN_MEMORY)
        self.held_bytes = held_bytes

    def regain(self, *, is_free: bool) -> None:
        """Note that the disk takes entries: it has free space, or the reserve was released."""
        self.space = check_transition(
            SPACE_TRANSITIONS, self.space, FREE if is_free else ON_RESERVE
        )
        self.held_bytes = 0

    def set_disk(self, disk: DiskState) -> None:
        """Note whether the disk makes writes durable in time."""
        self.disk = disk
        if disk is DiskState.KEEPS_UP:
            self._piled = 0, 0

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
