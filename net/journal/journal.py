"""The journal: Raft's log and hard state, in the order in which they were written.

One owner appends, truncates and drops; `sync` and `prepare_next` may run at the same time, each in
one thread. Bytes are durable once `sync` has returned a position at or after them
(INV-REPLY-AFTER-PERSIST depends on that). After any disk error but `DiskFull` the journal refuses
all calls, and the member recovers by opening it again.

Known limit: if a disk takes back a synced write of the last batches, so that their filler is there
again, that looks like a torn tail until a later batch, seal or opening records them as synced.

    | call          | runs in  | blocks for                                      |
    |---------------|----------|-------------------------------------------------|
    | append        | owner    | one pwrite into blocks that were written before |
    | sync          | a thread | one fdatasync, two when a segment was finished  |
    | prepare_next  | a thread | 1 MiB of filler, and a rename                   |
"""

from collections.abc import Generator, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from threading import Lock
from typing import Final

import attrs

from core.model.ids import Index, Term
from net.disk import Disk, DiskFull, File
from net.encryption.cipher import CIPHER
from net.encryption.keys import Keyring
from net.journal import filler
from net.journal.encryption import SegmentKey
from net.journal.errors import JournalDamaged, JournalFailed
from net.journal.layout import (
    BLOCK_BYTES,
    ENVELOPE_AT,
    HARD_STATE,
    HEADER_BYTES,
    OPENING,
    PACK,
    SNAPSHOT_MARK,
    STORE_SWITCH,
    TRUNCATION,
    Encoded,
    Frame,
    HardState,
    Header,
    Placed,
    Position,
    SnapshotMark,
    StoreSwitch,
    encode_batch,
    encode_header,
    header_chain,
    padding_bytes,
)
from net.journal.log import Log, Place
from net.journal.reading import packs
from net.journal.recovery import DECRYPTING, Recovery, make_durable, recover
from net.journal.scan import replay, segment_path
from net.journal.spares import Spares

SEGMENT_BYTES: Final = 32 << 20
PROMISES_BYTES: Final = 16 << 10
"""Bytes at a segment's end that only terms and votes may use, so that a member with a full disk
can still follow."""
PROMISES_SEGMENT_BYTES: Final = 1 << 20
"""A smaller segment, which only tests have, is used to its end."""
SPARE_SEGMENTS: Final = 4
"""Room for so many segments must stay free while the journal keeps a backlog for followers."""
READ_PACKS_MAX: Final = 1024
"""Most packs that `read_some` returns: about 5 ms of a turn."""
_CARRIED: Final = (OPENING, HARD_STATE, SNAPSHOT_MARK, STORE_SWITCH)
_NOTHING: Final = b""


@attrs.frozen
class Recovered:
    """The content of a journal when it was opened. Packs are read with `Journal.read`."""

    hard_state: HardState | None
    snapshot: SnapshotMark | None
    store_switch: StoreSwitch | None
    first_index: Index
    last_index: Index
    torn_bytes: int
    """Bytes of recognisable batches that were cut from the tail; they had never been synced."""
    openings: int
    """How often this journal was opened, this time included."""


class Journal:
    """An open journal. Create it with `Journal.open`."""

    def __init__(
        self, disk: Disk, directory: str, recovery: Recovery, keyring: Keyring | None = None
    ) -> None:
        self._keyring = keyring
        """Protects the keys of new segments; None if they are plain."""
        self._keys = recovery.keys
        self._disk = disk
        self._directory = directory
        self._log: Log = recovery.log
        self._latest: dict[int, Frame] = recovery.latest
        self._files: dict[int, File] = recovery.files
        self._spares: Spares = recovery.spares
        self._end: Position = recovery.end
        self._synced: Position = recovery.end
        self._chain: int = recovery.chain
        self._sealed: Position | None = None
        self._truncation: Frame | None = None
        self._failure: OSError | None = None
        self._syncing = Lock()
        self.damage: JournalDamaged | None = None
        """What `read_some` has found last; the owner reports and clears it."""
        active = self._files.get(self._end.segment)
        self._unrepaired = recovery.unrepaired
        self._refused_bytes = 0
        """How much of a batch that a full disk refused lies behind the end, until it is erased."""
        self._capacity = 0 if active is None or self._unrepaired else active.size_bytes()
        """Size of the newest segment; 0 while `_repair_tail` has work, so that nothing fits."""

    @classmethod
    def open(
        cls,
        disk: Disk,
        directory: str,
        *,
        segment_bytes: int = SEGMENT_BYTES,
        keyring: Keyring | None = None,
    ) -> tuple["Journal", Recovered]:
        """Open the journal of a directory, or create one, and make its content durable.

        Raises JournalDamaged if synced bytes are missing, and DiskFull without room for a first
        segment. If the disk is full, a later opening is not recorded: the content can be read, and
        dropping some of it makes room. Cost: one read of all segments, two fdatasyncs.

        With a `keyring` a plain journal is encrypted first. Raises KeyMissing, before anything is
        written, if a segment needs another key.
        """
        recovery = recover(disk, directory, segment_bytes=segment_bytes, keyring=keyring)
        journal = cls(disk, directory, recovery, keyring)
        try:
            if keyring is not None and journal._files:
                if len(journal._keys) < len(journal._files):
                    journal._rewrite()
                # Also with the same key: after a failed sync an envelope may be in the cache only.
                with suppress(DiskFull):
                    journal.rotate()
            opened = journal._latest.get(OPENING)
            openings = 1 if opened is None else opened.index + 1
            owner = _NOTHING if opened is None else opened.payload
            try:
                journal.append([Frame(OPENING, Term(0), Index(openings), owner)])
            except DiskFull:
                if opened is None:
                    raise
            journal.sync()
        except BaseException:
            journal._close_files()
            raise
        latest = journal._latest
        hard_state, mark = latest.get(HARD_STATE), latest.get(SNAPSHOT_MARK)
        switch = latest.get(STORE_SWITCH)
        return journal, Recovered(
            hard_state=None if hard_state is None else HardState.of(hard_state),
            snapshot=None if mark is None else SnapshotMark.of(mark),
            store_switch=None if switch is None else StoreSwitch.of(switch),
            first_index=journal.first_index,
            last_index=journal.last_index,
            torn_bytes=recovery.torn_bytes,
            openings=openings,
        )

    @property
    def first_index(self) -> Index:
        """Index of the oldest pack; `last_index` + 1 if there is none."""
        return self._log.first_index

    @property
    def last_index(self) -> Index:
        return self._log.last_index

    @property
    def owner(self) -> bytes:
        """The value given to `own` last; empty if there is none, or an older release ran since."""
        opened = self._latest.get(OPENING)
        return _NOTHING if opened is None else opened.payload

    def own(self, owner: bytes) -> None:
        """Durably record the owner of this journal, in bytes that the journal does not interpret.

        Raises DiskFull, and then keeps the old value.
        """
        opened = self._latest[OPENING]
        self.append([Frame(OPENING, Term(0), opened.index, owner)])
        self.sync()

    @property
    def end(self) -> Position:
        """The position of the next batch."""
        return self._end

    @property
    def synced(self) -> Position:
        """Everything before this position is durable."""
        return self._synced

    @property
    def wants_preparation(self) -> bool:
        """Whether there is work for `prepare_next`."""
        return self._spares.wants_step

    @property
    def keys(self) -> Mapping[int, SegmentKey]:
        """The keys of the encrypted segments, by number."""
        return self._keys

    @property
    def segment_paths(self) -> Mapping[int, str]:
        """The files of the log's segments, by number."""
        return {number: segment_path(self._directory, number) for number in self._files}

    def spare_room(self, sparing: bool) -> None:
        """While the disk is full, prepare no segments, and create only small ones."""
        self._spares.is_sparing = sparing

    def term_at(self, index: Index) -> Term:
        """Return the term of a pack between `first_index` - 1 and `last_index`."""
        return self._log.term_at(index)

    def locate(self, index: Index) -> Place:
        """Return the position of a pack between `first_index` and `last_index`."""
        return self._log.locate(index)

    def read(self, first: Index, last: Index) -> Iterator[tuple[Index, Term, bytes]]:
        """Yield the packs from `first` to `last`, both included, read from disk and verified.

        Meanwhile the owner may append, but not truncate or drop packs that are still to be
        yielded.
        """
        self._check_usable()
        return packs(self._log, self._files, first, last, self._keys)

    def read_some(
        self, first: Index, last: Index, size_bytes: int
    ) -> Sequence[tuple[Index, Term, bytes]]:
        """Return the first pack from `first` to `last`, and as many more as fit the size.

        At a damaged pack it returns none, and sets `damage`: the store has what these packs did.
        """
        found: list[tuple[Index, Term, bytes]] = []
        try:
            for pack in self.read(first, Index(min(last, first + READ_PACKS_MAX - 1))):
                size_bytes -= len(pack[2])
                if size_bytes >= 0 or not found:
                    found.append(pack)
                if size_bytes <= 0:
                    break
        except JournalDamaged as damage:
            self.damage = damage
            return ()
        return found

    def may_grow(self) -> bool:
        """Whether the disk has room to keep packs that only followers need."""
        spares = self._spares
        needed_bytes = SPARE_SEGMENTS * spares.segment_bytes
        return not spares.is_sparing and self._disk.free_bytes(self._directory) >= needed_bytes

    def append(self, frames: Sequence[Frame]) -> Position:
        """Write one batch and return its end; it is durable once `synced` has reached that.

        After a crash a batch is there as a whole or not at all. Packs continue the log, or start
        after a snapshot mark in the same batch. After DiskFull nothing of the batch is in the
        journal.
        """
        self._check_usable()
        if self._truncation is not None:
            frames = [self._truncation, *frames]
        elif not frames:
            return self._end
        self._check_order(frames)
        self._write_batch(frames)
        self._truncation = None
        return self._end

    def sync(self) -> Position:
        """Make everything appended before this call durable; may run during `append`.

        After a failure it is unknown what is durable: the journal refuses all further calls.
        """
        with self._syncing:
            self._check_usable()
            target, synced = self._end, self._synced
            if target == synced:
                return synced
            try:
                if synced.segment == target.segment:
                    self._files[target.segment].datasync()
                else:
                    for number, file in tuple(self._files.items()):
                        if synced.segment <= number <= target.segment:
                            file.datasync()
            except OSError as error:
                self._failure = error
                raise
            self._synced = target
            return target

    def truncate_from(self, index: Index) -> None:
        """Remove the packs from `index` on: at once in memory, durably with the next batch."""
        self._check_usable()
        if index > self.last_index:
            return
        assert index >= self.first_index, "INV-JOURNAL-CONTIGUOUS"
        mark = self._latest.get(SNAPSHOT_MARK)
        assert mark is None or index > mark.index, "INV-LOG-COVERS-STATE"
        term_before = self._log.term_at(Index(index - 1))
        self._log.truncate_from(index, term_before=term_before)
        self._truncation = Frame(TRUNCATION, term_before, index, _NOTHING)

    def drop_to(self, index: Index) -> None:
        """Drop the segments without packs above `index`, except the newest; they are recycled.

        The caller guarantees that the store holds everything up to `index` durably. The Raft engine
        asks for this after each checkpoint, and keeps the last 5,000 applied entries for followers
        (`--snapshot-catchup-entries`), 64 MiB at most, and those behind a snapshot in transfer.
        """
        self._check_usable()
        while (number := self._log.droppable(index)) is not None:
            if number >= (self._unrepaired or self).synced.segment:
                return  # The frames that supersede it are not durable yet.
            self._drop_oldest(number)

    def rotate(self) -> None:
        """Put all segments under the current key, durably. Raises DiskFull: call it again later.

        Further packs go to a new segment, whose key the old key never protected. The others get
        new envelopes, each within one sector. Blocks for one fdatasync a segment.
        """
        self._check_usable()
        keyring = self._keyring
        assert keyring is not None, "only an encrypted journal has keys"
        if self._keys[self._end.segment].key_id != keyring.current_id:
            self._begin_segment([] if self._truncation is None else [self._truncation])
            self._truncation = None
            self.sync()
        # Of two fdatasyncs of one file at the same time, only one would report an error.
        with self._syncing, self._noting_failure():
            self._spares.erase_keys()
            for number, key in self._keys.items():
                self._files[number].write(ENVELOPE_AT, keyring.wrap(key.secret))
                self._files[number].datasync()
                key.key_id = keyring.current_id

    def renew(self, index: Index) -> None:
        """Replace all segments by a new one with the packs above `index`, durably: after damage.

        The caller guarantees that the store holds everything up to `index` durably. Raises
        JournalDamaged if one of those packs is damaged, and DiskFull; then the log is unchanged.
        """
        self._check_usable()
        self._rewrite(Index(min(max(index + 1, self.first_index), self.last_index + 1)))

    def decrypt(self) -> None:
        """Make the journal a plain one, durably. Raises DiskFull; it then stays encrypted."""
        mark = f"{self._directory}/{DECRYPTING}"
        self._disk.create(mark).close()
        self._disk.sync_directory(self._directory)
        keyring, self._keyring = self._keyring, None
        try:
            self._rewrite()
        except DiskFull:
            self._keyring = keyring
            self._spares.delete_all()
            self._disk.unlink(mark)
            raise
        self._disk.unlink(mark)

    def prepare_next(self) -> bool:
        """Prepare or recycle a segment by one bounded slice; return whether there is more to do.

        With a full disk it stops: `append` then creates the next segment when needed, and raises
        DiskFull.
        """
        self._check_usable()
        try:
            return self._spares.step()
        except OSError as error:
            self._failure = error
            raise

    def seal(self) -> None:
        """Record the synced end without a further batch: damage before it is then no tear.

        For an idle journal. Does nothing if there are unsynced bytes, or if the segment is full.
        Raises DiskFull.
        """
        self._check_usable()
        if self._end != self._synced or self._sealed == self._end:
            return
        batch = encode_batch((), self._end, self._chain, self._synced)
        if self._end.offset + len(batch.data) > self._capacity:
            return
        self._write(self._files[self._end.segment], self._end.offset, batch.data, ())
        self._chain = batch.chain
        self._end = Position(self._end.segment, self._end.offset + len(batch.data))
        self._sealed = self._end

    def close(self) -> None:
        """Make everything durable, seal, and close the files. After a failure, only close them."""
        try:
            if self._failure is None:
                self.append(())
                self.sync()
                self.seal()
                self.sync()
        finally:
            self._close_files()

    def abandon(self) -> None:
        """Close the files without writing: for a start that failed elsewhere."""
        self._close_files()

    def _rewrite(self, first: Index | None = None) -> None:
        """Write the packs again as the first batch of a new segment, and delete all other files.

        The batch truncates the whole log first, and counts as a whole or not at all. So the log is
        the same wherever a crash interrupts this. Memory: three times the size of the log.
        """
        first = first or self.first_index
        frames = [Frame(TRUNCATION, self.term_at(Index(first - 1)), first, _NOTHING)]
        frames += (
            Frame(PACK, term, at, data) for at, term, data in self.read(first, self.last_index)
        )
        old = list(self._files)
        self._spares.delete_all()
        self._begin_segment(frames)
        self.sync()
        for number in old:
            self._drop_oldest(number)
        self._spares.delete_all()

    def _drop_oldest(self, number: int) -> None:
        self._log.drop_oldest()
        self._files.pop(number).close()
        self._keys.pop(number, None)
        self._spares.give_back(number)

    def _check_order(self, frames: Sequence[Frame]) -> None:
        """Assert, before anything is written, that the packs leave no gap."""
        expected = self._log.last_index + 1
        for frame in frames:
            if frame.type == PACK:
                assert frame.index == expected, "INV-JOURNAL-CONTIGUOUS"
                expected += 1
            elif frame.type == SNAPSHOT_MARK and self._log.restarts(frame.index, frame.term):
                expected = frame.index + 1

    def _write_batch(self, frames: Sequence[Frame]) -> None:
        end = self._end
        stored = self._keys[end.segment].encrypted(frames) if self._keys else frames
        batch = encode_batch(stored, end, self._chain, self._synced)
        capacity = self._capacity
        if capacity >= PROMISES_SEGMENT_BYTES and frames[-1].type == PACK:
            capacity -= PROMISES_BYTES
        if end.offset + len(batch.data) > capacity:
            if self._repair_tail():
                self._write_batch(frames)
            else:
                self._begin_segment(frames)
            return
        self._write(self._files[end.segment], end.offset, batch.data, stored)
        self._enter(frames, batch, end)

    def _repair_tail(self) -> bool:
        """Finish a recovery, or erase a batch, that a full disk has interrupted.

        Returns whether there was one. Raises DiskFull.
        """
        if self._unrepaired is None and not self._refused_bytes:
            return False
        number, offset = self._end
        self._capacity = 0
        with self._syncing, self._noting_failure():
            if self._unrepaired is not None:
                make_durable(self._unrepaired, self._files)
            filler.erase(self._files[number], offset, offset + self._refused_bytes)
        self._unrepaired, self._refused_bytes = None, 0
        self._capacity = self._files[number].size_bytes()
        return True

    def _begin_segment(self, frames: Sequence[Frame]) -> None:
        """Write a batch as a new segment's first, with the frames that dropping old ones loses.

        If the batch is larger than a segment, its segment becomes larger.
        """
        self._repair_tail()
        with self._noting_failure():
            number, file = self._spares.take()
        base = self._log.last_index
        made = file.size_bytes() // BLOCK_BYTES
        fields = Header(number, self._end, self._chain, self._log.term_at(base), base, made)
        key = None
        if (keyring := self._keyring) is not None:
            key = SegmentKey(keyring, keyring.new_file_key(), keyring.current_id)
            fields = fields._replace(cipher=CIPHER, envelope=keyring.wrap(key.secret))
            frames = key.encrypted(frames)
        header = encode_header(fields)
        carried = [self._latest[kind] for kind in _CARRIED if kind in self._latest]
        frames = [*carried, *frames]
        start = Position(number, HEADER_BYTES)
        batch = encode_batch(frames, start, header_chain(header), self._synced)
        try:
            if (needed := HEADER_BYTES + len(batch.data)) > file.size_bytes():
                with self._noting_failure():
                    filler.fill(file, made * BLOCK_BYTES, needed + filler.WORD_BYTES)
            self._write(file, 0, header + batch.data, frames)
        except OSError:
            file.close()
            self._spares.give_back(number)
            raise
        self._files[number] = file
        if key is not None:
            self._keys[number] = key
        self._capacity = file.size_bytes()
        self._log.begin_segment(number)
        self._enter(frames, batch, start)

    @contextmanager
    def _noting_failure(self) -> Generator[None]:
        """Make the journal refuse all further calls after any error of the disk but DiskFull."""
        try:
            yield
        except DiskFull:
            raise
        except OSError as error:
            self._failure = error
            raise

    def _write(self, file: File, offset: int, data: bytes, frames: Sequence[Frame]) -> None:
        """Write the frames' batch. Raises DiskFull only if the next start cannot find it."""
        try:
            try:
                file.write(offset, data)
            except DiskFull:
                # A copy-on-write file system can refuse the last bytes. They may be there already,
                # or be padding, which no checksum covers.
                size = len(data) - (padding_bytes(len(frames[-1].payload)) if frames else 0)
                found = file.read(offset, len(data))
                if found[:size] != data[:size]:
                    if offset:  # The caller gives a new segment back instead.
                        self._refused_bytes = filler.written_bytes(found)
                        self._repair_tail()
                    raise
        except DiskFull:
            raise
        except OSError as error:
            self._failure = error
            raise

    def _enter(self, frames: Sequence[Frame], batch: Encoded, start: Position) -> None:
        """Add written frames to the index; the end moves last, as the syncing thread reads it."""
        log, latest = self._log, self._latest
        for at, frame in enumerate(frames):
            offset, seed = batch.places[at]
            if frame.type == PACK:
                log.add(frame.index, frame.term, offset, seed)
            else:
                replay(Placed(frame, offset, seed), log, latest, self._directory)
        self._chain = batch.chain
        self._end = Position(start.segment, start.offset + len(batch.data))

    def _check_usable(self) -> None:
        if self._failure is not None:
            raise JournalFailed("the journal failed earlier; open it anew") from self._failure

    def _close_files(self) -> None:
        for file in self._files.values():
            file.close()
        self._files.clear()
        self._spares.close()
