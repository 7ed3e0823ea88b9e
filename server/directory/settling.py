"""Finishes what a crash left in a data directory, before a member or a procedure uses it.

Up to 0.2.0 a recovery and a rejoin had switches of their own. Their marks become the file `switch`
here, so one piece of code finishes them all.
"""

import os.path

from net.disk import is_folder
from net.observe.telemetry import Logger
from net.store.encrypted_disk import plain_of
from server.directory import layout, switch
from server.directory.layout import Procedure, Role
from server.directory.opening import Directory
from server.directory.records import lock_directory, names_in, read_text, remove
from server.directory.refusals import RefusedToStartError
from server.directory.rejoining import adopt_old_switch, is_rejoining
from server.directory.state import inspect
from server.directory.switch import Step, Switch

_WITHOUT_RECORD = tuple(each for each in Procedure if each.record is None)


def settle(where: Directory) -> Switch | None:
    """Finish a committed switch, and return it. The caller holds the directory's lock.

    Raises RefusedToStartError and OSError.
    """
    if switch.committed(where) is None:
        if where.disk.exists(f"{where.data}/{layout.OLD_RECOVERY_READY}"):
            _adopt_old_recovery(where)
        else:
            adopt_old_switch(where)
    return switch.finish(where)


def settle_at_start(where: Directory, log: Logger) -> None:
    """Finish a switch, and delete stages that were never committed. Raises as `settle`."""
    disk, data = plain_of(where.disk), where.data
    marks = (layout.SWITCH, layout.MOVING, *(each.stage for each in _WITHOUT_RECORD))
    if not any(disk.exists(f"{data}/{name}") for name in marks):
        return
    lock = lock_directory(disk, data)
    try:
        if (state := inspect(disk, data)).unfinished is not None:
            refusal = state.refusal(data)
            raise RefusedToStartError(f"{data}: {refusal.problem}", refusal.remedy)
        found = switch.committed(where)
        if found is not None and found.by is Procedure.REJOIN and is_rejoining(where):
            return  # `rejoining.resume` finishes it, and tells the member its cluster.
        if found is not None:
            switch.finish(where)
            log.warn("finished an interrupted switch to new data", by=found.by, old=found.aside)
        remove(disk, f"{data}/{layout.MOVING}")
        for each in _WITHOUT_RECORD:
            if disk.exists(switch.stage_of(where, each)):
                switch.discard(where, each)
                log.warn("deleted the files of an unfinished procedure; the data is as before",
                         procedure=each)  # fmt: skip
    finally:
        lock.release()


def _adopt_old_recovery(where: Directory) -> None:
    """Its new files are in `new`. It moved all of the directory aside, and then wrote `moved`."""
    disk, data, by = plain_of(where.disk), where.data, Procedure.RECOVERY
    stage = switch.stage_of(where, by)
    stamp = read_text(disk, f"{data}/{layout.OLD_RECOVERY_READY}").strip()
    aside = by.aside + os.path.basename(stamp)
    for name in names_in(disk, f"{data}/{aside}"):
        belongs_here = layout.role_of(name) in (None, Role.FIXED) and name != layout.JOURNAL
        if belongs_here and not disk.exists(f"{data}/{name}"):
            disk.rename(f"{data}/{aside}/{name}", f"{data}/{name}")
    for name in names_in(disk, f"{stage}/new"):
        disk.rename(f"{stage}/new/{name}", f"{stage}/{name}")
    for directory in (f"{data}/{aside}", f"{stage}/new", stage, data):
        if is_folder(disk, directory):
            disk.sync_directory(directory)
    step = Step.MOVES_NEW if disk.exists(f"{stage}/moved") else Step.MOVES_OLD
    is_apart = switch.is_journal_apart(where)
    switch.record(where, Switch(by=by, aside=aside, is_journal_apart=is_apart, step=step))
