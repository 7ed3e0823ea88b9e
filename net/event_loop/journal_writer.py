"""Appends the engine's writes and the switches of the store to the journal, as numbered batches.

It never syncs: `net.event_loop.pending_syncs` lists the batches that wait for that. A batch that
finds no room is not written at all, and `net.event_loop.disk_space` is told.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress

from core.model.ids import Index, MemberId, Term
from net.disk import DiskFull
from net.event_loop.disk_space import DiskSpace
from net.event_loop.driver_io import Job, Staged
from net.event_loop.pending_syncs import PendingSyncs
from net.faultpoint import faultpoint
from net.journal import PACK as PACK_FRAME, Frame, HardState, Journal, SnapshotMark, StoreSwitch
from net.observe.metrics import Metrics
from net.raft.replicator import Persist

SEAL_AFTER_MS = 1_000
"""A journal that gets no batch for so long is sealed."""
_FRAME_BYTES = 32
"""The approximate size of a frame without its payload."""


class JournalWriter:
    """The only writer of a running member's journal. Owned by the driver."""

    def __init__(
        self, journal: Journal, space: DiskSpace, metrics: Metrics, clock_us: Callable[[], int]
    ) -> None:
        self.syncs = PendingSyncs()
        self.clock_us = clock_us
        self._journal = journal
        self._space = space
        self._metrics = metrics
        self._is_preparing = False
        self._idle_since = 0, 0
        """The newest batch that `seal_if_idle` has seen, and when it first saw it, in ms."""

    def append_batch(self, persist: Persist, refused: int) -> bool:
        """Carry out one write of the engine; return False if the disk has no room for it.

        `refused` is not 0 if an earlier write of the same step was refused: then this one is too.
        """
        frames: list[Frame] = []
        size_bytes = 0
        if persist.hard_state is not None:
            term, vote, commit = persist.hard_state
            frames.append(HardState(Term(term), MemberId(vote), Index(commit)).frame())
            size_bytes = len(frames[0].payload) + _FRAME_BYTES
        if persist.truncate_from is not None:
            self._journal.truncate_from(Index(persist.truncate_from))
        for entry in persist.append:
            frames.append(Frame(PACK_FRAME, Term(entry.term), Index(entry.index), entry.payload))
            size_bytes += len(entry.payload) + _FRAME_BYTES
        if persist.drop_to is not None:
            self._journal.drop_to(Index(persist.drop_to))
        if not persist.sequence:
            return True
        if refused or not self._append(frames):
            return False
        self._metrics.wal_write_bytes += size_bytes
        self.syncs.add(persist.sequence, size_bytes=size_bytes)
        return True

    def append_switch(self, generation: int, index: int, then: Callable[[], None]) -> bool:
        """Write the frame that makes another store generation the valid one; False: disk full.

        `then` runs in the turn that learns that the frame is durable.
        """
        return self._append_then([StoreSwitch(generation, Index(index)).frame()], then)

    def append_install(self, staged: Staged, then: Callable[[], None]) -> bool:
        """Like `append_switch`, for a received snapshot: the log continues after its index."""
        index = Index(staged.index)
        mark = SnapshotMark(index, Term(staged.term), b"")
        return self._append_then(
            [mark.frame(), StoreSwitch(staged.generation, index).frame()], then
        )

    def seal_if_idle(self, now_ms: int) -> None:
        """Record in an idle journal that its last batch is synced, as a next batch would.

        Nothing waits for the seal, so the kernel's writeback or the next sync makes it durable.
        """
        batch, since_ms = self._idle_since
        if batch != self.syncs.appended:
            self._idle_since = self.syncs.appended, now_ms
        elif batch and now_ms - since_ms >= SEAL_AFTER_MS and not self._space.is_full:
            self._idle_since = batch, now_ms
            with suppress(DiskFull):  # The next batch reports it.
                self._journal.seal()

    def begin_preparing(self) -> Job | None:
        """Return the job that prepares the journal's next segment; None while one runs."""
        if self._is_preparing:
            return None
        self._is_preparing = True
        return Job("prepare", self._journal.prepare_next)

    def end_preparing(self) -> None:
        """Note that the job of `begin_preparing` has ended."""
        self._is_preparing = False

    def _append_then(self, frames: Sequence[Frame], then: Callable[[], None]) -> bool:
        if not self._append(frames):
            return False
        self.syncs.add(0, then)
        return True

    def _append(self, frames: Sequence[Frame]) -> bool:
        try:
            began_us = self.clock_us()
            faultpoint("persist.before")
            self._journal.append(frames)
            faultpoint("persist.after")
            self._metrics.wal_write_us.observe(self.clock_us() - began_us)
        except DiskFull:
            self._space.write_refused()
            return False
        self.syncs.appended += 1
        return True
