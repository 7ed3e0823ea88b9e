"""The flags of a full disk in release 0.1.1. The driver has `net.event_loop.disk_space`."""

from net.raft.replicator import DiskRoom, Replicator

AGAIN_MS = 500
"""Interval at which failed writes are repeated after the reserve was released."""


class FullDisk:
    """Whether the disk is full, and what was done about it."""

    __slots__ = (
        "_again_ms", "has_given_up", "is_full", "is_refusing", "is_reserve_gone", "was_full",
    )  # fmt: skip

    def __init__(self) -> None:
        self.is_full = False
        self.has_given_up = False
        """Whether the reserve was released because the disk is full.

        From then on this member writes again, and the cluster accepts only deletes.
        """
        self.is_reserve_gone = False
        """Whether the reserve was released, for a full disk or to start.

        It must be restored before the disk counts as having room.
        """
        self.is_refusing = False
        """Whether the engine was told that the disk takes no entries."""
        self._again_ms = 0
        self.was_full = False
        """Whether the state may be ahead of the journal, so that `may_store` must be asked."""

    def begin(self, *, refuses: bool) -> bool:
        """Note that the disk is full; return whether that is new.

        `refuses` is false if the write succeeded with the space of the reserve.
        """
        self.is_refusing = refuses
        if self.is_full:
            return False
        self.is_full = self.was_full = True
        return True

    def end(self) -> None:
        """Note that there is room again and that the reserve is restored."""
        self.is_full = self.has_given_up = self.is_refusing = self.is_reserve_gone = False

    def is_needed(self, engine: Replicator) -> bool:
        """Whether to release the reserve now. Returns true once per full disk."""
        if self.has_given_up or not self.is_refusing or not engine.needs_disk:
            return False
        self.has_given_up = self.is_reserve_gone = True
        return True

    def next_try(self, now_ms: int) -> DiskRoom | None:
        """Return the input that lets the engine write again; None if it is not time for that."""
        if not (self.has_given_up and self.is_refusing) or now_ms < self._again_ms:
            return None
        self._again_ms = now_ms + AGAIN_MS
        self.is_refusing = False
        return DiskRoom(writes=True)

    def may_store(self, applied_index: int, durable_index: int) -> bool:
        """Whether the store may be written: not while it would be ahead of the durable journal."""
        if applied_index > durable_index:
            return False
        self.was_full = self.is_full
        return True
