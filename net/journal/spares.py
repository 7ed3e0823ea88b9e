"""Prepares segment files before they are needed: writes filler over dropped ones, or into new ones.

A file gets the name of a segment only when its filler is durable, and is handed out when that name
is, so using it costs one fdatasync and no metadata update. Dropped segments are removed in order,
oldest first, each durably before the next: a crash can bring back only the newest of them, and
leaves no gap. All work is in bounded slices (`step`), in any thread.
"""

from collections import deque
from contextlib import suppress
from threading import Lock

from net.disk import Disk, DiskFull, File
from net.journal import filler
from net.journal.scan import segment_path

_SLICE_BYTES = 1 << 20
_WRITE_BYTES = 4096
"""Size of one write to a new file. The kernel caches a file in blocks of the size of the write that
created them, and later counts a whole block as written for each small write that is synced."""
_READY = 1
"""Segments kept ready. One is enough: writing a segment takes longer than preparing one."""
_RECYCLED_MAX = 3
"""Segments kept ready if their files exist. A full log drops two at once, while one is ready, and
overwriting a file costs less than creating one."""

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
        self._filling_path = f"{directory}/segment{FILLING_SUFFIX}"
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
        return bool(self._dropped) or self._wants_filling

    @property
    def _wants_filling(self) -> bool:
        is_due = len(self._ready) < _READY or self._filling is not None
        return is_due and not self._starved and not self.is_sparing

    def adopt(self, number: int) -> None:
        """Take over a prepared segment that holds only filler."""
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
                if self._dropped and self._filling is None:
                    self._recycle(keep=self._is_reusable())
                else:
                    self._fill()
            return self._ready.popleft()

    def recycle_all(self) -> None:
        """Delete all segments that were given back, now: writing filler would take too long."""
        with self._lock:
            self._delete_unprepared()

    def delete_all(self) -> None:
        """Delete all prepared and dropped segments."""
        with self._lock:
            while self._ready:
                number, file = self._ready.popleft()
                file.close()
                self._dropped.append(number)
            self._delete_unprepared()

    def erase_keys(self) -> None:
        """Leave no unused file with the key of a dropped segment. Prepared ones have none."""
        self.recycle_all()

    def close(self) -> None:
        with self._lock:
            while self._ready:
                self._ready.popleft()[1].close()
            if self._filling is not None:
                self._filling.close()
                self._filling = None

    def _step(self) -> None:
        if self._dropped and (self.is_sparing or not self._is_reusable()):
            self._recycle(keep=False)
        elif self._dropped or self._wants_filling:
            if self._dropped and self._filling is None:
                self._recycle(keep=True)
            self._fill()

    def _is_reusable(self) -> bool:
        """Whether the oldest dropped segment is needed, and has the right size."""
        size_bytes = self._disk.size_bytes(segment_path(self._directory, self._dropped[0]))
        count = len(self._ready) + len(self._dropped) + (self._filling is not None)
        return size_bytes == self.segment_bytes and count <= _RECYCLED_MAX

    def _recycle(self, *, keep: bool) -> None:
        """Make the oldest dropped segment the file that is filled next, or delete it."""
        path = segment_path(self._directory, self._dropped[0])
        if keep:
            self._disk.rename(path, self._filling_path)
        else:
            self._disk.unlink(path)
        self._disk.sync_directory(self._directory)
        if keep:
            self._filling, self._filled_bytes = self._disk.open(self._filling_path), 0
        self._dropped.popleft()

    def _delete_unprepared(self) -> None:
        self._delete_filling()
        while self._dropped:
            self._recycle(keep=False)

    def _delete_filling(self) -> None:
        if self._filling is not None:
            self._filling.close()
            self._filling = None
            self._disk.unlink(self._filling_path)
            self._disk.sync_directory(self._directory)

    def _fill(self) -> None:
        """Write one slice of filler, synced: many dirty pages would delay the log's fdatasync."""
        if self._filling is None:
            self._filling, self._filled_bytes = self._disk.create(self._filling_path), 0
        file, goal_bytes = self._filling, self.segment_bytes
        size_bytes = file.size_bytes()
        if self.is_sparing:
            goal_bytes = min(goal_bytes, max(size_bytes, SPARING_SEGMENT_BYTES))
        end = min(self._filled_bytes + _SLICE_BYTES, goal_bytes)
        write_bytes = _SLICE_BYTES if end <= size_bytes else _WRITE_BYTES
        try:
            filler.fill(file, self._filled_bytes, end, write_bytes)
        except DiskFull:
            self._starved = True
            self._delete_filling()
            raise
        self._filled_bytes = end
        if end == goal_bytes:
            file.close()
            self._filling = None
            number = self._new_number()
            self._disk.rename(self._filling_path, segment_path(self._directory, number))
            self._disk.sync_directory(self._directory)
            self._ready.append((number, self._disk.open(segment_path(self._directory, number))))

    def _new_number(self) -> int:
        number = self._next_number
        self._next_number += 1
        return number
