"""Journal batches that are written but not synced yet, in order.

At most one sync runs at a time.
"""

from collections import deque
from collections.abc import Callable

from net.event_loop.driver_io import Io

LONE_BYTES_MAX = 4_096
"""A batch up to this size suggests a single client, so that an inline sync delays few requests."""
BESIDE_READS_MS = 100
"""For so long after a read came during a write, no sync is inline: reads would wait for it."""


class PendingSyncs:
    """Batches that wait for an fsync. Owned by the driver."""

    __slots__ = ("_shared_until_ms", "_size_bytes", "appended", "is_syncing", "waiting")

    def __init__(self) -> None:
        self.waiting: deque[tuple[int, int, Callable[[], None] | None]] = deque()
        """(batch, the engine's sequence number or 0, callback for when it is durable)."""
        self._size_bytes = 0
        """Size of the batches that no sync was requested for yet."""
        self.appended = 0
        """The number of the newest batch."""
        self.is_syncing = False
        self._shared_until_ms = 0

    def add(
        self, sequence: int, then: Callable[[], None] | None = None, *, size_bytes: int = 0
    ) -> None:
        """Register the newest batch: the engine's write `sequence`, or one with a callback."""
        self.waiting.append((self.appended, sequence, then))
        self._size_bytes += size_bytes

    @property
    def is_lone(self) -> bool:
        """Whether one small batch waits, and no sync is under way."""
        return not self.is_syncing and len(self.waiting) == 1 and self._size_bytes <= LONE_BYTES_MAX

    def note_concurrent_read(self, now_ms: int) -> None:
        """Note a read that came while a write was not committed: there is more than one client."""
        self._shared_until_ms = now_ms + BESIDE_READS_MS

    def request_sync(self, io: Io, *, is_awaited: bool, now_ms: int = 0) -> None:
        """Ask the loop, through `io`, to sync all batches. `is_awaited` becomes `Io.is_awaited`."""
        io.is_lone = now_ms >= self._shared_until_ms and self.is_lone
        self.is_syncing = True
        io.sync = self.appended
        io.is_awaited = is_awaited
        self._size_bytes = 0

    def sequence_of(self, batch: int) -> int:
        """Return the engine's newest sequence number up to a batch; 0 for none."""
        newest = 0
        for number, sequence, _ in self.waiting:
            if number <= batch and sequence > newest:
                newest = sequence
        return newest

    def done(self, batch: int) -> list[tuple[int, Callable[[], None] | None]]:
        """Batches up to `batch` are durable: return (sequence, callback) of each."""
        self.is_syncing = False
        done: list[tuple[int, Callable[[], None] | None]] = []
        while self.waiting and self.waiting[0][0] <= batch:
            done.append(self.waiting.popleft()[1:])
        if not self.waiting:
            self._size_bytes = 0
        return done
