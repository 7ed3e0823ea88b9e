"""Replaces the data of a directory: the one way for restore, recovery, rejoin, takeover and move.

    DIR/<stage>/            the procedure writes the new files here, durably
    DIR/switch              commits them; from here on files are only renamed
    DIR/before-...-<time>/  gets the old data, as a data directory of its own; never deleted
    DIR/                    gets the new files; then stage and `switch` are deleted

INV-DATA-KEPT: before the commit the old data is untouched, and after it the next start or procedure
finishes the switch. `server.directory.layout` says which files move. The caller holds the lock of
the directory. Every function raises OSError as its disk does.
"""

import errno
import json
import os.path
from collections.abc import Collection, Generator
from contextlib import contextmanager
from enum import StrEnum
from typing import Final

from attrs import asdict, evolve, frozen

from net.disk import Disk, is_folder
from net.journal.scan import SUFFIX
from net.store.encrypted_disk import plain_of
from server.directory import layout
from server.directory.layout import Procedure, Role
from server.directory.neighbours import bar_etcd
from server.directory.opening import Directory
from server.directory.records import give_to_owner, names_in, read_text, remove, write_text
from server.directory.refusals import RefusedToStartError
from server.remedies import (
    RESTORE_STEPS,
    START_EMPTY,
    Action,
    Step as Advised,
    When,
    do,
)

_LOST_TEXT: Final = """\
This folder may hold acknowledged writes that the cluster does not have: the member served clients
with these files, and then joined a cluster with another history. To read them, run trine recover
on a copy of this folder. trine doctor reports this file until you delete it.
"""


class Step(StrEnum):
    """How far a switch is. Each step can be repeated, and leads to the next."""

    MOVES_OLD = "moves-old"
    MOVES_NEW = "moves-new"


@frozen(kw_only=True)
class Switch:
    """The content of the file `switch`."""

    by: Procedure
    aside: str
    """The name of the folder for the old data. It is created only if there is any."""
    is_journal_apart: bool
    may_lose_writes: bool = False
    step: Step = Step.MOVES_OLD


def stage_of(where: Directory, by: Procedure) -> str:
    """Return the path of a procedure's stage."""
    return f"{where.data}/{by.stage}"


@contextmanager
def staging(where: Directory, by: Procedure) -> Generator[str]:
    """Yield an empty stage. Unless the block commits it, it is deleted afterwards."""
    disk, stage = plain_of(where.disk), stage_of(where, by)
    assert committed(where) is None, "INV-DATA-KEPT"
    # The folder itself stays: in an empty directory it keeps a member from starting.
    for name in names_in(disk, stage):
        remove(disk, f"{stage}/{name}")
    _make_folder(where, stage)
    try:
        yield stage
    finally:
        discard(where, by)


def discard(where: Directory, by: Procedure) -> None:
    """Delete a stage, unless it is committed."""
    if not where.disk.exists(f"{where.data}/{layout.SWITCH}"):
        _remove_stage(where, by)


def commit(where: Directory, by: Procedure, stamp: str, *, may_lose_writes: bool = False) -> Switch:
    """Make the files of a stage count. `stamp` is the time, for the folder of the old data."""
    disk, stage = plain_of(where.disk), stage_of(where, by)
    for name in disk.list_directory(stage):
        give_to_owner(disk, where.data, f"{stage}/{name}")
    disk.sync_directory(stage)
    aside = free_aside(where, by, stamp)
    is_apart = is_journal_apart(where)
    begun = Switch(by=by, aside=aside, is_journal_apart=is_apart, may_lose_writes=may_lose_writes)
    return record(where, begun)


def switch_to(where: Directory, by: Procedure, stamp: str) -> str:
    """Commit a stage and put it in place; return the path of the old data, or "" without any."""
    aside = f"{where.data}/{commit(where, by, stamp).aside}"
    finish(where)
    return aside if where.disk.exists(aside) else ""


def committed(where: Directory) -> Switch | None:
    """Return the switch that is under way. Raises RefusedToStartError if its record is damaged."""
    path = f"{where.data}/{layout.SWITCH}"
    if not where.disk.exists(path):
        return None
    try:
        fields = json.loads(read_text(plain_of(where.disk), path))
        by, aside = Procedure(fields["by"]), str(fields["aside"])
        if fields["version"] != 1 or not aside.startswith(by.aside) or "/" in aside:
            raise ValueError(aside)
        return Switch(
            by=by,
            aside=aside,
            is_journal_apart=bool(fields["is_journal_apart"]),
            may_lose_writes=bool(fields["may_lose_writes"]),
            step=Step(fields["step"]),
        )
    except (KeyError, TypeError, ValueError, RecursionError) as fault:
        raise RefusedToStartError(
            f"{path} is damaged or of a later release, so it is unknown which files count",
            do(Advised(Action.UPGRADE), when=When.CASE, case="a later release has run here")
            | START_EMPTY
            | do(Advised(Action.EMPTY_DIRECTORY), *RESTORE_STEPS, when=When.ALL_LOST),
        ) from fault


def finish(where: Directory) -> Switch | None:
    """Finish the switch that is under way, if any, and return it. Raises RefusedToStartError."""
    found, disk = committed(where), plain_of(where.disk)
    if found is None:
        return None
    if found.is_journal_apart != is_journal_apart(where):
        raise RefusedToStartError(
            f"a {found.by} of {where.data} was interrupted, and had "
            f"{'--wal-dir' if found.is_journal_apart else 'no --wal-dir'}",
            do(Advised(Action.PUT_FLAGS_BACK, flags=("wal-dir",))),
        )
    # A process that was killed may have left the record visible, but not durable.
    disk.sync_directory(where.data)
    if found.step is Step.MOVES_OLD:
        _keep_old(where, found)
        found = record(where, evolve(found, step=Step.MOVES_NEW))
    _move_new(where, found.by)
    _remove_stage(where, found.by)
    for name in filter(None, (found.by.record, layout.SWITCH)):
        remove(disk, f"{where.data}/{name}")
    return found


def record(where: Directory, now: Switch) -> Switch:
    """Write the file `switch`."""
    text = f"{json.dumps({'version': 1, **asdict(now)})}\n"
    write_text(plain_of(where.disk), where.data, layout.SWITCH, text, home=where.data)
    return now


def is_journal_apart(where: Directory) -> bool:
    """Whether the member has a `--wal-dir` other than the default."""
    return os.path.abspath(where.journal) != os.path.abspath(f"{where.data}/{layout.JOURNAL}")


def free_aside(where: Directory, by: Procedure, stamp: str) -> str:
    """Return a name for old data that no earlier switch has used."""
    aside = f"{by.aside}{stamp}"
    while any(where.disk.exists(f"{each}/{aside}") for each in (where.data, where.journal)):
        aside += "+"
    return aside


def move_old(where: Directory, aside: str, spared: Collection[str | None]) -> None:
    """Move the data into the folder `aside`, and delete scratch files; both except `spared`.

    A journal on another file system gets a folder of that name there.
    """
    disk = plain_of(where.disk)
    names = [each for each in disk.list_directory(where.data) if each not in spared]
    for name in names:
        if layout.role_of(name) is Role.SCRATCH:
            remove(disk, f"{where.data}/{name}")
    move_etcds(where, aside)
    data = [e for e in names if layout.role_of(e) is Role.DATA and e != layout.ETCD_FOLDER]
    _move(where, where.data, f"{where.data}/{aside}", data)
    rejoining = {Procedure.REJOIN.stage} - {*spared}
    journal = [e for e in names_in(disk, where.journal) if e.endswith(SUFFIX) or e in rejoining]
    if not is_journal_apart(where):
        beside_store = f"{where.data}/{aside}/{layout.JOURNAL}"
        try:
            _move(where, where.journal, beside_store, journal)
            return
        except OSError as error:
            if error.errno != errno.EXDEV:  # The folder is a mount point, or a link.
                raise
            disk.remove_directory(beside_store)
    _move(where, where.journal, f"{where.journal}/{aside}/{layout.JOURNAL}", journal)


def move_etcds(where: Directory, aside: str) -> None:
    """Move etcd's folder, if there is one, so that no job or tool reads its outdated files."""
    disk, folder = plain_of(where.disk), f"{where.data}/{layout.ETCD_FOLDER}"
    if not is_folder(disk, folder):
        return
    try:
        _move(where, where.data, f"{where.data}/{aside}", [layout.ETCD_FOLDER])
    except OSError as error:
        if error.errno not in (errno.EBUSY, errno.EXDEV):  # It is a mount point.
            raise
        inside = [each for each in disk.list_directory(folder) if layout.role_of(each) is None]
        _move(where, folder, f"{folder}/{aside}/{layout.ETCD_FOLDER}", inside)
    bar_etcd(where.data, disk=disk)


def segments_in(disk: Disk, directory: str) -> list[str]:
    """Return the names of a journal's segments."""
    return [name for name in names_in(disk, directory) if name.endswith(SUFFIX)]


def _keep_old(where: Directory, switch: Switch) -> None:
    disk, aside = plain_of(where.disk), f"{where.data}/{switch.aside}"
    move_old(where, switch.aside, (switch.by.stage, switch.by.record))
    if not disk.exists(aside):
        return
    for name in names_in(disk, stage_of(where, switch.by)):
        if layout.role_of(name) is Role.IDENTITY and disk.exists(old := f"{where.data}/{name}"):
            write_text(disk, aside, name, read_text(disk, old), home=where.data)
    if switch.may_lose_writes:
        write_text(disk, aside, layout.LOST_WRITES, _LOST_TEXT, home=where.data)


def _move_new(where: Directory, by: Procedure) -> None:
    disk, stage, journal = where.disk, stage_of(where, by), f"{where.journal}/{by.stage}"
    _move(where, journal, where.journal, segments_in(disk, journal))
    # An earlier release takes the directory for whole once it has `format`.
    for role in (Role.DATA, Role.IDENTITY):
        names = [each for each in names_in(disk, stage) if layout.role_of(each) is role]
        _move(where, stage, where.data, names)


def _move(where: Directory, source: str, target: str, names: Collection[str]) -> None:
    disk = where.disk
    if names:
        _make_folder(where, target)
    for name in names:
        disk.rename(f"{source}/{name}", f"{target}/{name}")
    # Also without names: a process that was killed may have moved them, and not synced that.
    for directory in filter(disk.exists, (target, source)):
        disk.sync_directory(directory)


def _make_folder(where: Directory, path: str) -> None:
    if not where.disk.exists(path):
        _make_folder(where, os.path.dirname(path) or ".")
        where.disk.make_directory(path)
        give_to_owner(plain_of(where.disk), where.data, path)


def _remove_stage(where: Directory, by: Procedure) -> None:
    remove(plain_of(where.disk), stage_of(where, by))
    if by is Procedure.REJOIN:  # Only a running member has a journal.
        remove(plain_of(where.disk), f"{where.journal}/{by.stage}")
