"""Prepares segment files before they are needed: recycles dropped ones, or writes zeros.

A segment is handed out only when its name is durable and its blocks are written, so using it costs
one fdatasync and no metadata update. Dropped segments are removed in order, oldest first, each
durably before the next: a crash can bring back only the newest of them, and leaves no gap. All
work is in bounded slices (`step`), in any thread.
"""

from collections import deque
from contextlib import suppress
from threading import Lock

from net.disk import Disk, DiskFull, File
from net.journal.layout import HEADER_BYTES
from net.journal.scan import segment_path

_SLICE_BYTES = 1 << 20
_WRITE_BYTES = 4096
"""Size of one write of zeros. The kernel caches a file in blocks of the size of the write that
created them, and later counts a whole block as written for each small write that is synced."""
_READY = 1
"""Segments kept ready. One is enough: writing a segment takes longer than preparing one."""
_RECYCLED_MAX = 3
"""Segments kept ready if they need no zeros. A full log drops two at once, while one is ready: if
those were deleted, every byte of the journal would be written twice."""

FILLING_SUFFIX = ".new"
SPARING_SEGMENT_BYTES = 4 << 20
"""Size of a segment that is created while the disk is full: it uses the reserve's space."""


class Spares:
    """Owns all segment files that are not part of the log, and the numbering."""

    def __init__(self, disk: Disk, directory: str, *, segment_bytes: int, next_number: int) -> None:
        self._disk = disk
        self._directory = directory
        self.segment_bytes = segment_bytes
        self._next_number = next_number
        self._ready: deque[tuple[int, File]] = deque()
        self._dropped: deque[int] = deque()
        self._filling: File | None = None
        self._filled_bytes = 0
        self._starved = False
        """The disk was full: preparing waits until a segment is given back or needed at once."""
        self.is_sparing = False
        """While the disk is full: prepare no segments, delete dropped ones, and create small ones
        if needed at once. Else one segment would use up the reserve's space."""
        self._lock = Lock()

    @property
    def wants_step(self) -> bool:
        """Return whether there is a segment to prepare or to delete."""
        if self._dropped:
            return True
        return len(self._ready) < _READY and self._wants_filling

    @property
    def _wants_filling(self) -> bool:
        return len(self._ready) < _READY and not self._starved and not self.is_sparing

    def adopt(self, number: int) -> None:
        """Take over a prepared segment that was never written."""
        path = segment_path(self._directory, number)
        if self._disk.size_bytes(path) == self.segment_bytes:
            self._ready.append((number, self._disk.open(path)))
        else:
            self._dropped.append(number)

    def give_back(self, number: int) -> None:
        """Take over a closed segment that the log does not need any more."""
        self._starved = False
        self._dropped.append(number)

    def step(self) -> bool:
        """Do one bounded slice of work, if the disk has room; return whether there is more."""
        with self._lock, suppress(DiskFull):
            self._step()
        return self.wants_step

    def take(self) -> tuple[int, File]:
        """Return number and file of the next segment; prepare one now if none is ready.

        Raises DiskFull without disk space, and then leaves no file.
        """
        with self._lock:
            self._starved = False
            while not self._ready:
                if self._dropped:
                    self._recycle(self._dropped[0], keep=True)
                    self._dropped.popleft()
                else:
                    self._fill()
            return self._ready.popleft()

    def recycle_all(self) -> None:
        """Recycle or delete all segments that were given back, now."""
        with self._lock:
            while self._dropped:
                self._recycle(self._dropped[0], keep=not self.is_sparing)
                self._dropped.popleft()

    def delete_all(self) -> None:
        """Delete all prepared and dropped segments: they still hold what was written to them."""
        with self._lock:
            while self._ready:
                number, file = self._ready.popleft()
                file.close()
                self._dropped.append(number)
            while self._dropped:
                self._recycle(self._dropped[0], keep=False)
                self._dropped.popleft()

    def erase_keys(self) -> None:
        """Overwrite the headers of recycled segments: no key opens their old content then."""
        self.recycle_all()
        with self._lock:
            for _, file in self._ready:
                file.write(0, bytes(HEADER_BYTES))
                file.datasync()

    def close(self) -> None:
        with self._lock:
            while self._ready:
                self._ready.popleft()[1].close()
            if self._filling is not None:
                self._filling.close()
                self._filling = None

    def _step(self) -> None:
        if self._dropped:
            self._recycle(self._dropped[0], keep=not self.is_sparing)
            self._dropped.popleft()
        elif self._wants_filling:
            self._fill()

    def _recycle(self, number: int, *, keep: bool) -> None:
        """Give the file a new number, so that its old content does not verify, or delete it."""
        path = segment_path(self._directory, number)
        fits = self._disk.size_bytes(path) == self.segment_bytes
        if not keep or not fits or len(self._ready) >= _RECYCLED_MAX:
            self._disk.unlink(path)
            self._disk.sync_directory(self._directory)
            return
        renewed = self._new_number()
        self._disk.rename(path, segment_path(self._directory, renewed))
        self._disk.sync_directory(self._directory)
        self._ready.append((renewed, self._disk.open(segment_path(self._directory, renewed))))

    def _fill(self) -> None:
        """Write one slice of zeros, synced: many dirty pages would delay the log's fdatasync."""
        path = f"{self._directory}/segment{FILLING_SUFFIX}"
        if self._filling is None:
            self._filling = self._disk.create(path)
            self._filled_bytes = 0
        goal_bytes = self.segment_bytes
        if self.is_sparing:
            goal_bytes = min(goal_bytes, max(self._filled_bytes, SPARING_SEGMENT_BYTES))
        slice_bytes = min(_SLICE_BYTES, goal_bytes - self._filled_bytes)
        try:
            end = self._filled_bytes + slice_bytes
            for offset in range(self._filled_bytes, end, _WRITE_BYTES):
                self._filling.write(offset, bytes(min(_WRITE_BYTES, end - offset)))
        except DiskFull:
            self._filling.close()
            self._filling = None
            self._starved = True
            self._disk.unlink(path)
            raise
        self._filling.datasync()
        self._filled_bytes += slice_bytes
        if self._filled_bytes >= goal_bytes:
            self._filling.close()
            self._filling = None
            number = self._new_number()
            self._disk.rename(path, segment_path(self._directory, number))
            self._disk.sync_directory(self._directory)
            self._ready.append((number, self._disk.open(segment_path(self._directory, number))))

    def _new_number(self) -> int:
        number = self._next_number
        self._next_number += 1
        return number
