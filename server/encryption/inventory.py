"""Tells from the first bytes of files which key each one needs. It needs no key itself.

NOTE: it opens the files, so a member must not call it on its own open store.
"""

import os
from collections.abc import Iterator
from contextlib import closing, suppress
from typing import Final, NoReturn

from net.backup.bbolt import MAGIC, MAGIC_OFFSET
from net.disk import File, RealDisk
from net.encryption.keys import key_id_of
from net.journal.layout import HEADER_BYTES, decode_header
from net.observe.telemetry import Logger
from net.store.encrypted_file import is_encrypted, needed_key
from server.directory import layout

PLAIN: Final = "plain"
DAMAGED: Final = "damaged"
_SQLITE: Final = (b"SQLite format 3\0", b"\x37\x7f\x06\x82", b"\x37\x7f\x06\x83")
"""The first bytes of a database and of a WAL."""
_SET_ASIDE: Final = (
    *(name for each in layout.Procedure for name in (each.aside, each.stage)),
    layout.ETCD_FOLDER,
    layout.BACKUP_SCRATCH,
)


def keys_needed(path: str) -> Iterator[tuple[str, str]]:
    """Yield each file with data at or below a path, and its key's id, `PLAIN` or `DAMAGED`."""
    for each in _files(path):
        # A running member deletes and renames files.
        with suppress(FileNotFoundError), closing(RealDisk().open(each, writable=False)) as file:
            if each.endswith(".changes"):
                yield from _needed_by_segments(file)
            elif (needed := _needed(file)) is not None:
                yield each, needed


def warn_of_plain_copies(data: str, log: Logger) -> None:
    """Name the plain data that was set aside in a data directory: only an operator deletes it."""
    for name in sorted(os.listdir(data)):
        path = os.path.join(data, name)
        try:
            if name.startswith(_SET_ASIDE) and PLAIN in dict(keys_needed(path)).values():
                log.warn("this old copy of the data is not encrypted: delete it", path=path)
        except PermissionError as error:
            log.warn("cannot tell whether an old copy of the data is encrypted", error=str(error))


def _files(path: str) -> Iterator[str]:
    if os.path.isfile(path):
        yield path
        return
    for directory, below, names in os.walk(path, onerror=_raise):
        below[:] = sorted(set(below) - {layout.LOST_AND_FOUND})
        yield from filter(os.path.isfile, (os.path.join(directory, name) for name in sorted(names)))
        if os.path.islink(journal := os.path.join(directory, layout.JOURNAL)) and directory == path:
            yield from _files(journal)


def _raise(error: OSError) -> NoReturn:
    raise error


def _needed(file: File) -> str | None:
    if is_encrypted(file):
        return needed_key(file) or DAMAGED
    first = file.read(0, HEADER_BYTES)
    if (header := decode_header(first)) is not None:
        return (key_id_of(header.envelope) or DAMAGED) if header.cipher else PLAIN
    is_etcds = first.startswith(MAGIC.to_bytes(4, "little"), MAGIC_OFFSET)
    return PLAIN if is_etcds or first.startswith(_SQLITE) or file.path.endswith(".wal") else None


def _needed_by_segments(file: File) -> Iterator[tuple[str, str]]:
    """Yield the keys of a file of the archive of changes, which may span a rotation."""
    # Imported here: a member without an archive starts sooner.
    from server.archive.segment import DamagedError, split

    found: dict[str, str] = {}
    try:
        for each in split([file.read(0, file.size_bytes())]):
            needed = (key_id_of(each.part(0)) or DAMAGED) if each.part(0) else PLAIN
            later = f", part {len(found) + 1}" if found else ""
            found.setdefault(needed, file.path + later)
    except DamagedError:
        found.setdefault(DAMAGED, f"{file.path}, its end" if found else file.path)
    yield from ((name, needed) for needed, name in found.items())
