"""Moves outdated data of a member aside, and lets it rejoin its cluster with an empty directory.

    DIR/join                  first, durably: the identity of the member, and where its old files go
    DIR/before-join-<time>/   the old files, moved there one by one; files that may hold a write
                              are never deleted
    DIR/join                  again, without the move: an empty directory that joins

Rule: if the move is interrupted, the next start finishes it. All files are accessed through the
disk port, so that the simulator can crash in the middle. Files that people wrote stay where they
are.
"""

import json
from typing import Any, Final, cast

from attrs import frozen

from net.disk import Disk
from net.journal.scan import SUFFIX
from net.peers.known_members import NAME as ACQUAINTANCES
from net.store.encrypted_disk import plain_of
from server.cluster.join_file import joined_of, text_of
from server.configuration.clustering import Joined
from server.configuration.dqlite import JOIN
from server.process.recover import Directory
from server.process.refusals import RefusedToStartError

ASIDE: Final = "before-join-"
_MOVES_TO: Final = "movesTo"
_OF_A_MEMBER: Final = ("state-", "snapshot-", ACQUAINTANCES)
"""Prefixes of the files that are moved aside."""


@frozen
class Return:
    """How a member rejoins: its IDs, the members of its cluster, and whether to keep its files."""

    joined: Joined
    has_data: bool


def leave(where: Directory, back: Return, stamp: str) -> str:
    """Move the old files aside and prepare the directory to join; return their new place, or "".

    The member must have stopped. `stamp` is the time, as part of the new name.
    """
    lock = where.disk.lock(f"{where.data}/LOCK")
    try:
        aside = f"{ASIDE}{stamp}" if back.has_data else ""
        _write(where.disk, where.data, text_of(back.joined, **{_MOVES_TO: aside}))
        _finish(where, back.joined, aside)
    finally:
        lock.release()
    return f"{where.data}/{aside}" if aside else ""


def come_back(where: Directory) -> Joined | None:
    """Finish an interrupted move; return the cluster to join, if the directory is to join one."""
    disk, path = where.disk, f"{where.data}/{JOIN}"
    if not disk.exists(path):
        return None
    file = disk.open(path, writable=False)
    try:
        text = file.read(0, file.size_bytes()).decode("utf-8", "replace")
    finally:
        file.close()
    try:
        fields = cast("dict[str, Any]", json.loads(text))  # JSON, as it comes
        joined = joined_of(fields)
        aside = fields.get(_MOVES_TO)
    except (AttributeError, KeyError, TypeError, ValueError) as fault:
        raise RefusedToStartError(
            f"{path} is damaged, so the cluster to join is unknown: move the data directory away, "
            "and start with an empty one"
        ) from fault
    if isinstance(aside, str):
        _finish(where, joined, aside)
    return joined


def _finish(where: Directory, joined: Joined, aside: str) -> None:
    """Move or delete the remaining old files."""
    disk = where.disk
    for source, below in ((where.data, ""), (where.journal, "/journal")):
        names = [name for name in disk.list_directory(source) if _belongs(name, bool(below))]
        base = source if below and not where.journal.startswith(f"{where.data}/") else where.data
        target = f"{base}/{aside}{below}"
        if names and aside:
            disk.make_directory(target)
        for name in names:
            if aside:
                disk.rename(f"{source}/{name}", f"{target}/{name}")
            else:
                disk.unlink(f"{source}/{name}")
        if names:
            disk.sync_directory(source)
        if names and aside:
            disk.sync_directory(target)
    _write(disk, where.data, text_of(joined))


def _belongs(name: str, is_journal: bool) -> bool:
    return name.endswith(SUFFIX) if is_journal else name.startswith(_OF_A_MEMBER)


def _write(disk: Disk, directory: str, text: str) -> None:
    """Replace the file `join` atomically and durably."""
    path = f"{directory}/{JOIN}"
    new = f"{path}.new"
    if disk.exists(new):
        disk.unlink(new)
    file = plain_of(disk).create(new)
    try:
        file.write(0, text.encode())
        file.datasync()
    finally:
        file.close()
    disk.rename(new, path)
    disk.sync_directory(directory)
