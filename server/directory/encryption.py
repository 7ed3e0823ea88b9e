"""Turns a plain data directory into an encrypted one, and back. The caller holds its lock.

    to encrypted   `format` says "encrypted"; the journal is rewritten; the store is copied
    to plain       the store is copied; the journal is rewritten; `format` is the plain one again

Rule: `format` says "encrypted" as long as any file may be, so that a member without keys and every
older release refuse the directory untouched. Each step is atomic, and either direction finishes
from any state between.
"""

import errno
from contextlib import closing
from typing import Final

from net.disk import Disk
from net.journal import SEGMENT_BYTES, Journal
from net.journal.scan import segment_numbers, segment_path
from net.observe.telemetry import Logger
from net.store import files, meta
from net.store.content import StateFaults
from net.store.conversion import Report, convert_store
from net.store.encrypted_disk import EncryptedDisk, vfs_for
from net.store.errors import StoreError
from net.store.store import Store
from server.configuration.memory import size_text
from server.directory import layout
from server.directory.records import write_text

FORMAT: Final = 1
FORMAT_TEXT: Final = f"trine data directory, format {FORMAT}\n"
ENCRYPTED_TEXT: Final = f"trine data directory, format {FORMAT}, encrypted\n"
RESTORED_TEXT: Final = f"trine data directory, format {FORMAT}, restored by 0.3 or later\n"
"""Until the first start. It keeps earlier releases out, which cannot agree on the revision."""
_TELL_BYTES: Final = 256 << 20


def format_text(disk: Disk) -> str:
    """Return the content of `format` for a directory that was written through this disk."""
    return ENCRYPTED_TEXT if isinstance(disk, EncryptedDisk) else FORMAT_TEXT


def mark_encrypted(disk: Disk, data: str, journal: str) -> None:
    """Begin to encrypt a directory. Raises OSError, and changes nothing, without room for it."""
    stores = [
        f"{data}/{name}" for name in disk.list_directory(data) if files.is_of_a_generation(name)
    ]
    numbers = segment_numbers(disk, journal) if disk.exists(journal) else []
    segments = [segment_path(journal, number) for number in numbers]
    for directory, paths in ((data, stores), (journal, segments)):
        needed = sum(map(disk.size_bytes, paths)) * 102 // 100
        if needed and disk.free_bytes(directory) < needed:
            raise OSError(
                errno.ENOSPC,
                f"no space left to encrypt the data, which needs {size_text(needed)} for a copy: "
                "free disk space, or start without keys",
                directory,
            )
    write_text(disk, data, layout.FORMAT, ENCRYPTED_TEXT)


def encrypt_store(
    disk: EncryptedDisk, data: str, generation: int, state: StateFaults, log: Logger
) -> None:
    """Encrypt a generation if it is plain. Errors as `convert_store`."""
    path = files.state_path(data, generation)
    if not disk.exists(path) or vfs_for(disk, path) != disk.plain_vfs:
        return

    def report(done: int, total: int) -> None:
        if done % _TELL_BYTES == 0:
            log.info("encrypting the store", done_bytes=done, total_bytes=total)

    convert_store(
        disk.plain,
        disk,
        data,
        generation=generation,
        vfs=disk.plain_vfs,
        state=state,
        report=report,
    )
    log.warn(
        "encrypted a plain data directory; free blocks of its disk may still hold plain text",
        key=disk.keyring.current_id,
    )


def decrypt(
    disk: EncryptedDisk,
    data: str,
    journal: str,
    state: StateFaults,
    report: Report,
    *,
    segment_bytes: int = SEGMENT_BYTES,
) -> None:
    """Make a directory plain. Raises KeyMissing, and the errors of disk, journal and store."""

    def decrypt_store(generation: int) -> None:
        vfs = vfs_for(disk, files.state_path(data, generation))
        if vfs != disk.plain_vfs:
            convert_store(
                disk, disk.plain, data, generation=generation, vfs=vfs, state=state, report=report
            )

    if disk.exists(journal) and segment_numbers(disk, journal):
        opened, found = Journal.open(
            disk.plain, journal, segment_bytes=segment_bytes, keyring=disk.keyring
        )
        with closing(opened):
            decrypt_store(1 if found.store_switch is None else found.store_switch.generation)
            opened.decrypt()
    elif _is_restored(disk, data):
        decrypt_store(1)
    else:
        raise StoreError(
            f"{journal} has no journal: if the member runs with --wal-dir, give the same here"
        )
    write_text(disk.plain, data, layout.FORMAT, FORMAT_TEXT)


def _is_restored(disk: EncryptedDisk, data: str) -> bool:
    """Whether no member has started on a restored directory yet, so that it has no journal."""
    if files.generations(disk, data) != [1]:
        return False
    vfs = vfs_for(disk, files.state_path(data, 1))
    with closing(Store.open(disk, data, generation=1, vfs=vfs)) as store:
        return store.meta.notes.get(meta.JOURNAL_NOTE) == meta.JOURNAL_BEGINS
