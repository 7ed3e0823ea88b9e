"""Checks a store's file for `trine check`.

Offline: no member may be running on the file. Findings are data, never exceptions; a check that
cannot continue reports that as a finding. The journal has its own check.

    pages      every page's checksum
    content    see content.py
    members    by the caller, since their rows are opaque bytes here
    state      by the caller as well
"""

import os
from collections.abc import Callable, Iterable, Sequence
from contextlib import closing
from typing import TypeAlias

import apsw

from net.disk import Disk, RealDisk
from net.store import connection, content, files, moved, pages
from net.store.column_types import mistyped
from net.store.connection import Database
from net.store.content import Finding, Progress, StateFaults, content_findings, limited
from net.store.encrypted_disk import vfs_for
from net.store.errors import StoreError

__all__ = ["Finding", "Members", "Progress", "check"]

Members: TypeAlias = Callable[[Sequence[tuple[int, bytes]]], Iterable[str]]
"""Returns the faults in the rows of members, as sentences."""


def check(
    path: str,
    *,
    progress: Progress | None = None,
    disk: Disk | None = None,
    members: Members | None = None,
    state: StateFaults | None = None,
    note: Callable[[str], None] = lambda _sentence: None,
) -> list[Finding]:
    """Return the faults of a database file, or of the newest one in a directory.

    `note` gets remarks that are not faults.
    """
    disk = RealDisk() if disk is None else disk
    report = progress or _silent
    if os.path.isdir(path):
        found = files.generations(disk, path)
        if not found:
            return [Finding("file", f"{path} holds no store")]
        path = files.state_path(path, found[-1])
    if not disk.exists(path):
        return [Finding("file", f"{path} is missing")]
    try:
        unsealed = _unsealed(disk, path, report, state)
        database = _opened(disk, path)
    except (apsw.Error, StoreError) as error:
        return [Finding("file", f"{path} cannot be opened: {error}")]
    damaged = (f"page {page} fails its checksum" for page in unsealed.damaged)
    findings = list(limited("pages", damaged))
    try:
        if unsealed.moved:
            database.ignore_seals()
            note(
                f"{len(unsealed.moved)} pages lack their checksums and are whole: another "
                "program's SQLite moved them from the WAL; the next start seals them"
            )
        findings.extend(content_findings(database, report, state))
        faults = members or _nothing_wrong
        if not any(mistyped(database.run, ("member",))):
            findings.extend(limited("members", iter(faults(content.members(database.run)))))
    except (apsw.Error, StoreError) as error:
        findings.append(Finding("file", f"{path} cannot be read to its end: {error}"))
    finally:
        database.close()
    return findings


def _silent(_check: str, _done: int, _total: int) -> None:
    return


def _pending(disk: Disk, path: str) -> bool:
    wal = files.wal_path(disk, path)
    return disk.exists(wal) and disk.size_bytes(wal) > 0


def _opened(disk: Disk, path: str) -> Database:
    vfs = vfs_for(disk, path)
    return connection.reader(path, vfs) if _pending(disk, path) else connection.still(path, vfs=vfs)


def _unsealed(disk: Disk, path: str, report: Progress, state: StateFaults | None) -> moved.Unsealed:
    """Check the raw pages. Skipped if the WAL has frames.

    A page may then be half-written, because the WAL has its valid version; the later structure
    check reads that one.
    """
    if _pending(disk, path):
        return moved.Unsealed({}, ())
    total = disk.size_bytes(path) // connection.PAGE_SIZE
    if vfs_for(disk, path) is not None:
        with closing(disk.open(path, writable=False)) as file:
            bad = pages.unauthentic_pages(file, lambda done: report("pages", done, total))
            return moved.Unsealed({}, list(bad))
    return moved.survey(disk, path, lambda done: report("pages", done, total), state)


def _nothing_wrong(_rows: Sequence[tuple[int, bytes]]) -> Iterable[str]:
    return ()
