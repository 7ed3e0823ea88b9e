"""Makes a received snapshot a store generation that is not in use yet.

Everything here runs in the helper thread, one job after the other; only the running job uses the
shared `Part`. A snapshot that is incomplete, of another cluster or inconsistent is refused before
it becomes a generation. It is checked while it arrives, and its state is loaded here in slices, so
that installing it does not delay a turn. The device writes a large one during both.
"""

import hashlib
from collections.abc import Callable, Sequence
from contextlib import closing

from attrs import define

from core.model.incremental import Steps
from core.mvcc.state import State
from net.disk import Disk, DiskFull, File
from net.peers.limits import SYNC_BYTES, WRITEBACK_BYTES_MIN
from net.peers.packing import checksum_of, unpacked
from net.peers.stream import Chunk, PackedChunk
from net.store import files
from net.store.errors import StoreError
from net.store.installing import install
from net.store.seal import SECTOR_SIZE, TRAILER_SIZE
from net.store.store import Store, retire
from net.store.writeback import Writeback

_WAIT_S = 0.01

Load = Callable[[Store], Steps[tuple[State, list[int]]]]
"""Reads a store's rows: returns the state, and the rows to delete. Raises StoreError."""


class Part:
    """The file in which a snapshot is received; `size_bytes` includes the hash at its end.

    The next start deletes a file with this name.
    """

    __slots__ = (
        "_digest",
        "_file",
        "_hashed",
        "_unsynced",
        "_writeback",
        "_written",
        "disk",
        "path",
        "size_bytes",
        "waits_for_disk",
    )

    def __init__(self, disk: Disk, path: str, size_bytes: int) -> None:
        self.disk = disk
        self.path = path
        self.size_bytes = size_bytes
        self.waits_for_disk = False
        """Whether all is loaded, and only the disk is not done: further slices are no progress."""
        self._file: File | None = None
        self._writeback: Writeback | None = None
        self._written = 0
        self._unsynced = 0
        self._hashed = hashlib.sha256()
        self._digest = b""
        """The SHA-256 that the sender appended."""

    def take(self, chunks: Sequence[Chunk | PackedChunk]) -> None:
        """Write the next chunks, all of one form. Raises StoreDamaged for a packed one."""
        for chunk in chunks:
            if isinstance(chunk, Chunk):
                self.write(chunk.offset, chunk.data)
            elif self._append(chunk.offset, unpacked(chunk)):
                self._hashed.update(checksum_of(chunk.frame))

    def write(self, offset: int, data: bytes) -> None:
        """Write the next chunk of the plain form."""
        self._hashed.update(self._append(offset, data))

    def _append(self, offset: int, data: bytes) -> memoryview:
        """Write the next bytes; return those of them that belong to the database."""
        assert offset == self._written, "INV-SNAPSHOT-CONTIGUOUS"
        if self._file is None:
            self._file = self.disk.create(self.path)
            if self.size_bytes >= WRITEBACK_BYTES_MIN:
                self._writeback = Writeback.begin(self.disk, self.path)
        content = memoryview(data)[: max(0, self.size_bytes - TRAILER_SIZE - offset)]
        if content:
            self._file.write(offset, content)
        self._digest += data[len(content) :]
        self._written += len(data)
        self._unsynced += len(data)
        if self._unsynced >= SYNC_BYTES:
            if self._writeback is None or not self._writeback.follow():
                self._file.datasync()
            self._unsynced = 0
        return content

    def verify(self) -> None:
        """Raise StoreError unless the file is what was sent."""
        assert self._written == self.size_bytes, "INV-SNAPSHOT-CONTIGUOUS"
        if self.size_bytes % SECTOR_SIZE != TRAILER_SIZE:
            raise StoreError(f"incomplete snapshot of {self.size_bytes} bytes")
        if self._digest != self._hashed.digest():
            raise StoreError(
                f"damaged during transfer: it states SHA-256 {self._digest.hex()}, "
                f"its content has {self._hashed.hexdigest()}"
            )

    def written_out(self) -> Steps[None]:
        """Wait, in slices, until `finish` has little left to write."""
        while self._writeback is not None and not self._writeback.has_caught_up(_WAIT_S):
            self.waits_for_disk = True
            yield

    def finish(self) -> None:
        """Make the file durable and close it. Raises StoreError if it is not what was sent."""
        assert self._file is not None, "INV-SNAPSHOT-CONTIGUOUS"
        self.verify()
        self._file.datasync()
        self.close()

    def close(self) -> None:
        """Close the file."""
        if self._writeback is not None:
            self._writeback.close()
            self._writeback = None
        if self._file is not None:
            self._file.close()
            self._file = None

    def discard(self) -> None:
        """Close and delete the file."""
        self.close()
        files.sweep(self.disk, self.path)


@define(eq=False, repr=False)
class Loaded:
    """A store generation made of a snapshot, opened, with its state and the rows to delete."""

    generation: int
    store: Store
    state: State
    dead: list[int]


@define(eq=False, repr=False)
class Stager:
    """Creates store generations in one member's directory."""

    disk: Disk
    directory: str
    vfs: str | None
    cluster_id: int
    member_id: int
    load: Load
    incarnation: int = 0
    """The incarnation of this member's directory, which a received store gets."""
    protection: str = ""
    """Likewise the note on its listeners: those of the sender may differ."""

    def staging(self, part: Part) -> Steps[Loaded | str]:
        """Load a complete part and make it a durable generation, or return why it is refused.

        If it is refused, or the disk is full, nothing of it is left.
        """
        try:
            part.verify()
            with closing(Store.open_received(self.disk, part.path, vfs=self.vfs)) as received:
                if received.meta.cluster_id != self.cluster_id:
                    raise StoreError(f"it belongs to cluster {received.meta.cluster_id:x}")
                yield
                state, dead = yield from self.load(received)
            yield from part.written_out()
            part.finish()
            store = self._installed(part)
        except (StoreError, DiskFull) as error:
            part.discard()
            return str(error)
        return Loaded(store.generation, store, state, dead)

    def _installed(self, part: Part) -> Store:
        disk, directory, vfs = self.disk, self.directory, self.vfs
        generation = max(files.generations(disk, directory)) + 1
        try:
            install(
                disk,
                part.path,
                directory,
                generation=generation,
                member_id=self.member_id,
                vfs=vfs,
                incarnation=self.incarnation,
                protection=self.protection,
            )
            return Store.open(disk, directory, generation=generation, vfs=vfs, alone=False)
        except (StoreError, DiskFull):
            retire(disk, directory, generation)
            raise

    def retire(self, loaded: Loaded) -> None:
        """Close and delete a generation that is not in use."""
        loaded.store.close()
        retire(self.disk, self.directory, loaded.generation)
