"""Where `trine move` puts the data of a running server: a data directory, or a snapshot file.

    DIR/moving         where the data comes from, and its fence: written before anything
                       changes there, so that the fence can be taken back after a crash
    DIR/snapshot-moved.tmp  the copy that it began with; for a snapshot file then that file
    DIR/moving-in/     the stage of `server.directory.switch`, with the new store

For a snapshot FILE, DIR is FILE.moving, and the switch is that FILE is there.

Rule: until `switch` the source counts, and no member starts here. From then on the new data counts,
and the fence stays.
"""

import json
import os
import shutil
import time
from collections.abc import Callable, Generator
from contextlib import contextmanager
from itertools import takewhile
from pathlib import Path
from secrets import randbits
from typing import Final

from attrs import asdict, field, frozen

from net.disk import Disk, Lock, RealDisk
from net.store.encrypted_disk import plain_of
from net.store.files import generations, state_path, sweep
from server.configuration.atomic_files import sync_directory
from server.configuration.data_directories import MOVING
from server.directory import layout, switch
from server.directory.encryption import format_text
from server.directory.layout import Procedure
from server.directory.neighbours import bar_etcd
from server.directory.opening import Directory
from server.directory.records import lock_directory, read_text, remove, write_text
from server.directory.state import inspect, occupant
from server.move.source_service import Manifest, Service, Unit

NO_FENCE: Final = 0
"""The fence of a dry run."""
_COPY: Final = "snapshot-moved.tmp"
"""Deleted by a member's start too, as any unfinished snapshot."""


class MovingInError(Exception):
    """The target is not in a state for this; the text says why and what to do."""


@frozen
class Move:
    """Where the data comes from, and its fence: a service to stop, or else an alarm's number."""

    endpoints: tuple[str, ...]
    fence: int
    service: Service | None = None


@frozen
class Target:
    """A data directory, or with `snapshot` a file and the directory in which it is made."""

    directory: str
    snapshot: str = ""
    disk: Disk = field(factory=RealDisk, eq=False, kw_only=True)
    """With keys, the copy and the new store are encrypted."""
    journal: str = field(default="", kw_only=True)
    """The directory of the new member's journal."""

    @property
    def name(self) -> str:
        """The path that the operator gave."""
        return self.snapshot or self.directory

    @property
    def stage(self) -> str:
        """The folder for the new store."""
        return switch.stage_of(self._where, Procedure.MOVE)

    @property
    def _where(self) -> Directory:
        journal = self.journal or os.path.join(self.directory, layout.JOURNAL)
        return Directory(plain_of(self.disk), self.directory, journal)

    @property
    def copy(self) -> str:
        """The file for a copy."""
        return os.path.join(self.directory, _COPY)

    @property
    def is_switched(self) -> bool:
        """Whether the data has moved."""
        if self.snapshot:
            return self.disk.exists(self.snapshot)
        return inspect(self.disk, self.directory).has_data

    def begin(
        self, endpoints: tuple[str, ...], service: Service | None = None
    ) -> tuple[Move, Lock]:
        """Begin a move into an empty directory; return it, and the lock to hold until its end.

        Raises MovingInError, and OSError of the disk.
        """
        # etcd keeps the number as the id of a member, which is never 0.
        move = Move(endpoints, randbits(63) | 1, service)
        return move, self._begin(move)

    @contextmanager
    def borrowed(self, endpoints: tuple[str, ...]) -> Generator[None]:
        """Begin a dry run as a move begins; at its end delete all that it created."""
        path = Path(self.directory, layout.LOCK).absolute()
        created = list(takewhile(lambda each: not os.path.lexists(each), (path, *path.parents)))
        lock = self._begin(Move(endpoints, NO_FENCE))
        try:
            yield
        finally:
            self.take_back(lambda: None)
            lock.release()
            for each in filter(os.path.lexists, created):
                (os.unlink if each == path else os.rmdir)(each)

    def _begin(self, move: Move) -> Lock:
        if self.snapshot and self.is_switched:
            raise MovingInError(f"{self.snapshot} exists: give a new name")
        disk = plain_of(self.disk)
        disk.make_directory(self.directory)
        if found := occupant(disk, self.directory):
            raise MovingInError(
                f"{self.directory} is not empty ({found}): give a new one, or take back what "
                "was broken off with: trine move --abort"
            )
        lock = self._locked()
        try:
            write_text(disk, self.directory, MOVING, _text_of(move))
            disk.make_directory(self.stage)
        except OSError:
            lock.release()
            raise
        return lock

    def switch(self, *, stamp: str = "") -> None:
        """Let the new data count. The store is whole and durable, and so is the snapshot."""
        if self.snapshot:
            os.rename(self.copy, self.snapshot)
            sync_directory(os.path.dirname(self.snapshot) or ".")
            shutil.rmtree(self.directory)
            return
        disk, store = plain_of(self.disk), state_path(self.directory, 1)
        # A program for release 0.2.0 writes the store beside the stage.
        if disk.exists(store) and not generations(disk, self.stage):
            disk.rename(store, state_path(self.stage, 1))
        write_text(disk, self.stage, layout.FORMAT, format_text(self.disk))
        switch.switch_to(self._where, Procedure.MOVE, stamp or layout.stamp_of(time.time()))
        bar_etcd(self.directory, disk=disk)

    def broken_off(self) -> tuple[Move, Lock]:
        """Return the move that was broken off here, and a lock. Raises MovingInError, OSError."""
        if self.is_switched:
            raise MovingInError(
                f"{self.name} has the data: the switch has happened, and clients may have written "
                "to the new servers since. The way back is a snapshot of them"
            )
        path = os.path.join(self.directory, MOVING)
        if not self.disk.exists(path):
            raise MovingInError(f"no move to {self.name} was broken off")
        lock = self._locked()
        try:
            return _move_of(read_text(plain_of(self.disk), path)), lock
        except (ValueError, KeyError, TypeError) as fault:
            lock.release()
            raise MovingInError(
                f"{path} is damaged: start the source or disarm its alarm yourself, and delete "
                f"{self.directory}"
            ) from fault

    def take_back(self, unfence: Callable[[], object]) -> None:
        """Delete what a move left here. The fence goes after the store, which no longer counts.

        Does nothing after the switch. If `unfence` raises, it can be tried again.
        """
        if self.is_switched:
            return
        disk = plain_of(self.disk)
        switch.discard(self._where, Procedure.MOVE)
        sweep(disk, state_path(self.directory, 1))  # Where release 0.2.0 wrote it.
        for name in (_COPY, f"{_COPY}.part", layout.FORMAT + layout.UNFINISHED):
            remove(disk, os.path.join(self.directory, name))
        unfence()
        remove(disk, os.path.join(self.directory, MOVING))
        if self.snapshot:
            shutil.rmtree(self.directory)

    def _locked(self) -> Lock:
        return lock_directory(plain_of(self.disk), self.directory)


def _text_of(move: Move) -> str:
    told: dict[str, object] = {
        "version": 1,
        "endpoints": move.endpoints,
        "fence": f"{move.fence:x}",
    }
    if move.service is not None:
        kind = "unit" if isinstance(move.service, Unit) else "manifest"
        told |= {"version": 2, kind: asdict(move.service)}
    return f"{json.dumps(told)}\n"


def _move_of(text: str) -> Move:
    told = json.loads(text)
    service: Service | None = None
    if "unit" in told:
        service = Unit(**told["unit"])
    elif "manifest" in told:
        service = Manifest(**told["manifest"])
    return Move(tuple(told["endpoints"]), int(told["fence"], 16), service)
