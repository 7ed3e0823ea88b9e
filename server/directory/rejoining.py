"""Lets a member rejoin its cluster with new files, and moves its outdated ones aside afterwards.

    DIR/rejoin                first, durably: the member's identity, and the `Phase`
    DIR/rejoining/            the new files, until they hold the cluster's data; the new journal is
                              in a folder of that name in the journal's directory
    DIR/before-join-<time>/   then the old files, moved there one by one, and never deleted;
                              with the file `LOST` if they may hold writes that the cluster lacks

INV-DATA-KEPT: until the new files are complete, the old ones stay where `trine recover` finds them.

A founder without data needs none of this (`leave`):

    DIR/join                  first, durably: its identity, and a mark that its files are to go
    DIR/join                  rewritten without the mark once they are gone; the next start joins

Rule: the next start finishes a move that was interrupted. All files are accessed through the disk
port, so that the simulator can crash in the middle. Files that people wrote stay where they are.
"""

import errno
import json
from collections.abc import Iterator
from enum import StrEnum
from typing import Any, Final, cast

from attrs import evolve, frozen

from net.disk import Disk
from net.journal.scan import SUFFIX
from net.peers.consent import Consent
from net.peers.known_members import NAME as ACQUAINTANCES
from net.store.encrypted_disk import plain_of
from net.store.files import is_of_a_generation, is_unfinished_copy
from server.configuration.clustering import Joined
from server.configuration.dqlite import JOIN
from server.directory.join_file import joined_of, text_of
from server.directory.opening import Directory
from server.directory.refusals import RefusedToStartError

ASIDE: Final = "before-join-"
REJOIN: Final = "rejoin"
LOST: Final = "LOST-WRITES"
_LOST_TEXT: Final = """\
This folder may hold acknowledged writes that the cluster does not have: the member served clients
with these files, and then joined a cluster with another history. To read them, run trine recover
on a copy of this folder. trine doctor reports this file until you delete it.
"""
_MOVES_TO: Final = "movesTo"
_FORMAT: Final = "format"


class Phase(StrEnum):
    """How far a rejoining member is. Each phase can be repeated, and leads to the next."""

    CLEARS = "clears"
    """It deletes the new files of an earlier attempt."""
    RECEIVES = "receives"
    """It runs on the new files, and serves no client. `mark_complete` ends this."""
    MOVES_OLD = "moves-old"
    MOVES_NEW = "moves-new"


@frozen
class Return:
    """How a member joins anew: its IDs, its cluster's members, and whether to keep its files."""

    joined: Joined
    has_data: bool


@frozen
class Rejoin:
    """The content of the file `rejoin`."""

    joined: Joined
    successor: int = 0
    """The incarnation that the log names for the new files; 0: draw one, and await approval."""
    may_lose_writes: bool = False
    phase: Phase = Phase.CLEARS
    aside: str = ""
    """The folder for the old files, from MOVES_OLD on."""


def rejoin(where: Directory, wanted: Rejoin) -> None:
    """Make the next start run on new files beside the old ones. The member must have stopped."""
    before = _read_rejoin(where)
    has_lost = wanted.may_lose_writes or (before is not None and before.may_lose_writes)
    _record(where, evolve(wanted, may_lose_writes=has_lost, phase=Phase.CLEARS))


def mark_complete(where: Directory, stamp: str) -> None:
    """Have the next start put the new files in place: they hold the cluster's data.

    `stamp` is the time, as part of the name of the folder for the old files.
    """
    under_way = _read_rejoin(where)
    assert under_way is not None, "INV-DATA-KEPT"
    aside = f"{ASIDE}{stamp}"
    while where.disk.exists(f"{where.data}/{aside}"):
        aside += "+"
    _record(where, evolve(under_way, phase=Phase.MOVES_OLD, aside=aside))


def resume(where: Directory) -> Rejoin | None:
    """Continue the rejoin that the file `rejoin` records; return its last content, or None.

    In the phase RECEIVES the member must run in `where.for_rejoining()`. In any other the rejoin
    is complete, and the old files are in `aside`. The caller holds the directory's lock.
    """
    found, new = _read_rejoin(where), where.for_rejoining()
    if found is None:
        return None
    if found.phase is Phase.CLEARS:
        _remove(new)
        found = _record(where, evolve(found, phase=Phase.RECEIVES))
    if found.phase is Phase.MOVES_OLD:
        _move_aside(where, found.aside)
        if where.disk.exists(path := f"{where.data}/{_FORMAT}"):
            # With it the folder is a data directory for trine recover and trine check.
            _write(where.disk, f"{where.data}/{found.aside}", _FORMAT, _text(where.disk, path))
        if found.may_lose_writes:
            _write(where.disk, f"{where.data}/{found.aside}", LOST, _LOST_TEXT)
        found = _record(where, evolve(found, phase=Phase.MOVES_NEW))
    if found.phase is Phase.MOVES_NEW:
        _move(where.disk, new.journal, where.journal, _segments(where.disk, new.journal))
        names = [each for each in _names(where.disk, new.data) if each == _FORMAT]
        _move(where.disk, new.data, where.data, [*_members_files(where.disk, new.data), *names])
        _remove(new)
        Consent(where.disk, where.data).withdraw()
        where.disk.unlink(f"{where.data}/{REJOIN}")
        where.disk.sync_directory(where.data)
    return found


def is_rejoining(where: Directory) -> bool:
    """Whether `resume` has something to do."""
    return where.disk.exists(f"{where.data}/{REJOIN}")


def folders_with_lost_writes(disk: Disk, data: str) -> Iterator[str]:
    """Yield the names of the folders in a data directory that hold the file `LOST`."""
    for name in _names(disk, data):
        if name.startswith(ASIDE) and disk.exists(f"{data}/{name}/{LOST}"):
            yield name


def leave(where: Directory, back: Return, stamp: str) -> str:
    """Empty the directory and prepare it to join; return where its old files are, or "".

    The member must have stopped. `stamp` is the time, as part of the new name.
    """
    lock = where.disk.lock(f"{where.data}/LOCK")
    try:
        aside = f"{ASIDE}{stamp}" if back.has_data else ""
        _write(where.disk, where.data, JOIN, text_of(back.joined, **{_MOVES_TO: aside}))
        _finish(where, back.joined, aside)
    finally:
        lock.release()
    return f"{where.data}/{aside}" if aside else ""


def come_back(where: Directory) -> Joined | None:
    """Finish an interrupted `leave`; return the cluster that the directory is to join, if any."""
    path = f"{where.data}/{JOIN}"
    if not where.disk.exists(path):
        return None
    try:
        fields = _fields(where.disk, path)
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
    if aside:
        _move_aside(where, aside)
    else:
        _delete(disk, where.data, _members_files(disk, where.data))
        _delete(disk, where.journal, _segments(disk, where.journal))
    _write(disk, where.data, JOIN, text_of(joined))


def _read_rejoin(where: Directory) -> Rejoin | None:
    path = f"{where.data}/{REJOIN}"
    if not where.disk.exists(path):
        return None
    try:
        fields = _fields(where.disk, path)
        return Rejoin(
            joined_of(fields),
            int(fields["successor"], 16),
            fields["writes"] == "lost",
            Phase(fields["phase"]),
            str(fields[_MOVES_TO]),
        )
    except (AttributeError, KeyError, TypeError, ValueError) as fault:
        raise RefusedToStartError(
            f"{path} is damaged, so it is unknown which files are this member's: if a quorum of "
            "the other members runs, move the data directory away, and start with an empty one"
        ) from fault


def _record(where: Directory, now: Rejoin) -> Rejoin:
    more = {
        "successor": f"{now.successor:x}",
        "writes": "lost" if now.may_lose_writes else "kept",
        "phase": now.phase,
        _MOVES_TO: now.aside,
    }
    _write(where.disk, where.data, REJOIN, text_of(now.joined, **more))
    return now


def _move_aside(where: Directory, aside: str) -> None:
    """Move the member's files into a folder. A journal elsewhere stays on its own file system."""
    disk = where.disk
    disk.make_directory(f"{where.data}/{aside}")
    _move(disk, where.data, f"{where.data}/{aside}", _members_files(disk, where.data))
    if where.journal.startswith(f"{where.data}/"):
        beside_store = f"{where.data}/{aside}/journal"
        try:
            _move(disk, where.journal, beside_store, _segments(disk, where.journal))
        except OSError as error:
            if error.errno != errno.EXDEV:  # The folder is a mount point, or a link.
                raise
            disk.remove_directory(beside_store)
    _move(disk, where.journal, f"{where.journal}/{aside}/journal", _segments(disk, where.journal))


def _move(disk: Disk, source: str, target: str, names: list[str]) -> None:
    if names:
        disk.make_directory(target)
        for name in names:
            disk.rename(f"{source}/{name}", f"{target}/{name}")
        disk.sync_directory(target)
        disk.sync_directory(source)


def _delete(disk: Disk, directory: str, names: list[str]) -> None:
    for name in names:
        disk.unlink(f"{directory}/{name}")
    if names:
        disk.sync_directory(directory)


def _remove(new: Directory) -> None:
    """Delete the folders of the new files, with what is left in them."""
    for folder in (new.journal, new.data):
        if new.disk.exists(folder):
            _delete(new.disk, folder, new.disk.list_directory(folder))
            new.disk.remove_directory(folder)


def _names(disk: Disk, directory: str) -> list[str]:
    return disk.list_directory(directory) if disk.exists(directory) else []


def _members_files(disk: Disk, directory: str) -> list[str]:
    """Return the files that a member wrote, and none that an operator put beside them."""
    return [
        name
        for name in _names(disk, directory)
        if name == ACQUAINTANCES or is_of_a_generation(name) or is_unfinished_copy(name)
    ]


def _segments(disk: Disk, directory: str) -> list[str]:
    return [name for name in _names(disk, directory) if name.endswith(SUFFIX)]


def _fields(disk: Disk, path: str) -> dict[str, Any]:
    return cast("dict[str, Any]", json.loads(_text(disk, path)))  # JSON, as it comes


def _text(disk: Disk, path: str) -> str:
    file = plain_of(disk).open(path, writable=False)
    try:
        return file.read(0, file.size_bytes()).decode("utf-8", "replace")
    finally:
        file.close()


def _write(disk: Disk, directory: str, name: str, text: str) -> None:
    """Replace a small file atomically and durably."""
    path = f"{directory}/{name}"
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
