"""Reads a journal and finds its end; tells a torn tail from damage. Writes nothing.

The journal ends where the first batch fails to verify or to continue the chain. Every batch head
that verifies, also after that end, records a position that was synced when it was written. If one
of those is after the end, durable bytes are missing: `Survey.damage`. It is damage too if the batch
at the end was written whole (`net.journal.filler`). Cost: one read of every segment; memory for one
segment without its unused end.
"""

from collections.abc import Iterator

import attrs

from core.model.ids import Index, Term
from net.disk import Disk
from net.encryption.cipher import CIPHER
from net.journal import filler
from net.journal.errors import JournalDamaged, JournalUnreadable
from net.journal.layout import (
    BLOCK_BYTES,
    FORMAT_VERSION,
    HEAD_BYTES,
    HEADER_BYTES,
    PACK,
    SNAPSHOT_MARK,
    TOO_LONG,
    TRUNCATION,
    Batch,
    Frame,
    Header,
    Placed,
    Position,
    decode_batch,
    decode_head,
    decode_header,
    header_chain,
    heads,
)
from net.journal.log import Log

START = Position(0, 0)
SUFFIX = ".seg"
"""The suffix of segment files."""
_DIGITS = 16
_SLICE_BYTES = 1 << 18


def segment_path(directory: str, number: int) -> str:
    return f"{directory}/{number:0{_DIGITS}d}{SUFFIX}"


def segment_numbers(disk: Disk, directory: str) -> list[int]:
    """Return the numbers of all segment files, ascending."""
    names = disk.list_directory(directory)
    stems = [name.removesuffix(SUFFIX) for name in names if name.endswith(SUFFIX)]
    return sorted(int(stem) for stem in stems if len(stem) >= _DIGITS and stem.isdecimal())


@attrs.frozen
class SegmentReport:
    """The content of one segment file.

    `stop` is the reason why reading ended; `torn_bytes` the size of the torn batches after that.
    """

    number: int
    size_bytes: int
    used: bool
    end: int
    batches: int
    packs: tuple[Index, Index] | None
    stop: str
    torn_bytes: int


@attrs.define
class Survey:
    """The result of a scan: accepted segments in order, their content, and other files."""

    directory: str
    log: Log = attrs.Factory(lambda: Log(Index(0), Term(0)))
    latest: dict[int, Frame] = attrs.Factory(dict[int, Frame])
    """The newest frame of each type except pack and truncation."""
    accepted: list[int] = attrs.Factory(list[int])
    end: Position = START
    chain: int = 0
    synced: Position = START
    """The highest synced position that accepted batches record."""
    spare: list[int] = attrs.Factory(list[int])
    """Prepared segments that were never written."""
    leftover: list[int] = attrs.Factory(list[int])
    """Segments whose content is not part of the log: they are recycled under a new number."""
    torn: list[tuple[int, int, int]] = attrs.Factory(list[tuple[int, int, int]])
    """(segment, from, to) of torn batches in accepted segments."""
    torn_bytes: int = 0
    damage: JournalDamaged | None = None
    reports: list[SegmentReport] = attrs.Factory(list[SegmentReport])
    envelopes: dict[int, bytes] = attrs.Factory(dict[int, bytes])
    """The envelope of each accepted segment that is encrypted."""
    filler_from: dict[int, int] = attrs.Factory(dict[int, int])
    """For each segment the offset from which it holds only filler."""
    filler_follows: bool = False
    """Whether all that was written after `end` was written over filler."""


@attrs.define
class _Evidence:
    """What the bytes that are not part of the journal say about its end."""

    claim: Position = START
    """The highest synced position that their heads record."""
    claims: dict[int, Position] = attrs.Factory(dict[int, Position])
    """The same for each segment with such heads."""
    changed: list[Position] = attrs.Factory(list[Position])
    """Headers and batches that neither verify nor contain filler, in order."""

    def gather(self, image: "_Image", number: int, start: int) -> int:
        """Search a segment from `start` on; return the size of the torn batches found, at least."""
        found = heads(image.data, number, start)
        self.claims[number] = max((head.synced for head in found), default=START)
        self.claim = max(self.claim, self.claims[number])
        end = max((head.end for head in found), default=start)
        return min(end, image.size_bytes) - start


@attrs.define
class _Image:
    """A segment in memory, without its unused end unless that is needed.

    A prepared segment is all filler, or zeros up to release 0.2.0, and the newest one mostly:
    allocating memory for them costs five times as much as checking them.
    """

    data: bytes
    size_bytes: int
    filler_from: int

    @property
    def ends_with_filler(self) -> bool:
        return self.filler_from < self.size_bytes

    def is_changed_at(self, number: int, offset: int) -> bool:
        """Whether the batch at `offset`, which does not verify, shows no sign of a torn write."""
        head = decode_head(self.data, number, offset)
        end = offset + HEAD_BYTES if head is None else head.end
        return end <= self.size_bytes and not filler.is_unfinished(self.data, offset, end)

    def batch_at(self, number: int, offset: int, chain: int) -> Batch | str:
        """Return the result of `decode_batch` for the whole segment."""
        batch = decode_batch(self.data, number, offset, chain)
        if batch == TOO_LONG and len(self.data) < self.size_bytes:
            # The last payload may end with the same bytes as the file.
            rest = self.size_bytes - len(self.data)
            self.data += filler.filler(rest) if self.ends_with_filler else bytes(rest)
            batch = decode_batch(self.data, number, offset, chain)
        return batch


def survey(disk: Disk, directory: str) -> Survey:
    """Read all segments and check them.

    Raises the disk's errors, `JournalUnreadable`, and `JournalDamaged` only if frames that verify
    contradict each other; damaged bytes are reported in the result.
    """
    result = Survey(directory)
    numbers = segment_numbers(disk, directory)
    present = frozenset(numbers)
    evidence = _Evidence()
    short: JournalDamaged | None = None
    for number in numbers:
        path = segment_path(directory, number)
        image = _image(disk, path)
        result.filler_from[number] = image.filler_from
        if not result.accepted:
            result.filler_follows |= image.ends_with_filler
        header = decode_header(image.data)
        short = short or _cut_off(image, header, number, path)
        if header is not None:
            _check_readable(header, path)
        if header is None or header.number != number:
            _set_aside(result, evidence, image, number, blank=True)
        elif _continues(result, header, present) and _begins(image, header):
            _accept(result, evidence, image, header)
        else:
            _set_aside(result, evidence, image, number, blank=False)
    result.damage = short or _judge(result, evidence) or judge_tail(result, evidence)
    return result


def _image(disk: Disk, path: str) -> _Image:
    file = disk.open(path, writable=False)
    try:
        size_bytes = end = file.size_bytes()
        blank, filler_from = filler.filler(min(size_bytes, _SLICE_BYTES)), 0
        while end:
            start = (end - 1) // _SLICE_BYTES * _SLICE_BYTES
            piece = file.read(start, end - start)
            if end == size_bytes and piece.endswith(b"\0"):
                blank, filler_from = bytes(len(blank)), size_bytes
            if not blank.startswith(piece):
                filler_from = filler_from or start + filler.written_bytes(piece)
                break
            end = start
        # The last head may itself end with such bytes, and the place of the next one is judged.
        return _Image(file.read(0, min(end + 2 * HEAD_BYTES, size_bytes)), size_bytes, filler_from)
    finally:
        file.close()


def _check_readable(header: Header, path: str) -> None:
    if header.version != FORMAT_VERSION:
        raise JournalUnreadable(
            f"{path}: journal format {header.version}; this program reads {FORMAT_VERSION}: "
            "run the version of trine that wrote it, or a newer one"
        )
    if header.cipher not in (0, CIPHER):
        raise JournalUnreadable(
            f"{path}: encrypted with cipher {header.cipher}, key {header.key_id.hex()}; "
            f"this program knows cipher {CIPHER}: run the version of trine that wrote it"
        )


def _cut_off(image: _Image, header: Header | None, number: int, path: str) -> JournalDamaged | None:
    """Return damage if a file is too short: its blocks were durable before it got its name."""
    made_blocks = header.made_blocks if header is not None and header.number == number else 1
    made_bytes = made_blocks * BLOCK_BYTES
    if image.size_bytes >= made_bytes:
        return None
    found = f"the file ends here, though it was at least {made_bytes} bytes long"
    return JournalDamaged(path, image.size_bytes, found)


def _continues(result: Survey, header: Header, present: frozenset[int]) -> bool:
    """Return whether a segment follows the accepted ones, or is the journal's first.

    It is the first if the segment before it was dropped, so that its file is missing.
    """
    if not result.accepted:
        return header.previous.segment not in present
    return header.previous == result.end and header.previous_chain == result.chain


def _begins(image: _Image, header: Header) -> bool:
    """Return whether the first batch is valid.

    A segment with only a header does not count: that batch has what dropping older segments would
    lose.
    """
    first = image.batch_at(header.number, HEADER_BYTES, header_chain(image.data))
    return isinstance(first, Batch)


def _accept(result: Survey, evidence: _Evidence, image: _Image, header: Header) -> None:
    """Add the segment's packs to the log, up to its first invalid batch."""
    if not result.accepted:
        result.log = Log(header.base_index, header.base_term)
    result.accepted.append(header.number)
    # A segment that a full disk left blank cannot follow this one, whose number is higher.
    result.leftover += result.spare
    result.spare.clear()
    if header.cipher:
        result.envelopes[header.number] = header.envelope
    result.log.begin_segment(header.number)
    offset, chain, count = HEADER_BYTES, header_chain(image.data), 0
    packs: list[Index] = []
    while isinstance(batch := image.batch_at(header.number, offset, chain), Batch):
        path = segment_path(result.directory, header.number)
        for placed in batch.frames:
            replay(placed, result.log, result.latest, path)
            if placed.frame.type == PACK:
                packs.append(placed.frame.index)
        result.synced = max(result.synced, batch.head.synced)
        result.filler_follows = batch.head.filler_follows
        offset, chain, count = batch.head.end, batch.chain, count + 1
    result.end, result.chain = Position(header.number, offset), chain
    if image.is_changed_at(header.number, offset):
        evidence.changed.append(result.end)
    torn_bytes = evidence.gather(image, header.number, offset)
    result.torn_bytes += torn_bytes
    if torn_bytes:
        result.torn.append((header.number, offset, offset + torn_bytes))
    span = (packs[0], packs[-1]) if packs else None
    stop = batch if torn_bytes else "the end"
    result.reports.append(
        SegmentReport(header.number, image.size_bytes, True, offset, count, span, stop, torn_bytes)
    )


def replay(placed: Placed, log: Log, latest: dict[int, Frame], path: str) -> None:
    """Apply one frame to the log's index, both when it is written and when it is read back."""
    frame = placed.frame
    if frame.type == PACK:
        if frame.index != log.last_index + 1:
            found = f"pack {frame.index} follows pack {log.last_index}"
            raise JournalDamaged(path, placed.offset, found)
        log.add(frame.index, frame.term, placed.offset, placed.seed)
    elif frame.type == TRUNCATION:
        log.truncate_from(frame.index, term_before=frame.term)
    else:
        latest[frame.type] = frame
        if frame.type == SNAPSHOT_MARK and log.restarts(frame.index, frame.term):
            log.restart(frame.index, frame.term)


def _set_aside(
    result: Survey, evidence: _Evidence, image: _Image, number: int, *, blank: bool
) -> None:
    if (header := decode_header(image.data)) is None:
        if not filler.is_unfinished(image.data, 0, HEADER_BYTES):
            evidence.changed.append(Position(number, 0))
    elif not (blank or _begins(image, header)) and image.is_changed_at(number, HEADER_BYTES):
        evidence.changed.append(Position(number, HEADER_BYTES))
    torn_bytes = evidence.gather(image, number, 0)
    is_spare = blank and torn_bytes == 0 and bool(result.accepted)
    (result.spare if is_spare else result.leftover).append(number)
    result.torn_bytes += torn_bytes
    stop = "prepared, not written" if is_spare else "does not continue the journal"
    result.reports.append(
        SegmentReport(number, image.size_bytes, False, 0, 0, None, stop, torn_bytes)
    )


def _judge(result: Survey, evidence: _Evidence) -> JournalDamaged | None:
    if evidence.claim <= result.end:
        return None
    number, offset = result.end
    if evidence.claims.get(number, START) <= result.end:
        # This segment ended correctly: the fault is in the next one, or that one is missing.
        number = min((n for n in result.leftover if n > number), default=number)
        offset = offset if number == result.end.segment else 0
    claim = f"{segment_path(result.directory, evidence.claim.segment)}:{evidence.claim.offset}"
    found = f"no valid record, though everything up to {claim} had been synced"
    return JournalDamaged(segment_path(result.directory, number), offset, found)


def judge_tail(result: Survey, evidence: _Evidence) -> JournalDamaged | None:
    """Return damage in the newest batches, which no head records: INV-TEAR-IS-NO-DAMAGE."""
    place = next((each for each in evidence.changed if each >= result.end), None)
    if place is None or not result.filler_follows:
        return None
    found = "the newest record has changed since it was written, and may have been acknowledged"
    return JournalDamaged(segment_path(result.directory, place.segment), place.offset, found)


def unsynced_stretches(result: Survey) -> Iterator[tuple[int, int, int]]:
    """Yield (segment, from, to) of all accepted bytes after the last recorded synced position."""
    for number in result.accepted:
        if number < result.synced.segment:
            continue
        start = result.synced.offset if number == result.synced.segment else 0
        yield number, start, result.end.offset if number == result.end.segment else -1
