"""Prepares a scanned journal for appending: makes durable what was accepted.

Bytes that can be read may be in the page cache only: after a kill because they were never synced,
after a failed fdatasync because the kernel marks the pages as clean, so that a later fdatasync
reports success. So everything after the last recorded synced end is written again, then synced.
Everything behind the end becomes filler again (`net.journal.filler`): the remains of a torn tail,
and the zeros or old batches in a segment of an earlier release. Unused segments with other content
are deleted.

A full file system that copies on write refuses these writes. Then the unused segments are deleted
for room. If that is not enough, the bytes are only synced, which suffices after a kill, and the
journal takes no batch until they are written again.
"""

from typing import Final

import attrs

from net.disk import Disk, DiskFull, File
from net.encryption.keys import Keyring
from net.journal import filler
from net.journal.encryption import SegmentKey, segment_keys
from net.journal.layout import Frame, Position
from net.journal.log import Log
from net.journal.scan import (
    Survey,
    segment_numbers,
    segment_path,
    survey,
    unsynced_stretches,
)
from net.journal.spares import FILLING_SUFFIX, Spares

DECRYPTING: Final = f"decrypting{FILLING_SUFFIX}"
"""An empty file that says that an unused segment may hold plain text. Older builds delete it."""


@attrs.frozen
class Recovery:
    """The parts of a journal, ready for use. `files` are open, ascending by number."""

    log: Log
    latest: dict[int, Frame]
    files: dict[int, File]
    spares: Spares
    end: Position
    chain: int
    torn_bytes: int
    keys: dict[int, SegmentKey] = attrs.Factory(dict[int, SegmentKey])
    unrepaired: Survey | None = None
    """What `make_durable` must still be called with, once the disk has room."""


def recover(
    disk: Disk, directory: str, *, segment_bytes: int, keyring: Keyring | None = None
) -> Recovery:
    """Scan the directory, refuse damage and missing keys, and make durable what was accepted."""
    disk.make_directory(directory)
    found = survey(disk, directory)
    if found.damage is not None:
        raise found.damage
    keys = segment_keys(found.envelopes, keyring, directory)
    _remove_unfinished(disk, directory)
    # After a kill, file names may exist only in the cache; from here on they must be durable.
    disk.sync_directory(directory)
    numbers = segment_numbers(disk, directory)
    next_number = max(numbers, default=0) + 1
    spares = Spares(disk, directory, segment_bytes=segment_bytes, next_number=next_number)
    files: dict[int, File] = {}
    try:
        for number in found.accepted:
            files[number] = disk.open(segment_path(directory, number))
        for number in found.spare:
            if found.filler_from[number]:
                spares.give_back(number)
            else:
                spares.adopt(number)
        for number in found.leftover:
            spares.give_back(number)
        unrepaired = None if _repair(found, files, spares) else found
        spares.recycle_all()
        if disk.exists(f"{directory}/{DECRYPTING}"):
            spares.delete_all()
            disk.unlink(f"{directory}/{DECRYPTING}")
    except BaseException:
        for file in files.values():
            file.close()
        spares.close()
        raise
    return Recovery(
        found.log, found.latest, files, spares, found.end, found.chain, found.torn_bytes, keys,
        unrepaired,
    )  # fmt: skip


def _remove_unfinished(disk: Disk, directory: str) -> None:
    for name in disk.list_directory(directory):
        if name.endswith(FILLING_SUFFIX) and name != DECRYPTING:
            disk.unlink(f"{directory}/{name}")


def _repair(found: Survey, files: dict[int, File], spares: Spares) -> bool:
    """Make durable what was accepted; return False if a full disk allows only a sync."""
    for _ in range(2):
        try:
            make_durable(found, files)
        except DiskFull:
            spares.delete_all()
        else:
            return True
    for number, _, _ in unsynced_stretches(found):
        files[number].datasync()
    return False


def make_durable(found: Survey, files: dict[int, File]) -> None:
    """Write the unsynced bytes again, erase a torn tail, and sync. Raises DiskFull."""
    for number, start, end in unsynced_stretches(found):
        file = files[number]
        end = file.size_bytes() if end < 0 else end
        file.write(start, file.read(start, end - start))
        file.datasync()
    for number, start, end in found.torn:
        if number != found.end.segment:
            filler.erase(files[number], start, end)
    if found.accepted:
        number, start = found.end
        filler.erase(files[number], start, found.filler_from[number])
