"""The WAL of an open store: how much of it is checkpointed, and protection from other programs.

SQLite lets any connection of any program checkpoint (`PRAGMA wal_checkpoint`, or a commit after a
thousand frames). One without cksumvfs writes pages without their checksums into the file, which
the member then takes for damage. So the store holds a read transaction as of its last checkpoint:
no program can move newer frames, and none at all if that checkpoint moved everything. This blocks
no reader, no writer, and no restart of the WAL.
"""

import threading
from collections.abc import Callable, Generator
from contextlib import contextmanager, suppress
from typing import Final

import apsw

from net.store import connection

KEPT_BYTES: Final = 96 << 20
"""The WAL's file does not shrink below this size. Only a pin or a reader makes it longer."""
STEP_BYTES: Final = 4 << 20
"""The commit that shortens the file delays its turn, by about 2 ms for each MiB."""


def shortened(file_bytes: int) -> int:
    """Return the size to which the next restart of the WAL should cut its file."""
    # SQLite counts plain bytes, and an encrypted file is up to a hundredth longer.
    return max(KEPT_BYTES, file_bytes - file_bytes // 64 - STEP_BYTES)


def is_long(file_bytes: int) -> bool:
    """Whether the WAL's file is more than one step longer than it should be."""
    return shortened(file_bytes) > KEPT_BYTES


class Frames:
    """The frames that are not in the database file yet.

    Two threads write the numbers and one reads them: a number that is late by one commit delays a
    checkpoint by one flush.
    """

    __slots__ = ("_moved", "_recording", "_written")

    def __init__(self) -> None:
        self._written = 0
        self._moved = 0
        self._recording = threading.Lock()
        """So that what `correct` has read cannot replace the newer result of a checkpoint."""

    def committed(self, frames: int) -> None:
        """Record the frames in the WAL after a commit.

        If they are fewer than before, the WAL restarted.
        """
        before, self._written = self._written, frames
        if frames < before:
            self._moved = 0

    def correct(self, moved_frames: Callable[[], int | None]) -> None:
        """After a commit, take the number of moved frames from SQLite, if it tells.

        `committed` cannot see a restart by a commit that is as long as the whole WAL before it.
        """
        with self._recording:
            if (moved := moved_frames()) is not None:
                self._moved = moved

    def checkpointed(self, frames: int, moved: int) -> None:
        """Record how many frames a checkpoint found and moved."""
        with self._recording:
            if frames == moved == 0:
                self._written = 0
            self._moved = moved

    @property
    def written(self) -> int:
        """Number of frames in the WAL."""
        return self._written

    @property
    def unmoved_range(self) -> range:
        """Committed frames, from 0, that stay as they are until the next checkpoint."""
        # In this order: after a restart of the WAL, `committed` sets the other number first.
        moved = self._moved
        return range(moved, self._written)

    @property
    def unmoved(self) -> int:
        """Number of frames that a checkpoint would move."""
        return max(0, self._written - self._moved)


class Hold:
    """The read transaction that prevents checkpoints of other programs. One thread at a time."""

    __slots__ = ("_reader",)

    def __init__(self, path: str) -> None:
        self._reader = connection.reader(path)

    def renew(self) -> None:
        """Protect everything that is committed from now on."""
        self._release()
        # Busy: another program recovers or empties the WAL just now. The next checkpoint tries
        # again.
        with suppress(apsw.BusyError):
            self._reader.run("BEGIN")
            self._reader.run("SELECT count(*) FROM sqlite_schema")

    @contextmanager
    def moving(self, frames: Frames, truncate: bool) -> Generator[None]:
        """Allow a checkpoint of this member meanwhile. To truncate, the WAL must have no reader."""
        if truncate:
            self._release()
        else:
            self.renew()
        try:
            yield
        finally:
            if truncate or not frames.unmoved:
                # With the read transaction at its end, the WAL can restart.
                self.renew()

    def _release(self) -> None:
        if self._reader.in_transaction:
            self._reader.run("ROLLBACK")

    def close(self) -> None:
        """Close the connection; harmless twice."""
        self._reader.close()
