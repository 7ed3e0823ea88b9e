"""Lets a member rejoin its cluster with new files, and moves its outdated ones aside afterwards.

    DIR/rejoin                first, durably: the member's identity, and the `Phase`
    DIR/rejoining/            the new files, until they hold the cluster's data; the new journal is
                              in a folder of that name in the journal's directory
    DIR/before-join-<time>/   then the old files: `server.directory.switch` moves them there,
                              with the file `LOST` if they may hold writes that the cluster lacks

INV-DATA-KEPT: until the new files are complete, the old ones stay where `trine recover` finds them.

A founder without data needs none of this (`leave`):

    DIR/join                  first, durably: its identity, and a mark that its files are to go
    DIR/join                  rewritten without the mark once they are gone; the next start joins

Rule: the next start finishes a move that was interrupted. All files are accessed through the disk
port, so that the simulator can crash in the middle. Files that people wrote stay where they are.
"""

import json
from collections.abc import Iterator
from enum import StrEnum
from typing import Any, Final, cast

from attrs import evolve, frozen

from net.disk import Disk
from net.store.encrypted_disk import plain_of
from net.store.files import is_of_a_generation, is_unfinished_copy
from server.configuration.clustering import Joined
from server.directory import layout, switch
from server.directory.join_file import joined_of, text_of
from server.directory.layout import JOIN, Procedure
from server.directory.opening import Directory
from server.directory.records import lock_directory, names_in, read_text, remove, write_text
from server.directory.refusals import RefusedToStartError
from server.remedies import (
    AFTER_DAMAGE,
    Action,
    Step,
    do,
)

ASIDE: Final = Procedure.REJOIN.aside
REJOIN: Final = layout.REJOIN
LOST: Final = layout.LOST_WRITES
_MOVES_TO: Final = "movesTo"


class Phase(StrEnum):
    """How far a rejoining member is. Each phase can be repeated, and leads to the next."""

    CLEARS = "clears"
    """It deletes the new files of an earlier attempt."""
    RECEIVES = "receives"
    """It runs on the new files, and serves no client. `mark_complete` ends this."""
    MOVES_OLD = "moves-old"
    """From here on the file `switch` has the phase. Release 0.2.0 wrote it into `rejoin`."""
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
    has_consent: bool = False
    """Whether an operator has given the old files up, so that no start tries them again."""


def rejoin(where: Directory, wanted: Rejoin) -> None:
    """Make the next start run on new files beside the old ones. The member must have stopped."""
    before = _read_rejoin(where)
    has_lost = wanted.may_lose_writes or (before is not None and before.may_lose_writes)
    if before is not None and before.has_consent:
        wanted = evolve(wanted, has_consent=True)
    _record(where, evolve(wanted, may_lose_writes=has_lost, phase=Phase.CLEARS))


def mark_complete(where: Directory, stamp: str) -> None:
    """Have the next start put the new files in place: they hold the cluster's data.

    `stamp` is the time, as part of the name of the folder for the old files.
    """
    found = under_way(where)
    assert found is not None, "INV-DATA-KEPT"
    switch.commit(where, Procedure.REJOIN, stamp, may_lose_writes=found.may_lose_writes)


def resume(where: Directory) -> Rejoin | None:
    """Continue the rejoin that the file `rejoin` records; return its last content, or None.

    In the phase RECEIVES the member must run in `where.for_rejoining()`. In any other the rejoin
    is complete, and the old files are in `aside`. The caller holds the directory's lock.
    """
    found = under_way(where)
    if found is None:
        switch.finish(where)  # It deletes the file `rejoin` before its own.
        return None
    if found.phase is Phase.RECEIVES:
        return found
    if found.phase is Phase.CLEARS:
        switch.discard(where, Procedure.REJOIN)
        return _record(where, evolve(found, phase=Phase.RECEIVES))
    adopt_old_switch(where)
    switch.finish(where)
    return evolve(found, phase=Phase.MOVES_NEW)


def under_way(where: Directory) -> Rejoin | None:
    """Return the rejoin that has begun in a directory. Raises RefusedToStartError."""
    found = _read_rejoin(where)
    if found is None or (begun := switch.committed(where)) is None:
        return found
    return evolve(found, phase=Phase(begun.step), aside=begun.aside)


def abandon(where: Directory) -> None:
    """Drop a rejoin that is not complete, with its new files: the old ones count again."""
    if (found := under_way(where)) is not None:
        assert found.phase in (Phase.CLEARS, Phase.RECEIVES), "INV-DATA-KEPT"
        # The record first: no member must run on the remains of the new files.
        remove(plain_of(where.disk), f"{where.data}/{REJOIN}")
        switch.discard(where, Procedure.REJOIN)


def adopt_old_switch(where: Directory) -> None:
    """Write the file `switch` for a rejoin whose files release 0.2.0 had begun to move."""
    found = under_way(where)
    if found is not None and found.aside and switch.committed(where) is None:
        begun = switch.Switch(
            by=Procedure.REJOIN,
            aside=found.aside,
            is_journal_apart=switch.is_journal_apart(where),
            may_lose_writes=found.may_lose_writes,
            step=switch.Step(found.phase),
        )
        switch.record(where, begun)


def is_rejoining(where: Directory) -> bool:
    """Whether `resume` has something to do."""
    return where.disk.exists(f"{where.data}/{REJOIN}")


def folders_with_lost_writes(disk: Disk, data: str) -> Iterator[str]:
    """Yield the names of the folders in a data directory that hold the file `LOST`."""
    for name in names_in(disk, data):
        if name.startswith(ASIDE) and disk.exists(f"{data}/{name}/{LOST}"):
            yield name


def leave(where: Directory, back: Return, stamp: str) -> str:
    """Empty the directory and prepare it to join; return where its old files are, or "".

    The member must have stopped. `stamp` is the time, as part of the new name.
    """
    lock = lock_directory(plain_of(where.disk), where.data)
    try:
        aside = f"{ASIDE}{stamp}" if back.has_data else ""
        write_text(
            plain_of(where.disk), where.data, JOIN, text_of(back.joined, **{_MOVES_TO: aside})
        )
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
            f"{path} is damaged, so the cluster to join is unknown",
            do(Step(Action.EMPTY_DIRECTORY)),
        ) from fault
    if isinstance(aside, str):
        _finish(where, joined, aside)
    return joined


def _finish(where: Directory, joined: Joined, aside: str) -> None:
    """Move or delete the remaining old files."""
    disk = plain_of(where.disk)
    if aside:
        switch.move_old(where, aside, (JOIN,))
    else:
        for name in names_in(disk, where.data):
            if name == layout.PEERS or is_of_a_generation(name) or is_unfinished_copy(name):
                remove(disk, f"{where.data}/{name}")
        for name in switch.segments_in(disk, where.journal):
            remove(disk, f"{where.journal}/{name}")
    write_text(disk, where.data, JOIN, text_of(joined))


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
            fields.get("consent") == "given",
        )
    except (AttributeError, KeyError, TypeError, ValueError) as fault:
        raise RefusedToStartError(
            f"{path} is damaged, so it is unknown which files are this member's", AFTER_DAMAGE
        ) from fault


def _record(where: Directory, now: Rejoin) -> Rejoin:
    more = {
        "successor": f"{now.successor:x}",
        "writes": "lost" if now.may_lose_writes else "kept",
        "phase": now.phase,
        _MOVES_TO: now.aside,
    }
    if now.has_consent:
        more["consent"] = "given"
    write_text(plain_of(where.disk), where.data, REJOIN, text_of(now.joined, **more))
    return now


def _fields(disk: Disk, path: str) -> dict[str, Any]:
    return cast("dict[str, Any]", json.loads(read_text(plain_of(disk), path)))  # JSON, as it comes
