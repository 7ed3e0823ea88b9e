"""Pins the database file of an open store: it stays as it is, and is read as a snapshot.

After a checkpoint of the whole WAL the file alone holds one state, and only a further checkpoint
changes it. So the store makes none while it is pinned, and a read transaction keeps other programs
from making one. New commits stay in the WAL meanwhile. Before that takes too much room the store
ends the pin, whatever its reader does.

INV-PIN-UNCHANGED: every byte that a pin returns is of the state at its index.
"""

import threading
from collections.abc import Callable
from enum import Enum, auto
from typing import Final

from net.store.batch import Meta
from net.store.connection import Database

WAL_BYTES_MIN: Final = 256 << 20
WAL_SHARE: Final = 4
"""The WAL may grow by a quarter of the pinned file, or by `WAL_BYTES_MIN` if that is more."""
ATTEMPTS: Final = 8
"""An attempt fails if a commit falls between the read transaction and the checkpoint, which are
less than a millisecond apart. All fail while another reader holds an older state."""


class PinState(Enum):
    """A pin begins as HELD, and ends once, in one of the other states."""

    HELD = auto()
    OUTGROWN = auto()
    """The WAL reached its limit, or the disk had no room for it."""
    RELEASED = auto()
    """Its reader closed it, or the store is being replaced."""


class Pin:
    """The pinned file, for reading in any thread. Made by `Store.pin`."""

    __slots__ = ("_closing", "_read", "_size_bytes", "_transaction", "facts", "path", "state")

    def __init__(
        self,
        path: str,
        facts: Meta,
        size_bytes: int,
        transaction: Database | None,
        read: Callable[["Pin", int, int], bytes],
    ) -> None:
        """`transaction` reads this state; None under a simulated VFS, which has one connection."""
        self.path = path
        self.facts = facts
        self.state = PinState.HELD
        self._size_bytes = size_bytes
        self._transaction = transaction
        self._read = read
        self._closing = threading.Lock()
        """The store and the reader may close it at once, in two threads."""

    def size_bytes(self) -> int:
        """Return the size of the database."""
        return self._size_bytes

    def read(self, offset: int, size_bytes: int) -> bytes:
        """Return bytes of checked pages. Raises StoreDamaged, and StoreClosed once it has ended."""
        return self._read(self, offset, min(size_bytes, self._size_bytes - offset))

    def has_room_for(self, wal_bytes: int, free_bytes: int) -> bool:
        """Whether the WAL may stay so long.

        Its checkpoint can need as much room again, and must leave room for further writes: a WAL
        that cannot be moved keeps the disk full.
        """
        return wal_bytes <= min(max(WAL_BYTES_MIN, self._size_bytes // WAL_SHARE), free_bytes // 2)

    def end(self, state: PinState) -> None:
        """Refuse further reads, and so allow checkpoints. Only the first call has an effect."""
        if self.state is PinState.HELD:
            self.state = state

    def close(self) -> None:
        """End it and its read transaction; harmless twice."""
        self.end(PinState.RELEASED)
        if self._transaction is not None:
            with self._closing:
                self._transaction.close()
