"""Prepares a scanned journal for appending: makes durable what was accepted.

Bytes that can be read may be in the page cache only: after a kill because they were never synced,
after a failed fdatasync because the kernel marks the pages as clean, so that a later fdatasync
reports success. So everything after the last recorded synced end is written again, then synced.
Recognised remains of a torn tail are overwritten with zeros, so that each tear is reported once.
"""

from typing import Final

import attrs

from net.disk import Disk, File
from net.encryption.keys import Keyring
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
        _make_durable(found, files)
        for number in found.spare:
            spares.adopt(number)
        for number in found.leftover:
            spares.give_back(number)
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
        found.log, found.latest, files, spares, found.end, found.chain, found.torn_bytes, keys
    )


def _remove_unfinished(disk: Disk, directory: str) -> None:
    for name in disk.list_directory(directory):
        if name.endswith(FILLING_SUFFIX) and name != DECRYPTING:
            disk.unlink(f"{directory}/{name}")


def _make_durable(found: Survey, files: dict[int, File]) -> None:
    touched: set[int] = set()
    for number, start, end in unsynced_stretches(found):
        file = files[number]
        end = file.size_bytes() if end < 0 else end
        file.write(start, file.read(start, end - start))
        touched.add(number)
    for number, start, end in found.torn:
        files[number].write(start, bytes(end - start))
        touched.add(number)
    for number in sorted(touched):
        files[number].datasync()
