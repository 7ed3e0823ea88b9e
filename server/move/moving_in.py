"""Where `trine move` puts the data of a running server: a data directory, or a snapshot file.

    DIR/moving         where the data comes from, and its fence: written before anything
                       changes there, so that the fence can be taken back after a crash
    DIR/snapshot-moved.tmp  the copy that it began with; for a snapshot file then that file
    DIR/state-1.db     the new store
    DIR/format         makes the directory a member's: this is the switch

For a snapshot FILE, DIR is FILE.moving, and the switch is that FILE is there.

Rule: until `switch` the source counts, and no member starts here. From then on the new data counts,
and the fence stays.
"""

import json
import os
import shutil
from collections.abc import Callable, Generator
from contextlib import contextmanager
from itertools import takewhile
from pathlib import Path
from secrets import randbits
from typing import Final

from attrs import asdict, field, frozen

from net.disk import Disk, RealDisk, RealLock
from net.store.files import state_path, sweep
from server.configuration.atomic_files import remove_file, replace_file, sync_directory
from server.configuration.data_directories import MOVING
from server.directory.encryption import format_text
from server.directory.neighbours import bar_etcd
from server.move.source_service import Manifest, Service, Unit

NO_FENCE: Final = 0
"""The fence of a dry run."""
_COPY: Final = "snapshot-moved.tmp"
"""Deleted by a member's start too, as any unfinished snapshot."""
_FORMAT: Final = "format"
_MAY_BE_THERE: Final = frozenset(("LOCK", "lost+found", f"{MOVING}.new"))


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

    @property
    def name(self) -> str:
        """The path that the operator gave."""
        return self.snapshot or self.directory

    @property
    def copy(self) -> str:
        """The file for a copy."""
        return os.path.join(self.directory, _COPY)

    @property
    def is_switched(self) -> bool:
        """Whether the data has moved."""
        return os.path.exists(self.snapshot or os.path.join(self.directory, _FORMAT))

    def begin(
        self, endpoints: tuple[str, ...], service: Service | None = None
    ) -> tuple[Move, RealLock]:
        """Begin a move into an empty directory; return it, and the lock to hold until its end.

        Raises MovingInError, and OSError of the disk.
        """
        # etcd keeps the number as the id of a member, which is never 0.
        move = Move(endpoints, randbits(63) | 1, service)
        return move, self._begin(move)

    @contextmanager
    def borrowed(self, endpoints: tuple[str, ...]) -> Generator[None]:
        """Begin a dry run as a move begins; at its end delete all that it created."""
        path = Path(self.directory, "LOCK").absolute()
        created = list(takewhile(lambda each: not os.path.lexists(each), (path, *path.parents)))
        lock = self._begin(Move(endpoints, NO_FENCE))
        try:
            yield
        finally:
            self.take_back(lambda: None)
            lock.release()
            for each in filter(os.path.lexists, created):
                (os.unlink if each == path else os.rmdir)(each)

    def _begin(self, move: Move) -> RealLock:
        if self.snapshot and self.is_switched:
            raise MovingInError(f"{self.snapshot} exists: give a new name")
        disk = RealDisk()
        disk.make_directory(self.directory)
        found = sorted(set(os.listdir(self.directory)) - _MAY_BE_THERE)
        if found:
            raise MovingInError(
                f"{self.directory} is not empty ({found[0]}): give a new one, or take back what "
                "was broken off with: trine move --abort"
            )
        lock = self._locked()
        replace_file(self.directory, MOVING, _text_of(move))
        return lock

    def switch(self) -> None:
        """Let the new data count. The store is whole and durable, and so is the snapshot."""
        if self.snapshot:
            os.rename(self.copy, self.snapshot)
            sync_directory(os.path.dirname(self.snapshot) or ".")
            shutil.rmtree(self.directory)
            return
        remove_file(self.directory, _COPY)
        replace_file(self.directory, _FORMAT, format_text(self.disk))
        remove_file(self.directory, MOVING)
        bar_etcd(self.directory)

    def broken_off(self) -> tuple[Move, RealLock]:
        """Return the move that was broken off here, and a lock. Raises MovingInError, OSError."""
        if self.is_switched:
            raise MovingInError(
                f"{self.name} has the data: the switch has happened, and clients may have written "
                "to the new servers since. The way back is a snapshot of them"
            )
        path = os.path.join(self.directory, MOVING)
        if not os.path.exists(path):
            raise MovingInError(f"no move to {self.name} was broken off")
        lock = self._locked()
        with open(path, encoding="utf-8") as file:
            try:
                return _move_of(file.read()), lock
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
        sweep(RealDisk(), state_path(self.directory, 1))
        for name in (_COPY, f"{_COPY}.part", f"{_FORMAT}.new"):
            remove_file(self.directory, name)
        unfence()
        remove_file(self.directory, MOVING)
        if self.snapshot:
            shutil.rmtree(self.directory)

    def _locked(self) -> RealLock:
        return RealDisk().lock(os.path.join(self.directory, "LOCK"))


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
